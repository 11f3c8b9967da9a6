"""Brokers that start ahead of their test, and exit after it."""

import logging
import os
import signal

import pytest
from confluent_kafka.admin import AdminClient

from kbroker.compat.kit.waiting import TIMEOUT_S, comes_to, read_until
from kbroker.system.processes import SIGKILL, send_signal
from kbroker.testing.plans import make_plan
from kbroker.testing.process import Processes, surroundings
from kbroker.testing.spares import Spares
from tests.kit.signals import IS_WINDOWS, needs_posix

from .inner import Session, brokers_of


@pytest.fixture
def spares(temporary):
    made = Spares()
    yield made
    made.discard()
    comes_to(lambda: (brokers_of(os.getpid()), list(temporary.iterdir())), ([], []))


def prepared(spares, plan, count=1):
    """Prepare a spare, and return its processes."""
    spares.prepare(plan, surroundings())
    return read_until(lambda: brokers_of(os.getpid()), lambda pids: len(pids) == count)


@pytest.mark.parametrize(("nodes", "count"), [(None, 1), (2, 3)])
def test_a_prestarted_broker_has_only_its_tests_topics_and_the_current_seed_file(
    spares, tmp_path, nodes, count
):
    seed = tmp_path / "seed.jsonl"
    plan = make_plan(nodes, ["orders"], seed=seed)
    pids = prepared(spares, plan, count)
    seed.write_text('{"topic": "orders", "value": "late"}\n')
    with spares.run(plan) as kafka:
        assert brokers_of(os.getpid()) == pids
        assert kafka.requests() == []
        assert [each.value for each in kafka.records("orders")] == [b"late"]
        admin = AdminClient({"bootstrap.servers": kafka.bootstrap})
        assert list(admin.list_topics(timeout=TIMEOUT_S).topics) == ["orders"]


def test_a_prestarted_broker_uses_the_working_directory_and_logging_of_its_test(
    spares, tmp_path, monkeypatch, caplog
):
    plan = make_plan(settings={"num.io.threads": 2})
    (pid,) = prepared(spares, plan)
    monkeypatch.chdir(tmp_path)
    caplog.set_level(logging.INFO)
    with spares.run(plan):
        assert brokers_of(os.getpid()) == [pid]
        assert "num.io.threads" in caplog.text
        if not IS_WINDOWS and os.path.exists("/proc/self/cwd"):
            assert os.readlink(f"/proc/{pid}/cwd") == str(tmp_path)


@pytest.mark.parametrize("change", ["settings", "TMPDIR"])
def test_a_prestarted_broker_with_other_settings_or_tmpdir_is_replaced(
    spares, tmp_path, monkeypatch, change
):
    (pid,) = prepared(spares, plan := make_plan())
    if change == "TMPDIR":
        monkeypatch.setenv("TMPDIR", str(tmp_path))
    else:
        plan = make_plan(settings={"num.partitions": 2})
    with spares.run(plan):
        read_until(lambda: brokers_of(os.getpid()), lambda pids: pids and pid not in pids)


@pytest.mark.parametrize(("nodes", "count"), [(None, 1), (1, 2)])
@pytest.mark.parametrize(
    "number", [SIGKILL, pytest.param(signal.SIGTERM, marks=needs_posix("SIGTERM"))]
)
def test_a_prestarted_broker_that_was_killed_before_its_test_is_replaced(
    spares, caplog, nodes, count, number
):
    pid = max(prepared(spares, plan := make_plan(nodes), count))
    send_signal(pid, number)
    read_until(lambda: brokers_of(os.getpid()), lambda pids: pid not in pids)
    with spares.run(plan) as kafka:
        assert kafka.groups() == {}
    assert "replacing the broker" in caplog.text


def test_only_a_cluster_can_be_prestarted_with_other_topics_than_its_test_has():
    # A single broker creates its topics as it starts; a cluster gets them afterwards.
    assert not make_plan(None, ["orders"]).starts_like(make_plan(None, ["payments"]))
    assert make_plan(3, ["orders"]).starts_like(make_plan(3, ["payments"]))
    assert not make_plan(3).starts_like(make_plan(2))
    assert make_plan(seed="one.jsonl").starts_like(make_plan(seed="other.jsonl"))


def test_a_relative_seed_file_is_found_from_the_directory_of_its_test(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert make_plan(seed="seed.jsonl").seed == str(tmp_path.resolve() / "seed.jsonl")


def test_no_broker_is_prestarted_if_a_config_names_a_file_or_an_address():
    keys = ["log.dir", "log.dirs", "listeners", "config.providers", "kbroker.secure.dir"]
    keys += ["listener.name.a.ssl.keystore.location", "sasl.oauthbearer.jwks.endpoint.url"]
    keys += ["kbroker.pid.file", "kbroker.jaas.file", "controller.quorum.voters"]
    keys += ["kbroker.test.ports"]
    assert [key for key in keys if make_plan(settings={key: "x"}).is_self_contained] == []
    assert not make_plan(3, port=9092).is_self_contained
    assert make_plan(settings={"log.retention.hours": 1}, secure=True).is_self_contained


def test_the_exit_of_a_broker_that_uses_its_tests_files_is_awaited(spares, tmp_path, monkeypatch):
    let_go = []  # an exit that is not awaited is usually quick too, so nothing else would show it
    monkeypatch.setattr(Processes, "let_go", lambda self: let_go.append(self))
    with spares.run(make_plan(settings={"log.dirs": tmp_path / "data"})):
        pass
    assert let_go == []
    with spares.run(make_plan()):
        pass
    assert len(let_go) == 1


SERIES = """
import os
import pytest
from kbroker.system.processes import SIGKILL, send_signal
from tests.kbroker.testing.inner import brokers_of
from kbroker.compat.kit.waiting import read_until

seen = []

def brokers(count):
    return read_until(lambda: brokers_of(os.getpid()), lambda pids: len(pids) == count)

def test_first(kafka):
    seen.extend(brokers(2))

@pytest.mark.kafka(topics=["orders:2"])
def test_gets_the_spare_and_crashes(kafka):
    kafka.wait.topic("orders", partitions=2)
    (own,) = read_until(
        lambda: set(brokers_of(os.getpid())) & set(seen), lambda pids: len(pids) == 1
    )
    send_signal(own, SIGKILL)
    read_until(lambda: brokers_of(os.getpid()), lambda pids: own not in pids)

@pytest.mark.kafka(settings={"num.partitions": "x"})
def test_cannot_start(kafka):
    pass

def test_before_a_wrong_marker(kafka):
    seen[:] = brokers_of(os.getpid())

@pytest.mark.kafka(topics=5)
def test_wrong_marker(kafka):
    pass

def test_before_a_test_with_a_broker():
    # The last broker may still be listed while the spare is not.
    seen[:] = read_until(lambda: brokers(1), lambda pids: pids[0] not in seen)

def test_last(kafka):
    assert brokers(1) == seen
"""


@pytest.mark.slow
def test_with_prestarted_brokers_each_failure_is_reported_for_its_own_test(tmp_path):
    session = Session(tmp_path, SERIES)
    out = session.run("-q", "-rE")
    assert "5 passed, 1 warning, 3 errors" in out, out
    assert "BrokerWarning: Could not check" in out, out  # the broker that has crashed
    assert "ERROR at teardown of test_gets_the_spare_and_crashes" in out
    assert "ERROR at setup of test_cannot_start" in out
    assert "ERROR at setup of test_wrong_marker" in out
    assert session.data_directories() == []


WITHOUT = """
import os
from tests.kbroker.testing.inner import brokers_of

def test_first(kafka):
    assert len(brokers_of(os.getpid())) == 1

test_second = test_first
"""


@pytest.mark.slow
def test_with_prestarting_off_only_the_tests_own_broker_runs(tmp_path):
    out = Session(tmp_path, WITHOUT, "kafka_spare = false").run("-q")
    assert "2 passed" in out, out
