"""Drives a coordinator's shards, one per partition led here (Kafka's CoordinatorRuntime).

A decision is one step without an await: the coordinator decides, then the runtime appends the
records as one batch, has the shard apply them, and responds to parked requests. Work that must wait
for the high watermark gets its own task.
"""

import math
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.broker.errors import code_of
from kbroker.broker.log_once import LogOnce
from kbroker.common.containment import contain, contained
from kbroker.common.jobs import RESTART_S
from kbroker.common.stall_guard import StallGuard
from kbroker.storage.errors import DiskError, StorageError
from kbroker.wire.errors import EncodeError, ErrorCode, RequestError

from .batches import batch_of
from .deadlines import NEVER, Deadlines
from .leadership_check import Proof
from .loader import Loader, is_small
from .partition import CoordinatedPartition
from .result import REST_AT_ONCE_MAX, Now, Parked, Result
from .shard import Shard

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from kbroker.broker.partitions.commit_queue import CommitFuture
    from kbroker.common.clock import Clock

    from .partition import LeaderReplica
    from .shard import CoordinatedTopic


# Maps write errors to the codes that a coordinator's clients get
# (CoordinatorOperationExceptionHelper).
_COORDINATOR_ERRORS: Final = {
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_ENOUGH_REPLICAS: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.REQUEST_TIMED_OUT: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    ErrorCode.NOT_LEADER_OR_FOLLOWER: ErrorCode.NOT_COORDINATOR,
    ErrorCode.KAFKA_STORAGE_ERROR: ErrorCode.NOT_COORDINATOR,
    ErrorCode.MESSAGE_TOO_LARGE: ErrorCode.UNKNOWN_SERVER_ERROR,
    ErrorCode.RECORD_LIST_TOO_LARGE: ErrorCode.UNKNOWN_SERVER_ERROR,
}


class ResponseFuture[ResponseT](Parked[ResponseT]):
    """A parked request whose response wakes a waiting task."""

    __slots__ = ("_event",)

    def __init__(self) -> None:
        super().__init__()
        self._event = trio.Event()

    def answer(self, response: ResponseT) -> None:
        super().answer(response)
        self._event.set()

    async def wait(self) -> ResponseT:
        await self._event.wait()
        assert self.response is not None
        return self.response


class CoordinatorRuntime[ShardT: Shard]:
    """Loads, unloads and runs timers for the partitions of one topic that are led here."""

    def __init__(self, topic: CoordinatedTopic[ShardT], clock: Clock) -> None:
        self._topic = topic
        self._clock = clock
        self._deadlines: Deadlines[Any] = Deadlines()
        self._partitions: dict[int, CoordinatedPartition[ShardT]] = {}
        self._loader = Loader(topic, self._deadlines, self._partitions)
        self._elected = trio.Event()  # replaced at every election
        self._deadlines_changed = trio.Event()
        self._sleeps_until_ms = NEVER
        self._guard = StallGuard()
        self._nursery: trio.Nursery | None = None
        self._unfinished = 0  # results whose rest is still being applied
        self.advanced_ms = 0  # how far a test has advanced the wall clock
        self.has_timers = True  # if False at the start, no session, transaction or offset expires
        self._log_once = LogOnce(trio.current_time)

    def now(self) -> Now:
        return Now(self._guard.now_ms(), self._clock.wall_ms() + self.advanced_ms)

    def partition(self, index: int) -> CoordinatedPartition[ShardT] | ErrorCode:
        """Return a loaded partition, or an error code if it is not available."""
        partition = self._partitions.get(index)
        if partition is None:
            return ErrorCode.NOT_COORDINATOR
        if partition.error is ErrorCode.NONE:
            return partition
        partition.is_wanted = True
        return partition.error

    def partitions(self) -> list[CoordinatedPartition[ShardT]]:
        return list(self._partitions.values())

    def loaded_partitions(self) -> list[CoordinatedPartition[ShardT]]:
        return [each for each in self._partitions.values() if each.error is ErrorCode.NONE]

    @property
    def is_loading(self) -> bool:
        return self._loader.is_loading

    # --- elections

    def on_elected(self, index: int, replica: LeaderReplica, leader_epoch: int) -> None:
        """Start coordinating a partition. An empty log is ready at once; a task loads others."""
        current = self._partitions.get(index)
        if current is not None:
            if current.leader_epoch >= leader_epoch:
                return
            if current.leader_epoch + 1 == leader_epoch and current.is_coordinated:
                # No epoch lies between in which another broker could have written.
                current.leader_epoch = leader_epoch
                return
            self.on_resigned(index)
        shard = self._topic.new_shard(index, self._deadlines)
        partition = CoordinatedPartition(self._topic.name, index, replica, leader_epoch, shard)
        self._partitions[index] = partition
        if replica.log_start_offset == replica.log_end_offset:
            self._serve(partition)
        else:
            self._loader.put(partition)
        self._elected.set()
        self._elected = trio.Event()

    def on_resigned(self, index: int) -> None:
        """Drop a partition's state, and tell waiting clients to find the new coordinator."""
        partition = self._partitions.pop(index, None)
        if partition is None:
            return
        is_served = partition.error is ErrorCode.NONE
        partition.loading.cancel()
        partition.end_load(ErrorCode.NOT_COORDINATOR)
        if is_served:
            with contained(f"the unloading of {partition}"):
                _answer(partition.shard.on_unloaded(self.now()))

    async def wait_elected(self, index: int) -> None:
        """Wait until this broker coordinates the partition and, if it is small, has loaded it."""
        while True:
            partition = self._partitions.get(index)
            if partition is None:
                await self._elected.wait()
            elif partition.is_loading and is_small(partition):
                await partition.load_over.wait()
            else:
                return

    async def wait_loaded(self, bytes_max: int | None) -> None:
        """Wait for the smallest partitions that this broker now coordinates to load.

        `bytes_max` limits their total size. If it is None, wait for all.
        """
        bytes_loaded = 0
        for partition in sorted(self._partitions.values(), key=lambda each: each.load_bytes):
            bytes_loaded += partition.load_bytes
            if bytes_max is not None and bytes_loaded > bytes_max:
                return
            await partition.load_over.wait()

    def begin_large_loads(self) -> None:
        """Start loading large partitions, now that they cannot delay startup."""
        self._loader.begin_large()

    def decide_in_all(self, decide: Callable[[ShardT, Now], Result[Any, Any, Any]]) -> None:
        """Apply a decision that no request waits for to every partition.

        A loading partition defers it until loaded, so that its log cannot undo the decision.
        """
        for partition in self.partitions():
            if partition.is_loading:
                partition.after_load.append(decide)
            elif partition.error is ErrorCode.NONE:
                with contained(f"a change of {partition}"):
                    self.apply(partition, decide(partition.shard, self.now()))

    def _serve(self, partition: CoordinatedPartition[ShardT]) -> None:
        partition.end_load(ErrorCode.NONE)
        try:
            self.apply(partition, partition.shard.on_loaded(self.now()))
            for decide in partition.after_load:
                self.apply(partition, decide(partition.shard, self.now()))
        except Exception as error:
            # As after a failed load, it has no coordinator until the next election.
            contain(error, f"the start of {partition}", self._topic.log)
            self.on_resigned(partition.index)
        partition.after_load.clear()

    def _reload(self, partition: CoordinatedPartition[ShardT]) -> None:
        """Replace a shard that may differ from its log. Waiting clients get NOT_COORDINATOR."""
        if self._partitions.get(partition.index) is partition:
            self.on_resigned(partition.index)
            self.on_elected(partition.index, partition.replica, partition.leader_epoch)

    # --- decisions

    def apply(
        self, partition: CoordinatedPartition[ShardT], result: Result[Any, Any, Any]
    ) -> ErrorCode:
        """Write a decision's records and respond to parked requests.

        Returns NONE, or the error if the write failed. The caller sends its own response once
        `partition.is_all_committed` (see `wait_committed`).
        """
        try:
            error = self._write(partition, result) if result.records else ErrorCode.NONE
        except Exception:
            _answer(result)  # the shard no longer knows these requests
            raise
        try:
            if result.answers:
                _answer(result)
            if result.on_commit is not None:
                self._complete(partition, result, error)
        except Exception:
            # Nothing else would repeat these steps, such as sending a transaction's markers.
            self._reload(partition)
            raise
        self.deadlines_changed()
        if result.rest is not None and self._apply_part(partition, result.rest, result.now):
            assert self._nursery is not None, "the runtime is not running"
            self._unfinished += 1
            self._nursery.start_soon(self._apply_rest, partition, result.rest, result.now)
        return error

    def _complete(
        self,
        partition: CoordinatedPartition[ShardT],
        result: Result[Any, Any, Any],
        error: ErrorCode,
    ) -> None:
        """Tell the shard the outcome of a write, as soon as it is known."""
        shard, on_commit = partition.shard, result.on_commit
        if error is not ErrorCode.NONE:
            self.apply(partition, shard.failed(on_commit, error, result.now, is_appended=False))
        elif partition.is_all_committed:
            self.apply(partition, shard.committed(on_commit, result.now))
        else:
            assert self._nursery is not None, "the runtime is not running"
            self._nursery.start_soon(self._follow_up, partition, partition.last_written, on_commit)

    async def _apply_rest(
        self, partition: CoordinatedPartition[ShardT], rest: Iterator[Sequence[Any]], now: Now
    ) -> None:
        with contained(f"{partition}: the clean-up of expired or deleted state"):
            while True:
                await trio.lowlevel.checkpoint()
                if self._partitions.get(partition.index) is not partition:
                    break
                if not self._apply_part(partition, rest, now):
                    break
        self._unfinished -= 1

    def _apply_part(
        self, partition: CoordinatedPartition[ShardT], rest: Iterator[Sequence[Any]], now: Now
    ) -> bool:
        """Apply one short turn of a result's `rest`. Return True if more may remain."""
        part: Result[Any, Any, Any] = Result(now)
        steps = 0
        has_more = False
        try:
            for records in rest:
                part.records += records
                steps += 1 + len(records)
                if steps >= REST_AT_ONCE_MAX:
                    has_more = True
                    break
        except Exception as error:
            # No request waits for it, and the coordinator has to go on with the others.
            contain(
                error, f"{partition}: the clean-up of expired or deleted state", self._topic.log
            )
        return self.apply(partition, part) is ErrorCode.NONE and has_more

    def commit_deadline_s(self) -> float:
        """Return the commit deadline for a request that is decided now."""
        return trio.current_time() + self._topic.commit_timeout_ms / 1000

    async def wait_committed(
        self,
        partition: CoordinatedPartition[ShardT],
        last_written: CommitFuture | Proof,
        deadline_s: float | None = None,
    ) -> ErrorCode:
        """Wait until a write or a proof is committed. Return NONE or the client's error.

        A request that waits for several partitions passes the same `deadline_s` for all of them.
        """
        if not partition.is_coordinated:
            return ErrorCode.NOT_COORDINATOR
        if deadline_s is None:
            deadline_s = self.commit_deadline_s()
        code = await last_written.result(deadline_s)
        return _COORDINATOR_ERRORS.get(code, code)

    @property
    def is_syncing(self) -> bool:
        """Whether `wait_synced` has anything to wait for."""
        return bool(self._syncs())

    async def wait_synced(self) -> None:
        """Wait until the records written so far are on this broker's disk, before a read.

        A read shows committed state, and not every response waits for its records. Without this, a
        client could miss its own change for as long as a sync takes. As in Kafka, a read does not
        wait for other replicas. After the commit timeout, it shows what is committed by then.
        """
        deadline_s = self.commit_deadline_s()
        for sync in self._syncs():
            await sync.result(deadline_s)

    def _syncs(self) -> list[CommitFuture]:
        syncs = []
        for partition in self._partitions.values():
            try:
                if sync := partition.replica.sync_future():
                    syncs.append(sync)
            except Exception as error:  # the read still shows committed state
                contain(error, f"the wait for the sync of {partition}", self._topic.log)
        return syncs

    def prove(self, partition: CoordinatedPartition[ShardT], record: Any) -> Proof:
        """Begin to prove that no other broker coordinates the partition now.

        `record` must change no state, so responses that need no proof do not wait for it.
        """
        result: Result[Any, Any, Any] = Result(self.now(), records=[record])
        return Proof(partition, partial(self._append, partition, result))

    async def _follow_up(
        self, partition: CoordinatedPartition[ShardT], last_written: CommitFuture, on_commit: Any
    ) -> None:
        error = await self.wait_committed(partition, last_written)
        if self._partitions.get(partition.index) is not partition:
            return  # resigned meanwhile, which responded to all requests
        shard, now = partition.shard, self.now()
        try:
            if error is ErrorCode.NONE:
                self.apply(partition, shard.committed(on_commit, now))
            else:
                self.apply(partition, shard.failed(on_commit, error, now, is_appended=True))
        except Exception as failure:
            contain(failure, f"{partition}: the completion of a write", self._topic.log)
            self._reload(partition)

    def _write(
        self, partition: CoordinatedPartition[ShardT], result: Result[Any, Any, Any]
    ) -> ErrorCode:
        try:
            partition.last_written = self._append(partition, result)
        except RequestError as error:
            return error.code
        return ErrorCode.NONE

    def _append(
        self, partition: CoordinatedPartition[ShardT], result: Result[Any, Any, Any]
    ) -> CommitFuture:
        """Append and replay a result's records. Raises RequestError if nothing was written."""
        if not partition.is_coordinated:
            raise RequestError(ErrorCode.NOT_COORDINATOR)
        topic = self._topic
        wall_ms = self._clock.wall_ms()
        verification = None if result.writer is None else result.writer.verification
        try:
            batch = batch_of(result, topic, wall_ms)
            wait = partition.replica.append_local(batch, wall_ms, verification)
        except (RequestError, StorageError, EncodeError) as error:
            # The partition has logged a DiskError already.
            if not isinstance(error, DiskError) and self._log_once.is_news(
                (partition.index, str(error))
            ):
                topic.log.warning("%s: records cannot be written: %s", partition, error)
            raise RequestError(_coordinator_error(error)) from error
        try:
            partition.shard.replay_written(
                result, wait.last_offset - len(result.records) + 1, partition.replica.high_watermark
            )
        except Exception:
            self._reload(partition)
            raise
        return wait

    # --- deadlines

    def deadlines_changed(self) -> None:
        """Wake the timer task if a deadline now precedes its wake-up time. Takes O(1) time."""
        if self._deadlines.next_ms() < self._sleeps_until_ms:
            self._deadlines_changed.set()
            self._guard.expect_wake()

    def scheduled(self) -> list[object]:
        """Return the events of all deadlines that are set."""
        return [each.event for each in self._deadlines.scheduled()]

    def bring_forward(self, applies: Callable[[object], bool], by_ms: int = NEVER) -> None:
        """Make the deadlines of some events earlier, and fire those that are then due."""
        now_ms = self.now().timer_ms
        for deadline in self._deadlines.scheduled():
            if applies(deadline.event):
                self._deadlines.set(deadline, max(deadline.due_ms - by_ms, now_ms))
        self._fire()
        self.deadlines_changed()

    @property
    def is_settled(self) -> bool:
        """Whether everything that was decided is written and committed."""
        return not self._unfinished and all(p.is_all_committed for p in self.loaded_partitions())

    async def _run_deadlines(self) -> None:
        while True:
            self._deadlines_changed = trio.Event()
            self._deadlines.skip_outdated()
            self._sleeps_until_ms = self._deadlines.next_ms()
            due_ms = math.inf if self._sleeps_until_ms == NEVER else self._sleeps_until_ms
            with trio.move_on_at(self._guard.plan_wake_ms(due_ms) / 1000):
                await self._deadlines_changed.wait()
            self._fire()

    def _fire(self) -> None:
        now = self.now()
        for deadline in self._deadlines.expired(now.timer_ms):
            partition = self._partitions.get(deadline.owner.index)
            if partition is None or partition.shard is not deadline.owner:
                continue
            try:
                self.apply(partition, partition.shard.on_deadline(deadline.event, now))
            except Exception as error:
                contain(error, f"{partition}: the timer {deadline.event}", self._topic.log)
                if deadline.due_ms == NEVER:  # a rebalance or a transaction would never end
                    self._deadlines.set(deadline, now.timer_ms + round(RESTART_S * 1000))

    # --- background

    def start(self, nursery: trio.Nursery) -> None:
        """Start the tasks that load elected partitions and fire timers."""
        self._nursery = nursery
        nursery.start_soon(self._loader.run_small, self._serve)
        nursery.start_soon(self._loader.run_large, self._serve)
        if self.has_timers:
            nursery.start_soon(self._run_deadlines)


def _answer(result: Result[Any, Any, Any]) -> None:
    for parked, response in result.answers:
        parked.answer(response)


def _coordinator_error(error: RequestError | StorageError | EncodeError) -> ErrorCode:
    match error:
        case RequestError():
            code = error.code
        case StorageError():
            code = code_of(error)
        case EncodeError():
            code = ErrorCode.UNKNOWN_SERVER_ERROR
    return _COORDINATOR_ERRORS.get(code, code)
