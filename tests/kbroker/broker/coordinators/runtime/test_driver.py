"""The coordinator runtime, tested with a toy coordinator that keeps a counter per name.

A counter can be made to decay by one every second.
"""

import logging
from collections import Counter
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest
import trio

from kbroker.broker.coordinators.runtime.deadlines import Deadline, Deadlines
from kbroker.broker.coordinators.runtime.driver import CoordinatorRuntime
from kbroker.broker.coordinators.runtime.result import Now, Parked, Result
from kbroker.broker.coordinators.runtime.shard import CoordinatedTopic
from kbroker.storage.errors import RecordTooLarge
from kbroker.storage.record.compression import Codec
from kbroker.wire.errors import ErrorCode
from tests.kbroker.broker.context import TrioClock
from tests.kbroker.broker.coordinators.shards import LOG_PATH, MemoryPartition

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kbroker.storage.record.batch import BatchHeader, KeyValue

TOPIC = "__counts"
EVERY_MS = 1_000


class Added(NamedTuple):
    """A record that adds `by` to a name's counter."""

    name: str
    by: int


type Counted = Result[Added, str, int]


class Counts:
    """A shard of counters."""

    def __init__(self, index: int, deadlines: Deadlines[str]) -> None:
        self.index = index
        self.of: Counter[str] = Counter()
        self.told: list[tuple[str, object]] = []
        self._deadlines = deadlines
        self._waiting: list[Parked[int]] = []

    def decide_add(self, name: str, by: int, now: Now) -> Counted:
        result: Counted = Result(now, self.of[name] + by)
        result.records.append(Added(name, by))
        result.on_commit = name
        return result

    def decide_decay(self, name: str, now: Now) -> Counted:
        deadline = Deadline(self, name)
        self._deadlines.set(deadline, now.timer_ms + EVERY_MS)
        return Result(now)

    def decide_wait(self, parked: Parked[int], now: Now) -> Counted:
        self._waiting.append(parked)
        return Result(now)

    def replay(self, record: Added) -> None:
        self.of[record.name] += record.by

    def replay_written(self, result: Counted, first_offset: int, committed_end: int) -> None:
        for record in result.records:
            self.replay(record)

    def committed(self, on_commit: str, now: Now) -> Counted:
        self.told.append((on_commit, "committed"))
        return Result(now)

    def failed(self, on_commit: str, error: ErrorCode, now: Now, *, is_appended: bool) -> Counted:
        self.told.append((on_commit, (error, is_appended)))
        return Result(now)

    def on_deadline(self, event: str, now: Now) -> Counted:
        result = self.decide_add(event, -1, now)
        self.decide_decay(event, now)
        return result

    def on_loaded(self, now: Now) -> Counted:
        return Result(now)

    def on_unloaded(self, now: Now) -> Counted:
        return Result(now, answers=[(parked, -1) for parked in self._waiting])

    def summary(self) -> str:
        return f"{len(self.of)} names"


class CountsReplay:
    """Replays every record in order."""

    def __init__(self, shard: Counts, *, keeps_latest: bool) -> None:
        self._shard = shard
        self.skipped: Counter[str] = Counter()

    def take(self, records: Iterable[KeyValue]) -> None:
        for _, key, value in records:
            assert key is not None
            assert value is not None
            self._shard.replay(Added(bytes(key).decode(), int(value)))

    def take_batch(self, header: BatchHeader, records: Iterable[KeyValue]) -> Iterator[None]:
        for record in records:
            self.take((record,))
            yield

    def flush(self) -> Iterator[None]:
        return iter(())


def encode(record: Added) -> tuple[bytes, bytes | None]:
    return record.name.encode(), str(record.by).encode()


def new_runtime(
    new_shard: type[Counts] = Counts, new_replay: type[CountsReplay] = CountsReplay
) -> CoordinatorRuntime[Counts]:
    topic = CoordinatedTopic(
        name=TOPIC,
        new_shard=new_shard,
        new_replay=new_replay,
        encode=encode,
        codec=Codec.NONE,
        commit_timeout_ms=5_000,
        read_bytes_max=1 << 20,
        log=logging.getLogger("kbroker.counts"),
    )
    return CoordinatorRuntime(topic, TrioClock())


def add(runtime: CoordinatorRuntime[Counts], name: str, by: int, index: int = 0) -> Any:
    """Add to a counter and return its new value, or the error code."""
    partition = runtime.partition(index)
    if isinstance(partition, ErrorCode):
        return partition
    result = partition.shard.decide_add(name, by, runtime.now())
    error = runtime.apply(partition, result)
    return result.response if error is ErrorCode.NONE else error


def shard_of(runtime: CoordinatorRuntime[Counts]) -> Counts:
    (partition,) = runtime.loaded_partitions()
    return partition.shard


async def test_records_written_by_one_coordinator_are_loaded_by_the_next(
    nursery: trio.Nursery, autojump_clock: object, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    replica = MemoryPartition()
    first = new_runtime()
    assert add(first, "a", 1) is ErrorCode.NOT_COORDINATOR
    first.on_elected(0, replica, 1)
    assert [add(first, "a", by) for by in (1, 2)] == [1, 3]
    assert add(first, "b", 5) == 5
    assert shard_of(first).told == [("a", "committed"), ("a", "committed"), ("b", "committed")]
    first.on_resigned(0)
    assert add(first, "a", 1) is ErrorCode.NOT_COORDINATOR

    second = new_runtime()
    second.on_elected(0, replica, 2)
    assert add(second, "a", 1) is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    second.start(nursery)
    await second.wait_loaded(None)
    assert shard_of(second).of == {"a": 3, "b": 5}
    assert [
        record.getMessage() for record in caplog.records if record.name == "kbroker.counts"
    ] == [
        f"{TOPIC}-0: loaded 2 names from offsets 0 to 3 (3 records, {replica.log_size} bytes) "
        "in 0 ms"
    ]
    nursery.cancel_scope.cancel()


async def test_the_state_machine_is_notified_of_a_failed_append(autojump_clock: object) -> None:
    replica = MemoryPartition()
    runtime = new_runtime()
    runtime.on_elected(0, replica, 1)
    replica.append_error = RecordTooLarge("too large")
    error = add(runtime, "a", 1)
    assert error is ErrorCode.UNKNOWN_SERVER_ERROR
    assert shard_of(runtime).told == [("a", (error, False))]
    assert not shard_of(runtime).of


async def test_the_state_machine_is_notified_of_a_write_that_times_out(
    nursery: trio.Nursery, autojump_clock: object
) -> None:
    replica = MemoryPartition()
    replica.auto_commit = False
    runtime = new_runtime()
    runtime.start(nursery)
    runtime.on_elected(0, replica, 1)
    assert add(runtime, "a", 1) == 1
    (partition,) = runtime.loaded_partitions()
    assert not partition.is_all_committed
    error = await runtime.wait_committed(partition, partition.last_written)
    assert error is ErrorCode.COORDINATOR_NOT_AVAILABLE
    await trio.testing.wait_all_tasks_blocked()
    assert partition.shard.told == [("a", (ErrorCode.COORDINATOR_NOT_AVAILABLE, True))]
    nursery.cancel_scope.cancel()


async def test_the_timers_of_an_unloaded_state_machine_do_not_fire_in_its_successor(
    nursery: trio.Nursery, autojump_clock: object
) -> None:
    replica = MemoryPartition()
    runtime = new_runtime()
    runtime.start(nursery)
    runtime.on_elected(0, replica, 1)
    (partition,) = runtime.loaded_partitions()
    runtime.apply(partition, partition.shard.decide_decay("a", runtime.now()))
    await trio.sleep(3.5)
    assert partition.shard.of == {"a": -3}
    runtime.on_elected(0, replica, 3)
    await runtime.wait_loaded(None)
    await trio.sleep(3)
    assert shard_of(runtime).of == {"a": -3}
    nursery.cancel_scope.cancel()


async def test_parked_requests_are_completed_when_the_coordinator_resigns(
    autojump_clock: object,
) -> None:
    runtime = new_runtime()
    runtime.on_elected(0, MemoryPartition(), 1)
    (partition,) = runtime.loaded_partitions()
    parked: Parked[int] = Parked()
    runtime.apply(partition, partition.shard.decide_wait(parked, runtime.now()))
    assert parked.response is None
    runtime.on_resigned(0)
    assert parked.response == -1


async def test_a_coordinator_reelected_in_the_next_leader_epoch_keeps_its_state(
    nursery: trio.Nursery, autojump_clock: object
) -> None:
    replica = MemoryPartition()
    runtime = new_runtime()
    runtime.start(nursery)
    runtime.on_elected(0, replica, 1)
    (partition,) = runtime.loaded_partitions()
    parked: Parked[int] = Parked()
    runtime.apply(partition, partition.shard.decide_wait(parked, runtime.now()))
    runtime.on_elected(0, replica, 2)
    assert runtime.loaded_partitions() == [partition]
    assert parked.response is None
    # Another broker may have led in epoch 3.
    runtime.on_elected(0, replica, 4)
    assert parked.response == -1
    assert runtime.partitions() != [partition]
    nursery.cancel_scope.cancel()


async def test_a_load_that_finishes_as_the_broker_resigns_does_not_activate_the_partition(
    nursery: trio.Nursery, autojump_clock: object, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    replica = MemoryPartition()
    before = new_runtime()
    before.on_elected(0, replica, 1)
    assert add(before, "a", 1) == 1

    served: list[int] = []

    class Resigning(CountsReplay):
        """Resigns during the flush, which is the last step of a load."""

        def flush(self) -> Iterator[None]:
            runtime.on_resigned(0)
            return super().flush()

    class Served(Counts):
        def on_loaded(self, now: Now) -> Counted:
            served.append(self.index)
            return super().on_loaded(now)

    runtime = new_runtime(Served, Resigning)
    runtime.on_elected(0, replica, 2)
    runtime.start(nursery)
    await trio.testing.wait_all_tasks_blocked()
    assert add(runtime, "a", 1) is ErrorCode.NOT_COORDINATOR
    assert served == []
    assert "loaded" not in caplog.text
    nursery.cancel_scope.cancel()


async def test_a_commit_wait_fails_if_leadership_was_lost_and_regained_since_the_write(
    autojump_clock: object,
) -> None:
    """The log has the same length, but another broker may have replaced the record."""
    replica = MemoryPartition()
    replica.auto_commit = False
    runtime = new_runtime()
    runtime.on_elected(0, replica, 1)
    (partition,) = runtime.loaded_partitions()
    result = partition.shard.decide_add("a", 1, runtime.now())
    result.on_commit = None
    assert runtime.apply(partition, result) is ErrorCode.NONE
    last_written = partition.last_written
    runtime.on_resigned(0)
    replica.commit()
    runtime.on_elected(0, replica, 3)
    assert await runtime.wait_committed(partition, last_written) is ErrorCode.NOT_COORDINATOR


async def test_an_operation_on_all_partitions_is_deferred_for_those_still_loading(
    nursery: trio.Nursery, autojump_clock: object
) -> None:
    full = MemoryPartition()
    before = new_runtime()
    before.on_elected(1, full, 1)
    assert add(before, "a", 7, index=1) == 7

    runtime = new_runtime()
    runtime.on_elected(0, MemoryPartition(), 1)
    gate = full.disk.hold_reads(LOG_PATH)
    runtime.on_elected(1, full, 2)
    runtime.start(nursery)
    runtime.decide_in_all(lambda shard, now: shard.decide_add("a", -shard.of["a"], now))
    assert len(full.stored) == 1
    gate.set()
    await runtime.wait_loaded(None)
    assert [each.shard.of["a"] for each in runtime.loaded_partitions()] == [0, 0]
    assert len(full.stored) == 2
    nursery.cancel_scope.cancel()


async def test_a_decision_whose_replay_fails_still_responds_to_its_parked_requests() -> None:
    class Failing(Counts):
        def replay(self, record: Added) -> None:
            raise KeyError(record.name)

    runtime = new_runtime(Failing)
    runtime.on_elected(0, MemoryPartition(), 1)
    (partition,) = runtime.loaded_partitions()
    parked: Parked[int] = Parked()
    result = partition.shard.decide_add("a", 1, runtime.now())
    result.answer(parked, 7)
    with pytest.raises(KeyError):
        runtime.apply(partition, result)
    assert parked.response == 7
