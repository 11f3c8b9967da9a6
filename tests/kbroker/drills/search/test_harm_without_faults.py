"""Baseline rounds after harm that no fault explains, with a scripted service on a virtual clock."""

from contextlib import asynccontextmanager
from dataclasses import replace

import pytest
import trio

from kbroker.drills.round_verdicts import FinalVerdicts, Verdict
from kbroker.drills.search import harm_without_faults
from kbroker.drills.search.harm_without_faults import FAULTLESS_S_MAX, try_without_fault
from kbroker.drills.search.rounds import Driver
from tests.kbroker.drills.run.worlds import World, nothing
from tests.kbroker.drills.samples import checked, observed, record, scenario

HARMLESS = ("fetch+short", "idle+backlog")
REPEAT, LOSS = checked("duplicated", "warning"), checked("lost")


@pytest.fixture
async def world(monkeypatch):
    @asynccontextmanager
    async def start_system(system, limits, **_):
        made.starts += 1
        yield made.live

    made = World(monkeypatch)
    made.starts, made.live.watch.look_finally = 0, nothing
    made.driver = Driver()
    made.driver.start_system = start_system
    monkeypatch.setattr(harm_without_faults, "ROUND_S_MIN", 2.0)
    return made


def once_after(seconds, world, action):
    def on_look():
        if trio.current_time() >= seconds and world.done < len(world.orders):
            world.on_look = lambda: None
            action()

    world.on_look = on_look


def repeat(world):
    world.live.ledger.add(record(world.orders[world.done]))


def lose(world):
    world.done += 1


def seen(name, *findings, age_s=20.0, **more):
    return Verdict(observed(name, ended_s=age_s), findings, **more)


def verdicts_of(*found):
    verdicts = FinalVerdicts()
    for each in found:
        verdicts.add(each.observed.scenario, (), each, 1.0)
    return verdicts


async def test_a_timer_that_duplicates_records_is_one_failure_and_no_fault_is_blamed(
    autojump_clock, world
):
    once_after(15, world, lambda: repeat(world))
    verdicts = verdicts_of(
        *(seen(each, REPEAT) for each in HARMLESS),
        seen("commit+sigkill", LOSS, failures=3, repeats=3),
    )
    found = await try_without_fault(world.live.system, world.driver, verdicts)
    (error,) = found.verdict.errors
    assert error.message.startswith("The service duplicates records without any fault")
    assert trio.current_time() < 20
    found.clear(verdicts)
    assert [[e.rule for e in each.findings] for each in verdicts.values()] == [[], [], ["lost"]]
    assert "even without any fault" in verdicts[scenario(HARMLESS[0])].observed.unreached


async def test_a_loss_by_a_timer_is_not_blamed_on_earlier_rounds(autojump_clock, world):
    once_after(15, world, lambda: lose(world))
    history = [*map(scenario, HARMLESS)]
    verdicts = verdicts_of(
        seen(HARMLESS[0], LOSS, failures=3, repeats=3, history=history),
        seen(HARMLESS[1], LOSS, same_as=HARMLESS[0]),
        seen("commit+sigkill", LOSS, failures=3, repeats=3, age_s=0.0),
        seen("write+sigterm", LOSS, same_as="commit+sigkill"),
    )
    found = await try_without_fault(world.live.system, world.driver, verdicts)
    assert [each.rule for each in found.verdict.errors] == ["lost"]
    found.clear(verdicts)
    assert [bool(each.errors) for each in verdicts.values()] == [False, False, True, True]


@pytest.mark.parametrize(("age_s", "limit_s"), [(4, 15), (1000, FAULTLESS_S_MAX + 10)])
async def test_a_correct_service_passes_in_a_bounded_time(autojump_clock, world, age_s, limit_s):
    verdicts = verdicts_of(*(seen(each, REPEAT, age_s=age_s) for each in HARMLESS))
    assert await try_without_fault(world.live.system, world.driver, verdicts) is None
    assert min(age_s, FAULTLESS_S_MAX) <= trio.current_time() < limit_s


@pytest.mark.parametrize(
    "verdict",
    [
        seen("commit+sigkill", checked("duplicated", "note")),
        seen("commit+sigkill", checked("duplicated"), failures=3, repeats=3),
        seen("commit+sigkill", LOSS, failures=3, repeats=3),
        seen("commit+sigkill", checked("stuck"), failures=1, repeats=3),
        seen(
            HARMLESS[0], REPEAT, age_s=1000
        ),  # a timer that baseline rounds could meet fires more often
    ],
)
async def test_no_baseline_rounds_are_run_for_harm_that_a_fault_explains(
    autojump_clock, world, verdict
):
    assert await try_without_fault(world.live.system, world.driver, verdicts_of(verdict)) is None
    assert world.starts == 0


async def test_a_service_may_duplicate_records_after_it_has_exited_by_itself(autojump_clock, world):
    def restart():
        world.live.instances.exit_count += 1
        repeat(world)

    once_after(15, world, restart)
    assert (
        await try_without_fault(
            world.live.system, world.driver, verdicts_of(seen(HARMLESS[0], REPEAT))
        )
        is None
    )


async def test_results_of_another_kind_that_a_timer_writes_are_no_duplicates(autojump_clock, world):
    once_after(15, world, lambda: world.live.ledger.add(record(f"total {world.orders[-1]}")))
    assert (
        await try_without_fault(
            world.live.system, world.driver, verdicts_of(seen(HARMLESS[0], REPEAT))
        )
        is None
    )


async def test_a_service_that_gets_one_round_for_each_start_is_left_idle_for_as_long(
    autojump_clock, world
):
    async def look_finally():
        if trio.current_time() >= 15:
            world.live.ledger.add(record(world.orders[0]))

    world.live.watch.look_finally = look_finally
    system = replace(world.live.system, can_share_start=False)
    found = await try_without_fault(system, world.driver, verdicts_of(seen(HARMLESS[0], REPEAT)))
    assert [each.rule for each in found.verdict.errors] == ["duplicated"]
