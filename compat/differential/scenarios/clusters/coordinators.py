"""Groups and transactions whose coordinator is another broker."""

from itertools import count
from typing import TYPE_CHECKING

from kbroker.compat.differential.placed_topics import place
from kbroker.compat.differential.scenarios import scenario
from kbroker.compat.differential.scenarios.group_offsets import fetch as fetch_offsets
from kbroker.compat.differential.transactional_producer import Producer, commit_request
from kbroker.compat.kit import request_for
from kbroker.compat.kit.group_requests import commit, heartbeat, join, leave, sync
from kbroker.compat.placing import GROUP, TRANSACTION
from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from kbroker.wire.messages.add_partitions_to_txn import AddPartitionsToTxnRequest
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest
from kbroker.wire.messages.describe_groups import DescribeGroupsRequest
from kbroker.wire.messages.describe_transactions import DescribeTransactionsRequest
from kbroker.wire.messages.end_txn import EndTxnRequest
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.heartbeat import HeartbeatRequest
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest
from kbroker.wire.messages.join_group import JoinGroupRequest
from kbroker.wire.messages.leave_group import LeaveGroupRequest
from kbroker.wire.messages.offset_commit import OffsetCommitRequest
from kbroker.wire.messages.offset_delete import OffsetDeleteRequest
from kbroker.wire.messages.offset_fetch import OffsetFetchRequest
from kbroker.wire.messages.sync_group import SyncGroupRequest
from kbroker.wire.messages.txn_offset_commit import TxnOffsetCommitRequest

if TYPE_CHECKING:
    from kbroker.compat.differential.peer import Peer


def elsewhere(peer: Peer, kind: int) -> str:
    """Return a name whose coordinator is not broker 1.

    This changes the scenario's prefix, so that the name has the same ending on both sides.
    """
    prefix = peer.prefix
    for number in count():
        peer.prefix = f"{prefix}-{number}"
        name = peer.name("elsewhere")
        answer = peer.until(
            FindCoordinatorRequest(key_type=kind, coordinator_keys=[name]),
            peer.last(FindCoordinatorRequest),
            FindCoordinatorResponse,
            lambda answer: not answer.coordinators[0].error_code,
        )
        if answer.coordinators[0].node_id != 1:
            return name
    raise AssertionError("there is no last number")


@scenario(JoinGroupRequest, OffsetCommitRequest, OffsetFetchRequest, DeleteGroupsRequest)
def groups(peer: Peer) -> None:
    group = elsewhere(peer, GROUP)
    topic = place(peer, "committed", {0: [1]})
    for version in peer.shared(JoinGroupRequest):
        peer.probe(f"v{version} join", join(group), version)
    for version in peer.shared(SyncGroupRequest):
        peer.probe(f"v{version} sync", sync(group, "m", 1), version)
    for version in peer.shared(HeartbeatRequest):
        peer.probe(f"v{version} heartbeat", heartbeat(group, "m", 1), version)
    for version in peer.shared(LeaveGroupRequest):
        peer.probe(f"v{version} leave", leave(group, version, ("m", None)), version)
    for version in peer.shared(OffsetCommitRequest):
        peer.probe(f"v{version} commit", commit(group, [(topic.name, topic.id, {0: 1})]), version)
    for version in peer.shared(OffsetFetchRequest):
        request = fetch_offsets(version, group, [(topic, [0])])
        peer.probe(f"v{version} offsets", request, version)
    version = peer.last(OffsetDeleteRequest)
    peer.probe("forget", request_for.delete_offsets(group, {topic.name: [0]}), version)
    for version in peer.shared(TxnOffsetCommitRequest):
        one = Producer(peer, peer.name("writes"), 1000, 0)
        committing = commit_request(one, group, topic, {0: 1})
        peer.probe(f"v{version} commit in a transaction", committing, version)
    for version in peer.shared(DescribeGroupsRequest):
        peer.probe(f"v{version} describe", DescribeGroupsRequest(groups=[group]), version)
    for version in peer.shared(DeleteGroupsRequest):
        peer.probe(f"v{version} delete", DeleteGroupsRequest(groups_names=[group]), version)


@scenario(InitProducerIdRequest, EndTxnRequest, DescribeTransactionsRequest)
def transactions(peer: Peer) -> None:
    one = Producer(peer, elsewhere(peer, TRANSACTION), 1000, 0)
    topic = place(peer, "written", {0: [1]})
    for version in peer.shared(InitProducerIdRequest):
        peer.probe(f"v{version} init", one.init_request(60_000), version)
    for version in peer.shared(AddPartitionsToTxnRequest):
        peer.probe(f"v{version} add", one.add_request(version, {topic.name: [0]}), version)
    for version in peer.shared(AddOffsetsToTxnRequest):
        peer.probe(f"v{version} add offsets", one.add_group_request("g"), version)
    for version in peer.shared(EndTxnRequest):
        peer.probe(f"v{version} end", one.end_request(committed=True), version)
    version = peer.last(DescribeTransactionsRequest)
    peer.probe("describe", one.describe_request(), version)
