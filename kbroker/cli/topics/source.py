"""Describes the topics to export or copy, and fixes the offsets of their records."""

from collections import deque
from itertools import groupby
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.client.admin.configs import Resource, describe_configs
from kbroker.client.errors import BrokerError
from kbroker.client.records.ranges import RangeReader, wait_for_transactions
from kbroker.client.records.reading import BEGINNING, END, offsets_for
from kbroker.common.inputs import TopicArgument
from kbroker.storage.record.batch import MAGIC, TimestampType
from kbroker.wire.codes import ConfigSource, ResourceType
from kbroker.wire.errors import ErrorCode

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

    from kbroker.client.cluster import Cluster, Topic, TopicPartition
    from kbroker.client.records.reading import FetchedBatch
    from kbroker.storage.record.scanner import Columns

PIECE_BYTES: Final = 1 << 20  # decompressed
WINDOW_OFFSETS: Final = 100_000  # that are searched at first for the last records
# These depend on the source's brokers, and another cluster may refuse them or every write.
_CLUSTER_PREFIXES: Final = ("min.insync.", "leader.", "follower.", "remote.", "local.")
_UNLIMITED_RETENTION: Final = {"retention.ms": "-1", "retention.bytes": "-1"}


class Selection(NamedTuple):
    """Which records of each partition to take. The times are ListOffsets timestamps."""

    since: int = BEGINNING
    until: int = END
    last: int | None = None


class Slice(NamedTuple):
    """A topic, and the offsets of the records to take from it."""

    topic: TopicArgument
    starts: dict[TopicPartition, int]
    ends: dict[TopicPartition, int]

    @property
    def offset_count(self) -> int:
        return sum(max(self.ends[where] - at, 0) for where, at in self.starts.items())


class Piece(NamedTuple):
    """Consecutive records of one partition, and the batches that they are from."""

    batches: list[FetchedBatch]
    columns: Columns
    size_bytes: int = 0  # decompressed

    @property
    def is_intact(self) -> bool:
        """Whether a broker would take the batches from a producer, and keep their timestamps."""
        headers = [each.header for each in self.batches]
        # A compacted batch has more offsets than records.
        return len(self.columns[0]) == sum(each.last_offset_delta + 1 for each in headers) and all(
            each.magic == MAGIC
            and each.timestamp_type is TimestampType.CREATE_TIME
            and each.delete_horizon_ms is None
            for each in headers
        )


def pieces_of(
    batches: Iterable[FetchedBatch], ends: Mapping[TopicPartition, int]
) -> Iterator[Piece]:
    """Join batches, since a producer may have sent each record alone. Raises ClientError."""
    for (where, _), alike in groupby(batches, lambda b: (b.where, b.header.timestamp_type)):
        piece, size = Piece([], ([], [], [], [], [])), 0
        for batch in alike:
            payload = batch.payload()
            piece.batches.append(batch)
            pairs: Iterable[tuple[Any, Any]] = zip(
                piece.columns, batch.columns(payload, ends[where]), strict=True
            )
            for column, more in pairs:
                column.extend(more)
            if (size := size + len(payload or batch.content)) >= PIECE_BYTES and piece.columns[0]:
                yield piece._replace(size_bytes=size)
                piece, size = Piece([], ([], [], [], [], [])), 0
        if piece.columns[0]:
            yield piece._replace(size_bytes=size)


async def slices_of(
    cluster: Cluster, topics: Sequence[Topic], selection: Selection, warn: Callable[[str], None]
) -> list[Slice]:
    """Fix what to take of each topic, as it is now. Raises ClientError."""
    partitions = [(topic.name, each.index) for topic in topics for each in topic.partitions]
    ends = await offsets_for(cluster, dict.fromkeys(partitions, selection.until))
    starts = await offsets_for(cluster, dict.fromkeys(partitions, selection.since))
    await wait_for_transactions(cluster, starts, ends)
    if selection.last is not None:
        for where in partitions:
            starts[where] = await _start_of_last(cluster, where, starts, ends, selection.last)
    slices = []
    for topic in topics:
        configs = await _portable_configs(cluster, topic.name, warn)
        own = {
            (topic.name, each.index): starts[topic.name, each.index] for each in topic.partitions
        }
        slices.append(Slice(TopicArgument(topic.name, len(own), configs), own, ends))
    return slices


async def _start_of_last(
    cluster: Cluster,
    where: TopicPartition,
    starts: dict[TopicPartition, int],
    ends: dict[TopicPartition, int],
    count: int,
) -> int:
    """Return the offset of a partition's last `count` records. Not every offset has a record."""
    end, window = ends[where], min(count, WINDOW_OFFSETS)
    while count and end > starts[where]:
        start, offsets = max(end - window, starts[where]), deque[int](maxlen=count)
        reader = RangeReader(cluster, {where: start}, {where: end})
        while reader.offsets_left:
            for batch in await reader.read():
                offsets += batch.columns(batch.payload(), end)[0]
        if not (count := count - len(offsets)):
            return offsets[0]
        end, window = start, window * 2 if len(offsets) < WINDOW_OFFSETS else window
    return max(end, starts[where])


async def _portable_configs(
    cluster: Cluster, topic: str, warn: Callable[[str], None]
) -> dict[str, str]:
    """Return a topic's own configs that mean the same in any Kafka."""
    resource = Resource(ResourceType.TOPIC, topic)
    try:
        described = (await describe_configs(cluster, [resource]))[resource]
    except BrokerError as error:  # the right to read does not include DescribeConfigs
        if error.code is not ErrorCode.TOPIC_AUTHORIZATION_FAILED:
            raise
        warn(
            f"This user may not describe the configs of {topic!r}. They are left out, and its "
            "retention becomes unlimited, so that no record is deleted which the source keeps."
        )
        return dict(_UNLIMITED_RETENTION)
    own = {
        each.name: each.value
        for each in described
        if each.value is not None
        and (
            each.source is ConfigSource.DYNAMIC_TOPIC_CONFIG
            or (each.name == "cleanup.policy" and each.value != "delete")  # the broker's default
        )
    }
    if not own:
        return {}
    from kbroker.config.topic import TOPIC_KEYS  # slow to import

    if left := [n for n in own if n not in TOPIC_KEYS or n.startswith(_CLUSTER_PREFIXES)]:
        warn(f"Configs of {topic!r} that depend on its cluster are left out: {', '.join(left)}.")
    return {name: value for name, value in own.items() if name not in left}
