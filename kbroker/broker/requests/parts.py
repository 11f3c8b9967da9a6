"""Helpers for requests with several parts (topics, partitions, resources)."""

from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence


# Accessors for a topic's key, and for its partitions in most messages.
NAME: Final = attrgetter("name")
TOPIC_ID: Final = attrgetter("topic_id")
PARTITIONS: Final = attrgetter("partitions")


def each_once[PartT](
    topics: Iterable[PartT],
    key: Callable[[PartT], object],
    partitions: Callable[[PartT], list[Any]] = PARTITIONS,
) -> list[PartT]:
    """Merge repeated topics as Kafka does, adding their partitions to the first entry."""
    merged: dict[object, PartT] = {}
    for topic in topics:
        first = merged.setdefault(key(topic), topic)
        if first is not topic:
            partitions(first).extend(partitions(topic))
    return list(merged.values())


def filled[PartT](answers: Sequence[PartT | None], others: Sequence[PartT]) -> list[PartT]:
    """Fill the None entries of `answers` from `others`, in order."""
    assert sum(each is None for each in answers) == len(others), "each place gets an answer"
    rest = iter(others)
    return [next(rest) if each is None else each for each in answers]
