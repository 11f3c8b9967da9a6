"""`matrix.toml` covers each rule, and says nothing that no test holds true."""

import re
from pathlib import Path

import pytest

from kbroker.config.parsers.allowances import RULE_NAMES
from kbroker.harness.check.libraries import LIBRARIES
from tests.kbroker.drills.samples import checked

from .scenario import MATRIX, judge

ROWS = MATRIX["rows"]
PREVENTED = {"rule": "commit-goes-back", "level": "warning", "cannot": {"sarama": "a reason"}}
RARE = PREVENTED | {"rarely": {"sarama": "a reason"}}
FOUND = [checked("commit-goes-back", "warning")]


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


@pytest.mark.parametrize(("is_made", "right", "wrong"), [(True, FOUND, []), (False, [], FOUND)])
def test_a_rare_mistake_must_be_found_if_and_only_if_it_was_made(is_made, right, wrong):
    judge(RARE, "sarama", True, is_made, right, None)
    with pytest.raises(AssertionError, match=r"^found "):
        judge(RARE, "sarama", True, is_made, wrong, None)


@pytest.mark.parametrize(("row", "is_faulty"), [(PREVENTED, True), (RARE, False)])
def test_a_prevented_mistake_or_one_of_the_correct_twin_fails_the_run(row, is_faulty):
    with pytest.raises(AssertionError, match="the mistake was made: True"):
        judge(row, "sarama", is_faulty, True, FOUND, None)
