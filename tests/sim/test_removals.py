"""The table of a simulation has a line for each place in the source that removes a log."""

import re
from collections import Counter

import pytest

from .checks.audit import table
from .checks.removals import PLACES, PREFIX, SNAPSHOT_PLACES
from .faults.drawn import Fault
from .faults.features import AGE, MISTAKES
from .faults.renewals import WHILE_DOWN, WHILE_FULL
from .mutants import ROOT
from .storm import failure
from .storms.record_storm import RecordStorm


def test_each_place_names_functions_that_the_source_has():
    paths = [*(ROOT / "storage").rglob("*.py"), *(ROOT / "kbroker/broker").rglob("*.py")]
    texts = [path.read_text("utf-8") for path in paths]
    for function in sorted(
        {each for needed in (PLACES | SNAPSHOT_PLACES).values() for each in needed}
    ):
        owner, _, name = function.rpartition(".")
        holders = [text for text in texts if not owner or f"class {owner}" in text]
        assert any(f"def {name}(" in text for text in holders), function


@pytest.mark.slow
def test_a_place_that_is_not_reached_or_not_listed_has_a_line_too(monkeypatch):
    monkeypatch.delitem(PLACES, "retention deletes a segment")
    counts = Counter()
    storm = RecordStorm(1, (Fault(9.0, "reset", 0.0),), clients=(), features=(AGE,))
    assert failure(storm, counts=counts) is None
    assert re.search(rf"^{PREFIX}unlisted, in .* < retention < .* [1-9]\d*$", table(counts), re.M)
    assert re.search(rf"^{PREFIX}a follower truncates +0$", table(counts), re.M)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("seed", "mistake", "place"),
    [
        (1, WHILE_FULL, "a deleted topic's log is deleted unopened"),
        (1, WHILE_DOWN, "an earlier topic's future log is deleted"),
        (8, WHILE_DOWN, "a log whose name differs in case is set aside"),
    ],
)
def test_a_topic_that_is_created_again_at_a_bad_moment_reaches_a_rare_place(seed, mistake, place):
    storm = RecordStorm(seed, (Fault(0.5, mistake, 0.0),), 3, (), features=(MISTAKES,))
    counts = Counter()
    assert failure(storm, counts=counts) is None
    assert counts[PREFIX + place, ""]
