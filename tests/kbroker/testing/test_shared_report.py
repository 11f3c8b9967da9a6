"""The report is about the failed test, also if earlier tests have used its broker."""

import json
import socket
from contextlib import closing
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
import trio
from confluent_kafka import Consumer, Producer, TopicPartition

from kbroker.compat.kit import frames, request_for, waiting
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.harness.control import failure_report, journal, state_report
from kbroker.harness.control.activity import activity_of
from kbroker.testing import WaitTimeout, broker
from kbroker.testing.report import sections
from kbroker.wire.messages.create_topics import CreatableTopic, CreateTopicsRequest
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest
from kbroker.wire.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from kbroker.wire.messages.join_group import JoinGroupRequest, JoinGroupRequestProtocol
from kbroker.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsTopic,
)
from kbroker.wire.messages.metadata import MetadataRequest, MetadataRequestTopic
from kbroker.wire.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from kbroker.wire.messages.offset_fetch import OffsetFetchRequest, OffsetFetchRequestTopic
from kbroker.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from kbroker.wire.messages.sync_group import SyncGroupRequest
from tests.kbroker.harness.control.clients import Clients, ask, missing, send
from tests.kbroker.testing.inner import Session

from .failed_tests import SMALL, begin_test, load_coordinator, report

pytestmark = pytest.mark.kafka(topics=["t:1", "other:1"], settings=SMALL)
ABORTED = {"transaction": "abort", "records": ["x", "y", "z"]}
SHARING = """
import contextlib, freezegun, pytest, time_machine
from kbroker.testing import broker

@pytest.fixture(scope="session")
def shared():
    with broker(["t:1"]) as kafka:
        yield kafka

@pytest.fixture(scope="module", autouse=True)
def clock():
    with {clock}:
        yield

def test_first(shared):
    shared.produce("t", ["a", "b"])

def test_second(shared):
    shared.produce("t", ["c"])
    assert False
"""


def commit(kafka, group, offset):
    load_coordinator(kafka)
    topic = OffsetCommitRequestTopic(
        name="t", partitions=[OffsetCommitRequestPartition(committed_offset=offset)]
    )
    ask(kafka, OffsetCommitRequest(group_id=group, topics=[topic]), 8)


def fetch(kafka, offset):
    wanted = FetchPartition(fetch_offset=offset, partition_max_bytes=1000)
    ask(kafka, FetchRequest(topics=[FetchTopic(topic="t", partitions=[wanted])]), 12)


def write(kafka, content, topic="t"):
    """Send the bytes of a batch, and return the error code."""
    data = TopicProduceData(name=topic, partition_data=[PartitionProduceData(records=content)])
    response = ask(kafka, ProduceRequest(acks=1, timeout_ms=30_000, topic_data=[data]), 9)
    return response.responses[0].partition_responses[0].error_code


def look_up(kafka, topic, *, creates=False):
    topics = [MetadataRequestTopic(name=topic)]
    ask(kafka, MetadataRequest(topics=topics, allow_auto_topic_creation=creates))


def create(kafka, name, replicas=1):
    topic = CreatableTopic(name=name, num_partitions=1, replication_factor=replicas)
    ask(kafka, CreateTopicsRequest(topics=[topic], timeout_ms=30_000))


def line(kafka, start):
    (found,) = (each for each in report(kafka) if each.strip().startswith(start))
    return found.strip()


def test_the_last_of_many_tests_gets_its_own_records_group_and_errors(kafka, monkeypatch):
    kafka.produce("t", ["old", ABORTED])
    for number in range(24):
        commit(kafka, f"a{number}", 1)
    look_up(kafka, "b@d")
    assert write(kafka, b"no batch" * 10)
    assert "Refused batches:" in report(kafka)
    begin_test(monkeypatch)
    kafka.produce("t", [{"value": "new", "timestamp": 5}])
    commit(kafka, "a0", 1)  # as a consumer does that commits periodically
    commit(kafka, "own", 1)
    fetch(kafka, 0)
    assert report(kafka) == [
        "Topics:",
        "  t: 1 record in this test, and 4 from before it",
        "    t-0 at 5 (fetched by kbroker): key null, value new",
        "    kbroker fetched 5 records, 4 of them from before this test, with read_uncommitted",
        "  other topics: other",
        "Group own: Empty, 0 members, lag 1: 1 in t-0",
        "Other groups:",
        "  24 not listed",
        "To have the clients checked for mistakes, run again with KBROKER_TEST_CHECK=true.",
    ]


def test_a_write_that_nobody_fetches_is_marked_beside_the_idle_groups(kafka, monkeypatch):
    with Clients(kafka) as clients:
        clients.consume("listener", "other")
        kafka.wait.group("listener", members=1)
        commit(kafka, "stopped", 0)
        begin_test(monkeypatch)
        send(clients.producer(), "t", b"a")
        lines = report(kafka)
    assert "    t-0 at 0 (not fetched by any client): key null, value a" in lines
    assert "  stopped: Empty, 0 members, for t" in lines
    assert any("listener: Stable, 1 member, " in e and e.endswith("for other") for e in lines)


def test_nothing_is_called_unfetched_or_earlier_if_the_journal_lacks_requests(monkeypatch):
    monkeypatch.setattr(journal, "ENTRIES_MAX", 1)
    with broker(["t:1"], in_process=True) as kafka:
        kafka.produce("t", ["old"])
        begin_test(monkeypatch)
        kafka.produce("t", ["new"])
        for offset in (0, 2):
            fetch(kafka, offset)
        text = "\n".join(report(kafka))
    assert "  t: 2 records in all\n" in text
    assert "not fetched" not in text
    assert "The journal has dropped older requests" in text


def test_a_consumer_that_is_still_busy_with_an_earlier_test_is_only_listed(kafka, monkeypatch):
    kafka.produce("other", ["old"])
    with closing(Consumer(Clients(kafka).consumer_config("busy"))) as consumer:
        consumer.subscribe(["other"])
        first = consumer.poll(TIMEOUT_S)
        begin_test(monkeypatch)
        consumer.seek(TopicPartition("other", 0, first.offset()))
        assert consumer.poll(TIMEOUT_S).value() == b"old"
        consumer.commit(offsets=[TopicPartition("other", 0, 7)], asynchronous=False)
        assert line(kafka, "Group busy")  # until the test writes, nothing tells what it is about
        assert line(kafka, "rdkafka fetched").endswith("1 of them from before this test")
        kafka.produce("t", ["new"])
        lines = report(kafka)
    assert lines[3:5] == ["  other topics: other", "Other groups:"]
    assert lines[5].startswith("  busy: Stable, 1 member")


def test_a_member_that_has_left_during_the_test_is_named_also_after_its_return(kafka, monkeypatch):
    settings = Clients(kafka).consumer_config("g", enable_auto_commit=False)
    with closing(Consumer(settings)) as consumer:
        consumer.subscribe(["t"])
        waiting.until(lambda: consumer.poll(0.01) or consumer.assignment())
        begin_test(monkeypatch)
        kafka.produce("t", ["a"])
        consumer.unsubscribe()
        waiting.until(lambda: not consumer.poll(0.01) and kafka.requests(api="LeaveGroup"))
        kafka.wait.group("g", members=0)
        assert line(kafka, "Group g").startswith("Group g: Empty, 0 members (a member left ")
        consumer.subscribe(["t"])
        waiting.until(lambda: consumer.poll(0.01) or consumer.assignment())
        assert line(kafka, "Group g").startswith("Group g: Stable, 1 member (a member left ")
        begin_test(monkeypatch)
        assert line(kafka, "g: ") == "g: Stable, 1 member, for t"


def test_an_earlier_leave_does_not_explain_a_group_that_has_had_members_since(kafka, monkeypatch):
    settings = Clients(kafka).consumer_config("g", enable_auto_commit=False)
    with closing(Consumer(settings)) as consumer:
        consumer.subscribe(["t"])
        waiting.until(lambda: consumer.poll(0.01) or consumer.assignment())
    commit(kafka, "g", 0)
    begin_test(monkeypatch)
    kafka.produce("t", ["a"])
    assert line(kafka, "g: ").endswith(" s ago, before this test), for t")
    keys = {"session_timeout_ms": 60_000, "protocols": [JoinGroupRequestProtocol("a")]}
    joined = ask(kafka, JoinGroupRequest(group_id="g", protocol_type="p", **keys), 0)
    kafka.evict("g", joined.member_id)
    assert line(kafka, "Group g") == "Group g: Empty, 0 members, lag 1: 1 in t-0"


def test_a_node_that_an_earlier_test_may_have_killed_is_not_blamed_on_this_one(kafka, monkeypatch):
    kafka.kill()
    assert report(kafka)[0] == "Node 1 was killed by the test."
    begin_test(monkeypatch)
    assert report(kafka)[0] == "Node 1 was killed."


def test_a_member_that_has_disconnected_is_called_gone(kafka, monkeypatch):
    load_coordinator(kafka)
    keys = {"group_id": "g", "protocol_type": "p", "session_timeout_ms": 60_000}
    keys["rebalance_timeout_ms"] = 60_000
    joined = ask(kafka, JoinGroupRequest(**keys, protocols=[JoinGroupRequestProtocol("a")]), 3)
    ask(kafka, SyncGroupRequest(group_id="g", generation_id=1, member_id=joined.member_id), 2)
    waiting.until(lambda: "Stable, 1 member (1 gone or silent)" in line(kafka, "Group g"))
    assert "(gone without leaving the group; the coordinator last heard" in line(kafka, "kbroker:")
    begin_test(monkeypatch)
    kafka.produce("t", ["a"])
    ask(kafka, SyncGroupRequest(group_id="g", generation_id=1, member_id="other"), 2)
    assert line(kafka, "kbroker:").endswith(" s ago, before this test)")
    fetch(kafka, 0)  # so a record of this test may have ended it, between two heartbeats
    assert line(kafka, "kbroker:").endswith(" s ago)")


def test_a_member_that_has_followed_its_coordinator_is_not_called_gone(kafka_cluster):
    kafka = kafka_cluster
    with closing(Consumer(Clients(kafka).consumer_config("g"))) as consumer:
        consumer.subscribe(["t"])
        waiting.until(lambda: consumer.poll(0.01) or consumer.assignment())
        old = kafka.groups()["g"].coordinator
        kafka.move_coordinator("g", to=(new := old % 3 + 1))
        waiting.until(lambda: consumer.poll(0.01) or kafka.requests(api="Heartbeat", node=new))
        assert line(kafka, "Group g") == "Group g: Stable, 1 member, lag 0"


def test_a_static_member_has_the_client_id_of_its_latest_instance(kafka):
    settings = Clients(kafka).consumer_config("g") | {"group.instance.id": "pod"}
    for name in ("one", "two"):
        with closing(Consumer(settings | {"client.id": name})) as consumer:
            consumer.subscribe(["t"])
            waiting.until(lambda: consumer.poll(0.01) or consumer.assignment())
            assert f"  {name}: t-0" in report(kafka)


def test_a_wait_for_a_lag_names_the_partition_without_a_leader(kafka_cluster):
    kafka = kafka_cluster
    create(kafka.nodes[0], "solo")
    with closing(Consumer(Clients(kafka).consumer_config("g"))) as consumer:
        consumer.subscribe(["solo"])
        waiting.until(lambda: consumer.poll(0.01) or consumer.assignment())
        kafka.stop(kafka.wait.leader("solo", 0))
        kafka.wait.group("g", members=1)
        with pytest.raises(WaitTimeout, match="solo-0 has no leader"):
            kafka.wait.group("g", lag=0, timeout=2)


def test_a_connected_member_is_called_silent_only_after_a_while(monkeypatch):
    with broker(["t:1"], settings=SMALL, in_process=True) as kafka, Clients(kafka) as clients:
        clients.consume("g", "t", heartbeat_interval_ms=30_000)
        kafka.wait.group("g", members=1)
        monkeypatch.setattr(state_report, "SILENCE_MIN_S", 600)
        assert line(kafka, "rdkafka:") == "rdkafka: t-0"
        monkeypatch.setattr(state_report, "SILENCE_MIN_S", 0)
        assert line(kafka, "rdkafka:").startswith("rdkafka: t-0 (silent; the coordinator last ")


def test_markers_and_hidden_records_are_no_lag(kafka):
    kafka.produce("t", [ABORTED])
    commit(kafka, "g", 0)
    producer = Producer(kafka.client_settings() | {"transactional.id": "x"})
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    send(producer, "t", b"open")
    lines = report(kafka)
    producer.abort_transaction(TIMEOUT_S)
    del producer
    assert "  t: 4 records, 3 aborted, 1 held back" in lines
    assert any("holds back t-0 from offset 4 on" in e and "x wrote that" in e for e in lines)
    assert "    t-0 at 2 (aborted): key null, value z" in lines
    assert "Group g: Empty, 0 members, lag 0" in lines


def test_only_errors_that_the_client_has_not_resolved_are_listed(kafka):
    for name in ("changelog", "missing"):
        look_up(kafka, name)
    create(kafka, "changelog")
    assert line(kafka, "1 x Metadata").split()[3] == "missing"
    assert write(kafka, batch(b"lost"), "late")
    create(kafka, "late")
    waiting.until(lambda: not write(kafka, batch(b"another"), "late"))
    assert any("x Produce late" in e and "UNKNOWN_TOPIC" in e for e in report(kafka))


def test_the_only_earlier_error_is_the_failed_creation_of_a_topic_in_use(kafka, monkeypatch):
    for name, replicas in (("wanted", 3), ("unused", 3), ("t", 1)):
        create(kafka, name, replicas)
    begin_test(monkeypatch)
    for name in ("wanted", "t"):
        kafka.produce(name, ["a"])
    assert line(kafka, "1 x").split()[2:4] == ["CreateTopics", "wanted"]
    assert "Last errors:" not in report(kafka)


@pytest.mark.slow
@pytest.mark.kafka(registry=True)
def test_a_schema_that_was_registered_after_its_lookup_is_no_error(kafka):
    body, headers = json.dumps({"schema": '"int"'}).encode(), {"Content-Type": "application/json"}
    for path in ("s", "missing", "s/versions"):
        try:
            urlopen(Request(f"{kafka.registry_url}/subjects/{path}", body, headers)).close()
        except HTTPError as error:
            error.close()
    assert line(kafka, "POST").startswith("POST /subjects/missing: 404")


def test_a_consumer_that_starts_at_latest_has_skipped_the_records_of_this_test(kafka, monkeypatch):
    kafka.produce("t", ["old"])
    begin_test(monkeypatch)
    kafka.produce("t", ["a", ABORTED, "b"])
    with closing(Consumer(kafka.client_settings() | {"group.id": "g"})) as consumer:
        consumer.subscribe(["t"])
        waiting.until(lambda: consumer.poll(0.01) or kafka.requests(api="Fetch"))
        assert line(kafka, "Group g").endswith(
            "lag 3: 3 in t-0 (no commit, 1 from before this test); it skipped 2 records of this "
            "test by starting at the latest offset"
        )


@pytest.mark.parametrize("commits_elsewhere", [False, True])
def test_a_skip_is_named_after_the_consumer_has_left_without_a_commit(kafka, commits_elsewhere):
    if commits_elsewhere:
        commit(kafka, "g", 0)
    kafka.produce("other", ["a"])
    keys = kafka.client_settings() | {"group.id": "g", "enable.auto.commit": False}
    with closing(Consumer(keys)) as consumer:
        consumer.subscribe(["other"])
        waiting.until(lambda: consumer.poll(0.01) or kafka.requests(api="Fetch"))
    lag = "lag 1: 1 in other-0 (no commit)" if commits_elsewhere else "no committed offsets"
    skip = "it skipped 1 record by starting at the latest offset"
    assert line(kafka, "Group g").endswith(f", {lag}; {skip}")


def test_a_skip_is_not_blamed_on_another_group_with_the_same_client_id(kafka):
    kafka.produce("t", ["a"])
    keys = kafka.client_settings() | {"enable.auto.commit": False}
    with closing(Consumer(keys | {"group.id": "skips"})) as late:
        late.subscribe(["t"])
        waiting.until(lambda: late.poll(0.01) or kafka.requests(api="Fetch"))
        with closing(Consumer(keys | {"group.id": "g", "auto.offset.reset": "earliest"})) as early:
            early.subscribe(["t"])
            assert early.poll(TIMEOUT_S).value() == b"a"
            assert line(kafka, "Group g").endswith("lag 1: 1 in t-0 (no commit)")
            with pytest.raises(WaitTimeout, match=r"1 in t-0 \(no commit\)\.$"):
                kafka.wait.group("g", lag=0, timeout=1)


def test_a_consumer_that_looks_up_the_end_and_begins_earlier_has_skipped_nothing(kafka):
    kafka.produce("t", ["a"])
    load_coordinator(kafka)
    topic = OffsetFetchRequestTopic(name="t", partition_indexes=[0])
    ask(kafka, OffsetFetchRequest(group_id="g", topics=[topic]), 7)
    latest = ListOffsetsTopic(name="t", partitions=[ListOffsetsPartition(timestamp=-1)])
    ask(kafka, ListOffsetsRequest(replica_id=-1, topics=[latest]), 6)
    for offset in (0, 1):
        fetch(kafka, offset)
    commit(kafka, "g", 1)
    assert line(kafka, "Group g") == "Group g: Empty, 0 members, lag 0"


def test_a_consumer_that_retries_a_record_is_named(kafka):
    kafka.produce("t", ["bad"])
    with closing(Consumer(kafka.client_settings() | {"group.id": "g"})) as consumer:
        consumer.assign([TopicPartition("t", 0, 0)])
        for _ in range(2):
            assert consumer.poll(TIMEOUT_S).value() == b"bad"
            consumer.seek(TopicPartition("t", 0, 0))
        assert consumer.poll(TIMEOUT_S).value() == b"bad"
    assert line(kafka, "rdkafka") == "rdkafka fetched 1 record, 3 times from offset 0 of t-0"


def test_a_client_that_retries_a_record_on_new_connections_is_named(kafka):
    kafka.produce("t", ["bad"])
    for _ in range(2):  # a rebalance explains as many
        fetch(kafka, 0)
    assert "times from offset" not in "".join(report(kafka))
    fetch(kafka, 0)
    assert "fetched 1 record, 3 times from offset 0 of t-0" in "".join(report(kafka))


def test_a_topic_that_was_created_automatically_brings_no_advice(kafka):
    look_up(kafka, "new", creates=True)
    assert "strict" not in "".join(report(kafka))


def test_the_wait_and_the_report_name_the_same_lag_that_an_earlier_test_left(kafka, monkeypatch):
    kafka.produce("other", [{"transaction": "commit", "records": ["left"]}])
    with Clients(kafka) as clients:
        consumer = clients.enter_context(
            closing(Consumer(clients.consumer_config("g", enable_auto_commit=False)))
        )
        consumer.subscribe(["t", "other"])
        assert consumer.poll(TIMEOUT_S).value() == b"left"
        begin_test(monkeypatch)
        kafka.produce("t", ["new"])
        consumer.commit(consumer.poll(TIMEOUT_S), asynchronous=False)
        reason, text = missing(kafka.wait.group, "g", lag=0), line(kafka, "Group g")
    assert reason == "g has a lag of 1, more than 0: 1 in other-0 (no commit)."
    assert text.endswith("lag 1: 1 in other-0 (no commit, 1 from before this test)")


def test_a_lag_that_is_too_large_to_count_is_a_limit(monkeypatch):
    monkeypatch.setattr(state_report, "COUNTED_MAX", -1)
    with broker(["t:1"], settings=SMALL, in_process=True) as kafka:
        kafka.produce("t", [ABORTED, "a"])
        commit(kafka, "g", 0)
        assert line(kafka, "Group g").endswith("lag up to 5: up to 5 in t-0")
        commit(kafka, "g", 1)
        kafka.delete_records("t", before=4)
        assert line(kafka, "Group g").endswith("lag up to 1: up to 1 in t-0")


def test_a_subscribed_topic_counts_for_the_lag_only_once_it_exists(kafka):
    settings = kafka.client_settings() | {"group.id": "g", "group.protocol": "consumer"}
    with closing(Consumer(settings)) as consumer:
        consumer.subscribe(["t", "retry"])
        waiting.until(lambda: (consumer.poll(0.01), consumer.assignment())[1])
        kafka.wait.group("g", lag=0)
        kafka.produce("retry", ["a"])
        with pytest.raises(WaitTimeout, match=r"1 in retry-0 \(no commit\)"):
            kafka.wait.group("g", lag=0, timeout=2)


def test_only_the_record_that_a_paused_listener_has_fetched_is_marked_so(kafka):
    kafka.produce("t", ["read"])
    fetch(kafka, 0)
    kafka.produce("t", ["unread"])
    assert report(kafka)[2:5] == [
        "    t-0 at 0 (fetched by kbroker): key null, value read",
        "    t-0 at 1 (not fetched by any client): key null, value unread",
        "    kbroker fetched 1 record",
    ]


def test_a_record_that_arrives_during_the_report_is_neither_unfetched_nor_earlier(monkeypatch):
    def go_on():
        for topic in ("t", "other"):
            write(kafka, batch(b"late"), topic)
        fetch(kafka, 1)

    async def after_the_journal(*arguments):
        await trio.to_thread.run_sync(go_on)
        return await activity_of(*arguments)

    with broker(["t:1", "other:1"], settings=SMALL, in_process=True) as kafka:
        kafka.produce("other", ["old"])
        begin_test(monkeypatch)
        look_up(kafka, "other")
        write(kafka, batch(b"a"))
        fetch(kafka, 0)
        monkeypatch.setattr(failure_report, "activity_of", after_the_journal)
        assert report(kafka)[:7] == [
            "Topics:",
            "  t: 2 records",
            "    t-0 at 0 (fetched by kbroker): key k, value a",
            "    t-0 at 1: key k, value late",
            "    kbroker fetched at least 1 record",
            "  other: 1 record in this test, and 1 from before it",
            "    other-0 at 1: key k, value late",
        ]


@pytest.mark.kafka(topics=["t:1:cleanup.policy=compact"], settings=SMALL)
def test_a_log_that_compaction_has_shrunk_makes_no_further_record_fetched(kafka):
    first = batch(b"x" * 500)
    for each in (first, batch(b"unread")):
        write(kafka, each)
    ask(kafka, request_for.fetch("t", 0, partition_max_bytes=len(first)), 12)
    kafka.compact("t")
    assert line(kafka, "t-0 at") == "t-0 at 1: key k, value unread"


def test_a_topic_whose_deletion_was_refused_keeps_its_writes_and_fetches(kafka, monkeypatch):
    kafka.produce("t", ["old"])
    begin_test(monkeypatch)
    kafka.produce("t", ["new"])
    fetch(kafka, 1)
    twice = DeleteTopicsRequest(topic_names=["t", "t", "other"], timeout_ms=TIMEOUT_S * 1000)
    results = ask(kafka, twice, 5).responses
    assert {each.name for each in results if each.error_code} == {"t"}
    assert line(kafka, "t:") == "t: 1 record in this test, and 1 from before it"
    assert line(kafka, "t-0 at").startswith("t-0 at 1 (fetched by ")


def test_the_fetch_that_a_closed_consumer_has_left_behind_gets_no_record(kafka):
    request = request_for.fetch("t", 0, min_bytes=1, max_wait_ms=TIMEOUT_S * 1000)
    with socket.create_connection((kafka.host, kafka.port)) as client:
        client.sendall(frames.sized(frames.request_frame(request, 12, 1, "closed")))
        waiting.until(lambda: kafka.requests(api="Fetch"))
    kafka.produce("t", ["a"])
    waiting.until(lambda: kafka.requests(api="Fetch")[0].outcome != "pending")
    assert line(kafka, "t-0 at 0").startswith("t-0 at 0 (not fetched by any client)")


def test_a_connection_that_a_fault_rule_closes_is_not_listed_with_the_closed_connections(kafka):
    kafka.faults.add(api="Fetch", disconnect="before")
    for frame in (frames.request_frame(request_for.fetch("t", 0), 12, 1, "client"), b"?"):
        with socket.create_connection((kafka.host, kafka.port), TIMEOUT_S) as client:
            client.sendall(frames.sized(frame))
            assert client.recv(1) == b""
    lines = report(kafka)
    assert "malformed request header" in lines[lines.index("Closed connections:") + 1]
    assert "a fault rule says so" not in "".join(lines)


def test_a_write_without_a_response_makes_no_earlier_record_one_of_this_test(kafka, monkeypatch):
    kafka.produce("t", ["old"])
    fetch(kafka, 0)
    begin_test(monkeypatch)
    with Clients(kafka) as clients:
        send(clients.producer(acks=0), "t", b"new")
        kafka.wait.offset("t", 2)
    assert line(kafka, "t: ") == "t: 2 records in all"
    assert "not fetched" not in "".join(report(kafka))


def test_the_records_of_a_restored_snapshot_are_not_called_unfetched(kafka):
    kafka.produce("t", ["old"])
    fetch(kafka, 0)
    kafka.restore(kafka.snapshot())
    kafka.produce("t", ["new"])
    assert line(kafka, "t-0 at 0") == "t-0 at 0: key null, value old"
    assert line(kafka, "t-0 at 1").startswith("t-0 at 1 (not fetched by any client)")


def test_a_dead_letter_shows_its_exception_and_counts_the_headers_that_are_left_out(kafka):
    headers = [(f"h{number}", b"x") for number in range(10)] + [("dlt-exception", b"Boom")]
    with Clients(kafka) as clients:
        send(clients.producer(), "t", b"null", headers=headers)
    text = line(kafka, "t-0 at 0")
    assert "value null (4 bytes), header dlt-exception=Boom, header h0=x" in text
    assert text.endswith("header h6=x, and 3 more headers")


def test_a_header_that_each_retry_has_repeated_is_shown_with_its_last_value(kafka):
    headers = [("exception", b"%d" % number) for number in range(10)] + [("attempts", b"10")]
    with Clients(kafka) as clients:
        send(clients.producer(), "t", b"a", headers=headers)
    text = line(kafka, "t-0 at 0")
    assert text.endswith("header exception=9, header attempts=10, and 3 more headers")


def test_a_fault_rule_that_an_earlier_test_has_left_is_called_so(kafka, monkeypatch):
    kafka.faults.add(api="Produce", topic="t", error="INVALID_RECORD")
    begin_test(monkeypatch)
    kafka.faults.add(api="Produce", topic="other", error="INVALID_RECORD")
    for topic in ("t", "other"):
        write(kafka, batch(b"a"), topic)
    assert line(kafka, "1 x Produce t").endswith("(fault rule 1, from before this test)")
    assert line(kafka, "1 x Produce other").endswith("(fault rule 2)")
    lines = report(kafka)
    at = lines.index("Fault rules from before this test that are still active:")
    assert lines[at + 1 : at + 3] == [
        "  1: faults add --api Produce --topic t --error INVALID_RECORD",
        "Topics:",
    ]


def test_only_the_brokers_that_a_test_has_used_report_and_keep_a_file(tmp_path, monkeypatch):
    monkeypatch.setenv("KBROKER_TEST_KEEP_DIR", str(tmp_path))
    with broker(["t:1"]) as idle, broker(["t:1"]) as used, Clients(idle) as clients:
        clients.consume("listener", "t")
        idle.wait.reading("listener")
        begin_test(monkeypatch)
        write(used, batch(b"a"))
        assert [title for title, _ in sections("test_it")] == [f"Kafka at {used.bootstrap}"]
        assert len(list(tmp_path.iterdir())) == 1
        begin_test(monkeypatch)  # one that reaches no broker
        assert len(list(sections("test_it"))) == 2


@pytest.mark.kafka(check=True, settings={"kbroker.strict": True})
def test_the_report_does_not_recommend_what_is_on(kafka, monkeypatch):
    kafka.produce("new", ["a"])
    assert report(kafka)[-1].startswith("  ")
    begin_test(monkeypatch)
    assert report(kafka)[-1] == "The checker's findings may also come from earlier tests."


@pytest.mark.slow
@pytest.mark.parametrize(
    "clock",
    [
        "contextlib.nullcontext()",
        "freezegun.freeze_time('2071-01-14')",
        "time_machine.travel('2071-01-14')",
    ],
)
def test_pytest_tells_the_report_when_the_test_began_whatever_its_clock_says(tmp_path, clock):
    output = Session(tmp_path, SHARING.format(clock=clock)).run()
    assert "t: 1 record in this test, and 2 from before it" in output
