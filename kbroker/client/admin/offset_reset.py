"""Computes new offsets for a group, with every reset mode of kafka-consumer-groups.

`plan_reset` queries the brokers and changes nothing; `commit_offsets` carries out the plan. As in
Kafka's tool, an offset outside the log becomes the nearest offset inside it.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from kbroker.client.errors import ClientError
from kbroker.client.records.reading import BEGINNING, END, list_offsets, offsets_for

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.client.cluster import Cluster, TopicPartition


@dataclass(frozen=True, slots=True)
class ToTime:
    """The first record at or after a time in ms, else the end; or BEGINNING or END."""

    timestamp: int


@dataclass(frozen=True, slots=True)
class ToOffset:
    """The same offset in every partition."""

    offset: int


@dataclass(frozen=True, slots=True)
class ShiftBy:
    """The committed offset plus `count`, which may be negative."""

    count: int


@dataclass(frozen=True, slots=True)
class ToCurrent:
    """The committed offset, or the end offset if nothing is committed."""


@dataclass(frozen=True, slots=True)
class ToGiven:
    """Each partition's own offset."""

    offsets: Mapping[TopicPartition, int]


Way = ToTime | ToOffset | ShiftBy | ToCurrent | ToGiven


class PlannedOffset(NamedTuple):
    """A partition's planned offset. `note` explains any deviation from the requested mode."""

    topic: str
    partition: int
    committed: int | None
    new: int
    note: str


async def plan_reset(
    cluster: Cluster,
    partitions: Sequence[TopicPartition],
    committed: Mapping[TopicPartition, int],
    way: Way,
) -> list[PlannedOffset]:
    """Compute the new offsets, sorted by topic and partition.

    `cluster.topics` must have the topics. Raises ClientError if an offset cannot be determined.
    """
    starts = await offsets_for(cluster, dict.fromkeys(partitions, BEGINNING))
    ends = await offsets_for(cluster, dict.fromkeys(partitions, END))
    found: dict[TopicPartition, int] = {}
    if isinstance(way, ToTime) and way.timestamp not in (BEGINNING, END):
        answers = await list_offsets(cluster, dict.fromkeys(partitions, way.timestamp))
        found = {partition: answer.offset for partition, answer in answers.items()}
    return [
        decide(
            partition,
            way,
            committed.get(partition),
            starts[partition],
            ends[partition],
            found.get(partition, -1),
        )
        for partition in sorted(partitions)
    ]


def decide(
    partition: TopicPartition, way: Way, committed: int | None, start: int, end: int, at_time: int
) -> PlannedOffset:
    """Compute one partition's new offset. `at_time` is the offset found for a ToTime, or -1.

    Raises ClientError for a ShiftBy without a committed offset.
    """
    note = ""
    match way:
        case ToTime(timestamp):
            wanted = {BEGINNING: start, END: end}.get(timestamp, at_time)
            if wanted < 0:
                wanted, note = end, "no record is at or after this time, so the end is used"
        case ToOffset(offset):
            wanted = offset
        case ShiftBy(count):
            if committed is None:
                raise ClientError(
                    f"Partition {partition[0]}-{partition[1]} cannot be shifted: the group has no "
                    "committed offset for it."
                )
            wanted = committed + count
        case ToCurrent():
            wanted = end if committed is None else committed
            if committed is None:
                note = "no offset was committed, so the end is used"
        case ToGiven(offsets):
            wanted = offsets[partition]
    if wanted < start:
        note = f"{wanted} is before the start of the log"
    elif wanted > end:
        note = f"{wanted} is after the end of the log"
    return PlannedOffset(*partition, committed, min(max(wanted, start), end), note)
