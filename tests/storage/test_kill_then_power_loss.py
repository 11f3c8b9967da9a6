"""A killed process leaves names that are visible but not durable. Its successor must sync them."""

from random import Random

import pytest

from kbroker.storage.flush import flush
from kbroker.storage.truncation import truncate_to
from tests.sim.disk import SimDisk
from tests.storage.kills import kill_at_each_call, lose_all_unsynced
from tests.storage.log_dirs import ID, OTHER_ID, PAIRS, start
from tests.storage.logs import NOW_MS, append


def open_partition(log_dir, topic_id=OTHER_ID):
    return log_dir.open_log("t", 0, PAIRS, now_ms=NOW_MS, topic_id=topic_id)


def write_synced(disk):
    log = open_partition(start(disk))
    append(log)
    flush(log)
    return log.log_end_offset


def recreate_topic(disk):
    log_dir = start(disk)
    log = open_partition(log_dir, ID)
    append(log)
    flush(log)
    log_dir.delete_log("t", 0, NOW_MS)
    open_partition(log_dir)


@pytest.mark.parametrize("killed_work", [write_synced, recreate_topic])
def test_a_record_that_is_synced_after_a_kill_survives_a_power_loss(killed_work):
    for disk in kill_at_each_call(lambda: SimDisk(Random(1)), killed_work):
        end_offset = write_synced(disk)
        lose_all_unsynced(disk)
        assert open_partition(start(disk)).log_end_offset == end_offset


def test_a_checkpoint_that_is_read_after_a_kill_is_not_replaced_by_an_older_one():
    def create():
        disk = SimDisk(Random(1))
        log_dir = start(disk)
        append(open_partition(log_dir))
        log_dir.close()
        return disk

    def truncate(disk):
        log_dir = start(disk)
        truncate_to(open_partition(log_dir), 0, NOW_MS)
        log_dir.checkpoints.write_offsets()

    for disk in kill_at_each_call(create, truncate):
        seen = start(disk).checkpoints.recovery_point(("t", 0))
        lose_all_unsynced(disk)
        assert start(disk).checkpoints.recovery_point(("t", 0)) == seen
