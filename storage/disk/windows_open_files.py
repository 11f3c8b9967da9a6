"""Lets open files be renamed, replaced and removed on a disk that refuses this, as Windows does.

Storage relies on POSIX: a reader keeps its file, whatever happens to the name. `Reopening` gives
any disk that behaviour. It knows the open files and closes them for a rename, and they reopen under
the new name at their next use. A file or directory that is removed while it is open is put aside
until its last reader is gone. It gets a name that the next start of kbroker or of Apache Kafka
deletes, so a crash leaves nothing for good.
"""

import logging
import re
import threading
import time
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple, cast
from weakref import WeakSet, WeakValueDictionary, ref

from kbroker.storage import file_names
from kbroker.storage.errors import DiskError, FileHeld, LogDirLocked
from kbroker.system.files.errors import HELD_S_MAX, outwait

from .mappings import CopiedMapping

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from _typeshed import ReadableBuffer

    from .interface import DirectoryLock, Disk, File

logger = logging.getLogger("kbroker.storage.open_files")


_ASIDE: Final = "kbroker-open"
_SEPARATOR: Final = re.compile(r"(?<=[^/\\])[/\\]+|[/\\]")  # a share begins with two


class Place:
    """The current name of an open file, or of a directory above one. It ends with its files."""

    __slots__ = ("__weakref__", "children", "files", "name", "parent")

    def __init__(self) -> None:
        self.parent: Place | None = None
        self.name = ""
        self.children: WeakValueDictionary[str, Place] = WeakValueDictionary()
        self.files: WeakSet[ReopeningFile] = WeakSet()

    def path(self) -> str:
        assert self.parent is not None
        return self.name if self.parent.parent is None else f"{self.parent.path()}/{self.name}"

    def find(self, path: str) -> Place | None:
        place: Place | None = self
        for name in _SEPARATOR.split(path):
            place = place and place.children.get(name)
        return place

    def make(self, path: str) -> Place:
        place = self
        for name in _SEPARATOR.split(path):
            child = place.children.get(name)
            if child is None:
                child = Place()
                child.move(place, name)
            place = child
        return place

    def move(self, parent: Place, name: str) -> None:
        if self.parent is not None and self.parent.children.get(self.name) is self:
            del self.parent.children[self.name]
        self.parent, self.name = parent, name
        parent.children[name] = self

    def all_files(self) -> list[ReopeningFile]:
        below = [file for child in list(self.children.values()) for file in child.all_files()]
        return [*self.files, *below]


class _PutAside(NamedTuple):
    """A file or directory that is removed once nothing in `place` is open."""

    place: Callable[[], Place | None]
    parent: Place
    name: str


class OpenFiles:
    """The open files of one process. Take `lock` before the lock of any file."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.root = Place()
        self.aside: list[_PutAside] = []
        self.aside_count = 0


class Reopening:
    """A layer over the `Disk` that follows it among a class's bases. Calls may run in threads.

    A call that fails because another program holds the file is repeated for HELD_S_MAX, and
    keeps no lock in between. So is an attempt on a directory's lock, which may outlast its owner.
    """

    open_files: OpenFiles

    def open(self, path: str, *, create: bool = False) -> File:
        return self.outwait(partial(self._open, path, create))

    def map(self, path: str, size: int) -> CopiedMapping:
        # A real mapping could not be closed for a rename. On Windows it would also keep the file
        # from being truncated, occupy its whole size on the disk, and need a sync of its own.
        return CopiedMapping(self.open(path, create=True), size)

    def read_file(self, path: str) -> bytes:
        return self.outwait(partial(self._read_file, path))

    def set_modified_ms(self, path: str, modified_ms: int) -> None:
        self.outwait(partial(self._set_modified_ms, path, modified_ms))

    def list_dir(self, path: str) -> list[str]:
        found = self.below.list_dir(path)
        place = self.open_files.root.find(path)
        hidden = {each.name for each in self.open_files.aside if each.parent is place}
        return [name for name in found if name not in hidden]

    def rename(self, old: str, new: str) -> None:
        self._sweep()
        self.outwait(partial(self._rename, old, new))

    def unlink(self, path: str) -> None:
        self._sweep()
        self.outwait(partial(self._remove, path, self.below.unlink))

    def remove_tree(self, path: str) -> None:
        self._sweep()
        if self.open_files.root.find(path) is not None and self.below.is_dir(path):
            for name in self.list_dir(path):  # the space of the other files is free at once
                if not self.below.is_dir(f"{path}/{name}"):
                    self.unlink(f"{path}/{name}")
        self.outwait(partial(self._remove, path, self.below.remove_tree))

    def lock(self, path: str) -> DirectoryLock:
        attempt = partial(self.below.lock, path)
        return outwait(attempt, lambda error: isinstance(error, LogDirLocked), self.sleep)

    def abandon(self, path: str) -> None:
        with self.open_files.lock:
            place = self.open_files.root.find(path)
            for file in place.all_files() if place else ():
                file.close()

    @property
    def below(self) -> Disk:
        return cast("Disk", super())

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def outwait[T](self, call: Callable[[], T]) -> T:
        try:
            return outwait(call, lambda error: isinstance(error, FileHeld), self.sleep)
        except FileHeld as error:
            reason = (
                f"{error.reason}, for {HELD_S_MAX:g} s. Another program may have it open: exclude "
                "the log directories from virus scans, indexing and backups"
            )
            raise DiskError(error.log_dir, reason) from error

    def _open(self, path: str, create: bool) -> File:
        with self.open_files.lock:
            opened = self.below.open(path, create=create)
            return ReopeningFile(self, self.open_files.root.make(path), opened)

    def _read_file(self, path: str) -> bytes:
        with self.open_files.lock:  # it is open meanwhile
            return self.below.read_file(path)

    def _set_modified_ms(self, path: str, modified_ms: int) -> None:
        # Windows may set the time again when it closes a handle that has written.
        with self.open_files.lock, _closed(self.open_files.root.find(path)):
            self.below.set_modified_ms(path, modified_ms)

    def _rename(self, old: str, new: str) -> None:
        root = self.open_files.root
        with self.open_files.lock:
            source, target = root.find(old), root.find(new)
            if target is source or (target and not all(map(self.below.exists, (old, new)))):
                target = None
            if target is not None and new.endswith(file_names.DELETED):
                self._put_aside(target)
                target = None
            with _closed(source), _closed(target):
                # Two renames would not be atomic, so the readers of a replaced file get a copy.
                # Only small files are replaced, apart from deleted segments.
                copy = None if target is None else self._copy_aside(target)
                self.below.rename(old, new)
                if target is not None and copy is not None:
                    self.open_files.aside[-1] = copy._replace(place=ref(target))
                    target.move(copy.parent, copy.name)
                if source is not None:
                    moved = root.make(new)
                    source.move(moved.parent or root, moved.name)

    def _remove(self, path: str, remove: Callable[[str], None]) -> None:
        with self.open_files.lock:
            place = self.open_files.root.find(path)
            if place is not None:
                with suppress(FileNotFoundError):
                    self._put_aside(place)
                return
        remove(path)  # without the lock, since freeing a large file takes long

    def _put_aside(self, place: Place) -> None:
        assert place.parent is not None
        path = place.path()
        name = self._unused_name(place)
        with _closed(place):
            self.below.rename(path, _beside(place, name))
            place.move(place.parent, name)
        self.open_files.aside.append(_PutAside(ref(place), place.parent, name))

    def _copy_aside(self, place: Place) -> _PutAside:
        """Copy a file to a name that is removed again, unless the caller gives it readers."""
        assert place.parent is not None
        copy = _PutAside(lambda: None, place.parent, self._unused_name(place))
        self.open_files.aside.append(copy)
        content = self.below.read_file(place.path())
        file = self.below.open(_beside(place, copy.name), create=True)
        try:
            file.append(content)
        finally:
            file.close()
        return copy

    def _unused_name(self, place: Place) -> str:
        is_dir = self.below.is_dir(place.path())
        while True:  # only a crash's leftovers are in the way
            number = self.open_files.aside_count = self.open_files.aside_count + 1
            name = f"{_ASIDE}-{number}{file_names.DELETED}"
            if is_dir:
                name = file_names.marked_dir(_ASIDE, 0, number.to_bytes(16), file_names.DELETE_DIR)
            if not self.below.exists(_beside(place, name)):
                return name

    def _sweep(self) -> None:
        """Remove what was put aside and has no reader left."""
        held = []
        while (due := self._take_unread()) is not None:
            path = f"{due.parent.path()}/{due.name}" if due.parent.parent else due.name
            try:
                is_dir = due.name.endswith(file_names.DELETE_DIR)
                (self.below.remove_tree if is_dir else self.below.unlink)(path)
            except FileHeld:
                held.append(due)
            except DiskError as error:
                logger.warning("%s. The next start removes it", error)
            del due  # it may be all that keeps its directory
        if held:
            with self.open_files.lock:
                self.open_files.aside += held

    def _take_unread(self) -> _PutAside | None:
        aside = self.open_files.aside
        if aside:
            with self.open_files.lock:
                for index, each in enumerate(aside):
                    if each.place() is None:
                        return aside.pop(index)
        return None


class ReopeningFile:
    """A `File` that may be closed between two calls, and then reopens."""

    __slots__ = ("__weakref__", "disk", "lock", "opened", "path", "place", "size")

    def __init__(self, disk: Reopening, place: Place, opened: File) -> None:
        """Take over `opened`. The caller holds the lock of the open files."""
        self.path = opened.path
        self.size = opened.size
        self.disk = disk
        self.lock = threading.Lock()
        self.place: Place | None = place
        self.opened: File | None = opened
        place.files.add(self)

    def append(self, chunk: ReadableBuffer) -> int:
        return self._change(lambda file: file.append(chunk))

    def read_at(self, position: int, size: int) -> bytes:
        return self._use(lambda file: file.read_at(position, size))

    def write_at(self, position: int, chunk: ReadableBuffer) -> None:
        self._change(lambda file: file.write_at(position, chunk))

    def truncate(self, size: int) -> None:
        self._change(lambda file: file.truncate(size))

    def reserve(self, size: int) -> None:
        self._change(lambda file: file.reserve(size))

    def fsync(self) -> None:
        # Windows runs the calls on one handle in turn, and appends must not wait for a sync.
        twin = self.disk.outwait(self._twin)
        try:
            twin._attempt(lambda file: file.fsync())  # never repeated: a second may hide a loss
        finally:
            twin.close()

    # The event loop makes the next three calls. To them a held file is one that is not cached, so
    # that the caller reads it in a thread, which can wait.

    def is_resident(self, position: int, size: int) -> bool:
        if (opened := self.opened) is not None:
            return opened.is_resident(position, size)
        try:
            return self._attempt(lambda file: file.is_resident(position, size))
        except DiskError:  # the read reports it
            return False

    def read_resident(self, position: int, size: int) -> bytes | bytearray | None:
        try:
            return self._attempt(lambda file: file.read_resident(position, size))
        except FileHeld:
            return None

    def prefetch(self, position: int, size: int) -> None:
        with suppress(FileHeld):
            self._attempt(lambda file: file.prefetch(position, size))

    def warm(self, position: int, size: int) -> None:
        self._use(lambda file: file.warm(position, size))

    def fileno(self) -> int:
        raise OSError(f"{self.path} has no lasting descriptor")

    def close(self) -> None:
        with self.lock:
            self.suspend()
            self.place = None

    def suspend(self) -> None:
        """Close the file until its next use. The caller holds `lock`."""
        opened, self.opened = self.opened, None
        if opened is not None:
            opened.close()

    def _twin(self) -> ReopeningFile:
        with self.disk.open_files.lock:
            return ReopeningFile(self.disk, *self._open_again())

    def _open_again(self) -> tuple[Place, File]:
        if self.place is None:
            raise DiskError(self.path, "the file is closed")
        return self.place, self.disk.below.open(self.place.path())

    def _change[T](self, call: Callable[[File], T]) -> T:
        def change(file: File) -> T:
            result = call(file)
            self.size = file.size
            return result

        return self._use(change)

    def _use[T](self, call: Callable[[File], T]) -> T:
        return self.disk.outwait(partial(self._attempt, call))

    def _attempt[T](self, call: Callable[[File], T]) -> T:
        """Call with the open file. Raises FileHeld at once if another program is in the way."""
        with self.lock:
            if self.opened is None:
                _, self.opened = self._open_again()
            self.opened.path, self.opened.size = self.path, self.size  # the owner may set both
            return call(self.opened)


@contextmanager
def _closed(place: Place | None) -> Iterator[None]:
    """Keep the files in and below `place` closed during the block, after their current calls."""
    with ExitStack() as stack:
        for file in place.all_files() if place else ():
            stack.enter_context(file.lock)
            file.suspend()
        yield


def _beside(place: Place, name: str) -> str:
    return place.path().removesuffix(place.name) + name
