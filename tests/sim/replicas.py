"""Check the invariants of a simulated cluster's partitions, by inspecting their replicas.

- An epoch has one leader, which has all committed records. So does every member of the ISR or
  the ELR (KIP-966), since it may lead next.
- Records below a replica's high watermark stay, and all replicas have them byte for byte.
- After the faults end, every replica is in sync and their logs are identical. So are their open
  transactions and last stable offsets.

Each broker compacts on its own. The replicas of a compacted partition have the same last value of
each key, and end at the same offset.

A contradiction raises `Violation`. Checking takes no virtual time and changes nothing.
"""

from __future__ import annotations

from dataclasses import dataclass
from itertools import pairwise
from struct import Struct
from typing import TYPE_CHECKING

import trio

from kbroker.storage import formats

from .cluster import DATA
from .model import Violation
from .table import Values, keep

if TYPE_CHECKING:
    from kbroker.broker.partitions.partition import Partition
    from kbroker.controller.image import MetadataImage

    from .cluster import Node, SimCluster

LOOK_S = 0.05
SEGMENT = ".log"
# Of a record batch: base offset, length of what follows, offset of the last record from the first.
BATCH = Struct(">qi11xi")
BEFORE_LENGTH = 12

Key = tuple[bytes, int]  # topic id, partition


@dataclass(slots=True)
class _Place:
    """How far one replica has been compared: up to `offset`, which lies there in its files."""

    partition: Partition
    segment: int = 0  # the index of the segment
    position: int = 0
    offset: int = 0
    first_base: int = 0  # of the segments that `segment` counts


class Replicas:
    """Checks all partitions of one cluster."""

    def __init__(self, cluster: SimCluster) -> None:
        self._cluster = cluster
        self._leaders: dict[tuple[Key, int], str] = {}  # by partition and epoch
        self._epochs: dict[Key, int] = {}  # the latest, even if its nodes have all died
        self._ends: dict[Key, int] = {}  # the committed end offsets
        self._batches: dict[Key, dict[int, bytes]] = {}  # committed, by first offset
        self._places: dict[tuple[int, Key], _Place] = {}

    async def watch(self) -> None:
        """Check periodically, until cancelled."""
        while True:
            self.look()
            await trio.sleep(LOOK_S)

    def look(self) -> None:
        """Check everything that has changed since the last call."""
        found: dict[Key, list[tuple[Node, Partition]]] = {}
        for node in self._cluster.nodes:
            for partition in node.partitions:
                if not partition.offline:
                    key = partition.topic_id, partition.index
                    found.setdefault(key, []).append((node, partition))
        image = self._image
        for key, replicas in found.items():
            epochs = [partition.leader_epoch for _, partition in replicas]
            latest = self._epochs[key] = max(self._epochs.get(key, 0), *epochs)
            for node, partition in replicas:
                if not _is_compacted(partition):
                    self._compare(node, partition, key)
            for node, partition in replicas:
                if partition.is_leader and node.is_ready:  # until then it serves no client
                    self._check_leader(node, partition, key, latest)
                    if partition.leader_epoch == latest:
                        self._check_isr(partition, key, replicas, image)

    def _check_leader(self, node: Node, partition: Partition, key: Key, latest: int) -> None:
        epoch = partition.leader_epoch
        leader = self._leaders.setdefault((key, epoch), node.name)
        if leader != node.name:
            raise Violation(f"{leader} and {node.name} lead {partition} in epoch {epoch}")
        end, committed = partition.log_end_offset, self._ends.get(key, 0)
        if epoch == latest and end < committed:
            raise Violation(
                f"{node.name} leads {partition} in epoch {epoch} up to {end}, and {committed} were "
                "committed"
            )

    def _check_isr(
        self,
        leader: Partition,
        key: Key,
        replicas: list[tuple[Node, Partition]],
        image: MetadataImage | None,
    ) -> None:
        """Check that every replica that the controller may elect has all committed records."""
        topic = None if image is None else image.topics_by_id.get(key[0])
        if topic is None or leader.followers is None:
            return
        state = topic.partitions[key[1]]
        if state.partition_epoch < leader.followers.partition_epoch:
            return  # the controller that told the leader died before others knew
        committed = self._ends.get(key, 0)
        for node, partition in replicas:
            if (
                node.is_ready
                and partition.leader_epoch == leader.leader_epoch
                and (node.id in state.isr or node.id in state.elr)
                and partition.log_end_offset < committed
            ):
                raise Violation(
                    f"{node.name} has {partition} up to {partition.log_end_offset} and may lead, "
                    f"but {committed} were committed"
                )

    def _compare(self, node: Node, partition: Partition, key: Key) -> None:
        """Compare a replica's records below the high watermark with those of the others."""
        place = self._places.get((node.id, key))
        if place is None or place.partition is not partition:
            place = self._places[node.id, key] = _Place(partition)
        first_base = _first_base(node, partition) if partition.log_start_offset else 0
        # Retention moves the first segment up. It moves down only on a replica without committed
        # records, which begins anew at a leader whose log starts earlier.
        has_none = place.offset == place.first_base
        if first_base > place.first_base or (has_none and first_base < place.first_base):
            place = self._places[node.id, key] = _Place(partition, 0, 0, first_base, first_base)
        end = min(partition.high_watermark, partition.log_end_offset)
        if partition.log_end_offset < place.offset:
            raise Violation(
                f"{node.name} has cut {partition} to {partition.log_end_offset}, and had committed "
                f"{place.offset}"
            )
        if place.offset >= end:
            return
        files = segments_of(node, partition)
        committed = self._batches.setdefault(key, {})
        while place.offset < end:
            content = files[place.segment]
            if place.position >= len(content):
                if place.segment == len(files) - 1:
                    break  # offsets are missing at the end, and no record follows yet
                place.segment += 1
                place.position = 0
                continue
            base, length, last = BATCH.unpack_from(content, place.position)
            batch = bytes(content[place.position : place.position + BEFORE_LENGTH + length])
            if committed.setdefault(base, batch) != batch:
                raise Violation(f"{node.name} has another batch at {base} of {partition}")
            if any(offset in committed for offset in range(place.offset, base)):
                raise Violation(f"{node.name} lacks what lies before {base} of {partition}")
            place.position += len(batch)
            place.offset = base + last + 1
        self._ends[key] = max(place.offset, self._ends.get(key, 0))

    @property
    def _image(self) -> MetadataImage | None:
        """Return the newest metadata image of any node."""
        images = [node.image for node in self._cluster.nodes if node.image is not None]
        return max(images, key=lambda image: image.offset, default=None)

    @property
    def missing(self) -> str:
        """Describe a partition that lacks a leader or a full ISR, or return ""."""
        image = self._image
        if image is None or not all(node.is_ready for node in self._cluster.nodes):
            return "a node is not ready"
        for topic in image.topics.values():
            for index, state in topic.partitions.items():
                if (
                    state.leader < 0
                    or len(state.isr) < len(state.replicas)
                    or state.adding_replicas
                    or state.removing_replicas
                ):
                    return f"{topic.name}-{index} is {state}"
        return ""

    @property
    def behind(self) -> str:
        """Describe a partition whose replicas end at different offsets, or return ""."""
        ends: dict[Key, int] = {}
        for node in self._cluster.nodes:
            for partition in node.partitions:
                end = partition.log_end_offset
                other = ends.setdefault((partition.topic_id, partition.index), end)
                if end != other:
                    return f"{partition} ends at {end} on {node.name}, and elsewhere at {other}"
        return ""

    @property
    def differing_transactions(self) -> str:
        """Describe a partition whose replicas disagree about its transactions, or return ""."""
        found: dict[Key, list[tuple[Node, Partition]]] = {}
        for node in self._cluster.nodes:
            for each in node.partitions:
                found.setdefault((each.topic_id, each.index), []).append((node, each))
        for replicas in found.values():
            start = max(each.log_start_offset for _, each in replicas)
            (first_node, first), *others = replicas
            expected = _transactions(first, start)
            for node, partition in others:
                for what, value in _transactions(partition, start).items():
                    if value != expected[what]:
                        return (
                            f"{node.name} has the {what} {value} in {partition}, and "
                            f"{first_node.name} {expected[what]}"
                        )
        return ""

    def check_equal(self) -> None:
        """Check that all replicas have identical logs. Call it when nothing is being written."""
        logs: dict[Key, list[tuple[str, bytes]]] = {}
        starts: dict[str, int] = {}  # each replica applies retention by itself
        for each in (each for node in self._cluster.nodes for each in node.partitions):
            starts[str(each)] = max(starts.get(str(each), 0), each.log_start_offset)
        for node in self._cluster.nodes:
            for partition in node.partitions:
                content = b"".join(map(bytes, segments_of(node, partition)))
                content = _from_offset(content, starts[str(partition)])
                if _is_compacted(partition):
                    content = repr((partition.log_end_offset, _latest(content))).encode()
                logs.setdefault((partition.topic_id, partition.index), []).append(
                    (f"{partition} of {node.name}", content)
                )
        for replicas in logs.values():
            for (name, content), (other_name, other) in pairwise(replicas):
                if content != other:
                    raise Violation(
                        f"{name} has {len(content)} bytes, and {other_name} others, {len(other)}"
                    )


def _transactions(partition: Partition, start: int) -> dict[str, object]:
    """Return a replica's view of its transactions. `start` is the replicas' highest log start."""
    return {
        "open transactions": {
            producer_id: entry.current_transaction_first_offset
            for producer_id, entry in partition.log.producers.producers.items()
            if entry.current_transaction_first_offset is not None
        },
        "last stable offset": max(partition.last_stable_offset, start),
    }


def _first_base(node: Node, partition: Partition) -> int:
    names = node.disk.names(f"{DATA}/{partition}")
    return min((int(name[: -len(SEGMENT)]) for name in names if name.endswith(SEGMENT)), default=0)


def _from_offset(content: bytes, offset: int) -> bytes:
    """Return the batches that end at or after `offset`."""
    position = 0
    while position < len(content):
        base, length, last = BATCH.unpack_from(content, position)
        if base + last >= offset:
            break
        position += BEFORE_LENGTH + length
    return content[position:]


def _is_compacted(partition: Partition) -> bool:
    return partition.log.config.compacts and not partition.topic.startswith("__")


def _latest(content: bytes) -> list[tuple[bytes, bytes]]:
    """Return the last value of each key, leaving out deleted keys."""
    found: Values = {}
    for header, batch in formats.batches(memoryview(content), check_crc=True):
        for record in formats.records(batch, header, check_crc=True):
            assert record.key is not None
            keep(found, record.key, record.value)
    return sorted(found.items())


def segments_of(node: Node, partition: Partition) -> list[bytearray]:
    """Return the contents of a replica's segment files, in order."""
    directory = f"{DATA}/{partition}"
    names = sorted(name for name in node.disk.names(directory) if name.endswith(SEGMENT))
    return [node.disk.seen(f"{directory}/{name}") for name in names]
