"""Reads partitions between fixed offsets, and says what open transactions hold back there."""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.errors import ClientError
from kbroker.common.text import count_text

from .reading import END, Isolation, Reader, offsets_for

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.client.cluster import Cluster, TopicPartition

    from .reading import FetchedBatch

TRANSACTION_WAIT_S: Final = 5.0
TRANSACTION_POLL_S: Final = 0.1
READ_WAIT_S: Final = 0.5
STALLED_S: Final = 60.0


class RangeReader:
    """Reads each partition from its start to its end, which must not be held back."""

    def __init__(
        self,
        cluster: Cluster,
        starts: Mapping[TopicPartition, int],
        ends: Mapping[TopicPartition, int],
        isolation: Isolation = Isolation.READ_COMMITTED,
    ) -> None:
        self._ends = ends
        self._reader = Reader(
            cluster, {w: at for w, at in starts.items() if at < ends[w]}, isolation
        )
        self._moved_at = trio.current_time()

    @property
    def offsets_left(self) -> int:
        return sum(self._ends[where] - at for where, at in self._reader.positions.items())

    async def read(self) -> list[FetchedBatch]:
        """Return the batches of one fetch. The last may reach beyond its partition's end.

        Raises ClientError if the fetch fails, or if a partition has lost its last offsets.
        """
        positions = self._reader.positions
        before = dict(positions)
        batches = list(await self._reader.read_batches(READ_WAIT_S))
        if positions != before:
            self._moved_at = trio.current_time()
        elif trio.current_time() - self._moved_at >= STALLED_S:
            topic, index = next(iter(positions))
            raise ClientError(f"Partition {topic}-{index} has ended before the offset that it had.")
        for where in [where for where, at in positions.items() if at >= self._ends[where]]:
            del positions[where]
        return [each for each in batches if each.header.base_offset < self._ends[each.where]]


async def wait_for_transactions(
    cluster: Cluster, starts: Mapping[TopicPartition, int], ends: Mapping[TopicPartition, int]
) -> None:
    """Wait until no open transaction holds back a record between these offsets.

    Raises ClientError, which counts the records, after TRANSACTION_WAIT_S.
    """
    deadline = trio.current_time() + TRANSACTION_WAIT_S
    held = {where: at for where, at in starts.items() if at < ends[where]}
    while True:
        stable = await offsets_for(cluster, dict.fromkeys(held, END), Isolation.READ_COMMITTED)
        held = {w: max(at, stable[w]) for w, at in held.items() if stable[w] < ends[w]}
        if not held:
            return
        if trio.current_time() >= deadline:
            break
        await trio.sleep(TRANSACTION_POLL_S)
    count = 0
    first_ms: dict[TopicPartition, int] = {}
    reader = RangeReader(cluster, held, ends, Isolation.READ_UNCOMMITTED)
    while reader.offsets_left:
        for batch in await reader.read():
            if timestamps := batch.columns(batch.payload(), ends[batch.where])[1]:
                count += len(timestamps)
                first_ms.setdefault(batch.where, timestamps[0])
    topic, index = min(held)
    others = f" and {count_text(len(held) - 1, 'other partition')}" if len(held) > 1 else ""
    raise ClientError(
        f"An open transaction holds back {count_text(count, 'record')} of {topic}-{index}{others}. "
        "Try again when it has ended (`kbroker transactions list` shows it), or stop before it "
        f"with --until {max(min(first_ms.values(), default=0), 0)}."
    )
