"""Leader discovery: the epoch and leader that a node reports, and learns from others."""

from __future__ import annotations

from typing import TYPE_CHECKING

from .messages import Known
from .roles import Follower, Leader, Prospective, Resigned, Unattached

if TYPE_CHECKING:
    from .node import RaftNode


def known_by(node: RaftNode) -> Known:
    """Return the epoch and leader that the node reports in every response."""
    match node.role:
        case Leader() | Resigned():
            return Known(node.epoch, node.local.id, node.endpoints)
        case Follower() | Prospective():
            return Known(node.epoch, node.role.leader_id, node.role.endpoints)
        case _:
            return Known(node.epoch, node.leader_id)


def learn(node: RaftNode, known: Known, now_ms: int) -> None:
    """Update the node's role from the epoch and leader that another node reported."""
    # A report that this node is the leader refers to an incarnation with another disk.
    leader_id = None if known.leader_id == node.local.id else known.leader_id
    endpoints = known.endpoints or node.endpoints_of(leader_id)
    if known.epoch < node.epoch or (known.epoch == node.epoch and leader_id is None):
        return
    if known.epoch == node.epoch:
        assert node.leader_id in (None, leader_id), f"{leader_id} leads, says {node.role}"
        if node.leader_id is not None and not isinstance(node.role, Unattached):
            return
    if leader_id is not None and node.address(endpoints) is not None:
        node.become_follower(known.epoch, leader_id, endpoints, now_ms)
    elif known.epoch > node.epoch:
        node.become_unattached(known.epoch, now_ms, leader_id)
