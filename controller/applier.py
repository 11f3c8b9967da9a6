"""Hands on what is committed: replays it into the node's image, tells the listeners, and wakes the
requests that wait for an offset.

It goes no further than the driver has told it to (`commit`), which is when the records are in the
log.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final, TypeAlias

import trio

from kbroker.wire.errors import ErrorCode, RequestError

from .delta import ImageDelta
from .image import MetadataImage
from .records import decode_record

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from kbroker.wire.message import Message

    from .raft.log import NewBatch, ReplicatedLog

Listener: TypeAlias = "Callable[[ImageDelta, int, int], Awaitable[None] | None]"

# Committed batches that one delta may tell of; more are handed on in turns.
BATCHES_A_DELTA_MAX: Final = 1000


class _Waiter:
    """Somebody who waits for an offset to be applied. Waiters stand in the order of offsets."""

    __slots__ = ("done", "is_lost", "offset")

    def __init__(self, offset: int) -> None:
        self.offset = offset
        self.done = trio.Event()
        self.is_lost = False


class Applier:
    """One quorum node's. `image` is what is committed and handed to the listeners."""

    def __init__(
        self,
        log: ReplicatedLog,
        image: MetadataImage,
        delta: ImageDelta,
        wall_ms: Callable[[], int],
        on_applied: Callable[[], None],
    ) -> None:
        """`image` holds what the latest snapshot holds, `delta` tells of it. `on_applied` is called
        after the listeners.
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
        """`listener(delta, offset, epoch)` after the image has taken up records to `offset`.

        The first call tells of everything there is. May be a coroutine function.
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
        """Return when every record up to `offset` is committed and the listeners have it.

        RequestError NOT_CONTROLLER if leadership was lost before: the records may or may not stay.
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
        """This node has appended it as leader."""
        self._own.append((batch, records))

    def commit(self, end_offset: int) -> None:
        """The log has everything below this offset, and it is committed."""
        self._committed_end = end_offset
        self._first_committed_end = self._first_committed_end or end_offset
        self._commit_moved.set()

    def start_over(self, image: MetadataImage) -> None:
        """The log begins behind a snapshot now, which says what `image` says."""
        self._successor = image

    def lose_waiters(self) -> None:
        """This node does not lead: what it has appended may be lost, unless it is committed."""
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
        """Take up committed batches, tell the listeners, wake who waited."""
        if self._successor is not None:
            delta, offset, epoch = await self._succeed(self._successor)
        else:
            delta, offset, epoch = self._replay()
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
        """A snapshot takes the place of the image."""
        from .difference import difference

        told = self.image if self._first_delta is None else MetadataImage(self.image.levels)
        delta = await trio.to_thread.run_sync(difference, told, successor)
        if self._successor is successor:
            self._successor = None
        self.image.become(successor)
        self.log_bytes_since_snapshot = 0
        return delta, successor.offset + 1, successor.epoch

    def _replay(self) -> tuple[ImageDelta, int, int]:
        """Returns what changed, the end of what was taken up, and its epoch."""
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
            offset, epoch = self._replay_from_log(offset, self._first_own_offset(end), delta)
        return delta, offset, epoch

    def _first_own_offset(self, end: int) -> int:
        return min(end, self._own[0][0].base_offset) if self._own else end

    def _replay_from_log(self, offset: int, end: int, delta: ImageDelta) -> tuple[int, int]:
        """Records that this node did not just write itself. Returns the end and its epoch."""
        epoch = self.image.epoch
        for batch in self._log.read(offset, end):
            if not batch.is_control:
                records = [decode_record(value) for value in batch.values]
                self.image.apply(records, batch.base_offset, batch.epoch, delta)
                self.log_bytes_since_snapshot += sum(map(len, batch.values))
            epoch, offset = batch.epoch, batch.end_offset
        assert offset == end, f"the log ends at {offset}, {end} is committed"
        return offset, epoch
