"""FetchSnapshot (59). Version 1 names the replica's directory, and endpoints."""

from kbroker.controller.raft.log import SnapshotId
from kbroker.controller.raft.messages import FetchSnapshot, FetchSnapshotReply
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.wire.messages.fetch_snapshot import (
    FetchSnapshotRequest,
    FetchSnapshotRequestPartitionSnapshot,
    FetchSnapshotRequestSnapshotId,
    FetchSnapshotRequestTopicSnapshot,
    FetchSnapshotResponse,
    FetchSnapshotResponsePartitionSnapshot,
    FetchSnapshotResponseSnapshotId,
    FetchSnapshotResponseTopicSnapshot,
    LeaderIdAndEpoch,
    NodeEndpoint,
)

from .common import (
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


def request_of(fetch: FetchSnapshot, cluster_id: str) -> FetchSnapshotRequest:
    end_offset, epoch = fetch.snapshot
    asked = FetchSnapshotRequestPartitionSnapshot(
        partition=PARTITION,
        current_leader_epoch=fetch.epoch,
        snapshot_id=FetchSnapshotRequestSnapshotId(end_offset=end_offset, epoch=epoch),
        position=fetch.position,
        replica_directory_id=directory_of(fetch.replica),
    )
    return FetchSnapshotRequest(
        cluster_id=cluster_id,
        replica_id=fetch.replica.id,
        max_bytes=fetch.max_bytes,
        topics=[FetchSnapshotRequestTopicSnapshot(name=CLUSTER_METADATA, partitions=[asked])],
    )


def question_of(request: FetchSnapshotRequest, local_id: int) -> FetchSnapshot:
    asked = only(each.partitions for each in request.topics if each.name == CLUSTER_METADATA)
    return FetchSnapshot(
        epoch=asked.current_leader_epoch,
        replica=key_of(request.replica_id, asked.replica_directory_id),
        snapshot=SnapshotId(asked.snapshot_id.end_offset, asked.snapshot_id.epoch),
        position=asked.position,
        max_bytes=request.max_bytes,
    )


def response_of(reply: FetchSnapshotReply, listener: str, version: int) -> FetchSnapshotResponse:
    end_offset, epoch = reply.snapshot
    said = FetchSnapshotResponsePartitionSnapshot(
        index=PARTITION,
        error_code=code_of(reply.refusal),
        snapshot_id=FetchSnapshotResponseSnapshotId(end_offset=end_offset, epoch=epoch),
        current_leader=LeaderIdAndEpoch(
            leader_id=leader_id_of(reply.known), leader_epoch=reply.known.epoch
        ),
        size=reply.size,
        position=reply.position,
        unaligned_records=reply.data,
    )
    return FetchSnapshotResponse(
        topics=[FetchSnapshotResponseTopicSnapshot(name=CLUSTER_METADATA, partitions=[said])],
        node_endpoints=node_endpoints(reply.known, listener, NodeEndpoint) if version else [],
    )


def reply_of(response: FetchSnapshotResponse, listener: str) -> FetchSnapshotReply:
    check(response.error_code)
    said = only(each.partitions for each in response.topics)
    leader = said.current_leader
    return FetchSnapshotReply(
        known_of(leader.leader_epoch, leader.leader_id, response.node_endpoints, listener),
        SnapshotId(said.snapshot_id.end_offset, said.snapshot_id.epoch),
        refusal_of(said.error_code),
        position=said.position,
        size=said.size,
        data=bytes_of(said.unaligned_records),
    )
