"""A group's lag, as both a wait and the report of a failed test count it.

It is the number of records that a consumer with read_committed would get from the group's committed
offsets on, in all partitions of its topics. A partition without a commit counts from its start.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kbroker.client.admin.groups import SHARE_TYPE
from kbroker.client.records.reading import BEGINNING, END, Isolation, Reader, offsets_for
from kbroker.storage.record.batch import MAGIC

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kbroker.client.admin.groups import GroupDescription
    from kbroker.client.cluster import Cluster, TopicPartition
    from kbroker.client.records.reading import FetchedBatch

COUNTED_MAX: Final = 10_000  # records that are read for a text
NAMED_MAX: Final = 5  # partitions


@dataclass(slots=True, kw_only=True)
class Lag:
    """The lag in one partition. Offsets alone give only a limit, because of markers and gaps."""

    where: TopicPartition
    has_commit: bool
    start_offset: int
    unread: range  # the offsets whose records are not counted yet
    records: int = 0
    test_offset: int = 0  # the records below it are from before the test
    earlier: int = 0  # their number

    @property
    def records_max(self) -> int:
        return self.records + len(self.unread)


async def partitions_of_group(
    cluster: Cluster, group: GroupDescription, former: Iterable[str] = ()
) -> list[TopicPartition]:
    """Return the partitions of the group's topics, and of the `former` ones that exist."""
    names = sorted({*group.all_topics, *former})
    await cluster.refresh(names)
    topics = [cluster.topics[name] for name in names if name in cluster.topics]
    return [(topic.name, each.index) for topic in topics for each in topic.partitions]


async def find_lags(
    cluster: Cluster, group: GroupDescription, partitions: Sequence[TopicPartition]
) -> list[Lag]:
    """Return the lags as offsets, for `count_records`. Raises ClientError."""
    starts = await offsets_for(cluster, dict.fromkeys(partitions, BEGINNING))
    ends = await offsets_for(cluster, dict.fromkeys(partitions, END), Isolation.READ_COMMITTED)
    commits = {(e.topic, e.partition): e for e in group.partitions if e.committed is not None}
    lags = []
    for where in partitions:
        commit = commits.get(where)
        start = max(starts[where], (commit and commit.committed) or 0)
        unread = range(start, ends[where])
        lag = Lag(where=where, has_commit=commit is not None, start_offset=start, unread=unread)
        # Only the broker knows which records above a share group's start offset are finished.
        is_share = group.type == SHARE_TYPE
        if is_share and commit and commit.lag is not None and (commit.end or 0) > start:
            lag.records, lag.unread = commit.lag, range(0)
        lags.append(lag)
    return lags


async def count_records(cluster: Cluster, lags: Sequence[Lag], enough: int) -> None:
    """Read until all records are counted, or more than `enough`. Raises ClientError."""
    by_place = {each.where: each for each in lags}
    reader = Reader(cluster, {}, reset_to=BEGINNING)
    while sum(each.records for each in lags) <= enough:
        before = {each.where: each.unread.start for each in lags if each.unread}
        if not before:
            return
        reader.positions = dict(before)
        for batch in await reader.read_batches(0):
            lag = by_place[batch.where]
            if batch.header.last_offset < lag.unread.stop:
                lag.records += (count := _count(batch))
                lag.earlier += count if batch.header.last_offset < lag.test_offset else 0
                if lag.records > enough:
                    break
        for where, position in reader.positions.items():
            by_place[where].unread = range(position, by_place[where].unread.stop)
        if reader.positions == before:  # compaction has left nothing before the end
            for each in lags:
                each.unread = range(0)


def _count(batch: FetchedBatch) -> int:
    if batch.header.magic == MAGIC and batch.position <= batch.header.base_offset:
        return batch.header.record_count
    return sum(1 for _ in batch.records())


def total_text(lags: Sequence[Lag]) -> str:
    return "up to " * any(e.unread for e in lags) + str(sum(e.records_max for e in lags))


def partitions_text(lags: Iterable[Lag]) -> str:
    """Name the partitions with the largest lags after a colon, or return "" if none has any."""
    behind = sorted((e for e in lags if e.records_max), key=lambda each: -each.records_max)
    texts = []
    for each in behind[:NAMED_MAX]:
        about = [] if each.has_commit else ["no commit"]
        if each.earlier and not each.unread:
            about.append(f"{each.earlier} from before this test")
        text = f"{total_text([each])} in {each.where[0]}-{each.where[1]}"
        texts.append(f"{text} ({', '.join(about)})" if about else text)
    if rest := behind[NAMED_MAX:]:
        texts.append(f"and {total_text(rest)} elsewhere")
    return f": {', '.join(texts)}" if texts else ""
