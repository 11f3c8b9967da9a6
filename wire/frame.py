"""Request and response headers (RequestHeader v1 and v2, ResponseHeader v0 and v1).

The version of a header follows from the API and its version. Flexible versions have a tagged
section, but the response to ApiVersions has none: older clients must be able to read it (KIP-511).
"""

import struct
from typing import TYPE_CHECKING, Final, NamedTuple

from .api_keys import API_TABLE, ApiKey
from .errors import ProtocolError
from .limits import NO_LIMITS, Limits
from .tags import skip_tags
from .text import with_replacements
from .varint import continue_unsigned

if TYPE_CHECKING:
    from collections.abc import Mapping

    from .varint import Buffer

_FIRST_FLEXIBLE: Final[Mapping[int, int]] = {
    key: api.first_flexible_version
    for key, api in API_TABLE.items()
    if api.first_flexible_version is not None
}
_NEVER: Final = 1 << 16  # no API version is as high

_HEADER: Final = struct.Struct(">hhih")  # key, version, correlation id, length of the client id
_CORRELATION_ID: Final = struct.Struct(">i")

_unpack = _HEADER.unpack_from


class RequestHeader(NamedTuple):
    """A parsed request header. The body starts at `body_position`."""

    api_key: int
    api_version: int
    correlation_id: int
    client_id: str | None
    body_position: int


def parse_request_header(view: Buffer, limits: Limits = NO_LIMITS) -> RequestHeader:
    """Return the fields of `request_header_fields` with their names."""
    return RequestHeader(*request_header_fields(view, limits))


def request_header_fields(view: Buffer, limits: Limits) -> tuple[int, int, int, str | None, int]:
    """Parse the header of a frame without its size. Raises ProtocolError if malformed.

    An unknown key or version is not an error here, because future ApiVersions versions need a
    response. An unknown key's header is read as version 1.
    """
    try:
        api_key, api_version, correlation_id, length = _unpack(view, 0)
        position = 10
        if length >= 0:
            end = position + length
            if end > len(view):
                raise ProtocolError(f"client id of {length} bytes in a frame of {len(view)}")
            try:
                client_id = str(view[position:end], "utf-8")
            except UnicodeDecodeError:
                client_id = with_replacements(bytes(view[position:end]))
            position = end
        else:
            client_id = None  # Kafka accepts any negative length
        if api_version >= _FIRST_FLEXIBLE.get(api_key, _NEVER):
            tags = view[position]
            position += 1
            if tags:
                position = _skip_tags(view, position, tags, limits)
        return api_key, api_version, correlation_id, client_id, position
    except (struct.error, IndexError) as error:
        raise ProtocolError(f"request header is cut short at {len(view)} bytes") from error


def request_header(
    api_key: int, api_version: int, correlation_id: int, client_id: str | None
) -> bytes:
    """Encode a request header."""
    text = None if client_id is None else client_id.encode()
    length = -1 if text is None else len(text)
    head = _HEADER.pack(api_key, api_version, correlation_id, length) + (text or b"")
    return head + b"\0" if api_version >= _FIRST_FLEXIBLE.get(api_key, _NEVER) else head


def response_header(api_key: int, api_version: int, correlation_id: int) -> bytes:
    return _CORRELATION_ID.pack(correlation_id) + response_header_suffix(api_key, api_version)


def response_header_suffix(api_key: int, api_version: int) -> bytes:
    """Return the bytes that follow the correlation id in a response header."""
    if api_key == ApiKey.API_VERSIONS or api_version < _FIRST_FLEXIBLE.get(api_key, _NEVER):
        return b""
    return b"\0"


def parse_response_header(api_key: int, api_version: int, view: Buffer) -> tuple[int, int]:
    """Return (correlation id, body position). Raises ProtocolError if malformed."""
    try:
        correlation_id: int = _CORRELATION_ID.unpack_from(view, 0)[0]
        position = _CORRELATION_ID.size
        if response_header_suffix(api_key, api_version):
            tags = view[position]
            position += 1
            if tags:
                position = _skip_tags(view, position, tags)
        return correlation_id, position
    except (struct.error, IndexError) as error:
        raise ProtocolError(f"response header is cut short at {len(view)} bytes") from error


def _skip_tags(view: Buffer, position: int, first: int, limits: Limits = NO_LIMITS) -> int:
    """Return the position after a non-empty tagged section whose first byte was `first`."""
    count = first
    if first > 127:
        count, position = continue_unsigned(view, position, first)
        if limits.tagged_fields_max is not None and count > limits.tagged_fields_max:
            raise ProtocolError(f"a section has {count} tagged fields")
    return skip_tags(view, position, count, len(view))
