"""Tunes the garbage collector, the allocator and the thread switches of kbroker's own processes.

Only commands and the processes of fixtures may call these functions. A broker may also run in a
user's process, so it uses only `PROCESS`, which does nothing there.
"""

import atexit
import gc
import sys
import threading
from contextlib import contextmanager
from importlib import import_module
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import ModuleType

# How long a log cleaner thread may keep the event loop from running. During cleaning, the 99th
# percentile of produce latency is 6 ms with Python's default of 5 ms, 2 ms with 0.1 ms, and 0.5 ms
# with this value.
SWITCH_S: Final = 0.00003
# glibc may keep twice as much free. That holds the blocks or windows of the two large batches that
# are validated at a time, and lz4's buffer of up to 4 MiB.
REUSED_BLOCK_BYTES: Final = 8 << 20
# The collector does run after this many new objects, so a postponement that lasts leaks no more.
POSTPONED_OBJECTS_MAX: Final = 5_000_000
_M_ARENA_MAX: Final = -8  # mallopt(3)
_THROUGHPUT_THRESHOLDS: Final = (20_000, 5, 5)  # a full collection after some 700,000 new objects


def begin_start() -> None:
    """Collect no garbage until `end_start`, since imports and a broker's start leave little.

    Collecting costs a fifth of a start with 10,000 partitions.
    """
    gc.disable()


def end_start() -> None:
    """Collect garbage from now on, except among the objects of the start.

    Scanning them blocks all requests for 0.2 s with 10,000 partitions, and for 0.4 s with a million
    committed offsets. Reference counting still frees objects outside cycles, and no short-lived
    object is in a cycle.
    """
    gc.freeze()
    gc.enable()


def share_objects_with_forks() -> None:
    """Hide all objects from the collector, which in a fork would touch, and so copy, each one."""
    gc.freeze()


def skip_collection_at_exit() -> None:
    """Keep Python's exit from searching all modules for cycles, which takes up to 0.1 s."""
    atexit.register(gc.freeze)


@contextmanager
def without_collection() -> Iterator[None]:
    """Pause the garbage collector for a block that keeps most of its new objects."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


def import_without_collection(name: str) -> ModuleType:
    """Import a module, and leave its objects out of the young collections."""
    if name not in sys.modules and gc.isenabled():
        with without_collection():
            import_module(name)
            if not gc.get_freeze_count():
                # This moves all objects to the oldest generation without scanning them.
                gc.freeze()
                gc.unfreeze()
    return import_module(name)


@contextmanager
def tuned_for_a_broker() -> Iterator[None]:
    """Tune this process for short pauses. Call `end_start` once the block's broker serves."""
    switch_s = sys.getswitchinterval()
    sys.setswitchinterval(SWITCH_S)
    begin_start()
    try:
        with _own_process():
            yield
    finally:
        gc.enable()
        sys.setswitchinterval(switch_s)


@contextmanager
def tuned_for_throughput() -> Iterator[None]:
    """Trade longer pauses for less CPU, for drills and for commands that move many records."""
    before = gc.get_threshold()
    gc.set_threshold(*_THROUGHPUT_THRESHOLDS)
    try:
        with _own_process():
            yield
    finally:
        gc.set_threshold(*before)


class _Process:
    """This process, which brokers in several threads may share."""

    def __init__(self) -> None:
        self.is_own = False  # True while it exists to run brokers
        self._lock = threading.Lock()
        self._postponements = 0
        self._usual_threshold: int | None = None  # while another one is set

    def postpone_collections(self) -> None:
        """Postpone collections until each call has been followed by `resume_collections`.

        The objects of a large response would survive the young collections, and so cause a full
        one, which scans the whole state of the broker in one pause. Reference counting frees them
        anyway, and the collector then finds as few new objects as if they had never existed.
        """
        with self._lock:
            self._postponements += 1
            if self.is_own and self._usual_threshold is None:
                self._usual_threshold = gc.get_threshold()[0]
                gc.set_threshold(POSTPONED_OBJECTS_MAX)

    def resume_collections(self) -> None:
        with self._lock:
            self._postponements -= 1
            if not self._postponements and self._usual_threshold is not None:
                gc.set_threshold(self._usual_threshold)
                self._usual_threshold = None

    @contextmanager
    def postponing_collections(self) -> Iterator[None]:
        self.postpone_collections()
        try:
            yield
        finally:
            self.resume_collections()

    def return_free_memory(self) -> None:
        """Return the heap's free memory to the system. This blocks."""
        from .processes import trim_heap  # here, since every command imports this module

        if self.is_own:
            trim_heap()


PROCESS: Final = _Process()


@contextmanager
def _own_process() -> Iterator[None]:
    _keep_freed_buffers()
    _save_address_space()
    was_own, PROCESS.is_own = PROCESS.is_own, True
    try:
        yield
    finally:
        PROCESS.is_own = was_own


def _keep_freed_buffers() -> None:
    """Stop glibc from returning the buffers of each large request to the system.

    Faulting their pages in again costs more CPU than the rest of a Produce. glibc shrinks its heap
    when twice the largest mapped block that it has freed is unused (mallopt(3), "dynamic mmap
    threshold"), and one request's buffers and copies exceed that. Freeing a larger block raises the
    threshold. It touches no pages, and unlike `mallopt` does not make the start import ctypes.
    """
    bytes(REUSED_BLOCK_BYTES)


def _save_address_space() -> None:
    """Stop glibc from reserving a heap of 64 MiB for each thread, if `ulimit -v` is set."""
    from . import address_space, libc  # here, since every command imports this module

    if address_space.address_space_limit() is not None:
        libc.call_if_present("mallopt", _M_ARENA_MAX, 1)
