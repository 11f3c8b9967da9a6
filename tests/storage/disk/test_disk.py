import errno
import gc
import os
import sys
from functools import partial
from random import Random
from typing import TYPE_CHECKING

import pytest

from kbroker.common import descriptors
from kbroker.storage.disk.interface import FileRange
from kbroker.storage.disk.os_disk import OsDisk, OsFile, PlainDisk
from kbroker.storage.errors import DiskError, DiskFull, LogDirLocked, OutOfDescriptors
from kbroker.system import files
from tests.kit.open_files import open_descriptors
from tests.sim.simulator.disk import SimDisk

if sys.platform != "win32":
    import fcntl

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from kbroker.storage.disk.interface import Disk, File

INVALID = "a|b" if sys.platform == "win32" else "file/f"  # the latter is only missing on Windows
watches_posix_calls = pytest.mark.skipif(sys.platform == "win32", reason="it patches POSIX calls")


@pytest.fixture(params=["os", "sim"])
def place(request: pytest.FixtureRequest, tmp_path: Path) -> tuple[Disk, str]:
    """Provide the real and the simulated disk in turn, each with an empty directory."""
    if request.param == "os":
        return OsDisk(), str(tmp_path)
    disk = SimDisk(Random(0))
    disk.make_dir("/d")
    return disk, "/d"


def test_appends_are_read_back_where_they_were_put(place: tuple[Disk, str]) -> None:
    disk, directory = place
    file = disk.open(f"{directory}/f", create=True)
    assert file.append(b"abc") == 0
    assert file.append(memoryview(b"defg")) == 3
    assert file.size == 7
    assert file.read_at(2, 3) == b"cde"
    assert file.read_at(5, 100) == b"fg"
    assert disk.read_file(f"{directory}/f") == b"abcdefg"
    assert disk.size(f"{directory}/f") == 7
    reopened = disk.open(f"{directory}/f")
    assert reopened.append(b"h") == 7


def test_truncate_shrinks_a_file_or_extends_it_with_zeros(place: tuple[Disk, str]) -> None:
    disk, directory = place
    file = disk.open(f"{directory}/f", create=True)
    file.append(b"abcdef")
    file.truncate(2)
    file.append(b"x")
    assert disk.read_file(f"{directory}/f") == b"abx"
    file.truncate(5)
    assert disk.read_file(f"{directory}/f") == b"abx\0\0"


def test_appends_follow_the_written_bytes_in_a_preallocated_file(
    place: tuple[Disk, str],
) -> None:
    disk, directory = place
    file = disk.open(f"{directory}/f", create=True)
    file.reserve(100)
    file.append(b"ab")
    assert disk.size(f"{directory}/f") == 100
    assert file.read_at(0, 2) == b"ab"


def test_a_mapping_has_its_files_content_and_writes_to_the_file(place: tuple[Disk, str]) -> None:
    disk, directory = place
    file = disk.open(f"{directory}/f", create=True)
    file.append(b"xy")
    view = disk.map(file.path, 8192)
    view[5000:5003] = b"abc"
    assert file.read_at(5000, 3) == b"abc"
    assert (bytes(view)[:2], bytes(view)[5000:5003]) == (b"xy", b"abc")
    view.release()
    disk.map(file.path, 1).release()
    assert disk.read_file(file.path) == b"x"


@watches_posix_calls
def test_an_atomic_write_syncs_the_file_and_then_its_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    done: list[tuple[str, int]] = []

    def watched(name: str) -> Callable[[int], None]:
        return lambda fd: done.append((name, os.fstat(fd).st_ino))

    monkeypatch.setattr(os, "fsync", watched("fsync"))
    monkeypatch.setattr(os, "fdatasync", watched("sync"), raising=False)
    monkeypatch.delattr(fcntl, "F_FULLFSYNC", raising=False)
    path = tmp_path / "f"
    OsDisk().write_file_atomic(str(path), b"x")
    assert done == [("sync", path.stat().st_ino), ("fsync", tmp_path.stat().st_ino)]


@watches_posix_calls
@pytest.mark.parametrize(
    ("failure", "calls"),
    [
        (0, ["fsync", "full"] * 2),
        (errno.ENOTSUP, ["fsync", "full"] * 2),
        (errno.EIO, ["fsync", "full", "failed"]),
    ],
)
def test_macos_follows_fsync_with_fullfsync_which_may_be_unsupported(
    tmp_path, monkeypatch, failure, calls
):
    done = []

    def full_sync(fd, command):
        assert command == fcntl.F_FULLFSYNC
        done.append("full")
        if failure:
            raise OSError(failure, os.strerror(failure))

    monkeypatch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", full_sync)
    monkeypatch.delattr(os, "fdatasync", raising=False)
    monkeypatch.setattr(os, "fsync", lambda fd: done.append("fsync"))
    try:
        OsDisk().write_file_atomic(str(tmp_path / "f"), b"x")
    except DiskError:
        done.append("failed")
    assert done == calls


@pytest.mark.skipif(sys.platform == "win32", reason="there is no limit to lower")
@pytest.mark.parametrize("size", [3, 8, 4096])
def test_a_failed_mmap_leaves_the_file_size_unchanged(tmp_path: Path, size: int) -> None:
    """A mapping takes a descriptor of its own, and there may be none left."""
    import resource

    disk, path = OsDisk(), str(tmp_path / "f")
    disk.write_file_atomic(path, b"abcdefgh")
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    gc.collect()  # a later collection could free a second descriptor
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors.in_use() + 1, before[1]))
    try:
        with pytest.raises(OutOfDescriptors):
            disk.map(path, size)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)
    assert disk.size(path) == 8
    with disk.map(path, 8) as view:
        assert bytes(view[:3]) == b"abc"


def test_the_disk_reads_and_sets_a_files_modification_time_in_milliseconds(tmp_path: Path) -> None:
    path = tmp_path / "f"
    path.write_bytes(b"x")
    os.utime(path, ns=(0, 1_700_000_000_123_999_900))
    assert OsDisk().modified_ms(str(path)) == 1_700_000_000_123
    OsDisk().set_modified_ms(str(path), 1_600_000_000_456)
    assert OsDisk().modified_ms(str(path)) == 1_600_000_000_456


def test_missing_files_raise_file_not_found_except_on_removal(place: tuple[Disk, str]) -> None:
    disk, directory = place
    for call in (disk.open, disk.read_file, disk.size, disk.list_dir, disk.fsync_dir):
        with pytest.raises(FileNotFoundError):
            call(f"{directory}/none")
    with pytest.raises(FileNotFoundError):
        disk.rename(f"{directory}/none", f"{directory}/other")
    disk.unlink(f"{directory}/none")
    disk.remove_tree(f"{directory}/none")
    assert not disk.exists(f"{directory}/none")


def test_an_atomic_write_replaces_the_whole_file(place: tuple[Disk, str]) -> None:
    disk, directory = place
    disk.write_file_atomic(f"{directory}/f", b"a longer one")
    disk.write_file_atomic(f"{directory}/f", b"short", sync=False)
    assert disk.read_file(f"{directory}/f") == b"short"
    assert disk.list_dir(directory) == ["f"]


def test_remove_tree_deletes_nested_files_and_directories(place: tuple[Disk, str]) -> None:
    disk, directory = place
    disk.make_dir(f"{directory}/a/b")
    disk.make_dir(f"{directory}/a/b")
    disk.open(f"{directory}/a/b/f", create=True)
    disk.open(f"{directory}/a/g", create=True)
    disk.remove_tree(f"{directory}/a")
    assert disk.list_dir(directory) == []


def test_a_file_range_stays_readable_after_its_file_is_unlinked(place: tuple[Disk, str]) -> None:
    disk, directory = place
    file = disk.open(f"{directory}/f", create=True)
    file.append(b"abcdef")
    found = FileRange(file, 2, 3)
    del file
    disk.unlink(f"{directory}/f")
    assert len(found) == 3
    assert found.read() == b"cde"


def test_a_locked_directory_cannot_be_locked_again_until_it_is_released(
    place: tuple[Disk, str],
) -> None:
    disk, directory = place
    lock = disk.lock(directory)
    with pytest.raises(LogDirLocked):
        disk.lock(directory)
    lock.release()
    lock.release()
    disk.lock(directory).release()


def test_a_file_descriptor_is_closed_when_its_last_reference_is_dropped(tmp_path: Path) -> None:
    file = PlainDisk().open(str(tmp_path / "f"), create=True)
    fd = file.fileno()
    found = FileRange(file, 0, 0)
    del file
    os.fstat(fd)
    del found
    with pytest.raises(OSError, match=r"Bad file descriptor|[Ii]nvalid"):
        os.fstat(fd)


def test_freshly_written_data_is_read_from_the_page_cache(tmp_path: Path) -> None:
    file = OsDisk().open(str(tmp_path / "f"), create=True)
    file.append(bytes(300_000))
    file.warm(10, 299_000)
    file.warm(0, 300_000 + 1)  # past the end of the file
    assert file.is_resident(10, 299_000)
    assert file.read_resident(299_990, 10) == file.read_at(299_990, 10)
    assert file.read_resident(299_990, 11) is None  # all of the range or nothing


def test_os_errors_are_reported_with_path_and_reason(tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(b"")
    disk = OsDisk()
    with pytest.raises(DiskError, match=r"file/f: (Not a directory|.*[Pp]ath)"):
        disk.open(f"{tmp_path}/file/f", create=True)
    with pytest.raises(DiskError, match=r"Is a directory|Access (is )?denied"):
        disk.open(str(tmp_path))


@pytest.mark.parametrize(
    "call",
    [
        OsDisk().open,
        partial(OsDisk().map, size=10),
        OsDisk().read_file,
        partial(OsDisk().write_file_atomic, content=b"x"),
        OsDisk().size,
        OsDisk().modified_ms,
        partial(OsDisk().set_modified_ms, modified_ms=0),
        OsDisk().list_dir,
        OsDisk().make_dir,
        lambda path: OsDisk().rename(path, f"{path}2"),
        OsDisk().unlink,
        OsDisk().remove_tree,
        OsDisk().fsync_dir,
        OsDisk().lock,
        OsDisk().space,
    ],
)
def test_every_operation_on_an_invalid_path_raises_a_disk_error(
    tmp_path: Path, call: Callable[[str], object]
) -> None:
    (tmp_path / "file").write_bytes(b"")
    with pytest.raises(DiskError):
        call(f"{tmp_path}/{INVALID}")


@pytest.mark.parametrize(
    "call",
    [
        lambda file: file.append(b"x"),
        lambda file: file.read_at(0, 1),
        lambda file: file.write_at(0, b"x"),
        lambda file: file.truncate(0),
        lambda file: file.reserve(10),
        lambda file: file.fsync(),
        lambda file: file.warm(0, 1),
    ],
    ids=["append", "read_at", "write_at", "truncate", "reserve", "fsync", "warm"],
)
def test_every_operation_on_an_unusable_descriptor_raises_a_disk_error(
    monkeypatch: pytest.MonkeyPatch, call: Callable[[File], object]
) -> None:
    file = OsFile("/data/f", -1, 3)
    monkeypatch.setattr(file, "_fd", (1 << 31) - 1)  # beyond any limit
    with pytest.raises(DiskError, match=r"^/data/f: "):
        call(file)


@watches_posix_calls
def test_locking_on_a_file_system_without_locks_raises_a_disk_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object) -> None:
        raise OSError(errno.ENOLCK, "No locks available")

    monkeypatch.setattr(fcntl, "fcntl", refuse)
    monkeypatch.setattr(fcntl, "flock", refuse)
    before = open_descriptors()
    with pytest.raises(DiskError, match=r"\.lock: the file system has no file locks"):
        OsDisk().lock(str(tmp_path))
    assert open_descriptors() <= before


@pytest.mark.parametrize(
    "writes",
    [
        [100, OSError(errno.ENOSPC, "No space left on device")],
        [0, 0],
        [OSError(errno.EIO, "Input/output error")],
    ],
    ids=["short, then full", "nothing written", "failed"],
)
def test_a_failed_append_leaves_the_file_as_it_was(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, writes: list[int | OSError]
) -> None:
    file = OsDisk().open(str(tmp_path / "f"), create=True)
    file.append(b"whole")
    real = files.write_at
    outcomes = iter(writes)

    def pwrite(fd: int, chunk: bytes, position: int) -> int:
        outcome = next(outcomes)
        if isinstance(outcome, OSError):
            raise outcome
        return real(fd, bytes(chunk)[:outcome], position)

    monkeypatch.setattr(files, "write_at", pwrite)
    with pytest.raises(DiskError):
        file.append(b"x" * 1000)
    assert file.size == 5
    assert (tmp_path / "f").read_bytes() == b"whole"


def test_a_short_write_is_continued_until_all_bytes_are_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = OsDisk().open(str(tmp_path / "f"), create=True)
    real = files.write_at
    monkeypatch.setattr(files, "write_at", lambda fd, chunk, at: real(fd, bytes(chunk)[:7], at))
    file.append(bytes(range(100)))
    assert (tmp_path / "f").read_bytes() == bytes(range(100))


# The simulated disk's fault model.


def test_a_simulated_power_loss_drops_tears_or_keeps_unsynced_writes() -> None:
    outcomes = set()
    for seed in range(200):
        disk = SimDisk(Random(seed))
        file = disk.open("/f", create=True)
        file.append(b"a" * 2000)
        file.fsync()
        disk.fsync_dir("/")
        file.append(b"b" * 2000)
        file.write_at(0, b"c" * 512)
        disk.power_loss(Random(seed))
        content = disk.read_file("/f")
        assert content[512:2000] == b"a" * 1488
        outcomes.add(content)
    assert b"a" * 2000 in outcomes
    assert b"c" * 512 + b"a" * 1488 + b"b" * 2000 in outcomes
    assert len(outcomes) > 20


def test_a_simulated_power_loss_undoes_unsynced_directory_changes_newest_first() -> None:
    outcomes = set()
    for seed in range(100):
        disk = SimDisk(Random(seed))
        for name in ("a", "b"):
            disk.open(f"/{name}", create=True)
        disk.fsync_dir("/")
        disk.rename("/a", "/c")
        disk.unlink("/b")
        disk.power_loss(Random(seed))
        outcomes.add(tuple(disk.list_dir("/")))
    assert outcomes == {("a", "b"), ("b", "c"), ("c",)}


def test_data_of_a_failed_simulated_fsync_may_be_lost_despite_a_later_fsync() -> None:
    outcomes = set()
    for seed in range(50):
        disk = SimDisk(Random(seed))
        file = disk.open("/f", create=True)
        disk.fsync_dir("/")
        file.append(b"a" * 512)
        disk.fail_next("fsync")
        with pytest.raises(DiskError):
            file.fsync()
        file.append(b"b" * 512)
        file.fsync()
        disk.power_loss(Random(seed))
        outcomes.add(disk.read_file("/f"))
    assert bytes(512) + b"b" * 512 in outcomes
    assert b"a" * 512 + b"b" * 512 in outcomes


def test_a_full_simulated_disk_refuses_an_append_and_keeps_the_file_unchanged() -> None:
    disk = SimDisk(Random(0), capacity=1000)
    file = disk.open("/f", create=True)
    file.append(bytes(900))
    with pytest.raises(DiskError, match="No space left"):
        file.append(bytes(200))
    assert file.size == 900
    assert disk.space("/") == (1000, 100)


def test_a_read_only_file_can_be_read(tmp_path: Path) -> None:
    """Kafka makes its snapshots read-only."""
    path = tmp_path / "snapshot"
    path.write_bytes(b"whole")
    path.chmod(0o400)
    assert OsDisk().read_file(str(path)) == b"whole"


@pytest.mark.skipif(sys.platform != "linux", reason="others may write a program that runs")
def test_a_file_that_even_root_cannot_open_for_writing_can_be_read() -> None:
    running = os.path.realpath(sys.executable)
    with pytest.raises(DiskError):
        OsDisk().open(running)
    assert len(OsDisk().read_file(running)) == os.path.getsize(running)


@pytest.mark.skipif(sys.platform == "win32", reason="making links needs a privilege")
def test_a_failed_mkdir_names_the_file_or_link_that_blocks_the_path(tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(b"")
    (tmp_path / "gone").symlink_to("nowhere")
    (tmp_path / "loop").symlink_to("loop")
    for name, reason in (
        ("file", "it is not a directory"),
        ("file/a/b", f"{tmp_path}/file is not a directory"),
        ("gone", "it is a link to nowhere, which does not exist"),
        ("gone/a", f"{tmp_path}/gone is a link to nowhere, which does not exist"),
        ("loop", "it is a link that leads to itself"),
        ("loop/a", f"{tmp_path}/loop is a link that leads to itself"),
        ("x" * 300, "it cannot be created: File name too long"),
    ):
        with pytest.raises(DiskError) as caught:
            OsDisk().make_dir(f"{tmp_path}/{name}")
        assert caught.value.reason == reason


@pytest.mark.parametrize(
    ("error", "kind", "reason"),
    [
        (errno.EACCES, DiskError, "Permission denied"),
        (errno.EROFS, DiskError, "it cannot be created: Read-only file system"),
        (errno.ENOSPC, DiskFull, "it cannot be created: No space left on device"),
    ],
)
def test_mkdir_errors_map_to_disk_errors_with_a_reason(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    error: int,
    kind: type[DiskError],
    reason: str,
) -> None:
    def refuse(path: str, mode: int) -> None:
        raise OSError(error, os.strerror(error), path)

    monkeypatch.setattr(os, "mkdir", refuse)
    with pytest.raises(kind) as caught:
        OsDisk().make_dir(f"{tmp_path}/new")
    assert (type(caught.value), caught.value.reason) == (kind, reason)
