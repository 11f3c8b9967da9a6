"""Reruns of scenarios on a fresh service, with scripted rounds."""

from kbroker.drills.run.services.description import System
from kbroker.drills.search.scenario_runner import ScenarioRunner
from tests.kbroker.drills.samples import options, profile, scenario

from .searches import World


async def test_a_rerun_that_ends_before_its_last_scenario_has_no_findings(autojump_clock):
    world = World()
    world.loses = lambda name: name == "db.1+reset"
    system = System(
        options=options(),
        template=None,
        profile=profile(),
        expected_results=world.books.expected_results,
        can_share_start=False,
    )
    scenario_runner, first, last = (
        ScenarioRunner(system, world.driver),
        scenario("db.1+reset"),
        scenario("db.2+reset"),
    )

    assert (await scenario_runner.rerun(first, is_thorough=False)).verdict.errors
    assert not (await scenario_runner.rerun(first, last, is_thorough=False)).verdict.findings
    assert world.starts == [["db.1+reset"], ["db.1+reset"]]
