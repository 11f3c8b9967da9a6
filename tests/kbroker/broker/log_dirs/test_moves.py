"""Moves between log directories: throttling, cancellation, and reports to the controller."""

import errno
import random
import threading
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest
import trio
import trio.testing

from kbroker.broker.log_dirs.assignments import Assignments
from kbroker.broker.log_dirs.moves import COPIED_AT_ONCE_BYTES, Moves
from kbroker.broker.log_dirs.store import LogStore
from kbroker.broker.log_dirs.withdrawals import Withdrawals
from kbroker.broker.partitions.deletion import delete_records
from kbroker.broker.partitions.partition import Partition
from kbroker.broker.partitions.table import PartitionTable
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.config import BrokerConfig, DynamicConfigs
from kbroker.config.keys.quotas import MOVE_RATE
from kbroker.controller.image.parts import LOST_DIRECTORY, MIGRATING_DIRECTORY
from kbroker.storage.append_origin import Origin
from kbroker.storage.checkpoint.checkpoint_files import MetaProperties
from kbroker.storage.checkpoint.leader_epoch_cache import LeaderEpochCache
from kbroker.storage.errors import DiskFull
from kbroker.storage.log.lifecycle import close
from kbroker.storage.log.truncation import truncate_to
from kbroker.storage.log_dir.startup import open_log_dir
from kbroker.storage.record.batch import BatchHeader
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsRequest,
    AssignReplicasToDirsResponse,
)
from tests.kbroker.broker.broker_parts import CLUSTER_ID, NOW_MS, Isrs, WallClock
from tests.kbroker.broker.cluster_image import NODE_ID, ClusterImage, topic_id
from tests.kbroker.broker.handlers.data_path import batch
from tests.kbroker.broker.partitions.topic_logs import (
    begin_transaction,
    end_transaction,
    let_time_pass_until,
)
from tests.sim.simulator.disk import SimDisk, SimFile
from tests.storage.logs import assigned, replicate

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.storage.log_dir.log_dir import LogDir
    from kbroker.wire.message import Request

HOME, TARGET = b"h" * 16, b"t" * 16


class Controller:
    """A fake controller that accepts each assignment once `may_answer` is set."""

    def __init__(self) -> None:
        self.told: list[tuple[float, bytes]] = []
        self.may_answer = trio.Event()
        self.was_told = trio.Event()

    async def send(self, request: Request[Any]) -> Any:
        assert isinstance(request, AssignReplicasToDirsRequest)
        self.told += [(trio.current_time(), each.id) for each in request.directories]
        self.was_told.set()
        self.was_told = trio.Event()
        await self.may_answer.wait()
        return AssignReplicasToDirsResponse()


class MovablePartition:
    """A partition in one of two directories."""

    def __init__(
        self,
        disk: SimDisk | None = None,
        replicas: Sequence[int] = (NODE_ID,),
        assigned: bytes = HOME,
    ) -> None:
        self.disk = disk or SimDisk(random.Random(1))
        self.cluster = ClusterImage()
        self.controller = Controller()
        self.home, self.target = self._directory("/home", HOME), self._directory("/target", TARGET)
        clock, config = (
            WallClock(),
            BrokerConfig({"node.id": str(NODE_ID), "kbroker.log.sync": "false"}),
        )
        self.configs = configs = DynamicConfigs(config, lambda: self.cluster.image.configs)
        self.store = store = LogStore([self.home, self.target], clock)
        self.assignments = Assignments(self.controller, NODE_ID, lambda: 1)
        self.moves = Moves(store, self.assignments, config, configs, clock)
        self.cluster.add_topic("t", replicas=replicas)
        log = store.open("t", 0, topic_id("t"), configs, assigned)
        state = self.cluster.topic("t").partitions[0]
        self.partition = Partition(
            "t", 0, topic_id("t"), log, state, NODE_ID, 0, lambda partition: None, store, Isrs()
        )

    def _directory(self, path: str, directory_id: bytes) -> LogDir:
        self.disk.make_dir(path)
        directory = open_log_dir(self.disk, path, rng=random.Random(2), now_ms=NOW_MS)
        if directory.meta is None:
            directory.format(MetaProperties(CLUSTER_ID, NODE_ID, directory_id))
        return directory

    def restarted(self, assigned: bytes = HOME) -> MovablePartition:
        for directory in (self.home, self.target):
            directory.close()
        return MovablePartition(self.disk, assigned=assigned)

    async def start(self, nursery: trio.Nursery) -> None:
        await nursery.start(self.assignments.run)
        await nursery.start(self.moves.run)

    def append(self, count: int) -> None:
        for _ in range(count):
            self.partition.append(batch(b"x" * 900), NOW_MS, Origin.CLIENT)

    def set_rate(self, rate: int | None, name: str = str(NODE_ID)) -> None:
        self.cluster.set_config(ResourceType.BROKER, name, MOVE_RATE, str(rate or 1 << 40))
        self.configs.changed(ResourceType.BROKER, name)


@pytest.mark.parametrize(
    ("rate", "count", "name"),
    [(1000, 20, str(NODE_ID)), (1000, 20, ""), (1, 2, "")],
    ids=["of this broker", "of all brokers", "the lowest"],
)
@pytest.mark.parametrize("waited_s", [0, 500], ids=["at once", "no credit for a long time idle"])
async def test_a_log_directory_move_keeps_to_its_throttle_rate(
    autojump_clock: trio.testing.MockClock,
    nursery: trio.Nursery,
    rate: int,
    count: int,
    name: str,
    waited_s: int,
) -> None:
    rig = MovablePartition()
    rig.append(count)
    rig.set_rate(rate, name)
    await rig.start(nursery)
    await trio.sleep(waited_s)
    began = trio.current_time()
    rig.moves.begin(rig.partition, rig.target)
    await rig.controller.was_told.wait()
    (told,) = rig.controller.told
    # All but the last piece, of a batch or a second, has been waited for.
    last_s = rig.partition.log_size / rate
    assert last_s - max(2, 1000 / rate) < told[0] - began <= last_s
    assert told[1] == TARGET


async def test_a_running_move_uses_a_changed_throttle_rate(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = MovablePartition()
    rig.append(20)
    rig.set_rate(1)
    await rig.start(nursery)
    began = trio.current_time()
    rig.moves.begin(rig.partition, rig.target)
    await trio.sleep(10.5)
    assert rig.controller.told == []
    rig.set_rate(None)
    await rig.controller.was_told.wait()
    assert rig.controller.told[0][0] - began < 12


async def test_the_directory_assignment_is_reverted_if_the_log_fails_at_the_end_of_a_move(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = MovablePartition()
    rig.append(3)
    await rig.start(nursery)
    rig.moves.begin(rig.partition, rig.target)
    await rig.controller.was_told.wait()
    assert [directory for _, directory in rig.controller.told] == [TARGET]
    rig.append(1)
    rig.disk.fail_next("read_at", path_part="/home/t-0/")
    rig.controller.may_answer.set()
    await let_time_pass_until(lambda: rig.partition.offline)
    assert rig.moves.get(rig.partition) is None
    await let_time_pass_until(lambda: len(rig.controller.told) == 2)
    assert [directory for _, directory in rig.controller.told] == [TARGET, HOME]


async def test_a_move_ends_although_all_records_are_deleted_while_it_keeps_its_rate(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = MovablePartition()
    rig.append(3)
    rig.set_rate(1, "")
    await rig.start(nursery)
    rig.controller.may_answer.set()
    rig.moves.begin(rig.partition, rig.target)
    move = rig.moves.get(rig.partition)
    await let_time_pass_until(lambda: move.future.log_end_offset == 1)
    await trio.sleep(1)
    delete_records(rig.partition, 3)
    await let_time_pass_until(lambda: rig.moves.get(rig.partition) is None)
    assert (rig.partition.log.directory.log_dir, rig.partition.log_start_offset) == ("/target", 3)


async def test_a_move_stores_a_log_start_offset_that_has_risen_just_before_its_end(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = MovablePartition()
    rig.append(3)
    await rig.start(nursery)
    rig.moves.begin(rig.partition, rig.target)
    await rig.controller.was_told.wait()
    delete_records(rig.partition, 2)
    rig.controller.may_answer.set()
    await let_time_pass_until(lambda: rig.moves.get(rig.partition) is None)
    assert rig.disk.read_file("/target/log-start-offset-checkpoint") == b"0\n1\nt 0 2\n"


async def test_records_appended_while_a_move_waits_for_the_controller_are_copied_too(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = MovablePartition()
    rig.append(3)
    await rig.start(nursery)
    rig.moves.begin(rig.partition, rig.target)
    await rig.controller.was_told.wait()
    rig.append(2)
    rig.controller.may_answer.set()
    await let_time_pass_until(lambda: rig.moves.get(rig.partition) is None)
    assert rig.partition.log.directory.log_dir == "/target"
    assert rig.partition.log.log_end_offset == 5
    assert [directory for _, directory in rig.controller.told] == [TARGET]


@pytest.mark.parametrize("copied", [[4], [0, 4], [0, 1, 3]], ids=str)
async def test_a_copy_in_which_a_crash_left_a_gap_is_copied_again_from_there(
    nursery: trio.Nursery, copied: list[int]
) -> None:
    rig = MovablePartition()
    rig.append(5)
    future = rig.store.open_future(rig.partition, rig.target)
    for offset in copied:
        future.roll(NOW_MS, first_offset=offset)
        replicate(future, next(rig.partition.log.batches(offset)))
    close(future)
    rig.target.futures.found["t", 0] = rig.target.futures.opened.pop(("t", 0)).directory.path
    log = await moved(rig, nursery)
    assert [BatchHeader(batch).base_offset for batch in log.batches(0)] == [0, 1, 2, 3, 4]


async def moved(rig: MovablePartition, nursery: trio.Nursery):
    await rig.start(nursery)
    rig.controller.may_answer.set()
    rig.moves.begin(rig.partition, rig.target)
    await let_time_pass_until(lambda: rig.moves.get(rig.partition) is None)
    assert rig.partition.log.directory.log_dir == "/target"
    return rig.partition.log


async def test_a_moved_log_keeps_the_leader_epochs_whose_first_batches_are_compacted_away(
    nursery: trio.Nursery,
) -> None:
    rig = MovablePartition(replicas=(2, NODE_ID))  # a follower, which begins no epoch of its own
    replicate(rig.partition.log, assigned((0, 1, 0), (7, 1, 3)))
    rig.partition.log.epochs.replace(epochs := [(0, 0), (2, 2), (3, 5)])
    log = await moved(rig, nursery)
    assert log.epochs.entries == LeaderEpochCache(rig.disk, log.directory.path).entries == epochs


@pytest.mark.parametrize("first", [0, 5], ids=["behind a batch", "without a batch"])
async def test_a_log_that_ends_in_a_gap_of_compaction_moves_and_keeps_its_end(
    nursery: trio.Nursery, first: int
) -> None:
    rig = MovablePartition(replicas=(2, NODE_ID))
    replicate(rig.partition.log, assigned((first, 1, 0), (7, 1, 3)))
    truncate_to(rig.partition.log, 3, NOW_MS)
    epochs = list(rig.partition.log.epochs.entries)
    log = await moved(rig, nursery)
    assert (log.log_end_offset, log.epochs.entries) == (3, epochs)
    assert rig.restarted(TARGET).partition.log.log_end_offset == 3


async def test_a_log_that_comes_to_end_in_a_gap_just_before_the_exchange_keeps_its_end(
    nursery: trio.Nursery,
) -> None:
    rig = MovablePartition(replicas=(2, NODE_ID))
    replicate(rig.partition.log, assigned((0, 1, 0)))
    await rig.start(nursery)
    rig.moves.begin(rig.partition, rig.target)
    await let_time_pass_until(lambda: rig.controller.told)
    rig.disk.fail_next("append", errno.ENOSPC, "/home/t-0/00000000004294967296.log")
    with pytest.raises(DiskFull):
        replicate(rig.partition.log, assigned((2**32, 1, 0)))
    rig.controller.may_answer.set()
    await let_time_pass_until(lambda: rig.moves.get(rig.partition) is None)
    log = rig.partition.log
    assert (log.directory.log_dir, log.log_end_offset) == ("/target", 2**32)


async def test_an_unfinished_copy_keeps_its_epoch_through_a_move_and_a_restart(
    nursery: trio.Nursery,
) -> None:
    rig = MovablePartition(replicas=(2, NODE_ID))
    rig.partition.log.directory.set_copy_epoch(7)
    await moved(rig, nursery)
    assert rig.restarted(TARGET).partition.log.directory.copy_epoch == 7


async def test_a_completed_transaction_is_not_left_unstable_in_the_moved_log(
    nursery: trio.Nursery,
) -> None:
    rig = MovablePartition()
    begin_transaction(rig.partition)
    end_transaction(rig.partition)
    rig.controller.may_answer.set()
    await rig.start(nursery)
    rig.moves.begin(rig.partition, rig.target)
    await let_time_pass_until(lambda: rig.moves.get(rig.partition) is None)
    assert rig.partition.log.directory.log_dir == "/target"
    assert rig.partition.log.producers.first_unstable_offset is None


async def test_each_cancelled_move_syncs_the_target_directory_once(nursery: trio.Nursery) -> None:
    rig = MovablePartition()
    rig.append(3)
    await rig.start(nursery)
    for _ in range(2):
        done = len(rig.disk.trace)
        rig.moves.begin(rig.partition, rig.target)
        rig.moves.cancel(rig.partition)
        with trio.fail_after(TIMEOUT_S):  # a busy loop would never block
            while not any("fsync_dir /target" in call for call in rig.disk.trace[done:]):
                await trio.lowlevel.checkpoint()
            await trio.testing.wait_all_tasks_blocked()
        synced = [call for call in rig.disk.trace[done:] if call.endswith("fsync_dir /target")]
        assert len(synced) == 1
    assert rig.moves.get(rig.partition) is None
    assert rig.partition.log.directory.log_dir == "/home"


async def test_a_move_that_cannot_be_resumed_durably_deletes_its_future_log() -> None:
    rig = MovablePartition()
    rig.append(3)
    rig.moves.begin(rig.partition, rig.target)
    rig = rig.restarted()
    assert rig.target.futures.holds("t", 0)
    rig.disk.fail_next("open", errno.EIO, "-future/")
    rig.disk.trace.clear()
    rig.moves.resume(rig.partition)
    assert rig.moves.get(rig.partition) is None
    assert not rig.target.futures.holds("t", 0)
    assert rig.disk.trace[-1].endswith("fsync_dir /target")


async def test_cancelling_a_move_during_a_read_causes_no_error(
    nursery: trio.Nursery, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    rig = MovablePartition()
    rig.append(2 * COPIED_AT_ONCE_BYTES // 900)
    await rig.start(nursery)
    begun, gate, done = threading.Event(), threading.Event(), threading.Event()
    genuine = SimFile.read_at

    def slow_in_threads(file: SimFile, position: int, size: int) -> bytes:
        """Block each read in a worker thread, except the first."""
        if position and threading.current_thread() is not threading.main_thread():
            begun.set()
            gate.wait(TIMEOUT_S)
            done.set()
        return genuine(file, position, size)

    monkeypatch.setattr(SimFile, "read_at", slow_in_threads)
    rig.moves.begin(rig.partition, rig.target)
    await trio.to_thread.run_sync(begun.wait, TIMEOUT_S)
    rig.moves.cancel(rig.partition)
    gate.set()
    await trio.to_thread.run_sync(done.wait, 30)
    await trio.testing.wait_all_tasks_blocked(0.05)
    assert rig.moves.get(rig.partition) is None
    assert rig.store.failures.take() == set()
    assert caplog.records == []


async def test_a_move_that_is_cancelled_just_as_it_starts_does_not_fail_the_next_one(
    nursery: trio.Nursery, caplog: pytest.LogCaptureFixture
) -> None:
    rig = MovablePartition()
    await nursery.start(rig.moves.run)
    for turns in [1, 2] * 10:  # Trio runs the tasks of a turn in either order
        rig.moves.begin(rig.partition, rig.target)
        for _ in range(turns):
            await trio.lowlevel.checkpoint()
        assert rig.moves.get(rig.partition) is not None
        rig.moves.cancel(rig.partition)
    assert rig.store.failures.take() == set()
    assert caplog.records == []


async def test_a_move_can_be_cancelled_just_as_the_controller_accepts_its_assignment(
    nursery: trio.Nursery, caplog: pytest.LogCaptureFixture
) -> None:
    rig = MovablePartition()
    rig.append(3)
    await nursery.start(rig.moves.run)
    rig.moves.begin(rig.partition, rig.target)
    move = rig.moves.get(rig.partition)
    assert move is not None
    await let_time_pass_until(lambda: move.accepted is not None)
    assert move.accepted is not None
    move.accepted.set()
    rig.moves.cancel(rig.partition)
    await trio.testing.wait_all_tasks_blocked(0.05)
    assert rig.partition.log.directory.log_dir == "/home"
    assert rig.store.failures.take() == set()
    assert caplog.records == []


async def test_a_replica_reported_lost_at_the_end_of_its_move_is_assigned_to_the_target(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    """The old disk fills up after the new directory has been reported to the controller."""
    rig = MovablePartition(replicas=[NODE_ID, 2])
    rig.cluster.image.features["metadata.version"] = 30
    rig.set_rate(1 << 17)
    rig.append(3)
    await rig.start(nursery)
    image = rig.cluster.image
    withdrawals = Withdrawals(rig.assignments, rig.moves, image, PartitionTable(image), rig.store)
    rig.moves.begin(rig.partition, rig.target)
    await rig.controller.was_told.wait()
    rig.append(2 * COPIED_AT_ONCE_BYTES // 900)
    rig.controller.may_answer.set()
    is_due = partial(rig.assignments.is_due, rig.partition.topic_id, 0)
    await let_time_pass_until(lambda: not is_due())
    withdrawals.correct(rig.partition, TARGET)
    assert not is_due()
    rig.controller.was_told, rig.controller.may_answer = trio.Event(), trio.Event()
    withdrawals.correct(rig.partition, HOME)  # a late request has undone the report
    await rig.controller.was_told.wait()
    withdrawals.correct(rig.partition, HOME)  # and again, before the response
    rig.controller.may_answer.set()
    await let_time_pass_until(lambda: not is_due())
    withdrawals.withdraw(rig.partition)
    await let_time_pass_until(lambda: not is_due())
    withdrawals.correct(rig.partition, LOST_DIRECTORY)
    assert not is_due()  # only `run` ends a withdrawal
    await nursery.start(withdrawals.run)
    await let_time_pass_until(lambda: rig.moves.get(rig.partition) is None)
    assert rig.partition.log.directory.log_dir == "/target"
    told = [directory for _, directory in rig.controller.told]
    assert told == [TARGET, TARGET, TARGET, LOST_DIRECTORY, TARGET]


@pytest.mark.parametrize("assigned", [TARGET, MIGRATING_DIRECTORY])
async def test_the_future_log_becomes_the_log_after_a_crash_in_the_middle_of_the_swap(
    assigned: bytes,
) -> None:
    """This holds with and without a metadata.version that records directories."""
    rig = MovablePartition()
    rig.moves.begin(rig.partition, rig.target)
    rig.home.set_log_aside("t", 0, NOW_MS)
    rig = rig.restarted(assigned)
    assert rig.partition.log.directory.log_dir == "/target"
