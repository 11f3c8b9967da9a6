"""The SASL state of one connection. It sees each frame before the dispatcher does.

Until the login is complete, only ApiVersions reaches a handler. SaslHandshake and
SaslAuthenticate are served here, so no handler or intercept sees a credential. After handshake v0,
tokens travel in bare frames. A failed login is answered after a delay and closes the connection.
So is any other request in place of a SaslAuthenticate, with ILLEGAL_SASL_STATE.

Source: SaslServerAuthenticator, KafkaChannel (re-authentication, KIP-368).
"""

import logging
from contextlib import suppress
from math import inf
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.requests.delayed import DelayedCoroutine
from kbroker.broker.requests.services import CloseConnection
from kbroker.common.network.transport import TransportStream
from kbroker.security.authentication.errors import AuthenticationError, PublicAuthenticationError
from kbroker.security.authentication.sasl.exchange import TOKEN_BYTES_MAX, Challenge
from kbroker.security.authentication.sasl.servers import refusal
from kbroker.wire import codec, frame
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.errors import ErrorCode, ProtocolError
from kbroker.wire.messages.sasl_authenticate import (
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
)
from kbroker.wire.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse

from .decoding import DECODED_AT_ONCE_BYTES_MAX

if TYPE_CHECKING:
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.common.network.transport import Transport
    from kbroker.security.authentication.sasl.exchange import ServerStep, Success
    from kbroker.security.authentication.sasl.servers import SaslServer
    from kbroker.wire.frame import RequestHeader
    from kbroker.wire.limits import Limits
    from kbroker.wire.message import Message

    from .dispatch import Dispatcher
    from .route import Dispatched


REAUTHENTICATION_INTERVAL_S_MIN: Final = 1.0
_HANDSHAKE: Final = ApiKey.SASL_HANDSHAKE.to_bytes(2)  # as a request begins
_ERROR_CODE: Final = slice(8, 10)  # in the frame of an ApiVersions response

log = logging.getLogger("kbroker.authentication")


class SaslSession:
    """Stands in for the dispatcher on one connection of a SASL listener."""

    def __init__(self, server: SaslServer, dispatcher: Dispatcher, transport: Transport) -> None:
        self.request_bytes_max = server.receive_bytes_max
        self._server = server
        self._dispatcher = dispatcher
        self._transport = transport
        self._has_versions = False
        self._has_logged_in = False
        self._mechanism = ""
        self._client_id: str | None = None  # of the last handshake
        self._step: ServerStep | None = None  # while a login is in progress
        self._has_bare_tokens = False
        self._expires_s = inf  # on Trio's clock
        self._renewed_s = -inf

    def dispatch(self, view: memoryview, connection: ConnectionInfo) -> Dispatched:
        """Serve one frame as `Dispatcher.dispatch` does. Raises CloseConnection."""
        if self._has_logged_in and self._step is None and not self._is_renewal(view):
            return self._dispatcher.dispatch(view, connection)
        try:
            if self._step is None:
                return self._negotiate(view, connection)
            if self._has_bare_tokens:
                return self._take_bare_token(view, connection)
            return self._take_token(view, connection)
        except ProtocolError:
            # The decoder's message may quote a part of a credential.
            raise CloseConnection("malformed request during the SASL login") from None

    def may_overlap(self, view: memoryview) -> bool:
        """Decide as `Dispatcher.may_overlap` does. An expired session sends what it owes first."""
        return trio.current_time() < self._expires_s and self._dispatcher.may_overlap(view)

    def _is_renewal(self, view: memoryview) -> bool:
        """Return whether the frame begins a re-authentication.

        Raises CloseConnection if it does not and the session has expired.
        """
        if self._expires_s == inf:
            return False
        now_s = trio.current_time()
        if view[:2] == _HANDSHAKE and now_s >= self._renewed_s + REAUTHENTICATION_INTERVAL_S_MIN:
            self._renewed_s = now_s
            return True
        if now_s >= self._expires_s:
            raise CloseConnection("the SASL session has expired")
        return False

    def _negotiate(self, view: memoryview, connection: ConnectionInfo) -> Dispatched:
        limits = self._dispatcher.limits
        header = frame.parse_request_header(view, limits)
        if header.api_key == ApiKey.API_VERSIONS and not self._has_versions:
            answer = self._dispatcher.dispatch(view, connection)
            # After an error, the client may ask again in another version.
            self._has_versions = isinstance(answer, bytes) and not any(answer[_ERROR_CODE])
            return answer
        name = _decode(SaslHandshakeRequest, header, view, limits).mechanism
        enabled = self._server.mechanisms
        response = SaslHandshakeResponse(mechanisms=list(enabled))
        if name not in enabled:
            response.error_code = ErrorCode.UNSUPPORTED_SASL_MECHANISM
            return self._fail(
                f"the mechanism {name[:40]!r} is not enabled", _framed(header, response)
            )
        if self._has_logged_in and name != self._mechanism:
            return self._fail("the client changed its mechanism", _framed(header, response))
        self._mechanism, self._step = name, enabled[name].start
        self._has_bare_tokens, self._client_id = header.api_version == 0, header.client_id
        self.request_bytes_max = self._server.receive_bytes_max
        return _framed(header, response)

    def _take_bare_token(self, view: memoryview, connection: ConnectionInfo) -> Dispatched:
        try:
            return _sized(self._advance(bytes(view), connection).auth_bytes)
        except AuthenticationError as error:
            return self._fail(_reason(error), b"")

    def _take_token(self, view: memoryview, connection: ConnectionInfo) -> Dispatched:
        limits = self._dispatcher.limits
        header = frame.parse_request_header(view, limits)
        if header.api_key != ApiKey.SASL_AUTHENTICATE and header.api_key in API_TABLE:
            name = ApiKey(header.api_key).name
            unexpected = f"Unexpected Kafka request of type {name} during SASL authentication."
            refused = self._refuse(header, view, unexpected)
            return self._fail(f"expected a SaslAuthenticateRequest, not {name}", refused)
        request = _decode(SaslAuthenticateRequest, header, view, limits)
        try:
            return _framed(header, self._advance(bytes(request.auth_bytes), connection))
        except AuthenticationError as error:
            phase = "re-authentication" if self._has_logged_in else "authentication"
            general = (
                f"Authentication failed during {phase} due to invalid credentials with SASL "
                f"mechanism {self._mechanism}"
            )
            is_public = isinstance(error, PublicAuthenticationError)
            response = SaslAuthenticateResponse(
                error_code=ErrorCode.SASL_AUTHENTICATION_FAILED,
                error_message=str(error)[:1000] if is_public else general,
            )
            return self._fail(_reason(error), _framed(header, response))

    def _advance(self, token: bytes, connection: ConnectionInfo) -> SaslAuthenticateResponse:
        """Give a token to the mechanism. Raises AuthenticationError if the login fails."""
        assert self._step is not None
        if len(token) > TOKEN_BYTES_MAX:
            raise AuthenticationError(f"the token is larger than {TOKEN_BYTES_MAX} bytes")
        try:
            outcome = self._step(token)
        except AuthenticationError:
            raise
        except Exception as error:
            # A stranger's token must not stop the broker. The error's text may quote the token.
            log.error("%s failed with %s", self._mechanism, type(error).__name__)
            raise AuthenticationError("internal error") from None
        refuses = self._server.refuses
        if refuses is not None and not isinstance(outcome, Challenge) and refuses(self._client_id):
            outcome = refusal(self._mechanism)
        response = SaslAuthenticateResponse(auth_bytes=outcome.token)
        if isinstance(outcome, Challenge):
            self._step = outcome.next_step
        else:
            response.session_lifetime_ms = self._begin_session(outcome, connection)
        return response

    def _begin_session(self, success: Success, connection: ConnectionInfo) -> int:
        """Return the session's lifetime in milliseconds, or 0 if it has no end."""
        old, new = connection.principal, success.principal
        if self._has_logged_in and new != old:
            raise PublicAuthenticationError(
                "Cannot change principals during re-authentication from "
                f"{old.type}.{old.name}: {new.type}.{new.name}"
            )
        connection.principal = new
        self._has_logged_in, self._step = True, None
        self.request_bytes_max = self._dispatcher.request_bytes_max
        configured_ms = self._server.mechanisms[self._mechanism].session_ms_max
        limits_ms = [configured_ms] if configured_ms > 0 else []
        if success.expires_ms is not None:
            limits_ms.append(max(success.expires_ms - self._server.clock.wall_ms(), 0))
        self._expires_s = trio.current_time() + min(limits_ms, default=inf) / 1000
        return min(limits_ms, default=0)

    def _refuse(self, header: RequestHeader, view: memoryview, message: str) -> bytes:
        """Build the frame that refuses a request with ILLEGAL_SASL_STATE.

        Returns no bytes if the request is unsupported, has no response, or is too large to decode
        in one turn. Raises ProtocolError if it is malformed.
        """
        try:
            api = self._dispatcher.plain_route(header.api_key, header.api_version).api
        except CloseConnection:
            return b""  # the caller closes the connection, and logs the failed login
        if len(view) > DECODED_AT_ONCE_BYTES_MAX:
            return b""
        request = _decode(api.request, header, view, self._dispatcher.limits)
        response = api.refuse(request, header.api_version, ErrorCode.ILLEGAL_SASL_STATE, message)
        return b"" if response is None else _framed(header, response)

    def _fail(self, reason: str, response: bytes) -> Dispatched:
        # The connection has sent all earlier responses, and handles no frame while this waits.
        async def respond_and_close() -> bytes:
            await trio.sleep(self._server.failure_delay_s)
            with suppress(trio.BrokenResourceError):  # the failure is logged all the same
                await TransportStream(self._transport).send_all(response)
            raise CloseConnection(f"the SASL login failed: {reason}")

        return DelayedCoroutine(respond_and_close())


def _decode[RequestT: Message](
    expected: type[RequestT], header: RequestHeader, view: memoryview, limits: Limits
) -> RequestT:
    """Decode the only request that may come now. Raises CloseConnection for any other."""
    version = header.api_version
    if header.api_key != expected.API_KEY or not 0 <= version <= expected.MAX_VERSION:
        raise CloseConnection(
            f"expected a {expected.__name__}; check the client's security.protocol"
        )
    return codec.decoder(expected, version, exact=False, limits=limits)(view, header.body_position)


def _framed(header: RequestHeader, response: Message) -> bytes:
    head = frame.response_header(header.api_key, header.api_version, header.correlation_id)
    return _sized(head + codec.encode(response, header.api_version))


def _sized(content: bytes) -> bytes:
    return len(content).to_bytes(4) + content


def _reason(error: AuthenticationError) -> str:
    """Return the cause for the log, on one line: it may contain a name that the client chose."""
    return " ".join(str(error.__cause__ or error).split())
