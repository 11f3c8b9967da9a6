"""Real services whose faults and limits show without any fault."""

import sys
from pathlib import Path

import pytest

from kbroker.testing import drill

pytest.importorskip("confluent_kafka")
pytestmark = [pytest.mark.full, pytest.mark.usefixtures("folder")]

COPIER = [sys.executable, str(Path(__file__).with_name("copier.py"))]
ONE_POLL = """
import os, time
from confluent_kafka import Consumer, Producer

servers = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
reading = {"group.id": "g", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
consumer, producer = Consumer(servers | reading), Producer(servers)
consumer.subscribe(["orders"])
producer.produce("invoices", consumer.poll().value())
producer.flush()
time.sleep(1)  # it is still a member for a moment, but polls no more
consumer.close()
time.sleep(600)  # the bug: the process outlives its consumer, until the drill ends it
"""


def drilled(command, *only, **options):
    return drill(command, service=True, seed="seed.jsonl", only=list(only), **options)


def test_a_service_that_takes_only_one_address_gets_its_rolling_restart():
    report = drilled([*COPIER, "one-address"], "idle+rolling-restart")
    assert [each.result for each in report.drills] == ["ok", "ok"], report.drills[-1].reason


def test_a_periodic_duplicate_is_one_bug_without_a_fault():
    scenarios = [
        f"idle+{each}" for each in ("gzip", "snappy", "lz4", "zstd", "gaps", "odd-headers")
    ]
    report = drilled([*COPIER, "periodic"], *scenarios, "idle+trickle", jobs=1)
    (bug,) = report.bugs
    assert (bug.harm, bug.drills) == ("duplicated", ["baseline"])
    assert "duplicates records without any fault" in bug.example.findings[0].message
    assert not any(each.has_warning for each in report.drills)


def test_a_consumer_whose_loop_has_ended_has_stopped_fetching():
    (baseline,) = drilled([sys.executable, "-c", ONE_POLL], "baseline", patience=8).drills
    assert "has stopped fetching" in baseline.reason
