"""Rebuilds a log's producer state: from its last snapshot, and from the batches behind that.

Kafka's UnifiedLog.rebuildProducerState. Only batch headers are read, and the records of transaction
markers.
"""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kbroker.storage.segment.log_segment import LogSegment
    from kbroker.storage.segment.log_segments import Segments

    from .state import ProducerState


def replay_producers(
    producers: ProducerState, segments: Segments, *, end_offset: int, now_ms: int
) -> None:
    """Rebuild `producers` from the log up to `end_offset` (exclusive).

    Batches below the log start offset count too, as long as their segment exists.
    """
    producers.truncate_and_reload(segments.first.base_offset, end_offset, now_ms)
    from_offset = producers.map_end_offset
    if from_offset < end_offset:
        for segment in segments.from_offset(from_offset):
            if segment.base_offset >= end_offset:
                break
            found = segment.locate(from_offset)
            if found is None:
                continue
            written_ms = written_by_ms(segment, now_ms)
            for position, header in segment.headers(found[0]):
                if header.base_offset >= end_offset:
                    break
                batch = None
                if header.is_control:
                    batch = memoryview(segment.file.read_at(position, header.size_bytes))
                completed = producers.update(header, batch, written_ms)
                if completed is not None:
                    producers.complete_transaction(completed)
    producers.map_end_offset = end_offset


def written_by_ms(segment: LogSegment, now_ms: int) -> int:
    """Return a time by which all of a segment's batches were written.

    The time of the replay would renew their producers at every crash.
    """
    return min(segment.modified_ms(), now_ms)
