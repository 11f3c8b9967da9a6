"""Deselects the tests that `.ci/run` runs with the same input, release, disk and options.

`.ci/full` loads this plugin with `pytest -p tests.repeats`.
"""

import pytest

from .ci_calls import calls_of_run, same_variant, selects
from .randomness import is_random


@pytest.hookimpl(trylast=True)  # after other plugins have added their marks
def pytest_collection_modifyitems(config, items):
    calls = same_variant(calls_of_run(), config.invocation_params.args)
    repeats = {item for item in items if not is_random(item) and _is_selected(item, calls)}
    config.hook.pytest_deselected(items=list(repeats))
    items[:] = [item for item in items if item not in repeats]


def _is_selected(item, calls):
    marks = {mark.name for mark in item.iter_markers()}
    return any(selects(call, item.nodeid, marks) for call in calls)
