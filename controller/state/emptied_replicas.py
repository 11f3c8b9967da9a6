"""Keeps a replica that starts empty, because its log directory was replaced, from leading.

The other replicas would truncate their logs to match it. If it was the last leader, its place goes
to the replica that left the ISR most recently, and the partition waits for that one. Apache Kafka
elects the empty replica.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.controller.image.parts import NO_LEADER

if TYPE_CHECKING:
    from kbroker.controller.image.metadata_image import MetadataImage, PartitionImage

    from .elections import Change


def without_emptied(
    image: MetadataImage, partition: PartitionImage, broker_id: int, change: Change
) -> Change:
    """Extend `change` so that the broker's replica is not eligible while another may have data."""
    if partition.leader != NO_LEADER:
        # If it is in the ISR, it has caught up with the leader since it was emptied.
        return replace(change, unclean_shutdown=(broker_id,))
    successor = _successor(image, partition, broker_id)
    if successor is None:
        return change
    isr = [each for each in partition.isr if each != broker_id]
    change = replace(change, isr=isr, unclean_shutdown=(broker_id,))
    if not image.elr_enabled:
        change.isr = isr or [successor]  # without ELR, the last leader stays in the ISR
    elif partition.last_known_elr in ([], [broker_id]):
        change.last_known_leader = successor
    return change


def _successor(image: MetadataImage, partition: PartitionImage, broker_id: int) -> int | None:
    """Return the other replica that probably has the most records, or None if all are empty."""
    candidates = [
        each
        for each in partition.replicas
        if each != broker_id and each not in partition.emptied and each in image.brokers
    ]
    left_at = dict(partition.left_isr)

    def rank(replica: int) -> tuple[bool, int, bool, bool]:
        return (
            replica in partition.isr or replica in partition.elr,
            left_at.get(replica, -1),
            replica not in partition.adding_replicas,
            image.is_active(replica),
        )

    return max(candidates, key=rank, default=None)
