"""A bug that a broker survives is reported as kbroker's: by operations, fixtures and commands."""

import socket
import subprocess
import sys

import pytest

from kbroker import testing
from kbroker.drills.example import SERVICE, SYSTEM, write_example
from tests.kit.planted_bugs import LOAD, NAMED, REPLAY, RETENTION, plant

pytestmark = pytest.mark.filterwarnings("error")

ADVANCE = """
def test_retention(kafka):
    kafka.produce("orders", ["tea"])
    kafka.clock.advance(3600)
"""
ENDED_NODES = """
import pytest
from kbroker.testing import ControlError

@pytest.mark.parametrize("in_process, end", [(False, "kill"), (True, "stop")])
def test_retention(request, in_process, end):
    request.applymarker(pytest.mark.kafka(nodes=1, in_process=in_process, topics=["orders"]))
    cluster = request.getfixturevalue("kafka_cluster")
    with pytest.raises(ControlError, match="RuntimeError: planted"):
        cluster.clock.advance(3600)
    getattr(cluster.nodes[0], end)()
"""
OFTEN = {"log.initial.task.delay.ms": 0, "log.retention.check.interval.ms": 10}
BACKGROUND = f"""
import pytest, time

@pytest.mark.kafka(topics=["orders"], settings={OFTEN})
def test_anything(kafka):
    for _ in range(20):
        kafka.status()
        time.sleep(0.01)
"""


def python(folder, *words):
    done = subprocess.run(
        [sys.executable, "-m", *words], cwd=folder, capture_output=True, text=True, timeout=200
    )
    return done.returncode, done.stdout + done.stderr


def fail(*arguments):
    raise RuntimeError("planted")


def test_a_failed_operation_raises_and_only_its_own_broker_warns_even_after_a_reset(monkeypatch):
    monkeypatch.setattr(".".join(RETENTION), fail)
    with (  # noqa: PT031 (the end of the block warns)
        testing.broker(in_process=True),
        pytest.warns(UserWarning, match=NAMED) as caught,
        testing.broker(topics={"orders": 3}, in_process=True) as kafka,
    ):
        for _ in range(2):
            with pytest.raises(testing.ControlError, match=f"retention of orders-0 {NAMED}"):
                kafka.clock.advance(3600)
        kafka.reset()
    assert [(e.category, str(e.message).count(NAMED)) for e in caught] == [
        (testing.BrokerWarning, 1)
    ]


def test_a_broker_that_cannot_be_asked_for_its_failures_causes_a_warning():
    kafka = testing.broker(in_process=True).start()
    kafka._remote.close()
    with pytest.warns(testing.BrokerWarning, match="Could not check whether kbroker"):
        kafka.stop()


def test_a_cluster_that_its_test_tears_down_warns_then_and_only_of_its_failures(monkeypatch):
    monkeypatch.setattr(".".join(RETENTION), fail)
    with testing.cluster(1, topics=["orders"], in_process=True) as cluster:
        with pytest.raises(testing.ControlError):
            cluster.clock.advance(3600)
        with pytest.raises(testing.BrokerWarning, match=NAMED):
            cluster.end()
        assert not cluster.nodes[0].is_running


def test_malformed_requests_and_disconnects_cause_no_warning():
    truncated_metadata = b"\0\0\0\x0e\0\3\0\1\0\0\0\1\0\0\0\0\0\x09"
    with testing.broker(check=True) as kafka:
        for sent in (b"GET / HTTP/1.1\r\n\r\n", b"\0\0\0\1x", b"\0\0\1\0x", truncated_metadata):
            with socket.create_connection((kafka.host, kafka.port), timeout=30) as client:
                client.sendall(sent)
                client.shutdown(socket.SHUT_WR)
                assert client.recv(1) == b""


@pytest.mark.slow
def test_pytest_fails_a_failed_operation_and_warns_of_jobs_and_ended_nodes(tmp_path, monkeypatch):
    plant(RETENTION, tmp_path, monkeypatch)
    for name, text in {"advance": ADVANCE, "ended": ENDED_NODES, "job": BACKGROUND}.items():
        (tmp_path / f"test_{name}.py").write_text(text)

    _, output = python(tmp_path, "pytest", "--log-level=CRITICAL")

    assert "1 failed, 3 passed, 4 warnings" in output, output
    assert "FAILED test_advance.py" in output
    assert NAMED in output.partition("BrokerWarning: kbroker failed")[2]


@pytest.mark.slow
@pytest.mark.parametrize("options", ["", "--check", "--nodes 2", "--nodes 2 --check"])
def test_run_names_the_exception_once_and_fails(tmp_path, monkeypatch, options):
    plant(RETENTION, tmp_path, monkeypatch)
    words = [f"--set={key}={value}" for key, value in OFTEN.items()]
    words += ["--topic=orders:2", "--log-level=OFF", *options.split()]
    command = [sys.executable, "-m", "kbroker", "topics", "list"]

    status, output = python(tmp_path, "kbroker", "run", *words, "--", *command)

    assert (status, output.count("kbroker failed"), output.count(NAMED)) == (70, 1, 1)


def check_nobody_is_blamed(status, output):
    assert status == 1, output
    assert NAMED in output.partition("without a verdict, because kbroker failed")[2]
    assert "fix" not in output.lower()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("example", "bug", "options"),
    [
        (SERVICE, REPLAY, ["--only=rolling-restart"]),  # an empty log is not replayed
        (SYSTEM, LOAD, ["--only=crash-after-commit"]),
    ],
)
def test_a_drill_blames_no_service_if_a_coordinator_cannot_load(
    tmp_path, monkeypatch, example, bug, options
):
    write_example(tmp_path, example)
    toml = tmp_path / "drill.toml"
    toml.write_text(toml.read_text().replace('"python3"', f"'{sys.executable}'"))
    plant(bug, tmp_path, monkeypatch)
    words = ["--options=drill.toml", *options]

    check_nobody_is_blamed(*python(tmp_path, "kbroker", "drill", *words))


@pytest.mark.slow
def test_a_drill_blames_no_test_whose_own_broker_has_failed(tmp_path, monkeypatch):
    plant(RETENTION, tmp_path, monkeypatch)
    (tmp_path / "test_advance.py").write_text(ADVANCE)
    command = [sys.executable, "-m", "pytest"]

    check_nobody_is_blamed(*python(tmp_path, "kbroker", "drill", "--", *command))
