"""Flushes logs in worker threads, at most one flush of a log at a time.

Appends that come during a flush share the next one (group commit). A log is flushed as in Kafka:
after `flush.messages` (a produce request then waits for it), after `flush.ms` (in the background),
and whenever a segment is finished. `kbroker.log.sync` acts as `flush.messages=1`, except that only
acks=all waits.

A request's flush takes two passes of the event loop. Its thread starts at the end of the turn that
has appended, so that all requests of that turn share it. The thread's callback sends the responses.
A flush that anything else asks for starts in the next pass.
"""

import logging
from functools import partial
from typing import TYPE_CHECKING, Protocol

import trio

from kbroker.common import threads
from kbroker.common.alarm import Alarm
from kbroker.common.containment import contain
from kbroker.storage.errors import DiskError, DiskFull
from kbroker.storage.log.flush import abandon_flush, begin_flush, finish_flush
from kbroker.system.files.together import affordable_threads

if TYPE_CHECKING:
    from collections.abc import Callable

    from outcome import Outcome

    from kbroker.common.clock import Clock
    from kbroker.storage.disk.flush_plan import FlushPlan
    from kbroker.storage.log.unified_log import Log

    from .partition import Partition

# A producer's request of 1 MB has a batch of 16 kB for each of this many partitions.
FLUSH_THREADS_MAX = 64
# Backoff when disk space or descriptors are short. It doubles with each retry.
SHORTAGE_PAUSE_S = 0.1
SHORTAGE_PAUSE_MAX_S = 5.0

log = logging.getLogger("kbroker.flusher")


class Responses(Protocol):
    """The responses that may wait for a flush: a server's `Purgatory`."""

    def call_then_complete_due(self, function: Callable[..., None], *arguments: object) -> None: ...

    def call_after_turn(self, function: Callable[[], None]) -> bool: ...


class _NoResponses:
    """Stands in until the broker serves clients."""

    def call_then_complete_due(self, function: Callable[..., None], *arguments: object) -> None:
        function(*arguments)

    def call_after_turn(self, function: Callable[[], None]) -> bool:
        return False


class Flusher:
    """Runs a broker's fsyncs. Flushes requested before `run` start when it does."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._responses: Responses = _NoResponses()
        self._ready: dict[Partition, None] = {}  # oldest first
        # Those in a flush or in a pause, and whether each needs another flush afterwards.
        self._busy: dict[Partition, bool] = {}
        self._pauses_s: dict[Partition, float] = {}  # the next, after a shortage
        self._threads = 0
        self._threads_max = max(1, affordable_threads(FLUSH_THREADS_MAX))
        self._alarm = Alarm(self._start_ready)
        self._is_start_due = False
        self._nursery: trio.Nursery | None = None
        self._is_idle = trio.Event()  # set once `run` is ending and no thread is left
        self._fatal: BaseException | None = None

    def serve(self, responses: Responses) -> None:
        """Complete these responses in the pass in which their flush ends."""
        self._responses = responses

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Flush until cancelled, and then wait for the flushes that have begun."""
        async with trio.open_nursery() as self._nursery:
            try:
                self._start_ready()
                task_status.started()
                await self._alarm.run()
            finally:
                self._nursery = None
                if self._threads:
                    with trio.CancelScope(shield=True):
                        await self._is_idle.wait()
                if self._fatal is not None:
                    raise self._fatal

    def request(self, partition: Partition) -> None:
        """Flush what this log has; `partition.flushed` is called when that is done."""
        if partition in self._busy:
            self._busy[partition] = True
        else:
            self._ready[partition] = None
            self._start_soon()

    def _start_soon(self) -> None:
        if not self._is_start_due and self._nursery is not None:
            self._is_start_due = True
            if not self._responses.call_after_turn(self._start_ready):
                self._alarm.set(trio.current_time())

    def _start_ready(self) -> None:
        self._is_start_due = False
        while self._ready and self._threads < self._threads_max and self._nursery is not None:
            partition = next(iter(self._ready))
            del self._ready[partition]
            if partition.offline or partition.removed:
                self._pauses_s.pop(partition, None)
            else:
                self._busy[partition] = False
                self._start(partition)

    def _start(self, partition: Partition) -> None:
        flushed = partition.log
        try:
            plan = begin_flush(flushed)
            try:
                threads.start(plan.run, partial(self._thread_ended, partition, flushed, plan))
            except RuntimeError as error:
                log.warning("the flush of %s waits for a thread: %s", partition, error)
                abandon_flush(flushed, plan)
                self._pause(partition)
            else:
                self._threads += 1
        except Exception as error:
            self._failed(partition, flushed, error)

    def _thread_ended(
        self, partition: Partition, flushed: Log, plan: FlushPlan, result: Outcome[None]
    ) -> None:
        self._threads -= 1
        try:
            self._responses.call_then_complete_due(self._finish, partition, flushed, plan, result)
        except BaseException as error:  # no task is below this callback, so `run` raises it
            self._fatal = self._fatal or error
            if self._nursery is not None:
                self._nursery.cancel_scope.cancel()
        if self._nursery is None and not self._threads:
            self._is_idle.set()

    def _finish(
        self, partition: Partition, flushed: Log, plan: FlushPlan, result: Outcome[None]
    ) -> None:
        try:
            try:
                result.unwrap()
            except DiskFull:
                abandon_flush(flushed, plan)
                raise
            if flushed is partition.log:
                finish_flush(flushed, plan, self._clock.wall_ms())
                partition.flushed(plan.end_offset)
            else:
                self.request(partition)  # the log has moved to another directory
        except Exception as error:
            self._failed(partition, flushed, error)
        else:
            self._pauses_s.pop(partition, None)
            self._release(partition)
        if self._ready:
            self._start_soon()

    def _failed(self, partition: Partition, flushed: Log, error: Exception) -> None:
        try:
            if not isinstance(error, DiskError):
                raise error
            self._disk_failed(partition, flushed, error)
        except Exception as bug:
            contain(bug, f"the flush of {partition}", log)
            # It is unknown what is durable, as after a failed fsync.
            self._give_up(partition, DiskError(partition.log.directory.log_dir, repr(bug)))

    def _disk_failed(self, partition: Partition, flushed: Log, error: DiskError) -> None:
        if flushed is not partition.log:
            self.request(partition)
            self._release(partition)
        elif isinstance(error, DiskFull):
            partition.note_unsynced(error)
            self._pause(partition)
        else:
            # The disk's contents are unknown after a failed fsync: never retry.
            log.error("%s-%d: %s", partition.topic, partition.index, error)
            self._give_up(partition, error)

    def _give_up(self, partition: Partition, error: DiskError) -> None:
        self._busy.pop(partition, None)
        self._pauses_s.pop(partition, None)
        partition.log.fail(error)
        partition.go_offline()

    def _pause(self, partition: Partition) -> None:
        """Repeat the flush after a pause, unless the broker is stopping."""
        pause_s = self._pauses_s.get(partition, SHORTAGE_PAUSE_S)
        self._pauses_s[partition] = min(2 * pause_s, SHORTAGE_PAUSE_MAX_S)
        self._busy[partition] = True
        if self._nursery is not None:
            self._nursery.start_soon(self._release_after, partition, pause_s)

    async def _release_after(self, partition: Partition, pause_s: float) -> None:
        await trio.sleep(pause_s)
        self._release(partition)

    def _release(self, partition: Partition) -> None:
        if self._busy.pop(partition):
            self.request(partition)
