"""Findings reach the user through the fixtures, pytest and the commands."""

import json
import logging
import subprocess
import sys

import pytest

from kbroker.testing import BrokerFailed, CheckFailed, ControlError, broker, cluster
from kbroker.testing.verdicts import verdicts
from tests.kbroker.harness.control.clients import TIMEOUT_S, Clients
from tests.kbroker.testing.inner import Session

STORE_TWICE = """
import os, subprocess, sys
from confluent_kafka import Producer

control = [sys.executable, "-m", "kbroker", "control"]
rule = "faults add --api Produce --disconnect after --count 1"
subprocess.run(control + rule.split(), check=True, stdout=subprocess.DEVNULL)
producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "log_level": 0})
producer.produce("orders", b"one")
producer.flush()
subprocess.run(control + ["findings"], check=True)
sys.exit(int(sys.argv[1]))
"""
TESTS = """
import pytest
from confluent_kafka import Producer

def write(kafka, loses_response=True):
    if loses_response:
        kafka.faults.add(api="Produce", disconnect="after", count=1)
    producer = Producer({"bootstrap.servers": kafka.bootstrap, "log_level": 0})
    producer.produce("orders", b"one")
    producer.flush()

pytestmark = pytest.mark.kafka(topics=["orders"])

def test_faulty(kafka):
    write(kafka)

def test_failing_anyway(kafka):
    write(kafka)
    assert not "its own reason"

def test_risky(kafka):
    write(kafka, False)

@pytest.mark.kafka(allow=["stored-twice"])
def test_allowed(kafka):
    write(kafka)

@pytest.mark.kafka(check=False)
def test_exempt(kafka):
    write(kafka)

@pytest.fixture
def writes_at_the_end(kafka):
    yield
    write(kafka)

def test_faulty_teardown(writes_at_the_end):
    pass
"""


def write(kafka, **fault):
    if fault:
        kafka.faults.add(api="Produce", count=1, **fault)
    producer = Clients(kafka).producer()
    producer.produce("orders", b"one")
    assert producer.flush(TIMEOUT_S) == 0


def rules(kafka, **options):
    return [each.rule for each in kafka.findings(**options) if each.level != "note"]


@pytest.mark.parametrize("start", [broker, cluster])
def test_a_block_with_errors_raises_the_report_even_after_a_reset(start):
    with pytest.raises(CheckFailed) as raised, start(topics=["orders"], check=True) as kafka:  # noqa: PT012
        write(kafka, disconnect="after")
        kafka.reset()
    assert str(raised.value).startswith(
        "kbroker found 1 error:\n  stored-twice: orders-0 has the same record at offsets 0 and 1."
    )
    assert "Provoked by: faults add --api Produce --disconnect after --count 1" in str(raised.value)


def test_a_block_that_fails_by_itself_gets_the_report_as_a_note():
    with pytest.raises(KeyError) as raised, broker(["orders"], check=True) as kafka:  # noqa: PT012
        write(kafka, error="REQUEST_TIMED_OUT", after=True)
        raise KeyError
    assert "again after REQUEST_TIMED_OUT" in raised.value.__notes__[0]


def test_warnings_are_logged_and_fail_nothing(caplog):
    with broker(["orders"], check=True) as kafka:
        write(kafka, error="INVALID_RECORD")
        assert (rules(kafka, running=True), rules(kafka)) == ([], ["write-abandoned"])
        kafka.reset()  # after which the record can no longer arrive
        write(kafka)
        assert rules(kafka, running=True) == ["write-abandoned"]
    (record,) = [each for each in caplog.records if each.levelno == logging.WARNING]
    assert "kbroker found 1 warning" in record.message


def test_each_test_on_a_shared_broker_fails_for_its_own_repeat_of_an_error():
    with broker(["orders"], check=True) as kafka:
        verdict = verdicts()[-1]
        for _ in range(2):
            write(kafka, disconnect="after")
            with pytest.raises(CheckFailed):
                verdict.judge()
            assert verdict.judge() == ""


@pytest.mark.kafka(topics=["orders"], check=True)
def test_a_write_is_not_abandoned_if_a_killed_node_may_have_seen_its_retry(kafka_cluster):
    write(kafka_cluster, error="INVALID_RECORD")
    assert rules(kafka_cluster) == ["write-abandoned"]
    kafka_cluster.kill(kafka_cluster.wait.leader("orders", 0))
    assert rules(kafka_cluster) == []


def test_a_killed_node_keeps_its_findings_and_the_report_names_the_gap():
    with pytest.raises(CheckFailed) as raised, cluster(topics=["orders"], check=True) as kafka:  # noqa: PT012
        leader = kafka.wait.leader("orders", 0)
        write(kafka, disconnect="after")
        kafka.kill(leader)
    assert "stored-twice" in str(raised.value)
    assert str(raised.value).split("\nNot checked: ")[1:] == [
        f"Some mistakes that span the loss or return of node {leader}."
    ]


@pytest.mark.kafka(topics=["orders"], check=True)
def test_a_retry_at_a_new_leader_is_found(kafka_cluster):
    write(kafka_cluster)
    with kafka_cluster.faults.add(api="Produce", hold=True, skip=1) as held:
        kafka_cluster.faults.add(api="Produce", disconnect="after", count=1)
        producer = Clients(kafka_cluster).producer()
        producer.produce("orders", b"two")
        kafka_cluster.wait.hits(held)
        kafka_cluster.move_leader("orders", 0)
    assert producer.flush(TIMEOUT_S) == 0
    assert [each.offsets for each in kafka_cluster.findings(clear=True)] == [[1, 2], []]


def test_findings_are_refused_while_the_checker_is_off(kafka):
    with pytest.raises(ControlError, match="The checker is off"):
        kafka.findings()


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ({"check": "yes"}, "not True or False"),
        ({"allow": "stored-twice"}, "not a list"),
        ({"allow": ["stored-twic"]}, "Did you mean stored-twice"),
        ({"chaos": True}, "not a seed"),
        ({"chaos": -1}, "at least 0"),
    ],
)
def test_a_wrong_argument_is_refused(arguments, reason):
    with pytest.raises(BrokerFailed, match=reason), broker(**arguments):
        pass


@pytest.mark.slow
def test_the_pytest_option_fails_each_faulty_test_once(tmp_path):
    with Session(tmp_path, TESTS).popen("--kafka-check", "--kafka-allow=topic=other", "-rA") as run:
        output = run.communicate(timeout=TIMEOUT_S)[0]
    outcomes = [
        (line.split()[0], line.split()[1].partition("::")[2])
        for line in output.splitlines()
        if line.startswith(("PASSED test", "FAILED test", "ERROR test"))
    ]
    assert sorted(outcomes) == [
        ("ERROR", "test_faulty_teardown"),
        ("FAILED", "test_failing_anyway"),
        ("FAILED", "test_faulty"),
        *(("PASSED", f"test_{name}") for name in ("allowed", "exempt", "faulty_teardown", "risky")),
    ], output
    assert "stored-twice" in output.partition("its own reason")[2].partition("kbroker's find")[0]
    assert "test_it.py::test_risky\nkbroker found 1 note:" in output.partition("'s findings")[2]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "own_status", "status"),
    [
        ("", 0, 65),
        ("--nodes 2", 0, 65),
        ("", 3, 3),
        ("--allow stored-twice:topic=orders --allow topic=other", 0, 0),
    ],
)
def test_run_has_a_status_of_its_own_if_only_the_check_fails(options, own_status, status):
    run = [sys.executable, "-m", "kbroker", "run", "--check", "--control=0", "--topic=orders"]
    done = subprocess.run(
        [*run, *options.split(), "--", sys.executable, "-c", STORE_TWICE, str(own_status)],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
    )
    result = json.loads(done.stdout)
    assert done.returncode == status
    assert result["report"] in done.stderr
    assert "Not checked" not in done.stderr
    assert (result["findings"][0]["rule"], result["allowed"]) == (
        ("stored-twice", 0) if status else ("risky-setting", 1)
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    ("option", "loaded"), [("--check", "['kbroker.harness.check']"), ("--seed=/dev/null", "[]")]
)
def test_the_checker_needs_no_extra_and_is_not_imported_when_off(option, loaded):
    program = (
        "import sys; from kbroker.cli import main\n"
        f"main(['run', '{option}', '--', 'true'])\n"
        "print([name for name in ('kbroker.harness.check', 'starlette') if name in sys.modules])"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert done.stdout.strip() == loaded, done.stderr


@pytest.mark.slow
def test_chaos_is_reported_by_run_and_on_a_block_that_fails():
    run = [sys.executable, "-m", "kbroker", "run", "--chaos", "7", "--", "true"]
    done = subprocess.run(run, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert (done.returncode, done.stderr) == (
        0,
        "kbroker's chaos with random seed 7 provoked 0 faults.\n",
    )
    with pytest.raises(CheckFailed) as raised, broker(["orders"], check=True, chaos=7) as kafka:  # noqa: PT012
        for _ in range(100):
            write(kafka)
            if rules(kafka, running=True):
                break
    report, _, chaos = str(raised.value).partition("kbroker's chaos with random seed 7 provoked")
    assert report.partition("Provoked by: ")[2].splitlines()[0] in chaos
