"""The life of a streams group on one shard. compat/differential compares messages with Kafka's."""

import random
from collections import Counter

import pytest

from kbroker.broker.coordinators.group.streams.status import StatusCode
from kbroker.compat.kit import request_for
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.streams_group_heartbeat import (
    CopartitionGroup,
    KeyValue,
    StreamsGroupHeartbeatRequestEndpoint,
    Subtopology,
    TaskOffset,
    TopicInfo,
    Topology,
)

from .streams_group import REBALANCE_MS, StreamsRig, owning, stateful, tasks

ALL = tasks(range(4))


def pair(**settings):
    rig = StreamsRig(**settings)
    one, two = rig.start("one"), rig.start("two")
    rig.settle(one, two)
    return rig, one, two


def refusal(call, *arguments, **fields):
    with pytest.raises(RequestError) as caught:
        call(*arguments, **fields)
    return caught.value.code


def test_a_streams_group_gets_tasks_only_while_its_topics_exist_and_are_copartitioned():
    rig = StreamsRig(partitions=0)
    one = rig.start("one")
    assert (one.status, rig.missing) == ([StatusCode.MISSING_SOURCE_TOPICS], [])
    rig.set_topic("in", 4)
    assert one.beat().status == [StatusCode.MISSING_INTERNAL_TOPICS]
    assert [(each.name, each.num_partitions) for each in rig.missing] == [("log", 4)]
    assert rig.listed() == [("streams", "NotReady")]
    rig.set_topic("log", 4)
    assert (one.beat().status, one.tasks) == ([], ALL)
    rig.set_topic("in", 5)
    assert (one.beat().status, one.tasks) == ([StatusCode.INCORRECTLY_PARTITIONED_TOPICS], tasks())


@pytest.mark.parametrize(("waiting_ms", "interval_ms"), [(0, 5000), (8000, 8000), (60_000, 22_500)])
def test_the_heartbeat_interval_can_be_longer_while_a_source_is_missing(waiting_ms, interval_ms):
    rig = StreamsRig(partitions=0, keys={"kbroker_streams_missing_topics_interval_ms": waiting_ms})
    one = rig.start("one")
    assert one.send().heartbeat_interval_ms == interval_ms
    rig.set_topic("in", 4)
    assert one.send().heartbeat_interval_ms == 5000


def test_a_task_moves_only_after_its_revocation_is_confirmed():
    rig = StreamsRig()
    one, two = rig.start("one"), rig.start("two")
    assert one.beat().tasks == tasks([0, 1])
    one.send()
    one.send(**owning(ALL))
    assert two.beat().tasks == tasks()
    one.beat()
    assert two.beat().tasks == tasks([2, 3])


def test_an_assignment_is_repeated_after_a_lost_response():
    _, one, two = pair()
    two.send(member_epoch=-1)
    one.send()
    assert one.beat().tasks == ALL
    assert one.send(**owning(ALL)).active_tasks is None


def test_standby_tasks_become_active_in_one_heartbeat_when_their_owner_leaves():
    _, one, two = pair(num_standby_replicas=1)
    assert (one.tasks, two.tasks) == (tasks([0, 1], [2, 3]), tasks([2, 3], [0, 1]))
    one.send(member_epoch=-1)
    assert two.beat().tasks == ALL


def test_the_first_assignment_waits_for_the_initial_delay_and_uses_task_offsets():
    rig = StreamsRig(partitions=2, initial_rebalance_delay_ms=3000)
    one = rig.start("one")
    two = rig.start("two", task_offsets=[TaskOffset(subtopology_id="0", partition=0, offset=9)])
    rig.advance(2999)
    assert (one.beat().status, one.tasks) == ([StatusCode.ASSIGNMENT_DELAYED], tasks())
    rig.advance(1)
    assert rig.listed() == [("streams", "Reconciling")]
    assert (one.beat().tasks, two.beat().tasks) == (tasks([1]), tasks([0]))


def test_a_silent_member_is_removed_after_its_session():
    rig, one, two = pair(session_timeout_ms=50_000)
    rig.advance(49_999)
    assert one.beat().tasks == tasks([0, 1])
    rig.advance(1)
    assert one.beat().tasks == ALL
    assert refusal(two.beat) is ErrorCode.UNKNOWN_MEMBER_ID
    assert list(rig.shard.group("g").progress) == ["one"]


def test_a_member_that_does_not_revoke_is_removed_even_after_a_restart():
    rig = StreamsRig()
    one, two = rig.start("one"), rig.start("two")
    one.send()
    rig.restart()
    rig.advance(REBALANCE_MS)
    assert two.beat().tasks == ALL


def test_a_static_member_returns_to_a_full_group_without_a_rebalance():
    rig = StreamsRig(max_size=1)
    one = rig.start("one", instance_id="i")
    assert refusal(rig.start, "other") is ErrorCode.GROUP_MAX_SIZE_REACHED
    assert refusal(rig.start, "two", instance_id="i") is ErrorCode.UNRELEASED_INSTANCE_ID
    one.send(member_epoch=-2, shutdown_application=True)
    two = rig.start("two", instance_id="i", process_id="one", rebalance_timeout_ms=5)
    assert (two.epoch, two.tasks, two.status) == (one.epoch, ALL, [])
    assert refusal(one.beat) is ErrorCode.FENCED_INSTANCE_ID


@pytest.mark.parametrize("is_leaving", [False, True])
def test_an_application_shutdown_request_stays_in_force_until_the_group_is_empty(is_leaving):
    rig, one, two = pair()
    one.send(shutdown_application=not is_leaving)
    one.send(member_epoch=-1, shutdown_application=is_leaving)
    assert two.beat().status == [StatusCode.SHUTDOWN_APPLICATION]
    two.send(member_epoch=-1, shutdown_application=True)
    assert rig.start("three").status == []


def test_endpoints_are_sent_to_members_that_lack_the_latest():
    _, one, two = pair()
    one.beat(user_endpoint=StreamsGroupHeartbeatRequestEndpoint(host="h", port=80))
    response = two.send()
    (entry,) = response.partitions_by_user_endpoint
    assert (entry.user_endpoint.host, entry.active_partitions[0].partitions) == ("h", [0, 1])
    again = two.beat().send(endpoint_information_epoch=response.endpoint_information_epoch)
    assert again.partitions_by_user_endpoint is None


def test_the_heartbeat_response_reflects_the_brokers_streams_settings():
    _, one, _ = pair(
        heartbeat_interval_ms=6000,
        task_offset_interval_ms=20_000,
        acceptable_recovery_lag=7,
        rack_aware_assignment_tags="zone",
    )
    told = one.send()
    assert (told.heartbeat_interval_ms, told.task_offset_interval_ms) == (6000, 20_000)
    assert (told.acceptable_recovery_lag, one.status) == (7, [StatusCode.MISSING_CLIENT_TAGS])
    assert one.beat(client_tags=[KeyValue(key="zone")]).status == []


@pytest.mark.parametrize("is_kafkas_order", [False, True])
def test_a_deleted_group_stays_deleted_after_a_restart(is_kafkas_order):
    rig = StreamsRig()
    rig.start("one").send(member_epoch=-1)
    rig.apply(rig.shard.decide_delete_groups(["g"], rig.now))
    if is_kafkas_order:  # the epoch's tombstone, and then the topology's
        rig.log[-2:] = reversed(rig.log[-2:])
    rig.restart()
    assert rig.listed() == []


def topology_of(**fields):
    return Topology(subtopologies=[Subtopology(**fields)])


@pytest.mark.parametrize(
    "topology",
    [
        stateful(epoch=-1),
        stateful(partitions=1),
        stateful(topic_configs=[KeyValue(), KeyValue()]),
        Topology(subtopologies=stateful().subtopologies * 2),
        topology_of(),
        topology_of(source_topics=["a b"]),
        topology_of(source_topics=["__consumer_offsets"]),
        topology_of(repartition_source_topics=[TopicInfo(name="r")]),
        topology_of(repartition_source_topics=[TopicInfo(name="r", partitions=-1)]),
        topology_of(repartition_source_topics=[TopicInfo(name="r")], repartition_sink_topics=["r"]),
        topology_of(source_topics=["in"], copartition_groups=[CopartitionGroup(source_topics=[1])]),
    ],
)
def test_an_invalid_topology_creates_no_group_or_topic(topology):
    rig = StreamsRig()
    assert refusal(rig.start, "one", topology=topology) is ErrorCode.STREAMS_INVALID_TOPOLOGY
    assert (rig.log, rig.missing, rig.listed()) == ([], [], [])


@pytest.mark.parametrize(("count", "noun"), [(1001, "subtopologies"), (1000, "tasks")])
def test_the_size_of_a_topology_is_bounded(count, noun):
    parts = [Subtopology(subtopology_id=str(n), source_topics=["in"]) for n in range(count)]
    with pytest.raises(RequestError, match=f"more than .* {noun}"):
        StreamsRig(partitions=101).start("one", topology=Topology(subtopologies=parts))


def test_refused_and_unwritten_heartbeats_change_nothing():
    rig, one, two = pair()
    before = rig.described(), len(rig.log)
    news = {"rack_id": "r", "shutdown_application": True, "task_offsets": [TaskOffset()]}
    for topology in (stateful(epoch=1), stateful(replication_factor=1)):
        assert refusal(rig.start, "three", topology=topology, **news) is ErrorCode.INVALID_REQUEST
    assert refusal(one.send, **owning(tasks([4])), **news) is ErrorCode.INVALID_REQUEST
    assert refusal(one.send, client_tags=[KeyValue()] * 2, **news) is ErrorCode.INVALID_REQUEST
    assert refusal(one.send, member_epoch=9, **news) is ErrorCode.FENCED_MEMBER_EPOCH
    rig.append_error = ErrorCode.NOT_COORDINATOR
    one.send(**news)
    rig.append_error = ErrorCode.NONE
    assert two.beat().status == []
    assert (rig.described(), len(rig.log)) == before


def test_an_older_epoch_commits_only_for_tasks_held_since_then():
    rig, one, two = pair()
    two.send(member_epoch=-1)
    one.send()

    def commit(index):
        request = request_for.commit("", "in", {index: 0}, generation=one.epoch, member_id="one")
        return rig.rules.validate_commit(rig.shard.group("g"), request, 9, is_transactional=False)

    assert (commit(0), commit(3)) == (ErrorCode.NONE, ErrorCode.STALE_MEMBER_EPOCH)


@pytest.mark.parametrize("seed", range(6))
def test_under_random_changes_no_task_is_active_twice_or_held_twice_by_a_process(seed):
    rng, rig = random.Random(seed), StreamsRig(partitions=6, num_standby_replicas=seed % 3)
    members = [rig.start("a", process_id="a")]
    running = {}  # a member closes revoked tasks only just before its next heartbeat
    for step in range(200):
        member, chance = rng.choice(members), rng.random()
        if chance < 0.12 and len(members) < 6:
            process = rng.choice("abc")
            members.append(rig.start(f"{process}{step}", process_id=process))
        elif chance < 0.2 and len(members) > 1:
            member.send(member_epoch=-1)
            members.remove(member)
        elif chance < 0.22:
            rig.restart(is_compacted=True)
        else:
            running[member] = member.tasks
            member.beat()
        copies = Counter()
        for each in members:
            before = running.get(each, tasks())
            copies.update(each.tasks.active | before.active)
            copies.update({(each.id[0], task) for role in (*each.tasks, *before) for task in role})
        assert max(copies.values(), default=1) == 1
    rig.settle(*members)
    assert sum(len(each.tasks.active) for each in members) == 6


def test_a_member_that_does_not_revoke_a_standby_task_is_removed():
    rig = StreamsRig(partitions=1, num_standby_replicas=1)
    one, two = rig.start("one"), rig.start("two")
    rig.settle(one, two)
    assert two.tasks == tasks(standby=[0])
    assert two.send(process_id="one").standby_tasks == []  # that process has the active task
    rig.advance(REBALANCE_MS)
    assert one.beat().tasks == tasks([0])
    assert refusal(two.beat) is ErrorCode.UNKNOWN_MEMBER_ID
