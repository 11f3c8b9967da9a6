"""The process that runs a plan: `python -m kbroker.compat.command.worker FOLDER`.

It loads the recording and collects the tests once, and then forks, since most checks wait. It leads
a process group, which the command kills to end the run, and which ends when the command does.
"""

import mmap
import os
import pickle
import shutil
import signal
import sys
import threading
import traceback
from pathlib import Path
from typing import TYPE_CHECKING

from kbroker.common.releases.release import find_release
from kbroker.compat import apache
from kbroker.compat.guard import Guard
from kbroker.compat.kit.waiting import Limit
from kbroker.compat.raw import Connector
from kbroker.system.tuning import share_objects_with_forks

from .plan import PLANNED
from .predating import may_have_old_coordinator
from .replaying import Replays
from .workload_check import workload_jobs

if TYPE_CHECKING:
    from collections.abc import Sequence

    from .plan import Job, RunPlan

TEST_FOLDERS = ("behaviour", "clients")
TIMER_S = 15  # the longest timer that a test awaits: a share lock, or a transaction's expiry
# A wait must end before the limit of a call in testing.py, which would lose its values.
TIMEOUTS_PER_WAIT = 3.75


def main(folder: Path) -> None:
    plan: RunPlan = pickle.loads((folder / "plan").read_bytes())
    if os.fork() == 0:
        _end_with_the_command(folder)
    release = find_release(plan.release)
    apache.choose(release)
    if plan.target is not None:
        connector = plan.target.connector(
            plan.seed, plan.request_timeout_s, is_disposable=plan.is_disposable
        )
        connector.fatal, connector.waits = plan.fatal, plan.folder
        timeout_s = plan.request_timeout_s
        Limit.default_s = min(TIMER_S + timeout_s, TIMEOUTS_PER_WAIT * timeout_s)
    else:
        connector = Connector(Guard(""), None, 0)  # so that the same tests are collected
    replays = Replays(plan, connector, release)
    plan.emit(PLANNED, replays.planned)
    workload = workload_jobs(plan, connector)

    def run(tests: Sequence[Job], early_tests: Sequence[Job]) -> None:
        if plan.target is None:
            return
        keeping, deleting, alone = replays.jobs()
        # When a topic is deleted, the old coordinator drops all empty groups without offsets.
        drops_groups = may_have_old_coordinator(release, plan.target)
        if plan.is_stepwise:  # in search of a crash, those that began last go first
            phases = [jobs[::-1] for jobs in (tests, keeping, deleting, early_tests, workload)]
        elif plan.is_disposable and drops_groups:
            phases = [early_tests, tests, [*workload, *keeping], deleting]
        elif plan.is_disposable:  # some tests change the cluster, which scenarios would see
            phases = [[*early_tests, *tests], [*workload, *keeping], deleting]
        elif drops_groups:
            phases = [[*workload, *early_tests, *keeping], [*deleting, *tests]]
        else:
            phases = [[*workload, *early_tests, *keeping, *deleting, *tests]]
        for jobs in phases:
            _side_by_side(jobs, plan)
        for job in alone:
            job()

    if plan.areas or not plan.words or any(word.startswith(TEST_FOLDERS) for word in plan.words):
        from .testing import with_tests

        with_tests(plan, connector, replays.doubts, TEST_FOLDERS, run)
    else:
        run([], [])


def _end_with_the_command(folder: Path) -> None:
    """Kill this process group if the command dies, which closes our standard input."""
    sys.stdin.buffer.read()
    shutil.rmtree(folder, ignore_errors=True)  # the plan has the names of other people's topics
    os.killpg(0, signal.SIGKILL)


def _side_by_side(jobs: Sequence[Job], plan: RunPlan) -> None:
    """Run the jobs in order in forked processes, each of which takes the next when it is free."""
    from fcntl import LOCK_EX, LOCK_UN, lockf  # here, so that the module imports on Windows

    assert threading.active_count() == 1, "a fork would lose the other threads' locks"
    share_objects_with_forks()
    with mmap.mmap(-1, 4) as counter, (plan.folder / "lock").open("wb") as lock:

        def take() -> int:
            lockf(lock, LOCK_EX)
            index = int.from_bytes(counter[:])
            counter[:] = (index + 1).to_bytes(4)
            lockf(lock, LOCK_UN)
            return index

        children = []
        for _ in range(min(1 if plan.is_stepwise else plan.at_once, len(jobs))):
            if (pid := os.fork()) == 0:
                status = 1
                try:
                    while (index := take()) < len(jobs):
                        jobs[index]()
                    status = 0
                except BaseException:
                    traceback.print_exc()
                finally:
                    sys.stderr.flush()
                    os._exit(status)
            children.append(pid)
        statuses = [os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) for pid in children]
        untaken = jobs[int.from_bytes(counter[:]) :]
    # A client library that crashes costs its own job, and not the run.
    if failures := [one for one in statuses if one not in (0, -signal.SIGSEGV, -signal.SIGABRT)]:
        raise SystemExit(f"a process ended with status {failures[0]}")
    if 0 < len(untaken) < len(jobs):
        _side_by_side(untaken, plan)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
