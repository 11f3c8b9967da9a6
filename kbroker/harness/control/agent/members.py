"""Tracks which group members are still alive, by whether their connections are open.

Also records when each member last accepted an assignment.
"""

import math
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.common.clock import monotonic_s
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.wire.api_keys import ApiKey

if TYPE_CHECKING:
    from kbroker.broker.requests.services import RequestContext, Services
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.harness.control.calls import Assigned
    from kbroker.wire.message import Message

    from .network import ControlledNetwork

MEMBERS_MAX: Final = 10_000  # the one that has been silent for longest is forgotten first


class _Heard(NamedTuple):
    """The connection and coordinator epoch of a group member's latest request."""

    connection: ConnectionInfo
    epoch: int  # of the coordinator
    is_join: bool


class _Assignment(NamedTuple):
    time_s: float  # infinite between a JoinGroup and its SyncGroup
    owned: Any  # as a heartbeat lists it; None in a classic group
    epoch: int  # of the coordinator
    connection: ConnectionInfo

    @property
    def size(self) -> int | None:
        return None if self.owned is None else sum(len(each.partitions) for each in self.owned)


class Members:
    """Tracks each group member's latest connection to its coordinator, and its assignment."""

    def __init__(self, network: ControlledNetwork) -> None:
        self._network = network
        self._heard: dict[tuple[str, str], _Heard] = {}
        self._assigned: dict[tuple[str, str], _Assignment] = {}

    def heard(self, request: Message, ctx: RequestContext) -> None:
        group_id, member_id = getattr(request, "group_id", ""), getattr(request, "member_id", "")
        # A TxnOffsetCommit names a member too, but it comes from a producer.
        if not group_id or not member_id or hasattr(request, "transactional_id"):
            return
        self._heard.pop((group_id, member_id), None)
        epoch = _epoch(ctx.services, group_id)
        self._heard[group_id, member_id] = _Heard(
            ctx.connection, epoch, ctx.api_key == ApiKey.JOIN_GROUP
        )
        if len(self._heard) > MEMBERS_MAX:
            del self._heard[next(iter(self._heard))]
        self._note_assignment((group_id, member_id), request, ctx, epoch)

    def _note_assignment(
        self, key: tuple[str, str], request: Message, ctx: RequestContext, epoch: int
    ) -> None:
        # A heartbeat lists what the member owns when that has changed, or in every request.
        owned = getattr(request, "topic_partitions", getattr(request, "active_tasks", None))
        before, api_key = self._assigned.get(key), ctx.api_key
        is_same = before is not None and (before.owned, before.epoch) == (owned, epoch)
        has_changed = owned is not None and not is_same
        if has_changed or api_key in (ApiKey.JOIN_GROUP, ApiKey.SYNC_GROUP):
            time_s = math.inf if api_key == ApiKey.JOIN_GROUP else monotonic_s()
            self._assigned.pop(key, None)
            self._assigned[key] = _Assignment(time_s, owned, epoch, ctx.connection)
            if len(self._assigned) > MEMBERS_MAX:
                del self._assigned[next(iter(self._assigned))]

    def assigned(self, services: Services) -> Assigned:
        """Return (time, size) of the assignment that each group member last accepted.

        The size counts partitions or tasks, if the member reported them. A member that is gone maps
        to None.
        """
        found: Assigned = {}
        replaced = self._replaced()
        for key, each in self._assigned.items():
            if key in replaced or self.is_alive(services, *key) is False:
                found[key] = None
            # Else the coordinator has moved, and another node may know a later assignment.
            elif each.epoch == _epoch(services, key[0]):
                found[key] = (each.time_s, each.size)
        return found

    def _replaced(self) -> set[tuple[str, str]]:
        """Return the (group id, member id) of members whose client is rejoining under another id.

        A client may drop its member id after an error. Its new JoinGroup then blocks the connection
        while the rebalance waits for the old member, which can never answer.
        """
        last = {id(each.connection): key for key, each in self._heard.items()}
        found = set()
        for key, each in self._assigned.items():
            other = last.get(id(self._heard.get(key, each).connection), key)
            if other != key and other[0] == key[0] and self._heard[other].is_join:
                found.add(key)
        return found

    def has_member(self, connection: ConnectionInfo) -> bool:
        """Return True if some group member sent its latest request on this connection."""
        return any(each.connection is connection for each in self._heard.values())

    def disturb(self, connection: ConnectionInfo) -> None:
        """Stop using a connection to judge whether group members are alive.

        Call it when a fault affects the connection, which may then close although its member lives.
        """
        self._heard = {key: each for key, each in self._heard.items() if each[0] is not connection}

    def is_alive(self, services: Services, group_id: str, member_id: str) -> bool | None:
        """Return whether a group member is still connected.

        Returns None if that is unknown until its next heartbeat, as after a broker restart.
        """
        if (group_id, member_id) not in self._heard:
            return None
        connection, epoch, _ = self._heard[group_id, member_id]
        if self._network.is_connected(connection):
            return True
        return False if epoch == _epoch(services, group_id) else None


def _epoch(services: Services, group_id: str) -> int:
    """Return a number that changes when the group's coordinator does."""
    partition = services.partitions.get(CONSUMER_OFFSETS, services.groups.partition_for(group_id))
    return -1 if partition is None else partition.leader_epoch
