"""Says which folders and files of tests are skipped on Windows, and why.

A single test that cannot run there has the mark `needs_posix`, from kit/signals.py.
"""

import pytest

_DEFINITIONS = "tests/kbroker/drills/faults/definitions"
_OF_SERVICES = (
    *("accepting", "events", "judge", "links", "plan", "report_building", "run", "search", "seed"),
    *("test_bug_keys.py", "test_round_verdicts.py"),
)
SKIPPED = {
    "tests/kbroker/broker/test_network_shares.py": "the tests make calls of fcntl fail",
    "tests/kbroker/cli/test_compat.py": "kbroker compat refuses to run on Windows",
    "tests/kbroker/cli/test_compat_options.py": "kbroker compat refuses to run on Windows",
    "tests/kbroker/cli/test_drill_systems.py": "drills of a service refuse to run on Windows",
    "tests/kbroker/cli/test_standard_streams.py": "the tests use forks and /dev/full",
    "tests/kbroker/container": "the image is for Linux",
    f"{_DEFINITIONS}/test_actions.py": "the tests play rounds of a service's drill",
    f"{_DEFINITIONS}/test_shapes.py": "the tests play rounds of a service's drill",
    **{
        f"tests/kbroker/drills/{each}": "drills of a service refuse to run on Windows"
        for each in _OF_SERVICES
    },
    "tests/kbroker/drills/test_processes.py": "only drills of a service use these",
    "tests/kbroker/drills/options/test_templates.py": "only drills of a service use these",
    "tests/recordings": "drills of a service refuse to run on Windows",
    "tests/test_ci_full.py": "the scripts in .ci are for Linux",
    "tests/test_turns.py": "the check of turns is off on Windows",
}
ID_LENGTH_MAX = 1000


class OnWindows:
    """A pytest plugin."""

    @pytest.hookimpl(tryfirst=True)
    def pytest_make_collect_report(self, collector):
        """Skip a folder or file without importing it, which may be impossible."""
        if reason := SKIPPED.get(collector.nodeid):
            where = (str(collector.path), 1, reason)
            return pytest.CollectReport(collector.nodeid, "skipped", where, [])
        return None

    def pytest_make_parametrize_id(self, val, argname):
        """Shorten ids, since pytest puts them in a variable, which holds 32,767 characters."""
        if isinstance(val, str | bytes) and len(val) > ID_LENGTH_MAX:
            return f"{argname}-of-{len(val)}"
        return None
