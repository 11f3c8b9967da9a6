"""The groups of a release with the old coordinator, each case beside the default release's."""

import pytest

from kbroker.broker.coordinators.group.encoding import decode
from kbroker.broker.coordinators.runtime.result import Writer
from kbroker.compat.kit import request_for
from kbroker.turns.steps import at_once
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.leave_group import MemberIdentity
from tests.kbroker.broker.coordinators.group.consumer.consumer_group import ConsumerRig
from tests.kbroker.broker.coordinators.shards import (
    GROUP,
    TOPIC_ID,
    ShardRig,
    commit_request,
    fetch_request,
    join_request,
    subscription,
    sync_request,
)

OLD = {"kbroker_release": "3.9"}
SESSION_MS = 10_000
OTHER_ID = b"o" * 16


def both(old, new, name="expected"):
    """Run a test on the old coordinator and on the default one."""
    return pytest.mark.parametrize(("settings", name), [(OLD, old), ({}, new)], ids=["old", "new"])


def leave(rig, *member_ids):
    response = rig.leave(*(MemberIdentity(member_id=each) for each in member_ids))
    return [(each.member_id, each.error_code) for each in response.members]


def delete_offsets(rig, topics):
    result = rig.shard.decide_delete_offsets(request_for.delete_offsets(GROUP, topics), rig.now)
    rig.apply(result)
    return result.response


def commit_in_transaction(rig, topic="t"):
    request = commit_request({5: 1}, topic=topic)
    for record in rig.shard.decide_commit(request, 3, rig.now, Writer(7, 0, None)).records:
        rig.store(record, producer_id=7)


@both(0, 1)
def test_a_new_group_is_stored_before_its_first_assignment_only_by_the_new_coordinator(
    settings, expected
):
    rig = ShardRig(**settings)
    rig.join_dynamic()
    rig.advance(0)
    assert (rig.state, len(rig.log)) == ("CompletingRebalance", expected)


@both("CompletingRebalance", "PreparingRebalance")
def test_a_newcomer_extends_the_delay_of_a_reused_group_only_in_the_new_coordinator(
    settings, expected
):
    rig = ShardRig(**settings, group_initial_rebalance_delay_ms=3000)
    first = [rig.join_dynamic(), rig.join_dynamic()]
    rig.advance(3000)
    assert rig.state == "PreparingRebalance"
    rig.advance(3000)
    leave(rig, *(each.response.member_id for each in first))
    rig.join_dynamic()
    rig.join_dynamic()
    rig.advance(3000)
    assert rig.state == expected


@both("Stable", "Empty")
def test_a_sync_in_a_stable_group_extends_the_session_only_in_the_old_coordinator(
    settings, expected
):
    rig = ShardRig(**settings)
    (member_id,) = rig.stable()
    rig.advance(SESSION_MS - 1)
    assert rig.sync(sync_request(member_id, 1)).response.assignment == member_id.encode()
    rig.advance(SESSION_MS - 1)
    assert rig.state == expected


@both(3, 2, "generation")
def test_a_rebalance_completes_between_two_leaving_members_in_the_old_coordinator(
    settings, generation
):
    rig = ShardRig(**settings)
    (first,) = rig.stable()
    joining = rig.join_dynamic()
    second = list(rig.shard.groups[GROUP].members)[1]
    assert leave(rig, first, "nobody", second) == [
        (first, ErrorCode.NONE),
        ("nobody", ErrorCode.UNKNOWN_MEMBER_ID),
        (second, ErrorCode.NONE),
    ]
    assert joining.response is not None
    stored = decode(rig.log[-1].key, rig.log[-1].value).value
    assert (stored.generation, stored.members) == (generation, [])


@both("Stable", "PreparingRebalance")
def test_a_pending_member_that_leaves_starts_no_rebalance_in_the_old_coordinator(
    settings, expected
):
    rig = ShardRig(**settings)
    rig.stable()
    pending = rig.join(join_request()).response.member_id
    assert leave(rig, pending) == [(pending, ErrorCode.NONE)]
    assert rig.state == expected
    assert leave(rig, pending) == [(pending, ErrorCode.UNKNOWN_MEMBER_ID)]


def test_a_rebalance_completes_when_the_pending_member_that_it_waits_for_leaves():
    rig = ShardRig(**OLD)
    (leader,) = rig.stable()
    pending = rig.join(join_request()).response.member_id
    joining = rig.join(join_request(leader))
    assert joining.response is None
    leave(rig, pending)
    assert joining.response.generation_id == 2


@both(False, True, "is_shown")
def test_a_rebalancing_group_shows_assignments_only_in_the_new_coordinator(settings, is_shown):
    rig = ShardRig(**settings)
    (member_id,) = rig.stable()
    assert rig.shard.describe(GROUP, 5).members[0].member_assignment == member_id.encode()
    rig.join_dynamic()
    assert bool(rig.shard.describe(GROUP, 5).members[0].member_assignment) is is_shown


@both(ErrorCode.ILLEGAL_GENERATION, ErrorCode.GROUP_ID_NOT_FOUND)
def test_a_member_of_an_unknown_group_cannot_commit(settings, expected):
    rig = ShardRig(**settings)
    assert rig.commit_offsets(commit_request({0: 1}, generation_id=0), 9) is expected
    assert rig.state == "Dead"


@both((ErrorCode.UNKNOWN_MEMBER_ID, "Empty"), (ErrorCode.ILLEGAL_GENERATION, "Dead"))
def test_a_refused_transactional_commit_creates_the_group_in_the_old_coordinator(
    settings, expected
):
    rig = ShardRig(**settings)
    request = commit_request({0: 1}, member_id="nobody", generation_id=1)
    error = rig.shard.decide_commit(request, 3, rig.now, Writer(7, 0, None))
    assert (error, rig.state) == expected


def test_a_group_that_a_refused_commit_created_is_removed_by_the_next_cleanup():
    rig = ShardRig(**OLD)
    error = rig.commit_offsets(commit_request({0: 1}, metadata="x" * 4097))
    assert (error, rig.state) == (ErrorCode.OFFSET_METADATA_TOO_LARGE, "Empty")
    rig.advance(rig.config.offsets_retention_check_interval_ms)
    assert rig.state == "Dead"


def test_only_the_last_entry_of_a_repeated_partition_counts():
    rig = ShardRig(**OLD)
    request = commit_request({0: 1, 1: 1})
    request.topics += commit_request({0: 2}, metadata="x" * 4097).topics
    result = rig.shard.decide_commit(request, 9, rig.now)
    rig.apply(result)
    (topic,) = result.response.topics
    assert [each.error_code for each in topic.partitions] == [
        ErrorCode.OFFSET_METADATA_TOO_LARGE,
        ErrorCode.NONE,
    ]
    asked = fetch_request(0, 1, 0)
    asked.topics += fetch_request(1).topics + fetch_request(topic="no partitions").topics
    (topic,) = at_once(rig.shard.fetch_offsets(asked, require_stable=False)).topics
    assert [each.committed_offset for each in topic.partitions] == [-1, 1]
    (topic,) = delete_offsets(rig, {"t": [1, 1]}).topics
    assert (len(topic.partitions), rig.state) == (1, "Dead")


@both("Dead", "Empty")
def test_deleting_the_last_offset_removes_an_empty_group_in_the_old_coordinator(settings, expected):
    rig = ShardRig(**settings)
    rig.commit_offsets(commit_request({0: 1, 1: 1}))
    delete_offsets(rig, {"t": [0]})
    assert rig.state == "Empty"
    delete_offsets(rig, {"t": [1]})
    assert rig.state == expected


def test_deleting_no_partition_keeps_a_group_without_offsets():
    rig = ShardRig(**OLD)
    leave(rig, *rig.stable())
    delete_offsets(rig, {})
    assert rig.state == "Empty"
    delete_offsets(rig, {"t": [0]})
    assert rig.state == "Dead"
    assert not rig.reload().groups


@pytest.mark.parametrize(
    ("prepare", "expected"),
    [
        (lambda rig: rig.commit_offsets(commit_request({0: 1})), "Dead"),
        (lambda rig: leave(rig, *rig.stable()), "Dead"),
        (lambda rig: rig.commit_offsets(commit_request({0: 1}, topic="other")), "Empty"),
        (lambda rig: rig.commit_offsets(commit_request({0: 1}, topic_id=OTHER_ID)), "Empty"),
        (lambda rig: commit_in_transaction(rig, "other"), "Empty"),
        (lambda rig: rig.join(join_request()), "Empty"),
        (lambda rig: rig.stable(), "Stable"),
    ],
    ids=["its topic", "no offsets", "other topic", "newer topic", "open", "pending", "member"],
)
def test_deleting_a_topic_removes_the_empty_groups_without_other_offsets(prepare, expected):
    rig = ShardRig(**OLD)
    prepare(rig)
    result = rig.shard.decide_topics_deleted({"t": TOPIC_ID}, rig.now)
    result.rest = iter([*result.rest])  # the runtime takes many lists before it applies them
    rig.apply(result)
    assert rig.state == expected
    assert rig.state != "Dead" or not rig.reload().groups


def test_a_group_with_an_open_transaction_keeps_its_generation_when_a_topic_is_deleted():
    rig = ShardRig(**OLD)
    leave(rig, *rig.stable())
    commit_in_transaction(rig, "other")
    rig.apply(rig.shard.decide_topics_deleted({"t": TOPIC_ID}, rig.now))
    assert rig.shard.groups[GROUP].generation_id == 2


@pytest.mark.parametrize(
    ("names", "winner"),
    [
        (("range", "roundrobin"), "roundrobin"),
        (("range", "sticky"), "range"),
        (("range", "cooperative-sticky"), "cooperative-sticky"),
        (("stream", "sticky"), "stream"),
    ],
)
def test_a_tied_vote_goes_to_the_protocol_that_kafka_3_9_selects(names, winner):
    rig = ShardRig(**OLD)
    joins = [
        rig.join_dynamic(join_request(protocols=dict.fromkeys(order, subscription())))
        for order in (names, names[::-1])
    ]
    rig.advance(0)
    assert joins[0].response.protocol_name == winner


def test_the_old_coordinator_loads_only_the_offsets_of_a_consumer_group():
    written = ConsumerRig()
    member = written.consumer("one")
    assert written.commit_as("one", member.epoch) is ErrorCode.NONE
    loaded = written.reload(ShardRig(**OLD))
    (listed,) = loaded.list_groups(set(), set())
    assert (listed.group_type, listed.group_state) == ("classic", "Empty")
    assert loaded.offsets.get(GROUP, "t", 0).offset == 7
