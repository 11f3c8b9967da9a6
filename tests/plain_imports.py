"""Keeps pytest from rewriting the assertions of kbroker and Hypothesis. pyproject.toml loads it.

pytest rewrites every package that brings a plugin. That is several times slower than compiling, and
the processes that tests start cannot use the result. The suite in `kbroker.compat` is made of
tests, so it is still rewritten.
"""

import sys
from importlib.machinery import PathFinder


class _PlainFinder:
    @staticmethod
    def find_spec(name, path=None, target=None):
        if name.startswith(("kbroker.", "hypothesis.")) and not name.startswith("kbroker.compat."):
            return PathFinder.find_spec(name, path, target)
        return None


def pytest_addoption():
    """Go before pytest's finder. This is the first hook, and precedes the installed plugins."""
    sys.meta_path.insert(0, _PlainFinder)
