"""Produce v0-2, which Kafka 4.0 removed: converts record formats 0 and 1, then appends as usual.

As in Kafka 3, the version of the request does not restrict the format of its records.

A large request is converted and appended in parts, in turns. Each part is a request to `produce`,
and their responses are joined.
"""

from contextlib import ExitStack
from typing import TYPE_CHECKING, NamedTuple

from kbroker.broker.partitions.partition import ACKS_NONE
from kbroker.broker.requests.memory import kept
from kbroker.broker.requests.produce_checks import FORMAT_2_VERSION, NoBatch, NothingToAppend
from kbroker.broker.requests.results import abandon, completed
from kbroker.broker.requests.services import CloseConnection
from kbroker.storage.errors import StorageError
from kbroker.storage.log.up_conversion import to_format_2
from kbroker.storage.log.validator import ORDINARY_BYTES
from kbroker.turns.driver import Turns
from kbroker.turns.steps import ENTRIES_A_STEP, at_once
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)

from . import produce

if TYPE_CHECKING:
    from collections.abc import Awaitable, Iterator

    from kbroker.broker.requests.services import RequestContext
    from kbroker.turns.steps import Steps
    from kbroker.wire.messages.produce import TopicProduceResponse

    from .produce import ProduceResult

refuse = produce.refuse
may_overlap = produce.may_overlap


class _Entries(NamedTuple):
    """The entries of a request that are not converted yet, and the size of all its records."""

    left: Iterator[tuple[str, int, memoryview | None]]  # topic, partition, records
    size_bytes: int


class _Part(NamedTuple):
    """Some entries of a request, converted. If it is full, more may follow."""

    request: ProduceRequest
    is_full: bool


def handle(request: ProduceRequest, ctx: RequestContext) -> ProduceResult:
    if ctx.api_version >= FORMAT_2_VERSION:
        return produce.handle(request, ctx)
    if ctx.is_wide:
        return _append_wide(request, ctx)
    return _append_entries(request, at_once(_entries(request, ctx)), ctx)


async def _append_wide(request: ProduceRequest, ctx: RequestContext) -> ProduceResponse | None:
    turns = Turns()
    await turns.pause()
    entries = await turns.run(_entries(request, ctx))
    response: ProduceResponse | None = await completed(_append_entries(request, entries, ctx))
    return response


def _append_entries(
    request: ProduceRequest, entries: _Entries, ctx: RequestContext
) -> ProduceResult:
    first = Turns().run_eagerly(_next_part(request, entries, ctx))
    if isinstance(first, _Part) and not first.is_full:
        return produce.handle(first.request, ctx)
    return _append_in_turns(request, entries, first, ctx)


def _entries(request: ProduceRequest, ctx: RequestContext) -> Steps[_Entries]:
    """Return each partition once, with records that stay valid after `handle` returns.

    As in Kafka, a partition that is listed twice keeps its first place and its last records.
    `produce` does the same, but in one turn, and it sees only one part.
    """
    topics: dict[str, dict[int, memoryview | None]] = {}
    size = 0
    for topic in request.topic_data:
        yield
        partitions = topics.setdefault(topic.name, {})
        for wanted in topic.partition_data:
            yield
            records = wanted.records
            partitions[wanted.index] = kept(records) if isinstance(records, memoryview) else None
            size += len(records or b"")
    left = (
        (name, index, records)
        for name, partitions in topics.items()
        for index, records in partitions.items()
    )
    return _Entries(left, size)


def _next_part(request: ProduceRequest, entries: _Entries, ctx: RequestContext) -> Steps[_Part]:
    part = ProduceRequest(acks=request.acks, timeout_ms=request.timeout_ms)
    topics, size = part.topic_data, 0
    for count, (name, index, sent) in enumerate(entries.left, 1):
        yield
        records = yield from _converted(name, index, sent, ctx)
        if not topics or topics[-1].name != name:
            topics.append(TopicProduceData(name=name))
        topics[-1].partition_data.append(PartitionProduceData(index=index, records=records))
        size += len(records or b"")
        if count == ENTRIES_A_STEP or size >= ORDINARY_BYTES:
            return _Part(part, is_full=True)
    return _Part(part, is_full=False)


def _converted(
    topic: str, index: int, records: memoryview | None, ctx: RequestContext
) -> Steps[memoryview | NoBatch | None]:
    """Return a partition's records as one batch of format 2, or the reason why there is none."""
    partition = ctx.services.partitions.get(topic, index)
    if partition is None:
        # It may exist by the time of the append. The producer retries after this error.
        return NoBatch(RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
    if records is None:
        return None
    now_ms = ctx.services.clock.wall_ms()
    try:
        batch = yield from to_format_2(records, partition.log.config, now_ms)
    except StorageError as error:
        # Its traceback and cause would keep the decompressed records in memory.
        error.__cause__ = error.__context__ = None
        return NoBatch(error.with_traceback(None))
    return NoBatch(NothingToAppend()) if batch is None else batch


async def _append_in_turns(
    request: ProduceRequest,
    entries: _Entries,
    first: _Part | Awaitable[_Part],
    ctx: RequestContext,
) -> ProduceResponse | None:
    """Append the first part and all later ones. Then wait for their replicas."""
    results: list[ProduceResult] = []
    failure = None
    with ExitStack() as unawaited:
        unawaited.callback(abandon, first)
        with ctx.services.request_memory.holding(entries.size_bytes):
            async with ctx.services.conversions:
                part: _Part = await completed(first)
                turns = Turns()
                while True:
                    try:
                        results.append(result := await produce.append_all(part.request, ctx))
                        unawaited.callback(abandon, result)
                    except CloseConnection as error:  # with acks=0, the rest is still appended
                        failure = failure or error
                    if not part.is_full:
                        break
                    await turns.pause()
                    part = await turns.run(_next_part(request, entries, ctx))
        # The timeout of each part began with its append, so waiting in order does not add them up.
        responses = [await completed(result) for result in results]
    if failure is not None:
        raise failure
    return None if request.acks == ACKS_NONE else _joined(responses)


def _joined(responses: list[ProduceResponse]) -> ProduceResponse:
    """Join the responses to the parts. A topic may continue from one part into the next."""
    topics: list[TopicProduceResponse] = []
    for response in responses:
        added = response.responses
        if topics and added and topics[-1].name == added[0].name:
            topics[-1].partition_responses += added.pop(0).partition_responses
        topics += added
    return ProduceResponse(responses=topics)
