"""Answers the checker's queries about the logs of the partitions that a broker leads."""

from itertools import islice
from typing import TYPE_CHECKING, Any, Final

from kbroker.harness.check.logs import DELETED
from kbroker.storage.errors import StorageError

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.broker.requests.services import Services
    from kbroker.harness.check.events import Place
    from kbroker.storage.log.unified_log import Log
    from kbroker.storage.record.batch import BatchHeader

HEADERS_MAX: Final = 10_000  # batch headers read for one span
READABLE_MAX: Final = 2  # no rule needs more to know that there are several


def look_up(services: Services, place: Place, start: int, end: int) -> Any:
    """Return a partition's log end offset and its first few batches from `start` to `end`.

    Returns DELETED if the topic is gone, and None if this broker does not lead the partition or
    cannot read it. The result is a `LogPart` in built-in types.
    """
    if place.topic_id not in services.image.topics_by_id:
        return DELETED
    partition = services.partitions.get(place.topic, place.partition)
    if partition is None or not partition.is_leader or partition.topic_id != place.topic_id:
        return None
    log = partition.log
    try:
        return log.log_end_offset, _batches(log, max(start, log.log_start_offset), end)
    except StorageError:
        return None


def _batches(log: Log, start: int, end: int) -> list[tuple[int, int, int, bool]]:
    aborted: dict[int, list[range]] = {}
    for segment in log.segments.from_offset(start):
        found, is_complete = segment.indexes.txn.collect(start, end)
        for each in found:
            aborted.setdefault(each.producer_id, []).append(
                range(each.first_offset, each.last_offset)
            )
        if is_complete:
            break

    def is_aborted(header: BatchHeader) -> bool:
        return any(header.base_offset in each for each in aborted.get(header.producer_id, ()))

    readable = (each for each in _headers(log, start, end) if not is_aborted(each))
    headers = list(islice(readable, READABLE_MAX))
    if aborted:
        first = min(each.start for ranges in aborted.values() for each in ranges)
        headers += islice(filter(is_aborted, _headers(log, max(start, first), end)), 1)
    return [(e.base_offset, e.last_offset, e.leader_epoch, is_aborted(e)) for e in headers]


def _headers(log: Log, start: int, end: int) -> Iterator[BatchHeader]:
    """Yield the headers of the batches with records in a range of offsets."""
    headers = (
        header
        for segment in log.segments.from_offset(start)
        if (found := segment.locate(start)) is not None
        for _, header in segment.headers(found[0])
    )
    for header in islice(headers, HEADERS_MAX if start < end else 0):
        if header.base_offset >= end:
            return
        if header.record_count and not header.is_control:
            yield header
