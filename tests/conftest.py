"""Settings and fixtures for all tests. No test measures time, so all pass on a busy machine."""

import gc
import os
import sys
from typing import TYPE_CHECKING

import pytest
import trio
import trio.testing

from kbroker.common import threads
from kbroker.pytest_plugin import _is_check_asked

from . import randomness  # noqa: F401 (it loads the profile of Hypothesis)
from .kit.signals import IS_WINDOWS, restore_signals
from .on_windows import OnWindows
from .scheduling import Scheduling
from .sim.simulator.clock import BusyThreads, patient_clock
from .tiers import Tiers
from .tracebacks import Tracebacks
from .turns import Turns

if TYPE_CHECKING:
    from collections.abc import Generator, Iterator

    from xdist.remote import Producer

YOUNG_OBJECTS_MAX = 20_000  # with Python's own threshold, collections take a tenth of the time


@pytest.fixture
def busy_threads(monkeypatch: pytest.MonkeyPatch) -> BusyThreads:
    """Track the worker threads that the test is running."""
    busy = BusyThreads(trio.to_thread.run_sync, threads.start)
    monkeypatch.setattr(trio.to_thread, "run_sync", busy.run_sync)
    monkeypatch.setattr(threads, "start", busy.start)
    return busy


@pytest.fixture
def autojump_clock(busy_threads: BusyThreads) -> trio.testing.MockClock:
    """Replace pytest-trio's clock with one whose virtual time waits for worker threads."""
    return patient_clock(busy_threads)


turns = Turns()


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(Tiers())
    config.pluginmanager.register(Tracebacks(), "tracebacks")
    if IS_WINDOWS:
        config.pluginmanager.register(OnWindows())
    # `gc.freeze` below hides the object that refers to Hypothesis's own generator on Python 3.14.
    config.addinivalue_line("filterwarnings", "ignore:It looks like `register_random` was passed")
    # Tests start hundreds of processes, and each would compile the broker again.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    sys.dont_write_bytecode = False
    gc.disable()  # until the tests are collected, which leaves little garbage
    restore_signals()
    turns.watch()  # before tests are collected: pytest-trio takes trio.run then


@pytest.hookimpl(wrapper=True, optionalhook=True)
def pytest_xdist_auto_num_workers() -> Generator[None, int, int]:
    """Add a worker to `-n auto`, since tests with real processes mostly wait."""
    return (yield) + 1


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> Scheduling | None:
    return Scheduling(config, log) if config.getoption("dist") == "loadfile" else None


@pytest.hookimpl(wrapper=True)  # before other plugins order the tests
def pytest_collection_modifyitems(
    config: pytest.Config, items: list[pytest.Item]
) -> Iterator[None]:
    """With `-n`, start the whole runs at the top of tests/ first.

    They mostly wait, which would leave the cores idle at the end.
    """
    if hasattr(config, "workerinput"):
        items.sort(key=lambda item: (len(item.path.parts), item.path.parts))
    yield


def pytest_collection_finish() -> None:
    """Freeze the collected tests, so that the garbage collector does not walk them again."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(YOUNG_OBJECTS_MAX)
    gc.enable()


# As an autouse fixture, this would add a tenth to pytest's own time for each test.
@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown() -> Iterator[None]:
    """Fail any test during which one of the product's tasks blocks the event loop."""
    try:
        yield
    finally:
        faults, turns.faults = turns.faults, []
    assert not faults, "\n".join(faults)


@pytest.hookimpl(wrapper=True, tryfirst=True)  # around the hook of kbroker's plugin
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Keep the findings that our tests provoke out of the summary, unless the run asks for a check.

    `-rP` still shows them with their test, and an error still fails it.
    """
    report = yield
    if hasattr(report, "kafka_seen") and not _is_check_asked(item.config):
        del report.kafka_seen
        report.sections += [("kbroker", text) for text in vars(report).pop("kafka_findings", ())]
    return report
