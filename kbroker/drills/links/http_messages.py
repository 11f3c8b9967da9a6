"""Reads, builds and changes HTTP/1 messages for the fault-injecting TCP relay.

It follows RFC 9110 and 9112, and does no I/O. h11 parses the head of a message, and bodies pass
unread. Bytes that h11 refuses are treated as those of any other protocol.
"""

import re
from contextlib import suppress
from email.utils import formatdate
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import h11

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.drills.faults.events import LinkEffect

RETRY_AFTER_S: Final = 1
HEAD_BYTES_MAX: Final = 64 << 10  # the end of a longer head is not waited for
CONTINUE: Final = b"HTTP/1.1 100 Continue\r\n\r\n"
_CONDITIONS: Final = (b"if-match", b"if-none-match", b"if-unmodified-since")  # RFC 9110, 13.1
# h11 refuses text only at its first blank line, which a client of Redis, say, would never send.
_HTTP_START: Final = re.compile(rb"HTTP/1\.|[A-Z-]+ \S+ HTTP/1\.")
_POSSIBLE_START: Final = re.compile(rb"[A-Z][ -~]*")
_OWN_PATH: Final = re.compile(rb"/(?![/\\])")  # a client takes //name for another host
# h11 reads a response only after a request, and the status 101 only if that offers an upgrade.
_ANY_REQUEST: Final = h11.Request(
    method="GET", target="/", headers=[("Host", ""), ("Upgrade", "a")]
)


class Message:
    """The first bytes of a call or a response in any protocol, with their HTTP/1 head, if any."""

    def __init__(self, raw: bytes = b"") -> None:
        self.raw = self.rest = raw  # `rest` follows the head
        self.method, self.target, self.version, self.status = "", b"", b"", 0
        self.fields: list[tuple[bytes, bytes]] = []
        self.is_head_partial = False
        if _HTTP_START.match(raw):
            with suppress(h11.RemoteProtocolError, ValueError):  # h11 0.14, at a huge length
                self._parse()

    def _parse(self) -> None:
        is_response = self.raw.startswith(b"HTTP/")
        parser = h11.Connection(h11.CLIENT if is_response else h11.SERVER, HEAD_BYTES_MAX)
        if is_response:
            parser.send(_ANY_REQUEST)
        parser.receive_data(self.raw)
        head = parser.next_event()
        if isinstance(head, h11.Request):
            self.method, self.target = head.method.decode(), head.target
        elif isinstance(head, h11.Response | h11.InformationalResponse):
            self.status = head.status_code
        else:
            self.is_head_partial = True
            return
        self.version, self.fields = head.http_version, head.headers.raw_items()
        self.rest = parser.trailing_data[0]

    def values(self, name: bytes) -> list[bytes]:
        """Return the comma-separated values of a field. They and `name` are in lower case."""
        lists = (value for key, value in self.fields if key.lower() == name)
        return [each.strip().lower() for value in lists for each in value.split(b",")]

    def with_fields(self, *added: bytes, without: Collection[bytes] = ()) -> bytes:
        """Return the head with more field lines, and without the fields of some names."""
        kept = (b"%b: %b" % each for each in self.fields if each[0].lower() not in without)
        return b"\r\n".join([self.head.splitlines()[0], *kept, *added, b"", b""])

    @property
    def head(self) -> bytes:
        return self.raw.removesuffix(self.rest)

    @property
    def content_length(self) -> int | None:
        return next(map(int, self.values(b"content-length")), None)

    @property
    def is_chunked(self) -> bool:
        return b"chunked" in self.values(b"transfer-encoding")

    @property
    def may_continue(self) -> bool:
        """True for a request whose body has yet to begin, and for text that may begin a head."""
        body = self.rest.partition(b"\n")[2] if self.is_chunked else self.rest  # after a size line
        lacks_body = self.method and (self.content_length or self.is_chunked) and not body
        may_be_head = _POSSIBLE_START.fullmatch(self.raw)
        return len(self.raw) < HEAD_BYTES_MAX and bool(lacks_body or may_be_head)

    @property
    def is_conditional(self) -> bool:
        return any(map(self.values, _CONDITIONS))

    @property
    def is_interim(self) -> bool:
        """True for a status that another response follows. After 101, another protocol does."""
        return 100 <= self.status < 200 and self.status != HTTPStatus.SWITCHING_PROTOCOLS

    @property
    def may_ask_for_retry(self) -> bool:
        """True for the statuses 408, 429 and 5xx, and for an HTTP response that is unreadable."""
        if not self.status:
            return self.raw.startswith(b"HTTP/1.")
        return self.status in (408, 429) or 500 <= self.status < 600


def refusal(request: Message, effect: LinkEffect, now_s: float) -> bytes:
    """Build the response with which a proxy would refuse `request`, with `effect.status`.

    `now_s` is the Unix time, for a Retry-After header that has a date.
    """
    assert request.method, "only plain HTTP/1 is refused"
    assert effect.status is not None
    status = HTTPStatus(effect.status)
    title = f"{status.value} {status.phrase}"
    page = f"<html><body><h1>{title}</h1></body></html>\n"
    lines = [f"HTTP/1.1 {title}", "Content-Type: text/html", f"Content-Length: {len(page)}"]
    if effect.names_date:
        lines.append(f"Retry-After: {formatdate(now_s + RETRY_AFTER_S, usegmt=True)}")
    elif status is HTTPStatus.TOO_MANY_REQUESTS:
        lines.append(f"Retry-After: {RETRY_AFTER_S}")
    elif status is HTTPStatus.UNAUTHORIZED:
        lines.append('WWW-Authenticate: Bearer error="invalid_token"')
    elif HTTPStatus.MULTIPLE_CHOICES <= status < HTTPStatus.BAD_REQUEST:
        # The same resource, so that a client that follows comes back through the relay.
        path = request.target if _OWN_PATH.match(request.target) else b"/"
        lines.append(f"Location: {path.decode()}")
    head = "\r\n".join([*lines, "Connection: close", "", ""])
    return (head if request.method == "HEAD" else head + page).encode("latin-1")


def cut_short(response: Message) -> tuple[bytes, bool]:
    """Truncate a response in any protocol. Return the bytes, and whether a clean close may follow.

    A clean close may follow only within an HTTP body that is chunked or has a Content-Length.
    Elsewhere, a client might rightly take the truncated response for a complete one.
    """
    if response.content_length or response.is_chunked:
        return response.head + response.rest[: len(response.rest) // 2], True
    return response.raw[: len(response.raw) // 2], False


def as_last(response: Message) -> bytes:
    """Return a final response with `Connection: close` in place of its keep-alive headers."""
    head = response.with_fields(b"Connection: close", without=(b"connection", b"keep-alive"))
    return head + response.rest
