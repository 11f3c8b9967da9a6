"""Copies a response's errors, offsets and assignments to its journal entry, but no records."""

import time
from itertools import islice
from typing import TYPE_CHECKING, Any, Final

from kbroker.harness.control.journal import EMBEDDED_BYTES_MAX, ITEMS_MAX, TEXT_MAX, with_errors
from kbroker.harness.control.targets import index_of, topic_of
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import FetchResponse
from kbroker.wire.messages.produce import ProduceResponse
from kbroker.wire.response_errors import error_fields

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.harness.control.journal import Entry, FailedPart, PartitionResult
    from kbroker.harness.control.targets import TopicName

_NAMES: Final = ("resource_name", "group_id", "transactional_id", "key")


def note_response(entry: Entry, response: Any, topic_name: TopicName) -> None:
    """Complete an entry. Produce and Fetch have their own loops, which are several times faster."""
    entry.outcome = "done"
    has_errors = False
    if type(response) is ProduceResponse:
        for written in response.responses:
            name = written.name or topic_name(written.topic_id)
            for write in written.partition_responses:
                if write.error_code:
                    has_errors = True
                elif len(entry.results) < ITEMS_MAX:
                    entry.results += ((name, write.index, write.base_offset, 0, 0),)
        if not has_errors:
            return
    elif type(response) is FetchResponse:
        has_errors = response.error_code != 0
        for fetched in response.responses:
            for each in fetched.partitions:
                stable, end = each.last_stable_offset, each.high_watermark
                size = 0 if each.records is None else len(each.records)
                if each.error_code:
                    has_errors = True
                elif (size or stable < end) and len(entry.results) < ITEMS_MAX:
                    name = fetched.topic or topic_name(fetched.topic_id)
                    entry.results += ((name, each.partition_index, stable, end, size),)
    elif response is not None:
        has_errors = True
        entry.results = tuple(islice(_results(entry.api, response, topic_name), ITEMS_MAX))
        if entry.api == "SyncGroup":
            entry.embedded = bytes(response.assignment[:EMBEDDED_BYTES_MAX])
    entry.ended_s = time.time()
    if has_errors:
        entry.errors = with_errors(entry.errors, response)
        if entry.errors:
            entry.failed_parts = tuple(islice(_failed_parts(response, None, topic_name), ITEMS_MAX))


def _results(api: str, response: Any, topic_name: TopicName) -> Iterator[PartitionResult]:
    def served(topics: list[Any]) -> Iterator[tuple[str, int, Any]]:
        for topic in topics:
            name = (topic_of(topic, topic_name) or "")[:TEXT_MAX]
            yield from ((name, e.partition_index, e) for e in topic.partitions if not e.error_code)

    match api:
        case "ListOffsets":
            for name, index, each in served(response.topics):
                yield name, index, (each.old_style_offsets or [each.offset])[0], 0, 0
        case "OffsetFetch" if len(response.groups) <= 1:  # only tools ask for several groups
            for name, index, each in served((response.groups or [response])[0].topics):
                yield name, index, each.committed_offset, 0, 0
        case "ShareFetch":
            for name, index, each in served(response.responses):
                for got in each.acquired_records:
                    yield name, index, got.first_offset, got.last_offset + 1, got.delivery_count
        case "ConsumerGroupHeartbeat" | "ShareGroupHeartbeat" if response.assignment is not None:
            yield None, 0, 0, 0, 0  # tells an empty assignment from an unchanged one
            for topic in response.assignment.topic_partitions:
                yield from ((topic_name(topic.topic_id), e, 0, 0, 0) for e in topic.partitions)


def _failed_parts(part: Any, outer: str | None, topic_name: TopicName) -> Iterator[FailedPart]:
    names = (getattr(part, each, None) for each in _NAMES)
    name = topic_of(part, topic_name) or next(filter(None, names), outer)
    codes, lists = error_fields(part.__class__)
    for field in codes:
        if code := getattr(part, field):
            # The message about a config may quote its value.
            message = "" if hasattr(part, "resource_name") else getattr(part, "error_message", "")
            where = name and name[:TEXT_MAX], index_of(part)
            yield ErrorCode(code).name, *where, (message or "")[:TEXT_MAX]
    for field in lists:
        for each in getattr(part, field) or ():
            yield from _failed_parts(each, name, topic_name)
