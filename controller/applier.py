"""Applies committed records: replays them, notifies listeners and wakes waiting requests.

The applier stops at the offset that the driver passes to `commit`. The driver does so only once the
records are in the log.
"""

from collections import deque
from typing import TYPE_CHECKING, Final

import trio

from kbroker.turns.driver import Turns
from kbroker.wire.errors import ErrorCode, RequestError

from .image.delta import ImageDelta
from .image.metadata_image import MetadataImage
from .records import decode_record

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable, Sequence

    from kbroker.wire.message import Message

    from .raft.log import LogBatch, NewBatch, ReplicatedLog

type Listener = Callable[[ImageDelta, int, int], Awaitable[None] | None]

# The most committed batches in one delta. Any further batches go into later deltas.
BATCHES_A_DELTA_MAX: Final = 1000


class _Waiter:
    """A task that waits for an offset to be applied. Waiters are queued in offset order."""

    __slots__ = ("done", "is_lost", "offset")

    def __init__(self, offset: int) -> None:
        self.offset = offset
        self.done = trio.Event()
        self.is_lost = False


class Applier:
    """Applies one quorum node's committed records to `image` and notifies the listeners."""

    def __init__(
        self,
        log: ReplicatedLog,
        image: MetadataImage,
        delta: ImageDelta,
        wall_ms: Callable[[], int],
        on_applied: Callable[[], None],
    ) -> None:
        """Start from the latest snapshot's `image`, with a `delta` that lists its contents.

        `on_applied` is called after the listeners.
        """
        self.image = image
        self.log_bytes_since_snapshot = 0
        self.last_timestamp_ms = 0
        self._log = log
        self._wall_ms = wall_ms
        self._on_applied = on_applied
        self._listeners: list[Listener] = []
        self._committed_end = 0
        self._first_committed_end = 0
        self._commit_moved = trio.Event()
        self._applied_end = image.offset + 1
        self._first_delta: ImageDelta | None = delta
        self._successor: MetadataImage | None = None
        # Batches of this leader that are not committed yet: no need to read them back.
        self._own: deque[tuple[NewBatch, Sequence[Message]]] = deque()
        self._waiters: deque[_Waiter] = deque()

    def add_listener(self, listener: Listener) -> None:
        """Call `listener(delta, offset, epoch)` each time records are applied up to `offset`.

        The first delta covers the whole image. The listener may be a coroutine function.
        """
        assert self._first_delta is not None, "listeners come before the first record is applied"
        self._listeners.append(listener)

    @property
    def applied_end(self) -> int:
        """The image and all listeners have everything below this offset."""
        return self._applied_end

    @property
    def has_loaded(self) -> bool:
        """Whether the image has reached the first high watermark that this node learned."""
        return 0 < self._first_committed_end <= self._applied_end

    async def wait_applied(self, offset: int) -> None:
        """Wait until every record up to `offset` is committed and the listeners have seen it.

        Raises RequestError (NOT_CONTROLLER) if leadership is lost first. The records may or may not
        survive.
        """
        if offset < self._applied_end:
            await trio.lowlevel.checkpoint()
            return
        waiter = _Waiter(offset)
        self._waiters.append(waiter)
        await waiter.done.wait()
        if waiter.is_lost:
            raise RequestError(ErrorCode.NOT_CONTROLLER)

    # Called by the driver

    def note_own(self, batch: NewBatch, records: Sequence[Message]) -> None:
        """Remember a batch that this node appended as leader."""
        self._own.append((batch, records))

    def commit(self, end_offset: int) -> None:
        """Note that all records below `end_offset` are in the log and committed."""
        self._committed_end = end_offset
        self._first_committed_end = self._first_committed_end or end_offset
        self._commit_moved.set()

    def start_over(self, image: MetadataImage) -> None:
        """Switch to the `image` of a snapshot that has replaced the log."""
        self._successor = image

    def lose_waiters(self) -> None:
        """Fail the waiters for uncommitted offsets, because this node is not the leader."""
        self._own.clear()
        while self._waiters and self._waiters[-1].offset >= self._committed_end:
            waiter = self._waiters.pop()
            waiter.is_lost = True
            waiter.done.set()

    async def run(self) -> None:
        while True:
            await self._commit_moved.wait()
            self._commit_moved = trio.Event()
            while self._successor is not None or self._applied_end < self._committed_end:
                await self._apply_some()

    async def _apply_some(self) -> None:
        """Apply some committed batches, notify the listeners and wake the waiters."""
        if self._successor is not None:
            delta, offset, epoch = await self._succeed(self._successor)
        else:
            delta, offset, epoch = await self._replay()
        self.image.offset, self.image.epoch = offset - 1, epoch
        self._first_delta = None
        self.last_timestamp_ms = self._wall_ms()
        for listener in self._listeners:
            pending = listener(delta, offset - 1, epoch)
            if pending is not None:
                await pending
        self._applied_end = offset
        while self._waiters and self._waiters[0].offset < offset:
            self._waiters.popleft().done.set()
        self._on_applied()

    async def _succeed(self, successor: MetadataImage) -> tuple[ImageDelta, int, int]:
        """Replace the image with a snapshot's. Return the delta, end offset and epoch."""
        from .image.snapshot_delta import difference

        told = self.image if self._first_delta is None else MetadataImage(self.image.levels)
        delta = await trio.to_thread.run_sync(difference, told, successor)
        if self._successor is successor:
            self._successor = None
        self.image.become(successor)
        self.log_bytes_since_snapshot = 0
        return delta, successor.offset + 1, successor.epoch

    async def _replay(self) -> tuple[ImageDelta, int, int]:
        """Replay committed batches. Return the delta, and the end offset and epoch reached."""
        delta = ImageDelta() if self._first_delta is None else self._first_delta
        end = self._committed_end
        offset, epoch = self._applied_end, self.image.epoch
        for _ in range(BATCHES_A_DELTA_MAX):
            if offset >= end or not self._own or self._own[0][0].base_offset != offset:
                break
            batch, records = self._own.popleft()
            self.image.apply(records, offset, batch.epoch, delta)
            self.log_bytes_since_snapshot += sum(map(len, batch.values))
            offset, epoch = batch.end_offset, batch.epoch
        if offset < end and offset == self._applied_end:
            offset, epoch = await self._replay_from_log(offset, self._first_own_offset(end), delta)
        return delta, offset, epoch

    def _first_own_offset(self, end: int) -> int:
        return min(end, self._own[0][0].base_offset) if self._own else end

    async def _replay_from_log(self, offset: int, end: int, delta: ImageDelta) -> tuple[int, int]:
        """Read records from the log and replay them. Return their end offset and epoch."""
        epoch = self.image.epoch
        decoded: Iterable[tuple[LogBatch, Iterable[Message]]]
        if self._first_delta is None:
            # The log may change in a pause, so it is read before. The image changes in one turn.
            decoded = await _decode_in_turns(list(self._log.read(offset, end)))
        else:  # a start serves no client yet, and may have a long log
            decoded = ((batch, _records(batch)) for batch in self._log.read(offset, end))
        for batch, records in decoded:
            if not batch.is_control:
                self.image.apply(records, batch.base_offset, batch.epoch, delta)
                self.log_bytes_since_snapshot += sum(map(len, batch.values))
            epoch, offset = batch.epoch, batch.end_offset
        assert offset == end, f"the log ends at {offset}, {end} is committed"
        return offset, epoch


def _records(batch: LogBatch) -> Iterable[Message]:
    return () if batch.is_control else map(decode_record, batch.values)


async def _decode_in_turns(batches: list[LogBatch]) -> list[tuple[LogBatch, list[Message]]]:
    decoded: list[tuple[LogBatch, list[Message]]] = [(batch, []) for batch in batches]
    turns = Turns()
    for batch, records in decoded:
        for record in _records(batch):
            records.append(record)
            await turns.step()
    return decoded
