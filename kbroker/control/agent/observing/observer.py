"""Collects the events of one broker until the hub takes them."""

from __future__ import annotations

import time
from collections import deque
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.check.events import Disturbed, Origin, Place, pack
from kbroker.client.connection import CLIENT_ID, LAUNCHER_CLIENT_ID, NODE_CLIENT_ID
from kbroker.security.model.principal import CONTROL
from kbroker.wire.errors import ErrorCode

from . import groups, records
from .logs import look_up
from .watch import follow

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.check.events import Event, Packed
    from kbroker.control.journal import Journal
    from kbroker.control.messages import Fields
    from kbroker.coordinators.group.shard import GroupShard
    from kbroker.network.connection_info import ConnectionInfo
    from kbroker.node.assembly import Parts
    from kbroker.requests.api import Api, Result
    from kbroker.requests.services import RequestContext
    from kbroker.server.dispatch import Handler, Intercept

    from .watch import Watch

BYTES_MAX: Final = 128 << 20  # of the events that wait for the hub
EVENT_BYTES: Final = 512  # about, without the records
_OWN_CLIENTS: Final = (CLIENT_ID, LAUNCHER_CLIENT_ID, NODE_CLIENT_ID)
_WATCHES: Final[dict[str, type[Watch[Any]]]] = {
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
}


class Observer:
    """One for all runs of a broker."""

    def __init__(self, journal: Journal, is_connected: Callable[[ConnectionInfo], bool]) -> None:
        """`journal` tells which fault rules hit a request."""
        self.is_connected = is_connected
        self._journal = journal
        self._parts: Parts | None = None
        self._events: deque[tuple[Packed, int]] = deque()
        self._size_bytes = 0
        self._has_overflowed = False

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

    def hand_over(self, until_s: float) -> Fields:
        """Return the events up to a time, whether some were lost, and the cluster's brokers."""
        events = []
        while self._events and self._events[0][0][1][0] <= until_s:
            packed, size_bytes = self._events.popleft()
            self._size_bytes -= size_bytes
            events.append(packed)
        has_overflowed, self._has_overflowed = self._has_overflowed, False
        brokers = [] if self._parts is None else list(self._parts.controller.image.brokers)
        return {"events": events, "has_overflowed": has_overflowed, "brokers": brokers}

    async def look_up(self, spans: list[tuple[tuple[str, int, bytes], int, int]]) -> list[Any]:
        found = []
        for place, start, end in spans:
            await trio.lowlevel.checkpoint()
            parts = self._parts
            found.append(parts and look_up(parts.services, Place(*place), start, end))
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
            return hook(request, ctx, handler)
        watch = _WATCHES[api](self, request, ctx)

        def call() -> Result:
            try:
                return hook(request, ctx, partial(watch.serve, handler))
            finally:
                watch.faults = self._journal.newest(api)["faults"]

        return follow(call, watch.ended)
