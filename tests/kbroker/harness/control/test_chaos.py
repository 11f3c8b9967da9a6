"""Chaos on a running broker: what it does to requests, and what it leaves alone."""

import argparse
import shlex
import subprocess
import sys
from contextlib import suppress

import pytest
import trio

from kbroker.cli import control
from kbroker.cli.shared.operations import fields_of
from kbroker.client.connection import Connection
from kbroker.client.errors import Disconnected
from kbroker.common.network.transport import open_stream
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.harness.control.chaos.director import GAP_FIRST
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.testing import Chaos, broker
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.heartbeat import HeartbeatRequest

from .clients import ask, values

SMALL = {"offsets.topic.num.partitions": 1}
pytestmark = pytest.mark.kafka(topics=["t", "u"], settings=SMALL, chaos=3)


def send(kafka, request, version=9):
    with suppress(Disconnected):
        ask(kafka, request, version, client_id="app")


def fates_of(kafka):
    return [(each.api, each.outcome, each.errors, bool(each.faults)) for each in kafka.requests()]


def story(kafka, rounds):
    """Write to one topic and to two, and read. Return what became of each request, and the logs."""
    for number in range(rounds):
        request = request_for.produce("t", batch(b"%d" % number))
        if number % 2:
            request.topic_data += request_for.produce("u", batch(b"%d" % number)).topic_data
        send(kafka, request)
        send(kafka, request_for.fetch("t", 0), 12)
    return fates_of(kafka), values(kafka, "t"), values(kafka, "u")


def group_story(kafka, rounds):
    """Commit as a member that rejoins after each error. Return what became of each request."""
    ask(kafka, FindCoordinatorRequest(key="g"), 3)
    beat = ConsumerGroupHeartbeatRequest(
        group_id="g", member_id="m", rebalance_timeout_ms=60_000, subscribed_topic_names=["t"]
    )
    for offset in range(1, 2 * rounds):
        beat.topic_partitions = None if beat.member_epoch else []
        beat.member_epoch = max(ask(kafka, beat, 1, client_id="app").member_epoch, 0)
        commit = request_for.commit("g", "t", {0: offset})
        commit.member_id, commit.generation_id_or_member_epoch = "m", beat.member_epoch
        send(kafka, commit)
    return fates_of(kafka), kafka.groups()["g"].offsets


@pytest.mark.parametrize(
    ("story", "seed"),
    [
        (story, 1),
        pytest.param(story, 3, marks=pytest.mark.slow),
        pytest.param(group_story, 3, marks=pytest.mark.slow),
    ],
)
def test_the_commands_of_chaos_repeat_it_on_a_broker_without_chaos(story, seed):
    with broker(topics=["t", "u"], settings=SMALL, chaos=seed) as kafka:
        first, done = story(kafka, 40), kafka.chaos()
    assert done.hits == len(done.commands) == sum(fate[3] for fate in first[0]) >= 7
    parser = argparse.ArgumentParser()
    control.add_arguments(parser)
    with broker(topics=["t", "u"], settings=SMALL | {"kbroker.strict": True}) as kafka:
        for command in done.commands:
            kafka.faults.add(**fields_of(parser.parse_args(shlex.split(command))))
        assert story(kafka, 40) == first
        assert kafka.chaos() == Chaos(
            seed=None, hits=0, commands=[], strict_refusals=done.strict_refusals
        )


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


def test_offset_fetch_is_hit_for_a_member_but_not_for_an_admin_client(kafka):
    async def fetch_offsets(*first_requests):
        connection = await Connection.open(kafka.host, kafka.port, open_stream, client_id="app")
        try:
            for request in (*first_requests, *[request_for.committed_offsets("g")] * GAP_FIRST):
                await connection.ask(request, API_TABLE[request.API_KEY].response)
        finally:
            await connection.close()

    trio.run(fetch_offsets, FindCoordinatorRequest(coordinator_keys=["g"]))
    assert kafka.requests(api="OffsetFetch", failed=True) == []
    trio.run(fetch_offsets, HeartbeatRequest(group_id="g", member_id="m"))
    assert kafka.requests(api="OffsetFetch", failed=True) != []


@pytest.mark.parametrize("epoch", [-1, -2])
def test_a_member_that_leaves_for_good_or_for_a_while_is_never_hit(kafka, epoch):
    leave = ConsumerGroupHeartbeatRequest(group_id="g", member_id="m", member_epoch=epoch)
    for _ in range(GAP_FIRST):
        send(kafka, leave, 1)
    assert kafka.chaos().hits == 0


def test_the_rules_of_a_test_come_before_chaos(kafka):
    rule = kafka.faults.add(api="Produce", error="INVALID_RECORD", count=1)
    send(kafka, request_for.produce("t", batch(b"v")))
    assert [each.faults for each in kafka.requests(api="Produce")] == [[rule.id]]


def test_no_batch_of_an_idempotent_producer_is_refused(kafka):
    for sequence in range(4):
        records = build_batch(
            [NewRecord(1, None, b"v")], producer_id=1, producer_epoch=0, base_sequence=sequence
        )
        send(kafka, request_for.produce("t", records))
    (command,) = kafka.chaos().commands
    assert "after" in command
    assert values(kafka, "t") == [b"v"] * 4


def test_only_the_later_batches_of_a_transactional_producer_are_refused(kafka):
    refusals = []
    for sequence in (0, 0, 0, 1):
        records = build_batch(
            [NewRecord(1, None, b"v")], producer_id=1, producer_epoch=0, base_sequence=sequence
        )
        send(kafka, request_for.produce("t", records, transactional_id="x"))
        refusals.append(sum("after" not in each for each in kafka.chaos().commands))
    assert refusals == [0, 0, 0, 1]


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
