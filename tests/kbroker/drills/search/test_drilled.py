"""The run of all drills of a service, with scripted rounds."""

from kbroker.drills.faults.moments import Site
from kbroker.drills.interruption import Interruption
from kbroker.drills.plan.schedule import Schedule
from kbroker.drills.round_verdicts import Verdict
from kbroker.drills.run.services.description import System
from kbroker.drills.search import drilled
from tests.kbroker.drills.samples import (
    DB,
    Books,
    invoice,
    options,
    profile,
    round_with,
    scenario,
    working,
)

from .searches import RESETS, World


async def test_a_loss_in_one_round_of_the_search_without_a_fault_fails_the_baseline_run(
    autojump_clock, monkeypatch
):
    # A field has changed, so the search plays rounds without a fault. Only the first has a loss.
    world = World()
    world.books = Books(lambda ids: [invoice(each, minute=1) for each in ids])
    world.results_of = lambda ids: [invoice(each, minute=2) for each in ids]
    world.loses = lambda name: name == "idle" and len(world.faultless_starts) == 1
    system = System(
        options=options(),
        template=None,
        profile=profile(calls=working(DB, Site.WRITE, Site.COMMIT)),
        expected_results=world.books.expected_results,
        can_share_start=True,
    )

    schedule = Schedule(scenarios=[scenario(RESETS[0])], search_s=300)

    async def baseline_run(*_):
        return Verdict(round_with()), system

    monkeypatch.setattr(drilled, "Template", lambda *_: None)
    monkeypatch.setattr(drilled, "baseline_run", baseline_run)
    monkeypatch.setattr(drilled, "schedule_of", lambda *_: schedule)
    monkeypatch.setattr(drilled, "Driver", lambda: world.driver)
    report = await drilled.drill_service(options(), lambda _: None, lambda *_: None, Interruption())
    baseline = report.drills[0]
    assert (baseline.name, baseline.result) == ("baseline", "failed")
    assert "without any fault, though not in every run" in baseline.findings[0].message
