"""Settings and fixtures for all tests. No test measures time, so all pass on a busy machine."""

from __future__ import annotations

import gc
import os
import random
import sys
from collections import defaultdict
from typing import TYPE_CHECKING

import pytest
import trio
import trio.testing
from hypothesis import is_hypothesis_test, settings

from .kit.signals import restore_signals
from .sim.clock import BusyThreads, patient_clock
from .turns import Turns

if TYPE_CHECKING:
    from collections.abc import Iterator

# The same examples each time, so that a failure is due to the change. For others:
# `pytest --hypothesis-profile new`.
settings.register_profile("kbroker", deadline=None, derandomize=True)
settings.register_profile("new", deadline=None)
settings.load_profile("kbroker")


@pytest.fixture(autouse=True, scope="session")
def _interruptible() -> None:
    restore_signals()


@pytest.fixture
def busy_threads(monkeypatch: pytest.MonkeyPatch) -> BusyThreads:
    """Track the worker threads that the test is running."""
    threads = BusyThreads(trio.to_thread.run_sync)
    monkeypatch.setattr(trio.to_thread, "run_sync", threads.run_sync)
    return threads


@pytest.fixture
def autojump_clock(busy_threads: BusyThreads) -> trio.testing.MockClock:
    """Replace pytest-trio's clock with one whose virtual time waits for worker threads."""
    return patient_clock(busy_threads)


turns = Turns()
# These folders need Java and more, so they run only if they are named (see pyproject.toml).
# Their tiers are the markers `ci` and `full`.
WITH_OTHER_SOFTWARE = ("bench", "compat", "interop")
# pytest spends a few milliseconds on each row of a table, which is more than most rows take.
QUICK_ROWS_MAX = 4


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "slow: runs in .ci/run, or if pytest is given a path")
    # `gc.freeze` below hides the object that refers to Hypothesis's own generator on Python 3.14.
    config.addinivalue_line("filterwarnings", "ignore:It looks like `register_random` was passed")
    # Tests start hundreds of processes, and each would compile the broker again.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    sys.dont_write_bytecode = False
    gc.disable()  # until the tests are collected, which leaves little garbage
    turns.watch()  # before tests are collected: pytest-trio takes trio.run then


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Leave out long tests, unless `-m` selects tests.

    `full` tests are always left out, and `slow` ones if no path is given.
    """
    ours = [item for item in items if item.nodeid.startswith("tests/")]
    ours = [item for item in ours if item.nodeid.split("/")[1] not in WITH_OTHER_SOFTWARE]
    _mark_property_tests(ours)
    _mark_later_seeds(ours)
    _mark_surplus_rows(ours)
    if config.option.markexpr:
        return
    has_paths = config.args_source is pytest.Config.ArgsSource.ARGS
    marks = ("full",) if has_paths else ("full", "slow")
    long = {item for item in ours if any(map(item.get_closest_marker, marks))}
    config.hook.pytest_deselected(items=list(long))
    items[:] = [item for item in items if item not in long]


def _mark_property_tests(items: list[pytest.Item]) -> None:
    """Mark Hypothesis's tests as `slow`: whichever comes first in a process takes seconds."""
    for item in items:
        if is_hypothesis_test(item.function):
            item.add_marker(pytest.mark.slow)


def _mark_later_seeds(items: list[pytest.Item]) -> None:
    """Mark all but the first seed of each test as `slow`."""
    first_seeds = {}
    for item in items:
        seed = item.callspec.params.get("seed") if hasattr(item, "callspec") else None
        if seed is not None and first_seeds.setdefault(item.function, seed) != seed:
            item.add_marker(pytest.mark.slow)


def _mark_surplus_rows(items: list[pytest.Item]) -> None:
    """Keep a fixed sample of each long table quick, and mark its other rows as `slow`."""
    tables = defaultdict(list)
    for item in items:
        if not any(mark.name in ("slow", "full") for mark in item.iter_markers()):
            tables[item.function].append(item)
    for rows in tables.values():
        if len(rows) > QUICK_ROWS_MAX:
            # Taking every n-th row could miss all but one value of a stacked parameter.
            for item in random.Random(0).sample(rows, len(rows) - QUICK_ROWS_MAX):
                item.add_marker(pytest.mark.slow)


def pytest_collection_finish() -> None:
    """Freeze the collected tests, so that the garbage collector does not walk them again."""
    gc.collect()
    gc.freeze()
    gc.enable()


@pytest.fixture(autouse=True)
def _short_turns() -> Iterator[None]:
    """Fail any test during which one of the product's tasks blocks the event loop."""
    yield
    faults, turns.faults = turns.faults, []
    assert not faults, "\n".join(faults)
