"""Looks for records of a seed in a topic."""

from collections import deque
from itertools import product
from typing import TYPE_CHECKING, NamedTuple

from kbroker.client.records.reading import BEGINNING, Isolation, Reader, offsets_for
from kbroker.client.records.schema_ids import HEADER_SUFFIX, ID_BYTES, is_framed

if TYPE_CHECKING:
    from collections.abc import Hashable, Mapping

    from kbroker.client.cluster import Cluster, TopicPartition
    from kbroker.client.record_json.forms import GivenRecord
    from kbroker.client.records.reading import ConsumedRecord


class Search(NamedTuple):
    """The result of a search. Its counts are complete only if a record is missing."""

    missing: list[int]
    others: int  # records that are not among the wanted ones
    unread: int  # offsets without a record: deleted, compacted, or those of markers and gaps


async def search(
    cluster: Cluster,
    wanted: Mapping[int, GivenRecord],
    starts: Mapping[TopicPartition, int],
    ends: Mapping[TopicPartition, int],
    *,
    ignores_ids: bool,
    offsets: Mapping[int, int] | None = None,
) -> Search:
    """Look for numbered records between two offsets of each partition. Raises ClientError.

    A stored record counts for the first wanted one that it equals. One that is wanted without a
    partition or a timestamp may have any. `ignores_ids` leaves schema ids out of the comparison.
    With `offsets`, each wanted record must have the offset that is given for its number.
    """
    content = _without_ids if ignores_ids else _content
    missing: dict[Hashable, deque[int]] = {}
    for number, each in wanted.items():
        offset = offsets[number] if offsets else None
        form = (content(each), each.partition, each.timestamp_ms, offset)
        missing.setdefault(form, deque()).append(number)

    def take(record: ConsumedRecord) -> bool:
        places = ([content(record)], (record.partition, None), (record.timestamp_ms, None))
        forms = product(*places, [record.offset if offsets else None])
        if (found := next((each for each in forms if each in missing), None)) is None:
            return False
        missing[found].popleft()
        if not missing[found]:
            del missing[found]
        return True

    others, unread = 0, sum(ends.values()) - sum(starts.values())
    oldest = await offsets_for(cluster, dict.fromkeys(ends, BEGINNING))
    for where, end in ends.items():
        start = max(starts[where], oldest[where])
        reader = Reader(cluster, {where: start}, Isolation.READ_UNCOMMITTED, BEGINNING)
        while missing and (position := reader.positions[where]) < end:
            for batch in await reader.read(0):
                records = [each for each in batch if each.offset < end]
                unread -= len(records)
                others += sum(not take(each) for each in records)
            if reader.positions[where] == position:
                break  # compaction has removed the last batches
    return Search(sorted(n for numbers in missing.values() for n in numbers), others, unread)


def _content(record: GivenRecord | ConsumedRecord) -> Hashable:
    return record.key, record.value, *record.headers


def _without_ids(record: GivenRecord | ConsumedRecord) -> Hashable:
    parts = (e[ID_BYTES:] if e and is_framed(e, None) else e for e in (record.key, record.value))
    return *parts, *(each for each in record.headers if not each[0].endswith(HEADER_SUFFIX))
