"""Merges the repeated entries of a request that older releases read into a map by partition."""

from operator import attrgetter
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable


def each_partition_once[TopicT](
    topics: Iterable[TopicT],
    partitions_of: Callable[[TopicT], list[Any]],
    index_of: Callable[[Any], int],
) -> list[TopicT]:
    """Merge a request's topics as a map by partition does: a partition's last entry counts."""
    merged: dict[str, tuple[TopicT, dict[int, Any]]] = {}
    for topic in topics:
        for partition in partitions_of(topic):
            _, by_index = merged.setdefault(attrgetter("name")(topic), (topic, {}))
            by_index[index_of(partition)] = partition
    for topic, by_index in merged.values():
        partitions_of(topic)[:] = by_index.values()
    return [topic for topic, _ in merged.values()]
