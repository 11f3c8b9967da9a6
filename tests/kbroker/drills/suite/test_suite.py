"""Drills of a test suite: its process, its time limit, and the brokers that take part."""

import json
import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest
import trio

from kbroker.client.errors import Disconnected
from kbroker.common.inputs import TopicArgument, UserError
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import comes_to
from kbroker.drills.options import Options
from kbroker.drills.sandbox import open_sandbox
from kbroker.drills.suite import command
from kbroker.drills.suite import runs as suite
from kbroker.drills.suite.command import OUTPUT_BYTES_MAX, run_command
from kbroker.drills.suite.drilling import DrillAccount
from kbroker.drills.suite.plans import BASELINE, DRILLS
from kbroker.drills.suite.runs import (
    Suite,
    cancel_after,
    drilled_sandbox,
    last_accounts,
    time_limit_s,
)
from kbroker.harness.control.seed import Seed
from kbroker.harness.control.triggers.steps import Trigger
from kbroker.testing import BrokerFailed, InvalidArgument, Kafka, broker, drill
from kbroker.testing.plans import make_plan
from kbroker.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tests.kbroker.harness.control.clients import Clients, ask, send
from tests.kit.processes import printing, processes_with, python
from tests.kit.signals import needs_posix
from tests.kit.trio_waiting import until_async

OPTIONS = Options(command=["true"])
USERS_SUITE = Path(__file__).with_name("users_suite.py")
PYTEST = [sys.executable, "-m", "pytest", "-q", "-c", os.devnull, "-p", "no:cacheprovider"]
PRODUCER = """
import os
from confluent_kafka import Producer
producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "log_level": 0})
producer.produce("orders", b"tea")
assert producer.flush(60) == 0
"""


def shell(script):
    return ["sh", "-c", script]


def outcomes(report):
    return {each.name: each.result for each in report.drills}


@pytest.fixture
def in_drill(monkeypatch, tmp_path):
    """Give this process the variables of a suite under lost-response, and read the accounts."""
    monkeypatch.setenv("KBROKER_TEST_DRILL", "lost-response")
    monkeypatch.setenv("KBROKER_TEST_DRILL_DIR", str(tmp_path))
    return lambda: suite.read_accounts(str(tmp_path))


@pytest.mark.parametrize(
    ("timeout_s", "baseline_s", "hits", "expected"),
    [
        (None, None, 0, float("inf")),
        (None, 100, 0, 560),
        (None, 100, 3, 590),
        (None, 100, 10**6, 10_560),
        (7, None, 0, 7),
        (7, 100, 3, 7),
    ],
)
def test_the_time_limit_grows_with_the_baseline_run_and_the_hits(
    timeout_s, baseline_s, hits, expected
):
    assert time_limit_s(replace(OPTIONS, timeout_s=timeout_s), baseline_s, hits) == expected


async def test_a_time_limit_that_grows_during_a_run_counts_from_the_runs_start(autojump_clock):
    limits, scope = iter([10, 25, 25]), trio.CancelScope()
    await cancel_after(lambda: next(limits), scope)
    assert (trio.current_time(), scope.cancel_called) == (25, True)


async def test_the_last_account_of_a_broker_is_awaited_only_while_it_lives(
    autojump_clock, tmp_path
):
    def write(pid, is_final):
        fields = {"pid": pid, "is_final": is_final, "unchecked": []}
        account = dict.fromkeys(DrillAccount.__required_keys__) | fields
        (tmp_path / "a.json").write_text(json.dumps(account), "utf-8")

    async def waited():
        began = trio.current_time()
        (account,) = await last_accounts(str(tmp_path))
        return round(trio.current_time() - began), len(account["unchecked"])

    async def finish():
        await trio.sleep(3)
        write(os.getpid(), True)

    (tmp_path / "b.json.new").write_text("{half")
    write(2**22 + 1, False)  # above the highest pid
    assert await waited() == (0, 1)
    write(os.getpid(), False)
    assert await waited() == (10, 1)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(finish)
        assert await waited() == (3, 0)


async def test_a_command_gives_its_status_and_the_end_of_both_streams():
    output = bytearray()
    script = "os.write(1, bytes(99999) + os.read(0, 1) + os.environ['A'].encode())\n"
    script += "os.write(2, b'b'); sys.exit(3)"
    assert await run_command(python(script), os.environ | {"A": "a"}, output) == 3
    assert (len(output), output[-3:]) == (OUTPUT_BYTES_MAX, b"\0ab")


async def test_a_command_that_does_not_exist_is_the_users_error():
    with pytest.raises(UserError, match="Cannot run /no/such: No such file"):
        await run_command(["/no/such"], {}, bytearray())


@pytest.mark.parametrize(
    ("script", "last_words"),
    [("trap 'echo bye; exit' TERM", b"bye\n"), ("trap '' TERM", b"")],
)
@needs_posix("sh and SIGTERM")
async def test_a_cancelled_command_gets_sigterm_and_then_its_group_sigkill(
    monkeypatch, tmp_path, script, last_words
):
    if not last_words:
        monkeypatch.setattr(command, "GRACE_S", 0.01)
    output, environment = bytearray(), os.environ | {"MARK": str(tmp_path)}
    words = shell(f"{script}; sh -c 'echo up; exec sleep 300' & wait")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(run_command, words, environment, output)
        await until_async(lambda: output)
        nursery.cancel_scope.cancel()
    assert output == b"up\n" + last_words
    comes_to(lambda: processes_with(f"MARK={tmp_path}"), [])


async def test_a_background_process_is_ended_when_the_suites_command_exits(tmp_path):
    environment = os.environ | {"MARK": str(tmp_path)}
    words = python(f"import subprocess; subprocess.Popen({python('import time; time.sleep(300)')})")
    assert await run_command(words, environment, bytearray()) == 0
    comes_to(lambda: processes_with(f"MARK={tmp_path}"), [])


async def test_each_sandbox_has_fresh_data_and_the_users_settings_over_the_drills(tmp_path):
    settings = {"log.dirs": str(tmp_path), "kbroker.check": "false", "kbroker.strict": "false"}
    async with open_sandbox(
        replace(OPTIONS, settings=settings), DRILLS["cold-start"].settings
    ) as sandbox:
        assert (sandbox.hub.modes.check, sandbox.hub.modes.is_strict) == (True, False)
        assert sandbox.environment["KAFKA_BOOTSTRAP_SERVERS"].startswith("127.0.0.1:")
    assert list(tmp_path.iterdir()) == []


async def test_a_suite_gets_the_drill_and_its_settings_as_variables():
    script = "os.chdir(os.environ['KBROKER_TEST_DRILL_DIR']); print(os.getcwd())"
    words = printing("KBROKER_TEST_DRILL", "KBROKER_TEST_STRICT", then=script)
    result = await Suite(Options(command=words)).run(DRILLS["cold-start"])
    variables, directory = result.output.splitlines()
    assert (variables, result.result) == ("cold-start true", "not reached")
    assert not await trio.Path(directory).exists()


@pytest.mark.parametrize(
    ("script", "reason"),
    [
        ("exit 3", "the tests failed with status 3"),
        ("kill -9 $$", "the tests failed with signal 9"),
    ],
)
@needs_posix("sh")
def test_a_failed_baseline_run_is_the_only_run(script, reason):
    (baseline,) = drill(shell(script)).drills
    assert (baseline.name, baseline.result, baseline.reason) == ("baseline", "failed", reason)


def test_a_run_that_hangs_is_stopped_and_fails():
    (baseline,) = drill(python("import time; time.sleep(300)"), timeout=0.05).drills
    assert (baseline.result, [each.rule for each in baseline.findings]) == ("failed", ["stuck"])


@needs_posix("sh")
def test_the_limit_of_a_drill_comes_from_the_baseline_run(monkeypatch):
    monkeypatch.setattr(suite, "LIMIT_SLACK_S", 0)
    monkeypatch.setattr(suite, "LIMIT_FACTOR", 1)
    script = f'[ $KBROKER_TEST_DRILL = baseline ] || sleep 300; exec {sys.executable} -c "$0"'
    report = drill([*shell(script), PRODUCER], only=["lost-response"])
    assert [each.rule for each in report.drills[1].findings] == ["stuck"]


def test_the_function_refuses_wrong_arguments():
    with pytest.raises(InvalidArgument, match="command='true' is not a list"):
        drill("true")
    with pytest.raises(InvalidArgument, match="Unknown drill"):
        drill(["true"], skip=["x"])
    with pytest.raises(InvalidArgument, match="The baseline run cannot be skipped"):
        drill(["true"], skip=["baseline"])
    with pytest.raises(BrokerFailed, match="Cannot run /no/such"):
        drill(["/no/such"])
    with pytest.raises(BrokerFailed, match="The seed"):
        drill(["true"], seed="/no/such")


def test_the_function_passes_on_all_its_arguments(options_of_drill, tmp_path):
    (seed := tmp_path / "seed").write_text('{"topic": "s", "value": "v"}')
    same = {"only": ["a"], "skip": ["b"], "setup": "c", "results": "d", "identify": ["e"]}
    same |= {"expect": "exactly-once", "signal_command": "{signal}", "nodes": 3, "port": 7000}
    renamed = {"timeout": 5, "service": True, "ordered": True, "patience": 6}
    of_broker = {"topics": {"t": 2}, "settings": {"k": 1}, "release": "4.3", "chaos": 7}
    got = options_of_drill(
        [Path("x")], **same, **renamed, **of_broker, seed=seed, allow=["stored-twice"]
    )

    assert {name: getattr(got, name) for name in same} == same
    assert (got.timeout_s, got.is_service, got.is_ordered, got.patience_s) == (5, True, True, 6)
    assert (got.command, [each.name for each in got.seed.topics]) == (["x"], ["t", "s"])
    assert " ".join(got.repeat) == (
        "kbroker drill --timeout 5 --service --setup c --results d --expect exactly-once --ordered "
        "--identify e --signal-command {signal} --patience 6 --nodes 3 --topic t:2 --set k=1 "
        "--set kbroker.release=4.3 --set kbroker.check.allow=stored-twice --set kbroker.chaos=7 "
        f"--port 7000 --seed {seed}"
    )
    assert options_of_drill(["x"], jobs=2).jobs == 2


@needs_posix("sh")
def test_the_function_gives_the_suite_a_secure_broker_with_a_registry():
    script = 'test -f "$KBROKER_SECURE_DIR/admin.properties" && echo "$SCHEMA_REGISTRY_URL"'
    (baseline,) = drill(shell(script), secure=True, registry=True, only=["baseline"]).drills
    assert baseline.output.startswith("http://registry:")


@pytest.mark.parametrize(
    ("arguments", "takes_part"),
    [
        ({}, True),
        ({"check": True}, True),
        ({"check": False}, False),
        ({"settings": {"kbroker.check": False}}, False),
    ],
)
def test_a_test_that_is_exempt_from_the_checker_is_exempt_from_drills(
    in_drill, arguments, takes_part
):
    keys = make_plan(**arguments).settings
    assert ["kbroker.drill" in keys, "kbroker.drill.dir" in keys] == [takes_part] * 2


@pytest.mark.slow
def test_a_broker_outside_a_drill_imports_nothing_of_drills():
    script = """
import sys, kbroker.pytest_plugin, kbroker.testing
with kbroker.testing.broker(in_process=True):
    print([name for name in sys.modules if "drill" in name])
print(kbroker.testing.DrillReport.__name__, hasattr(kbroker.testing, "drilled"))
"""
    assert subprocess.check_output([sys.executable, "-c", script]) == b"[]\nDrillReport False\n"


def test_a_tests_own_broker_is_hit_anew_after_a_reset_and_reports_without_failing(in_drill):
    # Not with librdkafka: after losing its only connection, it sometimes sends a third copy.
    def write_and_retry(value):
        data = [PartitionProduceData(index=0, records=batch(value))]
        topics = [TopicProduceData(name="t", partition_data=data)]
        request = ProduceRequest(acks=-1, timeout_ms=60_000, topic_data=topics)
        with pytest.raises(Disconnected):
            ask(kafka, request, client_id="app")
        ask(kafka, request, client_id="app")

    with broker(topics=["t"]) as kafka:
        write_and_retry(b"a")
        kafka.reset()
        write_and_retry(b"b")
        assert [each.value for each in kafka.records("t")] == [b"b", b"b"]
        kafka.reset()
    (account,) = in_drill()
    assert (account["hits"], account["is_reached"], account["is_final"]) == (2, True, True)
    assert [each["count"] for each in account["findings"] if each["rule"] == "stored-twice"] == [2]
    assert "got a lost response" in account["faults"][0]
    assert {each[1] for each in account["moments"]} == {"fault", "write"}


async def test_the_hub_gets_the_connection_partition_and_batches_of_a_write():
    def write():
        kafka = Kafka(*sandbox.environment["KAFKA_BOOTSTRAP_SERVERS"].split(":"))
        producer = Clients(kafka).producer(enable_idempotence=True)
        assert [send(producer, "t", b"v", partition=1) for _ in range(2)] == [None, None]

    seen = []
    watching = replace(BASELINE, triggers=(Trigger(apis=("Produce",), when=seen.append),))
    options = replace(OPTIONS, seed=Seed([TopicArgument("t", 2, {})]))
    async with drilled_sandbox(options, watching) as (sandbox, _):
        for _ in range(2):
            await trio.to_thread.run_sync(write)
    first, second, other, _ = seen
    assert first.connection == second.connection != other.connection
    assert (first.node, first.partition, first.version > 2) == (1, 1, True)
    assert [each.batches[0][1:] for each in (second, other)] == [(1, 0, 0, 1), (1, 1, 0, 0)]


def test_a_broker_in_a_drill_saves_an_account_and_has_its_rule_again_after_a_reset(
    in_drill, monkeypatch
):
    monkeypatch.setenv("KBROKER_TEST_DRILL", "short-fetch")
    with broker() as kafka:
        assert [each["is_final"] for each in in_drill()] == [False]
        (rule,) = kafka._remote.call("faults.list", {})["rules"]
        assert (rule["api"], rule["max_bytes"]) == ("Fetch", 1)
        kafka.reset()
        assert len(kafka._remote.call("faults.list", {})["rules"]) == 1


@pytest.mark.slow
def test_brokers_that_the_tests_never_stop_still_save_a_final_account(in_drill):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-m", "kbroker", "host"], text=True, **pipes) as host:
        host.stdout.readline()
        print('{"id": 1, "method": "start", "params": {}}', file=host.stdin, flush=True)
        assert "result" in json.loads(host.stdout.readline())
    assert [each["is_final"] for each in in_drill()] == [True]


@pytest.mark.slow
@pytest.mark.parametrize(("allow", "expected"), [([], "failed"), (["stored-twice"], "ok")])
def test_an_error_of_the_checker_fails_a_drill_unless_it_is_allowed(allow, expected):
    report = drill([sys.executable, "-c", PRODUCER], only=["lost-response", "aborted"], allow=allow)
    assert outcomes(report) == {
        "baseline": "ok",
        "lost-response": expected,
        "aborted": "not reached",
    }


def users_tests(test=""):
    return [*PYTEST, "--noconftest", f"{USERS_SUITE}{test}"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "test", "name"),
    [
        pytest.param("bills twice", "consume", "eviction", marks=pytest.mark.slow),
        pytest.param("latest", "consume", "early-eviction", marks=pytest.mark.full),
        pytest.param("gives up", "produce", "short-outage", marks=pytest.mark.full),
        pytest.param("not idempotent", "produce", "lost-response", marks=pytest.mark.full),
        pytest.param("drops the aborted", "transact", "aborted", marks=pytest.mark.full),
        pytest.param("drops the aborted", "transact", "fenced", marks=pytest.mark.full),
    ],
)
def test_a_drill_exposes_a_bug_in_a_suite_that_uses_the_fixture(monkeypatch, bug, test, name):
    monkeypatch.setenv("BUG", bug)
    report = drill(users_tests(f"::test_{test}"), only=[name])
    assert outcomes(report) == {"baseline": "ok", name: "failed"}
    assert "did not happen" not in report.drills[1].reason


@pytest.mark.full
def test_a_correct_suite_survives_every_drill_on_one_broker():
    report = drill(users_tests(), jobs=3)
    others = {name: result for name, result in outcomes(report).items() if result != "ok"}
    assert others == dict.fromkeys(["moved-leader", "lost-node"], "not reached")


@pytest.mark.full
def test_a_correct_suite_survives_the_drills_of_the_cluster_fixture(monkeypatch):
    monkeypatch.setenv("FIXTURE", "kafka_cluster")
    report = drill(users_tests(), only=["moved-leader", "lost-node"])
    assert set(outcomes(report).values()) == {"ok"}, report


@pytest.mark.full
def test_a_correct_producer_passes_the_lost_node_drill_on_three_nodes():
    script = PRODUCER.replace('"log_level"', '"enable.idempotence": True, "log_level"')
    report = drill([sys.executable, "-c", script], nodes=3, topics=["orders"], only=["lost-node"])
    assert outcomes(report) == {"baseline": "ok", "lost-node": "ok"}
