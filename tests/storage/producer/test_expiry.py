"""A producer expires a day after its last write, however old the timestamps of its records are."""

import pytest

from kbroker.storage.log.lifecycle import close, release_descriptors
from kbroker.storage.log.truncation import truncate_to
from kbroker.storage.producer.snapshot import ENTRY, SnapshotEntry
from tests.storage.compacting import HOUR_MS
from tests.storage.logs import NOW_MS, SMALL, append, batch_of, new_disk, open_at, replicate

PRODUCER = 7
OLD_MS = NOW_MS - 48 * HOUR_MS


def write(log, sequence, timestamp=OLD_MS):
    return append(log, producer_id=PRODUCER, sequence=sequence, timestamp=timestamp)


def keeps_running(disk, log):
    return log


def stops(disk, log):
    close(log)
    return open_at(disk, now_ms=disk.now_ms, clean=True, recovery_point=log.log_end_offset)


def crashes(disk, log):
    release_descriptors(log)
    return open_at(disk, now_ms=disk.now_ms, recovery_point=0)


def is_written_to_and_stops(disk, log):
    append(log, now_ms=disk.now_ms)
    return stops(disk, log)


def rolls_and_truncates(disk, log):
    log.roll(disk.now_ms)
    appended = append(log, now_ms=disk.now_ms)
    truncate_to(log, appended.first_offset, disk.now_ms)
    return log


@pytest.mark.parametrize("is_follower", [False, True])
@pytest.mark.parametrize("count", [1, 5])
@pytest.mark.parametrize(
    "each_hour", [keeps_running, stops, crashes, is_written_to_and_stops, rolls_and_truncates]
)
def test_a_retry_with_an_old_timestamp_is_recognized_for_a_day_and_no_longer(
    each_hour, count, is_follower
):
    disk = new_disk()
    log = open_at(disk)
    for each in range(count):
        if is_follower:
            fields = {"sequence": each, "base_offset": each, "leader_epoch": 0}
            replicate(log, batch_of(timestamp=OLD_MS, producer_id=PRODUCER, **fields))
        else:
            write(log, each)

    for hours in range(1, 25):
        retries = [write(log, each) for each in range(count)]
        assert [each.first_offset for each in retries] == list(range(count))
        entry = log.producers.producers[PRODUCER]
        assert (entry.last_timestamp, len(entry.batches)) == (OLD_MS, count)  # as Kafka shows it
        disk.now_ms = NOW_MS + hours * HOUR_MS
        log = each_hour(disk, log)
        assert log.producers is not None  # only loaded producers expire
        log.remove_expired_producers(disk.now_ms)

    assert not log.producers.producers


def rows_after(*timestamps):
    log = open_at(new_disk(), SMALL)
    for sequence, timestamp in enumerate(timestamps):
        write(log, sequence, timestamp)
    rows = map(SnapshotEntry._make, ENTRY.iter_unpack(b"".join(log.producers.encoded_entries())))
    return [(row.last_sequence, row.timestamp) for row in rows]


def test_a_snapshot_has_the_time_of_a_write_only_if_its_timestamp_is_old():
    """Kafka keeps the last row that has not expired, which must be that of the last batch."""
    assert rows_after(OLD_MS, NOW_MS - 5000) == [(0, OLD_MS), (1, NOW_MS - 5000)]
    assert rows_after(NOW_MS, OLD_MS) == [(1, NOW_MS), (0, OLD_MS), (1, OLD_MS)]
