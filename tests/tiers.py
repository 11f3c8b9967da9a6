"""Leaves the long tests out of a run, and says how many. CONTRIBUTING.md explains the marks."""

from collections import Counter

import pytest

# These folders need Java and more, so they run only if they are named (see pyproject.toml).
# Their tiers are the markers `ci` and `full`.
WITH_OTHER_SOFTWARE = ("bench", "compat", "interop")
COMMANDS = {"slow": "pytest -n auto -m 'slow and not full'", "full": ".ci/full"}


class Tiers:
    """A pytest plugin. `-m` overrides it, and a run that is given paths includes the slow tests."""

    def __init__(self):
        self.left_out = Counter()

    def pytest_configure(self, config):
        config.addinivalue_line("markers", "slow: runs in .ci/run, or if pytest is given a path")
        config.addinivalue_line(
            "markers", "slow_seeds: all values of `seed` but the first are slow"
        )

    @pytest.hookimpl(tryfirst=True)  # before `-m` reads the marks
    def pytest_collection_modifyitems(self, config, items):
        ours = [item for item in items if item.nodeid.startswith("tests/")]
        ours = [item for item in ours if item.nodeid.split("/")[1] not in WITH_OTHER_SOFTWARE]
        _mark_later_seeds(ours)
        if config.option.markexpr:
            return
        marks = ("full",) if _has_paths(config) else ("full", "slow")
        long = {
            item: mark for mark in marks[::-1] for item in ours if item.get_closest_marker(mark)
        }
        self.left_out = Counter(long.values())
        if hasattr(config, "workeroutput"):  # with -n, only the workers collect tests
            config.workeroutput["left_out"] = dict(self.left_out)
        config.hook.pytest_deselected(items=list(long))
        items[:] = [item for item in items if item not in long]

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node):
        """Take the counts from a worker. All have the same, and one that has crashed has none."""
        self.left_out |= Counter(getattr(node, "workeroutput", {}).get("left_out"))

    @pytest.hookimpl(trylast=True)
    def pytest_terminal_summary(self, terminalreporter, config):
        lines = [
            f"Left out {self.left_out[mark]:,} tests marked `{mark}`. Run them with: {command}"
            for mark, command in COMMANDS.items()
            if self.left_out[mark]
        ]
        if not (_has_paths(config) or config.option.markexpr):
            lines.append("Left out the tests that need Java and more. Run them with: .ci/run")
        for line in lines:
            terminalreporter.write_line(line)


def _has_paths(config):
    return config.args_source is pytest.Config.ArgsSource.ARGS


def _mark_later_seeds(items):
    first_seeds = {}
    for item in items:
        if item.get_closest_marker("slow_seeds"):
            seed = item.callspec.params["seed"]
            if first_seeds.setdefault(item.function, seed) != seed:
                item.add_marker(pytest.mark.slow)
