import errno
import os
import re
from random import Random
from typing import TYPE_CHECKING

import pytest

from kbroker.storage import file_names
from kbroker.storage.checkpoint.checkpoint_files import (
    CLEAN_SHUTDOWN,
    LOG_START_OFFSET_CHECKPOINT,
    META_PROPERTIES,
    PARTITION_METADATA,
    RECOVERY_POINT_CHECKPOINT,
    read_offsets,
)
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.errors import CorruptFile, DiskError, LogDirLocked
from kbroker.storage.log.flush import flush
from kbroker.storage.log.truncation import increment_log_start_offset, truncate_to
from kbroker.storage.log_dir.directory_contents import ForeignLogDir
from kbroker.storage.log_dir.startup import open_log_dir
from tests.storage.kills import lose_all_unsynced
from tests.storage.log_dirs import ID, META, OTHER_ID, PAIRS, start
from tests.storage.logs import NOW_MS, append, base_offsets, fill, new_disk

if TYPE_CHECKING:
    from pathlib import Path


def test_a_formatted_directory_keeps_its_meta_properties_when_reopened() -> None:
    disk = new_disk()
    log_dir = open_log_dir(disk, "/data/new/deep", rng=Random(1), now_ms=NOW_MS)
    assert log_dir.meta is None
    assert not log_dir.is_clean
    log_dir.format(META)
    log_dir.close()
    again = open_log_dir(disk, "/data/new/deep", rng=Random(1), now_ms=NOW_MS, node_id=1)
    assert again.meta == META
    assert again.is_clean


def test_logs_and_their_offsets_are_restored_after_a_clean_shutdown() -> None:
    disk = new_disk()
    log_dir = start(disk)
    for index in range(3):
        fill(log_dir.open_log("t", index, PAIRS, now_ms=NOW_MS, topic_id=ID), index * 2)
    increment_log_start_offset(log_dir.logs.opened["t", 2], 1)
    log_dir.checkpoints.note_high_watermark("t", 2, 3)
    log_dir.close()
    assert disk.exists(f"/data/{CLEAN_SHUTDOWN}")
    log_dir = start(disk)
    assert log_dir.is_clean
    assert not disk.exists(f"/data/{CLEAN_SHUTDOWN}")
    assert log_dir.logs.partitions() == [("t", 0), ("t", 1), ("t", 2)]
    assert log_dir.topic_id("t", 1) == ID
    assert log_dir.checkpoints.high_watermark("t", 2) == 3
    assert log_dir.checkpoints.high_watermark("t", 1) == 0
    log = log_dir.open_log("t", 2, PAIRS, now_ms=NOW_MS, topic_id=ID)
    assert (log.log_start_offset, log.log_end_offset) == (1, 4)
    # Those that are not opened this time keep what the checkpoints say.
    log_dir.close()
    assert read_offsets(disk, f"/data/{RECOVERY_POINT_CHECKPOINT}") == {
        ("t", 0): 0,
        ("t", 1): 2,
        ("t", 2): 4,
    }


def test_a_directory_that_was_not_closed_is_not_clean() -> None:
    disk = new_disk()
    log_dir = start(disk)
    fill(log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS), 3)
    disk.locked.clear()  # the process died
    log_dir.logs.opened["t", 0].fail(DiskError("/data", "killed"))
    log_dir = start(disk)
    assert not log_dir.is_clean
    assert log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS).log_end_offset == 3


def test_an_open_log_directory_cannot_be_opened_again() -> None:
    disk = new_disk()
    log_dir = start(disk)
    with pytest.raises(LogDirLocked):
        start(disk)
    log_dir.close()
    start(disk).close()


@pytest.mark.parametrize(
    ("expected", "reason"),
    [({"node_id": 2}, "node 1"), ({"cluster_id": "another"}, "cluster cluster")],
)
def test_another_brokers_directory_is_refused(expected: dict[str, object], reason: str) -> None:
    disk = new_disk()
    start(disk).close()
    before = disk.list_dir("/data")
    with pytest.raises(ForeignLogDir, match=reason):
        start(disk, **expected)
    assert disk.list_dir("/data") == before
    assert start(disk, node_id=1, cluster_id="cluster").is_clean


def test_a_new_directory_with_a_foreign_subdirectory_is_refused_and_left_unchanged() -> None:
    disk = new_disk()
    disk.make_dir("/data/photos")
    with pytest.raises(ForeignLogDir, match="photos"):
        start(disk)
    assert disk.list_dir("/data") == ["photos"]


def test_a_file_that_a_start_script_wrote_into_a_new_directory_is_kept() -> None:
    disk = new_disk()
    disk.write_file_atomic("/data/clusterID", b"id")
    start(disk).close()
    start(disk).close()
    assert disk.read_file("/data/clusterID") == b"id"


def test_an_unknown_subdirectory_in_a_log_directory_is_refused() -> None:
    disk = new_disk()
    start(disk).close()
    disk.make_dir("/data/holiday")
    with pytest.raises(ForeignLogDir, match="holiday"):
        start(disk)
    assert disk.exists(f"/data/{CLEAN_SHUTDOWN}")


def test_lost_and_found_and_leftovers_of_an_unfinished_format_are_ignored() -> None:
    disk = new_disk()
    disk.make_dir("/data/lost+found")
    disk.open(f"/data/{META_PROPERTIES}.tmp", create=True)
    start(disk).close()
    assert start(disk).logs.partitions() == []


def test_a_directory_id_assigned_to_an_old_log_directory_is_persisted() -> None:
    """Kafka 3.3 to 3.6 wrote no directory id."""
    disk = new_disk()
    log_dir = open_log_dir(disk, "/data", rng=Random(1), now_ms=NOW_MS)
    log_dir.format(META._replace(directory_id=None))
    log_dir.close()
    log_dir = start(disk)
    log_dir.assign_directory_id(ID)
    assert log_dir.meta == META
    log_dir.close()
    assert start(disk).meta == META


def test_a_damaged_meta_properties_is_an_error() -> None:
    disk = new_disk()
    disk.write_file_atomic(f"/data/{META_PROPERTIES}", b"version=1\n")
    with pytest.raises(CorruptFile):
        start(disk)
    assert not disk.locked


def test_a_deleted_partition_can_be_created_again() -> None:
    disk = new_disk()
    log_dir = start(disk)
    log = log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID)
    fill(log, 6)
    increment_log_start_offset(log, 5)
    flush(log)
    log_dir.checkpoints.write_offsets()
    log_dir.delete_log("t", 0, NOW_MS)
    assert log_dir.logs.partitions() == []
    log = log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=OTHER_ID)
    assert (log.log_start_offset, log.log_end_offset) == (0, 0)
    assert log.directory.topic_id == OTHER_ID
    # The old log's checkpoint entries must not apply to the new one after a crash.
    assert read_offsets(disk, f"/data/{RECOVERY_POINT_CHECKPOINT}") == {}
    assert read_offsets(disk, f"/data/{LOG_START_OFFSET_CHECKPOINT}") == {}
    for remove in log_dir.take_expired_deletions(NOW_MS + PAIRS.file_delete_delay_ms):
        remove()
    assert [name for name in disk.list_dir("/data") if name.startswith("t-")] == ["t-0"]


def test_a_pending_deletion_completes_after_a_restart() -> None:
    disk = new_disk()
    log_dir = start(disk)
    log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS)
    log_dir.delete_log("t", 0, NOW_MS)
    log_dir.close()
    log_dir = start(disk)
    assert log_dir.logs.partitions() == []
    assert log_dir.take_expired_deletions(NOW_MS + 59_999) == []
    for remove in log_dir.take_expired_deletions(NOW_MS + 60_000):
        remove()
    assert not any(name.endswith(file_names.DELETE_DIR) for name in disk.list_dir("/data"))


def test_a_partition_directory_with_another_topic_id_is_renamed_as_stray() -> None:
    disk = new_disk()
    log_dir = start(disk)
    fill(log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID), 3)
    log_dir.close()
    log_dir = start(disk)
    log = log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=OTHER_ID)
    assert (log.log_end_offset, log.directory.topic_id) == (0, OTHER_ID)
    (stray,) = (name for name in disk.list_dir("/data") if name.endswith(file_names.STRAY_DIR))
    assert disk.size(f"/data/{stray}/{file_names.file_name(0, file_names.LOG)}") > 0
    log_dir.close()
    assert start(disk).logs.partitions() == [("t", 0)]


def test_a_future_log_with_another_topic_id_is_deleted_and_started_again() -> None:
    disk = new_disk()
    log_dir = start(disk)
    fill(log_dir.open_future("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID), 3)
    log_dir.close()
    log_dir = start(disk)
    assert log_dir.futures.holds("t", 0)
    future = log_dir.open_future("t", 0, PAIRS, now_ms=NOW_MS, topic_id=OTHER_ID)
    assert (future.log_end_offset, future.directory.topic_id) == (0, OTHER_ID)
    for remove in log_dir.take_expired_deletions(NOW_MS):
        remove()
    left = [name for name in disk.list_dir("/data") if name.startswith("t-0")]
    assert [f"/data/{name}" for name in left] == [future.directory.path]


@pytest.mark.parametrize("is_clean", [True, False])
def test_corrupt_partition_metadata_is_an_error_only_after_a_clean_shutdown(
    is_clean: bool,
) -> None:
    disk = new_disk()
    log_dir = start(disk)
    append(log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID))
    log_dir.close()
    disk.write_file_atomic(f"/data/t-0/{PARTITION_METADATA}", b"version: 0")
    if not is_clean:
        disk.unlink(f"/data/{CLEAN_SHUTDOWN}")
    log_dir = start(disk)
    if is_clean:
        with pytest.raises(CorruptFile):
            log_dir.stored_topic_id("t", 0)
    else:
        assert log_dir.stored_topic_id("t", 0) is None
        log = log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID)
        assert (log.log_end_offset, log.directory.topic_id) == (1, ID)


def test_a_future_log_resumes_at_its_end_offset_after_a_restart() -> None:
    disk = new_disk()
    log_dir = start(disk)
    fill(log_dir.open_future("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID), 3)
    log_dir.close()
    log_dir = start(disk)
    future = log_dir.open_future("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID)
    assert (future.log_start_offset, future.log_end_offset) == (0, 3)
    assert log_dir.take_expired_deletions(NOW_MS + 10**9) == []


@pytest.mark.parametrize("is_open", [True, False])
def test_a_promoted_future_log_stays_promoted_after_a_power_loss(is_open: bool) -> None:
    disk = new_disk()
    log_dir = start(disk)
    fill(log_dir.open_future("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID), 3)
    log_dir.close()
    log_dir = start(disk)
    if is_open:
        log_dir.open_future("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID)
        log_dir.promote_future("t", 0)
    else:
        log_dir.promote_found_future("t", 0)
    assert log_dir.logs.holds("t", 0)
    assert not log_dir.futures.holds("t", 0)
    disk.power_loss(NoneOfIt())
    log_dir = start(disk)
    assert (log_dir.logs.partitions(), log_dir.futures.partitions()) == ([("t", 0)], [])
    assert log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID).log_end_offset == 3


class NoneOfIt(Random):
    """A random generator that makes a power loss drop everything unsynced."""

    def randint(self, a: int, b: int) -> int:
        return a


@pytest.mark.parametrize("epoch", [-1, 7])
def test_abandoning_a_clean_directory_restores_its_shutdown_marker(epoch: int) -> None:
    disk = new_disk()
    start(disk).close(broker_epoch=epoch)
    before = disk.read_file(f"/data/{CLEAN_SHUTDOWN}")
    log_dir = start(disk)
    assert not disk.exists(f"/data/{CLEAN_SHUTDOWN}")
    log_dir.abandon()
    assert disk.read_file(f"/data/{CLEAN_SHUTDOWN}") == before
    again = start(disk)
    assert (again.is_clean, again.closed_epoch) == (True, log_dir.closed_epoch)


def test_abandoning_an_unclean_directory_leaves_it_unclean() -> None:
    disk = new_disk()
    start(disk)
    disk.power_loss(Random(1))
    start(disk).abandon()
    assert not start(disk).is_clean


def test_an_empty_legacy_shutdown_marker_counts_as_clean_without_an_epoch() -> None:
    disk = new_disk()
    start(disk).close()
    disk.write_file_atomic(f"/data/{CLEAN_SHUTDOWN}", b"")
    log_dir = start(disk)
    assert (log_dir.is_clean, log_dir.closed_epoch) == (True, None)
    log_dir.abandon()
    assert start(disk).closed_epoch in (None, -1)


def test_all_logs_of_a_directory_that_has_failed_are_offline() -> None:
    disk = new_disk()
    log_dir = start(disk)
    logs = [log_dir.open_log("t", index, PAIRS, now_ms=NOW_MS) for index in range(2)]
    logs.append(log_dir.open_future("u", 0, PAIRS, now_ms=NOW_MS, topic_id=ID))
    log_dir.fail(DiskError("/data", "it burns"))
    assert (log_dir.logs.partitions(), log_dir.futures.partitions()) == ([], [])
    assert not disk.locked
    for log in logs:
        assert log.is_offline
        with pytest.raises(DiskError, match="it burns"):
            append(log)


def test_a_log_that_fails_to_close_prevents_the_clean_shutdown_marker() -> None:
    disk = new_disk()
    log_dir = start(disk)
    for index in range(2):
        append(log_dir.open_log("t", index, PAIRS, now_ms=NOW_MS))
    disk.fail_next("fsync", path_part="t-0/")
    with pytest.raises(DiskError):
        log_dir.close()
    assert not disk.exists(f"/data/{CLEAN_SHUTDOWN}")
    assert not disk.locked
    log_dir = start(disk)
    assert log_dir.open_log("t", 1, PAIRS, now_ms=NOW_MS).log_end_offset == 1


@pytest.mark.parametrize(
    ("name", "parsed"),
    [
        ("t-0", ("t", 0, "")),
        ("a-b.c_d-12", ("a-b.c_d", 12, "")),
        (f"t-0.{ID.hex()}-delete", ("t", 0, "-delete")),
        (f"a.b-3.{ID.hex()}-stray", ("a.b", 3, "-stray")),
        (f"a-delete-3.{ID.hex()}-future", ("a-delete", 3, "-future")),
        ("my-delete", None),
        ("topic", None),
        ("-1", None),
        ("t-", None),
        ("t-x", None),
    ],
)
def test_partition_directory_names_parse_into_topic_partition_and_suffix(
    name: str, parsed: tuple[str, int, str] | None
) -> None:
    assert file_names.parse_partition_dir(name) == parsed


def test_a_long_topic_name_is_shortened_in_a_delete_directory_name() -> None:
    name = file_names.marked_dir("x" * 249, 12345, ID, file_names.DELETE_DIR)
    assert len(name) == 255
    parsed = file_names.parse_partition_dir(name)
    assert parsed is not None
    assert parsed.partition == 12345


def test_a_log_directory_works_and_recovers_on_the_real_file_system(tmp_path: Path) -> None:
    disk = OsDisk()
    path = str(tmp_path / "data")
    log_dir = open_log_dir(disk, path, rng=Random(1), now_ms=NOW_MS)
    log_dir.format(META)
    log = log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID)
    for i in range(20):
        append(log, 2, timestamp=NOW_MS + i)
    found = log.read(5, 1000)
    with pytest.raises(LogDirLocked):
        open_log_dir(disk, path, rng=Random(1), now_ms=NOW_MS)
    log_dir.close()
    assert found.records is not None
    assert len(found.records.read()) == len(found.records) > 0
    log_dir = open_log_dir(disk, path, rng=Random(1), now_ms=NOW_MS, node_id=1)
    log = log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS)
    assert log.log_end_offset == 40
    before = base_offsets(log)
    truncate_to(log, 13, NOW_MS)  # within the batch of 12 and 13
    append(log, 2)
    assert log.log_end_offset == 14
    log_dir.close()
    os.unlink(f"{path}/{CLEAN_SHUTDOWN}")
    log_dir = open_log_dir(disk, path, rng=Random(1), now_ms=NOW_MS)
    log = log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS)
    assert log.log_end_offset == 14
    assert len(base_offsets(log)) < len(before)
    log_dir.close()


def test_an_unreadable_directory_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(b"")
    with pytest.raises(DiskError, match="not a directory"):
        open_log_dir(OsDisk(), f"{tmp_path}/file", rng=Random(1), now_ms=NOW_MS)
    with pytest.raises(DiskError, match=re.escape(f"{tmp_path / 'file'} is not a directory")):
        open_log_dir(OsDisk(), f"{tmp_path}/file/below", rng=Random(1), now_ms=NOW_MS)


def test_a_directory_whose_parent_cannot_be_synced_is_formatted_with_a_warning(caplog):
    disk = new_disk()
    disk.fail_next("fsync_dir", errno.EACCES)
    assert start(disk).meta == META
    assert "cannot sync the parent of /data" in caplog.text


def test_a_formatted_directory_with_new_parents_survives_a_power_loss():
    disk = new_disk()
    open_log_dir(disk, "/a/b/data", rng=Random(1), now_ms=NOW_MS).format(META)
    lose_all_unsynced(disk)
    assert open_log_dir(disk, "/a/b/data", rng=Random(1), now_ms=NOW_MS).meta == META


@pytest.mark.parametrize("topic", ["../t", "..\\t", "t\0", "C:t"])
def test_a_topic_that_is_a_path_gets_no_directory(topic: str) -> None:
    log_dir = start(new_disk())
    for open_one in (log_dir.open_log, log_dir.open_future):
        with pytest.raises(ValueError, match="not a plain file name"):
            open_one(topic, 0, PAIRS, now_ms=NOW_MS, topic_id=ID)


def test_a_checkpoint_with_a_path_for_a_topic_is_ignored_with_a_warning(caplog) -> None:
    disk = new_disk()
    log_dir = start(disk)
    log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=ID)
    log_dir.close()
    disk.write_file_atomic(f"/data/{RECOVERY_POINT_CHECKPOINT}", b"0\n2\n../a 0 0\n../A 0 0\n")
    named = {key for each in start(disk).checkpoints.partitions() for key in each}
    assert named <= {("t", 0)}
    assert "malformed line in a checkpoint: '../a 0 0'" in caplog.text
