"""An exception in the checker is logged and reported, and clients notice nothing."""

import subprocess
import sys

import pytest

from kbroker.testing.verdicts import Verdict
from tests.kbroker.harness.control.clients import TIMEOUT_S

PROGRAM = """
import sys
from kbroker.cli import main
from kbroker.harness.control import checking
from kbroker.harness.control.agent.observing import groups, records

def fail(*_):
    raise ZeroDivisionError

{} = fail
sys.exit(main(["run", "--check", "--topic=orders", "--", sys.executable, "-c", sys.argv[1]]))
"""
CLIENT = """
import os
from confluent_kafka import Consumer, Producer

config = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
producer = Producer(config | {"retries": 0})
for value in "ab":
    producer.produce("orders", value)
    producer.flush()
consumer = Consumer(config | {"group.id": "g", "auto.offset.reset": "earliest"})
consumer.subscribe(["orders"])
print([each.value() for each in consumer.consume(2, 20)])
print(consumer.commit(asynchronous=False)[0].offset)
consumer.close()
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("broken", "failures", "sentence", "has_note"),
    [
        (
            "records.ProduceWatch.serving = records.FetchWatch.arrived = "
            "records.MetadataWatch.ended = groups.SyncWatch.serving = groups.CommitWatch._commits",
            5,
            "observing Produce requests, so these rules are off: stored-twice,",
            False,
        ),
        ("groups.OffsetFetchWatch.ended", 1, "observing OffsetFetch requests", True),
        ("checking.unpack", 1, "in the checker (ZeroDivisionError), so these rules", False),
    ],
    ids=["watches", "one watch", "hub"],
)
@pytest.mark.logs_tracebacks
def test_clients_are_served_although_the_checker_raises(broken, failures, sentence, has_note):
    command = [sys.executable, "-c", PROGRAM.format(broken), CLIENT]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S)
    assert (done.returncode, done.stdout) == (70, "[b'a', b'b']\n2\n"), done.stderr
    assert done.stderr.count("The checker has failed") == failures, done.stderr
    assert sentence in done.stderr.partition("Not checked: ")[2]
    assert ("risky-setting: Records" in done.stderr) == has_note


class FixedRemote:
    def __init__(self, findings=(), unchecked=()):
        self._result = {"findings": findings, "unchecked": unchecked, "report": "The report."}
        self._result |= {"seen": {"commits": 1}, "account": ""}

    def call(self, name, arguments):
        return self._result


def test_a_report_without_findings_is_shown_once_if_something_was_not_checked():
    verdict = Verdict(FixedRemote(unchecked=["A rule."]), has_check=True, has_chaos=False)
    assert [verdict.preview(), verdict.judge(), verdict.judge()] == ["The report."] * 2 + [""]
