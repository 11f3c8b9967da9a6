"""Whole runs of a scripted service, before and after its failures are accepted."""

import random
import tomllib

import pytest

from kbroker.drills.accepting.tables import REASON, read_accepted
from kbroker.drills.catalogue import drill_of
from kbroker.drills.events.proof import INHERITED
from kbroker.drills.plan.fixed import Fixed
from kbroker.drills.plan.planning import Planned
from kbroker.drills.plan.schedule import Schedule
from kbroker.drills.report_building.bugs import with_bugs
from kbroker.drills.report_building.coverage import essential_results
from kbroker.drills.report_building.drills import baseline_result, drill_result
from kbroker.drills.report_types import Accepted, DrillReport
from kbroker.drills.reports.text import brief, details
from kbroker.drills.round_verdicts import Verdict
from kbroker.drills.run.services.description import System
from tests.kbroker.drills.samples import STALLED, checked, observed, options, scenario

from .searches import World

LEFT = STALLED | {"has_members": False, "is_polling": False}
MISSED = {"unreached": "no call came"}
EXITS = STALLED | {"end": "exits", "exit": "exited with status 1: KeyError: 'id'"}
# How a round with a missing result may end.
ENDS = [
    *({}, LEFT, STALLED, EXITS, LEFT | MISSED, STALLED | MISSED, MISSED),
    *(EXITS | {"exit": "exited with status 1"}, {"end": "uncommitted"}),
    {"findings": [checked("commit-past-end", topic="in")]},
    LEFT | {"findings": [checked("write-abandoned", "warning"), checked("commit-past-end")]},
]
SCENARIOS = [
    *("db.1+reset", "db.2+reset", "cache.1+reset", "write+reset", "commit+sigkill"),
    *("commit+eviction", "sync-group+server-error", "write+move", "db.1+reset+sigkill"),
    *("db.2+reset+sigterm", "db.2+down:lasts=7s", "db.2+down:lasts=7s+large:bytes=1000"),
]


@pytest.fixture
def run():
    async def run(names, end_of, essential=(), **asked):
        """Drill a service. `end_of` gets a start's scenarios, and returns None if all is well."""

        async def run_round(live, scenario, cut_s=None):
            end = end_of([*live.names, str(scenario)])
            world.loses = lambda _: end is not None
            return await world.run_round(live, scenario, **end or {})

        world = run.world = World()
        world.driver.run_round = run_round
        await world.run(names, budget_s=10_000, essential=essential, **asked)
        given, verdicts = options(**asked), world.search.verdicts
        baseline = baseline_result(given, None, Verdict(observed()))
        reference = System(
            options=given, template=None, expected_results=world.books.expected_results
        ).reference
        drills = [
            baseline,
            *(drill_result(given, reference, Planned(drill_of(e)), verdicts, []) for e in verdicts),
        ]
        fixed = [Fixed(each, (scenario(each),)) for each in essential]
        schedule = Schedule(
            scenarios=[], search_s=0, essential=[*map(scenario, essential)], fixed=fixed
        )
        found = essential_results(schedule, verdicts, "")
        report = DrillReport(command=["x"], is_service=True, drills=drills, essential=found)
        return with_bugs(report, given, verdicts)

    return run


def pasted(report):
    lines = (each.strip() for each in brief(report).splitlines())
    tables = [each for each in lines if each.endswith("]]") or each.partition(" ")[2][:2] == "= "]
    found = tomllib.loads("\n".join(tables).replace(REASON, "SHOP-12"))
    return read_accepted(found.get("accept", []), ["db", "cache"])


def random_service(seed):
    """Return a service with a few bugs, which each need a fault and maybe an earlier one."""
    draw = random.Random(seed)
    words = sorted({word for each in SCENARIOS for word in each.split("+")[1:]} | set(SCENARIOS))
    bugs = [
        (draw.choice(words), draw.choice(["", "", draw.choice(words)]), draw.choice(ENDS))
        for _ in range(draw.randint(1, 3))
    ]

    def end_of(start):
        *earlier, last = start
        found = (end for word, first, end in bugs if word in last and first in ",".join(earlier))
        return next(found, None)

    return draw.sample(SCENARIOS, 6), end_of


@pytest.mark.parametrize("fail_on", ["error", "warning"])
@pytest.mark.parametrize(
    "seeds", [range(4), pytest.param(range(4, 100), marks=pytest.mark.slow)], ids=["few", "many"]
)
async def test_the_printed_lines_make_the_same_run_pass(autojump_clock, run, seeds, fail_on):
    failures = 0
    for seed in seeds:
        report = await run(*random_service(seed), fail_on=fail_on)
        again = await run(*random_service(seed), fail_on=fail_on, accepted=pasted(report))
        assert not again.has_failed, f"{seed}:\n{details(report)}\n{details(again)}"
        assert "no longer fails" not in {each.state for each in again.accepted}, seed
        failures += report.has_failed
    assert failures > len(seeds) / 3


RACE = ["commit+eviction", "commit+sigkill", "write+sigterm", "write+reset", "db.1+reset"]
# As 0.21.0 printed it for a race, apart from the reason and the topic's name.
ENTRY_OF_0_21 = """
[[accept]]
reason = "SHOP-12"
harm = "lost"
id = "harm-after:sigkill"
where = ["out"]
scenarios = ["commit+sigkill"]
frequency = "3 of 3"
"""


async def test_a_loss_in_five_scenarios_is_confirmed_and_reported_once(autojump_clock, run):
    report = await run(RACE, lambda _: {})
    assert [each.scenarios for each in report.bugs] == [RACE]
    assert f"Seen in {', '.join(RACE[:4])} and {RACE[4]}." in brief(report)
    assert run.world.starts == [*[RACE[:1]] * 4, RACE[1:]]
    entries = pasted(report)
    assert not (await run(RACE, lambda _: {}, accepted=entries)).has_failed
    assert (await run(["cache.1+reset"], lambda _: {}, accepted=entries)).has_failed


async def test_an_entry_for_harm_after_one_fault_does_not_accept_that_bug_after_others(
    autojump_clock, run
):
    entries = read_accepted(tomllib.loads(ENTRY_OF_0_21)["accept"], [])
    report = await run([*RACE, "write+sigkill"], lambda _: {}, accepted=entries)
    assert report.accepted[0].seen_in == ["commit+sigkill", "write+sigkill"]
    assert [each.scenarios for each in report.bugs] == [[RACE[0], *RACE[2:]]]


@pytest.mark.parametrize("hang", [LEFT, STALLED])
async def test_one_entry_accepts_a_hang_in_each_scenario_even_before_its_fault(
    autojump_clock, run, hang
):
    def end_of(start):
        return hang | (MISSED if "sync-group" in start[-1] else {})

    names = ["sync-group+server-error", "commit+eviction"]
    (entry,) = pasted(await run(names[:1], end_of))
    again = await run(names, end_of, essential=names, accepted=[entry])
    assert [each.outcome for each in again.drills[1:]] == ["accepted"] * 2
    assert not again.missing_essentials
    assert (await run(names[:1], lambda _: EXITS, accepted=[entry])).has_failed


@pytest.mark.parametrize(
    ("unreached", "state"), [("no call came", "happened"), (INHERITED, "not reached")]
)
async def test_an_accepted_hang_stands_for_an_essential_fault_unless_it_was_inherited(
    autojump_clock, run, unreached, state
):
    def end_of(start):
        return None if start[-1] == names[0] else LEFT | {"unreached": unreached}

    names = ["commit+eviction", "sync-group+server-error"]
    entries = pasted(await run(names[1:], lambda _: LEFT))
    report = await run(names, end_of, essential=names, accepted=entries)
    assert (run.world.starts == [names]) is (state == "happened")  # or else it is retried
    assert report.essential[1].state == state


async def test_the_lines_also_accept_what_only_a_later_repeat_has_shown(autojump_clock, run):
    ends = iter([LEFT, LEFT, EXITS, LEFT])
    entries = pasted(await run(SCENARIOS[:1], lambda _: next(ends)))
    assert not (await run(SCENARIOS[:1], lambda _: EXITS, accepted=entries)).has_failed


@pytest.mark.parametrize(
    ("frequency", "fails_at", "state", "starts"),
    [
        ("3 of 3", 1, "still fails", 1),
        ("3 of 3", 3, "still fails", 3),
        ("3 of 3", None, "no longer fails", 3),
        ("", 5, "still fails", 5),
        ("", None, "no longer fails", 5),
        ("1 of 3", None, "not checked", 1),
    ],
)
async def test_a_scenario_that_passes_is_repeated_until_luck_is_unlikely(
    autojump_clock, run, frequency, fails_at, state, starts
):
    def race(_):
        return {} if len(run.world.starts) == fails_at else None

    entry = Accepted(reason="r", harm="lost", scenarios=["write+reset"], frequency=frequency)
    report = await run(entry.scenarios, race, accepted=[entry])
    assert (report.accepted[0].state, len(run.world.starts)) == (state, starts)
    assert not report.has_failed


async def test_a_failure_records_how_often_it_came(autojump_clock, run):
    ends = iter([{}, {}, None, {}])
    (entry,) = pasted(await run(SCENARIOS[:1], lambda _: next(ends)))
    assert entry.frequency == "2 of 3"


async def test_a_failure_is_gone_only_once_each_aim_of_its_scenario_has_passed_often_enough(
    autojump_clock, run
):
    names = ["commit@audit+eviction", "commit@billing+eviction"]
    entry = Accepted(reason="r", harm="lost", scenarios=["commit+eviction"], frequency="3 of 3")
    report = await run(names, lambda _: None, accepted=[entry])
    rounds = [name for start in run.world.starts for name in start]
    assert (report.accepted[0].state, *map(rounds.count, names)) == ("no longer fails", 3, 3)
