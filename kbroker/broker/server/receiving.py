"""Receives a connection's bytes, and cuts them into frames: a size of four bytes, and a request.

Limits: `socket.request.max.bytes` and `queued.max.request.bytes`.
"""

from struct import Struct
from typing import TYPE_CHECKING, Final

from kbroker.broker.requests.memory import POOLED_BUFFER_BYTES
from kbroker.broker.requests.services import CloseConnection

from .encoding import SIZE_BYTES

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.requests.memory import RequestMemory
    from kbroker.common.network.transport import Transport

    from .buffers import BufferPool

_NO_BUFFER: Final = memoryview(b"")
_TLS_HANDSHAKE: Final = 0x1603  # as a ClientHello begins
_unpack_size: Final = Struct(">i").unpack_from


class ReceiveBuffer:
    """The bytes that one connection has received and not yet handled.

    They are `size` bytes from `_start` on, in one of three kinds of buffer:

    - The pool's spare one, which all connections share. Most requests are handled there. So
      `receive` must be followed by `drop`, `keep` or `clear` before another connection reads.
    - One that the pool has lent, for bytes that must wait.
    - One of its own, for a larger frame or while the pool's are scarce. It is never reused.
    """

    __slots__ = ("_buffer", "_memory", "_pool", "_reserved_bytes", "_start", "size")

    def __init__(self, pool: BufferPool, memory: RequestMemory) -> None:
        self.size = 0
        self._start = 0
        self._buffer = _NO_BUFFER
        self._pool = pool
        self._memory = memory
        self._reserved_bytes = 0  # of `memory`, for the first frame

    def receive(self, transport: Transport) -> bool:
        """Add the bytes that have arrived. Return False if the client has closed the connection."""
        if self.size:
            space = self._make_space()
        else:
            space = self._buffer = self._pool.spare
        try:
            received = transport.receive_nowait(space)
        except BlockingIOError:
            return True
        self.size += received
        return received > 0

    def first_frame(self, bytes_max: int) -> memoryview | None:
        """Return the first frame without its size, or None if it is incomplete.

        Raises CloseConnection if its size is negative or above `bytes_max`.
        """
        if self.size < SIZE_BYTES:
            return None
        (size,) = _unpack_size(self._buffer, self._start)
        if not 0 <= size <= bytes_max:
            raise CloseConnection(_describe_bad_size(size, bytes_max))
        start = self._start + SIZE_BYTES
        return self._buffer[start : start + size] if SIZE_BYTES + size <= self.size else None

    def drop(self, frame: memoryview) -> None:
        """Forget the first frame, whose bytes may be overwritten from now on."""
        frame_bytes = SIZE_BYTES + len(frame)
        if frame_bytes < self.size:
            self._start += frame_bytes
            self.size -= frame_bytes
            self.keep()
            self._release_memory()
        elif self._buffer is self._pool.spare:  # there is nothing to give back
            self._buffer, self.size = _NO_BUFFER, 0
        else:
            self.clear()

    def clear(self) -> None:
        """Forget all bytes, and give back the buffer and the reserved memory."""
        self._pool.give_back(self._buffer)
        self._buffer = _NO_BUFFER
        self._start = self.size = 0
        self._release_memory()

    def keep(self) -> None:
        """Keep the bytes during a wait: in a pooled buffer, or in a copy if such are scarce."""
        if not self.size:
            self.clear()
            return
        if self._buffer is self._pool.spare:
            self._buffer = self._pool.take()  # the same buffer, but no longer shared
        if self._pool.is_scarce and self.size < len(self._buffer) == POOLED_BUFFER_BYTES:
            self._move_to(memoryview(bytearray(self.size)))

    def reserve_memory(self, retry: Callable[[], None]) -> bool:
        """Reserve memory for the incomplete frame, or else return False and call `retry` later."""
        if self._reserved_bytes or self.size < SIZE_BYTES or not self._memory.is_limited:
            return True
        if not self._memory.take(self._frame_bytes(), retry):
            return False
        self._reserved_bytes = self._frame_bytes()
        return True

    def _release_memory(self) -> None:
        if reserved := self._reserved_bytes:
            self._reserved_bytes = 0
            self._memory.give_back(reserved)

    def _make_space(self) -> memoryview:
        """Return free space that follows the incomplete frame."""
        if len(self._buffer) < POOLED_BUFFER_BYTES:
            self._move_to(self._pool.take())
        elif self._start:
            self._move_to(self._buffer)
        elif self.size == len(self._buffer):
            # It grows as bytes arrive, so that a claimed size alone costs no memory.
            self._move_to(memoryview(bytearray(min(self._frame_bytes(), 2 * self.size))))
        return self._buffer[self.size :]

    def _move_to(self, buffer: memoryview) -> None:
        """Move the bytes to the start of a buffer, and use that from now on."""
        buffer[: self.size] = self._buffer[self._start : self._start + self.size]
        if buffer is not self._buffer:
            self._pool.give_back(self._buffer)
        self._buffer, self._start = buffer, 0

    def _frame_bytes(self) -> int:
        """Return the size of the first frame, including its size field."""
        size: int = _unpack_size(self._buffer, self._start)[0]
        return SIZE_BYTES + size


def _describe_bad_size(size: int, request_bytes_max: int) -> str:
    if size >> 16 == _TLS_HANDSHAKE:
        return "the client uses TLS, and this listener does not"
    return (
        f"the request has an invalid size of {size} bytes "
        f"(socket.request.max.bytes={request_bytes_max})"
    )
