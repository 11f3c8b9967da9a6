"""Records inside an uncompressed batch payload: walks them and checks every size.

A record has its length, attributes (none in use), timestamp delta, offset delta, key, value and
headers. All sizes are zigzag varints, and -1 is null (DefaultRecord).
"""

from typing import TYPE_CHECKING

from kbroker.storage.errors import InvalidRecord

from .varint import VARINT_BYTES_MAX, VARLONG_BYTES_MAX, read_varint

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

# The smallest record: seven one-byte fields.
RECORD_BYTES_MIN = 7
# The length of a null field: -1 as a varint.
NULL = 1
# The largest length that a record can declare: Java's largest array.
RECORD_BYTES_MAX = 2**31 - 9


class Record:
    """One record; header keys that are not UTF-8 carry surrogate escapes."""

    __slots__ = ("headers", "key", "offset", "timestamp", "value")

    def __init__(
        self,
        offset: int,
        timestamp: int,
        key: bytes | None,
        value: bytes | None,
        headers: tuple[tuple[str, bytes | None], ...] = (),
    ) -> None:
        self.offset = offset
        self.timestamp = timestamp
        self.key = key
        self.value = value
        self.headers = headers

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Record):
            return NotImplemented
        return all(getattr(self, name) == getattr(other, name) for name in self.__slots__)

    __hash__ = None  # type: ignore[assignment]

    def __repr__(self) -> str:
        return (
            f"Record(offset={self.offset}, timestamp={self.timestamp}, key={self.key!r}, "
            f"value={self.value!r}, headers={self.headers!r})"
        )


# A record from `spans`: offset delta, timestamp delta, key position and size, value position and
# size, header position and count.
Span = tuple[int, int, int, int, int, int, int, int]


def spans(data: bytes, record_count: int, *, with_headers: bool = True) -> Iterator[Span]:
    """Yield the spans of `record_count` uncompressed records. A size of -1 means null.

    Raises InvalidRecord if a size, varint or header count is wrong, records overlap, or bytes
    remain after the last. It never reads past the payload, whatever `record_count` claims.
    Unless `with_headers`, headers are passed over unchecked, and their count is given as 0.
    """
    if record_count < 0:
        raise InvalidRecord(f"invalid record count {record_count} in a record batch")
    position = 0
    size = len(data)
    try:
        # This is the hot loop, so one-byte varints, the usual case, are decoded inline.
        for _ in range(record_count):
            body_size = data[position]
            if body_size < 0x80:
                position += 1
                body_size = (body_size >> 1) ^ -(body_size & 1)
            else:
                body_size, position = read_varint(data, position)
            end = position + body_size
            if body_size < 0 or end > size:
                raise InvalidRecord(
                    f"a record declares {body_size} bytes, but {size - position} bytes are left in "
                    "its batch"
                )
            position += 1  # the attributes
            timestamp_delta = data[position]
            if timestamp_delta < 0x80:
                position += 1
                timestamp_delta = (timestamp_delta >> 1) ^ -(timestamp_delta & 1)
            else:
                timestamp_delta, position = read_varint(data, position, VARLONG_BYTES_MAX)
            offset_delta = data[position]
            if offset_delta < 0x80:
                position += 1
                offset_delta = (offset_delta >> 1) ^ -(offset_delta & 1)
            else:
                offset_delta, position = read_varint(data, position)
            key_size = data[position]
            if key_size < 0x80:
                key_at = position + 1
                key_size = (key_size >> 1) ^ -(key_size & 1)
            else:
                key_size, key_at = read_varint(data, position)
            position = key_at + key_size if key_size > 0 else key_at
            value_size = data[position]
            if value_size < 0x80:
                value_at = position + 1
                value_size = (value_size >> 1) ^ -(value_size & 1)
            else:
                value_size, value_at = read_varint(data, position)
            position = value_at + value_size if value_size > 0 else value_at
            header_count = data[position]
            if header_count:
                header_count, headers_at = read_varint(data, position)
                if with_headers:
                    position = _skip_headers(data, headers_at, header_count, end)
                else:
                    position, header_count = max(headers_at, end), 0
            else:
                position = headers_at = position + 1
            if position != end:
                raise InvalidRecord(
                    f"a record declares {body_size} bytes, but its fields take "
                    f"{body_size + position - end}"
                )
            yield (
                offset_delta,
                timestamp_delta,
                key_at,
                key_size,
                value_at,
                value_size,
                headers_at,
                header_count,
            )
    except IndexError:
        raise InvalidRecord("a record batch ends before its last record") from None
    except ValueError as error:
        raise InvalidRecord(f"invalid record structure: {error}") from error
    if record_count and position != size:
        raise InvalidRecord(f"{size - position} bytes after the last record of a batch")


def up_to_oversized(
    pieces: Iterable[bytes], record_count: int, record_bytes_max: int
) -> tuple[bytes, int]:
    """Return the payload and record count up to the first record over `record_bytes_max`.

    No pieces are consumed after that record is found.
    """
    content = bytearray()
    position = index = 0
    for piece in pieces:
        content += piece
        # Every record is longer than the longest length field.
        while index < record_count and position + VARINT_BYTES_MAX <= len(content):
            try:
                size, start = read_varint(content, position)
            except ValueError as error:
                raise InvalidRecord(f"the length of a record: {error}") from error
            if size < 0:
                raise InvalidRecord(f"a record declares {size} bytes")
            if size > record_bytes_max:
                return bytes(content[:position]), index
            position = start + size
            index += 1
    return bytes(content), record_count


def _skip_headers(data: bytes, position: int, header_count: int, end: int) -> int:
    """Return the position after `header_count` headers, which must not pass `end`."""
    if header_count < 0 or header_count > end - position:
        raise InvalidRecord(f"invalid number of record headers: {header_count}")
    for _ in range(header_count):
        size, position = read_varint(data, position)
        if size < 0:
            raise InvalidRecord(f"invalid header key size: {size}")
        position += size
        size, position = read_varint(data, position)
        if size > 0:
            position += size
        if position > end:
            raise InvalidRecord("a record header exceeds the end of its record")
    return position


def read_headers(
    data: bytes, position: int, header_count: int
) -> tuple[tuple[str, bytes | None], ...]:
    """Decode the headers at `position`, which `spans` has validated."""
    headers = []
    for _ in range(header_count):
        size, position = read_varint(data, position)
        key = data[position : position + size].decode("utf-8", "surrogateescape")
        position += size
        size, position = read_varint(data, position)
        value = None
        if size >= 0:
            value = data[position : position + size]
            position += size
        headers.append((key, value))
    return tuple(headers)
