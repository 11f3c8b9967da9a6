"""The text that each mutant of `tests.sim.mutants` replaces occurs once in the product."""

import pytest

from .mutants import COPIED, MUTANTS, OF_CLEANINGS, OF_DIRECTED_TESTS, ROOT, Mutant


@pytest.mark.parametrize(
    "mutant", MUTANTS + OF_CLEANINGS + OF_DIRECTED_TESTS, ids=lambda mutant: mutant.name
)
def test_each_mutant_matches_exactly_one_place_in_its_source_file(mutant: Mutant) -> None:
    text = (ROOT / mutant.file).read_text("utf-8")
    count = text.count(mutant.old)
    assert count == 1, (
        f"The product is not at fault: a name or a line of {mutant.file} has changed. In "
        f"tests/sim/mutants.py, update this mutant's texts. It replaces {mutant.old!r}."
    )
    assert mutant.new != mutant.old


def test_the_copy_for_a_mutant_has_every_folder_that_the_package_links_to() -> None:
    linked = {path.name for path in (ROOT / "kbroker").iterdir() if (ROOT / path.name).is_dir()}
    assert {"wire", "compat"} <= linked
    assert linked - {"__pycache__"} <= set(COPIED)
