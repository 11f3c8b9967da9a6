"""Writes responses. Most need one `send_some`; a long one, or a slow client, needs a `Sender`."""

from typing import TYPE_CHECKING

import trio

from kbroker.broker.requests.services import CloseConnection
from kbroker.storage.disk.interface import FileRange
from kbroker.storage.errors import DiskError

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.common.network.transport import Transport
    from kbroker.storage.disk.interface import File

    from .encoding import ChunkedFrame
    from .large_responses import UnsentResponses

FILE_SEND_BYTES_MAX = 1 << 18
# Bytes checked and read into the page cache at a time. They must be sent before they are evicted.
READ_AHEAD_BYTES_MAX = 1 << 20
# If the client stalls for longer, the pages may have been evicted.
RESIDENT_S = 1.0


class Sender:
    """Writes to one transport, and calls `on_wait` whenever it begins to wait."""

    __slots__ = ("_disk_threads", "_on_wait", "_transport")

    def __init__(
        self, transport: Transport, disk_threads: trio.CapacityLimiter, on_wait: Callable[[], None]
    ) -> None:
        self._transport = transport
        self._disk_threads = disk_threads
        self._on_wait = on_wait

    async def send(self, frame: ChunkedFrame, unsent: UnsentResponses) -> None:
        """Send all chunks. Raises CloseConnection, and the errors of the transport."""
        # The connection may have been closed before this task began.
        await trio.lowlevel.checkpoint_if_cancelled()
        if frame.is_large:
            await unsent.send(frame.chunks, self._send_bytes)
            return
        for count, chunk in enumerate(frame.chunks, 1):
            if isinstance(chunk, FileRange):
                await self._send_file(chunk)
            else:
                await self._send_bytes(memoryview(chunk), count < len(frame.chunks))

    async def _send_bytes(self, rest: memoryview, has_more: bool) -> None:
        transport = self._transport
        while rest := rest[send_some(transport, rest, has_more) :]:
            self._on_wait()
            await transport.wait_writable()

    async def _send_file(self, chunk: FileRange) -> None:
        """Send a file range in chunks, yielding between them. Disk reads happen in a thread."""
        transport, file = self._transport, chunk.file
        position, end = chunk.position, chunk.position + chunk.size
        resident_to = position
        while position < end:
            if position >= resident_to:
                resident_to = min(end, position + READ_AHEAD_BYTES_MAX)
                await self._read_ahead(file, position, resident_to - position)
            size = min(resident_to - position, FILE_SEND_BYTES_MAX)
            try:
                sent = transport.send_file_nowait(file, position, size)
            except BlockingIOError:
                self._on_wait()
                since = trio.current_time()
                await transport.wait_writable()
                if trio.current_time() > since + RESIDENT_S:
                    resident_to = position
                continue
            if not sent:
                # The log promised these bytes; without them the frame cannot be completed.
                missing = end - position
                raise CloseConnection(
                    f"{missing} bytes are missing at position {position} of {file.path}"
                )
            position += sent
            if position < end:
                await trio.lowlevel.checkpoint()

    async def _read_ahead(self, file: File, position: int, size: int) -> None:
        if file.is_resident(position, size):
            return
        self._on_wait()
        try:
            await trio.to_thread.run_sync(file.warm, position, size, limiter=self._disk_threads)
        except DiskError as error:
            raise CloseConnection(str(error)) from error


def send_some(transport: Transport, data: bytes | memoryview, has_more: bool) -> int:
    """Send as many bytes as the socket takes now, and return their number."""
    try:
        return transport.send_nowait(data, has_more)
    except BlockingIOError:
        return 0
