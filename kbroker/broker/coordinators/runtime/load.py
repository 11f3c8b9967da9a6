"""One load: reads a partition's log into a coordinator's state, while the broker serves other
requests (Kafka's CoordinatorLoader).

A thread reads what is not in the page cache, and decompresses large batches. All other work is done
on the event loop in short turns, so that no request waits for longer than one of them.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.storage.errors import CorruptBatch, InvalidRecord
from kbroker.storage.record import any_format
from kbroker.storage.record.batch import MAGIC, NO_PRODUCER_ID, columns_in, payload
from kbroker.storage.record.single_record_batches import lone_records
from kbroker.turns.steps import ENTRIES_A_STEP

if TYPE_CHECKING:
    import logging
    from collections.abc import Iterator

    from kbroker.storage.disk.interface import FileRange
    from kbroker.storage.record.batch import BatchHeader, KeyValue
    from kbroker.turns.driver import Turns

    from .partition import LeaderReplica
    from .replay import Replay

READ_BYTES_MAX: Final = 256 * 1024
LARGE_BATCH_BYTES: Final = 16 * 1024  # compressed: it may take milliseconds to decompress


class Loaded(NamedTuple):
    """The offset range and size of a completed load."""

    start_offset: int
    end_offset: int
    record_count: int
    byte_count: int


class Load:
    """One load of one partition. If `run` is cancelled, discard the half-loaded state."""

    def __init__(
        self,
        name: str,
        replica: LeaderReplica,
        replay: Replay,
        read_bytes_max: int,
        log: logging.Logger,
    ) -> None:
        self._name = name
        self._log = log
        self._replica = replica
        self._replay = replay
        self._read_bytes_max = min(read_bytes_max, READ_BYTES_MAX)
        self._start_offset = self._offset = replica.log_start_offset
        self._records = 0
        self._bytes = 0

    async def run(self, turns: Turns) -> Loaded:
        """Replay the log up to its end. After a StorageError, calling this again resumes."""
        replica = self._replica
        while True:
            end_offset = replica.log_end_offset
            offset = max(self._offset, replica.log_start_offset)
            found = replica.read_local(offset, self._read_bytes_max)
            if found is not None:
                await self._take(await _read(found), turns)
                continue
            for _ in self._replay.flush():
                await turns.step()
            if end_offset == replica.log_end_offset:
                return Loaded(self._start_offset, end_offset, self._records, self._bytes)

    async def _take(self, chunk: bytes, turns: Turns) -> None:
        """Replay the complete batches in `chunk`."""
        position = 0
        while True:
            step = lone_records(chunk, position, self._offset, ENTRIES_A_STEP)
            if step.found:
                self._replay.take(step.found)
                self._records += len(step.found)
                position, self._offset = step.position, step.next_offset
                await turns.step()
                continue
            start = position
            for header, batch in any_format.batches(memoryview(chunk)[start:], partial_tail=True):
                await self._take_batch(header, batch, turns)
                position, self._offset = position + len(batch), header.next_offset
                await turns.step()
                if header.producer_id == NO_PRODUCER_ID:
                    break  # single-record batches are likely to follow
            if position == start:
                break
        if not position:
            raise CorruptBatch(f"the log ends within the batch at offset {self._offset}")
        self._bytes += position

    async def _take_batch(self, header: BatchHeader, batch: memoryview, turns: Turns) -> None:
        """Replay one batch, or log and skip it if it is unreadable."""
        try:
            if header.is_compressed and len(batch) >= LARGE_BATCH_BYTES:
                records = await trio.to_thread.run_sync(
                    any_format.key_values, batch, header, abandon_on_cancel=True
                )
            else:
                records = _key_values(batch, header)
            for _ in self._replay.take_batch(header, records):
                self._records += 1
                if not self._records % ENTRIES_A_STEP:
                    await turns.step()
        except InvalidRecord as error:
            self._log.error(
                "%s: skipping the batch at offset %d: %s", self._name, header.base_offset, error
            )


def _key_values(batch: memoryview, header: BatchHeader) -> Iterator[KeyValue]:
    """Return a batch's records. Those of a small batch are split at once, which is faster."""
    if header.magic != MAGIC or header.is_compressed or len(batch) >= LARGE_BATCH_BYTES:
        return any_format.key_values(batch, header)
    try:
        offsets, _, keys, values, _ = columns_in(payload(batch, header), header)
    except InvalidRecord:
        return any_format.key_values(batch, header)  # raises after the records that are intact
    return zip(offsets, keys, values, strict=True)


async def _read(found: FileRange) -> bytes:
    if found.is_resident:
        return found.read()
    return await trio.to_thread.run_sync(found.read, abandon_on_cancel=True)
