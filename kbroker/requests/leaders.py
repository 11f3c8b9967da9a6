"""Leader hints for clients that have asked the wrong broker (KIP-951)."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from kbroker.controller.model import NO_LEADER

if TYPE_CHECKING:
    from kbroker.partitions.partition import Partition

    from .services import Services


class Leader(NamedTuple):
    """A broker, and the epoch in which it leads; each -1 where it is not known."""

    leader_id: int
    leader_epoch: int


def current_leader(
    partition: Partition | None, topic: str, index: int, services: Services
) -> Leader:
    """Return the leader, preferring the local replica, which may be ahead of the image."""
    if partition is not None:
        return Leader(partition.leader_id, partition.leader_epoch)
    known = services.image.topics.get(topic)
    state = None if known is None else known.partitions.get(index)
    return Leader(NO_LEADER, -1) if state is None else Leader(state.leader, state.leader_epoch)
