"""`matrix.toml` covers each rule, and says nothing that no test holds true."""

import re
from pathlib import Path

from kbroker.config.allowances import RULE_NAMES
from kbroker.harness.check.libraries import LIBRARIES

from .scenario import MATRIX

ROWS = MATRIX["rows"]


def test_each_rule_has_an_application():
    assert {row["rule"] for row in ROWS.values()} == set(RULE_NAMES)


def test_each_library_that_the_checker_knows_has_a_column():
    assert sorted(MATRIX["libraries"]) == sorted(LIBRARIES.keys() - {""})


def test_each_row_has_a_test():
    files = set(Path(__file__).parent.glob("test_*.py")) - {Path(__file__)}
    tests = {name for each in files for name in re.findall(r"def (test_\w+)", each.read_text())}
    assert tests == {f"test_{name}" for name in ROWS}


def test_each_exception_is_of_a_known_kind_and_library():
    for row in ROWS.values():
        for kind in row.keys() - {"rule", "level", "application"}:
            assert kind in ("levels", "cannot", "unseen", "unfixed", "rarely")
            assert set(row[kind]) <= set(MATRIX["libraries"])
