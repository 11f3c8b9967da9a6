"""The contract of `kbroker.system.files`, on the system that runs the tests."""

import errno
import ntpath
import os
import subprocess
import sys
import threading
from contextlib import ExitStack

import pytest

from kbroker.system import files
from kbroker.system.files import windows_paths
from tests.kit.private import share_with_all
from tests.kit.signals import IS_WINDOWS

EVERY_BYTE = bytes(range(256)) + b"\r\n\x1a\n"
on_windows = pytest.mark.skipif(not IS_WINDOWS, reason="only Windows has these rules")


@pytest.fixture
def opened(tmp_path):
    with ExitStack() as stack:

        def open_file(flags=os.O_RDWR | os.O_CREAT, mode=0o644, name="f"):
            fd = files.open_descriptor(f"{tmp_path}/{name}", flags, mode)
            stack.callback(os.close, fd)
            return fd

        yield open_file


def test_bytes_are_written_and_read_unchanged_at_their_positions(opened, tmp_path):
    fd = opened()
    assert files.write_at(fd, EVERY_BYTE, 3) == len(EVERY_BYTE)
    files.sync(fd)
    assert files.read_at(fd, 1000, 0) == bytes(3) + EVERY_BYTE == (tmp_path / "f").read_bytes()


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux reads without waiting")
@pytest.mark.parametrize("lacks_flag", [False, True])
def test_a_range_that_is_not_in_the_page_cache_is_not_read(
    opened, monkeypatch, request, lacks_flag
):
    from kbroker.system.files import nowait

    if lacks_flag:  # as conda-forge's Python does
        monkeypatch.delattr(os, "RWF_NOWAIT", raising=False)
    nowait.reader.cache_clear()
    request.addfinalizer(nowait.reader.cache_clear)
    fd, position = opened(), 5 << 30  # beyond 32 bits
    files.write_at(fd, EVERY_BYTE, position)
    files.sync(fd)
    try:
        nowait.reader()(fd, bytearray(1), position)
    except OSError as error:
        if error.errno != errno.EOPNOTSUPP:
            raise
        pytest.skip("this file system cannot tell what is cached")
    assert files.is_resident(fd, position, len(EVERY_BYTE))
    assert files.read_resident(fd, position, len(EVERY_BYTE)) == EVERY_BYTE
    assert files.read_resident(fd, position, 0) == b""
    with pytest.raises(OSError, match="Bad file descriptor"):
        nowait.reader()(-1, bytearray(1), 0)


def test_a_descriptor_for_appending_writes_behind_what_others_wrote(opened, tmp_path):
    first, second = (opened(os.O_WRONLY | os.O_CREAT | os.O_APPEND) for _ in range(2))
    for fd, line in ((first, b"a\n"), (second, b"b\n"), (first, b"c\n")):
        os.write(fd, line)
    assert (tmp_path / "f").read_bytes() == b"a\nb\nc\n"


def test_a_read_only_file_is_removed(tmp_path):
    (tmp_path / "f").touch()
    (tmp_path / "f").chmod(0o444)
    files.remove(f"{tmp_path}/f")
    assert not os.listdir(tmp_path)


@on_windows
def test_a_directory_is_synced_once_a_backup_has_let_go_of_it(tmp_path):
    import win32file as win

    reading = (win.GENERIC_READ, win.FILE_SHARE_READ, None, win.OPEN_EXISTING)
    backup = win.CreateFile(str(tmp_path), *reading, win.FILE_FLAG_BACKUP_SEMANTICS, None)
    threading.Timer(0.1, backup.Close).start()
    files.sync_directory(str(tmp_path))
    assert not backup


@on_windows
def test_a_directory_is_synced_by_a_user_who_may_only_add_directories(tmp_path, monkeypatch):
    """Such is the root of a drive. Wine enforces no access control lists."""
    import ntsecuritycon as rights
    import pywintypes
    import win32file

    create_file, granted = win32file.CreateFile, []

    def checked(path, access, *others):
        if access & ~(rights.FILE_GENERIC_READ | rights.FILE_ADD_SUBDIRECTORY):
            raise pywintypes.error(5, "CreateFile", "Access is denied.")
        granted.append(access)
        return create_file(path, access, *others)

    monkeypatch.setattr(win32file, "CreateFile", checked)
    files.sync_directory(str(tmp_path))
    assert granted == [rights.FILE_ADD_SUBDIRECTORY]


def test_a_file_is_private_only_if_it_was_created_so(opened, tmp_path):
    assert files.why_not_private(opened(mode=0o600), "f") is None
    previous = os.umask(0o022)
    try:
        shared = opened(name="shared")
    finally:
        os.umask(previous)
    if sys.platform == "win32":  # there it inherits the rights of the user's own directory
        share_with_all(tmp_path / "shared")
    assert "Other users have access to shared" in files.why_not_private(shared, "shared")


OWNER = """
import os, sys
from kbroker.system import files
fd = files.open_descriptor(sys.argv[1], os.O_RDWR)
print(files.lock_for_process(fd), os.getpid(), flush=True)
sys.stdin.read()
"""


def test_a_lock_names_its_process_lets_others_read_and_ends_with_it(opened, tmp_path):
    fd = opened()
    files.write_at(fd, b"content", 0)
    command = [sys.executable, "-c", OWNER, f"{tmp_path}/f"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as owner:
        is_locked, pid = owner.stdout.readline().split()
        assert (is_locked, files.locking_process(fd)) == (b"True", int(pid))
        assert not files.lock_for_process(fd)
        assert files.read_at(fd, 100, 0) == b"content"
    assert files.locking_process(fd) is None
    assert files.lock_for_process(fd)


def test_a_directory_counts_as_abandoned_once_nobody_holds_it(tmp_path):
    path = str(tmp_path)
    for fd in [files.hold_directory(path), files.hold_directory(path)]:
        with pytest.raises((BlockingIOError, PermissionError)):
            files.take_abandoned_directory(path)
        os.close(fd)
    taken = files.take_abandoned_directory(path)
    assert files.hold_directory(path) is None
    os.close(taken)


@pytest.mark.parametrize(
    ("path", "extended"),
    [
        ("C:/my data//aux.events-0", r"\\?\C:\my data\aux.events-0"),
        ("C:\\a\\..\\b\\.\\", r"\\?\C:\b"),
        ("D:\\/t-0", r"\\?\D:\t-0"),
        ("//server/share/t-0", r"\\?\UNC\server\share\t-0"),
        (r"\\?\C:\a/t-0", r"\\?\C:\a\t-0"),
        ("/tmp/kafka-logs", r"\\?\C:\tmp\kafka-logs"),
        ("../aux.x-0", r"\\?\C:\aux.x-0"),
        ("D:data", r"\\?\D:\other\data"),
    ],
)
def test_a_path_of_windows_gets_its_extended_form(monkeypatch, path, extended):
    starts = {".": r"C:\work", "\\": "C:\\", "D:": r"D:\other"}
    with monkeypatch.context() as patched:
        patched.setattr(ntpath, "abspath", starts.get)
        found = windows_paths.native_path(path)
    assert found == extended
