"""Reruns of cells on a fresh service, with scripted rounds."""

from kbroker.drills.run.services.description import System
from kbroker.drills.search.cell_runner import CellRunner
from tests.kbroker.drills.samples import cell, options, profile

from .searches import World


async def test_a_rerun_that_ends_before_its_last_cell_has_no_findings(autojump_clock, monkeypatch):
    world = World(monkeypatch)
    world.loses = lambda name: name == "db.1+reset"
    system = System(
        options=options(),
        template=None,
        profile=profile(),
        expected_results=world.books.expected_results,
        can_share_start=False,
    )
    cell_runner, first, last = CellRunner(system, []), cell("db.1+reset"), cell("db.2+reset")

    assert (await cell_runner.rerun(first, is_thorough=False)).verdict.errors
    assert not (await cell_runner.rerun(first, last, is_thorough=False)).verdict.findings
    assert world.starts == [["db.1+reset"], ["db.1+reset"]]
