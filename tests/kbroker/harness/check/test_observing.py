"""The events that brokers make of requests, and their way to the checker."""

import select
import socket
import time
from contextlib import closing
from dataclasses import replace
from functools import partial

import pytest
import trio
import trio.testing
from confluent_kafka import Consumer, KafkaException, TopicPartition

from kbroker.broker.apis import APIS
from kbroker.broker.requests.services import RequestContext
from kbroker.common.clock import monotonic_s
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.frames import request_frame, sized
from kbroker.compat.kit.waiting import until
from kbroker.harness.check.events import (
    LOST,
    Committed,
    Disturbed,
    Origin,
    Place,
    TransactionEnded,
    Written,
)
from kbroker.harness.control.agent.observing import interceptor
from kbroker.harness.control.agent.observing import observer as observing
from kbroker.harness.control.agent.observing.records import SLOW_S
from kbroker.harness.control.agent.observing.request_watch import Watch
from kbroker.harness.control.checking import Checking
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.journal import Journal, new_entry
from kbroker.harness.control.node import Node
from kbroker.storage.record.builder import NewRecord, build_batch
from tests.kbroker.broker.broker_parts import connection, new_services
from tests.kbroker.harness.control.clients import TIMEOUT_S, Clients, ask

from .story import ORDERS


def new_observer():
    return observing.Observer(lambda _: True)


def test_events_are_handed_over_once_and_only_up_to_the_time():
    observer = new_observer()
    for time_s in (1, 2, 3):
        observer.add(Disturbed(Origin(time_s)))
    assert [len(observer.hand_over(until_s)["events"]) for until_s in (2, 2, 3)] == [2, 0, 1]


def test_only_events_that_still_wait_count_toward_the_limit():
    observer, overflows = new_observer(), []
    for count in (1, 1, 1, 2, 0, 1):
        for _ in range(count):
            observer.add(Disturbed(Origin(0)), observing.BYTES_MAX // 2)
        overflows.append(observer.hand_over(0)["has_overflowed"])
    assert overflows == [False, False, False, True, False, False]


async def test_requests_that_share_a_sync_are_observed_in_the_order_of_their_connection(
    nursery, monkeypatch
):
    seen, ends = [], {name: trio.Event() for name in ("a1", "a2", "a3", "b1")}

    class Noting(Watch):
        def serving(self, request):
            return lambda *_: seen.append(f"{request.group_id} served")

        def ended(self, response, failure):
            seen.append(f"{self.request.group_id} ended")

    def hook(request, ctx, handle):
        journal.add(new_entry(api.name, request, ctx, lambda _: None))
        return handle(request, ctx)

    async def commit(name):
        info = replace(connection(), connection_id=name[0])
        ctx = RequestContext(services, info, api.key, 8, 0, "app", None)
        await intercept(request_for.commit(name, "t", {0: 1}), ctx, lambda *_: ends[name].wait())

    (api,) = (each for each in APIS if each.name == "OffsetCommit")
    monkeypatch.setitem(interceptor._WATCHES, api.name, Noting)
    journal, services = Journal(), new_services()
    intercept = interceptor.Interceptor(new_observer(), journal).around(api, hook)
    for name in ends:
        nursery.start_soon(commit, name)
        await trio.testing.wait_all_tasks_blocked()
    for name in ("a2", "b1", "a1", "a3"):
        ends[name].set()
        await trio.testing.wait_all_tasks_blocked()
    order = ("b1", "a1", "a2", "a3")
    assert seen == [f"{name} {step}" for name in order for step in ("served", "ended")]


def outcome_of(*observers):
    """Run the hub's side of the checker over nodes that consist only of these observers."""

    async def call(observer, name, arguments):
        assert name == "observed"
        return observer.hand_over(**arguments)

    hub = Hub()
    hub.nodes = {at: Node(at, partial(call, each)) for at, each in enumerate(observers)}
    return trio.run(lambda: Checking(hub).outcome(is_final=True))


def ago(seconds):
    return Origin(monotonic_s() - seconds)


def test_the_events_of_several_nodes_are_merged_by_time():
    group_node, transaction_node = new_observer(), new_observer()
    transaction_node.add(TransactionEnded(ago(3), "t", False))
    group_node.add(Committed(ago(2), "g", "m", ORDERS, 0, owner="other", transactional_id="t"))
    transaction_node.add(TransactionEnded(ago(1), "t", True))
    findings = outcome_of(group_node, transaction_node).findings
    assert [each.rule for each in findings] == ["foreign-commit"]


def test_a_write_is_not_abandoned_if_its_retry_may_be_among_the_lost_events():
    observer = new_observer()
    observer.add(Disturbed(ago(2)), observing.BYTES_MAX)
    observer.add(Written(ago(1), ORDERS, bytes(batch(b"one")), 0, -1, LOST))
    outcome = outcome_of(observer)
    assert "write-abandoned" not in [each.rule for each in outcome.findings]
    assert outcome.unchecked == ["Some requests to node 0, which came too fast."]


@pytest.mark.logs_tracebacks
def test_an_exception_in_a_look_into_a_log_is_logged_once_and_reported(caplog):
    observer = new_observer()
    observer.set_parts(object())
    assert trio.run(observer.look_up, [(Place("a", 0), 0, 1)] * 2) == [None, None]
    observer.set_parts(None)
    assert outcome_of(observer).unchecked == ["Some logs of node 0, because of a bug in kbroker."]
    assert [each.exc_info[0] for each in caplog.records] == [AttributeError]


@pytest.mark.kafka(topics={"orders": 2}, check=True)
def test_a_refused_commit_and_an_open_transaction_are_no_mistakes(kafka):
    clients = Clients(kafka)
    producer = clients.producer(transactional_id="t")
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    for partition in range(2):
        kafka.produce("orders", ["stable"], partition=partition)
        producer.produce("orders", "open", partition=partition)
    assert producer.flush(TIMEOUT_S) == 0
    with closing(Consumer(clients.consumer_config("g", enable_auto_commit=False))) as consumer:
        consumer.subscribe(["orders"])
        assert len(consumer.consume(2, TIMEOUT_S)) == 2
        consumer.commit(asynchronous=False)
        assert kafka.findings() == []  # the last stable offset is not one short
        refused = TopicPartition("orders", 0, 100, "x" * 5000)
        with pytest.raises(KafkaException, match="METADATA_TOO_LARGE"):
            consumer.commit(offsets=[refused], asynchronous=False)
    assert kafka.findings() == []


@pytest.mark.kafka(topics=["orders"], check=True)
def test_a_wrong_offset_in_a_transaction_counts_only_if_the_producer_commits_it(kafka):
    clients = Clients(kafka)
    with closing(Consumer(clients.consumer_config("g", enable_auto_commit=False))) as consumer:
        kafka.produce("orders", ["one"])
        consumer.subscribe(["orders"])
        assert len(consumer.consume(1, TIMEOUT_S)) == 1
        for _ in range(2):  # the second producer aborts the transaction of the first
            producer = clients.producer(transactional_id="t")
            producer.init_transactions(TIMEOUT_S)
            producer.begin_transaction()
            offsets, group = [TopicPartition("orders", 0, 9)], consumer.consumer_group_metadata()
            producer.send_offsets_to_transaction(offsets, group, TIMEOUT_S)
        assert kafka.findings() == []
        producer.commit_transaction(TIMEOUT_S)
    assert [each.rule for each in kafka.findings(clear=True)] == ["commit-past-end"]


@pytest.mark.kafka(topics=["a", "b"], check=True)
@pytest.mark.parametrize("is_apart", [False, True], ids=["read together", "second unread"])
def test_all_writes_of_a_client_that_has_left_count_as_unacknowledged(kafka, is_apart):
    if is_apart and not hasattr(select, "POLLRDHUP"):
        pytest.skip("this system does not report a close behind unread bytes")
    requests = [request_for.produce(topic, batch(b"one")) for topic in "ab"]
    first, second = (sized(request_frame(each, 9, 1, "app")) for each in requests)
    kafka.pause()
    with socket.create_connection((kafka.host, kafka.port), TIMEOUT_S) as client:
        client.sendall(first if is_apart else first + second)
        until(lambda: kafka.requests(api="Produce"))
        time.sleep(SLOW_S)  # only then does the checker look at the connection
        client.sendall(second if is_apart else b"")
        client.shutdown(socket.SHUT_WR)
        kafka.resume()
        while client.recv(1000):
            pass
    for each in requests:
        ask(kafka, each, 9, client_id="app")
    errors = [each.rule for each in kafka.findings(clear=True) if each.level == "error"]
    assert errors == ["stored-twice", "stored-twice"]


@pytest.mark.kafka(topics=["orders"], check=True)
@pytest.mark.parametrize(("is_killed", "errors"), [(False, ["stored-twice"]), (True, [])])
def test_new_timestamps_are_a_retry_only_if_the_client_did_not_hang_up(kafka, is_killed, errors):
    first, second = (
        request_for.produce("orders", bytes(build_batch([NewRecord(timestamp, None, b"one")])))
        for timestamp in (1, 2)
    )
    effect = {"hold": True} if is_killed else {"disconnect": "after"}
    with socket.create_connection((kafka.host, kafka.port), TIMEOUT_S) as client:
        with kafka.faults.add(api="Produce", count=1, **effect) as rule:
            client.sendall(sized(request_frame(first, 9, 1, "kafkajs")))
            kafka.wait.hits(rule)
            if is_killed:
                client.shutdown(socket.SHUT_WR)
                time.sleep(SLOW_S)  # only then does the checker look at the connection
        while client.recv(1000):
            pass
    ask(kafka, second, 9, client_id="kafkajs")
    assert len(kafka.records("orders")) == 2
    assert [each.rule for each in kafka.findings(clear=True) if each.level == "error"] == errors


@pytest.mark.kafka(topics=["orders"], check=True)
@pytest.mark.parametrize("is_in_transaction", [False, True], ids=["at its start", "in a write"])
def test_a_fenced_producer_is_detected_in_any_request_that_is_refused(kafka, is_in_transaction):
    def write(producer):
        producer.produce("orders", "one")
        producer.flush(TIMEOUT_S)

    def finish(producer):
        write(producer)
        producer.commit_transaction(TIMEOUT_S)

    last = None
    for _ in range(4):
        producer = Clients(kafka).producer(transactional_id="t")
        producer.list_topics("orders")
        producer.init_transactions(TIMEOUT_S)
        if last is not None:
            with pytest.raises((KafkaException, SystemError)):  # the latter from within flush()
                finish(last)
        last = producer
        producer.begin_transaction()
        if is_in_transaction:
            write(producer)
    assert [each.rule for each in kafka.findings(clear=True)] == ["producers-fence-each-other"]


@pytest.mark.kafka(topics=["orders"], check=True)
def test_commits_that_are_refused_show_their_order(kafka):
    kafka.produce("orders", ["one", "two"])
    config = Clients(kafka).consumer_config("g", enable_auto_commit=False)
    with closing(Consumer(config)) as consumer:
        consumer.subscribe(["orders"])
        records = consumer.consume(2, TIMEOUT_S)
        kafka.faults.add(api="OffsetCommit", error="OFFSET_METADATA_TOO_LARGE")
        for each in reversed(records):
            with pytest.raises(KafkaException, match="METADATA_TOO_LARGE"):
                consumer.commit(each, asynchronous=False)
    found = [(each.rule, each.offsets) for each in kafka.findings(clear=True)]
    assert found == [("commit-goes-back", [2, 1])]


@pytest.mark.kafka(topics=["orders"], check=True, settings={"log.roll.ms": 1000})
def test_a_batch_that_starts_a_new_segment_is_seen_as_stored(kafka):
    old, new = (
        request_for.produce("orders", batch(b"%d" % at, timestamps=[at])) for at in (1, 5000)
    )
    ask(kafka, old, 9, client_id="app")
    with (
        socket.create_connection((kafka.host, kafka.port), TIMEOUT_S) as client,
        kafka.faults.add(api="Produce", count=1, disconnect="after"),
    ):
        client.sendall(sized(request_frame(new, 9, 1, "app")))
        assert not client.recv(1000)
    ask(kafka, new, 9, client_id="app")
    errors = [each.rule for each in kafka.findings(clear=True) if each.level == "error"]
    assert errors == ["stored-twice"]
