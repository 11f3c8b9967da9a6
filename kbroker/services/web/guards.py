"""Refuses requests without the right credentials, from other sites, or that are too large.

A web page can make a browser send requests to any address. The check of Origin stops that, and the
check of Host stops a page whose own name resolves to that address (DNS rebinding).
"""

from __future__ import annotations

import hmac
import os
import re
import secrets
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import trio
from starlette.requests import ClientDisconnect, Request
from starlette.responses import JSONResponse

from kbroker.common.inputs import UserError

from .hosts import Hosts

if TYPE_CHECKING:
    from starlette.datastructures import Headers
    from starlette.responses import Response
    from starlette.types import ASGIApp, Message, Receive, Scope, Send

BODY_BYTES_MAX: Final = 16 << 20
BODY_TIMEOUT_S: Final = 60.0
REQUESTS_MAX: Final = 128  # in progress at a time
LOOPBACK: Final = Hosts()


def token_from(variable: str) -> str:
    """Return the token in an environment variable, or a new random one. Raises UserError."""
    token = os.environ.get(variable) or secrets.token_hex(16)
    if re.fullmatch(r"[!-~]+", token) is None:
        raise UserError(f"{variable} must consist of printable ASCII characters, without spaces.")
    return token


def error_response(
    status: HTTPStatus, message: str, kind: str | None = None, **more: int
) -> Response:
    """Build the JSON response for an error. `kind` defaults to the name of the status."""
    content = {
        "error": kind or status.phrase.replace(" ", ""),
        "message": message.encode(errors="backslashreplace").decode(),
        **more,
    }
    headers = {"WWW-Authenticate": "Bearer"} if status is HTTPStatus.UNAUTHORIZED else None
    return JSONResponse(content, status, headers)


class Guarded:
    """An ASGI application that passes on only the HTTP requests that all guards accept."""

    scheme = "Bearer"
    unauthorized = "The token is missing or wrong. Send it as 'Authorization: Bearer TOKEN'."

    def __init__(
        self,
        app: ASGIApp,
        token: str | None,
        *,
        hosts: Hosts | None = LOOPBACK,
        body_bytes_max: int = BODY_BYTES_MAX,
    ) -> None:
        """Require `token` and one of `hosts`, each unless it is None."""
        self._app = app
        self._token = token
        self._hosts = hosts
        self._body_bytes_max = body_bytes_max
        self._in_progress = 0

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            return await send({"type": "websocket.close"})
        request = Request(scope, receive)
        refusal = self._check(request.headers)
        weight = int(refusal is None)  # or those without the token could lock out the others
        self._in_progress += weight
        try:
            # Read even if it is refused: a client that is still sending would miss the response.
            body = await _read_body(request, 0 if refusal else self._body_bytes_max)
            if refusal is None and isinstance(body, bytes):
                await self._app(scope, _replay(body, receive), send)
            elif not isinstance(response := refusal or body, bytes):
                await response(scope, receive, send)
        finally:
            self._in_progress -= weight

    def refuse(self, status: HTTPStatus, message: str) -> Response:
        return error_response(status, message)

    def _check(self, headers: Headers) -> Response | None:
        host = headers.get("host", "")
        if self._hosts is not None and not self._hosts.accepts(host):
            usual = "a loopback address" if self._hosts.is_local else "an IP address or one word"
            sentence = f"The Host must be {usual}. Add other names with --allowed-hosts."
            return self.refuse(HTTPStatus.FORBIDDEN, sentence)
        origins = [None, f"http://{host}"]
        if self._hosts is not None and self._hosts.is_configured(host):
            origins.append(f"https://{host}")  # through a proxy that ends TLS
        if headers.get("origin") not in origins:
            return self.refuse(HTTPStatus.FORBIDDEN, "Requests from other origins are refused.")
        if self._token is not None and not _has_token(headers, self.scheme, self._token):
            return self.refuse(HTTPStatus.UNAUTHORIZED, self.unauthorized)
        if self._in_progress >= REQUESTS_MAX:
            sentence = f"{REQUESTS_MAX} requests are in progress already."
            return self.refuse(HTTPStatus.SERVICE_UNAVAILABLE, sentence)
        return None


def _has_token(headers: Headers, scheme: str, token: str) -> bool:
    kind, _, given = headers.get("authorization", "").partition(" ")
    return kind.lower() == scheme.lower() and hmac.compare_digest(given.encode(), token.encode())


async def _read_body(request: Request, bytes_max: int) -> bytes | Response:
    """Return the body, or the response that refuses it. Bytes beyond the limit are discarded."""
    chunks, size = [], 0
    try:
        with trio.fail_after(BODY_TIMEOUT_S):
            async for chunk in request.stream():
                size += len(chunk)
                if size <= bytes_max:
                    chunks.append(chunk)
    except (trio.TooSlowError, ClientDisconnect):
        return error_response(HTTPStatus.REQUEST_TIMEOUT, "The body is incomplete.")
    if size > bytes_max:
        sentence = f"The body is larger than {bytes_max} bytes."
        return error_response(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, sentence, "ContentTooLarge")
    return b"".join(chunks)


def _replay(body: bytes, receive: Receive) -> Receive:
    unread: list[Message] = [{"type": "http.request", "body": body}]

    async def replay() -> Message:
        return unread.pop() if unread else await receive()

    return replay
