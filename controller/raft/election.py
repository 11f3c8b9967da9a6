"""The election state: epoch, leader and vote. Only this and the log must survive a crash.

It is stored in the quorum-state file (QuorumStateData). Source:
org.apache.kafka.raft.ElectionState.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from .voters import ReplicaKey


class ElectionState(NamedTuple):
    """A node's epoch, leader and vote.

    The epoch never decreases. Within an epoch, `voted` and `leader_id` never change once set.
    """

    epoch: int
    leader_id: int | None = None
    voted: ReplicaKey | None = None
