"""Tracks a node's in-flight requests and retry backoffs.

At most one request of each type is in flight to each node. Its response carries its token. A
response with any other token is late or a duplicate, and is dropped. Source: RequestManager.
"""

from typing import TYPE_CHECKING, NamedTuple

from .roles import NEVER

if TYPE_CHECKING:
    from .messages import Request

TOKEN_MAX = (1 << 31) - 1  # the range of correlation ids
# The placeholder node id for a request that only looks for the leader.
ANYBODY = -1


class _UnderWay(NamedTuple):
    token: int | None
    """None if the request has ended and the next one must wait for the backoff."""
    message: Request | None
    until_ms: int


class Requests:
    """One node's in-flight requests.

    `first_token` is random, so that responses to a previous incarnation of the node match nothing.
    """

    def __init__(self, first_token: int) -> None:
        self._next_token = first_token
        self._under_way: dict[tuple[type[Request], int], _UnderWay] = {}

    @property
    def deadline_ms(self) -> int:
        """The time at which the next request timeout or backoff ends."""
        deadline_ms = NEVER
        for each in self._under_way.values():
            deadline_ms = min(deadline_ms, each.until_ms)
        return deadline_ms

    def may_ask(self, kind: type[Request], node_id: int) -> bool:
        return (kind, node_id) not in self._under_way

    def under_way(self, node_id: int) -> set[type[Request]]:
        """Return the request types that are in flight to the node, or backing off."""
        return {kind for kind, to in self._under_way if to == node_id}

    def begin(self, message: Request, node_id: int, until_ms: int) -> int:
        """Note a request that is sent now, and counts as lost at `until_ms`. Returns its token."""
        token = self._next_token
        self._next_token = (token + 1) & TOKEN_MAX
        self._under_way[type(message), node_id] = _UnderWay(token, message, until_ms)
        return token

    def end(self, token: int) -> tuple[int, Request] | None:
        """Complete a request. Return (node id, request), or None if the token is stale."""
        for (kind, node_id), under_way in self._under_way.items():
            if under_way.token == token and under_way.message is not None:
                del self._under_way[kind, node_id]
                return node_id, under_way.message
        return None

    def back_off(self, kind: type[Request], node_id: int, until_ms: int) -> None:
        """Hold back requests of this type to the node until `until_ms`."""
        self._under_way[kind, node_id] = _UnderWay(None, None, until_ms)

    def forget_overdue(self, now_ms: int) -> None:
        for key, each in list(self._under_way.items()):
            if now_ms >= each.until_ms:
                del self._under_way[key]

    def clear(self) -> None:
        self._under_way.clear()
