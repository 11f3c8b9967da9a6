"""Share groups with the fixture's clock, faults and waits, and with `kbroker groups`."""

import json
from contextlib import AsyncExitStack
from datetime import timedelta

import pytest
import trio

from kbroker import testing
from kbroker.cli import main
from kbroker.wire.errors import RequestError
from tests.sim.clients.share_session import ACCEPT, RELEASE
from tests.sim.simulator.broker import Caller

from .share_group import ShareGroup

PATIENT = {"max_wait_ms": 20_000}


@pytest.fixture
def served():
    with testing.broker(["t:1:cleanup.policy=compact"]) as kafka:
        yield kafka


def play(kafka, story):
    async def run():
        async with AsyncExitStack() as stack:

            async def connect():
                host, port = kafka.bootstrap.split(":")
                return await stack.enter_async_context(await trio.open_tcp_stream(host, int(port)))

            rig = ShareGroup(Caller(await connect()), connect)
            await rig.join()
            await story(await rig.session())

    trio.run(run)


def produce(kafka, *keys):
    for key in keys:
        kafka.produce("t", [{"key": key, "value": "v"}])


def test_advancing_the_clock_expires_record_locks_and_faults_keep_the_share_session(served):
    async def story(session):
        produce(served, "a", "b")
        served.wait.group("g", members=1)
        assert await session.fetch(**PATIENT) == [(0, 1, 1)]
        served.wait.reading("g", timeout=0)
        served.clock.advance(timedelta(seconds=30))
        for api in ("ShareFetch", "ShareAcknowledge"):
            served.faults.add(api=api, topic="t", error="NOT_LEADER_OR_FOLLOWER", count=1)
        with pytest.raises(RequestError, match="NOT_LEADER"):
            await session.fetch()
        assert await session.fetch() == [(0, 1, 2)]
        with pytest.raises(RequestError, match="NOT_LEADER"):
            await session.acknowledge((1, 1, ACCEPT))
        await session.acknowledge((1, 1, ACCEPT))
        served.wait.group("g", lag=1)
        served.wait.offset("t", 1, group="g")
        with pytest.raises(TimeoutError):
            served.wait.group("g", lag=0, timeout=0.1)

    play(served, story)
    served.clock.advance(timedelta(seconds=45))
    served.wait.group("g", members=0)


def test_compaction_does_not_stall_a_share_group(served):
    async def story(session):
        for _ in range(4):
            await ShareGroup(session.caller, None).produce(1)
        assert await session.fetch(max_records=2, **PATIENT) == [(0, 1, 1)]
        await session.acknowledge((0, 1, RELEASE))
        served.compact("t")
        assert await session.fetch(**PATIENT) == [(3, 3, 1)]
        await session.acknowledge((3, 3, ACCEPT))
        served.wait.group("g", lag=0)

    play(served, story)


def test_the_groups_command_describes_resets_and_deletes_a_share_group(served, capsys):
    def groups(*words, status=0):
        assert main(["groups", *words, "--bootstrap", served.bootstrap]) == status
        return capsys.readouterr()[status]

    async def story(session):
        await session.fetch(**PATIENT)
        await session.acknowledge((1, 2, ACCEPT))

    produce(served, *"abc")
    play(served, story)
    assert "g: Stable, share, 1 member, lag 1" in groups("describe", "g")
    assert served.evict("g") == ["m"]
    groups("reset-offsets", "g", "--all-topics", "--to-offset", "1", "--execute")
    (found,) = json.loads(groups("describe", "g", "--json"))[0]["partitions"]
    assert (found["committed_offset"], found["lag"]) == (1, 2)
    assert "whole topics" in groups("delete-offsets", "g", "--topic", "t:0", status=1)
    groups("delete-offsets", "g", "--topic", "t")
    assert json.loads(groups("describe", "g", "--json"))[0]["partitions"] == []
    groups("delete", "g")
    assert not served.groups()


def test_a_share_group_with_by_duration_skips_records_aged_by_advancing_the_clock(served):
    async def story(session):
        await ShareGroup(session.caller, None).configure(
            {"share.auto.offset.reset": "by_duration:PT1H"}
        )
        assert await session.fetch(**PATIENT) == [(1, 2, 1)]

    for key in "ab":
        produce(served, key)
        served.clock.advance(timedelta(minutes=40))
    produce(served, "c")
    play(served, story)
