"""No trouble and no size is without a row in the tables of these tests."""

from kbroker.drills.troubles.definitions import TROUBLES
from tests.kbroker.drills.samples import cell

from . import faults, shapes, steps

ROWS = [
    *(*steps.STEPS, *faults.REQUESTS, *faults.CONDITIONS, *faults.HANGS, faults.FLAKY),
    *(f"db.1+{each}" for each in faults.LINKS),
    *(f"idle+{each}" for each in (*shapes.SHAPES, *shapes.LOADS, "cold", "no-sessions")),
]
TRIED = [trouble for each in ROWS for trouble in cell(each).troubles]


def test_each_trouble_has_a_row():
    assert {each.name for each in TRIED} == set(TROUBLES)


def test_each_size_has_a_row_with_another_value_than_its_default():
    tried = {(each.name, size.name) for each in TRIED for size in each.chosen}
    assert tried == {(name, size.name) for name, each in TROUBLES.items() for size in each.sizes}


def test_a_trouble_that_takes_time_has_a_size_for_it_unless_it_never_ends():
    timed = (each for each in TROUBLES.values() if each.lasts_s)
    endless = {e.name for e in timed if "lasts" not in (s.name for s in e.sizes)}
    assert endless == {"silent-node", "first-node-silent"}
