"""Re-encodes an HTTP/1 response as a proxy may: chunked and compressed. It does no I/O.

Source: RFC 9112, section 7.1, and RFC 9110, sections 7.6.3 and 7.7.
"""

import zlib
from typing import Final

from .http_messages import Message, as_last

_VIA: Final = b"Via: 1.1 kbroker"
_WITHOUT_WHOLE_BODY: Final = (204, 205, 206, 304)
_OF_CODING: Final = (b"content-encoding", b"etag", b"digest", b"md5")  # the ends of field names


class Reframing:
    """Converts one HTTP response to chunked encoding, with gzip if the client accepts that.

    A response without a Content-Length only gains a Via header.
    """

    def __init__(self, request: Message) -> None:
        self._request = request
        self._left: int | None = None  # bytes of the body, once the head has passed
        self._gzip: zlib._Compress | None = None

    def changed(self, chunk: bytes) -> bytes:
        """Convert the server's next bytes for the client. Later responses pass unchanged."""
        if self._left is None:
            return self._begin(Message(chunk))
        return self._frame(chunk) if self._left else chunk

    def _begin(self, response: Message) -> bytes:
        self._left, request = 0, self._request
        if response.status < 200:  # an upgrade, or no HTTP
            return response.raw
        has_body = request.method != "HEAD" and response.status not in _WITHOUT_WHOLE_BODY
        is_protected = b"no-transform" in response.values(b"cache-control")
        takes_chunks = request.version == b"1.1" and has_body and not is_protected
        if response.content_length is None or response.is_chunked or not takes_chunks:
            return response.with_fields(_VIA) + response.rest
        self._left, added = response.content_length, [_VIA, b"Transfer-Encoding: chunked"]
        has_coding = any(name.lower().endswith(_OF_CODING) for name, _ in response.fields)
        if self._left and b"gzip" in request.values(b"accept-encoding") and not has_coding:
            self._gzip = zlib.compressobj(wbits=16 + zlib.MAX_WBITS)
            added.append(b"Content-Encoding: gzip")
        head = response.with_fields(*added, without=[b"content-length"])
        if response.version == b"1.0":  # which has no chunks, and closes the connection by default
            head = as_last(Message(head.replace(b"HTTP/1.0", b"HTTP/1.1", 1)))
        return head + self._frame(response.rest)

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
