from dataclasses import replace
from random import Random

import pytest

from kbroker.storage.errors import (
    DiskError,
)
from kbroker.storage.log.flush import flush
from kbroker.storage.log.lifecycle import close, delete, release_descriptors
from tests.storage.logs import (
    DIRECTORY,
    NOW_MS,
    SMALL,
    append,
    batch_of,
    check_whole,
    fill,
    new_disk,
    offsets,
    open_at,
)

ONE = len(batch_of())


def test_a_log_reopens_its_files_after_releasing_its_descriptors() -> None:
    disk = new_disk()
    config = replace(SMALL, segment_bytes=3 * ONE + 10, index_interval_bytes=1)
    log = open_at(disk, config)
    for i in range(20):
        append(log, producer_id=7, sequence=i)
        assert release_descriptors(log)
        assert not release_descriptors(log)
    check_whole(log, 20)
    close(log)
    check_whole(open_at(disk, config, clean=True, recovery_point=20), 20)


def test_a_deleted_log_is_renamed_and_removed_after_the_delete_delay() -> None:
    disk = new_disk()
    log = open_at(disk)
    fill(log, 3)
    found = log.read(0, 1000)
    delete(log, NOW_MS, bytes(range(16)))
    aside = f"/data/t-0.{bytes(range(16)).hex()}-delete"
    assert disk.is_dir(aside)
    assert not disk.exists(DIRECTORY)
    for use in (append, lambda log: log.read(0, 1000), flush):
        with pytest.raises(DiskError, match="t-0 was deleted"):
            use(log)
    assert log.directory.deletions.take_expired(NOW_MS + SMALL.file_delete_delay_ms - 1) == []
    for deletion in log.directory.deletions.take_expired(NOW_MS + SMALL.file_delete_delay_ms):
        deletion.run(disk)
    assert not disk.exists(aside)
    assert offsets(found) == [0, 1, 2]


@pytest.mark.parametrize("chance", range(6))
def test_a_clean_stop_syncs_the_topic_id_that_a_killed_process_wrote(chance):
    disk = new_disk()
    topic_id = bytes(range(16))
    open_at(disk).directory.assign_topic_id(topic_id)
    disk.fsync_dir("/data")

    close(open_at(disk, recovery_point=0))
    disk.power_loss(Random(chance))

    assert open_at(disk, clean=True, recovery_point=0).directory.topic_id == topic_id
