"""One connection to one broker: negotiates versions, sends one request at a time."""

from contextlib import nullcontext
from functools import cache
from math import inf
from struct import Struct
from typing import TYPE_CHECKING, Protocol

import trio

from kbroker.common.inputs import address_text
from kbroker.common.network.transport import WatchedStream, has_ended
from kbroker.system.sockets import error_text
from kbroker.wire import codec, frame
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.errors import EncodeError, ErrorCode, ProtocolError, UnsupportedFieldError
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse

from .errors import ClientError, Disconnected, Refused, Unsupported, check

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping

    from kbroker.common.network.transport import Stream
    from kbroker.common.releases.release import Release
    from kbroker.wire.message import Message


# Fault rules and the journal tell the senders apart by their client ids.
CLIENT_ID = "kbroker"  # a command, which is a client like any other
NODE_CLIENT_ID = "kbroker-node"
LAUNCHER_CLIENT_ID = "kbroker-launcher"  # the process that starts, watches or controls nodes
REQUEST_TIMEOUT_S = 30.0
CONNECT_TIMEOUT_S = 10.0  # Apache Kafka's socket.connection.setup.timeout.ms
RESPONSE_BYTES_MAX = 256 * 1024 * 1024

_NO_TIMEOUT = nullcontext()  # cheaper than a cancel scope without a deadline
_SIZE = Struct(">i")
_CORRELATION_IDS = 1 << 31  # a follower can use them up within days
_TLS_ALERT = b"\x15\x03"  # as a size, this is above RESPONSE_BYTES_MAX

# The version ranges that this client uses, where narrower than the schemas'. In higher versions,
# topics are identified by id, and transactions add partitions implicitly and bump the producer
# epoch when they end. In lower versions, coordinators are looked up one at a time, groups have no
# state, and there is no upgrade type.
COMMAND_VERSIONS: Mapping[int, tuple[int, int]] = {
    ApiKey.PRODUCE: (3, 11),
    ApiKey.FETCH: (4, 12),
    ApiKey.LIST_OFFSETS: (1, 10),
    ApiKey.METADATA: (4, 12),
    ApiKey.OFFSET_COMMIT: (5, 9),
    ApiKey.OFFSET_FETCH: (8, 9),
    ApiKey.FIND_COORDINATOR: (4, 4),
    ApiKey.LIST_GROUPS: (4, 5),
    ApiKey.LEAVE_GROUP: (3, 5),
    ApiKey.INIT_PRODUCER_ID: (0, 4),
    ApiKey.ADD_PARTITIONS_TO_TXN: (0, 3),
    ApiKey.ADD_OFFSETS_TO_TXN: (0, 3),
    ApiKey.TXN_OFFSET_COMMIT: (0, 4),
    ApiKey.END_TXN: (0, 4),
    ApiKey.DELETE_TOPICS: (1, 5),
    ApiKey.UPDATE_FEATURES: (1, 2),
}


if TYPE_CHECKING:
    Connect = Callable[[str, int], Awaitable[Stream]]

    class Ask(Protocol):
        async def __call__[ResponseT: Message](
            self, request: Message, response_class: type[ResponseT]
        ) -> ResponseT: ...


@cache
def node_versions(release: Release) -> Mapping[int, tuple[int, int]]:
    """Return the versions in which a node of this release sends requests to other nodes."""
    found = {
        key: release.api_versions(key) or release.api_versions(key, "CONTROLLER") for key in ApiKey
    }
    return {key: versions for key, versions in found.items() if versions is not None}


def api_versions_request() -> ApiVersionsRequest:
    return ApiVersionsRequest(client_software_name="kbroker", client_software_version="0.1.0")


class LoginStream(WatchedStream):
    """A stream on which a connection must log in with SASL after it has negotiated versions."""

    def __init__(self, stream: Stream, log_in: Callable[[Ask], Awaitable[float]]) -> None:
        """`log_in` returns the time on Trio's clock from which the login must be repeated."""
        self.send_all = stream.send_all
        self.receive_some = stream.receive_some
        self.aclose = stream.aclose
        self.log_in = log_in
        self._inner = stream

    def has_ended(self) -> bool:
        return has_ended(self._inner)


class Connection:
    """A connection created by `open`. The caller must `close` it; any failure also does."""

    def __init__(
        self,
        stream: Stream,
        address: str,
        spoken: Mapping[int, tuple[int, int]],
        timeout_s: float,
        client_id: str = CLIENT_ID,
    ) -> None:
        self._client_id = client_id
        self.address = address
        self.is_open = True
        self._stream = stream
        self._spoken = spoken
        self._timeout_s = timeout_s
        self._versions: dict[int, tuple[int, int]] = {}
        self._correlation_id = 0
        self._sent_count = 0
        self._is_last_answered = True
        self._turn = trio.Lock()
        self._login_due_s = inf

    @classmethod
    async def open(
        cls,
        host: str,
        port: int,
        connect: Connect,
        *,
        spoken: Mapping[int, tuple[int, int]] = COMMAND_VERSIONS,
        timeout_s: float = REQUEST_TIMEOUT_S,
        client_id: str = CLIENT_ID,
    ) -> Connection:
        """`spoken`: the versions of each API that the caller can use, if not all. `timeout_s`: for
        each request, and for the connection itself if it is less than CONNECT_TIMEOUT_S.

        Raises Disconnected if no broker responds, AuthenticationFailed if TLS or the SASL login
        fails, and another ClientError if the server is not a Kafka broker.
        """
        address = address_text(host, port)
        try:
            with trio.fail_after(min(timeout_s, CONNECT_TIMEOUT_S)):
                stream = await connect(host, port)
        except trio.TooSlowError as error:
            raise Disconnected(f"No broker answers at {address} in time.") from error
        except OSError as error:
            cause = _first_cause(error)
            kind = Refused if isinstance(cause, ConnectionRefusedError) else Disconnected
            raise kind(f"No broker answers at {address}: {_reason(cause)}.") from error
        connection = cls(stream, address, spoken, timeout_s, client_id)
        try:
            await connection._negotiate()
            if isinstance(stream, LoginStream):
                await connection._log_in()
        except BaseException:
            await connection.close()
            raise
        return connection

    async def ask[ResponseT: Message](
        self,
        request: Message,
        response_class: type[ResponseT],
        *,
        timeout_s: float | None = None,
    ) -> ResponseT:
        """Send a request and return its response. `timeout_s` overrides the default timeout.

        Raises Disconnected if the connection fails, and ClientError if the broker lacks the API or
        the request cannot be encoded.
        """
        assert request.API_KEY is not None
        version = self.version(request.API_KEY)
        body = await self._exchange(request, request.API_KEY, version, timeout_s)
        return await self._decode(body, request.API_KEY, version, response_class)

    async def _decode[ResponseT: Message](
        self, body: memoryview, api_key: int, version: int, response_class: type[ResponseT]
    ) -> ResponseT:
        try:
            _, position = frame.parse_response_header(api_key, version, body)
            return codec.decode(response_class, version, body, position)
        except ProtocolError as error:
            await self.close()
            name = API_TABLE[api_key].name
            raise ClientError(
                f"{self.address} sent a malformed {name} response: {error}."
            ) from error

    async def tell(self, request: Message) -> None:
        """Send a request that has no response (Produce with acks=0). Raises like `ask`."""
        assert request.API_KEY is not None
        version = self.version(request.API_KEY)
        payload = _encoded(request, request.API_KEY, version)
        await self._in_turn(request.API_KEY, version, payload, self._timeout_s, is_answered=False)

    async def is_reusable(self) -> bool:
        """Return True, without a pause, if a kept connection can take another request.

        Otherwise close it. A broker closes idle connections, and all of them when it stops. After
        a request without a response, closing reports an error, which the next request must raise.
        """
        is_idle = self._is_last_answered and not self._turn.locked()
        if self.is_open and is_idle and has_ended(self._stream):
            await self.close()
        return self.is_open

    async def close(self) -> None:
        self.is_open = False
        with trio.CancelScope(shield=True):
            await self._stream.aclose()

    def version(self, api_key: int) -> int:
        """Return the API's highest common version. Raises Unsupported if there is none."""
        api = API_TABLE[api_key]
        low, high = self._spoken.get(api_key, (api.min_version, api.max_version))
        if api_key not in self._spoken and api.latest_version_unstable:
            high -= 1
        served_low, served_high = self._versions.get(api_key, (0, -1))
        version = min(high, served_high)
        if version < max(low, served_low):
            raise Unsupported(
                f"The broker at {self.address} does not support {api.name} in any version from "
                f"{low} to {high}. Its release of Kafka lacks this feature."
            )
        return version

    async def _negotiate(self) -> None:
        request = api_versions_request()
        for version in (3, 0):
            body = await self._exchange(request, ApiKey.API_VERSIONS, version)
            # An older broker responds in the v0 format, whose first field is the error code.
            if version and body[4:6] == ErrorCode.UNSUPPORTED_VERSION.to_bytes(2, "big"):
                continue
            try:
                response = codec.decode(ApiVersionsResponse, version, body, 4)
            except ProtocolError as error:
                raise ClientError(f"{self.address} does not speak Kafka's protocol.") from error
            check(
                response.error_code, f"The broker at {self.address} refused to negotiate versions"
            )
            self._versions = {
                api.api_key: (api.min_version, api.max_version) for api in response.api_keys
            }
            return

    async def _log_in(self) -> None:
        """Log in, or renew the login. No other request may be in flight."""
        assert isinstance(self._stream, LoginStream)
        with trio.move_on_after(self._timeout_s):
            self._login_due_s = await self._stream.log_in(self._ask_during_login)
            return
        raise Disconnected(f"The login at {self.address} took over {self._timeout_s:g} s.")

    async def _ask_during_login[ResponseT: Message](
        self, request: Message, response_class: type[ResponseT]
    ) -> ResponseT:
        api_key = request.API_KEY
        assert api_key is not None
        version = self.version(api_key)
        await self._send(api_key, version, _encoded(request, api_key, version))
        return await self._decode(await self._receive(), api_key, version, response_class)

    async def _exchange(
        self, request: Message, api_key: int, version: int, timeout_s: float | None = None
    ) -> memoryview:
        """Send one request and return the bytes of its response, header included."""
        payload = _encoded(request, api_key, version)
        within_s = self._timeout_s if timeout_s is None else timeout_s
        body = await self._in_turn(api_key, version, payload, within_s, is_answered=True)
        assert body is not None
        return body

    async def _in_turn(
        self, api_key: int, version: int, payload: bytes, timeout_s: float, *, is_answered: bool
    ) -> memoryview | None:
        """Send a request once earlier ones are done, and receive its response if it has one.

        Any interruption, even cancellation, closes the connection, because it is unusable
        afterwards.
        """
        if self._turn.locked():
            await self._turn.acquire()
        else:
            self._turn.acquire_nowait()  # without a pass of the event loop
        self._is_last_answered = is_answered
        try:
            with (
                _NO_TIMEOUT
                if timeout_s == inf
                else trio.move_on_at(trio.current_time() + timeout_s)
            ):
                if self._login_due_s != inf and trio.current_time() >= self._login_due_s:
                    await self._log_in()
                await self._send(api_key, version, payload)
                return await self._receive() if is_answered else None
            verb = "answered" if is_answered else "taken"
            raise Disconnected(
                f"The broker at {self.address} has not {verb} "
                f"{API_TABLE[api_key].name} within {timeout_s:g} s."
            )
        except BaseException:
            await self.close()
            raise
        finally:
            self._turn.release()

    async def _send(self, api_key: int, version: int, payload: bytes) -> None:
        self._sent_count += 1
        self._correlation_id = (self._correlation_id + 1) % _CORRELATION_IDS
        header = frame.request_header(api_key, version, self._correlation_id, self._client_id)
        try:
            await self._stream.send_all(_SIZE.pack(len(header) + len(payload)) + header + payload)
        except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
            raise self._lost() from error

    async def _receive(self) -> memoryview:
        received = await self._receive_some()
        while len(received) < _SIZE.size:
            received += await self._receive_some()
        (size,) = _SIZE.unpack_from(received)
        if received.startswith(_TLS_ALERT):
            raise ClientError(f"The broker at {self.address} needs TLS.")
        if not _SIZE.size <= size <= RESPONSE_BYTES_MAX:
            raise ClientError(f"{self.address} does not speak Kafka's protocol.")
        missing = _SIZE.size + size - len(received)  # no second response can follow
        if missing > 0:
            parts = [received]
            while missing > 0:
                parts.append(await self._receive_some())
                missing -= len(parts[-1])
            received = b"".join(parts)
        body = memoryview(received)[_SIZE.size :]
        if int.from_bytes(body[:4], "big") != self._correlation_id:
            raise ClientError(
                f"{self.address} answered a different request than the one it was sent."
            )
        return body

    async def _receive_some(self) -> bytes:
        try:
            data = await self._stream.receive_some()
        except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
            raise self._lost() from error
        if not data:
            raise self._lost()
        return data

    def _lost(self) -> Disconnected:
        # A secure listener closes at the first request (TLS) or at the second (SASL).
        hint = " Does it need TLS or a SASL login?" if self._sent_count <= 2 else ""
        return Disconnected(f"The broker at {self.address} closed the connection.{hint}")


def _encoded(request: Message, api_key: int, version: int) -> bytes:
    try:
        return codec.encode(request, version)
    except UnsupportedFieldError as error:
        raise Unsupported(
            f"The broker's release of Kafka is too old for this request: {error}."
        ) from error
    except EncodeError as error:
        name = API_TABLE[api_key].name
        raise ClientError(f"The {name} request cannot be encoded: {error}.") from error


async def accepts(host: str, port: int, connect: Connect) -> bool | None:
    """Return whether a port accepts or refuses a connection, or None if it is out of reach.

    There is no timeout.
    """
    try:
        stream = await connect(host, port)
    except OSError as error:
        return False if isinstance(_first_cause(error), ConnectionRefusedError) else None
    await stream.aclose()
    return True


def _first_cause(error: BaseException) -> BaseException:
    """Unwrap Trio's "all attempts failed" error to the cause of the first failure."""
    while not (isinstance(error, OSError) and error.errno):
        if isinstance(error, BaseExceptionGroup):
            error = error.exceptions[0]
        elif error.__cause__ is not None:
            error = error.__cause__
        else:
            break
    return error


def _reason(error: BaseException) -> str:
    if not (isinstance(error, OSError) and error.errno):
        return str(error)
    return error_text(error)
