"""The operations on a cluster of three processes."""

from datetime import timedelta

import pytest

from kbroker.compat.kit.waiting import until
from kbroker.testing import ControlError, InvalidArgument
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from kbroker.wire.messages.share_group_heartbeat import ShareGroupHeartbeatRequest

from .clients import TIMEOUT_S, ask, missing, send, values

pytestmark = pytest.mark.kafka(topics={"t": 3}, settings={"offsets.topic.num.partitions": 1})


@pytest.fixture
def kafka(kafka_cluster):
    return kafka_cluster


def partitions(node):
    (topic,) = ask(node, MetadataRequest(topics=[MetadataRequestTopic(name="t")])).topics
    return sorted(topic.partitions, key=lambda each: each.partition_index)


def test_a_fault_count_is_shared_by_all_nodes_and_replica_fetches_are_exempt(kafka, clients):
    fetches = kafka.faults.add(api="Fetch", disconnect="before")
    kafka.faults.add(api="Produce", error="INVALID_RECORD", count=2)
    producer = clients.producer()
    errors = [send(producer, "t", b"v", partition=index) for index in range(3)]
    assert errors == ["INVALID_RECORD", "INVALID_RECORD", None]
    kafka.wait.hits(kafka.faults.add(api="Fetch", node=2, delay=0, internal=True))
    assert fetches.hits == 0
    kafka.nodes[0].kill()
    assert sorted(each.node for each in kafka.requests(api="Produce")) == [1, 2, 3]


@pytest.mark.slow
def test_clients_follow_leader_and_coordinator_moves_and_survive_a_clock_advance(kafka, clients):
    producer = clients.producer()
    seen = clients.consume("g", "t")
    assert send(producer, "t", b"a", partition=0) is None
    kafka.wait.group("g", members=1, lag=0)
    before = kafka.groups()["g"]

    leader = kafka.move_leader("t", 0)
    coordinator = kafka.move_coordinator("g")
    layout = partitions(kafka.nodes[0])
    kafka.clock.advance(timedelta(days=30))

    assert values(kafka, "t") == []
    assert send(producer, "t", b"b", partition=0) is None
    kafka.wait.group("g", lag=0)
    first, *_, last = kafka.requests(api="Produce")
    assert first.node != last.node == leader
    assert kafka.requests(api="OffsetCommit")[-1].node == coordinator != before.coordinator
    assert kafka.groups()["g"].members == before.members
    assert partitions(kafka.nodes[0]) == layout
    assert seen == [b"a", b"b"]


@pytest.mark.slow
def test_restore_and_reset_restart_killed_and_paused_nodes(kafka, clients):
    kafka.produce("t", [{"value": b"a", "partition": index} for index in range(3)])
    saved = kafka.snapshot()
    kafka.produce("t", [b"b"])
    kafka.nodes[0].kill()
    kafka.nodes[1].pause()
    with pytest.raises(ControlError, match="needs all nodes"):
        kafka.snapshot()

    kafka.restore(saved)
    assert send(clients.producer(), "t", b"c", partition=2) is None
    assert values(kafka, "t") == [b"a", b"a", b"a", b"c"]
    assert {each.leader_id for each in partitions(kafka.nodes[0])} == {1, 2, 3}

    kafka.reset()
    assert values(kafka, "t") == []
    assert [len(each.isr_nodes) for each in partitions(kafka.nodes[0])] == [3, 3, 3]


@pytest.mark.kafka(
    settings={"broker.session.timeout.ms": 2000, "broker.heartbeat.interval.ms": 200}
)
@pytest.mark.full
def test_an_isolated_leader_still_responds_but_is_replaced(kafka, clients):
    kafka.move_leader("t", 0, to=3)
    producer = clients.producer(enable_idempotence=True, request_timeout_ms=300)
    assert send(producer, "t", b"a", partition=0) is None
    with kafka.faults.isolate(3):
        producer.produce("t", b"b", partition=0)
        until(lambda: partitions(kafka.nodes[0])[0].leader_id in (1, 2))
        assert partitions(kafka.nodes[2])[0].leader_id == 3
        until(lambda: kafka.requests(api="Produce", node=3, failed=True))
    assert send(producer, "t", b"c", partition=0) is None
    until(lambda: 3 in partitions(kafka.nodes[0])[0].isr_nodes)
    assert values(kafka, "t") == [b"a", b"b", b"c"]


@pytest.mark.full
@pytest.mark.kafka(settings={"transaction.state.log.num.partitions": 1})
def test_a_transaction_times_out_at_its_new_coordinator(kafka, clients):
    producer = clients.producer(transactional_id="x", transaction_timeout_ms=600_000)
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    assert send(producer, "t", b"open", partition=0) is None
    kafka.produce("t", [b"behind"], partition=0)
    kafka.clock.advance(300)
    before = kafka.requests(api="InitProducerId")[-1].node
    assert kafka.move_coordinator(transactional_id="x") != before
    kafka.clock.advance(301)
    assert values(kafka, "t") == [b"behind"]


@pytest.mark.full
@pytest.mark.kafka(topics=["t:1:cleanup.policy=compact"])
def test_compaction_covers_all_replicas_and_a_leader_with_a_full_disk_is_replaced(kafka, clients):
    kafka.move_leader("t", to=1)
    kafka.produce("t", [{"key": "k", "value": value} for value in "ab"])
    kafka.compact("t")
    with kafka.faults.fill_disk(1):
        assert send(clients.producer(), "t", b"c", key=b"k") is None
    assert kafka.requests(api="Produce")[-1].node != 1
    assert values(kafka, "t") == [b"b", b"c"]


@pytest.mark.full
@pytest.mark.kafka(settings={"default.replication.factor": 1}, in_process=True)
def test_a_leader_can_move_to_a_node_without_a_replica(kafka):
    kafka.produce("t", [b"a"], partition=0)
    leader = kafka.move_leader("t")
    assert partitions(kafka.nodes[0])[0].replica_nodes == [leader]
    assert values(kafka, "t") == [b"a"]


def states(kafka):
    return [each.state for each in kafka.status().nodes]


@pytest.mark.slow
def test_a_test_cluster_kills_pauses_and_restarts_nodes_by_id(kafka):
    kafka.kill(2)
    kafka.kill(2)
    kafka.pause(3)
    assert states(kafka) == ["running", "stopped", "paused"]
    assert not kafka.nodes[1].is_running
    kafka.resume(3)
    kafka.start(2)
    assert states(kafka) == ["running"] * 3
    kafka.stop()
    kafka.start(1)  # returns, although one node cannot serve
    assert states(kafka)[1:] == ["stopped"] * 2
    kafka.start(topics=["u:1"])
    assert values(kafka, "u") == []
    with pytest.raises(InvalidArgument, match="The nodes are: 1, 2, 3"):
        kafka.stop(4)


@pytest.mark.kafka(settings={"share.coordinator.state.topic.num.partitions": 3})
def test_share_state_requests_between_nodes_skip_fault_rules_and_the_request_journal(kafka):
    api = "InitializeShareGroupState"
    spared = kafka.faults.add(api=api, delay=0)
    internal = kafka.faults.add(api=api, delay=0, internal=True)
    for group in "abcd":  # some have their state on another node than their coordinator
        find = FindCoordinatorRequest(coordinator_keys=[group])
        until(lambda find=find: not ask(kafka.nodes[0], find).coordinators[0].error_code)
        join = ShareGroupHeartbeatRequest(
            group_id=group, member_id="m", subscribed_topic_names=["t"]
        )
        until(lambda join=join: any(not ask(each, join).error_code for each in kafka.nodes))
    kafka.wait.hits(internal)
    assert spared.hits == 0
    clients_apis = {"ApiVersions", "FindCoordinator", "ShareGroupHeartbeat"}
    assert {each.api for each in kafka.requests()} == clients_apis


@pytest.mark.slow
@pytest.mark.kafka(settings={"transaction.state.log.num.partitions": 1})
def test_the_clock_aborts_a_transaction_whose_coordinator_was_just_killed(kafka, clients):
    producer = clients.producer(transactional_id="x", transaction_timeout_ms=60_000)
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    assert send(producer, "t", b"open", partition=0) is None
    kafka.produce("t", [b"behind"], partition=0)
    kafka.kill(kafka.wait.leader("__transaction_state"))
    kafka.clock.advance(61)
    assert values(kafka, "t") == [b"behind"]


@pytest.mark.slow
def test_waits_do_not_believe_metadata_that_still_lists_a_dead_node(kafka):
    leader = kafka.wait.leader("t")
    follower = leader % 3 + 1
    kafka.pause(follower)
    assert missing(kafka.wait.isr, "t", 0)
    kafka.resume(follower)
    kafka.wait.isr("t")
    kafka.kill(leader)
    assert missing(kafka.wait.isr, "t")
    assert kafka.wait.leader("t") != leader
    kafka.wait.isr("t", replicas=2)
    kafka.start(leader)
    kafka.wait.isr()
    assert [len(p.isr_nodes) for node in kafka.nodes for p in partitions(node)] == [3] * 9


def test_operations_name_a_lost_majority_instead_of_waiting_for_it(kafka):
    kafka.pause(2)  # a node that was killed would be replaced before the next one goes
    kafka.kill(3)
    sentence = "majority, which takes 2 of the 3 nodes: node 2 is paused, node 3 is stopped"
    for call in (
        lambda: kafka.create_topics(["u"]),
        lambda: kafka.produce("t", [b"v"]),
        lambda: kafka.records("t"),
        lambda: kafka.configs.set({"retention.ms": 1}, topic="t"),
        lambda: kafka.move_leader("t"),
        lambda: kafka.clock.advance(1),
        lambda: kafka.wait.topic("t", timeout=0),
    ):
        with pytest.raises(ControlError, match=sentence):
            call()
    assert kafka.status().advanced == 0


@pytest.mark.slow
@pytest.mark.kafka(settings={"transaction.state.log.num.partitions": 1})
def test_lag_and_records_include_a_transaction_whose_markers_are_on_their_way(kafka, clients):
    seen = clients.consume("g", "t")
    kafka.wait.reading("g")
    producer = clients.producer(transactional_id="x")
    producer.init_transactions(TIMEOUT_S)
    kafka.faults.add(api="WriteTxnMarkers", delay=0.7, internal=True)

    def write():
        producer.begin_transaction()
        for index in range(3):  # two of them are not on the coordinator's node
            assert send(producer, "t", b"v", partition=index) is None

    write()
    kafka.wait.group("g", lag=0, timeout=0)  # an open transaction does not count
    producer.commit_transaction(TIMEOUT_S)
    kafka.wait.group("g", lag=0)
    assert len(seen) == 3
    write()
    producer.commit_transaction(TIMEOUT_S)
    assert len(kafka.records("t")) == 6
