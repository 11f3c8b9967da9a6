"""Shares the compiling of test files among the workers of `pytest -n`."""

import pytest


class SharedCompiling:
    """A pytest plugin for a worker. Every second worker walks the folders backwards.

    Each worker imports every test file. In a new checkout, two that did so in the same order would
    both compile all of them, which takes longer than the rest of the collection.
    """

    def __init__(self, worker_id):
        self._is_backwards = worker_id[-1] in "13579"

    @pytest.hookimpl(wrapper=True)
    def pytest_make_collect_report(self, collector):
        report = yield
        if self._is_backwards and isinstance(collector, pytest.Directory):
            report.result.reverse()
        return report

    @pytest.hookimpl(wrapper=True)  # before other plugins order the tests
    def pytest_collection_modifyitems(self, items):
        """Give all workers the same order, as pytest-xdist requires.

        The whole runs at the top of tests/ come first. They mostly wait, which would leave the
        cores idle at the end.
        """
        items.sort(key=lambda item: (len(item.path.parts), item.path.parts))
        return (yield)
