"""Returns free memory to the system after many connections have closed.

glibc keeps memory that is freed in the middle of its heap. After a large number of connections that
may be hundreds of megabytes. `malloc_trim` gives it back; where it does not exist, nothing is done.
"""

from typing import TYPE_CHECKING

import trio

from kbroker.system.tuning import PROCESS

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

# Trim when the connection count is this far below its peak and has stopped falling.
FEWER_MIN = 256
CALM_S = 2.0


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
    await trio.to_thread.run_sync(PROCESS.return_free_memory)
