"""The failed and the cordoned log directories, which heartbeats report to the controller."""

import math
from typing import TYPE_CHECKING

import trio

from kbroker.wire.uuids import uuid_text

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatRequest

# How long the response to a change of cordoned.log.dirs waits for the controller to know of it.
CORDONING_S = 2.0


class UnreportedDirectoryFailure(Exception):
    """The broker must stop, or clients would be sent to the replicas of a failed directory."""


class DirectoryStatus:
    """The state of a broker's log directories, and how much of it the controller knows."""

    def __init__(self, cordoned: Callable[[], list[bytes] | None], failure_timeout_ms: int) -> None:
        """Start with no failed directory. A failure must be reported in `failure_timeout_ms`.

        `cordoned` returns the ids of the directories that take no new replicas, or None if the
        cluster lacks cordoning.
        """
        self.cordoned = cordoned
        self.offline: dict[bytes, float] = {}  # the deadline for reporting each, by directory id
        self._failure_timeout_s = failure_timeout_ms / 1000
        self._unreported: set[bytes] = set()
        self._reported_cordoned: list[bytes] | None = None
        self._reported = trio.Event()  # set and replaced when a heartbeat is accepted

    @property
    def has_unreported_cordoning(self) -> bool:
        return self.cordoned() != self._reported_cordoned

    @property
    def deadline_s(self) -> float:
        """The time by which the controller must have accepted a heartbeat, or infinity."""
        deadlines = (at_s for each, at_s in self.offline.items() if each in self._unreported)
        return min(deadlines, default=math.inf)

    def note_failure(self, directory_id: bytes) -> None:
        self.offline[directory_id] = trio.current_time() + self._failure_timeout_s
        self._unreported.add(directory_id)

    def note_accepted(self, heartbeat: BrokerHeartbeatRequest) -> None:
        self._unreported.difference_update(heartbeat.offline_log_dirs)
        self._reported_cordoned = heartbeat.cordoned_log_dirs
        self._reported.set()
        self._reported = trio.Event()

    def check_deadline(self) -> None:
        """Raise UnreportedDirectoryFailure if a failed directory was not reported in time."""
        if trio.current_time() >= self.deadline_s:
            first = min(self._unreported, key=self.offline.__getitem__)
            raise UnreportedDirectoryFailure(
                f"log directory {uuid_text(first)} has failed, and the controller could not be "
                f"informed within {self._failure_timeout_s:g} s"
            )

    async def await_cordoning(self) -> None:
        """Wait until the controller knows the cordoned directories, for CORDONING_S at most."""
        with trio.move_on_after(CORDONING_S):
            await trio.lowlevel.checkpoint()
            while self.has_unreported_cordoning:
                await self._reported.wait()
