"""The comparison of outcomes reports each test whose outcome is not as listed."""

from typing import TYPE_CHECKING

import pytest

from tests.interop.foreign.outcomes import differences, expectations

if TYPE_CHECKING:
    from pathlib import Path


LISTED = """\
# a suite
passed a
failed b  # needs ACLs
passed kbroker:failed c  # needs transactions
"""


@pytest.fixture
def listed(tmp_path: Path) -> Path:
    path = tmp_path / "suite.outcomes"
    path.write_text(LISTED)
    return path


@pytest.mark.parametrize(
    ("broker", "found", "sentences"),
    [
        ("apache", {"a": "passed", "b": "failed", "c": "passed"}, []),
        ("kbroker", {"a": "passed", "b": "failed", "c": "failed"}, []),
        ("kbroker", {"a": "passed", "b": "failed", "c": "passed"}, ["c: passed, expected: failed"]),
        ("apache", {"b": "failed", "c": "passed"}, ["a: not run, expected: passed"]),
        (
            "apache",
            {"a": "passed", "b": "failed", "c": "passed", "d": "passed"},
            ["d: passed, expected: not listed"],
        ),
    ],
)
def test_outcomes_that_differ_from_the_expected_list_are_reported(
    listed: Path, broker: str, found: dict[str, str], sentences: list[str]
) -> None:
    assert differences(expectations(listed), found, broker) == sentences


@pytest.mark.parametrize("line", ["failed d", "odd d  # why", "passed a", "passed d e f"])
def test_a_malformed_line_in_an_outcomes_file_is_refused(listed: Path, line: str) -> None:
    listed.write_text(f"{LISTED}{line}\n")
    with pytest.raises(ValueError, match=r"suite\.outcomes:5"):
        expectations(listed)
