"""A disk in memory that loses power.

Fault model. A file has two contents: what its readers see and what an fsync has made durable. At
`power_loss` each 512-byte sector that differs becomes either one, independently of all others, so
unsynced writes are lost, torn and reordered; one sector in a few is torn in the middle. The size
becomes anything between the durable and the seen one; bytes that were never written are zeros.
Writes through a mapping are writes like any other. A directory has a list of changes (create,
rename, unlink) since its last fsync: a power loss keeps some first part of it and forgets the rest,
as journals do; a rename happens or does not. An fsync of a file does not make its name durable.
After a failed fsync the seen content is still seen, and may be lost even though the next fsync
succeeds.

Besides: `fail_next` makes a call fail, `break_down` every call below a path; `capacity` fills the
disk up, `limit` what lies below a path; `hold_reads` lets reads hang; `crash_at` cuts the power in
the middle of a call (`PowerLoss`). Handles from before a power loss are dead.

With KBROKER_TEST_DISK=windows, `SimDisk` has Windows' rules, below the layer that copes with them.
"""

import errno
import os
import threading
from functools import lru_cache
from random import Random
from typing import TYPE_CHECKING

from kbroker.storage.disk.interface import TEMPORARY_SUFFIX, disk_error
from kbroker.storage.disk.windows_open_files import OpenFiles, Reopening
from kbroker.storage.errors import LogDirLocked, OutOfInodes

from .windows_rules import WindowsRules

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from _typeshed import ReadableBuffer

    from kbroker.storage.errors import DiskError

SECTOR = 512
TORN_SECTORS = 0.2  # of those that differ


class PowerLoss(Exception):
    """The power went out during a call. Call `SimDisk.power_loss`, then start again."""


class _Inode:
    """A file's content. `forgotten` is set after a failed fsync, when visible bytes may be lost."""

    def __init__(self) -> None:
        self.seen = bytearray()
        self.durable = b""
        self.modified_ms = 0
        self.forgotten: bytes | None = None
        # What `warm` has read since the page cache lost the file; None while it never did.
        self.warmed: list[tuple[int, int]] | None = None
        self.gate: threading.Event | None = None  # for reads
        self.sync_gate: threading.Event | None = None
        self.is_doomed = False  # the next power loss takes all of its unsynced writes

    def inodes(self) -> list[_Inode]:
        return [self]

    def sync(self) -> None:
        if self.forgotten is None:
            self.durable = bytes(self.seen)
            return
        # The kernel took the failed pages for clean: only what was written since is synced.
        kept = bytearray(self.durable.ljust(len(self.seen), b"\0")[: len(self.seen)])
        for at in range(len(self.seen)):
            if at >= len(self.forgotten) or self.seen[at] != self.forgotten[at]:
                kept[at] = self.seen[at]
        self.durable = bytes(kept)


def _pass(gate: threading.Event | None) -> None:
    if gate is not None:
        assert threading.current_thread() is not threading.main_thread(), "waits for the disk"
        gate.wait()


class _Directory:
    """Names to files and directories; `changes` are replayed over `durable`."""

    def __init__(self) -> None:
        self.seen: dict[str, _Inode | _Directory] = {}
        self.durable: dict[str, _Inode | _Directory] = {}
        self.changes: list[tuple[str | None, str | None, _Inode | _Directory]] = []

    def inodes(self) -> list[_Inode]:
        return [inode for node in list(self.seen.values()) for inode in node.inodes()]

    def link(self, name: str, node: _Inode | _Directory) -> None:
        self.seen[name] = node
        self.changes.append((None, name, node))

    def unlink(self, name: str) -> None:
        self.changes.append((name, None, self.seen.pop(name)))

    def rename(self, old: str, new: str) -> None:
        node = self.seen.pop(old)
        self.seen[new] = node
        self.changes.append((old, new, node))

    def sync(self) -> None:
        self.durable = dict(self.seen)
        self.changes.clear()


class SimFile:
    """An open file of a SimDisk."""

    def __init__(self, disk: PosixDisk, path: str, inode: _Inode) -> None:
        self.path = path
        self.size = len(inode.seen)
        self._disk = disk
        self.inode = inode
        self._life = disk.lives

    @property
    def is_open(self) -> bool:
        return self._life == self._disk.lives

    def append(self, chunk: ReadableBuffer) -> int:
        content = bytes(chunk)
        position = self.size
        self._call("append", lambda: self._put(position, content[: self._cut(content)]))
        self._disk.check_room(self.path, len(content))
        self._put(position, content)
        self.size = position + len(content)
        return position

    def read_at(self, position: int, size: int) -> bytes:
        self._call("read_at")
        _pass(self.inode.gate)
        return bytes(self.inode.seen[position : position + size])

    def write_at(self, position: int, chunk: ReadableBuffer) -> None:
        content = bytes(chunk)
        self._call("write_at", lambda: self._put(position, content[: self._cut(content)]))
        self._disk.check_room(self.path, position + len(content) - len(self.inode.seen))
        self._put(position, content)
        self.size = max(self.size, position + len(content))

    def truncate(self, size: int) -> None:
        self._call("truncate")
        self.inode.modified_ms = self._disk.now_ms  # even if the size stays the same
        self._disk.resize(self.inode, size)
        self.size = size

    def reserve(self, size: int) -> None:
        self._call("reserve")
        if size > len(self.inode.seen):
            self._disk.resize(self.inode, size)

    def fsync(self) -> None:
        inode = self.inode
        _pass(inode.sync_gate)
        try:
            self._call("fsync")
        except PowerLoss:
            raise
        except Exception:
            inode.forgotten = bytes(inode.seen)
            raise
        inode.sync()

    def is_resident(self, position: int, size: int) -> bool:
        warmed = self.inode.warmed
        return warmed is None or any(
            start <= position and position + size <= end for start, end in warmed
        )

    def read_resident(self, position: int, size: int) -> bytes | None:
        return self.read_at(position, size) if self.is_resident(position, size) else None

    def prefetch(self, position: int, size: int) -> None:
        """Ignore the hint, as macOS does."""

    def warm(self, position: int, size: int) -> None:
        self._call("read_at")
        if self.inode.warmed is not None:
            self.inode.warmed.append((position, position + size))

    def fileno(self) -> int:
        raise OSError(errno.ENOTSUP, "a simulated file has no descriptor")

    def close(self) -> None:
        self._life = -1

    def _put(self, position: int, content: bytes) -> None:
        inode = self.inode
        inode.modified_ms = self._disk.now_ms
        end = position + len(content)
        if end > len(inode.seen):
            self._disk.resize(inode, end)
        inode.seen[position:end] = content
        self._disk.wrote(self.path, position, content)

    def _cut(self, content: bytes) -> int:
        return self._disk.rng.randrange(len(content) + 1)

    def _call(self, operation: str, part: Callable[[], object] | None = None) -> None:
        if not self.is_open:
            raise PowerLoss(f"{self.path} was opened before the power loss")
        self._disk.call(operation, self.path, part)


class SimLock:
    """A lock on a directory."""

    def __init__(self, disk: PosixDisk, path: str) -> None:
        self._disk = disk
        self._path = path

    def release(self) -> None:
        self._disk.locked.discard(self._path)

    def sync_file_system(self) -> None:
        assert self._disk.has_syncfs
        self._disk.call("syncfs", self._path)
        self._disk.sync_device(self._disk.device(self._path))


class PosixDisk:
    """A simulated disk. `rng` decides how much of a call takes effect at a power loss."""

    def __init__(self, rng: Random, *, capacity: int | None = None) -> None:
        self.rng = rng
        self.capacity = capacity
        self.files_max: int | None = None  # the number of inodes, of which directories take none
        self.has_syncfs = True
        self.ignores_case = False  # as macOS does: a name keeps the case in which it was created
        self.now_ms = 0
        self.lives = 0  # power losses so far
        self.calls = 0  # only those that change something
        self.crash_at: int | None = None  # the value of `calls` at which the power fails
        self.locked: set[str] = set()
        self.trace: list[str] = []  # of the calls since the last power loss
        self.refused: set[str] = set()  # paths that got ENOSPC
        self._root = _Directory()
        self._failures: list[tuple[str, int, str]] = []
        self._broken: dict[str, int] = {}
        self._volumes: dict[str, int] = {}

    # Faults.

    @property
    def has_no_power(self) -> bool:
        """Return whether the power has failed and `power_loss` has not been called yet."""
        return self.crash_at is not None and self.calls >= self.crash_at

    def break_down(self, path: str, error: int = errno.EIO) -> None:
        """Make every call below `path` fail, until `mend` is called."""
        self._broken[path] = error

    def mend(self, path: str) -> None:
        """Undo `break_down`. The data below `path` is intact."""
        del self._broken[path]

    def limit(self, path: str, capacity: int | None) -> None:
        """Give `path` a file system of its own with `capacity` bytes, or unlimited for None."""
        self._volumes[path] = capacity if capacity is not None else 1 << 40

    def fail_next(self, operation: str, error: int = errno.EIO, path_part: str = "") -> None:
        """Make the next `operation` on a path that contains `path_part` fail with this errno."""
        self._failures.append((operation, error, path_part))

    def forget_failures(self) -> None:
        """Cancel the failures of `fail_next` that have not happened yet."""
        self._failures.clear()

    def power_loss(self, rng: Random) -> None:
        """Keep, tear or drop each unsynced change at random, and restore the power."""
        self.lives += 1
        self.crash_at = None
        self.locked.clear()
        self.trace.clear()
        self._failures.clear()
        self._lose(self._root, rng, set())

    def doom(self, path: str) -> None:
        """Write back the rest of a file's directory, so that a power loss takes only this file's
        unsynced writes.
        """
        directory, doomed = self._parent(path)[0], self._inode(path)
        doomed.is_doomed = True
        directory.sync()
        for inode in directory.inodes():
            if inode is not doomed:
                inode.sync()

    def process_ended(self) -> None:
        """Invalidate the process's handles and mappings. Its writes stay visible to the
        next one.
        """
        self.lives += 1
        self.locked.clear()
        self._unmap(self._root)

    def _unmap(self, directory: _Directory) -> None:
        for node in directory.seen.values():
            if isinstance(node, _Directory):
                self._unmap(node)
            else:
                node.seen = bytearray(node.seen)

    def _lose(self, directory: _Directory, rng: Random, done: set[int]) -> None:
        kept = rng.randint(0, len(directory.changes))
        entries = dict(directory.durable)
        for old, new, node in directory.changes[:kept]:
            if old is not None:
                entries.pop(old, None)
            if new is not None:
                entries[new] = node
        directory.seen = entries
        directory.sync()
        for node in entries.values():
            if isinstance(node, _Directory):
                self._lose(node, rng, done)
            elif id(node) not in done:
                done.add(id(node))
                content = _surviving(node, rng)
                node.seen = bytearray(content)
                node.durable = content
                node.forgotten = None
                node.is_doomed = False

    def call(self, operation: str, path: str, part: Callable[[], object] | None = None) -> None:
        """Begin a call and inject its faults. `part` does some of it if the power fails now."""
        broken = self._broken_by(path)
        if broken is not None:
            raise disk_error(path, OSError(broken, os.strerror(broken)))
        for failure in self._failures:
            if failure[0] == operation and failure[2] in path:
                self._failures.remove(failure)
                raise disk_error(path, OSError(failure[1], os.strerror(failure[1])))
        if operation in ("read_at", "open", "list_dir", "space"):
            return
        self.calls += 1
        self.trace.append(f"{self.calls} {operation} {path}")
        if self.has_no_power:
            if part is not None:
                part()
            raise PowerLoss

    def wrote(self, path: str, position: int, content: bytes) -> None:
        """Do nothing. A simulation that keeps a trace overrides this."""

    def _broken_by(self, path: str) -> int | None:
        for root, error in self._broken.items():
            if path == root or path.startswith(f"{root}/"):
                return error
        return None

    def check_room(self, path: str, more: int) -> None:
        """Raise DiskError if `more` bytes do not fit."""
        is_full = self.capacity is not None and self._used(self._root) + more > self.capacity
        for root, capacity in self._volumes.items():
            if path.startswith(f"{root}/") and self.used(root) + more > capacity:
                is_full = True
        if is_full:
            self.refused.add(path)
            raise disk_error(path, OSError(errno.ENOSPC, os.strerror(errno.ENOSPC)))

    def used(self, path: str = "/") -> int:
        """Return the total size of the files below `path`."""
        return self._used(self._directory(path))

    def count_files(self, path: str = "") -> int:
        paths = (f"{path}/{name}" for name in self.names(path))
        return sum(self.count_files(each) if self.is_dir(each) else 1 for each in paths)

    def _used(self, directory: _Directory) -> int:
        return sum(
            self._used(node) if isinstance(node, _Directory) else len(node.seen)
            for node in list(directory.seen.values())  # threads make and remove files meanwhile
        )

    def resize(self, inode: _Inode, size: int) -> None:
        """Truncate or extend a file's visible content. Any mapping of it must be released first."""
        if size < len(inode.seen):
            del inode.seen[size:]
        else:
            inode.seen.extend(bytes(size - len(inode.seen)))

    def evict(self, path: str) -> None:
        """Drop a file from the page cache."""
        self._inode(path).warmed = []

    def hold_reads(self, path: str) -> threading.Event:
        """Drop a file from the page cache, and block its reads until the returned event is set."""
        self.evict(path)
        gate = self._inode(path).gate = threading.Event()
        return gate

    def hold_syncs(self, path: str) -> threading.Event:
        """Block a file's syncs until the returned event is set."""
        gate = self._inode(path).sync_gate = threading.Event()
        return gate

    # Inspection and damage for tests: these take no time and never fail.

    def names(self, path: str) -> list[str]:
        return sorted(self._directory(path).seen)

    def seen(self, path: str) -> bytearray:
        return self._inode(path).seen

    def has_unsynced_bytes(self, path: str) -> bool:
        return len(self.seen(path)) > len(self._inode(path).durable)

    def files(self, path: str) -> dict[str, bytes]:
        """Return the contents of all files below `path`, by their relative paths."""
        found = {}
        for name, node in sorted(self._directory(path).seen.items()):
            if isinstance(node, _Directory):
                found |= {f"{name}/{k}": v for k, v in self.files(f"{path}/{name}").items()}
            else:
                found[name] = bytes(node.seen)
        return found

    def put(self, path: str, content: bytes | None) -> None:
        """Durably replace a file, or remove a file or directory if `content` is None.

        A new file's directory is created if it is missing.
        """
        directory = path.rpartition("/")[0]
        if content is not None and self._find(directory) is None:
            parent, name = self._parent(directory)
            parent.link(name, _Directory())
            parent.sync()
        parent, name = self._parent(path)
        if content is None:
            parent.unlink(name)
        else:
            inode = _Inode()
            inode.seen, inode.durable, inode.modified_ms = bytearray(content), content, self.now_ms
            parent.link(name, inode)
        parent.sync()

    # Disk.

    def open(self, path: str, *, create: bool = False) -> SimFile:
        self.call("open", path)
        parent, name = self._parent(path)
        node = parent.seen.get(name)
        if node is None:
            if not create:
                raise _missing(path)
            if self.files_max is not None and self.count_files() >= self.files_max:
                raise OutOfInodes(path, "the file system has no free inode")
            self.call("create", path)
            node = _Inode()
            node.modified_ms = self.now_ms
            parent.link(name, node)
        if isinstance(node, _Directory):
            raise disk_error(path, OSError(errno.EISDIR, os.strerror(errno.EISDIR)))
        return SimFile(self, path, node)

    def map(self, path: str, size: int) -> memoryview:
        file = self.open(path, create=True)
        if file.size != size:
            file.truncate(size)
        return memoryview(self._inode(path).seen)

    def read_file(self, path: str) -> bytes:
        return bytes(PosixDisk.open(self, path).inode.seen)

    def write_file_atomic(self, path: str, content: bytes, *, sync: bool = True) -> None:
        temporary = path + TEMPORARY_SUFFIX
        file = self.open(temporary, create=True)
        if file.size:
            file.truncate(0)
        file.append(content)
        if sync:
            file.fsync()
        self.rename(temporary, path)
        if sync:
            self.fsync_dir(os.path.dirname(path))

    def exists(self, path: str) -> bool:
        return self._broken_by(path) is None and self._find(path) is not None

    def is_dir(self, path: str) -> bool:
        return self._broken_by(path) is None and isinstance(self._find(path), _Directory)

    def size(self, path: str) -> int:
        return len(self._inode(path).seen)

    def modified_ms(self, path: str) -> int:
        return self._inode(path).modified_ms

    def set_modified_ms(self, path: str, modified_ms: int) -> None:
        self.call("utime", path)
        self._inode(path).modified_ms = modified_ms

    def list_dir(self, path: str) -> list[str]:
        self.call("list_dir", path)
        return sorted(self._directory(path).seen)

    def make_dir(self, path: str, mode: int = 0o777) -> None:
        directory = self._root
        for name in _parts(path):
            node = directory.seen.get(self._stored(directory, name))
            if node is None:
                self.call("make_dir", path)
                node = _Directory()
                directory.link(name, node)
            assert isinstance(node, _Directory)
            directory = node

    def rename(self, old: str, new: str) -> None:
        parent, name = self._parent(old)
        new_parent, new_name = self._parent(new)
        if name not in parent.seen:
            raise _missing(old)
        assert parent is new_parent, "storage renames within a directory only"
        self.call("rename", old)
        parent.rename(name, new_name)

    def unlink(self, path: str) -> None:
        if self._broken_by(path) is not None:
            self.call("unlink", path)
        if self._find(path) is not None:
            parent, name = self._parent(path)
            self.call("unlink", path)
            parent.unlink(name)

    def remove_tree(self, path: str) -> None:
        if not self.is_dir(path):
            return
        for name in self.list_dir(path):
            if self.is_dir(f"{path}/{name}"):
                self.remove_tree(f"{path}/{name}")
            else:
                self.unlink(f"{path}/{name}")
        parent, name = self._parent(path)
        self.call("rmdir", path)
        parent.unlink(name)

    def abandon(self, path: str) -> None:
        """Do nothing, since POSIX removes open files."""

    def fsync_dir(self, path: str) -> None:
        directory = self._directory(path)
        self.call("fsync_dir", path)
        directory.sync()

    def run_together(self, calls: Sequence[Callable[[], object]]) -> list[Exception]:
        """Make the calls in turn, in an order that varies, since none may rely on another."""
        errors = []
        for call in Random(self.calls).sample(calls, len(calls)):
            try:
                call()
            except PowerLoss:
                raise
            except Exception as error:
                errors.append(error)
        return errors

    def can_sync_file_system(self, path: str) -> bool:
        return self.has_syncfs

    def device(self, path: str) -> int:
        """Count each path that was given to `limit` as a file system of its own."""
        roots = enumerate(sorted(self._volumes), 1)
        return max((n for n, root in roots if f"{path}/".startswith(f"{root}/")), default=0)

    def sync_device(self, device: int, path: str = "") -> None:
        node = self._find(path)
        if node is not None and self.device(path) == device:
            node.sync()
        if isinstance(node, _Directory):
            for name in list(node.seen):
                self.sync_device(device, f"{path}/{name}")

    def lock(self, path: str) -> SimLock:
        if path in self.locked:
            raise LogDirLocked(path)
        self.open(f"{path}/.lock", create=True)
        self.locked.add(path)
        return SimLock(self, path)

    def space(self, path: str) -> tuple[int, int]:
        self.call("space", path)
        total = 1 << 40 if self.capacity is None else self.capacity
        usable = total - self._used(self._root)
        for root, capacity in self._volumes.items():
            if f"{path}/".startswith(f"{root}/"):
                usable = min(usable, max(0, capacity - self.used(root)))
        return total, usable

    def _find(self, path: str) -> _Inode | _Directory | None:
        node: _Inode | _Directory | None = self._root
        for name in _parts(path):
            if not isinstance(node, _Directory):
                return None
            node = node.seen.get(name) or node.seen.get(self._stored(node, name))
        return node

    def _stored(self, directory: _Directory, name: str) -> str:
        """Return the name as the directory has it, or unchanged if it is missing."""
        if not self.ignores_case or name in directory.seen:
            return name
        wanted = name.lower()
        return next((each for each in list(directory.seen) if each.lower() == wanted), name)

    def _inode(self, path: str) -> _Inode:
        node = self._find(path)
        if not isinstance(node, _Inode):
            raise _missing(path)
        return node

    def _directory(self, path: str) -> _Directory:
        node = self._find(path)
        if not isinstance(node, _Directory):
            raise _missing(path)
        return node

    def _parent(self, path: str) -> tuple[_Directory, str]:
        directory, _, name = path.rpartition("/")
        parent = self._directory(directory)
        return parent, self._stored(parent, name)


class WindowsDisk(Reopening, WindowsRules, PosixDisk):
    """The simulated disk as storage sees it on Windows."""

    def __init__(self, rng: Random, *, capacity: int | None = None) -> None:
        super().__init__(rng, capacity=capacity)
        self.open_files = OpenFiles()

    def sleep(self, seconds: float) -> None:
        self.waited(seconds)

    def power_loss(self, rng: Random) -> None:
        super().power_loss(rng)
        self._forget_open_files()

    def process_ended(self) -> None:
        super().process_ended()
        self._forget_open_files()

    def _forget_open_files(self) -> None:
        for file in self.open_files.root.all_files():
            file.disk = _Ended()  # or it could reopen
        self.open_files = OpenFiles()


class _Ended:
    """The disk of a process that has ended."""

    def __getattr__(self, name: str) -> None:
        raise PowerLoss("the file was opened before the power loss")


DISKS = {"posix": PosixDisk, "windows": WindowsDisk}
SimDisk = DISKS[os.environ.get("KBROKER_TEST_DISK", "posix")]


def _missing(path: str) -> DiskError:
    return disk_error(path, OSError(errno.ENOENT, os.strerror(errno.ENOENT)))


def reported_path(path: str) -> str:
    """Return the name that a broker's protocol has for a simulated directory."""
    return os.path.abspath(path)


def simulated_path(path: str) -> str:
    """Remove the drive and the backslashes that a reported path has on Windows."""
    return os.path.splitdrive(path)[1].replace("\\", "/") if "\\" in path else path


@lru_cache(4096)
def _parts(path: str) -> tuple[str, ...]:
    return tuple(part for part in simulated_path(path).split("/") if part)


def _surviving(inode: _Inode, rng: Random) -> bytes:
    seen = bytes(inode.seen)
    durable = inode.durable
    if seen == durable or inode.is_doomed:
        return durable
    low, high = sorted((len(seen), len(durable)))
    size = rng.choice((low, high, rng.randint(low, high)))
    seen = seen.ljust(size, b"\0")[:size]
    durable = durable.ljust(size, b"\0")[:size]
    pieces = []
    # Sometimes keep all or nothing, or a large file would always end up as a mix.
    keep = rng.choice((0.0, 0.5, 0.5, 0.9, 1.0))
    for at in range(0, size, SECTOR):
        new, old = seen[at : at + SECTOR], durable[at : at + SECTOR]
        if new == old:
            pieces.append(new)
        elif rng.random() < TORN_SECTORS and 0.0 < keep < 1.0:
            cut = rng.randrange(len(new) + 1)
            pieces.append(new[:cut] + old[cut:])
        else:
            pieces.append(new if rng.random() < keep else old)
    return b"".join(pieces)
