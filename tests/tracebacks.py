"""Fails a test during which kbroker contains an exception, in this process or in one it started.

An exception that the test's own file raises is planted, as is a simulated power loss. A test that
provokes others has the mark `logs_tracebacks`.
"""

import os
import re
import tempfile
from pathlib import Path

import pytest

from kbroker.local.traceback_file import SEPARATOR, TRACEBACKS_VARIABLE, copy_tracebacks


class Tracebacks:
    def pytest_configure(self, config):
        config.addinivalue_line("markers", "logs_tracebacks: provokes an unexpected exception")
        # This plugin judges the same exceptions, and knows which of them are planted.
        config.addinivalue_line("filterwarnings", "ignore:kbroker failed:UserWarning")
        descriptor, path = tempfile.mkstemp(prefix="tracebacks-")
        self._file = os.fdopen(descriptor, "rb", buffering=0)
        config.add_cleanup(Path(path).unlink)
        config.add_cleanup(self._file.close)
        os.environ[TRACEBACKS_VARIABLE] = path
        copy_tracebacks()

    def take(self):
        """Return the tracebacks that were logged since the last call."""
        return self._file.read().decode(errors="replace").split(SEPARATOR)[:-1]

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self, item):
        try:
            yield
        finally:
            found = [each for each in self.take() if not _is_planted(each, item.path)]
        if found and item.get_closest_marker("logs_tracebacks") is None:
            pytest.fail("kbroker has contained an exception:\n" + "\n".join(found), pytrace=False)


def _is_planted(traceback, path):
    """Return True for a power loss, and for what the file at `path` raises without `assert`."""
    if re.search(r"\.PowerLoss\b.*[-+\s]*\Z", traceback):
        return True
    frames = re.findall(r'File "(.*)", line .*\n[ |]*(\w*)', traceback)
    return bool(frames) and Path(frames[-1][0]) == path and frames[-1][1] != "assert"
