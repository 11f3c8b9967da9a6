"""The mutants of `tests.sim.mutants` still apply to the product."""

import builtins
import re
import symtable
from importlib import import_module

import pytest

from .mutants import (
    COPIED,
    MUTANTS,
    OF_CLEANINGS,
    OF_DIRECTED_TESTS,
    OF_THE_QUORUM,
    ROOT,
    SCENARIOS,
    Mutant,
    refuse_stale,
)

REPLACEMENTS = [*MUTANTS, *OF_CLEANINGS, *OF_DIRECTED_TESTS]


@pytest.mark.parametrize("mutant", REPLACEMENTS, ids=lambda mutant: mutant.name)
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


def undefined_names(source: str) -> set[str]:
    """Return the global names that a module uses but does not define."""
    tables = [symtable.symtable(source, "mutant", "exec")]
    for table in tables:
        tables += table.get_children()
    used = {each.get_name() for table in tables for each in table.get_symbols() if each.is_global()}
    defined = {each.get_name() for each in tables[0].get_symbols() if each.is_local()}
    return {name for name in used - defined - set(dir(builtins)) if not name.startswith("__")}


def test_every_replacement_parses_and_uses_only_names_that_exist():
    """A broker turns a NameError into an error code, so such a mutant would count as found."""
    assert undefined_names("import a\ndef f(b):\n    return a, b, len, moved") == {"moved"}
    for mutant in REPLACEMENTS:
        source = (ROOT / mutant.file).read_text("utf-8").replace(mutant.old, mutant.new)
        assert undefined_names(source) == set(), mutant.name
        for module, name in re.findall(r"from (kbroker\S+) import (\w+)", mutant.new):
            assert hasattr(import_module(module), name), mutant.name


def test_the_directed_test_of_every_mutant_exists():
    scenarios = "".join(path.read_text("utf-8") for path in (ROOT / SCENARIOS).glob("test_*.py"))
    for scenario in filter(None, (mutant.scenario for mutant in REPLACEMENTS)):
        assert (ROOT / scenario).is_file() or f"def {scenario}" in scenarios, scenario


def test_every_raft_mutant_replaces_an_attribute_that_exists():
    for mutant in OF_THE_QUORUM:
        with mutant.at_work():
            pass


def test_a_mutant_that_fails_on_a_moved_name_does_not_count_as_found():
    mutant = MUTANTS[0]
    refuse_stale(mutant, "AttributeError: 'NoneType' object has no attribute 'result'")

    with pytest.raises(RuntimeError, match="no longer applies: NameError"):
        refuse_stale(mutant, "found after 1 seeds: NameError: name 'log' is not defined")
