"""Re-encodes an HTTP/1 response as a proxy may: chunked and compressed. It does no I/O.

Source: RFC 9112, section 7.1, and RFC 9110, sections 7.6.3 and 7.7.
"""

from __future__ import annotations

import re
import zlib
from typing import Final

from .http_messages import END_OF_HEAD, as_last, method_of, takes_interim

_VIA: Final = b"\r\nVia: 1.1 kbroker"
_WITH_BODY: Final = re.compile(rb"HTTP/1\.([01]) (?!1|204|205|206|304)")
_LENGTH: Final = re.compile(rb"\r\ncontent-length: *([0-9]{1,18}) *(?=\r\n|$)", re.IGNORECASE)
_KEEPS_FORM: Final = re.compile(rb"\r\ntransfer-encoding:|no-transform", re.IGNORECASE)
_HAS_CODING: Final = re.compile(rb"\r\n(content-encoding|etag|[a-z-]*(digest|md5)):", re.IGNORECASE)
_TAKES_GZIP: Final = re.compile(rb"\r\naccept-encoding:[^\r\n]*\bgzip *[,\r]", re.IGNORECASE)


class Reframing:
    """Converts one HTTP response to chunked encoding, with gzip if the client accepts that.

    A response without a Content-Length only gains a Via header.
    """

    def __init__(self, request: bytes) -> None:
        """Prepare to convert the response to `request`, the first chunk that the client sent."""
        self._request = request
        self._left: int | None = None  # bytes of the body, once the head has passed
        self._gzip: zlib._Compress | None = None

    def changed(self, chunk: bytes) -> bytes:
        """Convert the server's next bytes for the client. Later responses pass unchanged."""
        if self._left is None:
            return self._begin(chunk)
        return self._frame(chunk) if self._left else chunk

    def _begin(self, chunk: bytes) -> bytes:
        self._left = 0
        head, end, body = chunk.partition(END_OF_HEAD)
        if not end:
            return chunk
        status, length = _WITH_BODY.match(head), _LENGTH.search(head)
        takes_chunks = takes_interim(self._request) and method_of(self._request) != "HEAD"
        if not (status and length and takes_chunks) or _KEEPS_FORM.search(head):
            return head + _VIA + end + body
        self._left = int(length[1])
        head = _LENGTH.sub(b"", head) + _VIA + b"\r\nTransfer-Encoding: chunked"
        if self._left and _TAKES_GZIP.search(self._request) and not _HAS_CODING.search(head):
            self._gzip = zlib.compressobj(wbits=16 + zlib.MAX_WBITS)
            head += b"\r\nContent-Encoding: gzip"
        if status[1] == b"0":  # which has no chunks, and closes the connection by default
            head = as_last(head.replace(b"HTTP/1.0", b"HTTP/1.1", 1))
        return head + end + self._frame(body)

    def _frame(self, chunk: bytes) -> bytes:
        assert self._left is not None
        content, rest = chunk[: self._left], chunk[self._left :]
        self._left -= len(content)
        if self._gzip is not None:
            how = zlib.Z_SYNC_FLUSH if self._left else zlib.Z_FINISH
            content = self._gzip.compress(content) + self._gzip.flush(how)
        middle = len(content) // 2  # a client must not take the first chunk for the body
        pieces = (each for each in (content[:middle], content[middle:]) if each)
        framed = b"".join(b"%x\r\n%b\r\n" % (len(each), each) for each in pieces)
        return framed if self._left else framed + b"0\r\n\r\n" + rest
