"""Stock clients at work on one topic: a producer of each, and two groups that commit by hand."""

import time
from typing import TYPE_CHECKING, Final

from kbroker.compat.clients.member import Member
from kbroker.compat.kit.waiting import TIMEOUT_S
from tests.interop.replication.cluster_admin import bootstrap
from tests.interop.writer import Writer

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from pathlib import Path

    from tests.interop.quorum.nodes import Node

CLIENTS: Final = ("java", "librdkafka", "kafka-python")
GROUPS: Final = {"mixed": CLIENTS, "lone": ("librdkafka",)}
# For moves of partitions, as docs/outgrowing.md advises: after a refused batch, librdkafka sends
# stored ones again under a new epoch, which no broker can recognize.
FOR_MOVES: Final = {"librdkafka": {"max.in.flight.requests.per.connection": "1"}}


class Load:
    """Producers and group members that run from construction on. Use it as a context manager."""

    def __init__(
        self,
        cluster: Sequence[Node],
        topic: str,
        partitions: int,
        java_classes: Path,
        *,
        rate: int,
        clients: Sequence[str] = CLIENTS,
        configs: Mapping[str, Mapping[str, str]] | None = None,
    ) -> None:
        """`rate` is each producer's records per second. `configs` has their keys, by client."""
        self.topic = topic
        self.partitions = partitions
        addresses = bootstrap(cluster)
        self.writers = [
            Writer(
                client,
                addresses,
                topic,
                partitions,
                rate=rate,
                config=(configs or {}).get(client),
                java_classes=java_classes,
            )
            for client in clients
        ]
        self.groups = {
            group: [
                Member(client, addresses, group, topic, java_classes=java_classes)
                for client in members
                if client in clients
            ]
            for group, members in GROUPS.items()
        }

    def __enter__(self) -> Load:
        return self

    def __exit__(self, *_: object) -> None:
        for each in (*self.writers, *self.members):
            each.kill()

    @property
    def members(self) -> list[Member]:
        return [member for members in self.groups.values() for member in members]

    @property
    def acked(self) -> int:
        return sum(len(writer.acked) for writer in self.writers)

    def goes_on(self) -> None:
        """Wait until every producer has new acknowledgements in every partition.

        Raises AssertionError if one has none, or if a group member has ended.
        """
        for member in self.members:
            member.check()
        before = [len(writer.acked) for writer in self.writers]
        deadline = time.monotonic() + TIMEOUT_S
        for writer, known in zip(self.writers, before, strict=True):
            while len({ack.partition for ack in writer.acked[known:]}) < self.partitions:
                if time.monotonic() >= deadline:
                    writer.explain()
                    raise AssertionError(f"{writer.client} has no acknowledgement")
                time.sleep(0.01)

    def finish(self) -> None:
        """Let the producers deliver their pending records, and the groups read all of them."""
        for writer in self.writers:
            writer.finish()
        ends = {partition: 0 for partition in range(self.partitions)}
        for writer in self.writers:
            for ack in writer.acked:
                if ack.offset is not None:
                    ends[ack.partition] = max(ends[ack.partition], ack.offset + 1)
        deadline = time.monotonic() + TIMEOUT_S
        for group in self.groups:
            while True:
                committed = self.committed(group)
                if all(committed[partition] >= end for partition, end in ends.items()):
                    break
                for member in self.groups[group]:
                    member.check()
                assert time.monotonic() < deadline, f"{group} committed {committed} of {ends}"
                time.sleep(0.1)
        for member in self.members:
            member.stop()

    def committed(self, group: str) -> dict[int, int]:
        """Return the largest acknowledged commit of each partition."""
        found = dict.fromkeys(range(self.partitions), 0)
        for member in self.groups[group]:
            read: dict[int, int] = {}
            for event in list(member.events):
                if event["event"] == "records":
                    read[event["partition"]] = event["last"] + 1
                elif event["event"] == "committed":
                    for partition, offset in read.items():
                        found[partition] = max(found[partition], offset)
                    read.clear()
                elif event["event"] == "commit-failed":
                    read.clear()
        return found

    def unread(self, group: str) -> dict[int, list[tuple[int, int]]]:
        """Return the ranges below each committed offset that no member has read."""
        ranges: dict[int, list[tuple[int, int]]] = {}
        for member in self.groups[group]:
            for event in member.said("records"):
                read = (event["first"], event["last"] + 1)
                ranges.setdefault(event["partition"], []).append(read)
        missing: dict[int, list[tuple[int, int]]] = {}
        for partition, end in self.committed(group).items():
            at = 0
            for first, after in sorted(ranges.get(partition, [])):
                if first > at:
                    missing.setdefault(partition, []).append((at, first))
                at = max(at, after)
            assert at >= end, f"{group} committed {end} of partition {partition}, and read to {at}"
        return missing
