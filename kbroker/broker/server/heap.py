"""Keeps free memory between large requests, and returns it after many connections have closed.

glibc keeps memory that is freed in the middle of its heap. After a large number of connections that
may be hundreds of megabytes. `malloc_trim` gives it back; where it does not exist, nothing is done.
"""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING

import trio

from kbroker.system.processes import trim_heap

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

# Trim when the connection count is this far below its peak and has stopped falling.
FEWER_MIN = 256
CALM_S = 2.0
# glibc may keep twice as much free. Clients send requests of up to about 1 MiB by default.
REUSED_BLOCK_BYTES = 4 << 20


@cache  # once in a process
def keep_freed_buffers() -> None:
    """Stop glibc from returning the buffers of each large request to the system.

    Faulting their pages in again costs more CPU than the rest of a Produce. glibc shrinks its heap
    when twice the largest mapped block that it has freed is unused (mallopt(3), "dynamic mmap
    threshold"), and one request's buffers and copies exceed that. Freeing a larger block raises the
    threshold. It touches no pages, and unlike `mallopt` does not make the start import ctypes.
    """
    bytes(REUSED_BLOCK_BYTES)


class HeapTrimmer:
    """Tracks the number of connections, and trims the heap after many have closed."""

    def __init__(self, trim: Callable[[], Awaitable[None]] | None = None) -> None:
        self._trim = trim or _trim
        self._peak = 0
        self._count = 0
        self._many_gone = trio.Event()

    def count(self, connections: int) -> None:
        """Record the current number of connections."""
        self._count = connections
        if connections > self._peak:
            self._peak = connections
        elif self._peak - connections >= FEWER_MIN:
            self._many_gone.set()

    async def run(self) -> None:
        keep_freed_buffers()
        while True:
            await self._many_gone.wait()
            count = self._count
            await trio.sleep(CALM_S)
            if self._count < count:
                continue  # still falling
            self._many_gone = trio.Event()
            self._peak = self._count
            await self._trim()


async def _trim() -> None:
    await trio.to_thread.run_sync(trim_heap)
