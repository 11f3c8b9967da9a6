"""Which nodes have connections to this controller, and which have lost their last one.

A node that is stopped, starved or cut off keeps its connections. The system closes those of a
process that is gone, and refuses new ones: the active controller need not wait for the end of such
a broker's session. A live broker also closes its connections, when a slow controller lets its
requests time out, but its own address still accepts new ones.
"""

from typing import NamedTuple


class Loss(NamedTuple):
    """The loss of a node's last connection.

    `epoch` is the quorum epoch in which it was noticed. `is_refused` is True if the node's address
    refuses connections. A loss counts only once it `is_probed`, which takes a busy controller long.
    """

    epoch: int
    at_ms: int
    is_refused: bool
    is_probed: bool

    def end_ms(self, suspect_ms: int) -> int:
        """Return the time at which the node counts as gone unless it reconnects."""
        return self.at_ms if self.is_refused else self.at_ms + suspect_ms


class Contacts:
    """One controller's open connections, by the node id in each one's first request."""

    def __init__(self) -> None:
        self._connections: dict[int, int] = {}
        self._with_heartbeats: dict[int, int] = {}
        self._losses: dict[int, Loss] = {}

    def connected(self, node_id: int, *, beats: bool) -> None:
        """Count a new connection. `beats` is True if it carries broker heartbeats."""
        _count(self._connections, node_id, 1)
        if beats:
            _count(self._with_heartbeats, node_id, 1)

    def disconnected(self, node_id: int, epoch: int, now_ms: int, *, beats: bool) -> bool:
        """Note a closed connection. Return True if it was the node's last."""
        if beats:
            _count(self._with_heartbeats, node_id, -1)
        if _count(self._connections, node_id, -1):
            return False
        self._losses[node_id] = Loss(epoch, now_ms, is_refused=False, is_probed=False)
        return True

    def is_connected(self, node_id: int) -> bool:
        return node_id in self._connections

    def has_heartbeats(self, node_id: int) -> bool:
        """Return True if the broker has sent a heartbeat on a connection that is still open."""
        return node_id in self._with_heartbeats

    def refused(self, node_id: int, epoch: int, now_ms: int) -> bool:
        """Note that the node's address refuses connections. Return True if that is a change."""
        known = self.loss(node_id, epoch)
        if node_id in self._connections or (known is not None and known.is_refused):
            return False
        self._losses[node_id] = Loss(epoch, now_ms, is_refused=True, is_probed=True)
        return True

    def accepted(self, node_id: int) -> None:
        """Note that the node's address accepts connections, so that it is no suspect."""
        loss = self._losses.get(node_id)
        if loss is not None and not loss.is_refused:  # or else a new process listens there
            del self._losses[node_id]

    def probed(self, node_id: int, began_ms: int) -> bool:
        """Note that a probe has had its time. Return True if that confirms an earlier loss."""
        loss = self._losses.get(node_id)
        if loss is None or loss.at_ms > began_ms:
            return False
        self._losses[node_id] = loss._replace(is_probed=True)
        return True

    def loss(self, node_id: int, epoch: int) -> Loss | None:
        """Return the loss of the node's last connection in `epoch`, unless it has reconnected.

        Losses in earlier epochs are ignored, because nodes disconnect from an inactive controller.
        """
        loss = self._losses.get(node_id)
        if loss is None or loss.epoch != epoch or node_id in self._connections:
            return None
        return loss

    def lost(self, epoch: int) -> list[int]:
        """Return the ids of the nodes that are lost in `epoch`."""
        return [node_id for node_id in self._losses if self.loss(node_id, epoch) is not None]


def _count(counts: dict[int, int], node_id: int, change: int) -> int:
    """Adjust a node's count and return it. A count of 0 is removed."""
    count = counts.pop(node_id, 0) + change
    if count:
        counts[node_id] = count
    return count
