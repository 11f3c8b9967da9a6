"""One client connection: serves its requests one at a time.

A request has no effect until the previous one is complete and its response has been written to the
socket, as when Kafka mutes a channel. Idempotent producers rely on this: a broker remembers only
five batches of each, so it must not store batches behind one that it has not acknowledged.

Most requests need no task. A Fetch or Produce that waits for partitions is kept in the purgatory.
If another response must wait, or one cannot be sent at once, a task takes over. Reading pauses in
both cases.

Limits: `socket.request.max.bytes` and `queued.max.request.bytes`, and those of `large_responses`.
"""

from __future__ import annotations

import logging
from dataclasses import dataclass
from struct import Struct
from typing import TYPE_CHECKING

import trio

from kbroker.broker.requests.services import CloseConnection
from kbroker.common.containment import contain, contained
from kbroker.storage.disk.interface import FileRange
from kbroker.storage.errors import DiskError

from .buffers import POOLED_BUFFER_BYTES
from .dispatch import Deferred, LargeAnswer, Pending

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Coroutine

    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.common.network.transport import Transport
    from kbroker.storage.disk.interface import File

    from .buffers import BufferPool, RequestMemory
    from .dispatch import Answer, Dispatched, Dispatcher
    from .held_responses import Send
    from .purgatory import Purgatory
    from .readiness import ReadinessSource
    from .sasl_session import SaslSession
    from .workers import Worker, Workers

    _Waiting = Coroutine[object, object, None] | Pending

FILE_SEND_BYTES_MAX = 1 << 18
# Bytes checked and read into the page cache at a time. They must be sent before they are evicted.
READ_AHEAD_BYTES_MAX = 1 << 20
# If the client stalls for longer, the pages may have been evicted.
RESIDENT_S = 1.0
# Limits on one turn before other connections run. Small requests may have large responses.
REQUESTS_A_TURN_MAX = 64
ANSWERED_BYTES_MAX = 64 * 1024
_REQUEST_SHARE = ANSWERED_BYTES_MAX // REQUESTS_A_TURN_MAX
_TLS_HANDSHAKE = 0x1603  # as a ClientHello begins
_unpack_size = Struct(">i").unpack_from
CLOSED = (trio.BrokenResourceError, trio.ClosedResourceError, OSError)

log = logging.getLogger("kbroker.connection")


@dataclass(frozen=True, slots=True, kw_only=True, eq=False, repr=False)
class Shared:
    """The parts that a server's connections share. `securing.py` replaces some for one of them."""

    dispatcher: Dispatcher | SaslSession
    buffers: BufferPool
    memory: RequestMemory
    disk_threads: trio.CapacityLimiter  # for read-ahead
    readiness: ReadinessSource
    purgatory: Purgatory
    workers: Workers  # tasks that wait for other responses
    closed: Callable[[Connection], None]  # called when one has closed


class Connection:
    """Serves one transport until either side ends it, and closes it then."""

    __slots__ = (
        "_buffer",
        "_end",
        "_held",
        "_is_busy",
        "_is_muted",
        "_lacks_memory",
        "_pending",
        "_shared",
        "_taken_bytes",
        "_throttling",
        "_ticket",
        "_transport",
        "_worker",
        "info",
        "is_closed",
        "is_ending",
        "waits_since",
    )

    def __init__(self, transport: Transport, info: ConnectionInfo, shared: Shared) -> None:
        self.info = info
        self.is_closed = False
        self.is_ending = False  # it was told to stop, or is closed
        # When the current wait began, on Trio's clock: for a request, a response, or the client to
        # read.
        self.waits_since = trio.current_time()
        self._transport = transport
        self._shared = shared
        self._buffer: bytearray | None = None  # received but unhandled bytes
        self._end = 0  # bytes used in `_buffer`
        self._taken_bytes = 0  # `memory` reserved for a partial request
        self._lacks_memory = False
        self._throttling: trio.CancelScope | None = None  # of the wait that a quota imposes
        self._held: Answer | None = None  # a response, until `_send_held`
        self._pending: Pending | None = None  # a response in the purgatory
        self._ticket = 0  # its place there
        self._is_busy = False  # a response is held, pending or with a task; reading is paused
        self._is_muted = False  # removed from `readiness`
        self._worker: Worker | None = None  # working for this connection
        shared.readiness.add(transport, self)

    @property
    def is_idle(self) -> bool:
        return not self._is_busy

    def stop(self) -> None:
        """Take no further request. The current one still gets its response."""
        self.is_ending = True
        if self._throttling is not None:
            self._throttling.cancel()
        self._mute()
        self._settle()

    def close(self) -> None:
        """Close the connection now, dropping any outstanding response."""
        if self.is_closed:
            return
        self.is_closed = self.is_ending = True
        shared = self._shared
        if self._worker is not None:
            self._worker.cancel()
        if self._pending is not None:
            shared.purgatory.remove(self._ticket)
            with contained("giving up a delayed response"):
                self._pending.delayed.stop_watching()
            self._pending = None
        if self._buffer is not None:
            shared.buffers.give_back(self._buffer)
            self._buffer = None
        if self._lacks_memory:
            shared.memory.forget(self._take_memory)
        if self._taken_bytes:
            self._give_memory_back()
        if not self._is_muted:
            shared.readiness.remove(self._transport)
        self._transport.close()
        shared.closed(self)

    # Reading.

    def read(self, now_s: float) -> Send | None:
        """Handle the available bytes as far as possible without waiting. Implements Reader."""
        try:
            if self._is_busy:
                if self.info.on_close is not None and self._transport.is_at_end():
                    self.info.lost()  # the request continues: its sender may expect no response
                self._mute()
                return None
            self.waits_since = now_s
            answer = self._receive()
            if type(answer) is bytes:
                self._held = answer
                self._is_busy = True
                return self._send_held
            waiting = self._take_turn() if answer is None else self._respond(answer)
            if waiting is not None:
                self._begin(waiting)
        except Exception as error:
            self._close_after(error)
        return None

    def resume(self, now_s: float, *, is_expired: bool) -> Send | None:
        """Complete the pending response if it need not wait longer. Implements Owner."""
        pending = self._pending
        assert pending is not None
        try:
            if not pending.complete(is_expired=is_expired):
                return None
        except Exception as error:
            self._close_after(error)
            return None
        if self.is_closed:
            return None
        self._shared.purgatory.remove(self._ticket)
        self._pending = None
        self._held = pending.answer
        self.waits_since = now_s
        return self._send_held

    def _send_held(self) -> None:
        """Send the response that `read` or `resume` has held back, then serve buffered requests."""
        held, self._held = self._held, None
        if self.is_closed:
            return
        try:
            waiting = None if held is None else self._respond(held)
            if waiting is None and self._buffer is not None and not self.is_ending:
                waiting = self._take_turn()
            if waiting is not None:
                self._begin(waiting)
                return
            self._is_busy = False
            if self._is_muted:
                self._settle()
        except Exception as error:
            self._close_after(error)

    def _receive(self) -> Dispatched:
        """Receive the available bytes into the buffer, or dispatch them if they are one request."""
        shared, buffer = self._shared, self._buffer
        if buffer is None:
            view = shared.buffers.peek()
        else:
            if self._end == len(buffer):
                buffer = self._buffer = self._larger(buffer)
            view = memoryview(buffer)[self._end :]
        try:
            received = self._transport.receive_nowait(view)
        except BlockingIOError:
            if buffer is not None:
                self._keep(buffer, self._end)
            return None
        if not received:
            self.close()
            return None
        if buffer is None:
            if (
                0 <= _unpack_size(view)[0] == received - 4 <= shared.dispatcher.request_bytes_max
                and not self.info.throttled_until_s
            ):
                # Exactly one request, with nothing before it, needs no buffer of its own.
                return shared.dispatcher.dispatch(view[4:received], self.info)
            self._buffer = shared.buffers.take()
        self._end += received
        return None

    def _take_turn(self) -> _Waiting | None:
        """Serve the buffered requests. Return what the next one must wait for, or None.

        That is a response, a throttle, or the turn of other connections.
        """
        buffer, end = self._buffer, self._end
        if buffer is None:
            return None
        view = memoryview(buffer)
        start = 0
        waiting: _Waiting | None = None
        room = ANSWERED_BYTES_MAX
        dispatcher = self._shared.dispatcher
        while waiting is None and end - start >= 4:
            (size,) = _unpack_size(buffer, start)
            if not 0 <= size <= dispatcher.request_bytes_max:
                raise CloseConnection(_bad_size(size, dispatcher.request_bytes_max))
            stop = start + 4 + size
            if stop > end:
                break
            if self.info.throttled_until_s:
                waiting = self._wait_out_throttle()
            elif room <= 0:
                waiting = _let_others_run()
            else:
                answer = dispatcher.dispatch(view[start + 4 : stop], self.info)
                start = stop
                room -= _REQUEST_SHARE + (len(answer) if type(answer) is bytes else 0)
                if answer is not None:
                    waiting = self._respond(answer)
        left = end - start
        if start:
            if left:
                view[:left] = view[start:end]
            if self._taken_bytes:
                self._give_memory_back()
        self._keep(buffer, left)
        if (
            waiting is None
            and left >= 4
            and self._shared.memory.is_limited
            and not self._taken_bytes
        ):
            self._take_memory()
        return waiting

    def _keep(self, buffer: bytearray, end: int) -> None:
        """Keep a partial request, copying it out of the pooled buffer if buffers are scarce."""
        pool = self._shared.buffers
        if not end:
            pool.give_back(buffer)
            self._buffer = None
        elif pool.is_scarce and end < len(buffer) == POOLED_BUFFER_BYTES:
            self._buffer = buffer[:end]
            pool.give_back(buffer)
        self._end = end

    def _larger(self, full: bytearray) -> bytearray:
        """Move a partial frame into a larger buffer.

        The buffer grows as bytes arrive, so that a claimed size alone costs no memory.
        """
        end = len(full)
        if end < POOLED_BUFFER_BYTES:
            larger = self._shared.buffers.take()
        else:
            larger = bytearray(min(_frame_size(full), 2 * end))
        larger[:end] = full
        self._shared.buffers.give_back(full)
        return larger

    def _take_memory(self) -> None:
        """Reserve memory for the partial request, and pause reading until it is granted."""
        assert self._buffer is not None
        size = _frame_size(self._buffer)
        self._lacks_memory = not self._shared.memory.take(size, self._take_memory)
        if self._lacks_memory:
            self._mute()
        else:
            self._taken_bytes = size
            self._settle()

    def _give_memory_back(self) -> None:
        size, self._taken_bytes = self._taken_bytes, 0
        self._shared.memory.give_back(size)

    def _mute(self) -> None:
        if not self._is_muted and not self.is_closed:
            self._is_muted = True
            self._shared.readiness.remove(self._transport)

    def _settle(self) -> None:
        """Resume reading, or finish closing, once nothing blocks it."""
        if self._is_busy or self.is_closed:
            return
        if self.is_ending:
            self.close()
        elif self._is_muted and not self._lacks_memory:
            self._is_muted = False
            self._shared.readiness.add(self._transport, self)

    def _close_after(self, error: Exception) -> None:
        if isinstance(error, CloseConnection):
            log.info("closing the connection %s: %s", self.info.connection_id, error)
        elif not isinstance(error, CLOSED):  # the peer may disconnect at any time
            contain(error, f"the connection {self.info.connection_id}", log)
        self.close()

    # Waiting.

    def _begin(self, waiting: _Waiting) -> None:
        self._is_busy = True
        if not isinstance(waiting, Pending):
            self._worker = self._shared.workers.begin(self, self._work(waiting))
            if self.is_closed:
                self._worker.cancel()
        elif self.is_closed:
            waiting.delayed.stop_watching()
        else:
            self._pending = waiting
            self._ticket = self._shared.purgatory.add(waiting.delayed, self)

    async def run(self, work: Awaitable[None]) -> None:
        """Await `work` in a worker's task, and close the connection if it fails."""
        try:
            await work
        except Exception as error:
            self._close_after(error)
        finally:
            self._worker = None

    async def _work(self, waiting: _Waiting | None) -> None:
        """Await `waiting`, then handle the buffered requests. Reading is paused meanwhile."""
        while waiting is not None:
            self.waits_since = trio.current_time()
            if isinstance(waiting, Pending):
                self._begin(waiting)
                return
            await waiting
            waiting = None if self.is_ending else self._take_turn()
        self._is_busy = False
        self.waits_since = trio.current_time()  # for the next request
        self._settle()

    async def _wait_out_throttle(self) -> None:
        """Hold back the next request until the client's throttle time is over, or until `stop`."""
        if not self.is_ending:
            with trio.CancelScope() as self._throttling:
                await trio.sleep_until(self.info.throttled_until_s)
        self.info.throttled_until_s = 0.0

    async def _respond_later(self, coroutine: Awaitable[Answer | None]) -> None:
        answer = await coroutine
        if answer is not None:
            await self._send(answer)

    # Sending.

    def _respond(self, answer: Answer | Deferred | Pending) -> _Waiting | None:
        """Send a response without waiting. Return what is left to wait for, if anything."""
        if type(answer) is bytes:
            try:
                sent = self._transport.send_nowait(answer, False)
            except BlockingIOError:
                sent = 0
            return (
                None if sent == len(answer) else self._send_rest(memoryview(answer)[sent:], False)
            )
        if isinstance(answer, Pending):
            return answer
        if isinstance(answer, Deferred):
            return self._respond_later(answer.coroutine)
        return self._send(answer)

    async def _send(self, answer: Answer) -> None:
        if isinstance(answer, bytes):
            await self._send_bytes(answer, False)
            return
        if type(answer) is LargeAnswer:
            await answer.responses.send(answer, self._send_bytes)
            return
        last = len(answer) - 1
        for i, chunk in enumerate(answer):
            if isinstance(chunk, FileRange):
                await self._send_file(chunk)
            else:
                assert isinstance(chunk, bytes | memoryview)
                await self._send_bytes(chunk, i < last)

    async def _send_bytes(self, data: bytes | memoryview, more: bool) -> None:
        transport = self._transport
        try:
            sent = transport.send_nowait(data, more)
        except BlockingIOError:
            sent = 0
        if sent == len(data):
            return
        await self._send_rest(memoryview(data)[sent:], more)

    async def _send_rest(self, rest: memoryview, more: bool) -> None:
        transport = self._transport
        while rest:
            self.waits_since = trio.current_time()
            await transport.wait_writable()
            try:
                rest = rest[transport.send_nowait(rest, more) :]
            except BlockingIOError:
                continue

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
                since = self.waits_since = trio.current_time()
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
        self.waits_since = trio.current_time()
        try:
            await trio.to_thread.run_sync(
                file.warm, position, size, limiter=self._shared.disk_threads
            )
        except DiskError as error:
            raise CloseConnection(str(error)) from error


async def _let_others_run() -> None:
    await trio.lowlevel.checkpoint()


def _bad_size(size: int, request_bytes_max: int) -> str:
    if size >> 16 == _TLS_HANDSHAKE:
        return "the client uses TLS, and this listener does not"
    return (
        f"the request has an invalid size of {size} bytes "
        f"(socket.request.max.bytes={request_bytes_max})"
    )


def _frame_size(buffer: bytearray) -> int:
    """Return the size of the first frame in `buffer`, including its size field."""
    return 4 + int.from_bytes(buffer[:4], "big")
