"""Files are renamed, replaced and removed while they are read, also under Windows' rules."""

import errno
import os
import threading
from dataclasses import replace
from random import Random

import pytest

from kbroker.storage.disk.interface import FileRange
from kbroker.storage.disk.os_disk import OsDisk, PlainDisk
from kbroker.storage.disk.windows_open_files import OpenFiles, Reopening
from kbroker.storage.errors import DiskError, DiskFull, FileHeld, LogDirLocked
from kbroker.storage.log.retention import delete_old_segments
from kbroker.system.files.errors import HELD_S_MAX
from tests.sim.simulator.disk import PosixDisk, PowerLoss, WindowsDisk
from tests.sim.simulator.windows_rules import WindowsRules
from tests.storage.compacting import COMPACT, clean
from tests.storage.log_dirs import ID, PAIRS, start
from tests.storage.logs import NOW_MS, SMALL, append, check_whole, fill, open_at


class LayeredDisk(Reopening, PlainDisk):
    """The real disk with the layer, which only Windows needs."""

    open_files = OpenFiles()


class BareDisk(WindowsRules, PosixDisk):
    """Windows' rules without the layer."""


def windows_disk(scanned=0.0):
    disk = WindowsDisk(Random(1))
    disk.scanned = scanned
    disk.make_dir("/data")
    return disk


def written(disk, path, content):
    file = disk.open(path, create=True)
    file.append(content)
    return file


@pytest.fixture(params=["os", "layered os", "posix", "windows"])
def place(request, tmp_path):
    """Provide a disk and a log directory with the empty directory `t-0`."""
    simulated = {"posix": PosixDisk(Random(1)), "windows": windows_disk(scanned=0.2)}
    if request.param in simulated:
        disk, root = simulated[request.param], "/data"
    else:
        disk, root = (OsDisk if request.param == "os" else LayeredDisk)(), str(tmp_path)
    disk.make_dir(f"{root}/t-0")
    return disk, root


@pytest.mark.parametrize(
    "call",
    [
        lambda disk: disk.rename("/d/open", "/d/new"),
        lambda disk: disk.rename("/d/closed", "/d/open"),
        lambda disk: disk.rename("/d", "/e"),
        lambda disk: disk.unlink("/d/open"),
        lambda disk: disk.remove_tree("/d"),
    ],
    ids=["rename", "replace", "rename its directory", "unlink", "remove its directory"],
)
def test_the_simulated_windows_refuses_to_move_a_file_until_it_is_closed(call):
    disk = BareDisk(Random(1))
    disk.scanned = 0
    disk.make_dir("/d")
    disk.open("/d/closed", create=True)
    file = disk.open("/d/open", create=True)
    with pytest.raises(FileHeld):
        call(disk)
    file.close()
    call(disk)


def test_an_open_file_follows_its_renames_and_those_of_its_directory(place):
    disk, root = place
    file = written(disk, f"{root}/t-0/a", b"one")
    file.reserve(100)
    disk.rename(f"{root}/t-0/a", f"{root}/t-0/b")
    disk.rename(f"{root}/t-0", f"{root}/u-0")
    disk.make_dir(f"{root}/t-0")
    other = written(disk, f"{root}/t-0/a", b"another")
    assert file.append(b"two") == 3
    file.fsync()
    assert disk.read_file(f"{root}/u-0/b").rstrip(b"\0") == b"onetwo"
    assert other.read_at(0, 10) == b"another"


@pytest.mark.parametrize("name", ["a", "a.deleted"])
def test_the_reader_of_a_replaced_file_keeps_the_old_content(place, name):
    disk, root = place
    path = f"{root}/t-0/{name}"
    old, new = written(disk, path, b"old"), written(disk, f"{root}/t-0/new", b"new")
    disk.rename(f"{root}/t-0/new", path)
    assert (old.read_at(0, 9), new.read_at(0, 9), disk.read_file(path)) == (b"old", b"new", b"new")
    assert disk.list_dir(f"{root}/t-0") == [name]


def test_a_removed_file_and_directory_stay_readable_and_their_names_are_free(place):
    disk, root = place
    first = written(disk, f"{root}/t-0/a", b"first")
    disk.unlink(f"{root}/t-0/a")
    second = written(disk, f"{root}/t-0/a", b"second")
    disk.remove_tree(f"{root}/t-0")
    assert disk.list_dir(root) == []
    disk.make_dir(f"{root}/t-0")
    disk.write_file_atomic(f"{root}/t-0/a", b"third")
    assert (first.read_at(0, 9), second.read_at(0, 9)) == (b"first", b"second")
    del first, second
    for _ in range(20):  # the scanner may be in the way
        disk.write_file_atomic(f"{root}/checkpoint", b"")
        getattr(disk, "waited", float)(1.0)
    names = getattr(disk, "names", os.listdir)
    assert (sorted(names(root)), names(f"{root}/t-0")) == (["checkpoint", "t-0"], ["a"])
    assert disk.read_file(f"{root}/t-0/a") == b"third"


def test_a_rename_that_fails_leaves_both_files_open_under_their_names():
    disk = windows_disk()
    old, new = written(disk, "/data/a", b"old"), written(disk, "/data/b", b"new")
    disk.fail_next("rename", errno.ENOSPC)
    with pytest.raises(DiskFull):
        disk.rename("/data/b", "/data/a")
    with pytest.raises(FileNotFoundError):
        disk.rename("/data/none", "/data/a")
    old.append(b"er")
    new.append(b"er")
    assert [disk.read_file(f"/data/{name}") for name in disk.names("/data")] == [b"older", b"newer"]


@pytest.mark.parametrize("spelling", ["/data/", "/data//"])
def test_a_file_is_known_under_any_number_of_separators(spelling):
    disk = windows_disk()
    file = written(disk, f"{spelling}/a", b"one")
    disk.unlink("/data/a")
    assert file.read_at(0, 3) == b"one"


def test_a_power_loss_during_a_replacement_leaves_the_old_or_the_new_content():
    found = set()
    for calls in range(1, 12):
        for seed in range(10):
            disk = windows_disk()
            disk.fsync_dir("/")
            disk.write_file_atomic("/data/a", b"old")
            reader = disk.open("/data/a")
            disk.crash_at = disk.calls + calls
            try:
                disk.write_file_atomic("/data/a", b"new")
            except PowerLoss:
                disk.power_loss(Random(seed))
            found.add(disk.read_file("/data/a"))
            del reader
    assert found == {b"old", b"new"}


def test_a_short_hold_by_a_scanner_is_waited_out_and_a_long_one_is_reported():
    disk = windows_disk()
    disk.write_file_atomic("/data/a", b"")
    disk.hold("/data/a", HELD_S_MAX - 0.1)
    disk.rename("/data", "/moved")
    disk.hold("/moved/a", HELD_S_MAX + 0.2)
    with pytest.raises(DiskError, match=r"^/moved/a: .* for 2 s\. .* virus scans"):
        disk.unlink("/moved/a")
    assert disk.names("/moved") == ["a"]


def test_the_late_lock_of_a_killed_broker_is_waited_out_and_that_of_a_running_one_is_reported():
    disk = windows_disk()
    disk.lock("/data")
    disk.process_ended()
    with pytest.raises(LogDirLocked):
        disk.below.lock("/data")
    disk.lock("/data")
    with pytest.raises(LogDirLocked):
        disk.lock("/data")


def renamed_and_held(disk, seconds):
    """Return an open file, which a scanner has taken while it was closed for a rename."""
    file = written(disk, "/data/a", b"abc")
    disk.rename("/data/a", "/data/b")
    disk.hold("/data/b", seconds)
    return file


def test_a_held_file_counts_as_not_cached_so_that_a_thread_waits_for_it():
    disk, waits = windows_disk(), []
    file = renamed_and_held(disk, 1)
    disk.sleep = lambda seconds: (waits.append(seconds), disk.waited(seconds))
    file.prefetch(0, 3)
    assert (file.is_resident(0, 3), file.read_resident(0, 3), waits) == (False, None, [])
    file.warm(0, 3)
    assert (file.is_resident(0, 3), file.read_resident(0, 3)) == (True, b"abc")


@pytest.mark.parametrize(
    "use",
    [
        lambda file: file.read_at(0, 3),
        lambda file: file.warm(0, 3),
        lambda file: file.append(b"d"),
        lambda file: file.truncate(1),
        lambda file: file.fsync(),
    ],
    ids=["read_at", "warm", "append", "truncate", "fsync"],
)
def test_a_call_that_waits_for_a_held_file_keeps_no_lock_that_the_event_loop_needs(use):
    disk, were_locked = windows_disk(), set()
    file = renamed_and_held(disk, 1)

    def sleep(seconds):
        were_locked.add(file.lock.locked() or disk.open_files.lock.locked())
        disk.waited(seconds)

    disk.sleep = sleep
    use(file)
    assert were_locked == {False}


def test_a_removed_file_that_a_scanner_holds_after_its_last_reader_is_deleted_later():
    disk = windows_disk()
    reader = written(disk, "/data/a", b"old")
    disk.unlink("/data/a")
    (aside,) = disk.names("/data")
    reader.close()
    disk.hold(f"/data/{aside}", 1)
    disk.unlink("/data/other")
    assert (disk.names("/data"), disk.list_dir("/data")) == ([aside], [])
    disk.waited(1)
    disk.unlink("/data/other")
    assert disk.names("/data") == []


def test_threads_read_and_sync_a_file_while_it_is_renamed_and_appended_to(tmp_path):
    disk, paths = LayeredDisk(), [f"{tmp_path}/a", f"{tmp_path}/b"]
    disk.make_dir(paths[0])
    file = written(disk, f"{paths[0]}/f", bytes(range(256)))
    is_over, outcomes = threading.Event(), []

    def read(at):
        while file.read_at(at, 1) == bytes([at]):
            file.fsync()
            if is_over.is_set():
                return outcomes.append(at)
        return None

    threads = [threading.Thread(target=read, args=[at]) for at in (3, 200)]
    for thread in threads:
        thread.start()
    try:
        for _ in range(20):
            disk.rename(*paths)
            paths.reverse()
            file.append(b"x")
    finally:
        is_over.set()
        for thread in threads:
            thread.join()
    assert sorted(outcomes) == [3, 200]
    assert disk.read_file(f"{paths[0]}/f") == bytes(range(256)) + b"x" * 20


def ranges_of(log):
    """Return what fetches of each segment would hold, and their bytes."""
    ranges = [FileRange(segment.file, 0, segment.size) for segment in log.segments]
    return ranges, [each.read() for each in ranges]


def remove_what_is_due(log_dir):
    for remove in log_dir.take_expired_deletions(2 * NOW_MS):
        remove()


def by_retention(disk, log_dir, log):
    delete_old_segments(log, NOW_MS)
    assert log.log_start_offset > 0


def by_compaction(disk, log_dir, log):
    assert clean(disk, log, NOW_MS) is not None


def by_deletion(disk, log_dir, log):
    log_dir.delete_log("t", 0, NOW_MS)


REMOVALS = pytest.mark.parametrize(
    ("config", "remove"),
    [
        (replace(PAIRS, retention_bytes=1), by_retention),
        (replace(COMPACT, segment_bytes=PAIRS.segment_bytes), by_compaction),
        (PAIRS, by_deletion),
    ],
    ids=["retention", "compaction", "deletion"],
)


@REMOVALS
def test_fetches_outlast_their_segments_and_a_start_removes_what_a_kill_leaves(config, remove):
    disk = windows_disk(scanned=0.2)
    log_dir = start(disk)
    log = log_dir.open_log("t", 0, config, now_ms=NOW_MS, topic_id=ID)
    fill(log, 8)
    ranges, contents = ranges_of(log)
    remove(disk, log_dir, log)
    remove_what_is_due(log_dir)
    assert [each.read() for each in ranges] == contents
    assert disk.refusals["scanner"]
    assert not disk.refusals["open"]

    def put_aside():
        below = disk.names("/data/t-0") if disk.exists("/data/t-0") else []
        return [name for name in disk.names("/data") + below if name.startswith("kbroker-open")]

    assert put_aside()
    disk.process_ended()
    log_dir = start(disk)
    log_dir.open_log("t", 0, config, now_ms=NOW_MS, topic_id=ID)
    remove_what_is_due(log_dir)
    assert not put_aside()


def test_an_abandoned_directory_is_removed_at_once_although_its_files_are_still_referred_to():
    disk = windows_disk()
    for name in ("gone", "gone/t-0", "kept"):
        disk.make_dir(f"/data/{name}")
    gone, kept = (written(disk, f"/data/{name}/log", b"a") for name in ("gone/t-0", "kept"))

    disk.abandon("/data/gone")
    disk.remove_tree("/data/gone")

    assert disk.names("/data") == ["kept"]
    assert kept.read_at(0, 1) == b"a"
    with pytest.raises(DiskError, match="the file is closed"):
        gone.read_at(0, 1)


def test_an_index_entry_that_cannot_be_written_takes_the_log_offline_and_doubles_nothing():
    disk, config = windows_disk(), replace(SMALL, index_interval_bytes=1)
    log = open_at(disk, config)
    for sequence in range(2):
        append(log, producer_id=7, sequence=sequence)
    disk.fail_next("write_at", errno.ENOSPC)
    with pytest.raises(DiskError):
        append(log, producer_id=7, sequence=2)
    assert log.is_offline
    disk.process_ended()
    log = open_at(disk, config)
    append(log, producer_id=7, sequence=2)
    check_whole(log, 3)
