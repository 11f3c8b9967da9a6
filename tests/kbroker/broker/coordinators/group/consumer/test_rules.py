"""Heartbeats, timers, offsets and settings of consumer groups."""

import random

import pytest

from kbroker.broker.coordinators.group.records import WHOLE_GROUP, ModernRecord
from kbroker.broker.coordinators.group.share import group as share
from kbroker.broker.coordinators.runtime.result import Writer
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode, RequestError
from tests.kbroker.broker.coordinators.group.consumer.consumer_group import (
    REBALANCE_MS,
    SESSION_MS,
    Consumer,
    ConsumerRig,
)
from tests.kbroker.broker.coordinators.shards import GROUP

BARE = {"rebalance_timeout_ms": -1, "subscribed_topic_names": None, "topic_partitions": None}


def pair(**settings):
    rig = ConsumerRig(**settings)
    one, two = rig.consumer("one"), rig.consumer("two", instance_id="i")
    rig.settle(one, two)
    return rig, one, two


def by_regex(rig, member_id, regex):
    return rig.consumer(member_id, subscribed_topic_names=[], subscribed_topic_regex=regex)


def test_a_partition_is_assigned_only_after_its_revocation_is_confirmed():
    rig = ConsumerRig()
    one, two = rig.consumer("one"), rig.consumer("two")
    one.beat()
    one.send(topic_partitions=None)
    two.beat()
    assert (one.epoch, one.indexes, two.epoch, two.indexes) == (2, [0, 1], 3, [])
    assert rig.listed() == [("consumer", "Reconciling")]
    one.beat()
    two.beat()
    assert (one.epoch, two.indexes) == (3, [2, 3])
    assert rig.listed() == [("consumer", "Stable")]


def test_idle_heartbeats_write_nothing_even_after_a_restart():
    rig, one, two = pair()
    size = len(rig.log)
    rig.set_topic("unrelated", 1)
    rig.restart()
    rig.settle(one, two)
    assert len(rig.log) == size


@pytest.mark.parametrize(
    ("fields", "code"),
    [
        ({"member_epoch": 9}, ErrorCode.FENCED_MEMBER_EPOCH),
        ({"member_epoch": 1}, ErrorCode.FENCED_MEMBER_EPOCH),
        ({"member_epoch": 2, "topic_partitions": None}, ErrorCode.FENCED_MEMBER_EPOCH),
        ({"server_assignor": "sticky"}, ErrorCode.UNSUPPORTED_ASSIGNOR),
        ({"subscribed_topic_regex": r"(a)\1"}, ErrorCode.INVALID_REGULAR_EXPRESSION),
        ({"instance_id": "i"}, ErrorCode.FENCED_INSTANCE_ID),
        ({"rack_id": " "}, ErrorCode.INVALID_REQUEST),
    ],
)
def test_a_refused_heartbeat_changes_nothing(fields, code):
    rig, one, _ = pair()
    assert rig.refusal(lambda: one.send(**fields)).code is code


def test_a_heartbeat_without_optional_fields_extends_the_session_and_gets_new_epochs():
    rig, one, _ = pair()
    rig.advance(SESSION_MS - 1)
    assert one.send(**BARE).assignment is None
    rig.advance(1)
    assert one.send(**BARE).member_epoch == 4
    rig.set_topic("t", 5)
    assert one.send(**BARE, member_epoch=4).member_epoch == 5
    one.send(**BARE, member_epoch=5, rack_id="r")
    assert rig.described().members[0].rack_id == "r"


@pytest.mark.parametrize("seed", range(3))
def test_heartbeats_have_the_same_effect_with_and_without_unchanged_fields(seed):
    def history(**fields):
        rng, rig = random.Random(seed), ConsumerRig()
        members = [rig.consumer(f"m{index}") for index in range(3)]
        for turn in range(120):
            member = rng.choice(members)
            rig.append_error = rng.choice([ErrorCode.NONE] * 6 + [ErrorCode.NOT_COORDINATOR])
            rig.set_topic("t", 4 + turn // 20)
            rig.advance(rng.randrange(REBALANCE_MS // 3))
            try:
                if member.epoch == 0:
                    member.beat()
                elif rng.random() < 0.1:
                    member.send(**fields, member_epoch=member.epoch + 1)
                elif response := member.send(**fields):
                    member.take(response)
                    yield response
            except RequestError as error:
                member.owned, member.epoch = set(), 0
                yield error.code
            yield rig.snapshot()

    repeating = history(subscribed_topic_names=None)
    assert list(history(subscribed_topic_names=None, rebalance_timeout_ms=-1)) == list(repeating)


def test_a_refused_static_member_does_not_replace_its_predecessor():
    rig, _, two = pair(group_consumer_max_size=2)
    two.leave(-2)
    rig.refusal(lambda: rig.consumer("three", instance_id="i", subscribed_topic_regex="("))
    assert rig.refusal(lambda: rig.consumer("three")).code is ErrorCode.GROUP_MAX_SIZE_REACHED
    three = rig.consumer("three", instance_id="i")
    assert (three.epoch, three.indexes, rig.member_ids()) == (3, [2, 3], ["one", "three"])


@pytest.mark.parametrize("how", ["silent", "restarted", "away", "returned"])
def test_a_consumer_group_member_is_removed_when_its_session_expires(how):
    rig, one, two = pair()
    if how == "restarted":
        rig.restart()
    if how in ("away", "returned"):
        two.leave(-2)
    if how == "returned":
        two.beat()
    rig.advance(SESSION_MS - 1)
    one.beat()
    assert rig.member_ids() == ["one", "two"]
    rig.advance(1)
    one.beat()
    assert (rig.member_ids(), one.indexes) == (["one"], [0, 1, 2, 3])


@pytest.mark.parametrize("restarts", [False, True])
def test_a_member_that_does_not_revoke_in_time_is_removed(restarts):
    rig = ConsumerRig()
    one, two = rig.consumer("one"), rig.consumer("two")
    one.send()
    if restarts:
        rig.restart()
    rig.advance(REBALANCE_MS - 1)
    one.send()
    rig.advance(1)
    two.beat()
    assert (rig.member_ids(), two.indexes) == (["two"], [0, 1, 2, 3])


def test_an_expired_member_is_removed_once_the_log_can_be_written():
    rig, _, _ = pair()
    rig.append_error = ErrorCode.NOT_COORDINATOR
    rig.advance(SESSION_MS)
    assert rig.member_ids() == ["one", "two"]
    rig.append_error = ErrorCode.NONE
    rig.advance(500)
    assert rig.member_ids() == []


def test_the_assignment_follows_added_partitions_and_a_recreated_topic():
    rig = ConsumerRig()
    one = rig.consumer("one")
    one.beat()
    rig.set_topic("t", 5)
    one.beat()
    assert len(one.owned) == 5
    rig.delete_topic("t")
    topic_id = rig.set_topic("t", 5)
    rig.settle(one)
    assert one.owned == {(topic_id, index) for index in range(5)}


def test_a_regex_matches_whole_names_of_topics_that_may_be_described():
    rig = ConsumerRig(group_consumer_regex_refresh_interval_ms=10_000)
    one = by_regex(rig, "one", "a.")
    rig.hidden = {"a2"}
    ids = [rig.set_topic(name, 1) for name in ("a1", "a2", "a33")]
    rig.settle(one)
    assert one.owned == {(ids[0], 0)}
    rig.hidden = set()
    rig.advance(10_000)
    rig.settle(one)
    assert one.owned == {(ids[0], 0), (ids[1], 0)}
    one.leave()
    assert not rig.shard.group(GROUP).is_subscribed_to("a1")


def test_partitions_are_reassigned_when_a_new_regex_matches_nothing():
    rig = ConsumerRig()
    one, two = by_regex(rig, "one", "t"), by_regex(rig, "two", "t")
    rig.settle(one, two)
    one.beat(subscribed_topic_regex="nothing")
    rig.settle(one, two)
    assert (one.indexes, two.indexes) == ([], [0, 1, 2, 3])


def test_a_new_target_assignment_waits_for_the_assignment_interval():
    rig, one, two = pair(group_consumer_assignment_interval_ms=1000)
    rig.advance(999)
    rig.settle(one, two)
    assert rig.listed() == [("consumer", "Assigning")]
    rig.advance(1)
    rig.settle(one, two)
    assert two.indexes == [2, 3]


@pytest.mark.parametrize(
    ("own", "expected"), [(None, 7000), (6000, 6000), (1, 5000), (10**6, 15_000)]
)
def test_a_group_heartbeat_interval_overrides_the_brokers_within_its_bounds(own, expected):
    rig, one, _ = pair(group_consumer_heartbeat_interval_ms=7000)
    if own:
        rig.image.configs[ResourceType.GROUP, GROUP] = {"consumer.heartbeat.interval.ms": str(own)}
    assert one.send().heartbeat_interval_ms == expected


def test_the_first_configured_assignor_applies_until_members_ask_for_another():
    rig, one, _ = pair(group_consumer_assignors="range,uniform")
    assert (rig.described().assignor_name, one.indexes) == ("range", [2, 3])
    one.beat(server_assignor="uniform")
    assert (rig.described().assignor_name, one.epoch) == ("uniform", 4)


@pytest.mark.parametrize(
    ("member_id", "epoch", "index", "code"),
    [
        ("one", 3, 3, ErrorCode.NONE),
        ("one", 2, 0, ErrorCode.NONE),
        ("one", 2, 3, ErrorCode.STALE_MEMBER_EPOCH),
        ("two", 2, 3, ErrorCode.STALE_MEMBER_EPOCH),
        ("one", 4, 0, ErrorCode.STALE_MEMBER_EPOCH),
        ("other", 3, 0, ErrorCode.UNKNOWN_MEMBER_ID),
    ],
)
def test_an_old_member_epoch_can_commit_only_for_partitions_held_since_that_epoch(
    member_id, epoch, index, code
):
    rig, _, _ = pair()
    rig.restart()
    assert rig.commit_as(member_id, epoch, index) is code
    assert rig.commit_as(member_id, epoch, index, 6, Writer(1, 0, None)) is code
    old = ErrorCode.ILLEGAL_GENERATION if code is ErrorCode.STALE_MEMBER_EPOCH else code
    assert rig.commit_as(member_id, epoch, index, 5, Writer(1, 0, None)) is old


def test_a_consumer_group_and_its_offsets_expire_only_after_its_members_are_gone():
    rig = ConsumerRig(
        offsets_retention_minutes=1,
        offsets_retention_check_interval_ms=10_000,
        group_consumer_session_timeout_ms=100_000,
        group_consumer_max_session_timeout_ms=100_000,
    )
    rig.commit_as("one", rig.consumer("one").epoch)
    rig.advance(90_000)
    assert rig.shard.offsets.get(GROUP, "t", 0).offset == 7
    rig.advance(20_000)
    assert rig.listed() == []
    assert not any({each.key: each.value for each in rig.log}.values())


def test_list_and_describe_show_only_committed_group_state():
    rig = ConsumerRig()
    rig.committed_end = 0
    one = rig.consumer("one")
    assert rig.listed() == []
    rig.committed_end = len(rig.log)
    before = rig.described()
    one.leave()
    rig.apply(rig.shard.decide_delete_groups([GROUP], rig.now))
    assert (rig.listed(), rig.described()) == ([("consumer", "Stable")], before)
    rig.committed_end = len(rig.log)
    assert rig.listed() == []


def test_a_group_with_uncommitted_changes_is_described_after_a_group_of_another_type_is_created():
    rig = ConsumerRig()
    rig.consumer("one")
    value = share.EPOCH.value_class(epoch=1)
    rig.shard.replay(ModernRecord(share.EPOCH, "other", WHOLE_GROUP, value), len(rig.log))
    rig.committed_end = len(rig.log)
    rig.consumer("two")
    assert [each.member_id for each in rig.described().members] == ["one"]


def test_the_session_timer_of_a_member_whose_join_could_not_be_written_changes_nothing():
    rig = ConsumerRig()
    rig.append_error = ErrorCode.NOT_COORDINATOR
    rig.consumer("one")
    rig.append_error = ErrorCode.NONE
    rig.advance(SESSION_MS)
    assert (rig.log, rig.listed()) == ([], [])


def test_a_tombstone_of_another_group_type_leaves_a_group_with_the_same_id_unchanged():
    rig = ConsumerRig()
    rig.consumer("one")
    before = rig.snapshot()
    rig.shard.replay(ModernRecord(share.EPOCH, GROUP, WHOLE_GROUP, None), len(rig.log))
    assert rig.snapshot() == before


@pytest.mark.parametrize("seed", range(12))
def test_under_random_changes_no_partition_has_two_owners_and_all_end_up_assigned(seed):
    rng = random.Random(seed)
    rig = ConsumerRig(group_consumer_assignment_interval_ms=seed % 2 * 20)
    members = [Consumer(rig, f"m{index}") for index in range(4)]
    steps = [
        *[Consumer.beat] * 6,
        Consumer.send,  # the response is lost
        Consumer.leave,
        lambda member: member.beat(subscribed_topic_names=rng.sample("tuv", rng.randrange(3))),
        lambda member: member.beat(subscribed_topic_regex=rng.choice(["", "[uv]", "t", "x"])),
        lambda member: member.beat(server_assignor=rng.choice(["range", "uniform"])),
        lambda _: rig.set_topic(rng.choice("tuv"), rng.randint(1, 6)),
        lambda _: "u" in rig.image.topics and rig.delete_topic("u"),
    ]

    def run(step, member):
        try:
            step(member)
        except RequestError as error:
            if error.code not in (ErrorCode.FENCED_MEMBER_EPOCH, ErrorCode.UNKNOWN_MEMBER_ID):
                raise
            member.owned, member.epoch = set(), 0
        rig.advance(5)
        owned = [partition for each in members for partition in each.owned]
        assert len(owned) == len(set(owned))
        return set(owned)

    for turn in range(150):
        rig.append_error = rng.choice([ErrorCode.NONE] * 9 + [ErrorCode.NOT_COORDINATOR])
        run(rng.choice(steps), rng.choice(members))
        if turn % 30 == 29:
            before = rig.snapshot()
            rig.restart(is_compacted=rng.random() < 0.5)
            assert rig.snapshot() == before
    rig.append_error = ErrorCode.NONE
    for member in members * 7:
        owned = run(Consumer.beat, member)
    names = {
        name
        for each in members
        for name in (
            *each.fields["subscribed_topic_names"],
            *each.fields.get("subscribed_topic_regex", ""),
        )
    }
    topics = [topic for topic in rig.image.topics.values() if topic.name in names]
    assert owned == {(topic.topic_id, index) for topic in topics for index in topic.partitions}
