"""One client connection: serves its requests in order. `connection_state.py` has its states.

A request has no effect until the previous one is complete and its response has been written to the
socket, as when Kafka mutes a channel. Idempotent producers rely on this: a broker remembers only
five batches of each, so it must not store batches behind one that it has not acknowledged. And when
that one times out, producers send the others again under a new epoch, which would store them twice.

The exception is a run of requests that would each wait for a sync: offset commits, or batches
without a producer id. Once such a request is in the log, the connection owes its response
(`owed_responses.py`) and takes the next one, if that is of the same kind (`may_overlap` in its
handler). Any other request is DELAYED until nothing is owed.

A connection has no task. The poller calls `read` when bytes arrive, and the purgatory calls
`resume` when a wait is over. Neither sends: each returns `_send_and_continue`, which the caller
runs a moment later, together with those of other connections (`held_responses.py`).
"""

import logging
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import trio

from kbroker.broker.requests.delayed import DelayedCoroutine, DelayedOperation
from kbroker.broker.requests.services import CloseConnection
from kbroker.common.containment import contain
from kbroker.common.events import note_event
from kbroker.storage.log.validator import ORDINARY_BYTES

from .connection_state import (
    CLOSED,
    DELAYED,
    OUT_OF_MEMORY,
    OWES_RESPONSE,
    PAUSED,
    READING,
    RESPONDING,
    SENDING,
    TRANSITIONS,
    State,
)
from .encoding import NO_RESPONSE, ChunkedFrame
from .owed_responses import OwedResponses
from .receiving import ReceiveBuffer
from .sending import Sender, send_some

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.requests.memory import RequestMemory
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.common.network.transport import Transport

    from .buffers import BufferPool
    from .dispatch import Dispatcher
    from .encoding import ResponseFrame
    from .held_responses import Send
    from .large_responses import UnsentResponses
    from .purgatory import Purgatory
    from .readiness import ReadinessSource
    from .route import Dispatched
    from .sasl_session import SaslSession

# A connection with many buffered requests lets others run after reaching one of these.
REQUESTS_A_TURN_MAX = 64
SENT_A_TURN_BYTES_MAX = 64 * 1024
DISCONNECTED = (trio.BrokenResourceError, trio.ClosedResourceError, OSError)

log = logging.getLogger("kbroker.connection")


@dataclass(frozen=True, slots=True, kw_only=True, eq=False, repr=False)
class Shared:
    """The parts that a server's connections share. `securing.py` replaces some for one of them."""

    dispatcher: Dispatcher | SaslSession
    buffers: BufferPool
    memory: RequestMemory
    unsent: UnsentResponses
    disk_threads: trio.CapacityLimiter  # for read-ahead
    readiness: ReadinessSource
    purgatory: Purgatory
    closed: Callable[[Connection], None]  # called when one has closed


class Connection:
    """Serves one transport until either side ends it, and closes it then."""

    __slots__ = (
        "_is_muted",
        "_owed",
        "_received",
        "_response",
        "_shared",
        "_ticket",
        "_transport",
        "info",
        "is_ending",
        "state",
        "waits_since",
    )

    def __init__(self, transport: Transport, info: ConnectionInfo, shared: Shared) -> None:
        self.info = info
        self.state: State = READING
        self.is_ending = False  # it takes no further request
        self.waits_since = trio.current_time()  # for `connections.max.idle.ms`
        self._transport = transport
        self._shared = shared
        self._received = ReceiveBuffer(shared.buffers, shared.memory)
        self._response: ResponseFrame = NO_RESPONSE  # while RESPONDING
        self._owed: OwedResponses | None = None  # during a run of overlapping requests
        self._ticket = 0  # in the purgatory, while DELAYED, SENDING or PAUSED
        self._is_muted = False  # the poller does not watch its socket
        shared.readiness.add(transport, self)

    # The path of a request, in order.

    def read(self, now_s: float) -> Send | None:
        """Receive the bytes that have arrived, and handle the first request. Implements Reader."""
        try:
            if self.state is not READING:
                self._postpone_reading()
            elif self._received.receive(self._transport):
                self.waits_since = now_s
                self.info.validated_bytes = 0
                self._handle_request()
            else:
                self.stop()  # a client that has only stopped sending still gets what is owed
        except Exception as error:
            self.fail(error)
        return self._send_and_continue if self.state is RESPONDING else None

    def _handle_request(self) -> State:
        """Dispatch the first request, unless it is incomplete or must wait. Return the state."""
        dispatcher, info = self._shared.dispatcher, self.info
        if self._owed is not None and self._must_wait_for(self._owed):
            self._wait_for_owed()
            return self.state
        frame = self._received.first_frame(dispatcher.request_bytes_max)
        if frame is None:
            self._wait_for_bytes()
        elif info.throttled_until_s:
            self._pause()
        else:
            info.may_overlap = False
            response = dispatcher.dispatch(frame, info)
            if self._owed is not None:
                self._owe(frame, response)
            elif not isinstance(response, DelayedOperation):
                self._response = response
                self._enter(RESPONDING)
            elif info.may_overlap:
                self._owe(frame, response)
            else:
                self._wait_for(response, DELAYED)
            self._received.drop(frame)
        return self.state

    def _wait_for(self, operation: DelayedOperation[Any], state: State) -> None:
        """Stay in `state` until the purgatory has completed the operation, and calls `resume`."""
        self._enter(state)
        self._ticket = self._shared.purgatory.add(operation, self)
        if self.state is CLOSED:  # the handler has closed it, so `_enter` had no effect
            self._shared.purgatory.cancel(self._ticket)

    def resume(self, result: Any, now_s: float) -> Send:
        """Take the result of the operation that it has waited for. Implements Owner."""
        self.waits_since = now_s
        self.info.validated_bytes = 0
        if self.state is DELAYED:
            self._response = result
            self._enter(RESPONDING)
        else:  # SENDING or PAUSED: there is nothing to send, but requests may be buffered
            self._enter(READING)
        return self._send_and_continue

    def _send_and_continue(self) -> None:
        """Send the response, if it holds one, and go on with any pipelined requests."""
        try:
            if self.state is RESPONDING:
                self._send_response()
            if self._owed is not None:
                self._send_owed()
            if self._received.size:
                self._serve_pipelined()
            if self.state is READING:  # it waits for nothing but the client
                if self.is_ending:
                    self.stop()
                elif self._is_muted:
                    self._unmute()
        except Exception as error:
            self.fail(error)

    def _send_response(self) -> int:
        """Write the response, and return how many bytes the socket took. A task sends the rest."""
        response, self._response = self._response, NO_RESPONSE
        if not isinstance(response, bytes):
            self._send_in_task(response)
            return 0
        sent = send_some(self._transport, response, has_more=False) if response else 0
        if sent < len(response):
            self._send_in_task(ChunkedFrame([memoryview(response)[sent:]]))
        else:
            self._enter(READING)
        return sent

    def _serve_pipelined(self) -> None:
        """Serve the buffered requests, until one is incomplete or must wait."""
        requests, sent = 1, 0  # the one that has just got its response counts too
        while self.state is READING and self._received.size and not self.is_ending:
            if (
                requests >= REQUESTS_A_TURN_MAX
                or sent >= SENT_A_TURN_BYTES_MAX
                # The next batch would take the slow path, which ends a run.
                or (self._owed is not None and self.info.validated_bytes >= ORDINARY_BYTES)
            ):
                self._pause()
                return
            if self._handle_request() is not RESPONDING:
                return
            sent += self._send_response()
            requests += 1

    def _enter(self, state: State) -> None:
        if state in TRANSITIONS[self.state]:
            self.state = state
        elif self.state is not CLOSED:  # a handler may close its own connection, and that is final
            raise AssertionError(f"a connection cannot go from {self.state.name} to {state.name}")

    # A run of requests that share a sync.

    def _owe(self, frame: memoryview, response: Dispatched) -> None:
        """Queue the response behind those that are owed, and go on without sending anything."""
        if self._owed is None:
            self._owed = OwedResponses(self._shared.purgatory, self._note_outcome)
        # Unless its handler says otherwise, a request that waits may not have taken effect yet.
        is_last = isinstance(response, DelayedOperation) and not self.info.may_overlap
        self._owed.add(frame, response, is_last=is_last)
        self._enter(RESPONDING)
        if self.state is CLOSED:  # the handler has closed it
            self._give_up_owed()

    def _must_wait_for(self, owed: OwedResponses) -> bool:
        """Return whether the owed responses must be sent before the first request is touched."""
        dispatcher = self._shared.dispatcher
        try:
            frame = self._received.first_frame(dispatcher.request_bytes_max)
        except CloseConnection:
            return True  # it is raised again afterwards
        if frame is None:
            return self._shared.memory.is_limited  # nothing is sent while it is OUT_OF_MEMORY
        return not (owed.has_room_for(frame) and dispatcher.may_overlap(frame))

    def _wait_for_owed(self) -> None:
        self._received.keep()
        self._enter(DELAYED)

    def _note_outcome(self, now_s: float) -> Send:
        self.waits_since = now_s
        return self._send_and_continue

    def _send_owed(self) -> None:
        """Send the owed responses that are next in order. Other states come back here later."""
        while self._owed is not None and self.state in (READING, DELAYED):
            if (responses := self._owed.take()) is None:
                return
            if not self._owed:
                self._owed = None
            self.info.validated_bytes = 0
            self._response = responses
            self._enter(RESPONDING)
            self._send_response()

    def _give_up_owed(self) -> None:
        if self._owed is not None:
            self._owed.cancel()
            self._owed = None

    # The other waits.

    def _wait_for_bytes(self) -> None:
        """Keep the incomplete request. Stop reading if there is no memory for its rest."""
        self._received.keep()
        if not self._received.reserve_memory(self._memory_freed):
            self._enter(OUT_OF_MEMORY)
            self._mute()

    def _memory_freed(self) -> None:
        self._enter(READING)
        self._unmute()
        self._wait_for_bytes()

    def _pause(self) -> None:
        """Let other connections run, and wait out the client's throttle time if it has one."""
        if self._owed is not None and self.info.throttled_until_s:
            self._wait_for_owed()  # a throttled client gets its responses first (KIP-219)
            return
        until_s, self.info.throttled_until_s = self.info.throttled_until_s, 0.0
        self._received.keep()
        self._wait_for(DelayedCoroutine(trio.sleep_until(until_s)), PAUSED)

    def _send_in_task(self, frame: ChunkedFrame) -> None:
        sender = Sender(self._transport, self._shared.disk_threads, self._note_wait)
        self._wait_for(DelayedCoroutine(sender.send(frame, self._shared.unsent)), SENDING)

    def _note_wait(self) -> None:
        self.waits_since = trio.current_time()

    # Muting. Kafka mutes for each request. That costs two system calls, so here it happens only if
    # bytes arrive before the connection can take them.

    def _postpone_reading(self) -> None:
        if self.info.on_close is not None and self._transport.is_at_end():
            self.info.lost()  # the request continues: its sender may expect no response
        self._mute()

    def _mute(self) -> None:
        if not self._is_muted:
            self._is_muted = True
            self._shared.readiness.remove(self._transport)

    def _unmute(self) -> None:
        self._is_muted = False
        self._shared.readiness.add(self._transport, self)

    # The end.

    @property
    def is_idle(self) -> bool:
        """Whether it waits for its next request."""
        return self.state in (READING, OUT_OF_MEMORY) and self._owed is None

    def stop(self) -> None:
        """Take no further request. Those that have taken effect still get their responses."""
        self.is_ending = True
        if self._owed is None and self.state not in OWES_RESPONSE:
            self.close()
        elif self.state is READING:
            self._wait_for_owed()

    def fail(self, error: Exception) -> None:
        """Log the error that ends the connection, and close it. Implements Owner."""
        if isinstance(error, CloseConnection):
            log.info("closing the connection %s: %s", self.info.connection_id, error)
            if error.is_event:
                note_event("connection", f"{self.info.peer_host} to {self.info.listener}: {error}")
        elif not isinstance(error, DISCONNECTED):  # the peer may disconnect at any time
            contain(error, f"the connection {self.info.connection_id}", log)
        self.close()

    def close(self) -> None:
        """Close the connection now, dropping any outstanding responses."""
        if self.state is CLOSED:
            return
        self._enter(CLOSED)
        self.is_ending = True
        self._shared.purgatory.cancel(self._ticket)
        self._give_up_owed()
        self._shared.memory.forget(self._memory_freed)
        self._received.clear()
        self._mute()
        self._transport.close()
        self._shared.closed(self)
