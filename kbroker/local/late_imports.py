"""Imports after a broker's start: doing them ahead, or without a free file descriptor.

Handlers, coordinators, decisions and records are imported on first use. An import opens one
directory or file at a time, so one spare descriptor is enough. It is released only for a read that
failed without it, and only in kbroker's own processes.

Importing ahead once descriptors run low would not be as safe. It would block the event loop of a
broker under load, and `import_ahead` covers only what common requests need.
"""

import errno
import os
import sys
from contextlib import contextmanager, suppress
from functools import partial
from importlib import import_module
from importlib.machinery import PathFinder, SourceFileLoader, SourcelessFileLoader
from typing import TYPE_CHECKING, Any

from kbroker.broker.apis import load_handlers

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from importlib.machinery import ModuleSpec
    from types import ModuleType


LATE_MODULES = (
    "kbroker.broker.coordinators.group.choice",
    "kbroker.broker.coordinators.transaction.coordinator",
    "kbroker.storage.cleaner.cleaner",
    "kbroker.storage.log.retained_producers",
)


def import_ahead() -> None:
    """Import the handlers and `LATE_MODULES` now, instead of at their first use."""
    load_handlers()
    for name in LATE_MODULES:
        import_module(name)


@contextmanager
def reserve_for_imports() -> Iterator[None]:
    """Keep a file descriptor for imports of Python source during the block."""
    spare = _Spare()
    finder = _Finder(spare)
    sys.meta_path.insert(sys.meta_path.index(PathFinder), finder)
    try:
        spare.acquire()
        yield
    finally:
        sys.meta_path.remove(finder)
        spare.release()


class _Spare:
    """The spare descriptor."""

    def __init__(self) -> None:
        self._held: list[int] = []  # a list, because `pop` lets only one thread close it

    def acquire(self) -> None:
        """Open the descriptor, unless it is open or none is free."""
        if not self._held:
            with suppress(OSError):  # the next import tries again
                self._held.append(os.open(os.devnull, os.O_RDONLY))

    def release(self) -> bool:
        """Close the descriptor. Returns False if it was not open."""
        try:
            os.close(self._held.pop())
        except IndexError:
            return False
        return True

    def call[T](self, read: Callable[[], T]) -> T:
        """Call `read`, and once more with the descriptor released if no other one was free."""
        try:
            return read()
        except OSError as error:
            if error.errno not in (errno.EMFILE, errno.ENFILE) or not self.release():
                raise
        try:
            return read()
        finally:
            self.acquire()


class _Finder:
    """Python's path finder, with the spare descriptor for listing directories."""

    def __init__(self, spare: _Spare) -> None:
        self._spare = spare

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        self._spare.acquire()
        spec = self._spare.call(partial(PathFinder.find_spec, name, path, target))
        loader: Any = spec and spec.loader
        # Each module of Python code has a loader of its own. The archive has only bytecode.
        if type(loader) in (SourceFileLoader, SourcelessFileLoader):
            loader.get_data = partial(self._read, loader.get_data)
        return spec

    def _read[T](self, read: Callable[[str], T], name: str) -> T:
        return self._spare.call(partial(read, name))
