"""Detects a process of the service that keeps running although the drill has signalled it.

A process in a container, or a daemon without any tie to its parent, gets no signal although
sending one succeeds. It then keeps fetching on its connection.
"""

from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.events import ProcessChange, ProcessChanged, SecondInstanceJoined
from kbroker.harness.check.events import Polled, Served, ShareAcquired, SharePolled

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.drills.faults.events import Event

LATE_FETCHES_MAX: Final = 2  # fetches that may have been in flight when the signal came
# After these changes the old process must fetch no more. SIGTERM is not among them, since a process
# may fetch until it ends, which only the start of its successor shows.
_SILENCING: Final = (ProcessChange.SIGKILL, ProcessChange.SIGSTOP, ProcessChange.START)


class Survivors:
    def __init__(self, topics: Collection[str]) -> None:
        """Watch the connections that fetch these input topics."""
        self.is_seen = False
        self._topics = topics
        self._readers: set[str] = set()
        # When the first instance was last silenced, and the later fetches on its connections.
        self._silenced_s = 0.0
        self._fetches: dict[str, int] = {}
        self._is_frozen = False

    def feed(self, event: Event) -> None:
        match event:
            case Served() | ShareAcquired() if event.place.topic in self._topics:
                self._readers.add(event.by.connection)
            case ProcessChanged(instance=1) if event.change in _SILENCING:
                self._silenced_s = event.time_s
                self._fetches = dict.fromkeys(self._readers, 0) | self._fetches
                self._is_frozen = event.change is ProcessChange.SIGSTOP
            case ProcessChanged(instance=1, change=ProcessChange.SIGCONT):
                self._fetches.clear()
            case Polled(by=by) | SharePolled(by=by) if (
                by.connection in self._fetches and by.time_s > self._silenced_s
            ):
                self._fetches[by.connection] += 1
                # A frozen process resumes before a --signal-command ends and SIGCONT is logged.
                if not self._is_frozen:
                    self._check()
            case SecondInstanceJoined():
                self._check()

    def _check(self) -> None:
        self.is_seen |= any(each > LATE_FETCHES_MAX for each in self._fetches.values())
