"""Which job of a search takes which scenario."""

from contextlib import ExitStack

import pytest
import trio

from kbroker.drills.plan.schedule import Schedule
from kbroker.drills.run.services.description import System
from kbroker.drills.search.agenda import AHEAD_MAX, Agenda
from kbroker.drills.search.budget import Budget
from tests.kbroker.drills.samples import options, profile, scenario

SHORT = [f"db.{number}+reset" for number in range(1, AHEAD_MAX + 2)]
LONG = [f"db.{number}+down:lasts=62s" for number in range(1, 9)]
CLUSTER = ["idle+rolling-restart", "write+node-crash"]


def agenda_of(names, essential=(), foreseeable=(), is_serial=False, **asked):
    scenarios, essential = [*map(scenario, names)], [*map(scenario, essential)]
    system = System(
        options=options(**asked), template=None, profile=profile(), can_share_start=True
    )
    system.turns.is_serial = is_serial
    budget = Budget(
        Schedule(scenarios=scenarios, search_s=900, essential=essential), profile(), 1, 1
    )
    return Agenda(system, scenarios, essential, budget, lambda each: str(each) in foreseeable)


def take(agenda):
    return str(agenda.take(lambda _: True))


def take_all(agenda):
    return list(iter(lambda: take(agenda), "None"))


async def take_in_another_job(agenda):
    async def job():
        taken.append(take(agenda))

    taken = []
    async with trio.open_nursery() as nursery:
        nursery.start_soon(job)
    return taken[0]


@pytest.mark.parametrize(("jobs", "count"), [(1, 0), (2, 1), (7, 1), (8, 2), (16, 4)])
async def test_a_quarter_of_several_jobs_take_long_waits_while_short_scenarios_are_left(
    jobs, count
):
    agenda = agenda_of([*SHORT, *LONG], jobs=jobs)
    for _ in range(2):  # the end of a wait makes room for the next
        with ExitStack() as waits:
            for _ in range(count):
                assert str(agenda.take_long()) in LONG
                waits.enter_context(agenda.waiting())
            assert agenda.take_long() is None


async def test_any_job_takes_a_long_wait_once_no_short_scenario_is_left():
    agenda = agenda_of([SHORT[0], *LONG], jobs=2)
    with agenda.waiting():
        assert (take_all(agenda), agenda.take_long()) == ([SHORT[0]], scenario(LONG[0]))


async def test_jobs_that_take_turns_leave_the_long_waits_for_the_end():
    assert agenda_of([*SHORT, *LONG], jobs=4, is_serial=True).take_long() is None


async def test_no_long_wait_begins_before_the_essential_scenarios_have_begun():
    agenda = agenda_of([*SHORT, *LONG], essential=SHORT[:1], jobs=4)
    assert (agenda.take_long(), take(agenda), agenda.take_long()) == (
        None,
        SHORT[0],
        scenario(LONG[0]),
    )


@pytest.mark.parametrize("asked", [{"essential": LONG[:1]}, {"only": [LONG[0], SHORT[0]]}])
async def test_a_long_wait_that_is_essential_or_chosen_by_name_keeps_its_place(asked):
    assert take_all(agenda_of([LONG[0], SHORT[0]], **asked)) == [LONG[0], SHORT[0]]


async def test_scenarios_that_are_put_back_come_first_in_their_order_and_in_their_own_queue():
    agenda = agenda_of([SHORT[2], LONG[1]])
    agenda.put_first(*map(scenario, [SHORT[0], LONG[0], SHORT[1]]))
    assert (take_all(agenda), agenda.take_long()) == (SHORT[:3], scenario(LONG[0]))


async def test_a_discarded_scenario_is_not_taken():
    agenda = agenda_of([*SHORT[:2], *LONG[:2]])
    for each in (SHORT[0], LONG[0], SHORT[5]):
        agenda.discard(scenario(each))
    assert (take_all(agenda), agenda.take_long()) == ([SHORT[1]], scenario(LONG[1]))


async def test_a_scenario_with_a_foreseeable_outcome_comes_last_unless_it_is_essential():
    agenda = agenda_of(SHORT[:3], essential=SHORT[:1], foreseeable=SHORT[:2])
    assert take_all(agenda) == [SHORT[0], SHORT[2], SHORT[1]]


async def test_the_job_with_the_cluster_takes_no_long_wait_while_short_scenarios_are_left():
    agenda = agenda_of([*CLUSTER, *LONG], jobs=2)
    assert (take(agenda), agenda.take_long()) == (CLUSTER[0], None)


@pytest.mark.parametrize(("between", "second"), [(SHORT[:2], CLUSTER[1]), (SHORT, SHORT[0])])
async def test_the_job_with_the_cluster_passes_over_only_a_few_scenarios_to_keep_it(
    between, second
):
    agenda = agenda_of([CLUSTER[0], *between, CLUSTER[1]], jobs=2)
    assert [take(agenda), take(agenda)] == [CLUSTER[0], second]


async def test_a_job_keeps_to_the_order_while_the_only_other_one_waits():
    names = [CLUSTER[0], SHORT[0], CLUSTER[1]]
    agenda = agenda_of(names, jobs=2)
    with agenda.waiting():
        assert take_all(agenda) == names


@pytest.mark.parametrize(("essential", "second"), [([], SHORT[0]), (CLUSTER[1:], CLUSTER[1])])
async def test_another_job_starts_a_cluster_only_for_an_essential_scenario(essential, second):
    agenda = agenda_of([*CLUSTER, SHORT[0]], essential=essential, jobs=2)
    assert [take(agenda), await take_in_another_job(agenda)] == [CLUSTER[0], second]
