"""ListOffsets v0, which only releases before 4.0 serve: the offsets at which segments begin.

It predates record timestamps, so a time is compared with the modification times of the segments'
files. Source: UnifiedLog.legacyFetchOffsetsBefore, Partition.legacyFetchOffsetsForTimestamp.
"""

from typing import TYPE_CHECKING

from kbroker.broker.errors import refusal
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.list_offsets import (
    ListOffsetsPartitionResponse,
    ListOffsetsResponse,
    ListOffsetsTopicResponse,
)

if TYPE_CHECKING:
    from kbroker.storage.log.unified_log import Log
    from kbroker.turns.steps import Steps
    from kbroker.wire.messages.list_offsets import ListOffsetsPartition, ListOffsetsRequest

    from .services import RequestContext

LATEST, EARLIEST = -1, -2
CONSUMER_REPLICA_ID, DEBUGGING_REPLICA_ID = -1, -2  # the latter may ask any replica


def list_segment_offsets(
    request: ListOffsetsRequest, ctx: RequestContext
) -> Steps[ListOffsetsResponse]:
    """Respond to each entry by itself. Unlike later versions, v0 allows a partition twice."""
    response = ListOffsetsResponse()
    for topic in request.topics:
        results: list[ListOffsetsPartitionResponse] = []
        response.topics.append(ListOffsetsTopicResponse(name=topic.name, partitions=results))
        for wanted in topic.partitions:
            results.append(_result(topic.name, wanted, request.replica_id, ctx))
            yield
    return response


def _result(
    topic: str, wanted: ListOffsetsPartition, replica_id: int, ctx: RequestContext
) -> ListOffsetsPartitionResponse:
    result = ListOffsetsPartitionResponse(partition_index=wanted.partition_index)
    try:
        result.old_style_offsets = _look_up(topic, wanted, replica_id, ctx)
    except Exception as error:
        result.error_code = refusal(error, f"ListOffsets of {topic}-{wanted.partition_index}").code
    return result


def _look_up(
    topic: str, wanted: ListOffsetsPartition, replica_id: int, ctx: RequestContext
) -> list[int]:
    """Return at most `max_num_offsets` offsets, highest first."""
    if wanted.timestamp < EARLIEST:
        raise RequestError(ErrorCode.UNSUPPORTED_VERSION)
    partitions = ctx.services.partitions
    find = partitions.replica if replica_id == DEBUGGING_REPLICA_ID else partitions.leader
    partition = find(topic, wanted.partition_index, wanted.current_leader_epoch)
    if wanted.max_num_offsets < 0:
        raise RequestError(ErrorCode.INVALID_REQUEST)
    offsets = _offsets_until(partition.log, wanted.timestamp, ctx.services.clock.wall_ms())
    offsets = offsets[::-1][: wanted.max_num_offsets]
    high_watermark = partition.high_watermark
    if replica_id == CONSUMER_REPLICA_ID and offsets and offsets[0] > high_watermark:
        return [high_watermark, *(each for each in offsets if each <= high_watermark)]
    return offsets


def _offsets_until(log: Log, timestamp: int, now_ms: int) -> list[int]:
    """Return the segments' first offsets, then the log's end, up to the last that is old enough."""
    segments = list(log.segments)
    offsets = [max(segment.base_offset, log.log_start_offset) for segment in segments]
    if timestamp == EARLIEST:
        return offsets[:1]
    if segments[-1].size > 0 and (timestamp == LATEST or timestamp >= now_ms):
        return [*offsets, log.log_end_offset]
    if timestamp != LATEST:
        with log.offline_after_error():
            while offsets and segments[len(offsets) - 1].modified_ms() > timestamp:
                offsets.pop()
    return offsets
