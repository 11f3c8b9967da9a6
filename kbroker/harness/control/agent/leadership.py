"""Checks whether partition leadership has settled after nodes have stopped or come back."""

from typing import TYPE_CHECKING

from kbroker.controller.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.controller.controller import Controller
    from kbroker.controller.image.metadata_image import MetadataImage


def why_unsettled(
    controller: Controller, away: Collection[int], running: Collection[int]
) -> str | None:
    """Return why leadership is still changing, or None if it has settled.

    It has settled when no `running` node is fenced, no node that is `away` leads a partition, and
    this node has applied all the metadata that it has.
    """
    image = controller.image
    for node_id in running:
        if node_id not in image.brokers or image.brokers[node_id].fenced:
            return f"node {node_id} is still fenced"
    for topic in image.topics.values() if away else ():
        for index, partition in topic.partitions.items():
            if partition.leader in away:
                return f"{topic.name}-{index} has no new leader in place of node {partition.leader}"
    if controller.applied_offset < image.offset:
        return "a node is still applying the latest metadata"
    return None


def coordinator_epochs(image: MetadataImage) -> int:
    """Return a number that grows when a group or a transaction gets another coordinator."""
    return sum(
        partition.leader_epoch
        for name in (CONSUMER_OFFSETS, TRANSACTION_STATE)
        if name in image.topics
        for partition in image.topics[name].partitions.values()
    )
