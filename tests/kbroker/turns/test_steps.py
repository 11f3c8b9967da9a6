"""Lists that are built in steps equal those that are built at once."""

import pytest

from kbroker.turns.steps import LARGE_ENTRIES, ORDINARY_ENTRIES, at_once, converted, in_order, keep

SIZES = [0, 1, ORDINARY_ENTRIES + 1, LARGE_ENTRIES, LARGE_ENTRIES + 1, 3 * LARGE_ENTRIES]


@pytest.mark.parametrize("size", SIZES)
def test_converting_filtering_and_sorting_keep_the_order(size):
    items = list(range(size))
    assert at_once(converted(items, lambda n: None if n % 3 else -n)) == [-n for n in items[::3]]
    assert at_once(in_order(items, lambda n: n % 7)) == sorted(items, key=lambda n: n % 7)
    at_once(keep(items, lambda n: n % 2 == 0))
    assert items == list(range(0, size, 2))


def test_a_long_collection_is_copied_after_the_first_pause_and_may_change_from_then_on():
    items = dict.fromkeys(range(2 * LARGE_ENTRIES))
    steps = converted(items, str)
    next(steps)
    del items[0]
    next(steps)
    items.clear()
    assert at_once(steps) == [str(n) for n in range(1, 2 * LARGE_ENTRIES)]
