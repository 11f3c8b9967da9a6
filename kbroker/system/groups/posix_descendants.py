"""Finds and signals the descendants of a process, whichever group or session they have moved to.

A process id may be given to another process at any time after its end. So a process is known by
its id and its start together, and is signalled only right after it was listed.

The guard of `posix.py` runs this file as a script, so it imports only the standard library.
"""

import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from typing import Final, NamedTuple

assert sys.platform != "win32"

MARK_VARIABLE: Final = "KBROKER_DRILL_PROCESS"
PROC: Final = "/proc"
LISTINGS_MAX: Final = 100  # to catch up with processes that fork while they are being frozen


class Process(NamedTuple):
    pid: int
    start: float  # in the system's own unit
    parent: int
    session: int
    name: str

    @property
    def identity(self) -> tuple[int, float]:
        return self.pid, self.start


class Descendants:
    """A session's leader and the processes in its session.

    With a `mark`, also those that have left the session. They are known by their parent, by the
    mark in their environment, or on Linux by the `pipe` (an inode) that is their output.
    """

    def __init__(self, leader: int, mark: str = "", pipe: int = 0) -> None:
        self.has_leader = True  # False once the leader's id is free for another process
        self._session: int | None = leader
        self._was_empty = False  # the session, in the last listing
        self._mark = mark
        self._pipe = pipe
        self._start = 0.0  # the leader's, once it was seen: no descendant is older
        self._known: set[tuple[int, float]] = set()

    def find(self) -> list[Process]:
        """Return those that have not ended, each parent before its children."""
        if self._session is None and not self._mark:
            return []
        table = _live_processes(None if self._mark else self._session)
        # The id of a session that has members is given to no new process.
        is_reused = not self.has_leader and self._session in table
        is_empty = all(each.session != self._session for each in table.values())
        # One listing can miss a child whose parent forks and ends during it.
        if is_reused or (is_empty and self._was_empty):
            self._session = None
        self._was_empty = is_empty
        found = [e for e in table.values() if e.session == self._session or self._is_known(e)]
        if self._mark:
            if self._session in table:
                self._start = table[self._session].start
            others = [e for e in table.values() if e.start >= self._start and e not in found]
            found += _marked(others, self._mark, self._pipe)
            for parent in found:  # it grows by one generation after another
                found += [e for e in table.values() if e.parent == parent.pid and e not in found]
        self._known = {each.identity for each in found}
        return sorted(found, key=lambda each: _depth(each, table))

    def send(self, number: signal.Signals) -> bool:
        """Signal them all. Return False if there is none, or if one could not be signalled."""
        is_frozen = number not in (signal.SIGSTOP, signal.SIGKILL) or self._freeze()
        if number == signal.SIGSTOP:
            return is_frozen
        # A parent that saw its child end first could exit before it gets the signal itself.
        found = self.find()
        if number in (signal.SIGCONT, signal.SIGKILL):
            found.reverse()  # so that no parent sees a child that is still frozen
        return signal_each(found, number) and is_frozen

    def step(self, seconds: float) -> None:
        """Let them run for a moment while they are frozen.

        It blocks, and lists them only before and afterwards, so that nothing prolongs the moment.
        """
        found = self.find()
        signal_each(found[::-1], signal.SIGCONT)
        time.sleep(seconds)
        signal_each(found, signal.SIGSTOP)
        self._freeze()  # those that have just been started

    def _freeze(self) -> bool:
        """Stop them all, so that none can start another process or react to the end of one."""
        frozen: set[tuple[int, float]] = set()
        is_complete = True
        for _ in range(LISTINGS_MAX):
            new = [each for each in self.find() if each.identity not in frozen]
            if not new:
                return is_complete and bool(frozen)
            is_complete &= signal_each(new, signal.SIGSTOP)
            frozen.update(each.identity for each in new)
        return False

    def _is_known(self, process: Process) -> bool:
        return bool(self._mark) and process.identity in self._known


def signal_each(processes: list[Process], number: signal.Signals) -> bool:
    """Signal processes that were just listed. Return False if there is none, or one refuses."""
    is_complete = bool(processes)
    for each in processes:
        try:
            os.kill(each.pid, number)
        except ProcessLookupError:  # it has just ended
            continue
        except PermissionError:  # another user's, as under sudo
            is_complete = False
    return is_complete


def _live_processes(session: int | None) -> dict[int, Process]:
    """List the processes of a session, or all. Zombies are left out: nobody may ever reap them."""
    if not _has_proc():
        return {each.pid: each for each in _listed_by_ps()}
    table = {}
    for pid in map(int, filter(str.isdigit, os.listdir(PROC))):
        with suppress(OSError, IndexError):  # it has just ended
            if session is None or os.getsid(pid) == session:
                head, _, tail = _read(pid, "stat").rpartition(b")")
                fields, name = tail.split(), os.fsdecode(head.partition(b"(")[2])
                if fields[0] not in b"ZX" or int(fields[17]) > 1:  # its other threads still run
                    table[pid] = Process(pid, int(fields[19]), int(fields[1]), int(fields[3]), name)
    return table


def _listed_by_ps() -> list[Process]:
    found = []
    for line in _ps("-o", "pid=,ppid=,stat=,lstart=,comm="):
        pid, parent, state, *date, name = line.split(maxsplit=8)
        if not state.startswith("Z"):
            with suppress(OSError):  # it has just ended
                start = time.mktime(time.strptime(" ".join(date[1:]), "%b %d %H:%M:%S %Y"))
                session, name = os.getsid(int(pid)), os.path.basename(name)
                found.append(Process(int(pid), start, int(parent), session, name))
    return found


def _marked(processes: list[Process], mark: str, pipe: int) -> list[Process]:
    variable = f"{MARK_VARIABLE}={mark}"
    if not _has_proc():
        lines = _ps("-E" if sys.platform == "darwin" else "e", "-o", "pid=,args=")
        pids = {int(line.split()[0]) for line in lines if variable in line.split()}
        return [each for each in processes if each.pid in pids]
    found = []
    for each in processes:
        with suppress(OSError):  # it has just ended, is another user's, or has closed its output
            if variable.encode() in _read(each.pid, "environ").split(b"\0") or any(
                os.readlink(f"{PROC}/{each.pid}/fd/{fd}") == f"pipe:[{pipe}]" for fd in (1, 2)
            ):
                found.append(each)
    return found


def _depth(process: Process, table: dict[int, Process]) -> int:
    depth = 0
    while process.parent in table and depth < len(table):
        process, depth = table[process.parent], depth + 1
    return depth


def _has_proc() -> bool:
    return os.path.exists(f"{PROC}/self/stat")


def _read(pid: int, name: str) -> bytes:
    with open(f"{PROC}/{pid}/{name}", "rb", buffering=0) as file:
        return file.readall()


def _ps(*options: str) -> list[str]:
    words, environment = ["/bin/ps", "axww", *options], {"LC_ALL": "C", "TZ": "UTC"}
    # In a session of its own, so that Ctrl-C does not make it fail.
    printed = subprocess.check_output(words, env=environment, start_new_session=True)
    return [each for each in os.fsdecode(printed).split("\n") if each[:12].strip()[:1].isdigit()]


def _kill_for_guard(leader: int, mark: str, pipe: int) -> None:
    descendants, table = Descendants(leader, mark, pipe), _live_processes(None)
    # The guard was started after the leader, so a later process only has the same id.
    descendants.has_leader = leader in table and table[leader].start <= table[os.getpid()].start
    descendants.send(signal.SIGKILL)


if __name__ == "__main__":
    _kill_for_guard(int(sys.argv[1]), sys.argv[2], int(sys.argv[3]))
