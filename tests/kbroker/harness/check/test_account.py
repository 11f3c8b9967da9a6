"""The report says what the checker saw, and what the application was put through."""

import subprocess
import sys
from contextlib import closing
from dataclasses import asdict
from typing import get_args, get_type_hints

import pytest
from confluent_kafka import Consumer

from kbroker.harness.check import incidents
from kbroker.harness.check.census import Seen
from kbroker.harness.check.events import (
    LOST,
    NO_OFFSET,
    Committed,
    Dropped,
    Evicted,
    Failed,
    Greeted,
    Origin,
    Resumed,
    Served,
    TransactionEnded,
)
from kbroker.harness.control import results
from kbroker.harness.control.operations.findings import report_text
from kbroker.harness.control.reports import account_text, incident_text
from kbroker.testing import broker
from tests.kbroker.harness.control.clients import TIMEOUT_S, Clients
from tests.kbroker.testing.inner import Session

from .story import ORDERS, OTHER, Story

NOTHING = "Warning: kbroker had nothing to check."
RUN = [sys.executable, "-m", "kbroker", "run", "--check", "--topic=orders"]
# It bills a record again whenever it gets it again.
BILLING = """
import os, subprocess, sys
from confluent_kafka import Consumer, KafkaException

subprocess.run([sys.executable, "-m", "kbroker", "produce", "orders"], input=b"secret\\n" * 5)
consumer = Consumer({
    "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "group.id": "billing",
    "auto.offset.reset": "earliest", "enable.auto.commit": False, "heartbeat.interval.ms": 100,
})
consumer.subscribe(["orders"])
bills = 0
for _ in range(2):
    bills += len(consumer.consume(5, 20))
    try:
        consumer.commit(asynchronous=False)
    except KafkaException:
        pass
consumer.close()
sys.exit(int(sys.argv[1]) if bills > 5 else 9)
"""
TESTS = """
import pytest
from confluent_kafka import Producer

@pytest.mark.kafka(topics=["orders"])
@pytest.mark.parametrize("count", [1, 2])
def test_writes(kafka, count):
    producer = Producer({"bootstrap.servers": kafka.bootstrap})
    for _ in range(count):
        producer.produce("orders", b"one")
    producer.flush()

def test_idle(kafka):
    pass

def test_elsewhere():
    pass
"""


@pytest.fixture
def story():
    return Story("")


def serve(story, first, last, **options):
    count = last + 1 - first
    story.tell(Served, ORDERS, first, 10, next_offset=last + 1, record_count=count, **options)


def told(story):
    return [incident_text(asdict(each)) for each in story.outcome().incidents]


def test_a_report_without_records_or_commits_warns_that_nothing_was_checked(story):
    story.tell(Evicted, "g", client="", connection="")
    assert report_text(story.outcome()).startswith(f"{NOTHING} It saw no client,")
    story.tell(Greeted)
    (line,) = report_text(story.outcome()).splitlines()
    assert line.startswith(f"{NOTHING} It saw 1 client, but no records or commits,")


def test_the_counts_have_each_transaction_once_and_outlast_a_clear(story):
    story.tell(TransactionEnded, "t", False)  # an InitProducerId
    story.write("refused", failure=LOST)
    for offset in (0, 3):
        story.write("a b", offset, transactional_id="t")
        story.commit(1, transactional_id="t")
        for _ in range(2):  # a retry
            story.tell(TransactionEnded, "t", True)
    serve(story, 0, 2, client="other")
    story.checker.clear()
    assert story.outcome().seen == Seen(2, 5, 3, 2, 2)


@pytest.mark.parametrize(
    ("events", "cause"),
    [
        ([(Evicted, "g"), (Failed, "OffsetCommit", "UNKNOWN_MEMBER_ID", "g")], "an eviction"),
        ([(Dropped, "g", "m 1")], "an eviction"),
        ([(Failed, "OffsetCommit", LOST, "g")], "a failed commit"),
        ([(Evicted, "other")], "a rebalance or a restart"),
    ],
)
def test_records_that_come_again_are_named_with_their_cause(story, events, cause):
    story.tell(Resumed, "g", ORDERS, NO_OFFSET)
    serve(story, 0, 8)
    for each in events:
        story.tell(*each)
    story.tell(Resumed, "g", ORDERS, 5)
    serve(story, 5, 6, connection="b")
    serve(story, 7, 9, connection="b")
    assert told(story)[0] == f"group g got offsets 5 to 8 of orders-0 again after {cause}"


@pytest.mark.parametrize("group", ["other", None])
def test_records_sent_to_another_reader_with_the_same_client_id_are_no_redelivery(story, group):
    story.tell(Resumed, "g", ORDERS, NO_OFFSET)
    serve(story, 0, 9)
    story.tell(Evicted, "g")
    if group:
        story.tell(Resumed, group, ORDERS, NO_OFFSET)
    serve(story, 0, 9, connection="b")
    assert told(story) == ["group g had a member evicted"]


def test_a_commit_of_two_partitions_counts_once(story):
    for place in (ORDERS, OTHER):
        story.checker.feed(Committed(Origin(1.0, "app", connection="a"), "g", "m", place, 1))
    assert story.outcome().seen.commits == 1


def test_records_read_again_after_the_next_commit_are_not_blamed_on_an_eviction(story):
    story.tell(Evicted, "g")
    story.tell(Resumed, "g", ORDERS, 0)
    serve(story, 0, 9)
    story.commit(10)
    serve(story, 0, 9)
    assert told(story) == ["group g had a member evicted"]


def test_records_read_again_after_a_seek_are_not_listed_as_trouble(story):
    story.tell(Resumed, "g", ORDERS, 0)
    for _ in range(2):
        serve(story, 0, 9)
    assert told(story) == []


def test_failed_requests_are_told_once_with_a_count_until_a_reset(story):
    serve(story, 0, 0, faults=("a rule",))
    story.tell(Failed, "EndTxn", LOST)
    story.write("secret", failure="NOT_ENOUGH_REPLICAS", place=OTHER)
    for offset in (3, 7):
        story.write("secret secret", offset, LOST, client="a\nb")
    assert told(story) == [
        r'client "a\nb" got a lost response for a write that was stored, at offsets 3 to 4 of '
        "orders-0 (2 times in all)",
        'client "app" got NOT_ENOUGH_REPLICAS for a write to orders-1 that was not stored',
        'client "app" got a lost response for EndTxn',
        'client "app" got only offset 0 of orders-0 in one fetch, although there were more',
    ]
    story.checker.forget_incidents()
    assert told(story) == []


def test_the_account_is_bounded_and_one_kind_does_not_hide_another(story):
    for number in range(incidents.INCIDENTS_MAX + 1):
        story.write("a", failure=LOST, client=f"{number} {'x' * 1000}")
    story.tell(Evicted, "g")
    lines = account_text([asdict(each) for each in story.outcome().incidents]).splitlines()
    assert lines[8:10] == ["  group g had a member evicted", "  and 93 more"]
    assert (len(lines), max(map(len, lines)) < 200) == (11, True)


def test_the_public_incident_type_has_each_kind_and_field_of_the_internal_one():
    hints = get_type_hints(results.Incident)
    assert get_args(hints["kind"]) == incidents.KINDS
    assert list(hints) == list(asdict(incidents.Incident(kind="evicted")))


def test_the_operation_returns_the_incidents_under_the_name_that_the_libraries_read():
    with broker(check=True) as kafka:
        result = kafka._remote.call("findings", {})
    assert result["incidents"] == []
    assert list(result) == list(get_type_hints(results.Findings))


@pytest.mark.slow
@pytest.mark.parametrize("options", [[], ["--nodes=2"]])
def test_kbrokers_own_commands_are_not_counted_as_clients(options):
    produce = [sys.executable, "-m", "kbroker", "produce", "orders"]
    command = [*RUN, *options, "--", *produce]
    done = subprocess.run(command, input="a\n", capture_output=True, text=True, timeout=TIMEOUT_S)
    assert (done.returncode, f"{NOTHING} It saw no client," in done.stderr) == (0, True), done


@pytest.mark.slow
@pytest.mark.parametrize("status", [0, 1])
def test_only_a_command_that_fails_under_chaos_gets_the_account(status):
    command = [*RUN, "--chaos=7", "--", sys.executable, "-c", BILLING, str(status)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert done.returncode == status, done.stderr
    assert "The checker saw 1 client, 0 records produced and 10 fetched" in done.stderr
    again = "group billing got offsets 0 to 4 of orders-0 again after an eviction"
    assert [each in done.stderr for each in (again, "still have a bug")] == [bool(status)] * 2
    assert "secret" not in done.stderr


def test_a_block_that_fails_without_a_finding_gets_the_counts_and_the_account():
    with pytest.raises(KeyError) as raised, broker({"orders": 2}, check=True) as kafka:  # noqa: PT012
        for partition in range(2):
            records = [{"transaction": "commit", "records": ["a", "b"]}]
            kafka.produce("orders", records, partition=partition)
        kafka.faults.add(api="JoinGroup", error="NOT_COORDINATOR", count=1)
        config = Clients(kafka).consumer_config("g", enable_auto_commit=False)
        with closing(Consumer(config)) as consumer:
            consumer.subscribe(["orders"])
            assert len(consumer.consume(4, TIMEOUT_S)) == 4
            consumer.commit(asynchronous=False)
        raise KeyError
    assert raised.value.__notes__[0].splitlines()[:4] == [
        "kbroker found no mistakes.",
        "The checker saw 1 client, 0 records produced and 4 fetched, 1 commit and 0 transactions.",
        "The application was put through this:",
        "  group g got NOT_COORDINATOR for JoinGroup",
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("selection", "texts"),
    [
        ("elsewhere", [f"{NOTHING} No test ran"]),
        (
            "writes or idle",
            [
                "test_writes[1] and 1 more\nkbroker found 1 note",
                f"test_idle\n{NOTHING}",
                "on 3 checked brokers:\nThe checker saw 2 clients, 3 records produced",
            ],
        ),
    ],
)
def test_the_summary_of_pytest_says_what_was_checked(tmp_path, selection, texts):
    with Session(tmp_path, TESTS).popen("--kafka-check", "-k", selection) as run:
        output = run.communicate(timeout=TIMEOUT_S)[0]
    assert (run.returncode, [each for each in texts if each not in output]) == (0, []), output


@pytest.mark.slow
def test_our_own_tests_end_with_findings_only_if_the_run_asks_for_a_check(tmp_path):
    source = "import pytest\n@pytest.mark.kafka(check=True)\ndef test_idle(kafka): pass"
    session, plugins = Session(tmp_path, source), ["tests.conftest"]
    output = session.run(plugins=plugins)
    assert "1 passed" in output
    assert "kbroker's findings" not in output
    assert f"test_idle\n{NOTHING}" in session.run("--kafka-check", plugins=plugins)


@pytest.mark.slow
def test_pytest_warns_if_the_variable_asks_for_a_check_and_no_test_has_a_broker(
    tmp_path, monkeypatch
):
    monkeypatch.setenv("KBROKER_TEST_CHECK", "true")
    assert f"{NOTHING} No test ran" in Session(tmp_path, TESTS).run("-k", "elsewhere")
