"""Turn requests into frames, and frames into responses, for clients that hide nothing.

A frame is a header and a body. On a connection, its size precedes it.
"""

import struct
from typing import TYPE_CHECKING

from kbroker.wire.codec import encode
from kbroker.wire.frame import parse_response_header, request_header

if TYPE_CHECKING:
    from kbroker.wire.message import Message

SIZE = struct.Struct(">i")


def request_frame(request: Message, version: int, correlation_id: int, client_id: str) -> bytes:
    """Encode a request and its header, without the size."""
    assert request.API_KEY is not None
    header = request_header(request.API_KEY, version, correlation_id, client_id)
    return header + encode(request, version)


def sized(frame: bytes) -> bytes:
    """Put a frame's size in front of it."""
    return SIZE.pack(len(frame)) + frame


def body_position(
    api_key: int, version: int, frame: bytes | memoryview, correlation_id: int
) -> int:
    """Return where a response's body starts. Raises ValueError if it is to another request."""
    answered, position = parse_response_header(api_key, version, frame)
    if answered != correlation_id:
        raise ValueError(f"an answer to {answered}, not to {correlation_id}")
    return position
