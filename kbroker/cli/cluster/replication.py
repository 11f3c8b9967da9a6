"""The replication part of `kbroker cluster status`: health, replica lag and reassignments.

All partitions are counted. Only a few are shown, those in the worst state first.
"""

from enum import Enum
from heapq import nsmallest
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.cli.shared.streams.output import BAD, GOOD, WARNING, Column, size_text
from kbroker.cli.shared.watching import Section
from kbroker.client.admin import replicas

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.cli.shared.streams.output import Json
    from kbroker.client.admin.cluster_state import Reassignment
    from kbroker.client.cluster import Cluster, Partition, Topic

    Row = dict[str, Json]

SHOWN_MAX: Final = 16


class Health(Enum):
    """A partition's health, worst first. `topics describe` has options with these names."""

    UNAVAILABLE = "unavailable"  # it has no leader
    UNDER_MIN_ISR = "under-min-isr"  # acks=all is refused
    UNDER_REPLICATED = "under-replicated"
    MOVING = "moving"
    IN_SYNC = "in-sync"


SEVERITY: Final = {health: place for place, health in enumerate(Health)}
STYLES: Final = {
    Health.UNAVAILABLE: BAD,
    Health.UNDER_MIN_ISR: BAD,
    Health.UNDER_REPLICATED: WARNING,
    Health.MOVING: WARNING,
    Health.IN_SYNC: GOOD,
}


class Replication(NamedTuple):
    """The replication summary of the whole cluster."""

    partitions: int
    under_replicated: int
    under_min_isr: int
    unavailable: int
    moving: int
    shown: list[ShownPartition]
    shown_moves: list[Move]

    def sections(self) -> list[Section]:
        """Return the tables of partitions and reassignments, omitting empty ones."""
        partitions = Section(
            f"Partitions{_share(len(self.shown), self.partitions)}",
            [
                Column("TOPIC", "topic"),
                Column("PARTITION", "partition"),
                Column("STATE", "state", lambda state: STYLES[Health(state)]),
                Column("LEADER", "leader"),
                Column("ISR", "isr"),
                Column("ELR", "elr"),
                Column("RECORDS BEHIND", "behind"),
            ],
            [{**each.shape(), "behind": each.behind()} for each in self.shown],
        )
        moves = Section(
            f"Reassignments{_share(len(self.shown_moves), self.moving)}",
            [
                Column("TOPIC", "topic"),
                Column("PARTITION", "partition"),
                Column("REPLICAS", "replicas"),
                Column("ADDING", "adding"),
                Column("REMOVING", "removing"),
                Column("COPIED", "copied"),
            ],
            [{**each.shape(), "copied": each.progress()} for each in self.shown_moves],
        )
        return [each for each in (partitions, moves) if each.rows]


class ShownPartition(NamedTuple):
    """A partition to display. `ends` has the log end offset of each broker that responded."""

    topic: str
    partition: Partition
    health: Health
    elr: list[int]
    ends: Mapping[int, int]

    def shape(self) -> Row:
        partition = self.partition
        return {
            "topic": self.topic,
            "partition": partition.index,
            "state": self.health.value,
            "leader": None if partition.leader < 0 else partition.leader,
            "isr": partition.isr,
            "elr": self.elr,
            "replicas": [
                {"broker": each, "end_offset": self.ends.get(each), "lag": self._lag(each)}
                for each in partition.replicas
            ],
        }

    def behind(self) -> str:
        """Format each follower's lag as broker:lag, such as "2:0 3:1520"."""
        lags = [
            (each, self._lag(each))
            for each in self.partition.replicas
            if each != self.partition.leader
        ]
        return " ".join(f"{each}:{'?' if lag is None else lag}" for each, lag in lags)

    def _lag(self, broker: int) -> int | None:
        end, leader_end = self.ends.get(broker), self.ends.get(self.partition.leader)
        # Never below 0: the leader may have been asked before the follower.
        return None if end is None or leader_end is None else max(leader_end - end, 0)


class Move(NamedTuple):
    """A reassignment's progress. `total_bytes` is None if the leader's size is unknown."""

    reassignment: Reassignment
    copied_bytes: int
    total_bytes: int | None

    def shape(self) -> Row:
        return {
            **self.reassignment._asdict(),
            "copied_bytes": self.copied_bytes,
            "total_bytes": self.total_bytes,
        }

    def progress(self) -> str | None:
        if not self.total_bytes:
            return None
        percent = min(100 * self.copied_bytes // self.total_bytes, 100)
        return f"{size_text(self.copied_bytes)} of {size_text(self.total_bytes)} ({percent} %)"


async def look_at_replicas(cluster: Cluster, reassignments: Sequence[Reassignment]) -> Replication:
    """Summarize the replication of `cluster.topics`. Raises ClientError if a request fails."""
    adding = replicas.being_added(reassignments)
    every = [(topic, each) for topic in cluster.topics.values() for each in topic.partitions]
    unavailable = [(topic, each) for topic, each in every if each.leader < 0]
    under_replicated = [each for each in every if replicas.is_under_replicated(*each, adding)]
    min_isrs = await replicas.min_isrs(
        cluster, dict.fromkeys(topic.name for topic, _ in under_replicated)
    )
    # A leaderless partition counts regardless of its ISR, as in Apache Kafka's tools.
    under_min_isr = unavailable + [
        (topic, each)
        for topic, each in under_replicated
        if each.leader >= 0 and len(each.isr) < min_isrs.get(topic.name, 1)
    ]
    health = dict.fromkeys(adding, Health.MOVING)
    for found, what in (
        (under_replicated, Health.UNDER_REPLICATED),
        (under_min_isr, Health.UNDER_MIN_ISR),
        (unavailable, Health.UNAVAILABLE),
    ):
        health.update(((topic.name, each.index), what) for topic, each in found)

    def place(partition: tuple[Topic, Partition]) -> tuple[int, bool, str, int]:
        """Return a sort key: worst health first, then user topics before internal ones."""
        topic, each = partition
        severity = SEVERITY[health.get((topic.name, each.index), Health.IN_SYNC)]
        return severity, topic.is_internal, topic.name, each.index

    shown = [
        (topic.name, each, health.get((topic.name, each.index), Health.IN_SYNC))
        for topic, each in nsmallest(SHOWN_MAX, every, key=place)
    ]
    return Replication(
        partitions=len(every),
        under_replicated=len(under_replicated),
        under_min_isr=len(under_min_isr),
        unavailable=len(unavailable),
        moving=len(reassignments),
        shown=await _shown(cluster, shown),
        shown_moves=await _moves(cluster, reassignments[:SHOWN_MAX]),
    )


async def _shown(
    cluster: Cluster, worst: Sequence[tuple[str, Partition, Health]]
) -> list[ShownPartition]:
    ends = await replicas.end_offsets(
        cluster, {(topic, each.index): each.replicas for topic, each, _ in worst}
    )
    # There are eligible leaders only while the ISR is too small.
    short = [
        (topic, each.index)
        for topic, each, health in worst
        if health in (Health.UNAVAILABLE, Health.UNDER_MIN_ISR)
    ]
    eligible = await replicas.eligible_leaders(cluster, short)
    return [
        ShownPartition(
            topic, each, health, eligible.get((topic, each.index), []), ends[topic, each.index]
        )
        for topic, each, health in worst
    ]


async def _moves(cluster: Cluster, reassignments: Sequence[Reassignment]) -> list[Move]:
    sizes = await replicas.sizes(
        cluster, {(each.topic, each.partition): each.replicas for each in reassignments}
    )
    moves = []
    for each in reassignments:
        of_broker = sizes[each.topic, each.partition]
        leader_bytes = of_broker.get(_leader(cluster, each))
        moves.append(
            Move(
                each,
                sum(of_broker.get(broker, 0) for broker in each.adding),
                None if leader_bytes is None else leader_bytes * len(each.adding),
            )
        )
    return moves


def _leader(cluster: Cluster, moving: Reassignment) -> int:
    """Return the leader's id, or -1 if there is none or the partition is not cached."""
    topic = cluster.topics.get(moving.topic)
    if topic is None or moving.partition >= len(topic.partitions):
        return -1
    return topic.partitions[moving.partition].leader


def _share(shown: int, count: int) -> str:
    """Return a title suffix such as " (16 of 40)" if a table omits rows."""
    return "" if shown == count else f" ({shown} of {count})"
