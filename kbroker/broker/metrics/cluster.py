"""The samples that kafka_exporter has for brokers, topics and partitions.

Dashboards add these up, so each comes from one node: offsets from the partition's leader, and the
rest from the active broker with the lowest id.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.common.inputs import address_text

from . import families

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.broker.partitions.table import PartitionTable
    from kbroker.controller.image import MetadataImage
    from kbroker.controller.model import TopicImage

    from .families import Sample


def offset_samples(table: PartitionTable) -> Iterator[Sample]:
    for each in table:
        if each.is_leader and not each.offline:
            labels = {"topic": each.topic, "partition": str(each.index)}
            yield families.CURRENT_OFFSET.sample(each.high_watermark, **labels)
            yield families.OLDEST_OFFSET.sample(each.log.log_start_offset, **labels)


def metadata_samples(image: MetadataImage, node_id: int) -> Iterator[Sample]:
    active = (each.broker_id for each in image.brokers.values() if each.is_active)
    if min(active, default=None) != node_id:
        return
    brokers = [each for each in image.brokers.values() if not each.fenced]
    yield families.BROKERS.sample(len(brokers))
    for broker in brokers:
        for first in list(broker.endpoints.values())[:1]:
            address = address_text(first.host, first.port)
            yield families.BROKER_INFO.sample(1, id=str(broker.broker_id), address=address)
    for topic in image.topics.values():
        yield from _topic_samples(topic)


def _topic_samples(topic: TopicImage) -> Iterator[Sample]:
    yield families.TOPIC_PARTITIONS.sample(len(topic.partitions), topic=topic.name)
    for index, each in topic.partitions.items():
        labels = {"topic": topic.name, "partition": str(index)}
        yield families.LEADER.sample(each.leader, **labels)
        yield families.ASSIGNED.sample(len(each.replicas), **labels)
        yield families.IN_SYNC.sample(len(each.isr), **labels)
        yield families.IS_PREFERRED.sample(each.has_preferred_leader, **labels)
        yield families.IS_UNDER_REPLICATED.sample(len(each.isr) < len(each.replicas), **labels)
