"""Brokers and clusters without a `with` block."""

import os
import subprocess

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.testing import ControlError, broker, cluster
from tests.kit.processes import python
from tests.kit.signals import needs_posix

from .inner import answers, brokers_of

NEVER_STOPPED = """
import gc
from kbroker.testing import broker, cluster
running = [broker().__enter__(), cluster(1).__enter__(), broker(in_process=True).start()]
gc.collect()
print(*(each.status().nodes[0].state for each in running))
"""
FORK_EXITS = """
from kbroker.testing import broker
kafka = broker().start()
if os.fork() == 0:
    sys.exit()
os.wait()
kafka.produce("orders", ["a"])
print(len(kafka.records("orders")))
"""


@pytest.mark.parametrize("make", [broker, lambda: cluster(1)])
def test_start_and_stop_take_the_place_of_a_block(make):
    before = set(brokers_of(os.getpid()))
    kafka = make().start()
    kafka.produce("orders", ["a"])
    kafka.stop(1)
    assert kafka.status().nodes[0].state == "stopped"
    assert len(kafka.start(1).records("orders")) == 1
    kafka.stop()
    kafka.stop()
    assert set(brokers_of(os.getpid())) <= before
    with pytest.raises(AttributeError, match="Call start"):
        answers(kafka)
    with pytest.raises(ControlError, match="Call start"):
        kafka.start(1)


def test_a_decorated_function_has_a_fresh_broker_in_each_call():
    before = set(brokers_of(os.getpid()))
    new_brokers = broker()(lambda: set(brokers_of(os.getpid())) - before)
    assert len(new_brokers() | new_brokers()) == 2


@pytest.mark.slow
def test_a_broker_that_is_never_stopped_runs_until_its_process_ends(tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    done = subprocess.run(python(NEVER_STOPPED), capture_output=True, text=True, timeout=TIMEOUT_S)
    assert (done.stdout.split(), done.stderr) == (["running"] * 3, "")
    assert list(tmp_path.iterdir()) == []


@pytest.mark.slow
@needs_posix("fork")
def test_a_fork_that_exits_leaves_its_parents_broker_running():
    done = subprocess.run(python(FORK_EXITS), capture_output=True, text=True, timeout=TIMEOUT_S)
    assert done.stdout == "1\n", done.stderr
    assert "Traceback" not in done.stderr
