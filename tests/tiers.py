"""Leaves the long tests out of a run, and says so. CONTRIBUTING.md explains the marks."""

import os
import sys

import pytest

NOT_IN_TESTPATHS = """\
These were the core tests. Left out are the slow ones, and the other folders of tests/: simulated
clusters, most releases' data, the commands, the drills, security, the registry and the docs.
Run those too with: {pytest} -n auto tests
Those with Java and other software are in .ci/run, and the longest in .ci/full."""


class Tiers:
    """A pytest plugin. `-m` overrides it, and a run that is given paths includes the slow tests."""

    def __init__(self):
        self.left_out = 0

    def pytest_collection_modifyitems(self, config, items):
        if config.option.markexpr:
            return
        # A folder that runs only if it is named runs whole.
        named = ("compat/", *(f"{each}/" for each in config.getini("norecursedirs")))
        ours = [item for item in items if not item.nodeid.startswith(named)]
        marks = ("full",) if _has_paths(config) else ("full", "slow")
        long = {item for item in ours if any(map(item.get_closest_marker, marks))}
        self.left_out = len(long)
        if hasattr(config, "workeroutput"):  # with -n, only the workers collect tests
            config.workeroutput["left_out"] = self.left_out
        config.hook.pytest_deselected(items=list(long))
        items[:] = [item for item in items if item not in long]

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node):
        """Take the count from a worker. All have the same, and one that has crashed has none."""
        self.left_out = getattr(node, "workeroutput", {}).get("left_out", self.left_out)

    @pytest.hookimpl(trylast=True)
    def pytest_terminal_summary(self, terminalreporter, config):
        if config.args_source is pytest.Config.ArgsSource.TESTPATHS:
            terminalreporter.write_line(NOT_IN_TESTPATHS.format(pytest=_own_command()))
        elif self.left_out:
            terminalreporter.write_line(f"Left out {self.left_out:,} tests that .ci/full runs.")


def _own_command():
    """Return the path of this pytest, since the README's command activates no environment."""
    return os.path.join(os.path.dirname(sys.executable), "pytest").removeprefix(
        os.getcwd() + os.sep
    )


def _has_paths(config):
    return config.args_source is pytest.Config.ArgsSource.ARGS
