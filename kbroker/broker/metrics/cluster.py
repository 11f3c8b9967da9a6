"""The samples that kafka_exporter has for brokers, topics and partitions.

Dashboards add these up, so each comes from one node: offsets from the partition's leader, and the
rest from the active broker with the lowest id.
"""

from typing import TYPE_CHECKING

from kbroker.common.inputs import address_text

from . import families

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.broker.partitions.partition import Partition
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.controller.image.parts import TopicImage

    from .families import Sample
    from .pages import Bundles


def offset_samples(partition: Partition, labels: dict[str, str]) -> Iterator[Sample]:
    if partition.is_leader and not partition.offline:
        yield families.CURRENT_OFFSET.sample(partition.high_watermark, **labels)
        yield families.OLDEST_OFFSET.sample(partition.log.log_start_offset, **labels)


def metadata_bundles(image: MetadataImage, node_id: int) -> Bundles:
    active = (each.broker_id for each in image.brokers.values() if each.is_active)
    if min(active, default=None) != node_id:
        return
    yield [*_broker_samples(image)]
    for topic in list(image.topics.values()):
        yield from _topic_bundles(topic)


def _broker_samples(image: MetadataImage) -> Iterator[Sample]:
    brokers = [each for each in image.brokers.values() if not each.fenced]
    yield families.BROKERS.sample(len(brokers))
    for broker in brokers:
        for first in list(broker.endpoints.values())[:1]:
            address = address_text(first.host, first.port)
            yield families.BROKER_INFO.sample(1, id=str(broker.broker_id), address=address)


def _topic_bundles(topic: TopicImage) -> Bundles:
    partitions = topic.partitions.copy()
    yield [families.TOPIC_PARTITIONS.sample(len(partitions), topic=topic.name)]
    for index, each in partitions.items():
        labels = {"topic": topic.name, "partition": str(index)}
        yield (
            families.LEADER.sample(each.leader, **labels),
            families.ASSIGNED.sample(len(each.replicas), **labels),
            families.IN_SYNC.sample(len(each.isr), **labels),
            families.IS_PREFERRED.sample(each.has_preferred_leader, **labels),
            families.IS_UNDER_REPLICATED.sample(len(each.isr) < len(each.replicas), **labels),
        )
