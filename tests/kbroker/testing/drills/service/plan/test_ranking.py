from collections import Counter
from dataclasses import replace
from itertools import groupby

from kbroker.harness.control.drills.troubles.profile import Pace
from kbroker.testing.drills.service.plan.ranking import CLUSTER_CELLS, in_order
from tests.kbroker.testing.drills.service.samples import cell

from .plans import WITH_LINK, cells_of

CELLS = cells_of()


def times_first(*names, tried=()):
    """Count how often each cell comes first among these, in 200 orders."""
    cells = [cell(each) for each in names]
    counts = Counter(str(in_order(cells, WITH_LINK, n, tried)[0]) for n in range(200))
    return [counts[each] for each in names]


def test_a_number_repeats_its_order_on_a_machine_of_another_speed():
    slow = replace(WITH_LINK, pace=Pace(start_s=20, work_s=3, commit_s=8))
    ordered = in_order(CELLS, WITH_LINK, 7)
    assert in_order(CELLS[::-1], slow, 7) == ordered != in_order(CELLS, WITH_LINK, 8)
    assert Counter(ordered) == Counter(CELLS)


def test_ten_short_searches_cover_several_times_the_cells_of_one():
    assert len({each for n in range(10) for each in in_order(CELLS, WITH_LINK, n)[:20]}) > 60


def test_a_failed_call_to_the_database_mostly_runs_before_a_failed_fetch():
    last_call, first_call, fetch = times_first("db.3+reset", "db.1+reset", "fetch+refused")
    assert last_call > first_call > fetch > 0


def test_a_pair_mostly_runs_after_its_parts_unless_it_is_a_leading_one():
    single, leading, plain = times_first(
        "db.3+sigterm", "db.3+down+sigterm", "db.3+down+sigkill", tried=[cell("write+sigterm")]
    )
    assert single > leading > plain > 0


def test_the_cells_for_a_cluster_come_in_groups_that_leave_time_for_others():
    for number in range(5):
        ordered = in_order(CELLS, WITH_LINK, number)
        runs = [len([*run]) for key, run in groupby(ordered, lambda e: e.wants_cluster) if key]
        assert len(runs) > 1
        assert all(each % CLUSTER_CELLS == 0 for each in runs[:-1])
