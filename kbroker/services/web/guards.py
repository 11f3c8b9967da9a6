"""Refuses requests without the right credentials, from other sites, or that are too large.

A web page can make a browser send requests to any address. The check of Origin stops that, and the
check of Host stops a page whose own name resolves to that address (DNS rebinding).

An accepted request waits for its turn after its body is read. An unread body would block the other
requests of an HTTP/2 connection, also those that have a turn.
"""

import hmac
import os
import re
import secrets
from collections import defaultdict
from contextlib import ExitStack
from dataclasses import dataclass, field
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
PENDING_MAX: Final = 8192  # in progress, or waiting for their turn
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


@dataclass(slots=True)
class _Queue:
    turns: trio.Semaphore = field(default_factory=lambda: trio.Semaphore(REQUESTS_MAX))
    pending: int = 0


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
        self._queues: defaultdict[str, _Queue] = defaultdict(_Queue)
        self._free_bytes = REQUESTS_MAX * body_bytes_max  # for the bodies of all pending requests

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            return await send({"type": "websocket.close"})
        request = Request(scope, receive)
        queue = self._queues[self.queue_name(scope)]
        refusal = self._check(request.headers) or self.check_load(scope)
        with ExitStack() as held:
            if refusal is not None:  # not counted, or those without the token could lock out others
                # A client that is still sending would miss the response.
                await self._read_body(request, 0, held)
                return await refusal(scope, receive, send)
            queue.pending += 1
            try:
                body = await self._read_body(request, self._body_bytes_max, held)
                if not isinstance(body, bytes):
                    return await body(scope, receive, send)
                async with queue.turns:
                    await self._app(scope, _replay(body, receive), send)
            finally:
                queue.pending -= 1

    def queue_name(self, scope: Scope) -> str:
        """Name a request's queue, from a fixed set. Each queue has its own turns and limit."""
        return ""

    def pending(self, queue_name: str) -> int:
        return self._queues[queue_name].pending

    def check_load(self, scope: Scope) -> Response | None:
        """Return the refusal of a request that may not even wait, or None."""
        if self.pending(self.queue_name(scope)) < PENDING_MAX:
            return None
        sentence = f"{PENDING_MAX} requests are in progress or waiting already."
        return self.refuse(HTTPStatus.SERVICE_UNAVAILABLE, sentence)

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
        return None

    async def _read_body(
        self, request: Request, bytes_max: int, held: ExitStack
    ) -> bytes | Response:
        """Return the body, or the response that refuses it. Bytes beyond a limit are discarded.

        The others count as used until `held` is closed.
        """
        chunks, size, kept = [], 0, 0

        @held.callback
        def release() -> None:
            self._free_bytes += kept

        try:
            with trio.fail_after(BODY_TIMEOUT_S):
                async for chunk in request.stream():
                    size += len(chunk)
                    if size <= min(bytes_max, kept + self._free_bytes):
                        chunks.append(chunk)
                        kept += len(chunk)
                        self._free_bytes -= len(chunk)
        except trio.TooSlowError, ClientDisconnect:
            return error_response(HTTPStatus.REQUEST_TIMEOUT, "The body is incomplete.")
        if size > bytes_max:
            sentence = f"The body is larger than {bytes_max} bytes."
            return error_response(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, sentence, "ContentTooLarge")
        if size > kept:
            sentence = f"The bodies of all requests exceed {REQUESTS_MAX * bytes_max} bytes."
            return self.refuse(HTTPStatus.SERVICE_UNAVAILABLE, sentence)
        return b"".join(chunks)


def _has_token(headers: Headers, scheme: str, token: str) -> bool:
    kind, _, given = headers.get("authorization", "").partition(" ")
    return kind.lower() == scheme.lower() and hmac.compare_digest(given.encode(), token.encode())


def _replay(body: bytes, receive: Receive) -> Receive:
    unread: list[Message] = [{"type": "http.request", "body": body}]

    async def replay() -> Message:
        return unread.pop() if unread else await receive()

    return replay
