"""The waits for a stable group, and for one that is ready to read, never end early."""

import subprocess
import sys
import threading
from contextlib import closing

import pytest
from confluent_kafka import Consumer, TopicPartition

from kbroker.compat.kit.waiting import until
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from tests.kbroker.broker.coordinators.group.streams.streams_group import join_request, stateful

from .clients import TIMEOUT_S, ask, missing

SMALL = {"offsets.topic.num.partitions": 1, "share.coordinator.state.topic.num.partitions": 1}
pytestmark = pytest.mark.kafka(topics={"t": 4, "in": 2, "log": 2}, settings=SMALL)
PROTOCOLS = {
    "cooperative": {"partition_assignment_strategy": "cooperative-sticky"},
    "consumer": {"group_protocol": "consumer"},
}


def counts(kafka):
    return [len(each.partitions) for each in kafka.groups()["g"].members]


def fetch_offsets(kafka):
    topics = [topic for each in kafka.requests(api="Fetch") for topic in each.body["topics"]]
    return {each["fetch_offset"] for topic in topics for each in topic["partitions"]}


def produce_everywhere(kafka):
    kafka.produce("t", [{"value": b"v", "partition": index} for index in range(4)])


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_group_is_not_stable_while_a_member_revokes_partitions(kafka, clients, protocol):
    revoking, may_finish = threading.Event(), threading.Event()

    def on_revoke(*_):
        revoking.set()
        may_finish.wait(TIMEOUT_S)

    clients.consume("g", "t", on_revoke=on_revoke, **PROTOCOLS[protocol])
    clients.callback(may_finish.set)
    kafka.wait.reading("g", members=1)
    clients.consume("g", "t", **PROTOCOLS[protocol])
    assert revoking.wait(TIMEOUT_S)
    reason = missing(kafka.wait.group, "g", members=2)
    assert reason.startswith(("no member of g owns t-", "g is Reconciling"))
    may_finish.set()
    kafka.wait.group("g", members=2)
    assert counts(kafka) == [2, 2]


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_consumer_with_latest_reads_all_that_is_written_after_wait_reading(
    kafka, clients, protocol
):
    options = {"auto_offset_reset": "latest", **PROTOCOLS[protocol]}
    clients.consume("other", "t", **options)  # it has the same client id, and fetches first
    kafka.wait.reading("other")
    with kafka.faults.add(api="OffsetFetch", group="g", delay=0.3):
        seen = clients.consume("g", "t", **options)
        kafka.wait.reading("g", members=1)
    produce_everywhere(kafka)
    kafka.wait.group("g", lag=0)
    assert len(seen) == 4


def test_fetches_of_a_rebalancing_group_with_the_same_client_id_do_not_count(kafka, clients):
    options = {"auto_offset_reset": "latest", **PROTOCOLS["cooperative"]}
    clients.consume("other", "t", **options)
    kafka.wait.reading("other")
    with (
        kafka.faults.add(api="OffsetFetch", group="g", error="COORDINATOR_LOAD_IN_PROGRESS"),
        kafka.faults.add(api="SyncGroup", group="other", error="REBALANCE_IN_PROGRESS"),
    ):
        clients.consume("g", "t", **options)
        kafka.wait.group("g", members=1)
        clients.consume("other", "in", **options)  # its first member goes on fetching
        until(lambda: kafka.groups()["other"].state != "Stable")
        assert missing(kafka.wait.reading, "g") == (
            "other rebalances, and its fetches with the client id rdkafka look like those of g."
        )
    kafka.wait.reading("g")


def test_the_timeout_for_the_lag_says_that_the_consumer_has_skipped_records(kafka, clients):
    with kafka.faults.add(api="ListOffsets", error="NOT_LEADER_OR_FOLLOWER"):
        clients.consume("g", "t", auto_offset_reset="latest", enable_auto_commit=False)
        kafka.wait.group("g", members=1)
        assert missing(kafka.wait.reading, "g") == "rdkafka in g does not fetch t-0 yet."
        kafka.produce("t", [b"v"], partition=2)
    kafka.wait.reading("g")
    for offset in (2, 3):  # the consumer goes on, which does not change where it began
        kafka.produce("t", [b"v"], partition=2)
        until(lambda offset=offset: offset in fetch_offsets(kafka))
    reason = missing(kafka.wait.group, "g", lag=0)
    assert "began to read t-2 at offset 1" in reason
    assert "auto.offset.reset=latest" in reason


def test_fetches_of_the_previous_owner_do_not_count_for_a_new_member(kafka, clients):
    assigning, may_finish = threading.Event(), threading.Event()

    def on_assign(_, partitions):
        if partitions:
            assigning.set()
            may_finish.wait(TIMEOUT_S)

    options = {"group_protocol": "consumer", "fetch_wait_max_ms": 5}
    clients.consume("g", "t", **options)
    kafka.wait.reading("g")
    # So the first member fetches after the second has joined, and before it gives partitions up.
    with kafka.faults.add(api="ConsumerGroupHeartbeat", delay=0.1):
        clients.consume("g", "t", on_assign=on_assign, **options)
        clients.callback(may_finish.set)
        assert assigning.wait(TIMEOUT_S)
    kafka.wait.group("g", members=2)
    assert "does not fetch" in missing(kafka.wait.reading, "g")
    may_finish.set()
    kafka.wait.reading("g", members=2)


def test_a_fetch_that_is_out_of_range_or_whose_connection_is_closed_does_not_count(kafka, clients):
    committer = Consumer(clients.consumer_config("g"))
    clients.callback(committer.close)
    offsets = [TopicPartition("t", index, 0 if index else 99) for index in range(4)]
    committer.commit(offsets=offsets, asynchronous=False)
    with kafka.faults.add(api="ListOffsets", error="NOT_LEADER_OR_FOLLOWER"):
        clients.consume("g", "t", client_id="kbroker")  # as that of `ask`
        until(lambda: kafka.requests(api="Fetch", failed=True))
        assert missing(kafka.wait.reading, "g") == "kbroker in g does not fetch t-0 yet."
        topic = FetchTopic(topic="t", partitions=[FetchPartition(partition_max_bytes=1000)])
        ask(kafka, FetchRequest(topics=[topic]), version=12)
        assert missing(kafka.wait.reading, "g") == "kbroker in g does not fetch t-0 yet."
    kafka.wait.reading("g")


def join_with_expression(kafka, expression):
    ask(kafka, FindCoordinatorRequest(coordinator_keys=["g"]))
    request = ConsumerGroupHeartbeatRequest(
        group_id="g",
        member_id="m",
        rebalance_timeout_ms=60_000,
        topic_partitions=[],
        subscribed_topic_regex=expression,
    )
    epoch = ask(kafka, request).member_epoch  # the first assignment comes with the next heartbeat
    request = ConsumerGroupHeartbeatRequest(group_id="g", member_id="m", member_epoch=epoch)
    assert not ask(kafka, request).error_code


def test_a_group_is_not_stable_before_it_owns_a_new_topic_of_its_expression(kafka):
    join_with_expression(kafka, "t.*")
    kafka.wait.group("g", members=1, timeout=0)
    kafka.create_topics(["t2"])
    assert missing(kafka.wait.group, "g", members=1) == "no member of g owns t2-0."


@pytest.mark.kafka(
    settings={
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": True,
    }
)
def test_a_group_is_stable_without_a_matching_topic_that_it_may_not_describe(kafka):
    kafka.acls.add("*", ["all"], topic="log", deny=True)
    join_with_expression(kafka, "t|log")
    kafka.wait.group("g", members=1, timeout=0)
    assert counts(kafka) == [4]


def share_heartbeat(kafka, member, epoch=0):
    request = ShareGroupHeartbeatRequest(
        group_id="g", member_id=member, member_epoch=epoch, subscribed_topic_names=["t"]
    )
    return ask(kafka, request).member_epoch


def test_a_share_group_is_not_stable_until_each_member_has_its_latest_assignment(kafka):
    def beat(*members):
        epochs.update({each: share_heartbeat(kafka, each, epochs.get(each, 0)) for each in members})
        return all(counts(kafka))

    epochs = {}
    ask(kafka, FindCoordinatorRequest(coordinator_keys=["g"]))
    until(lambda: beat("one"))
    kafka.wait.group("g", members=1, timeout=0)
    assert missing(kafka.wait.reading, "g") == "g does not fetch t-0 yet."
    until(lambda: beat("two"))
    assert "without its latest assignment" in missing(kafka.wait.group, "g", members=2)
    beat("one")
    kafka.wait.group("g", members=2, timeout=0)
    assert counts(kafka) == [2, 2]


def test_waits_for_a_streams_group_time_out_until_its_members_reconcile_and_fetch(kafka):
    ask(kafka, FindCoordinatorRequest(coordinator_keys=["g"]))
    ask(kafka, join_request("one", topology=stateful()))
    kafka.wait.group("g", members=1, timeout=0)
    assert missing(kafka.wait.reading, "g") == "kbroker in g does not fetch in-0 yet."
    ask(kafka, join_request("two", topology=stateful()))
    assert missing(kafka.wait.group, "g", members=2) == "g is Reconciling, not Stable."


def read_only_t(kafka, clients, *subscriptions, **options):
    """Subscribe to each list of topics in turn, commit only in `t`, and close."""
    kafka.produce("t", [{"value": b"v", "partition": 0}])
    kafka.produce("in", [{"value": b"v", "partition": 0}] * 2)
    with closing(Consumer(clients.consumer_config("g", enable_auto_commit=False, **options))) as it:
        for topics, count in subscriptions:
            it.subscribe(topics)
            until(lambda count=count: (it.poll(0.02), len(it.assignment()))[1] == count)
        it.commit(offsets=[TopicPartition("t", 0, 1)], asynchronous=False)


@pytest.mark.parametrize(
    ("topics", "protocol"),
    [(["t", "in"], "classic"), (["t", "in"], "consumer"), (["^(t|in)$"], "consumer")],
)
def test_a_topic_that_a_closed_consumer_never_committed_for_is_lag(
    kafka, clients, topics, protocol
):
    read_only_t(kafka, clients, (topics, 6), group_protocol=protocol)
    reason = missing(kafka.wait.group, "g", lag=0)
    assert reason == "g has a lag of 2, more than 0: 2 in in-0 (no commit)."
    kafka.wait.group("g", lag=2)


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_topic_that_a_consumer_took_out_of_its_subscription_is_no_lag(kafka, clients, protocol):
    read_only_t(kafka, clients, (["t", "in"], 6), (["t"], 4), group_protocol=protocol)
    kafka.wait.group("g", lag=0, timeout=0)


@pytest.mark.slow
def test_the_wait_command_keeps_the_topics_of_a_consumer_that_leaves_meanwhile(kafka, clients):
    def wait_for_two_checks():
        before = len(kafka.requests(api="ListGroups"))
        until(lambda: len(kafka.requests(api="ListGroups")) > before + 2 or waiting.poll() == 0)

    kafka.produce("in", [{"value": b"v", "partition": 0}])
    consumer = Consumer(clients.consumer_config("g", enable_auto_commit=False))
    consumer.subscribe(["t", "in"])
    until(lambda: consumer.poll(0.02))
    consumer.commit(offsets=[TopicPartition("t", 0, 0)], asynchronous=False)
    words = ["wait", "group", "g", "--lag=0", f"--bootstrap={kafka.bootstrap}"]
    with subprocess.Popen([sys.executable, "-m", "kbroker", *words]) as waiting:
        wait_for_two_checks()
        consumer.close()
        wait_for_two_checks()
        assert waiting.poll() is None
        clients.consume("g", "in")
        assert waiting.wait(TIMEOUT_S) == 0
