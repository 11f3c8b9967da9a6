"""The tests mirror the package, and .ci/full leaves none of them out."""

import re
from pathlib import Path

from tests.manual import LINKED

ROOT = Path(__file__).parents[1]
PARTS_MAX = 18  # more would no longer show at a glance what kbroker consists of


def packages_below(folder):
    return {path.parent.relative_to(folder) for path in folder.rglob("__init__.py")}


def parts():
    found = (*ROOT.glob("kbroker/*/__init__.py"), *ROOT.glob("kbroker/[a-z]*.py"))
    return {path.relative_to(ROOT / "kbroker").parts[0] for path in found} | set(LINKED)


def test_kbroker_has_few_parts_and_the_architecture_names_each():
    page = (ROOT / "docs" / "architecture.md").read_text("utf-8")
    assert "broker" in parts()
    assert len(parts()) <= PARTS_MAX
    assert {name for name in parts() if not re.search(rf"\| `{name}/?` \|", page)} == set()


def test_every_folder_of_tests_mirrors_a_package_and_every_part_has_one():
    mirrors = packages_below(ROOT / "tests" / "kbroker")
    assert mirrors - packages_below(ROOT / "kbroker") == set()
    tested = {path.name for path in (*ROOT.glob("tests/*/"), *ROOT.glob("tests/kbroker/*/"))}
    assert parts() - tested == {"pytest_plugin.py"}  # tests/kbroker/testing has its tests


def test_every_interop_folder_with_long_tests_is_in_a_part_of_ci_full():
    named = set(re.findall(r"\$interop/(\w+)", (ROOT / ".ci" / "full").read_text("utf-8")))
    tests = ROOT.glob("tests/interop/*/test_*.py")
    with_long_tests = {path.parent.name for path in tests if "mark.full" in path.read_text("utf-8")}
    assert "replication" in with_long_tests
    assert with_long_tests - named == set()
