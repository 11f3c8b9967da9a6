"""`--kafka-check` on the brokers that the suite starts itself."""

import subprocess
import sys

import pytest

from kbroker.compat.kit.waiting import TIMEOUT_S

pytestmark = pytest.mark.full

TEST = """
from kbroker.compat.behaviour.topic_requests import make_topic, produce
from kbroker.compat.kit.batches import batch

def test_it(new_broker):
    broker = new_broker({})
    for topic in "ab":
        with broker.connect() as raw:
            make_topic(raw, topic)
            assert not produce(raw, topic, batch(b"x")).error_code
        broker.restart()
"""


def test_the_summary_counts_what_the_checker_saw_in_each_life_of_a_broker(tmp_path):
    (tmp_path / "conftest.py").write_text("from kbroker.compat.fixtures import *")
    (tmp_path / "test_it.py").write_text(TEST)
    command = [sys.executable, "-m", "pytest", "--kafka-check"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "2 records produced" in done.stdout
    assert "nothing to check" not in done.stdout
