"""One partition as one share group reads it, for as long as this broker leads it.

Changes apply to the window at once. One task stores them, one write at a time, and retries while
the share coordinator is unavailable. An acknowledgement succeeds only when its write has, and the
window moves on only then, which bounds what is unsaved. A refused write closes the share partition,
and the next fetch loads it again.
"""

import logging
import math
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

import trio

from kbroker.broker.coordinators.share.apis import READ, WRITE
from kbroker.broker.coordinators.share.batches import ARCHIVING, from_wire, to_wire
from kbroker.broker.coordinators.share.shard import UNSET
from kbroker.broker.errors import refusal
from kbroker.common.stall_guard import StallGuard
from kbroker.config.definition.validators import duration_ms
from kbroker.storage.log.timestamp_search import first_offset_since
from kbroker.storage.record.batch import INT32_MAX
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages import read_share_group_state as read
from kbroker.wire.messages import write_share_group_state as write

from .acknowledgements import acknowledge
from .acquisition import acquire
from .dead_letters import Source, send_dead_letters
from .log_scan import LogScan
from .persister import BACKOFF_MAX_S, UNAVAILABLE
from .window import DELETED_SPANS_MAX, Window

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

    from kbroker.broker.coordinators.share.apis import StateApi
    from kbroker.broker.coordinators.share.records import ShareKey
    from kbroker.broker.partitions.partition import Partition
    from kbroker.storage.disk.interface import FileRange
    from kbroker.wire.messages.share_fetch import AcquiredRecords

    from .acknowledgements import Acknowledgement
    from .acquisition import Demand
    from .context import ShareContext
    from .persister import Persister
    from .sessions import Sessions
    from .settings import Settings, SettingsCache
    from .window import DeadLetters

_CLIENT_ERRORS: Final = {
    **dict.fromkeys(UNAVAILABLE, ErrorCode.COORDINATOR_NOT_AVAILABLE),
    ErrorCode.GROUP_ID_NOT_FOUND: ErrorCode.GROUP_ID_NOT_FOUND,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ErrorCode.INVALID_REQUEST: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,  # the group has no state
    ErrorCode.FENCED_LEADER_EPOCH: ErrorCode.NOT_LEADER_OR_FOLLOWER,
    ErrorCode.FENCED_STATE_EPOCH: ErrorCode.NOT_LEADER_OR_FOLLOWER,
}
DEAD_LETTER_RETRY_S: Final = 5.0

log = logging.getLogger("kbroker.share")


class WaitingFetch(Protocol):
    """A fetch that waits for records."""

    def poll(self) -> None:
        """Try to acquire records now."""


class Dependencies(NamedTuple):
    """The parts that all share partitions of one broker use."""

    context: ShareContext
    persister: Persister
    settings: SettingsCache
    sessions: Sessions
    is_stopping: Callable[[], bool]
    forget: Callable[[SharePartition], None]  # called when one has closed


class Save:
    """The outcome of one write of the state."""

    __slots__ = ("done", "error")

    def __init__(self) -> None:
        self.done = trio.Event()
        self.error: RequestError | None = None

    def finish(self, error: RequestError | None) -> None:
        if not self.done.is_set():
            self.error = error
            self.done.set()


class SharePartition:
    """Loads and stores a window, expires its locks, and serves the fetches that wait for it."""

    def __init__(self, key: ShareKey, replica: Partition, shared: Dependencies) -> None:
        self.key = key
        self.replica = replica
        # A reassignment raises the epoch of a leader that stays. The first epoch still fences all
        # earlier leaders at the share coordinator, and all later ones fence it.
        self.leader_epoch = replica.leader_epoch
        self._leadership = replica.leadership
        self.error: RequestError | None = None  # why it is closed
        self.is_loaded = False
        self.waiting: dict[WaitingFetch, None] = {}  # the oldest first
        self._shared = shared
        self.window = Window(0, (), self.settings)
        self._state_epoch = 0
        self._next_save = Save()
        self._running_save: Save | None = None
        self._dead_letters: list[DeadLetters] = []
        self._is_queue_failing = False
        self._lock_due_ms = math.inf  # no lock expires earlier
        self._guard = StallGuard()
        self._is_retiring = False
        self._scope = trio.CancelScope()
        self._server = trio.lowlevel.ParkingLot()
        self._writer = trio.lowlevel.ParkingLot()
        self._archiver = trio.lowlevel.ParkingLot()

    @property
    def settings(self) -> Settings:
        return self._shared.settings.of(self.key.group_id)

    @property
    def is_settled(self) -> bool:
        """Whether nothing is left that can be written. A load finds unsent dead letters again."""
        is_sending = self._dead_letters and not self._is_queue_failing
        is_busy = self.window.unsaved or self._running_save or is_sending
        return self.error is not None or not is_busy

    def check_open(self) -> None:
        """Raise RequestError if it is closed, or another broker may have led since it opened."""
        if self.error is not None:
            raise RequestError(self.error.code, self.error.message)
        self.replica.check_leader(-1)
        if self.replica.leadership is not self._leadership:
            raise RequestError(ErrorCode.FENCED_LEADER_EPOCH)

    def next_offset(self) -> int | None:
        """Return the first offset that can be acquired now, or None."""
        # The window bounds unsent dead letters only until retention passes their records.
        if not self.is_loaded or len(self._dead_letters) > DELETED_SPANS_MAX:
            return None
        settings = self.settings
        if self.window.start_offset < self.replica.log_start_offset:
            self.window.skip_deleted(self.replica.log_start_offset)
            self._advance_if_stored()
        offset = self.window.next_offset(settings)
        if offset is None or offset >= self.replica.readable_end(settings.reads_committed):
            return None
        return offset

    def readable_bytes(self, offset: int, bytes_max: int) -> int:
        """Return how many bytes follow `offset`. An older segment counts as `bytes_max`."""
        if offset < self.replica.log.segments.active.base_offset:
            return bytes_max
        found = self.replica.read(offset, bytes_max, self.settings.reads_committed, min_one=True)
        return len(found.records or b"")

    def acquire(
        self, offset: int, demand: Demand, bytes_max: int, *, min_one: bool
    ) -> tuple[FileRange, list[AcquiredRecords]] | None:
        """Lock records from `next_offset()` on. Raises StorageError if the log is unreadable."""
        settings, now_ms = self.settings, self._guard.now_ms()
        found = self.replica.read(offset, bytes_max, settings.reads_committed, min_one=min_one)
        if found.records is None:
            return None
        scan = LogScan(self.replica.log, offset, found)
        acquired = acquire(self.window, scan, demand, settings, now_ms)
        self._save_soon()
        if not acquired:
            return None
        self._expect_expiry(now_ms + settings.lock_duration_ms)
        return scan.records(acquired[0].first_offset, acquired[-1].last_offset), acquired

    def acknowledge(self, member_id: str, batches: Sequence[Acknowledgement]) -> Save | None:
        """Apply acknowledgements. Return the write to wait for, if any. Raises RequestError."""
        self.check_open()
        settings, now_ms = self.settings, self._guard.now_ms()
        queued = len(self.window.unsaved)
        acknowledge(self.window, member_id, batches, settings, now_ms)
        self._expect_expiry(now_ms + settings.lock_duration_ms)
        # A renewal stores nothing. If it waited for the writes of others, its lock could expire.
        return self._save_soon() if len(self.window.unsaved) > queued else None

    def release(self, member_id: str) -> None:
        """Release all records that a member holds."""
        self.window.release_where(lambda span: span.member_id == member_id, self.settings)
        self._save_soon()

    def shorten_locks(self, by_ms: int) -> None:
        """Bring the expiry of all locks forward, for a test's clock."""
        for span in self.window.locked():
            span.lock_due_ms -= by_ms
        self._expire_locks()
        self._server.unpark()

    def retire(self) -> None:
        """Close once everything is stored, unless the group has a session again by then."""
        self._is_retiring = not self._shared.sessions.has_group(self.key.group_id)
        if self._is_retiring and self.is_settled:
            self.close(RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER))

    def close(self, error: RequestError) -> None:
        """Stop its tasks, and give `error` to the requests that wait."""
        if self.error is None:
            self.error = error
            self._scope.cancel()
            self._shared.forget(self)
            self._next_save.finish(error)
            if self._running_save is not None:
                self._running_save.finish(error)
            for fetch in list(self.waiting):
                fetch.poll()

    def progress(self, appended_bytes: int | None) -> None:
        """Note that the log has grown, or with None that the replica has changed."""
        if self.waiting or appended_bytes is None:
            self._server.unpark()

    # --- tasks

    async def run(self) -> None:
        """Load the state and serve until closed."""
        self.replica.add_listener(self)
        with self._scope:
            async with trio.open_nursery() as nursery:
                for task in (self._serve, self._store, self._archive):
                    nursery.start_soon(self._guarded, task)
        self.replica.remove_listener(self)

    async def _guarded(self, task: Callable[[], Awaitable[None]]) -> None:
        try:
            await task()
        except Exception as error:
            self.close(refusal(error, f"share partition {self.key}"))

    async def _serve(self) -> None:
        while True:
            self.check_open()
            if self._lock_due_ms <= self._guard.now_ms():
                self._expire_locks()
            self._poll_waiting()
            with trio.move_on_at(self._guard.plan_wake_ms(self._lock_due_ms) / 1000):
                await self._server.park()

    async def _store(self) -> None:
        await self._load()
        while True:
            while not self.window.unsaved:
                await self._writer.park()
            await self._write()
            if self._is_retiring:
                self.retire()
            self._poll_waiting()
            if self.window.unsaved:
                await trio.lowlevel.checkpoint()  # skipping aborted records can go on for long

    async def _archive(self) -> None:
        """Finish records once their dead letters are written. Until then they hold the window."""
        while True:
            while not self._dead_letters:
                await self._archiver.park()
            letters = list(self._dead_letters)
            source = Source(self.key, self.replica, self._shared.settings)
            unsent, error = await send_dead_letters(self._shared.context, source, letters)
            self._dead_letters[: len(letters)] = unsent
            sent_end = min(unsent).first if unsent else max(letters).last + 1
            for each in letters:
                if each.first < sent_end:
                    self.window.archive(each.first, min(each.last, sent_end - 1), ARCHIVING)
            self._save_soon()
            if error is not None and not self._is_queue_failing:
                log.error(
                    "share group %s: %s cannot finish the records from offset %d until their dead "
                    "letters are written: %s; fix the queue, or delete the group's "
                    "errors.deadletterqueue.topic.name to drop them",
                    self.key.group_id,
                    self.replica,
                    sent_end,
                    error,
                )
            self._is_queue_failing = error is not None
            if self._is_queue_failing:
                if self._is_retiring:
                    self.retire()
                await trio.sleep(DEAD_LETTER_RETRY_S)

    async def _load(self) -> None:
        part = read.PartitionData(partition=self.key.partition, leader_epoch=self.leader_epoch)
        stored = await self._ask(READ, part)
        start_offset = stored.start_offset
        if start_offset == UNSET:
            while self.replica.is_behind:
                await self.replica.log_end_future().result(trio.current_time() + BACKOFF_MAX_S)
                self.check_open()
            start_offset = self._reset_offset()
        self._state_epoch = stored.state_epoch
        self.window = Window(start_offset, from_wire(stored.state_batches), self.settings)
        self.is_loaded = True
        self._queue_dead_letters(
            [span.dead_letters for span in self.window.spans if span.state == ARCHIVING]
        )
        for fetch in list(self.waiting):
            fetch.poll()

    def _reset_offset(self) -> int:
        strategy, _, duration = self.settings.offset_reset.partition(":")
        replica = self.replica
        if strategy == "earliest":
            return replica.log_start_offset
        if strategy == "by_duration":
            since_ms = max(self._shared.context.clock.wall_ms() - (duration_ms(duration) or 0), 0)
            return first_offset_since(replica.log, since_ms, replica.high_watermark)
        return replica.high_watermark

    async def _write(self) -> None:
        window = self.window
        batches, window.unsaved = window.unsaved, []
        given_up, window.given_up = window.given_up, []
        save = self._running_save = self._next_save
        self._next_save = Save()
        finished_end = window.first_unfinished()
        part = write.PartitionData(
            partition=self.key.partition,
            state_epoch=self._state_epoch,
            leader_epoch=self.leader_epoch,
            start_offset=window.start_offset,
            delivery_complete_count=min(window.finished_count(), INT32_MAX),
            state_batches=to_wire(batches, write.StateBatch),
        )
        try:
            await self._ask(WRITE, part)
        except RequestError as error:
            if error.code is not ErrorCode.COORDINATOR_NOT_AVAILABLE:
                raise
            window.unsaved += batches
            window.given_up += given_up
            save.finish(error)
        else:
            window.advance(finished_end)
            self._queue_dead_letters(given_up)
            save.finish(None)
        self._running_save = None
        self._advance_if_stored()

    def _advance_if_stored(self) -> None:
        """Pass the finished records that follow the log start offset, which no write would do."""
        if not (self.window.unsaved or self._running_save):
            self.window.advance(self.window.first_unfinished())

    async def _ask(self, api: StateApi, part: object) -> Any:
        place = self.key[1:]
        result = (await self._shared.persister.send(api, self.key.group_id, {place: part}))[place]
        if result.error_code:
            code = _CLIENT_ERRORS.get(result.error_code, ErrorCode.UNKNOWN_SERVER_ERROR)
            raise RequestError(code, result.error_message)
        self.check_open()
        return result

    def _save_soon(self) -> Save | None:
        if not self.window.unsaved:
            return None
        self._writer.unpark()
        return self._next_save

    def _poll_waiting(self) -> None:
        for fetch in list(self.waiting):
            if self.next_offset() is None and not self._shared.is_stopping():
                return
            fetch.poll()

    def _expect_expiry(self, due_ms: int) -> None:
        if due_ms < self._lock_due_ms:
            self._lock_due_ms = due_ms
            self._guard.expect_wake()
            self._server.unpark()

    def _expire_locks(self) -> None:
        now_ms = self._guard.now_ms()
        self.window.release_where(lambda span: span.lock_due_ms <= now_ms, self.settings)
        self._lock_due_ms = min(
            (span.lock_due_ms for span in self.window.locked()), default=math.inf
        )
        self._save_soon()

    def _queue_dead_letters(self, letters: list[DeadLetters]) -> None:
        if letters:
            self._dead_letters += letters
            self._archiver.unpark()
