"""How many processes share the jobs, and which of their ends fail the run."""

import signal

import pytest

from kbroker.compat.command import worker
from kbroker.compat.command.plan import RunPlan


@pytest.fixture
def side_by_side(monkeypatch, tmp_path):
    """Provide a function that runs jobs in children that end with a status, and counts those."""

    def run(jobs, at_once, status=0):
        children = []
        with monkeypatch.context() as patch:
            patch.setattr(worker.threading, "active_count", lambda: 1)
            patch.setattr(worker, "share_objects_with_forks", int)
            patch.setattr(worker.os, "fork", lambda: children.append(0) or len(children))
            patch.setattr(worker.os, "waitpid", lambda pid, _: (pid, status))
            plan = RunPlan(folder=tmp_path, release="", areas=[], words=[], at_once=at_once)
            worker._side_by_side([int] * jobs, plan)
        return len(children)

    return run


@pytest.mark.parametrize(("jobs", "at_once", "children"), [(5, 3, 3), (2, 3, 2), (0, 3, 0)])
def test_no_more_processes_start_than_at_once_allows(side_by_side, jobs, at_once, children):
    assert side_by_side(jobs, at_once) == children


def test_a_process_that_fails_ends_the_run_unless_a_library_crashed_it(side_by_side):
    assert side_by_side(1, 1, signal.SIGSEGV) == side_by_side(1, 1, signal.SIGABRT) == 1
    for status, said in ((1 << 8, "status 1"), (signal.SIGKILL, "status -9")):
        with pytest.raises(SystemExit, match=said):
            side_by_side(1, 1, status)
