"""Computes the delta between an image and the snapshot that replaces it."""

from typing import TYPE_CHECKING

from kbroker.wire.codes import ResourceType

from .delta import ImageDelta

if TYPE_CHECKING:
    from collections.abc import Mapping

    from .metadata_image import MetadataImage


def difference(old: MetadataImage, new: MetadataImage) -> ImageDelta:
    """Return the delta from `old` to `new`, in time proportional to the cluster's size."""
    delta = ImageDelta()
    for topic_id, topic in old.topics_by_id.items():
        if topic_id not in new.topics_by_id:
            delta.note_topic_deleted(topic)
    for topic_id, topic in new.topics_by_id.items():
        before = old.topics_by_id.get(topic_id)
        if before is None:
            delta.note_topic_created(topic)
        partitions = {} if before is None else before.partitions
        for partition_id in _changed(partitions, topic.partitions):
            delta.note_partition(topic_id, partition_id)
    # A deleted topic's configs are deleted with it.
    gone = {topic.name for topic in delta.topics_deleted.values()}
    kept = {
        (kind, name): values
        for (kind, name), values in old.configs.items()
        if kind != ResourceType.TOPIC or name not in gone
    }
    for resource in _changed(kept, new.configs):
        values = new.configs.get(resource, {})
        for key in _changed(kept.get(resource, {}), values):
            delta.note_config(resource, key, values.get(key))
    delta.brokers_changed = set(_changed(old.brokers, new.brokers))
    delta.features_changed = {
        name: new.features.get(name, 0) for name in _changed(old.features, new.features)
    }
    delta.producer_ids_changed = old.next_producer_id != new.next_producer_id
    delta.other_changes = old.controllers != new.controllers or old.kept != new.kept
    return delta


def _changed[K, V](old: Mapping[K, V], new: Mapping[K, V]) -> list[K]:
    """Return the keys that were added, removed or changed."""
    return [key for key in {**old, **new} if old.get(key) != new.get(key)]
