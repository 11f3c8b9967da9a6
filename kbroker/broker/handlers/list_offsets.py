"""ListOffsets (key 2), v0-11: the offset for a timestamp, or for one of Kafka's negative
timestamps, such as that of the end of the log.

A new leader does not know at once how much of its log is committed. Until it does, consumers are
not told where the log ends, for that could lie below what an earlier leader has told them.
v0 is in `requests/list_offsets_v0.py` - v1 record timestamps (KIP-79) -
v2 isolation level - v4 leader epochs (KIP-320) - v5 offset not available (KIP-207) - v7 max
timestamp (KIP-734) - v8 earliest local (KIP-405) - v9 latest tiered (KIP-1005) - v10 timeout
(KIP-1075) - v11 earliest pending upload (KIP-1023)
"""

from typing import TYPE_CHECKING, Any

from kbroker.broker.errors import refusal
from kbroker.broker.requests.parts import NAME, each_once
from kbroker.storage.log.timestamp_search import offset_for_timestamp, offset_of_max_timestamp
from kbroker.turns.driver import ORDINARY_LOGS, Turns
from kbroker.turns.steps import ORDINARY_ENTRIES
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.list_offsets import (
    ListOffsetsPartitionResponse,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopicResponse,
)

if TYPE_CHECKING:
    from collections.abc import Coroutine

    from kbroker.broker.requests.services import RequestContext
    from kbroker.turns.steps import Steps
    from kbroker.wire.messages.list_offsets import ListOffsetsPartition

LATEST, EARLIEST, MAX_TIMESTAMP = -1, -2, -3
EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING_UPLOAD = -4, -5, -6
# Kafka's ReplicaManager.timestampMinSupportedVersion.
MIN_VERSION_OF = {
    LATEST: 1,
    EARLIEST: 1,
    MAX_TIMESTAMP: 7,
    EARLIEST_LOCAL: 8,
    LATEST_TIERED: 9,
    EARLIEST_PENDING_UPLOAD: 11,
}
NEVER = 1 << 15
OFFSET_NOT_AVAILABLE_VERSION = 5
CONSUMER_REPLICA_ID, DEBUGGING_REPLICA_ID = -1, -2  # the latter may ask any replica
ISOLATION_LEVELS = (0, 1)  # read uncommitted, read committed


def handle(
    request: ListOffsetsRequest, ctx: RequestContext
) -> ListOffsetsResponse | Coroutine[Any, Any, ListOffsetsResponse]:
    if ctx.api_version == 0:
        from kbroker.broker.requests.list_offsets_v0 import list_segment_offsets

        return Turns(ORDINARY_LOGS).run_eagerly(list_segment_offsets(request, ctx))
    return Turns().run_eagerly(_respond(request, ctx))


def _respond(request: ListOffsetsRequest, ctx: RequestContext) -> Steps[ListOffsetsResponse]:
    """Look up each partition within one step, so that its leadership cannot change meanwhile."""
    behaviour = ctx.services.config.release.behaviour
    if request.isolation_level not in ISOLATION_LEVELS and (
        request.replica_id == CONSUMER_REPLICA_ID or behaviour.checks_isolation_of_replicas
    ):
        raise RequestError(
            ErrorCode.INVALID_REQUEST, f"unknown isolation level {request.isolation_level}"
        )
    seen: set[tuple[str, int]] = set()
    twice: set[tuple[str, int]] = set()
    for topic in request.topics:
        for wanted in topic.partitions:
            key = (topic.name, wanted.partition_index)
            (twice if key in seen else seen).add(key)
    topics = request.topics
    merges = behaviour.merges_listed_offsets
    if merges and len(topics) > 1:
        topics = each_once((topic for topic in topics if topic.partitions), NAME)
    response = ListOffsetsResponse()
    for topic in topics:
        if merges and not topic.partitions:
            continue
        answers: list[ListOffsetsPartitionResponse] = []
        response.topics.append(ListOffsetsTopicResponse(name=topic.name, partitions=answers))
        for wanted in topic.partitions:
            key = (topic.name, wanted.partition_index)
            if key in twice:
                # One result covers all duplicates, because Kafka keys its results by partition.
                if key in seen or not merges:
                    seen.discard(key)
                    answers.append(_failure(wanted, ErrorCode.INVALID_REQUEST))
                continue
            answers.append(_answer(topic.name, wanted, request, ctx))
            is_search = wanted.timestamp >= 0 or wanted.timestamp == MAX_TIMESTAMP
            # A search reads files, so fewer of them make an ordinary request.
            yield ORDINARY_ENTRIES // ORDINARY_LOGS if is_search else 1
    return response


def refuse(
    request: ListOffsetsRequest, version: int, code: ErrorCode, message: str | None
) -> ListOffsetsResponse:
    return ListOffsetsResponse(
        topics=[
            ListOffsetsTopicResponse(
                name=topic.name,
                partitions=[_failure(wanted, code) for wanted in topic.partitions],
            )
            for topic in request.topics
        ]
    )


def _answer(
    topic: str, wanted: ListOffsetsPartition, request: ListOffsetsRequest, ctx: RequestContext
) -> ListOffsetsPartitionResponse:
    timestamp = wanted.timestamp
    if timestamp < 0 and ctx.api_version < MIN_VERSION_OF.get(timestamp, NEVER):
        return _failure(wanted, ErrorCode.UNSUPPORTED_VERSION)
    try:
        offset, found_timestamp, epoch = _look_up(topic, wanted, request, ctx)
    except Exception as error:
        refused = refusal(error, f"ListOffsets of {topic}-{wanted.partition_index}")
        return _failure(wanted, refused.code)
    answer = ListOffsetsPartitionResponse(
        partition_index=wanted.partition_index, offset=offset, timestamp=found_timestamp
    )
    if ctx.api_version >= 4:
        answer.leader_epoch = epoch
    return answer


def _look_up(
    topic: str, wanted: ListOffsetsPartition, request: ListOffsetsRequest, ctx: RequestContext
) -> tuple[int, int, int]:
    """Return (offset, timestamp, leader epoch), with -1 for any that is not available."""
    partitions = ctx.services.partitions
    find = partitions.replica if request.replica_id == DEBUGGING_REPLICA_ID else partitions.leader
    partition = find(topic, wanted.partition_index, wanted.current_leader_epoch)
    log = partition.log
    is_end_known = True
    if request.replica_id == CONSUMER_REPLICA_ID:
        end_offset = partition.readable_end(request.isolation_level)
        is_end_known = not partition.is_behind
    else:
        end_offset = log.log_end_offset
    if wanted.timestamp in (EARLIEST, EARLIEST_LOCAL):
        epoch = log.epochs.epoch_for_offset(log.log_start_offset)
        return log.log_start_offset, -1, -1 if epoch is None else epoch
    if wanted.timestamp in (LATEST_TIERED, EARLIEST_PENDING_UPLOAD):
        return -1, -1, -1  # nothing is tiered without remote storage
    found = None
    if wanted.timestamp == LATEST:
        if is_end_known:
            return end_offset, -1, partition.leader_epoch
    elif wanted.timestamp == MAX_TIMESTAMP:
        found = offset_of_max_timestamp(log, end_offset)
    else:
        found = offset_for_timestamp(log, wanted.timestamp, end_offset)
    if found is not None:
        return found.offset, found.timestamp, found.leader_epoch
    if not is_end_known:
        raise RequestError(
            ErrorCode.OFFSET_NOT_AVAILABLE
            if ctx.api_version >= OFFSET_NOT_AVAILABLE_VERSION
            else ErrorCode.LEADER_NOT_AVAILABLE
        )
    return -1, -1, -1


def _failure(wanted: ListOffsetsPartition, code: ErrorCode) -> ListOffsetsPartitionResponse:
    return ListOffsetsPartitionResponse(
        partition_index=wanted.partition_index, error_code=code, timestamp=-1, offset=-1
    )
