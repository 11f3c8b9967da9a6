"""The text that each mutant of `tests.sim.mutants` replaces occurs once in the product."""

from __future__ import annotations

import pytest

from .mutants import MUTANTS, OF_CLEANINGS, OF_DIRECTED_TESTS, ROOT, Mutant


@pytest.mark.parametrize(
    "mutant", MUTANTS + OF_CLEANINGS + OF_DIRECTED_TESTS, ids=lambda mutant: mutant.name
)
def test_each_mutant_matches_exactly_one_place_in_its_source_file(mutant: Mutant) -> None:
    text = (ROOT / mutant.file).read_text()
    assert text.count(mutant.old) == 1
    assert mutant.new != mutant.old
