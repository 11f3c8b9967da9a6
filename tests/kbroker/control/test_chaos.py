"""Chaos on a running broker: what it does to requests, and what it leaves alone."""

import argparse
import shlex
import subprocess
import sys
from contextlib import suppress

import pytest

from kbroker.client.errors import Disconnected
from kbroker.commands import control
from kbroker.commands.shared.operations import fields_of
from kbroker.storage.builder import NewRecord, build_batch
from kbroker.testing import Chaos, broker
from tests.kit import request_for
from tests.kit.batches import batch

from .clients import ask, values

SMALL = {"offsets.topic.num.partitions": 1}
pytestmark = pytest.mark.kafka(topics=["t", "u"], settings=SMALL, chaos=3)


def send(kafka, request, version=9):
    with suppress(Disconnected):
        ask(kafka, request, version, client_id="app")


def story(kafka, rounds):
    """Write to one topic and to two, and read. Return what became of each request, and the logs."""
    for number in range(rounds):
        request = request_for.produce("t", batch(b"%d" % number))
        if number % 2:
            request.topic_data += request_for.produce("u", batch(b"%d" % number)).topic_data
        send(kafka, request)
        send(kafka, request_for.fetch("t", 0), 12)
    fates = [(each.api, each.outcome, each.errors, bool(each.faults)) for each in kafka.requests()]
    return fates, values(kafka, "t"), values(kafka, "u")


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 3])
def test_the_commands_of_chaos_repeat_it_on_a_broker_without_chaos(seed):
    with broker(topics=["t", "u"], chaos=seed) as kafka:
        first, done = story(kafka, 40), kafka.chaos()
    assert done.hits == len(done.commands) == sum(fate[3] for fate in first[0]) >= 7
    parser = argparse.ArgumentParser()
    control.add_arguments(parser)
    with broker(topics=["t", "u"]) as kafka:
        for command in done.commands:
            kafka.faults.add(**fields_of(parser.parse_args(shlex.split(command))))
        assert story(kafka, 40) == first
        assert kafka.chaos() == Chaos(seed=None, hits=0, commands=[])


def test_a_reset_begins_the_same_chaos_again(kafka):
    first, done = story(kafka, 1), kafka.chaos()
    assert (done.seed, done.hits) == (3, 2)
    assert kafka.faults.list() == []
    kafka.reset()
    assert kafka.chaos().commands == []
    assert (story(kafka, 1), kafka.chaos()) == (first, done)


def test_operations_and_kbrokers_own_commands_are_left_alone(kafka):
    kafka.produce("t", [b"a", {"transaction": "commit", "records": [b"b"]}])
    ask(kafka, request_for.produce("t", batch(b"c")), 9)
    kafka.restore(kafka.snapshot())
    kafka.wait.offset("t", 4)
    assert values(kafka, "t") == [b"a", b"b", b"c"]
    assert kafka.chaos().hits == 0


def test_the_rules_of_a_test_come_before_chaos(kafka):
    rule = kafka.faults.add(api="Produce", error="INVALID_RECORD", count=1)
    send(kafka, request_for.produce("t", batch(b"v")))
    assert [each.faults for each in kafka.requests(api="Produce")] == [[rule.id]]


def test_a_producers_first_batch_is_stored_however_often_it_is_sent(kafka):
    records = build_batch(
        [NewRecord(1, None, b"v")], producer_id=1, producer_epoch=0, base_sequence=0
    )
    for _ in range(3):
        send(kafka, request_for.produce("t", records))
    (command,) = kafka.chaos().commands
    assert "after" in command
    assert values(kafka, "t") == [b"v"]


@pytest.mark.slow
@pytest.mark.parametrize(("start", "copies"), [("earliest", 2), ("latest", 1)])
def test_the_first_commit_is_lost_unless_the_group_would_then_skip_records(
    kafka, clients, start, copies
):
    seen = clients.consume("g", "t", auto_offset_reset=start, group_protocol="consumer")
    kafka.wait.reading("g")
    kafka.produce("t", [b"v"])
    kafka.wait.group("g", lag=0)
    assert seen == [b"v"] * copies


@pytest.mark.slow
def test_without_chaos_none_of_its_modules_is_imported():
    program = """
import sys
from kbroker.testing import broker
with broker(in_process=True) as kafka:
    kafka.produce("t", [b"v"])
print([name for name in sys.modules if "control.chaos" in name or "strictness" in name])
"""
    ran = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=True
    )
    assert ran.stdout == "[]\n"
