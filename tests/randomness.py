"""A pytest plugin that fails a randomized test which `.ci/full` would not give new input.

`.ci/full` must know such a test before it runs, so it needs the mark `random`, unless it is `full`
or decorated with `@given`.
"""

import pytest
from hypothesis import is_hypothesis_test, register_random, settings

from .kit.seeds import sources_used

# The same examples each time, so that a failure is due to the change. For others:
# `pytest --hypothesis-profile new`.
settings.register_profile("kbroker", deadline=None, derandomize=True)
# Hypothesis's default is True on a CI service, which it also detects by GITHUB_ACTIONS.
settings.register_profile("new", deadline=None, derandomize=False)
settings.load_profile("kbroker")

sources_by_fixture = {}  # of the fixture that was last set up with each name


def is_random(item):
    """Return whether a test declares that it takes new seeds or examples."""
    return bool(item.get_closest_marker("random")) or is_hypothesis_test(getattr(item, "obj", None))


class HypothesisWatch:
    """Notices each example, because Hypothesis seeds every registered generator before one."""

    def seed(self, _):
        sources_used.add("Hypothesis")

    def getstate(self):
        return None

    def setstate(self, _):
        pass


WATCH = HypothesisWatch()  # Hypothesis keeps only a weak reference


def pytest_configure():
    register_random(WATCH)


def pytest_collection_finish():
    if sources_used:
        raise pytest.UsageError(f"use {min(sources_used)} in a test, not during an import")


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef):
    """Remember a fixture's sources, since only the first test that shares it sets it up."""
    earlier = set(sources_used)
    sources_used.clear()
    try:
        return (yield)
    finally:
        sources_by_fixture[fixturedef.argname] = set(sources_used)
        sources_used.update(earlier)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item):
    for name in getattr(item, "fixturenames", ()):
        sources_used.update(sources_by_fixture.get(name, ()))
    try:
        yield
    finally:
        used = sorted(sources_used)
        sources_used.clear()
    if used and not is_random(item) and not item.get_closest_marker("full"):
        pytest.fail(f"the test uses {used[0]}, so it needs the mark `random`", pytrace=False)
