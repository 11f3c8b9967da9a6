"""Collects the events of one broker until the hub takes them.

A watch that raises is not used again, and its request is served as if there were no checker.
"""

from __future__ import annotations

import logging
import time
from collections import deque
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.client.connection import CLIENT_ID, LAUNCHER_CLIENT_ID, NODE_CLIENT_ID
from kbroker.common.security.principal import CONTROL
from kbroker.harness.check.events import Disturbed, Evicted, Origin, Place, pack
from kbroker.wire.errors import ErrorCode

from . import groups, records
from .logs import look_up
from .watch import GreetingWatch, Watch, follow

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.coordinators.group.shard import GroupShard
    from kbroker.broker.node.assembly import Parts
    from kbroker.broker.requests.api import Api
    from kbroker.broker.requests.results import Result
    from kbroker.broker.requests.services import RequestContext
    from kbroker.broker.server.dispatch import Handler, Intercept
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.harness.check.events import Event, Packed
    from kbroker.harness.control.calls import Observed
    from kbroker.harness.control.journal import Journal

BYTES_MAX: Final = 128 << 20  # of the events that wait for the hub
EVENT_BYTES: Final = 512  # the estimated size of an event without its records
_OWN_CLIENTS: Final = (CLIENT_ID, LAUNCHER_CLIENT_ID, NODE_CLIENT_ID)
_WATCHES: Final[dict[str, type[Watch[Any]]]] = {
    "ApiVersions": GreetingWatch,
    "Produce": records.ProduceWatch,
    "Fetch": records.FetchWatch,
    "ListOffsets": records.ListOffsetsWatch,
    "Metadata": records.MetadataWatch,
    "EndTxn": records.TransactionWatch,
    "InitProducerId": records.TransactionWatch,
    "OffsetCommit": groups.CommitWatch,
    "TxnOffsetCommit": groups.CommitWatch,
    "OffsetFetch": groups.OffsetFetchWatch,
    "JoinGroup": groups.MembershipWatch,
    "Heartbeat": groups.MembershipWatch,
    "LeaveGroup": groups.MembershipWatch,
    "ConsumerGroupHeartbeat": groups.MembershipWatch,
    "SyncGroup": groups.SyncWatch,
    # Only their failures are of interest.
    "AddPartitionsToTxn": Watch,
    "AddOffsetsToTxn": Watch,
}

log = logging.getLogger("kbroker.check")


class Observer:
    """Turns one broker's requests into events. It lasts across restarts of the broker."""

    def __init__(self, journal: Journal, is_connected: Callable[[ConnectionInfo], bool]) -> None:
        """Create an observer, which learns from `journal` which fault rules hit a request."""
        self.is_connected = is_connected
        self._journal = journal
        self._parts: Parts | None = None
        self._events: deque[tuple[Packed, int]] = deque()
        self._size_bytes = 0
        self._has_overflowed = False
        self._unobserved: dict[str, list[str]] = {}  # the kinds of events that are lost, by API
        self._has_failed_look_up = False

    def set_parts(self, parts: Parts | None) -> None:
        """Note that a run of the broker begins or ends."""
        self._parts = parts
        self.add(Disturbed(Origin(time.monotonic())))

    def around(self, api: Api, hook: Intercept) -> Intercept:
        return partial(self._intercept, api.name, hook) if api.name in _WATCHES else hook

    def add(self, event: Event, size_bytes: int = 0) -> None:
        size_bytes += EVENT_BYTES
        if self._size_bytes + size_bytes > BYTES_MAX:
            self._events.clear()
            self._size_bytes, self._has_overflowed = 0, True
        self._events.append((pack(event), size_bytes))
        self._size_bytes += size_bytes

    def hand_over(self, until_s: float) -> Observed:
        """Return the events up to a time, whether some were lost, and the cluster's brokers."""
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
            "unobserved": dict(self._unobserved),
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
            except Exception:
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

    def _intercept(
        self, api: str, hook: Intercept, request: Any, ctx: RequestContext, handler: Handler
    ) -> Result:
        if ctx.connection.principal is CONTROL or ctx.client_id in _OWN_CLIENTS:
            if api == "LeaveGroup":
                self.add(Disturbed(Origin(time.monotonic()), request.group_id))
                if ctx.client_id != CLIENT_ID:  # a command leaves only in its own name
                    self.add(Evicted(Origin(time.monotonic()), request.group_id))
            return hook(request, ctx, handler)
        if api in self._unobserved:
            return hook(request, ctx, handler)
        watch = _WATCHES[api](self, request, ctx)
        self._guard(api, watch.arrived)

        def call() -> Result:
            try:
                return hook(request, ctx, partial(self._serve, api, watch, handler))
            finally:
                self._guard(api, self._note_faults, api, watch)

        return follow(call, partial(self._guard, api, self._end, api, watch))

    def _end(self, api: str, watch: Watch[Any], response: Any, failure: str | None) -> None:
        watch.ended(response, failure)
        watch.note_failure(api, response, failure)
        watch.note_fencing(response, failure)

    def _note_faults(self, api: str, watch: Watch[Any]) -> None:
        watch.faults = self._journal.newest(api)["faults"]

    def _serve(
        self, api: str, watch: Watch[Any], handler: Handler, request: Any, ctx: RequestContext
    ) -> Result:
        served = self._guard(api, watch.serving, request)
        try:
            if served is None:
                return handler(request, ctx)
            return follow(partial(handler, request, ctx), partial(self._guard, api, served))
        finally:
            self._guard(api, watch.handled)

    def _guard(self, api: str, step: Callable[..., Any], *arguments: Any) -> Any:
        """Return the result of a step of a watch, or None if the API is not observed any more."""
        if api in self._unobserved:
            return None
        try:
            return step(*arguments)
        except Exception:
            log.exception("The checker has failed to observe a %s request.", api)
            self._unobserved[api] = [kind.__name__ for kind in _WATCHES[api].EVENTS]
            return None
