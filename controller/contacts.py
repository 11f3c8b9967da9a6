"""Which nodes have connections to this controller, and which have lost their last one.

A node that is stopped, starved or cut off keeps its connections. The system closes those of a
process that is gone, and refuses new ones: the active controller need not wait for the end of such
a broker's session.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple, Protocol

from .driver import Transport

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from .raft.voters import Endpoint


class Lookout(Transport, Protocol):
    """A Transport that can also see whether another node still listens."""

    def look(self, addresses: Sequence[Endpoint], refused: Callable[[], None]) -> None:
        """Return at once. `refused` is called if nobody listens at any of these addresses, now or
        soon.
        """
        ...


class Loss(NamedTuple):
    """`epoch` is that of the quorum in which it was noticed. `is_refused`: nobody listens where the
    node did.
    """

    epoch: int
    at_ms: int
    is_refused: bool

    def end_ms(self, suspect_ms: int) -> int:
        """When the node is given up, if it has not connected again by then."""
        return self.at_ms if self.is_refused else self.at_ms + suspect_ms


class Contacts:
    """One controller's. Node ids are those that a node's first request on a connection names."""

    def __init__(self) -> None:
        self._connections: dict[int, int] = {}
        self._with_heartbeats: dict[int, int] = {}
        self._losses: dict[int, Loss] = {}

    def connected(self, node_id: int, *, beats: bool) -> None:
        """`beats`: heartbeats of a broker come on this connection."""
        _count(self._connections, node_id, 1)
        if beats:
            _count(self._with_heartbeats, node_id, 1)

    def disconnected(self, node_id: int, epoch: int, now_ms: int, *, beats: bool) -> bool:
        """One of its connections is closed. Returns whether that was its last."""
        if beats:
            _count(self._with_heartbeats, node_id, -1)
        if _count(self._connections, node_id, -1):
            return False
        self._losses[node_id] = Loss(epoch, now_ms, is_refused=False)
        return True

    def is_connected(self, node_id: int) -> bool:
        return node_id in self._connections

    def has_heartbeats(self, node_id: int) -> bool:
        """Whether a connection is open on which the broker has sent one."""
        return node_id in self._with_heartbeats

    def refused(self, node_id: int, epoch: int, now_ms: int) -> bool:
        """Nobody listens where it did. Returns whether that is news."""
        known = self.loss(node_id, epoch)
        if node_id in self._connections or (known is not None and known.is_refused):
            return False
        self._losses[node_id] = Loss(epoch, now_ms, is_refused=True)
        return True

    def loss(self, node_id: int, epoch: int) -> Loss | None:
        """That of its last connection in this epoch, if it still has none.

        What an earlier epoch saw says nothing: nodes leave a controller that is no longer active.
        """
        loss = self._losses.get(node_id)
        if loss is None or loss.epoch != epoch or node_id in self._connections:
            return None
        return loss

    def losses(self, epoch: int) -> list[tuple[int, Loss]]:
        """By node id."""
        found = ((node_id, self.loss(node_id, epoch)) for node_id in self._losses)
        return [(node_id, loss) for node_id, loss in found if loss is not None]


def _count(counts: dict[int, int], node_id: int, change: int) -> int:
    """The new count, which is not kept if it is 0."""
    count = counts.pop(node_id, 0) + change
    if count:
        counts[node_id] = count
    return count
