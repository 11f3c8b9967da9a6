"""Fetch (1) of the metadata log.

Version 12 adds the last fetched epoch, 17 the replica's directory, and 18 its high watermark
(KIP-1166).
"""

from typing import Final

from kbroker.controller.raft.log import LogPosition, SnapshotId
from kbroker.controller.raft.messages import Fetch, FetchReply
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.wire.messages.fetch import (
    EpochEndOffset,
    FetchableTopicResponse,
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionData,
    ReplicaState,
)
from kbroker.wire.messages.fetch import SnapshotId as WireSnapshotId
from kbroker.wire.uuids import METADATA_TOPIC_ID

from .common import (
    NOBODY,
    PARTITION,
    bytes_of,
    check,
    code_of,
    directory_of,
    key_of,
    known_of,
    leader_id_of,
    node_endpoints,
    only,
    refusal_of,
)

ENDPOINTS_SINCE: Final = 16
NONE: Final = -1


def request_of(fetch: Fetch, cluster_id: str) -> FetchRequest:
    asked = FetchPartition(
        partition=PARTITION,
        current_leader_epoch=fetch.epoch,
        fetch_offset=fetch.offset,
        last_fetched_epoch=fetch.last_epoch,
        partition_max_bytes=fetch.max_bytes,
        replica_directory_id=directory_of(fetch.replica),
        high_watermark=fetch.high_watermark,
    )
    topic = FetchTopic(topic=CLUSTER_METADATA, topic_id=METADATA_TOPIC_ID, partitions=[asked])
    return FetchRequest(
        cluster_id=cluster_id,
        replica_state=ReplicaState(replica_id=fetch.replica.id),
        max_wait_ms=fetch.max_wait_ms,
        max_bytes=fetch.max_bytes,
        topics=[topic],
    )


def question_of(request: FetchRequest, local_id: int) -> Fetch:
    asked = only(
        topic.partitions
        for topic in request.topics
        if topic.topic_id == METADATA_TOPIC_ID or topic.topic == CLUSTER_METADATA
    )
    replica_id = request.replica_state.replica_id
    if replica_id == NOBODY:
        replica_id = request.replica_id
    return Fetch(
        epoch=asked.current_leader_epoch,
        replica=key_of(replica_id, asked.replica_directory_id),
        offset=asked.fetch_offset,
        last_epoch=asked.last_fetched_epoch,
        high_watermark=asked.high_watermark,
        max_wait_ms=request.max_wait_ms,
        max_bytes=request.max_bytes,
    )


def response_of(reply: FetchReply, listener: str, version: int) -> FetchResponse:
    said = PartitionData(
        partition_index=PARTITION,
        error_code=code_of(reply.refusal),
        high_watermark=reply.high_watermark,
        current_leader=LeaderIdAndEpoch(
            leader_id=leader_id_of(reply.known), leader_epoch=reply.known.epoch
        ),
        records=reply.records,
    )
    if reply.diverging is not None:
        epoch, end_offset = reply.diverging
        said.diverging_epoch = EpochEndOffset(epoch=epoch, end_offset=end_offset)
    if reply.snapshot is not None:
        end_offset, epoch = reply.snapshot
        said.snapshot_id = WireSnapshotId(end_offset=end_offset, epoch=epoch)
    topic = FetchableTopicResponse(
        topic=CLUSTER_METADATA, topic_id=METADATA_TOPIC_ID, partitions=[said]
    )
    has_endpoints = version >= ENDPOINTS_SINCE
    return FetchResponse(
        responses=[topic],
        node_endpoints=(
            node_endpoints(reply.known, listener, NodeEndpoint) if has_endpoints else []
        ),
    )


def reply_of(response: FetchResponse, listener: str) -> FetchReply:
    check(response.error_code)
    said = only(topic.partitions for topic in response.responses)
    leader, diverging, snapshot = said.current_leader, said.diverging_epoch, said.snapshot_id
    return FetchReply(
        known_of(leader.leader_epoch, leader.leader_id, response.node_endpoints, listener),
        refusal_of(said.error_code),
        diverging=(
            None if diverging.epoch == NONE else LogPosition(diverging.epoch, diverging.end_offset)
        ),
        snapshot=None
        if snapshot.epoch == NONE
        else SnapshotId(snapshot.end_offset, snapshot.epoch),
        high_watermark=said.high_watermark,
        records=bytes_of(said.records),
    )
