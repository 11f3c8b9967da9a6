"""The log store: clean shutdown, file descriptors, and stray partitions."""

import errno
import random

import pytest

from kbroker.broker.log_dirs.store import RELEASED_LOGS_MAX, LogStore
from kbroker.config import BrokerConfig, DynamicConfigs
from kbroker.controller.image.parts import UNASSIGNED_DIRECTORY
from kbroker.storage.checkpoint.checkpoint_files import MetaProperties, has_clean_shutdown
from kbroker.storage.errors import DiskError, OutOfDescriptors
from kbroker.storage.file_names import DELETE_DIR, FUTURE_DIR, STRAY_DIR, parse_partition_dir
from kbroker.storage.log.lifecycle import release_descriptors
from kbroker.storage.log_config import LogConfig
from kbroker.storage.log_dir.startup import open_log_dir
from kbroker.wire.codes import ResourceType
from tests.kbroker.broker.broker_parts import NOW_MS, WallClock, new_directory
from tests.kbroker.broker.handlers.data_path import batch
from tests.sim.simulator.disk import SimDisk
from tests.storage.logs import append_batch

COUNT = 80


class UnsyncedLogs:
    """A directory of `COUNT` logs with a record each, not synced."""

    def __init__(self) -> None:
        self.disk = SimDisk(random.Random(1))
        self.disk.make_dir("/data")
        self.disk.fsync_dir("/")
        self.configs = DynamicConfigs(BrokerConfig({"log.index.size.max.bytes": "4096"}))

    def open(self) -> LogStore:
        directory = open_log_dir(self.disk, "/data", rng=random.Random(2), now_ms=NOW_MS)
        if directory.meta is None:
            directory.format(MetaProperties(node_id=1, cluster_id="c", directory_id=b"d" * 16))
        return LogStore([directory], WallClock())

    def fill(self, store: LogStore) -> None:
        for index in range(COUNT):
            log = store.open("t", index, b"t" * 16, self.configs, UNASSIGNED_DIRECTORY)
            append_batch(log, batch(b"x"), leader_epoch=0, now_ms=NOW_MS)
        self.disk.fsync_dir("/data")


def test_logs_share_their_config_until_the_topic_or_a_default_changes() -> None:
    rig, values = UnsyncedLogs(), {}
    store, configs = rig.open(), DynamicConfigs(BrokerConfig({}), lambda: values)

    def config_of(topic, index):
        return store.open(topic, index, b"t" * 16, configs, UNASSIGNED_DIRECTORY).config

    def change(kind, name, overrides):
        values[kind, name] = overrides
        configs.changed(kind, name)

    plain = config_of("t", 0)
    assert config_of("t", 1) is plain
    assert config_of("u", 0) is plain
    change(ResourceType.BROKER, "", {"log.retention.ms": "5"})
    assert config_of("u", 1).retention_ms == 5
    change(ResourceType.TOPIC, "u", {"retention.ms": "6"})
    assert config_of("u", 2).retention_ms == 6
    change(ResourceType.BROKER, "", {"producer.id.expiration.ms": "7"})
    assert config_of("u", 3).producer_id_expiration_ms == 7
    assert config_of("t", 2).retention_ms == plain.retention_ms


async def test_a_clean_shutdown_syncs_every_log_and_writes_the_clean_shutdown_file() -> None:
    rig = UnsyncedLogs()
    store = rig.open()
    rig.fill(store)
    await store.close(7)
    assert has_clean_shutdown(rig.disk, "/data")
    rig.disk.power_loss(random.Random(3))
    store = rig.open()
    for index in range(COUNT):
        log = store.open("t", index, b"t" * 16, rig.configs, UNASSIGNED_DIRECTORY)
        assert [bytes(each) for each in log.batches(0)], index
        assert log.log_end_offset == 1


async def test_a_failed_sync_at_shutdown_does_not_prevent_syncing_the_other_logs() -> None:
    rig = UnsyncedLogs()
    store = rig.open()
    rig.fill(store)
    rig.disk.fail_next("fsync", path_part="/t-3/")
    with pytest.raises(DiskError, match="t-3"):
        await store.close(7)
    assert not has_clean_shutdown(rig.disk, "/data")
    rig.disk.power_loss(random.Random(3))
    store = rig.open()  # the directory lock was released
    for index in range(COUNT):
        log = store.open("t", index, b"t" * 16, rig.configs, UNASSIGNED_DIRECTORY)
        assert index == 3 or log.log_end_offset == 1


async def test_logs_release_their_file_descriptors_in_bounded_rounds() -> None:
    rig = UnsyncedLogs()
    store = rig.open()
    logs = [
        store.open("t", index, b"t" * 16, rig.configs, UNASSIGNED_DIRECTORY)
        for index in range(RELEASED_LOGS_MAX + 5)
    ]

    def opened() -> list[int]:
        return [i for i, log in enumerate(logs) if log.segments.active.is_open]

    for log in logs:
        append_batch(log, batch(b"x"), leader_epoch=0, now_ms=NOW_MS)
    assert store.release_descriptors()
    assert opened() == list(range(RELEASED_LOGS_MAX, len(logs)))
    append_batch(logs[0], batch(b"y"), leader_epoch=0, now_ms=NOW_MS)
    assert store.release_descriptors()
    assert opened() == []
    assert not store.release_descriptors()
    assert logs[0].log_end_offset == 2


async def test_opening_a_log_without_a_free_descriptor_closes_the_files_of_other_logs() -> None:
    rig = UnsyncedLogs()
    store = rig.open()
    first = store.open("t", 0, b"t" * 16, rig.configs, UNASSIGNED_DIRECTORY)
    rig.disk.fail_next("create", errno.EMFILE, "/t-1/")
    second = store.open("t", 1, b"t" * 16, rig.configs, UNASSIGNED_DIRECTORY)
    assert not first.segments.active.is_open
    assert append_batch(second, batch(b"x"), leader_epoch=0, now_ms=NOW_MS).first_offset == 0
    rig.disk.fail_next("create", errno.EMFILE, "/u-0/")
    release_descriptors(first)
    release_descriptors(second)
    with pytest.raises(OutOfDescriptors):
        store.open("u", 0, b"u" * 16, rig.configs, UNASSIGNED_DIRECTORY)
    assert store.open("u", 0, b"u" * 16, rig.configs, UNASSIGNED_DIRECTORY).log_end_offset == 0


async def test_the_limit_on_checkpoint_updates_per_step_is_shared_by_all_directories() -> None:
    disk = SimDisk(random.Random(1))
    directories = []
    for path in ("/data", "/other"):
        disk.make_dir(path)
        directories.append(new_directory(disk, path))
    store = LogStore(directories, WallClock())
    for directory in directories:
        for index in range(3):
            directory.open_log(f"t{directory.path[1:]}", index, LogConfig(), now_ms=NOW_MS)
    assert [store.note_offsets(4) for _ in range(3)] == [4, 2, 0]


async def test_stray_logs_and_stray_future_logs_are_set_aside() -> None:
    rig = UnsyncedLogs()
    store = rig.open()
    (directory,) = store.directories
    for topic in ("kept", "gone", "__cluster_metadata"):
        directory.open_log(topic, 0, LogConfig(), now_ms=NOW_MS)
    for topic in ("coming", "over"):
        directory.open_future(topic, 0, LogConfig(), now_ms=NOW_MS, topic_id=b"t" * 16)
    await store.close(7)
    store = rig.open()
    (directory,) = store.directories
    await store.set_strays_aside(lambda topic, index: topic in ("kept", "coming"))
    assert directory.logs.partitions() == [("__cluster_metadata", 0), ("kept", 0)]
    assert directory.futures.partitions() == [("coming", 0)]
    found = map(parse_partition_dir, rig.disk.list_dir("/data"))
    assert {each for each in found if each is not None} == {
        ("__cluster_metadata", 0, ""),
        ("kept", 0, ""),
        ("gone", 0, STRAY_DIR),
        ("coming", 0, FUTURE_DIR),
        ("over", 0, DELETE_DIR),
    }


@pytest.mark.parametrize(("topic_id", "is_deleted"), [(b"t" * 16, True), (b"u" * 16, False)])
def test_an_unopened_log_is_deleted_only_with_the_topic_that_has_its_id(topic_id, is_deleted):
    rig = UnsyncedLogs()
    rig.fill(rig.open())
    rig.disk.process_ended()
    rig.open().delete_unopened("t", 0, topic_id, rig.configs)
    assert rig.disk.exists("/data/t-0") is not is_deleted
