"""A plain blocking connection that speaks Kafka's protocol, with kbroker.wire's messages.

It retries nothing and hides nothing: what the broker answers is what a test sees. Every
connection belongs to a `Connector`, so none can be opened without a decision about the guard.
"""

import socket
import ssl
import struct
import time
from collections import deque
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from math import inf
from typing import TYPE_CHECKING, Self

from kbroker.compat.fatal import avoiding
from kbroker.compat.kit.frames import body_position, request_frame
from kbroker.compat.served import Prefer, nearest, restored
from kbroker.wire.codec import decode
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence
    from pathlib import Path

    from kbroker.compat.fatal import Fatal
    from kbroker.compat.guard import Guard
    from kbroker.compat.login import Login
    from kbroker.wire.message import Message


FRAME_BYTES_MAX = 256 << 20
RECENT = 6  # exchanges, among which a third equal one is taken for a poll
HISTORY_MAX = 200
TIMEOUT_S = 60
CLIENT_ID = "compat"


class ConnectionClosed(OSError):
    """The broker closed the connection, as it does in reaction to some requests."""


@dataclass
class Connector:
    """Opens the raw connections of a run, and has what they share.

    Only a broker that the caller may damage, such as one that it started, goes without a `guard`.
    """

    guard: Guard | None
    login: Login | None = None
    timeout_max_s: float = inf
    # The address to connect to, by the address that the broker advertises.
    routes: Mapping[tuple[str, int], tuple[str, int]] = field(default_factory=dict)
    home_node: int | None = None  # the broker that raw requests go to, if there are several
    fatal: Sequence[Fatal] = ()
    waits: Path | None = None  # a folder in which the processes of a run share how waits ended
    # While a test runs, this is called with the API key and version of every request.
    noting: Callable[[int, int], None] | None = None
    # The last request of any connection, its version and its response, for reports.
    latest: tuple[Message, int, Message | None] | None = None
    history: deque[tuple[Message, int, Message]] = field(
        default_factory=lambda: deque(maxlen=HISTORY_MAX)
    )

    def connect(
        self, host: str, port: int, timeout_s: float = TIMEOUT_S, *, login: Login | None = None
    ) -> RawClient:
        """Connect with `login`, or else with that of the run."""
        return RawClient(host, port, self, timeout_s, login)

    def capped(self, timeout_s: float) -> float:
        """Return a timeout, shortened to what the run allows."""
        return min(timeout_s, self.timeout_max_s)

    def is_elsewhere(self, node_id: int) -> bool:
        """Return whether this is another broker than the one that raw requests go to."""
        return self.home_node not in (None, node_id)

    def remember(self, exchange: tuple[Message, int, Message]) -> None:
        """Add to the history, but only the start of a poll, which would push out all else."""
        if list(self.history)[-RECENT:].count(exchange) < 2:
            self.history.append(exchange)


class RawClient:
    """One connection. `exchange` takes and gives whole frames, without their size."""

    def __init__(
        self,
        host: str,
        port: int,
        connector: Connector,
        timeout_s: float = TIMEOUT_S,
        login: Login | None = None,
    ) -> None:
        self.connector = connector
        self._login = login or connector.login
        host, port = connector.routes.get((host, port), (host, port))
        self._socket = socket.create_connection((host, port), connector.capped(timeout_s))
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._correlation_id = 0
        # Requests as written and as sent, and their versions, until the response is read.
        self._sent: dict[int, tuple[Message, Message, int]] = {}
        self._is_logging_in = False
        self._renew_at = inf  # the SASL session
        self._unanswered: float = 0  # frames; infinite once that is unknown
        self._begun = b""  # the part of the next response that `has_response` has read
        if self._login is not None:
            try:
                self._socket = self._login.wrap(self._socket, host)
                self._log_in(self._login)
            except BaseException:
                self.close()
                raise

    def _log_in(self, login: Login) -> None:
        """Log in, or renew the session."""
        self._renew_at = inf
        with self.logging_in():
            lifetime_s = login.authenticate(self.ask)
        self._renew_at = time.monotonic() + lifetime_s

    @contextmanager
    def logging_in(self) -> Iterator[None]:
        """Hide the requests of this block from tests and reports, since they hold secrets."""
        before = self._correlation_id, self.connector.latest
        self._is_logging_in = True
        try:
            yield
        finally:
            self._is_logging_in = False
            self._correlation_id, self.connector.latest = before

    def screened[R: Message](self, response: R) -> R:
        """Return a response without what the guard hides."""
        if self.connector.guard is not None:
            self.connector.guard.screen(response)
        return response

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._socket.close()

    def set_timeout(self, timeout_s: float) -> None:
        """Set the timeout of later reads and writes."""
        self._socket.settimeout(self.connector.capped(timeout_s))

    @cached_property
    def served(self) -> dict[int, range]:
        """Return the advertised versions by API key. At first, no response may be outstanding."""
        frame = self.exchange(request_frame(ApiVersionsRequest(), 0, 0, CLIENT_ID))
        position = body_position(ApiVersionsRequest.API_KEY, 0, frame, 0)
        found = decode(ApiVersionsResponse, 0, frame, position).api_keys
        return {one.api_key: range(one.min_version, one.max_version + 1) for one in found}

    def version_of(self, message: type[Message], version: int | Prefer) -> int:
        """Return the version in which a request is sent, or -1 if there is none."""
        if isinstance(version, int):
            return version
        found = nearest(self.served, message.API_KEY or 0, version)
        return -1 if found is None else found

    def ask[R: Message](self, request: Message, version: int | Prefer, response: type[R]) -> R:
        """Send a request and read its response, of the class given.

        Pass a number only if that version is under test. With `Prefer`, this may raise NotServed.
        """
        correlation_id = self.send(request, version)
        return self.receive(correlation_id, version, response)

    def send(self, request: Message, version: int | Prefer) -> int:
        """Send a request without waiting, and return its correlation id."""
        served = self.served if isinstance(version, Prefer) else {}
        sent, version = avoiding(self.connector.fatal, request, version, served)
        noting = self.connector.noting
        self._correlation_id += 1
        if not self._is_logging_in:
            if noting is not None:
                noting(request.API_KEY or 0, version)
            self._sent[self._correlation_id] = request, sent, version
            self.connector.latest = sent, version, None
        self.send_frame(request_frame(sent, version, self._correlation_id, CLIENT_ID))
        return self._correlation_id

    def send_only(self, request: Message, version: int | Prefer) -> None:
        """Send a request that gets no response. A SASL session is then still renewed."""
        del self._sent[self.send(request, version)]
        self._unanswered -= 1

    def has_response(self, timeout_s: float) -> bool:
        """Return whether the next response begins within this time. Raises ConnectionClosed."""
        usual_s = self._socket.gettimeout()
        self._socket.settimeout(timeout_s)
        try:
            self._begun = self._begun or self._read_exactly(1)
        except TimeoutError:
            return False
        finally:
            self._socket.settimeout(usual_s)
        return True

    def receive[R: Message](
        self, correlation_id: int, version: int | Prefer, response: type[R]
    ) -> R:
        """Read the next response, which must be to that request."""
        unknown = None, None, self.version_of(response, version)
        request, sent, used = self._sent.pop(correlation_id, unknown)
        self.connector.latest = None if sent is None else (sent, used, None)
        frame = self.read_frame()
        position = body_position(response.API_KEY or 0, used, frame, correlation_id)
        decoded = self.screened(decode(response, used, frame, position))
        self.connector.latest = None if sent is None else (sent, used, decoded)
        if sent is not None and self.connector.guard is not None:
            self.connector.remember((sent, used, decoded))
        return restored(request, version, used, decoded) if isinstance(version, Prefer) else decoded

    def exchange(self, frame: bytes) -> bytes:
        """Send one request frame and read one response frame."""
        self.send_frame(frame)
        return self.read_frame()

    def exchange_token(self, token: bytes) -> bytes:
        """Send a SASL token after SaslHandshake v0. It is no request, so the guard has no say."""
        self._socket.sendall(struct.pack(">i", len(token)) + token)
        self._unanswered += 1
        return self.read_frame()

    def send_frame(self, frame: bytes) -> None:
        """Send a frame with its size in front. Several may be under way."""
        if self._login and not self._unanswered and time.monotonic() > self._renew_at:
            self._log_in(self._login)
        self._send(struct.pack(">i", len(frame)) + frame)
        self._unanswered += 1

    def send_bytes(self, data: bytes) -> None:
        """Send bytes as they are, sizes and all.

        Raises ConnectionClosed if the broker has closed the connection, and this end knows of it.
        Raises Unsafe, and sends nothing, if the guard objects.
        """
        self._send(data)
        self._unanswered = inf

    def _send(self, data: bytes) -> None:
        if self.connector.guard is not None:
            self.connector.guard.check(data)
        try:
            self._socket.sendall(data)
        except (BrokenPipeError, ConnectionResetError, ssl.SSLEOFError) as error:
            raise ConnectionClosed("closed by the broker") from error

    def read_frame(self) -> bytes:
        """Read the next response frame.

        Raises ConnectionClosed if the broker closed the connection, TimeoutError if it is silent.
        """
        begun, self._begun = self._begun, b""
        (size,) = struct.unpack(">i", begun + self._read_exactly(4 - len(begun)))
        if not 0 <= size <= FRAME_BYTES_MAX:
            raise ValueError(f"a frame of {size} bytes")
        self._unanswered -= 1
        return self._read_exactly(size)

    def _read_exactly(self, size: int) -> bytes:
        data = bytearray(size)
        view = memoryview(data)
        timeout_s = self._socket.gettimeout()
        deadline = time.monotonic() + (timeout_s or 0)
        while view:
            try:
                count = self._socket.recv_into(view)
            except ConnectionResetError as error:
                raise ConnectionClosed("reset by the broker") from error
            if not count:
                raise ConnectionClosed(f"closed with {len(view)} of {size} bytes to come")
            view = view[count:]
            if view and self.connector.guard is not None and time.monotonic() > deadline:
                raise TimeoutError("the response trickles in")
        return bytes(data)
