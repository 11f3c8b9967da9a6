"""The final checks of all acknowledged writes. Each function returns the problems it finds.

Producers send to partition i % PARTITIONS the value i, so it is known what belongs where.
"""

import re
from itertools import pairwise
from typing import TYPE_CHECKING, Final, NamedTuple

from confluent_kafka import Consumer, TopicPartition

from kbroker.broker.coordinators.group.encoding import UnknownRecord, decode
from kbroker.broker.coordinators.group.records import OffsetStored
from kbroker.client.admin import groups
from kbroker.storage.record.any_format import batches, records
from tests.interop.replication import cluster_admin
from tests.interop.replication.cluster_admin import COPIES, ask, bootstrap

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

    from confluent_kafka import Message

    from tests.interop.quorum.nodes import Node
    from tests.interop.replication.load import Load

TOLD_MAX: Final = 5  # of one kind
SILENCE_S: Final = 30
CONSUMER_OFFSETS: Final = "__consumer_offsets"


class Stored(NamedTuple):
    """A record that was read, with the producer id and epoch of its batch."""

    partition: int
    offset: int
    client: str
    value: int
    producer: tuple[int, int]


def all_wrong(cluster: Sequence[Node], load: Load, resending: Collection[str] = ()) -> list[str]:
    """Let the clients finish, check records, offsets and files, and kill the nodes.

    A clean stop would hand leadership to others, which might write more. The last Apache Kafka node
    would also wait minutes for a controller. For `resending`, see `wrong_order`.
    """
    load.finish()
    cluster_admin.in_sync(cluster)
    wrong = wrong_records(cluster, load, resending) + wrong_offsets(cluster, load)
    for node in cluster:
        node.kill()
    return wrong + wrong_files(cluster)


def wrong_records(cluster: Sequence[Node], load: Load, resending: Collection[str]) -> list[str]:
    """Report records that are missing, duplicated, reordered or at an unexpected offset."""
    wrong = [f"{each.client}: {error}" for each in load.writers for error in each.errors]
    stored = _stored(cluster, load)
    sent = {each.client: each.sent for each in load.writers}
    wrong += wrong_order(stored, load.topic, load.partitions, sent, resending)
    found = {(each.partition, each.offset): (each.client, each.value) for each in stored}
    wrong += [
        f"{writer.client}'s record {ack.value} is not in {load.topic}-{ack.partition} at "
        f"{ack.offset}, as it was told; there is {found.get((ack.partition, ack.offset))}"
        for writer in load.writers
        for ack in writer.acked
        if ack.offset is not None  # `wrong_order` still requires the record
        and found.get((ack.partition, ack.offset)) != (writer.client, ack.value)
    ]
    return _some(wrong)


def wrong_order(
    stored: Iterable[Stored],
    topic: str,
    partitions: int,
    sent: Mapping[str, int],
    resending: Collection[str],
) -> Iterator[str]:
    """Report records that are not there once and in order. `sent` counts each client's records.

    A client in `resending` may repeat a record under another producer id or epoch, which no broker
    can recognize.
    """
    belongs = {(client, p): p for client in sent for p in range(partitions)}
    copies: dict[tuple[str, int, int], set[tuple[int, int]]] = {}
    for partition, offset, client, value, producer in stored:
        where = f"{topic}-{partition} at {offset}: {client}'s record {value}"
        earlier = copies.setdefault((client, partition, value), set())
        if producer in earlier:
            yield f"{where} is repeated within the producer id and epoch {producer}"
        elif earlier and client not in resending:
            yield f"{where} is repeated under {producer}, after {sorted(earlier)}"
        elif not earlier and value != belongs[client, partition]:
            yield f"{where} where {belongs[client, partition]} belongs"
        earlier.add(producer)
        belongs[client, partition] = max(belongs[client, partition], value + partitions)
    for (client, partition), after in belongs.items():
        if after < sent[client]:
            yield (
                f"{client} sent {sent[client]} records; those from {after} on are not in "
                f"{topic}-{partition}"
            )


def producers_of(log: bytes) -> dict[int, tuple[int, int]]:
    """Return the producer id and epoch of each offset in the content of a segment."""
    return {
        header.base_offset + delta: (header.producer_id, header.producer_epoch)
        for header, _ in batches(memoryview(log), partial_tail=True)
        for delta in range(header.last_offset_delta + 1)
    }


def _stored(cluster: Sequence[Node], load: Load) -> list[Stored]:
    """Read the topic. The producers, which a consumer is not told, come from leaders' files."""
    nodes = {node.id: node for node in cluster}
    producers: dict[int, dict[int, tuple[int, int]]] = {}
    for each in cluster_admin.partitions(cluster, load.topic):
        segments = sorted((nodes[each.leader].data / f"{load.topic}-{each.index}").glob("*.log"))
        producers[each.index] = producers_of(b"".join(segment.read_bytes() for segment in segments))
    stored = []
    for message in _read(cluster, load):
        partition, offset = message.partition() or 0, message.offset() or 0
        client, value = (message.key() or b"").decode(), int(message.value() or b"")
        stored.append(Stored(partition, offset, client, value, producers[partition][offset]))
    return stored


def _read(cluster: Sequence[Node], load: Load) -> Iterator[Message]:
    """Yield the topic's records from beginning to end, or until the time is up."""
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap(cluster),
            "group.id": "count",
            "enable.auto.commit": False,
            "log_level": 0,
        }
    )
    left = 0
    places = [TopicPartition(load.topic, p, 0) for p in range(load.partitions)]
    for place in places:
        first, end = consumer.get_watermark_offsets(place, SILENCE_S)
        left += end - first
    consumer.assign(places)
    while left and (messages := consumer.consume(1000, SILENCE_S)):
        for message in messages:
            assert message.error() is None, message.error()
            yield message
        left -= len(messages)
    consumer.close()


def wrong_offsets(cluster: Sequence[Node], load: Load) -> list[str]:
    """Report lost offset commits, and records that no member of a group has read."""
    wrong = []
    for group in load.groups:
        stored = ask(cluster, lambda client, group=group: groups.committed_offsets(client, group))
        for partition, offset in load.committed(group).items():
            found = stored.get((load.topic, partition), 0)
            if found < offset:
                wrong.append(f"{group} committed {offset} of partition {partition}, now {found}")
        for partition, ranges in load.unread(group).items():
            wrong.append(f"{group} never read {ranges[:TOLD_MAX]} of partition {partition}")
    return wrong


def wrong_files(cluster: Sequence[Node]) -> list[str]:
    """Report replicas whose files differ, and committed offsets that went backwards."""
    replicas: dict[str, dict[str, bytes]] = {}
    for node in cluster:
        for folder in node.data.iterdir():
            if re.fullmatch(r"(?!__cluster_metadata).*-\d+", folder.name):
                segments = sorted(folder.glob("*.log"))
                content = b"".join(segment.read_bytes() for segment in segments)
                replicas.setdefault(folder.name, {})[node.name] = content
    wrong = []
    for name, held in sorted(replicas.items()):
        if len(held) != COPIES:
            wrong.append(f"{name} lies on {', '.join(held)}")
        wrong += _differences(name, held)
        if name.startswith(CONSUMER_OFFSETS):
            wrong += _went_back(name, next(iter(held.values())))
    return _some(wrong)


def _differences(name: str, held: Mapping[str, bytes]) -> Iterator[str]:
    for (one, ones), (other, others) in pairwise(held.items()):
        if ones != others:
            same = next(
                (i for i, (a, b) in enumerate(zip(ones, others, strict=False)) if a != b), None
            )
            where = "one ends before the other" if same is None else f"from byte {same} on"
            yield (
                f"{name} has {len(ones)} bytes on {one} and {len(others)} on {other}, "
                f"and they differ: {where}"
            )


def _went_back(name: str, log: bytes) -> Iterator[str]:
    latest: dict[tuple[str, str, int], int] = {}
    for header, batch in batches(memoryview(log)):
        if header.is_control:
            continue
        for record in records(batch, header):
            try:
                stored = decode(record.key or b"", record.value)
            except UnknownRecord:
                continue
            if isinstance(stored, OffsetStored):
                key = (stored.group_id, stored.topic, stored.partition)
                offset = stored.value.offset
                if offset < latest.get(key, 0):
                    yield f"{name}: {key} was committed at {latest[key]}, and then at {offset}"
                latest[key] = offset


def _some(wrong: list[str]) -> list[str]:
    more = len(wrong) - TOLD_MAX
    return [*wrong[:TOLD_MAX], f"and {more} more"] if more > 0 else wrong
