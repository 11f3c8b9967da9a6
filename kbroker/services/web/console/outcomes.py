"""Finds out whether the transactions of records are committed, aborted or still open."""

from collections import deque
from collections.abc import Iterable

from kbroker.client.cluster import Cluster, TopicPartition
from kbroker.client.records.reading import END, Isolation, Reader, offsets_for, told_of
from kbroker.harness.control.messages import Fields
from kbroker.storage.record.batch import BatchHeader

from .context import Context

_ABORT_KEY = bytes(4)  # of a control record: version 0, type 0


async def add_outcomes(context: Context, topic: str, rows: list[Fields]) -> None:
    """Set each row's `transaction`, to None if it has none, or to "unknown" if time runs out."""
    partitions: dict[int, list[Fields]] = {}
    for row in rows:
        row["transaction"] = "unknown"
        partitions.setdefault(row["partition"], []).append(row)
    with context.optional("the outcome of all transactions"):
        for index, found in partitions.items():
            offsets = [row["offset"] for row in found]
            outcomes = await _outcomes(context.cluster, (topic, index), offsets)
            for row in found:
                row["transaction"] = outcomes.get(row["offset"])


async def _outcomes(cluster: Cluster, where: TopicPartition, offsets: list[int]) -> dict[int, str]:
    headers = await _headers(cluster, where, offsets, Isolation.READ_UNCOMMITTED)
    producers = {at: each.producer_id for at, each in headers.items() if each.is_transactional}
    if not producers:
        return {}
    stable_offset = (await offsets_for(cluster, {where: END}, Isolation.READ_COMMITTED))[where]
    stable = [at for at in producers if at < stable_offset]
    visible = await _headers(cluster, where, stable, Isolation.READ_COMMITTED)
    # The broker lists aborted transactions only up to the LSO, but later ones may have ended too.
    later = {at: producer for at, producer in producers.items() if at >= stable_offset}
    outcomes = await _read_markers(cluster, where, later) if later else {}
    return outcomes | {at: "committed" if at in visible else "aborted" for at in stable}


async def _headers(
    cluster: Cluster, where: TopicPartition, offsets: Iterable[int], isolation: Isolation
) -> dict[int, BatchHeader]:
    """Return the header of the batch at each offset that a reader with this isolation gets."""
    found = {}
    left = deque(sorted(offsets))
    while left:
        first = left[0]
        reader = Reader(cluster, {where: first}, isolation)
        for batch in await reader.read_batches(0):
            while left and left[0] <= batch.header.last_offset:
                if (offset := left.popleft()) >= batch.header.base_offset:
                    found[offset] = batch.header
            if not left:
                break
        while left and left[0] < max(reader.positions[where], first + 1):
            left.popleft()
    return found


async def _read_markers(
    cluster: Cluster, where: TopicPartition, producers: dict[int, int]
) -> dict[int, str]:
    """Read on until each offset's producer has written a marker, or the log ends."""
    outcomes = dict.fromkeys(producers, "open")
    end = (await offsets_for(cluster, {where: END}))[where]
    reader = Reader(cluster, {where: min(producers)}, Isolation.READ_UNCOMMITTED, markers=True)
    position = -1
    while "open" in outcomes.values() and position < reader.positions[where] < end:
        position = reader.positions[where]
        for batch in (each for each in await reader.read_batches(0) if each.header.is_control):
            with told_of(where):
                is_abort = any(record.key == _ABORT_KEY for record in batch.records())
            for offset, producer in producers.items():
                is_ended = (
                    producer == batch.header.producer_id and offset < batch.header.base_offset
                )
                if is_ended and outcomes[offset] == "open":
                    outcomes[offset] = "aborted" if is_abort else "committed"
    return outcomes
