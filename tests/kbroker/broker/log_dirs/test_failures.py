"""Health checks of log directories, which take failed ones offline."""

import errno
import random

import pytest
import trio
import trio.testing

from kbroker.broker.log_dirs.assignments import Assignments
from kbroker.broker.log_dirs.failures import FailureWatch
from kbroker.broker.log_dirs.moves import Moves
from kbroker.broker.log_dirs.store import LogStore
from kbroker.broker.log_dirs.withdrawals import Withdrawals
from kbroker.broker.partitions.table import PartitionTable
from kbroker.config import BrokerConfig, DynamicConfigs
from kbroker.storage.checkpoint.checkpoint_files import MetaProperties
from kbroker.storage.log_dir.startup import open_log_dir
from tests.kbroker.broker.broker_parts import CLUSTER_ID, NOW_MS, NobodyThere, WallClock
from tests.kbroker.broker.cluster_image import NODE_ID, ClusterImage
from tests.kbroker.broker.partitions.topic_logs import let_time_pass_until
from tests.sim.simulator.disk import SimDisk, reported_path

POLL_S = 5.0  # replica.high.watermark.checkpoint.interval.ms


class ThreeLogDirs:
    """Three directories without partitions; `failed` are the ids of those that were lost."""

    def __init__(self) -> None:
        self.disk = SimDisk(random.Random(1))
        clock, config = WallClock(), BrokerConfig({"node.id": str(NODE_ID)})
        directories = []
        for name in ("/a", "/ab", "/c"):
            self.disk.make_dir(name)
            directory = open_log_dir(self.disk, name, rng=random.Random(2), now_ms=NOW_MS)
            directory.format(MetaProperties(CLUSTER_ID, NODE_ID, name.encode().ljust(16)))
            directories.append(directory)
        self.store = LogStore(directories, clock)
        image = ClusterImage().image
        configs = DynamicConfigs(config, lambda: image.configs)
        assignments = Assignments(NobodyThere(), NODE_ID, lambda: 1)
        moves = Moves(self.store, assignments, config, configs, clock)
        table = PartitionTable(image)
        self.failed: list[str] = []
        self.watch = FailureWatch(
            self.disk,
            self.store,
            table,
            moves,
            config,
            Withdrawals(assignments, moves, image, table, self.store),
            lambda directory_id: self.failed.append(directory_id.decode().rstrip()),
        )
        self.disk.trace.clear()

    @property
    def found_well(self) -> set[str]:
        """Return the directories in which a probe file was written and synced."""
        calls = [call.split() for call in self.disk.trace]
        return {path.rpartition("/")[0] for _, operation, path in calls if operation == "fsync"}


@pytest.mark.parametrize(
    ("path", "directory"),
    [
        ("/a", "/a"),
        ("/a/t-0", "/a"),
        ("/a/t-0/00000000000000000000.log", "/a"),
        ("/c/../a/x", "/a"),
        ("/ab/t-0", "/ab"),
    ],
)
@pytest.mark.parametrize("is_broken", [True, False])
async def test_a_reported_failure_checks_only_the_directory_that_contains_the_path(
    autojump_clock: trio.testing.MockClock,
    nursery: trio.Nursery,
    path: str,
    directory: str,
    is_broken: bool,
) -> None:
    rig = ThreeLogDirs()
    await nursery.start(rig.watch.run)
    if is_broken:
        rig.disk.fail_next("fsync", errno.EIO, f"{directory}/")
    rig.store.report_failure(path)
    await let_time_pass_until(lambda: bool(rig.failed or rig.found_well))
    assert rig.failed == ([directory] if is_broken else [])
    assert rig.store.offline_paths == [reported_path(each) for each in rig.failed]
    await let_time_pass_until(lambda: trio.current_time() > POLL_S)
    assert rig.found_well == (set() if is_broken else {directory})


async def test_a_reported_failure_causes_only_one_directory_check(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = ThreeLogDirs()
    await nursery.start(rig.watch.run)
    rig.store.report_failure("/a/t-0")
    await let_time_pass_until(lambda: rig.found_well == {"/a"})
    rig.disk.trace.clear()
    await trio.sleep(3 * POLL_S)
    assert rig.found_well == set()


async def test_the_periodic_check_takes_a_vanished_directory_offline(
    autojump_clock: trio.testing.MockClock, nursery: trio.Nursery
) -> None:
    rig = ThreeLogDirs()
    await nursery.start(rig.watch.run)
    rig.disk.unlink("/c/meta.properties")
    await trio.sleep(POLL_S - 1)
    assert rig.failed == []
    await let_time_pass_until(lambda: rig.failed == ["/c"])
    assert rig.store.offline_paths == [reported_path("/c")]
    assert rig.found_well == {"/c"}
