"""Recognizes, builds and changes HTTP/1 messages for the fault-injecting TCP relay.

It follows RFC 9110 and 9112, and does no I/O. The relay sees chunks of bytes and never parses a
whole message, so each function takes the first chunk of a message.
"""

from __future__ import annotations

import re
from email.utils import formatdate
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from kbroker.drills.faults.events import LinkEffect

RETRY_AFTER_S: Final = 1
CONTINUE: Final = b"HTTP/1.1 100 Continue\r\n\r\n"
END_OF_HEAD: Final = b"\r\n\r\n"
_REQUEST_LINE: Final = re.compile(rb"([A-Z]{3,7}) (\S+) HTTP/1\.([01])\r\n")
_TO_RETRY: Final = re.compile(rb"HTTP/1\.[01] (?:408|429|5[0-9]{2})")
_STATUS_LINE: Final = re.compile(rb"HTTP/1\.[01] ([1-5])[0-9]{2}[^\r\n]*(?=\r\n)")
_HAS_LENGTH: Final = re.compile(rb"\r\ncontent-length: *[1-9]", re.IGNORECASE)
_IS_CHUNKED: Final = re.compile(rb"\r\ntransfer-encoding:[^\r\n]*chunked", re.IGNORECASE)
_HAS_CONDITION: Final = re.compile(rb"\r\nif-(?:match|none-match|unmodified-since):", re.IGNORECASE)
_OF_KEEPING: Final = re.compile(rb"\r\n(?:connection|keep-alive):[^\r\n]*", re.IGNORECASE)
_OWN_PATH: Final = re.compile(rb"/(?![/\\])")  # a client takes //name for another host


def method_of(request: bytes) -> str:
    """Return the method of a request, or an empty string if it is not plain HTTP/1."""
    return found[1].decode() if (found := _REQUEST_LINE.match(request)) else ""


def is_conditional(request: bytes) -> bool:
    """Return True for a request with a precondition that can fail (RFC 9110, section 13.1)."""
    return bool(method_of(request) and _HAS_CONDITION.search(request.partition(END_OF_HEAD)[0]))


def is_head(request: bytes) -> bool:
    """Return True if the chunk has only a request's headers, and its body has yet to come."""
    is_whole = _REQUEST_LINE.match(request) and request.endswith(END_OF_HEAD)
    return bool(is_whole and _HAS_LENGTH.search(request))


def takes_interim(request: bytes) -> bool:
    """Return True for an HTTP/1.1 request. HTTP/1.0 clients must not be sent a 1xx response."""
    return (found := _REQUEST_LINE.match(request)) is not None and found[3] == b"1"


def is_interim(response: bytes) -> bool:
    """Return True for a status below 200 that no final response follows in this chunk."""
    found = _STATUS_LINE.match(response)
    return found is not None and found[1] == b"1" and not response.partition(END_OF_HEAD)[2]


def asks_for_retry(response: bytes) -> bool:
    """Return True if the response's status tells the client to retry: 408, 429 or 5xx."""
    return _TO_RETRY.match(response) is not None


def refusal(request: bytes, effect: LinkEffect, now_s: float) -> bytes:
    """Build the response with which a proxy would refuse `request`, with `effect.status`.

    `now_s` is the Unix time, for a Retry-After header that has a date.
    """
    found = _REQUEST_LINE.match(request)
    assert found is not None, "only plain HTTP/1 is refused"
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
        lines.append(
            f"Location: {found[2].decode('latin-1') if _OWN_PATH.match(found[2]) else '/'}"
        )
    head = "\r\n".join([*lines, "Connection: close", "", ""])
    return (head if found[1] == b"HEAD" else head + page).encode("latin-1")


def cut_short(response: bytes) -> tuple[bytes, bool]:
    """Truncate a response in any protocol. Return the bytes, and whether a clean close may follow.

    A clean close may follow only within an HTTP body that is chunked or has a Content-Length.
    Elsewhere, a client might rightly take the truncated response for a complete one.
    """
    head, end, body = response.partition(END_OF_HEAD)
    if end and _STATUS_LINE.match(head) and (_HAS_LENGTH.search(head) or _IS_CHUNKED.search(head)):
        return head + end + body[: len(body) // 2], True
    return response[: len(response) // 2], False


def as_last(response: bytes) -> bytes:
    """Return the response with `Connection: close` in place of its keep-alive headers."""
    head, end, body = response.partition(END_OF_HEAD)
    if (line := _STATUS_LINE.match(response)) is None:
        return response
    fields = _OF_KEEPING.sub(b"", head[line.end() :])
    return line[0] + b"\r\nConnection: close" + fields + end + body
