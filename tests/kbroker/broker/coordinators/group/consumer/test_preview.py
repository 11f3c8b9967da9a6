"""Consumer groups in a release that has the preview of KIP-848."""

import struct

import pytest

from kbroker.broker.coordinators.group.types import CONSUMER
from kbroker.broker.coordinators.runtime.result import Parked, Writer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.leave_group import MemberIdentity
from tests.kbroker.broker.coordinators.group.consumer.consumer_group import Consumer, ConsumerRig
from tests.kbroker.broker.coordinators.group.modern_shard import CLIENT
from tests.kbroker.broker.coordinators.shards import GROUP, config, join_request, sync_request

PREVIEW = {"kbroker_release": "3.9", "group_coordinator_rebalance_protocols": "classic,consumer"}
# A ConsumerProtocolAssignment without partitions, and with user data.
CUSTOM_ASSIGNMENT = b"\0\0" + bytes(4) + b"\0\0\0\1x"
# One with partition 0 of the topic `t`, and no user data.
FIRST_PARTITION = struct.pack(">hih1siii", 0, 1, 1, b"t", 1, 0, -1)


@pytest.fixture
def rig():
    # The release has no such key, so the interval must not apply.
    return ConsumerRig(**PREVIEW, group_consumer_assignment_interval_ms=1000)


def with_classic_member(policy, assignment=b"", instance_id=None):
    rig = ConsumerRig(**PREVIEW, group_consumer_migration_policy=policy)
    joining = rig.join(join_request(instance_id=instance_id), api_version=3)
    rig.advance(0)
    member_id = joining.response.member_id
    rig.sync(sync_request(member_id, 1, {member_id: assignment}))
    return rig, member_id


def test_the_preview_is_enabled_by_its_setting_without_a_feature_level(rig):
    assert CONSUMER.is_enabled(rig.config, rig.image)
    assert not CONSUMER.is_enabled(config(kbroker_release="3.9"), rig.image)
    assert not CONSUMER.is_enabled(config(), rig.image)  # which needs group.version


def test_the_first_member_gets_epoch_1_and_assignments_follow_at_once(rig):
    one = rig.consumer("one")
    assert (one.epoch, one.indexes) == (1, [0, 1, 2, 3])
    assert rig.consumer("two").epoch == 2
    rig.restart()
    assert (rig.described().group_epoch, rig.described().assignment_epoch) == (2, 2)


def test_the_first_member_in_hash_order_gets_the_extra_partition(rig):
    rig.set_topic("t", 5)
    one, other = rig.consumer("one"), rig.consumer("other")
    rig.settle(one, other)
    assert (one.indexes, other.indexes) == ([0, 1], [2, 3, 4])


def test_a_revoking_member_is_described_without_what_it_revokes(rig):
    one, _ = rig.consumer("one"), rig.consumer("two")
    one.send()
    (topic,) = rig.described().members[0].assignment.topic_partitions
    assert topic.partitions == [0, 1]


def test_an_unknown_group_is_described_without_a_message(rig):
    described = rig.described()
    assert (described.error_code, described.error_message) == (ErrorCode.GROUP_ID_NOT_FOUND, None)


def test_a_member_gets_an_epoch_for_a_confirmed_revocation_even_if_more_must_follow(rig):
    one, _ = rig.consumer("one"), rig.consumer("two")
    response = one.send()
    rig.consumer("three"), rig.consumer("four")
    assert one.send().member_epoch == 1  # it has not confirmed
    one.take(response)
    one.beat()
    assert (one.epoch, len(one.indexes)) == (2, 1)


def test_a_known_member_may_join_again_only_from_its_first_epoch(rig):
    one = rig.consumer("one")
    assert rig.consumer("one").epoch == 1  # as if the response was lost
    rig.settle(one, rig.consumer("two"))
    error = rig.refusal(Consumer(rig, "one").send)
    assert error.code is ErrorCode.FENCED_MEMBER_EPOCH


def test_a_join_without_a_topic_is_refused(rig):
    error = rig.refusal(Consumer(rig, "one", subscribed_topic_names=[]).send)
    assert error.message == "SubscribedTopicNames must be set in first request."


def test_a_commit_needs_a_member_and_its_current_epoch(rig):
    assert rig.commit_as("", -1) is ErrorCode.NONE
    one = rig.consumer("one")
    rig.settle(one, rig.consumer("two"))
    assert rig.commit_as("one", 2) is ErrorCode.NONE
    assert rig.commit_as("one", 1) is ErrorCode.STALE_MEMBER_EPOCH
    writer = Writer(7, 0, None)
    assert rig.commit_as("one", 1, version=4, writer=writer) is ErrorCode.ILLEGAL_GENERATION
    assert rig.commit_as("", -1, version=4, writer=writer) is ErrorCode.UNKNOWN_MEMBER_ID
    one.leave()
    Consumer(rig, "two").leave()
    assert rig.commit_as("", -1) is ErrorCode.NONE


def test_a_classic_member_that_commits_with_an_older_epoch_gets_illegal_generation():
    rig, old = with_classic_member("upgrade", FIRST_PARTITION)
    rig.consumer("new", subscribed_topic_names=["other"])
    rig.apply(rig.shard.decide_join(join_request(old), CLIENT, Parked(), "1" * 32, rig.now))
    assert rig.commit_as(old, 2) is ErrorCode.NONE
    assert rig.commit_as(old, 1) is ErrorCode.ILLEGAL_GENERATION


def test_leave_group_does_not_remove_a_member_of_the_consumer_protocol(rig):
    rig.consumer("one")
    (member,) = rig.leave(MemberIdentity(member_id="one")).members
    assert (member.error_code, rig.member_ids()) == (ErrorCode.UNKNOWN_MEMBER_ID, ["one"])


def test_migration_is_disabled_by_default():
    rig, _ = with_classic_member(config(**PREVIEW).group_consumer_migration_policy)
    error = rig.refusal(Consumer(rig, "new").send)
    assert error.message == f"Group {GROUP} is not a consumer group."


def test_a_malformed_assignment_prevents_an_upgrade_and_user_data_does_not():
    rig, _ = with_classic_member("upgrade", b"?")
    assert rig.refusal(Consumer(rig, "new").send).message.startswith("Cannot upgrade the classic")
    rig, old = with_classic_member("upgrade", CUSTOM_ASSIGNMENT)
    assert rig.consumer("new").epoch == 2
    assert rig.member_ids() == [old, "new"]


def test_a_classic_static_member_is_not_replaced():
    rig, _ = with_classic_member("upgrade", instance_id="i")
    error = rig.refusal(Consumer(rig, "new", instance_id="i").send)
    assert error.code is ErrorCode.UNRELEASED_INSTANCE_ID


def test_a_classic_member_that_replaces_the_last_consumer_does_not_downgrade_the_group():
    rig = ConsumerRig(**PREVIEW, group_consumer_migration_policy="bidirectional")
    rig.consumer("new", instance_id="i").leave(-2)
    joining = join_request(instance_id="i")
    result = rig.shard.decide_join(joining, CLIENT, Parked(), "1" * 32, rig.now)
    rig.apply(result)
    assert not result.response.error_code
    assert rig.listed() == [("consumer", "Stable")]
