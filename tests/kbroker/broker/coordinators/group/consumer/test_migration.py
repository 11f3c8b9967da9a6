"""Groups that change between the classic and the consumer protocol."""

import pytest

from kbroker.broker.coordinators.group.consumer.embedded import decode_embedded, encode_assignment
from kbroker.broker.coordinators.runtime.result import Parked
from kbroker.compat.kit import group_requests
from kbroker.wire.codec import encode
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.heartbeat import HeartbeatRequest
from kbroker.wire.messages.leave_group import MemberIdentity
from kbroker.wire.messages.sync_group import SyncGroupRequest, SyncGroupRequestAssignment
from kbroker.wire.records.consumer_protocol_assignment import ConsumerProtocolAssignment
from kbroker.wire.records.consumer_protocol_subscription import (
    ConsumerProtocolSubscription,
    TopicPartition,
)
from tests.kbroker.broker.coordinators.group.consumer.consumer_group import ConsumerRig
from tests.kbroker.broker.coordinators.group.modern_shard import CLIENT
from tests.kbroker.broker.coordinators.shards import GROUP


class Classic:
    """A cooperative member of the classic protocol. As a leader it takes all partitions."""

    def __init__(self, rig, instance_id=None):
        self.rig, self.instance_id = rig, instance_id
        self.member_id, self.generation, self.indexes = "", -1, []

    def join(self):
        rig, parked = self.rig, Parked()
        owned = [TopicPartition(topic="t", partitions=self.indexes)]
        metadata = encode(ConsumerProtocolSubscription(topics=["t"], owned_partitions=owned), 3)
        request = group_requests.join(
            GROUP,
            protocols={"sticky": b"\0\3" + metadata},
            member_id=self.member_id,
            instance=self.instance_id,
            session_ms=10_000,
            rebalance_ms=5000,
        )
        rig.uuids += 1
        result = rig.shard.decide_join(request, CLIENT, parked, f"{rig.uuids:032x}", rig.now)
        rig.apply(result)
        rig.advance(0)
        parked.response = result.response or parked.response
        return parked

    def rejoin(self):
        rig, joined, parked = self.rig, self.join().response, Parked()
        self.member_id, self.generation = joined.member_id, joined.generation_id
        everything = encode_assignment({rig.topic_id: [0, 1, 2, 3]}, b"\0\0", rig.image)
        own = SyncGroupRequestAssignment(member_id=self.member_id, assignment=everything)
        result = rig.shard.decide_sync(
            SyncGroupRequest(**self._identity(), assignments=[own]), parked, rig.now
        )
        rig.apply(result)
        assigned = decode_embedded(
            ConsumerProtocolAssignment, (result.response or parked.response).assignment
        )
        self.indexes = [index for each in assigned.assigned_partitions for index in each.partitions]
        return self

    def heartbeat(self):
        return self.rig.shard.decide_heartbeat(HeartbeatRequest(**self._identity()), self.rig.now)

    def beat(self):
        if self.heartbeat() is not ErrorCode.NONE:
            self.rejoin()

    def _identity(self):
        return {"group_id": GROUP, "member_id": self.member_id, "generation_id": self.generation}


@pytest.mark.parametrize("is_compacted", [False, True])
@pytest.mark.parametrize(
    ("policy", "last_type"), [("bidirectional", "classic"), ("UPGRADE", "consumer")]
)
def test_a_group_keeps_its_members_and_offsets_through_a_migration(policy, last_type, is_compacted):
    rig = ConsumerRig(group_consumer_migration_policy=policy)
    old = Classic(rig).rejoin()
    assert rig.commit_as(old.member_id, old.generation) is ErrorCode.NONE
    new = rig.consumer("new")
    old.beat()
    new.beat()
    assert (old.indexes, new.indexes) == ([0, 1], [])
    rig.restart(is_compacted=is_compacted)
    rig.settle(old, new)
    assert (new.indexes, rig.listed()) == ([2, 3], [("consumer", "Stable")])
    new.leave()
    rig.settle(old)
    rig.restart(is_compacted=is_compacted)
    assert (old.indexes, rig.listed()) == ([0, 1, 2, 3], [(last_type, "Stable")])
    assert rig.shard.offsets.get(GROUP, "t", 0).offset == 7


@pytest.mark.parametrize("policy", ["disabled", "downgrade"])
def test_the_migration_policy_can_forbid_an_online_upgrade(policy):
    rig = ConsumerRig(group_consumer_migration_policy=policy)
    Classic(rig).rejoin()
    assert "online upgrade is disabled" in rig.refusal(lambda: rig.consumer("new")).message


def test_only_empty_groups_change_their_type_if_migration_is_disabled():
    rig = ConsumerRig(group_consumer_migration_policy="disabled")
    rig.commit_as("", -1)
    new = rig.consumer("new")
    assert Classic(rig).join().response.error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    new.leave()
    Classic(rig).rejoin()
    rig.restart()
    assert rig.listed() == [("classic", "Stable")]
    assert rig.shard.offsets.get(GROUP, "t", 0).offset == 7


def test_waiting_classic_joins_get_rebalance_in_progress_only_if_the_upgrade_is_written():
    rig = ConsumerRig()
    Classic(rig).rejoin()
    parked = Classic(rig).join()
    rig.refusal(lambda: rig.consumer("new", subscribed_topic_regex="("))
    rig.append_error = ErrorCode.NOT_COORDINATOR
    rig.consumer("new")
    assert (parked.response, rig.listed()) == (None, [("classic", "PreparingRebalance")])
    rig.append_error = ErrorCode.NONE
    rig.consumer("new")
    assert parked.response.error_code == ErrorCode.REBALANCE_IN_PROGRESS


@pytest.mark.parametrize(
    ("last_step", "timeout_ms"), [(None, 10_000), ("heartbeat", 5000), ("join", 5000)]
)
def test_a_classic_member_of_a_consumer_group_is_removed_if_its_next_request_is_late(
    last_step, timeout_ms
):
    rig = ConsumerRig()
    old = Classic(rig).rejoin()
    rig.consumer("new")
    if last_step:
        getattr(old, last_step)()
    rig.advance(timeout_ms - 1)
    assert len(rig.member_ids()) == 2
    rig.advance(1)
    assert rig.member_ids() == ["new"]


def test_a_static_member_changes_its_protocol_without_a_rebalance():
    rig = ConsumerRig()
    Classic(rig, "i").rejoin()
    new = rig.consumer("new", instance_id="i")
    assert (new.epoch, new.indexes) == (1, [0, 1, 2, 3])
    old = Classic(rig, "i").rejoin()
    assert (old.generation, old.indexes, rig.listed()) == (1, [0, 1, 2, 3], [("classic", "Stable")])
    rig.advance(10_000)
    assert rig.listed() == [("classic", "Empty")]


@pytest.mark.parametrize(("size_max", "last_type"), [(2, "classic"), (1, "consumer")])
def test_a_group_is_downgraded_only_if_it_fits_the_size_of_a_classic_group(size_max, last_type):
    rig = ConsumerRig(group_max_size=size_max)
    new = rig.consumer("new")
    rig.settle(new, Classic(rig).rejoin(), Classic(rig).rejoin())
    new.leave()
    assert [kind for kind, _ in rig.listed()] == [last_type]


@pytest.mark.parametrize(
    ("member_id", "instance_id", "error"),
    [
        ("stranger", None, ErrorCode.UNKNOWN_MEMBER_ID),
        ("", "unknown", ErrorCode.UNKNOWN_MEMBER_ID),
        ("dynamic", "i", ErrorCode.FENCED_INSTANCE_ID),
    ],
)
def test_a_refused_leave_group_changes_nothing_in_a_consumer_group(member_id, instance_id, error):
    rig = ConsumerRig()
    rig.settle(rig.consumer("dynamic"), rig.consumer("static", instance_id="i"))
    before = rig.snapshot()
    response = rig.leave(MemberIdentity(member_id=member_id, group_instance_id=instance_id))
    assert [each.error_code for each in response.members] == [error]
    assert rig.snapshot() == before


def test_leave_group_removes_a_member_of_a_consumer_group_by_its_instance_id_alone():
    rig = ConsumerRig()
    rig.settle(rig.consumer("dynamic"), rig.consumer("static", instance_id="i"))
    (outcome,) = rig.leave(MemberIdentity(member_id="", group_instance_id="i")).members
    assert (outcome.error_code, rig.member_ids()) == (ErrorCode.NONE, ["dynamic"])


def test_a_consumer_group_refuses_the_heartbeat_of_a_classic_members_older_generation():
    rig = ConsumerRig()
    old = Classic(rig).rejoin()
    rig.settle(old, rig.consumer("new"))
    old.generation -= 1
    assert old.heartbeat() is ErrorCode.ILLEGAL_GENERATION


def test_the_rebalance_after_a_downgrade_survives_a_restart():
    rig = ConsumerRig()
    old, new = Classic(rig).rejoin(), rig.consumer("new")
    rig.settle(old, new)
    new.leave()
    rig.restart()
    rig.settle(old)
    assert old.indexes == [0, 1, 2, 3]


def test_the_preview_refuses_a_classic_members_older_generation_with_the_classic_error():
    rig = ConsumerRig(
        kbroker_release="3.9",
        group_coordinator_rebalance_protocols="classic,consumer",
        group_consumer_migration_policy="upgrade",
    )
    old = Classic(rig).rejoin()
    rig.settle(old, rig.consumer("new"))
    kept = old.indexes[0]
    assert rig.commit_as(old.member_id, old.generation, kept) is ErrorCode.NONE
    assert rig.commit_as(old.member_id, 1, kept) is ErrorCode.ILLEGAL_GENERATION
