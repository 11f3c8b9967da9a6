"""Prints the test files that take the most CPU time. Load it with `pytest -p tests.costs`."""

from collections import Counter
from contextlib import suppress

import psutil
import pytest

FILES_SHOWN = 30


def pytest_configure(config):
    config.pluginmanager.register(Costs())


def cpu_s():
    """Return the CPU time of this process and of its descendants, both running and reaped."""
    total = 0.0
    for process in (psutil.Process(), *psutil.Process().children(recursive=True)):
        with suppress(psutil.Error):
            total += sum(process.cpu_times()[:4])
    return total


class Costs:
    """Charges a file with the CPU time that passes while its tests and their fixtures run."""

    def __init__(self):
        self.cpu_s = Counter()
        self.wall_s = Counter()
        self._charged_s = 0.0

    def pytest_collection_finish(self):
        self._charge("(collection)")

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item, nextitem):
        result = yield
        if nextitem is None or nextitem.path != item.path:
            self._charge(item.nodeid.partition("::")[0])
        return result

    def pytest_runtest_logreport(self, report):
        self.wall_s[report.nodeid.partition("::")[0]] += report.duration

    def pytest_sessionfinish(self, session):
        if hasattr(session.config, "workeroutput"):
            session.config.workeroutput["cpu_s"] = dict(self.cpu_s)

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node):
        self.cpu_s.update(getattr(node, "workeroutput", {}).get("cpu_s", {}))

    def pytest_terminal_summary(self, terminalreporter):
        terminalreporter.section(f"the files that took most of {self.cpu_s.total():.0f} CPU-s")
        for file, used_s in self.cpu_s.most_common(FILES_SHOWN):
            terminalreporter.line(f"{used_s:6.1f} CPU-s {self.wall_s[file]:6.1f} s  {file}")

    def _charge(self, file):
        now_s = cpu_s()
        self.cpu_s[file] += now_s - self._charged_s
        self._charged_s = now_s
