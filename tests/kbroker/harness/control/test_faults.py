"""Fault rules on a single broker, as stock clients see them."""

import socket
import time

import pytest
from confluent_kafka import Consumer, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from kbroker.client.connection import LAUNCHER_CLIENT_ID
from kbroker.compat.kit.waiting import until
from kbroker.harness.control.rules import REQUEST, RULES_MAX, FaultRule, Rules
from kbroker.harness.control.targets import Filter
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.testing import ControlError, InvalidArgument
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
)
from kbroker.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.heartbeat import HeartbeatRequest
from kbroker.wire.messages.offset_delete import (
    OffsetDeleteRequest,
    OffsetDeleteRequestPartition,
    OffsetDeleteRequestTopic,
)
from kbroker.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData

from .clients import TIMEOUT_S, ask, send, values

pytestmark = pytest.mark.kafka(
    topics={"t": 3, "u": 1}, settings={"offsets.topic.num.partitions": 1}
)


def test_fault_rules_apply_in_order_and_only_to_matching_requests(kafka, clients):
    match = {"api": "Produce", "topic": "t", "client_id": "mine", "count": 1}
    first = kafka.faults.add(**match, error="MESSAGE_TOO_LARGE")
    second = kafka.faults.add(**match, error="INVALID_RECORD")
    mine = clients.producer(client_id="mine")
    assert send(clients.producer(), "t", b"other client") is None
    assert send(mine, "u", b"other topic") is None
    assert [send(mine, "t", b"v") for _ in range(3)] == [
        "MSG_SIZE_TOO_LARGE",
        "INVALID_RECORD",
        None,
    ]
    assert (first.hits, second.hits) == (1, 1)
    assert sorted(values(kafka, "t")) == [b"other client", b"v"]


def test_an_error_for_one_partition_leaves_the_rest_of_a_produce_served(kafka):
    first = kafka.faults.add(topic="t", partition=0, error="NOT_ENOUGH_REPLICAS")
    second = kafka.faults.add(topic="t", partition=2, error="INVALID_RECORD")
    batch = build_batch([NewRecord(1, None, b"v")])
    data = [PartitionProduceData(index=index, records=batch) for index in range(3)]
    request = ProduceRequest(acks=-1, topic_data=[TopicProduceData(name="t", partition_data=data)])
    (topic,) = ask(kafka, request).responses
    errors = {each.index: ErrorCode(each.error_code).name for each in topic.partition_responses}
    assert errors == {0: "NOT_ENOUGH_REPLICAS", 1: "NONE", 2: "INVALID_RECORD"}
    assert [each.partition for each in kafka.records("t")] == [1]
    assert [each.faults for each in kafka.requests(api="Produce")] == [[first.id, second.id]]


def test_a_fault_for_one_partition_leaves_the_rest_of_an_offset_request_served(kafka, clients):
    consumer = Consumer(clients.consumer_config("g"))
    clients.callback(consumer.close)
    offsets = [TopicPartition("t", index, 5) for index in range(3)]
    kafka.faults.add(api="OffsetCommit", group="other", error="GROUP_AUTHORIZATION_FAILED")
    kafka.faults.add(api="OffsetCommit", group="g", partition=1, error="OFFSET_METADATA_TOO_LARGE")
    with pytest.raises(KafkaException, match="OFFSET_METADATA_TOO_LARGE"):
        consumer.commit(offsets=offsets, asynchronous=False)
    assert kafka.groups()["g"].offsets == {("t", 0): 5, ("t", 2): 5}
    kafka.faults.add(group="g", partition=2, error="TOPIC_AUTHORIZATION_FAILED")
    fetched = consumer.committed(offsets, TIMEOUT_S)
    assert (fetched[0].offset, fetched[2].error.name()) == (5, "TOPIC_AUTHORIZATION_FAILED")
    partitions = [OffsetDeleteRequestPartition(partition_index=index) for index in (0, 2)]
    topics = [OffsetDeleteRequestTopic(name="t", partitions=partitions)]
    (deleted,) = ask(kafka, OffsetDeleteRequest(group_id="g", topics=topics)).topics
    assert [each.partition_index for each in deleted.partitions if each.error_code] == [2]
    assert kafka.groups()["g"].offsets == {("t", 2): 5}


def test_a_fault_for_one_topic_leaves_the_rest_of_an_admin_request_served(kafka, clients):
    admin = AdminClient(clients.config())
    kafka.faults.add(api="CreateTopics", topic="bad", error="POLICY_VIOLATION")
    kafka.faults.add(api="Metadata", topic="u", error="TOPIC_AUTHORIZATION_FAILED")
    kafka.faults.add(api="Metadata", topic="t", partition=1, error="LEADER_NOT_AVAILABLE")
    created = admin.create_topics([NewTopic("bad", 1), NewTopic("good", 1)])
    with pytest.raises(KafkaException, match="POLICY_VIOLATION"):
        created["bad"].result()
    topics = admin.list_topics(timeout=TIMEOUT_S).topics
    assert {name: bool(each.error) for name, each in topics.items()} == {
        "good": False,
        "t": False,
        "u": True,
    }
    assert [topics["t"].partitions[index].leader for index in range(3)] == [1, -1, 1]


def test_a_fetch_fault_for_one_partition_does_not_block_the_other_partitions(kafka, clients):
    kafka.produce("t", [{"value": b"0", "partition": 0}, {"value": b"1", "partition": 1}])
    with kafka.faults.add(api="Fetch", partition=0, error="OFFSET_NOT_AVAILABLE") as rule:
        seen = clients.consume("g", "t")
        kafka.wait.hits(rule, 2)
        until(lambda: seen)
        assert seen == [b"1"]
    kafka.wait.group("g", lag=0)
    assert seen == [b"1", b"0"]


# Not `slow`, because it is the only quick test with kafka-python.
@pytest.mark.filterwarnings("ignore::DeprecationWarning")  # from the import of kafka-python
def test_a_fetch_fault_applies_to_a_partition_that_an_incremental_fetch_omits(kafka, clients):
    from kafka import KafkaConsumer
    from kafka import TopicPartition as Partition
    from kafka.errors import TopicAuthorizationFailedError

    consumer = KafkaConsumer(bootstrap_servers=kafka.bootstrap, fetch_max_wait_ms=10)
    clients.callback(consumer.close)
    consumer.assign([Partition("u", 0)])
    until(lambda: consumer.poll(20) or any(not r.topics for r in kafka.requests(api="Fetch")))
    kafka.faults.add(api="Fetch", topic="u", error="TOPIC_AUTHORIZATION_FAILED", count=1)
    with pytest.raises(TopicAuthorizationFailedError):
        until(lambda: consumer.poll(1))
    kafka.produce("u", [b"v"])
    assert next(consumer).value == b"v"


@pytest.mark.parametrize(
    ("when", "is_idempotent", "copies"),
    [("before", False, 1), ("after", False, 2), ("after", True, 1)],
)
def test_a_retry_after_a_disconnect_duplicates_only_a_written_non_idempotent_record(
    kafka, clients, when, is_idempotent, copies
):
    kafka.faults.add(api="Produce", disconnect=when, count=1)
    assert send(clients.producer(enable_idempotence=is_idempotent), "u", b"v") is None
    assert values(kafka, "u") == [b"v"] * copies
    assert [each.outcome for each in kafka.requests(api="Produce")] == ["disconnected", "done"]


def test_delayed_produce_requests_are_appended_completely_and_in_order(kafka, clients):
    kafka.faults.add(api="Produce", delay=0.02)
    producer = clients.producer(batch_num_messages=1)
    sent = [b"%d" % number for number in range(10)]
    began = time.monotonic()
    for value in sent:
        producer.produce("u", value)
    assert producer.flush(TIMEOUT_S) == 0
    assert time.monotonic() - began >= 0.2
    assert values(kafka, "u") == sent


def test_a_no_response_fault_drops_the_produce_request_without_appending(kafka, clients):
    rule = kafka.faults.add(api="Produce", no_response=True)
    producer = clients.producer()
    producer.produce("u", b"v")
    kafka.wait.hits(rule)
    assert producer.flush(0.1) == 1
    assert [each.outcome for each in kafka.requests(api="Produce", failed=True)] == ["no_response"]
    assert values(kafka, "u") == []
    producer.purge()


def test_control_operations_work_while_client_connections_are_refused(kafka, clients):
    producer = clients.producer()
    assert send(producer, "u", b"before") is None
    with kafka.faults.refuse_connections():
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection((kafka.host, kafka.port))
        producer.produce("u", b"after")
        until(lambda: kafka.requests(failed=True))
        kafka.produce("u", [b"meanwhile"])
    assert producer.flush(TIMEOUT_S) == 0
    assert values(kafka, "u") == [b"before", b"meanwhile", b"after"]


def test_a_full_disk_refuses_writes_until_there_is_space(kafka, clients):
    producer = clients.producer()
    with kafka.faults.fill_disk():
        producer.produce("u", b"v")
        until(lambda: kafka.requests(api="Produce", failed=True))
        assert kafka.requests(api="Produce")[0].errors == ["KAFKA_STORAGE_ERROR"]
        assert values(kafka, "u") == []
    assert producer.flush(TIMEOUT_S) == 0
    assert values(kafka, "u") == [b"v"]


def test_a_paused_broker_responds_when_it_is_resumed(kafka, clients):
    producer = clients.producer()
    assert send(producer, "u", b"a") is None
    kafka.pause()
    producer.produce("u", b"b")
    until(lambda: kafka.requests(last=1)[0].outcome == "pending")
    assert producer.flush(0.05) == 1
    kafka.resume()
    assert producer.flush(TIMEOUT_S) == 0
    assert values(kafka, "u") == [b"a", b"b"]


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_an_evicted_member_gets_unknown_member_id_and_rejoins(kafka, clients, protocol):
    for name in ("stays", "goes"):
        clients.consume("g", "t", client_id=name, group_protocol=protocol)
    kafka.wait.group("g", members=2)
    assert len(kafka.evict("g", "goes")) == 1
    kafka.wait.group("g", members=2)
    told = {r.client_id for r in kafka.requests(group="g") if "UNKNOWN_MEMBER_ID" in r.errors}
    assert told == {"goes"}


def test_a_fault_with_a_probability_hits_the_same_requests_for_the_same_seed():
    def hits(seed):
        rule = Rules().add(FaultRule(REQUEST, Filter()), probability=0.25, seed=seed)
        return [rule.take() for _ in range(400)]

    assert hits(1) == hits(1) != hits(2)
    assert 70 < sum(hits(1)) < 130


def test_at_the_limit_of_fault_rules_a_new_rule_replaces_only_an_inactive_one():
    rules = Rules()
    added = [rules.add(FaultRule(REQUEST, Filter()), count=1) for _ in range(RULES_MAX)]
    with pytest.raises(ControlError, match="active rules already"):
        rules.add(FaultRule(REQUEST, Filter()))
    added[5].take()
    rules.add(FaultRule(REQUEST, Filter()))
    assert len(rules.active()) == len(rules.by_id) == RULES_MAX


def test_an_invalid_fault_rule_is_rejected_with_an_explanation_and_has_no_effect(kafka, clients):
    for fields, sentence in [
        ({"api": "produse", "disconnect": "before"}, "Did you mean Produce"),
        ({"error": "NotEnoughReplicas"}, r"Did you mean NOT_ENOUGH_REPLICAS\?"),
        ({"topci": "t", "disconnect": "before"}, "Did you mean topic"),
        ({"disconnect": "afterwards"}, "Did you mean after"),
        ({"api": "Produce"}, "needs an effect"),
        ({"error": "INVALID_RECORD", "no_response": True}, "only one of"),
        ({"api": "Produce", "group": "g", "delay": 1}, "Produce requests name no group"),
        ({"api": "SaslHandshake", "delay": 1}, "Logins pass neither the fault rules"),
        ({"api": "SaslAuthenticate", "delay": 1}, "Logins pass neither the fault rules"),
        ({"api": "Produce", "damage": True}, "damage needs the api Fetch"),
        ({"api": "Produce", "redirect": True}, "redirect needs the api Fetch"),
        ({"api": "Fetch", "redirect": True}, "no follower"),
        ({"delay": 1, "until": "Metadta"}, "Did you mean Metadata"),
        ({"node": 7, "delay": 1}, "There is no node 7"),
        ({"delay": 1, "count": 0}, "count must be at least 1"),
        ({"delay": 1, "count": True}, "count must be a whole number"),
        ({"delay": 1, "probability": 50}, "probability must be at most 1"),
        ({"delay": float("nan")}, "delay must be at least 0"),
        ({"delay": object()}, "only plain values"),
    ]:
        with pytest.raises(InvalidArgument, match=sentence):
            kafka.faults.add(**fields)
    assert send(clients.producer(), "u", b"v") is None
    assert not any(each.faults for each in kafka.requests())


@pytest.mark.kafka(settings={"transaction.state.log.num.partitions": 1})
@pytest.mark.parametrize(
    ("api", "error"),
    [
        ("FindCoordinator", "TRANSACTIONAL_ID_AUTHORIZATION_FAILED"),
        ("AddPartitionsToTxn", "TOPIC_AUTHORIZATION_FAILED"),
        ("Produce", "INVALID_RECORD"),
    ],
)
def test_a_fault_rule_for_one_transactional_id_does_not_affect_other_ids(
    kafka, clients, api, error
):
    def commit(name):
        producer = clients.producer(transactional_id=name)
        producer.init_transactions(TIMEOUT_S)
        producer.begin_transaction()
        producer.produce("u", name)
        producer.commit_transaction(TIMEOUT_S)

    rule = kafka.faults.add(api=api, transactional_id="mine", error=error)
    commit("other")
    with pytest.raises(KafkaException):
        commit("mine")
    assert [each.id for each in kafka.faults.list()] == [rule.id]
    assert kafka.requests(api=api, transactional_id="mine")[0].errors == [error]
    assert kafka.requests(api=api, transactional_id="other", failed=False)
    with pytest.raises(InvalidArgument, match="Fetch requests name no transactional_id"):
        kafka.faults.add(api="Fetch", transactional_id="mine", delay=0)


def test_a_rule_for_internal_requests_does_not_hit_the_launcher(kafka, clients):
    rule = kafka.faults.add(api="Metadata", delay=0, internal=True)
    clients.producer(client_id=LAUNCHER_CLIENT_ID).list_topics(timeout=TIMEOUT_S)
    assert (rule.hits, kafka.requests()) == (0, [])


def test_a_rule_with_until_ends_at_its_clients_first_lookup_after_a_hit(kafka):
    def look_up(client_id):
        ask(kafka, FindCoordinatorRequest(key="g"), version=3, client_id=client_id)

    def is_refused():
        response = ask(kafka, HeartbeatRequest(group_id="g", member_id="m"), client_id="mine")
        return response.error_code == ErrorCode.NOT_COORDINATOR

    wanted = {"api": "Heartbeat", "client_id": "mine", "error": "NOT_COORDINATOR"}
    rule = kafka.faults.add(**wanted, until="FindCoordinator")
    look_up("mine")
    assert is_refused()
    look_up("other")
    assert is_refused()
    look_up("mine")
    assert (is_refused(), rule.hits, kafka.faults.list()) == (False, 2, [])


def test_a_fetch_session_that_a_rule_does_not_find_is_gone(kafka):
    topics = [FetchTopic(topic="t", partitions=[FetchPartition(partition=0)])]
    session = ask(kafka, FetchRequest(topics=topics, session_epoch=0), version=12).session_id
    kafka.faults.add(api="Fetch", error="FETCH_SESSION_ID_NOT_FOUND", count=1)
    again = FetchRequest(session_id=session, session_epoch=1)
    codes = [ask(kafka, again, version=12).error_code for _ in range(2)]
    assert session != 0
    assert codes == [ErrorCode.FETCH_SESSION_ID_NOT_FOUND] * 2


def test_no_partition_is_added_to_a_transaction_if_a_rule_refuses_one(kafka):
    kafka.faults.add(api="AddPartitionsToTxn", partition=1, error="UNKNOWN_TOPIC_OR_PARTITION")
    topics = [AddPartitionsToTxnTopic(name="t", partitions=[0, 1])]
    request = AddPartitionsToTxnRequest(
        v3_and_below_transactional_id="x", v3_and_below_topics=topics
    )
    (topic,) = ask(kafka, request, version=3).results_by_topic_v3_and_below
    assert {e.partition_index: e.partition_error_code for e in topic.results_by_partition} == {
        0: ErrorCode.OPERATION_NOT_ATTEMPTED,
        1: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    }
