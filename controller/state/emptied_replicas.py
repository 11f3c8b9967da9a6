"""Keeps a replica that starts empty, because its log directory was replaced, from leading.

The other replicas would truncate their logs to match it. If it was the last leader, its place goes
to the replica that left the ISR most recently, and the partition waits for that one. Apache Kafka
elects the empty replica.

Kafka's snapshots store neither the order in which replicas left the ISR nor which are empty. If
that leaves a choice, a guess could elect an empty replica, so the partition waits for an unclean
election.
"""

import logging
from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.controller.image.parts import NO_LEADER

if TYPE_CHECKING:
    from kbroker.controller.image.metadata_image import MetadataImage, PartitionImage

    from .elections import Change

logger = logging.getLogger(__name__)


def without_emptied(
    image: MetadataImage, name: str, partition: PartitionImage, broker_id: int, change: Change
) -> Change:
    """Extend `change` so that the broker's replica is not eligible while another may have data.

    `name` is the partition's, for a warning.
    """
    if partition.leader != NO_LEADER:
        # If it is in the ISR, it has caught up with the leader since it was emptied.
        return replace(change, unclean_shutdown=(broker_id,))
    successors = _successors(image, partition, broker_id)
    if not successors:
        return change
    isr = [each for each in partition.isr if each != broker_id]
    change = replace(change, isr=isr, unclean_shutdown=(broker_id,))
    if not image.elr_enabled:
        if isr:
            return change
        # Without ELR, the last leader stays in the ISR.
        change.isr = successors if len(successors) == 1 else []
        change.may_empty_isr = True
    elif not partition.last_known_elr or broker_id in partition.last_known_elr:
        change.last_known_elr = successors  # as in Kafka, none is elected unless it is alone there
    else:
        return change
    if len(successors) > 1:
        logger.warning(
            "%s has lost its last leader's disk, and it is not known which of the brokers %s has "
            "the most records. It gets no leader until you compare their sizes with `kbroker "
            "log-dirs describe`, reassign it so that the best one is its first replica, and run "
            "`kbroker cluster elect-leaders --type unclean` while that broker is not fenced",
            name,
            ", ".join(map(str, successors)),
        )
    return change


def _successors(image: MetadataImage, partition: PartitionImage, broker_id: int) -> list[int]:
    """Return the other replica that has the most records, or all that may if that is unknown.

    The list is empty if all replicas are.
    """
    undecided = partition.last_known_elr if len(partition.last_known_elr) > 1 else None
    candidates = [
        each
        for each in partition.replicas
        if each != broker_id
        and each not in partition.emptied
        and (undecided is None or each in undecided)
    ]
    left_at = dict(partition.left_isr)
    were_in_sync = {*partition.isr, *partition.elr, *left_at}

    def rank(replica: int) -> tuple[bool, int, bool, bool]:
        is_eligible = replica in partition.isr or replica in partition.elr
        # Registration only breaks a tie: an unregistered broker may return with the most records.
        is_registered = replica in image.brokers
        return is_eligible, left_at.get(replica, -1), image.is_active(replica), is_registered

    known = [each for each in candidates if each in were_in_sync]
    return [max(known, key=rank)] if known else candidates
