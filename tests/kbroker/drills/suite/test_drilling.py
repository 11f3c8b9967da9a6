"""A drill beside a hub without nodes: its steps, its timeline and its account."""

import json
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest
import trio

from kbroker.compat.kit.batches import batch
from kbroker.drills.suite.drilling import SAVE_S, Drilling
from kbroker.drills.suite.plans import BASELINE, DRILLS, find_drill
from kbroker.drills.timeline import (
    AFTER_MAX,
    BEFORE_MAX,
    CHARACTERS_MAX,
    MOMENTS_MAX,
    Noted,
    Timeline,
)
from kbroker.harness.check import events
from kbroker.harness.check.events import NO_OFFSET, Origin, Place
from kbroker.harness.control.chaos.facts import Facts
from kbroker.harness.control.chaos.repertoire import Kind, Provocation
from kbroker.harness.control.checking import Checking
from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.harness.control.hosting import open_hub
from kbroker.harness.control.hub import Modes
from kbroker.harness.control.hub_calls import NodeServer
from kbroker.harness.control.node import Node
from kbroker.harness.control.rules import REQUEST, Effect, FaultRule
from kbroker.harness.control.targets import Filter
from kbroker.harness.control.triggers import firing as module
from kbroker.harness.control.triggers.steps import Do, Sleep, Trigger

PRODUCE = Facts("Produce", "app", ["t"], [], has_other_nodes=True, acks=-1, node=2, partition=3)
SLOW = Provocation(Kind.HARSH, Effect(delay=1))
BY, PLACE = Origin(5.0, "app"), Place("t", 0)
EVICTED = events.Evicted(BY, "g")


@pytest.fixture
def done(monkeypatch):
    """List the operations of steps with their times. The operation "miss" fails."""

    async def perform(hub, name, arguments):
        if name == "miss":
            raise ControlError("It has ended.")
        names.append((name, trio.current_time()))

    names = []
    monkeypatch.setattr(module, "perform", perform)
    return names


@asynccontextmanager
async def under_way(drill=BASELINE, **trigger):
    if trigger:
        drill = replace(drill, name="trial", triggers=(Trigger(apis=("Produce",), **trigger),))
    async with open_hub(None) as hub:
        hub.checking = Checking(hub)
        hub.interceptor = Drilling(hub, drill)
        await hub.interceptor.begin()
        yield hub, hub.interceptor


async def provoke(hub, facts=PRODUCE):
    return await NodeServer(hub, None).provoke(facts=tuple(facts))


async def is_reached(drilling):
    return (await drilling.account())["is_reached"]


async def test_a_hit_is_recorded_as_a_spent_rule_and_in_the_timeline_and_marks_the_drill_as_reached(
    autojump_clock,
):
    async with under_way(provocations=(SLOW,)) as (hub, drilling):
        assert not await is_reached(drilling)
        rule = await provoke(hub)
        assert await provoke(hub) is None
        account = await drilling.account()
    assert (rule["api"], rule["delay"], rule["hits"], rule["active"]) == ("Produce", 1, 1, False)
    assert (account["hits"], account["is_reached"], account["is_final"]) == (1, True, True)
    assert [each[1:4] for each in account["moments"]] == [
        ("fault", "app", "trial at Produce for t")
    ]


async def test_a_drill_that_has_used_up_its_hits_hits_again_once_it_begins_anew(autojump_clock):
    async with under_way(provocations=(SLOW,), times=1) as (hub, drilling):
        assert await provoke(hub)
        await drilling.after_reset()
        assert await provoke(hub)


async def test_the_refusals_of_one_outage_are_one_hit(autojump_clock):
    async with under_way(DRILLS["short-outage"]) as (hub, drilling):
        assert all([await provoke(hub) for _ in range(3)])
        assert drilling.firing.hits == 1


async def test_a_hit_request_waits_only_for_the_steps_before_it_and_blocks_other_hits_meanwhile(
    autojump_clock, done
):
    steps = {"before": (Sleep(1), Do("kill", {})), "after": (Sleep(5), Do("start", {}))}
    async with under_way(per="topic", **steps) as (hub, drilling):
        assert await provoke(hub) is None
        assert (trio.current_time(), drilling.firing.is_busy) == (1, True)
        await provoke(hub, PRODUCE._replace(topics=["u"]))
        await trio.sleep(10)
        assert (drilling.firing.hits, drilling.firing.is_busy) == (1, False)
        assert done == [("kill", 1), ("start", 6)]


async def test_the_steps_go_on_if_the_request_ends_with_its_node(autojump_clock, done):
    async with under_way(before=(Sleep(2),), after=(Do("start", {}),)) as (hub, _):
        with trio.move_on_after(1):
            await provoke(hub)
        await trio.sleep(5)
        assert done == [("start", 2)]


async def test_a_hit_whose_first_step_fails_is_not_counted_and_the_failure_is_reported(
    autojump_clock, done
):
    steps = {"before": (Do("miss", {}), Do("kill", {})), "after": (Do("start", {}),)}
    async with under_way(provocations=(SLOW,), **steps) as (hub, drilling):
        assert await provoke(hub) is None
        await trio.sleep(1)
        account = await drilling.account()
    assert (account["is_reached"], done, drilling.firing.is_busy) == (
        False,
        [],
        False,
    )
    assert account["unchecked"] == ["A step of the drill failed: It has ended."]


async def test_an_operation_gets_arguments_from_the_request(autojump_clock, monkeypatch):
    async def perform(hub, name, arguments):
        calls.append((name, arguments))

    calls, names = [], ("node", "topic", "partition", "group", "transactional_id")
    monkeypatch.setattr(module, "perform", perform)
    async with under_way(
        before=(Do("try", {"a": 1}, names),), provocations=(Provocation(Kind.HARSH, Effect()),)
    ) as (hub, _):
        assert await provoke(hub, PRODUCE._replace(groups=["g"], transactional_id="x")) is None
    assert calls == [("try", {"a": 1, **dict(zip(names, (2, "t", 3, "g", "x"), strict=True))})]


@pytest.mark.parametrize(
    ("nodes", "is_paused", "is_hit"), [(3, False, True), (2, False, False), (3, True, False)]
)
async def test_a_node_is_lost_only_from_a_whole_cluster_that_keeps_its_majority(
    autojump_clock, nodes, is_paused, is_hit
):
    async with under_way(provocations=(Provocation(Kind.CRASHED, Effect()),)) as (hub, drilling):
        hub.nodes = {each: Node(each) for each in range(nodes)}
        hub.nodes[0].is_paused = is_paused
        await provoke(hub)
        assert drilling.firing.hits == is_hit


async def test_chaos_may_hit_the_requests_that_the_drill_does_not_hit(autojump_clock):
    async with under_way(provocations=(SLOW,)) as (hub, _):
        hub.modes = Modes(chaos=7)
        hub.begin_chaos()
        assert (await provoke(hub))["delay"] == 1
        assert hub.chaos.hits == 0
        assert await provoke(hub)
        assert hub.chaos.hits == 1


async def test_a_drill_with_evidence_is_reached_only_if_the_checker_saw_its_fault(autojump_clock):
    drill = replace(BASELINE, evidence=("evicted",))
    async with under_way(drill, times=1) as (hub, drilling):
        await provoke(hub)
        assert not await is_reached(drilling)
        hub.checking._checker.feed(EVICTED)
        assert await is_reached(drilling)
    async with under_way(drill, times=1) as (hub, drilling):
        hub.checking._checker.feed(EVICTED)  # by the test itself
        assert not await is_reached(drilling)


async def test_a_drill_without_triggers_is_reached_by_its_evidence_alone(autojump_clock):
    async with under_way(DRILLS["cold-start"]) as (hub, drilling):
        assert not await is_reached(drilling)
        hub.strict_refusals["Metadata with X"] += 1
        account = await drilling.account()
    assert (account["is_reached"], account["faults"]) == (
        True,
        ["strict mode refused Metadata with X"],
    )


async def test_an_interceptor_decides_in_place_of_the_triggers(autojump_clock):
    async def intercept(facts):
        return (
            FaultRule(REQUEST, Filter(facts.api), Effect(delay=7))
            if facts.topics == ["t"]
            else None
        )

    async with under_way(provocations=(SLOW,)) as (hub, drilling):
        drilling.intercept(intercept)
        assert await provoke(hub, PRODUCE._replace(topics=["u"])) is None
        rule = await provoke(hub)
    assert (rule["delay"], rule["hits"], rule["active"]) == (7, 1, False)


async def test_an_event_reaches_the_listeners_and_is_counted_as_a_moment(autojump_clock):
    async with under_way() as (_, drilling):
        heard = []
        drilling.listen(heard.append)
        drilling.feed(EVICTED)
        account = await drilling.account()
    assert (heard, account["moment_count"]) == ([EVICTED], 1)


@pytest.mark.parametrize(
    ("producer_id", "fields", "is_refusable"),
    [
        (-1, {}, True),
        (-1, {"acks": 0}, False),
        (7, {}, False),
        (7, {"transactional_id": "x"}, True),
    ],
)
async def test_the_account_says_whether_a_write_could_have_been_refused(
    autojump_clock, producer_id, fields, is_refusable
):
    first, later = (batch(b"v", producer=(each, 0, 0)) for each in (producer_id, 7))
    async with under_way() as (_, drilling):
        drilling.feed(events.Written(BY, PLACE, first, 0, 0, **fields))
        drilling.feed(events.Written(BY, PLACE, later, 0, 1))
        assert (await drilling.account())["has_refusable_writes"] is is_refusable


def test_an_unknown_drill_gets_a_suggestion():
    assert find_drill("baseline") is BASELINE
    with pytest.raises(InvalidArgument, match="Did you mean eviction"):
        find_drill("evicton")


async def test_the_account_is_saved_when_it_changes_and_the_final_one_stays(
    autojump_clock, tmp_path
):
    async def saved():
        await trio.sleep(2 * SAVE_S)
        accounts = [json.loads(each.read_text("utf-8")) for each in tmp_path.iterdir()]
        return [(each["hits"], each["is_final"]) for each in accounts]

    async with under_way(provocations=(SLOW,)) as (hub, drilling):
        await drilling.save_in(str(tmp_path))
        assert len(list(tmp_path.iterdir())) == 1
        assert await saved() == [(0, False)]
        await provoke(hub)
        assert await saved() == [(1, False)]
        await drilling.end()
        await drilling.after_reset()
        assert await provoke(hub)
        assert await saved() == [(1, True)]


async def test_an_account_that_cannot_be_saved_is_logged(autojump_clock, tmp_path, caplog):
    async with under_way() as (_, drilling):
        await drilling.save_in(str(tmp_path / "gone"))
    assert "Cannot report on the drill baseline" in caplog.text


@pytest.mark.parametrize(
    ("event", "expected"),
    [
        (
            events.Written(BY, PLACE, bytes(batch(b"secret", b"b")), 0, 3, "X"),
            ("write", "app", "offsets 3 to 4 of t-0", "X"),
        ),
        (
            events.Written(BY, PLACE, b"", 0, NO_OFFSET, "X"),
            ("write", "app", "not appended to t-0", "X"),
        ),
        (events.Served(BY, PLACE, 5, 9, False, 6, 1), ("fetch", "app", "offset 5 of t-0", None)),
        (events.Served(BY, PLACE, 5, 5), None),
        (events.Committed(BY, "g", "m", PLACE, 6), ("commit", "g", "offset 6 of t-0", None)),
        (events.TransactionEnded(BY, "x", True), ("transaction", "app", "commit of x", None)),
        (
            events.TransactionEnded(BY, "x", False),
            ("transaction", "app", "abort or new epoch of x", None),
        ),
        (events.Failed(BY, "OffsetCommit", "X", "g"), ("commit", "g", "OffsetCommit", "X")),
        (events.Failed(BY, "EndTxn", "X"), ("transaction", "app", "EndTxn", "X")),
        (events.Failed(BY, "Heartbeat", "X", "g"), ("group", "g", "Heartbeat", "X")),
        (events.Joined(BY, "g", 1), ("group", "g", "app joins", None)),
        (events.Left(BY, "g"), ("group", "g", "app leaves", None)),
        (events.Dropped(BY, "g", "m"), ("group", "g", "app is no longer a member", None)),
        (EVICTED, ("group", "g", "a member is removed", "an eviction")),
        (events.Greeted(BY), None),
    ],
)
def test_an_event_becomes_a_moment_without_its_records(event, expected):
    timeline = Timeline()
    timeline.feed(event)
    assert timeline.moments() == ([] if expected is None else [(5.0, *expected)])


@pytest.mark.parametrize("kind", ["fault", "process"])
def test_a_long_timeline_keeps_its_start_and_the_moments_around_a_fault(kind):
    timeline = Timeline()
    for at in range(2000):
        timeline.add(Noted(at, kind if at == 1000 else "fetch", "app", ""))
    expected = [*range(AFTER_MAX), *range(1000 - BEFORE_MAX, 1001 + AFTER_MAX)]
    assert [each.time_s for each in timeline.moments()] == expected
    assert timeline.count == 2000


def test_a_timeline_is_sorted_and_bounded():
    timeline = Timeline()
    for at in range(5 * MOMENTS_MAX):
        timeline.add(Noted(-at, "fetch" if at % 450 else "fault", "a" * 999, "b" * 999))
    first, *_, last = moments = timeline.moments()
    assert (len(moments), last.time_s) == (MOMENTS_MAX, 0)
    assert len(first.actor) == len(first.text) == CHARACTERS_MAX
