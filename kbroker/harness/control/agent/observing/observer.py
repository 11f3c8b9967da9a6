"""Buffers one broker's events for the checker, and answers its queries about partition logs."""

import logging
from collections import deque
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.common.clock import monotonic_s
from kbroker.common.failures import report_failure
from kbroker.harness.check.events import Disturbed, Origin, Place, pack
from kbroker.wire.errors import ErrorCode

from .logs import look_up

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.coordinators.group.shard import GroupShard
    from kbroker.broker.node.assembly import Parts
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.harness.check.events import Event, Packed
    from kbroker.harness.control.calls import Observed

BYTES_MAX: Final = 128 << 20  # of the events that wait for the hub
EVENT_BYTES: Final = 512  # the estimated size of an event without its records

log = logging.getLogger("kbroker.check")


class Observer:
    """Buffers the checker's events from one broker until the `Hub` collects them.

    It lasts across restarts of the broker.
    """

    def __init__(self, is_connected: Callable[[ConnectionInfo], bool]) -> None:
        self.is_connected = is_connected
        self.unobserved: dict[str, list[str]] = {}  # the kinds of events that are lost, by API
        self._parts: Parts | None = None
        self._events: deque[tuple[Packed, int]] = deque()
        self._size_bytes = 0
        self._has_overflowed = False
        self._has_failed_look_up = False

    def set_parts(self, parts: Parts | None) -> None:
        """Note that the broker has started with these components, or has stopped if given None."""
        self._parts = parts
        self.add(Disturbed(Origin(monotonic_s())))

    def add(self, event: Event, size_bytes: int = 0) -> None:
        size_bytes += EVENT_BYTES
        if self._size_bytes + size_bytes > BYTES_MAX:
            self._events.clear()
            self._size_bytes, self._has_overflowed = 0, True
        self._events.append((pack(event), size_bytes))
        self._size_bytes += size_bytes

    def hand_over(self, until_s: float) -> Observed:
        """Remove and return the checker's buffered events with times up to `until_s`.

        The result also says whether any events were lost, and lists the cluster's brokers.
        """
        events = []
        while self._events and self._events[0][0][1][0] <= until_s:
            packed, size_bytes = self._events.popleft()
            self._size_bytes -= size_bytes
            events.append(packed)
        has_overflowed, self._has_overflowed = self._has_overflowed, False
        brokers = [] if self._parts is None else list(self._parts.controller.image.brokers)
        return {
            "events": events,
            "has_overflowed": has_overflowed,
            "unobserved": dict(self.unobserved),
            "has_failed_look_up": self._has_failed_look_up,
            "brokers": brokers,
        }

    async def look_up(self, spans: list[tuple[tuple[str, int, bytes], int, int]]) -> list[Any]:
        found = []
        for place, start, end in spans:
            await trio.lowlevel.checkpoint()
            parts = self._parts
            try:
                found.append(parts and look_up(parts.services, Place(*place), start, end))
            except Exception as error:
                report_failure(error, "the checker's reading of a log")
                if not self._has_failed_look_up:
                    log.exception("The checker has failed to look into a log.")
                self._has_failed_look_up = True
                found.append(None)
        return found

    def shard_of(self, group_id: str) -> GroupShard | None:
        """Return the state of a group's coordinator, if it is loaded on this broker."""
        if self._parts is None:
            return None
        coordinator = self._parts.groups.get()
        partition = coordinator.runtime.partition(coordinator.partition_for(group_id))
        return None if isinstance(partition, ErrorCode) else partition.shard
