import pytest

from kbroker.drills.events.trace import Location, Trace
from kbroker.drills.faults.events import (
    Committed,
    Truncated,
)

IN, OTHER = ("in", 0), ("in", 1)


@pytest.mark.parametrize(
    ("truncation", "holds"),
    [
        (Truncated(5, IN, 3), False),
        (Truncated(5, IN, 4), True),
        (Truncated(5, OTHER, 0), True),
        (Truncated(1, IN, 0), True),
        (Truncated(9, IN, 0), True),
    ],
)
def test_an_offset_belongs_to_another_record_only_after_a_truncation_has_removed_it(
    truncation, holds
):
    assert Location(IN, 3, 2).holds_at(8, [truncation]) is holds
    assert Location(IN, 3, 8).holds_at(2, [truncation]) is holds


def test_a_commit_of_a_records_own_offset_does_not_release_it():
    trace = Trace(steps=[Committed(1, IN, 11), Committed(2, IN, 12)], locations=[Location(IN, 11)])
    assert trace.released_s == 2
