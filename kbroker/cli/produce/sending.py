"""Decides when `kbroker produce` sends the records that it has read, and reports a failure.

A file's records wait until all of them are checked. So do a pipe's from the first one with a schema
on. They wait in `Held`, except those of a large file, which is read a second time.
"""

import sys
from contextlib import closing
from itertools import batched, chain
from typing import TYPE_CHECKING, Final

import trio

from kbroker.cli.shared.records.held import Held
from kbroker.cli.shared.remote import access_of, explaining_failure
from kbroker.cli.shared.streams.line_input import LINE_BYTES_MAX
from kbroker.cli.shared.streams.progress import meter
from kbroker.client.errors import BrokerError, ClientError, is_retriable
from kbroker.client.records.needs import Needs
from kbroker.common.inputs import UserError
from kbroker.common.text import count_text

if TYPE_CHECKING:
    import argparse

    from kbroker.cli.shared.streams.line_input import Source
    from kbroker.cli.shared.streams.progress import Meter
    from kbroker.storage.record.scanner import New

    from .destination import Destination
    from .lines import Lines

BUFFER_BYTES_MAX: Final = 1024 * 1024
CHUNKS_A_WRITE: Final = 3  # of held records, so that they fill a request
HELD_FILE_BYTES_MAX: Final = 256 * 1024 * 1024  # temporary files may be kept in memory
IDLE_S: Final = 3.0  # before the user is told that records wait for the end of the input
HELD_NOTICE: Final = (
    "Records with a schema are sent when the input ends. --stream sends them at once."
)


class Sending:
    """Sends every input line as a record."""

    def __init__(
        self, arguments: argparse.Namespace, source: Source, lines: Lines, destination: Destination
    ) -> None:
        self._arguments = arguments
        self._source = source
        self._lines = lines
        self._destination = destination
        self._producer = destination.producer
        self._size_bytes = source.size_bytes
        self._is_checking = self._size_bytes is not None and not arguments.stream
        self._may_hold = not (arguments.stream or source.is_terminal)
        self._reads_again = self._is_checking and (self._size_bytes or 0) > HELD_FILE_BYTES_MAX
        self._needs = Needs()
        self._held: Held[list[New]] = Held("Use --stream.")
        self._has_told = False  # that records are held
        self._done_count = 0  # the input's first records, which are all stored
        self._writing_count = 0  # the next ones, which the producer has
        self._is_outcome_known = True

    async def run(self) -> None:
        """Raise UserError or ClientError if not all records are stored."""
        if not (self._is_checking or self._arguments.json):  # no record can name a partition
            await self._destination.prepare(self._needs)
        try:
            with closing(self._held):
                await explaining_failure(self._destination.cluster, lambda _: self._send_all())
        except (UserError, ClientError) as error:
            raise UserError(f"{error} {self._outcome()}") from error
        except MemoryError:
            raise UserError(
                "A line does not fit into the memory that this process may use. It needs several "
                f"times its size, and may have at most {LINE_BYTES_MAX} bytes. {self._outcome()}"
            ) from None

    async def _send_all(self) -> None:
        # Checking a file is the first half of the work.
        total = self._size_bytes and self._size_bytes * (1 + self._is_checking)
        with meter("produce", total, other_is_terminal=self._source.is_terminal) as progress:
            size = await self._read_all(progress, 0)
            await self._destination.prepare(self._needs)
            if self._reads_again:
                self._source.rewind()
                self._lines.restart()
                self._is_checking = self._may_hold = False
                self._needs = Needs()
                await self._read_all(progress, size)
                return
            for chunks in batched(self._held.chunks(), CHUNKS_A_WRITE, strict=False):
                await self._write(list(chain.from_iterable(chunks)))
                sent_bytes = size * self._done_count // self._needs.record_count
                progress.update(size + sent_bytes, self._done_count, sent_bytes)

    async def _read_all(self, progress: Meter, done_bytes: int) -> int:
        """Read the input to its end, and return its size."""
        read_bytes, size = 0, None
        while size != 0:
            records: list[New] = []
            try:
                size = await trio.to_thread.run_sync(self._read, records, abandon_on_cancel=True)
            except UserError:
                if not self._is_holding():
                    await self._take(records)
                raise
            await self._take(records)
            read_bytes += size
            progress.update(done_bytes + read_bytes, self._needs.record_count, read_bytes)
        return read_bytes

    def _read(self, records: list[New]) -> int:
        """Add the next chunk's records, and return its size. Blocks."""
        is_waiting = self._held and not (self._is_checking or self._has_told)
        if is_waiting and not self._source.has_more(IDLE_S):
            self._has_told = True
            print(HELD_NOTICE, file=sys.stderr)
        data, destination = self._source.read_some(), self._destination
        self._lines.convert(data, destination.cluster, destination.partition_max, records)
        return len(data)

    def _is_holding(self) -> bool:
        return self._is_checking or (self._may_hold and self._lines.has_met_schema)

    async def _take(self, records: list[New]) -> None:
        if not records:
            return
        self._needs.add(records)
        if not self._is_holding():
            await self._destination.prepare(self._needs)
            await self._write(records)
        elif not self._reads_again:
            try:
                self._held.add(records)
            except UserError:
                if not self._is_checking:
                    raise
                self._reads_again = True
                self._held.close()

    async def _write(self, records: list[New]) -> None:
        self._writing_count, self._is_outcome_known = len(records), False
        try:
            await self._destination.write(records, BUFFER_BYTES_MAX)
        except BrokerError as error:
            self._is_outcome_known = not is_retriable(error)
            raise
        self._done_count += len(records)
        self._writing_count, self._is_outcome_known = 0, True

    def _outcome(self) -> str:
        """Say which records are stored, and how to send only the others."""
        count, is_known = self._producer.sent_count, self._is_outcome_known
        if is_known and not count:
            return "Nothing was stored." if self._writing_count else "Nothing was sent."
        verb = "sent" if self._arguments.acks == "0" else "stored"
        stored = f"{count_text(count, 'record was', 'records were')} {verb}"
        topic, done = self._destination.topic, self._done_count
        end, access = done + self._writing_count, access_of(self._arguments)
        if is_known and (count == done or self._producer.partition_count == 1):
            left_out = _first(count)
            if self._lines.is_one_record_a_line:
                left_out += f", as with `tail -n +{count + 1}`"
        else:
            left_out = f"{_first(done)} and " if done else ""
            consume = access.command("consume", topic, "--until-end")
            left_out += f"those of records {done + 1} to {end} that {consume} shows"
        if not is_known:
            stored += f", and up to {end - count} more may be"
        way = f"send the same input in the same order, without {left_out}"
        if self._destination.is_new:
            way = f"run {access.command('topics', 'delete', topic)} and start again, or {way}"
        return f"{stored}. To go on without duplicates, {way}."


def _first(count: int) -> str:
    return "its first record" if count == 1 else f"its first {count} records"
