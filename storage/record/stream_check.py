"""Validates the records of a payload of any size, in short steps and with little memory.

The payload passes through a window. The whole records in it go to the scanner together. A record
that is larger than the window is checked field by field, and its key and values are passed over.
"""

from typing import TYPE_CHECKING

from .batch import NO_TIMESTAMP, oversized
from .builder import append_record
from .scanning import check, scanner, skip_records
from .varint import VARINT_BYTES_MAX, VARLONG_BYTES_MAX, read_varint

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.turns.steps import Steps

    from .scanner import Checked, Rejected, Rules

WINDOW_BYTES = 128 * 1024


class Window:
    """The part of a payload that is in memory. `at` is the position to read in `content`."""

    def __init__(self, pieces: Iterator[bytes], size_bytes: int = WINDOW_BYTES) -> None:
        self.size_bytes = size_bytes  # at least 26, for a record's fields before its key
        self.content = b""
        self.at = 0  # beyond the content after a long field, until the next `fill`
        self._dropped_bytes = 0
        self._pieces = pieces

    @property
    def position(self) -> int:
        """The position to read in the whole payload."""
        return self._dropped_bytes + self.at

    def fill(self) -> Steps[None]:
        """Read pieces until `size_bytes` follow `at`, or the payload ends."""
        available = len(self.content) - self.at
        if available >= self.size_bytes:
            return
        position = self.position
        # A piece may have megabytes, and `join` does not copy it if it is all that `kept` holds.
        kept: list[bytes | memoryview] = []
        if available > 0:
            kept.append(memoryview(self.content)[self.at :])
        for piece in self._pieces:
            if piece and available + len(piece) > 0:
                kept.append(piece if available >= 0 else memoryview(piece)[-available:])
            available += len(piece)
            yield
            if available >= self.size_bytes:
                break
        if available < 0:
            raise IndexError("a field exceeds the payload")
        self.content, self.at, self._dropped_bytes = b"".join(kept), 0, position

    def varint(self, bytes_max: int = VARINT_BYTES_MAX) -> int:
        value, self.at = read_varint(self.content, self.at, bytes_max)
        return value

    def skip_field(self) -> Steps[bool]:
        """Pass over a size and that many bytes. Return False if the field is null."""
        size = self.varint()
        self.at += max(size, 0)
        yield from self.fill()
        return size >= 0


def check_stream(window: Window, count: int, record_bytes_max: int, rules: Rules) -> Steps[Checked]:
    """Return or raise what `scanner.check` does for the whole payload.

    Also raises InvalidRecord for a record over `record_bytes_max`, and the errors of the pieces.
    """
    largest, is_sequential, has_invalid_timestamp = NO_TIMESTAMP, True, False
    rejected: list[Rejected] = []
    index = 0
    while index < count:
        yield from window.fill()
        content, start = window.content, window.at
        stop = min(start + window.size_bytes, len(content))
        window.at, found = skip_records(content, start, stop, count - index, record_bytes_max)
        if found:
            records = content[start : window.at]
        else:
            records, found = (yield from _shortened(window, index, record_bytes_max)), 1
        newest, is_in_order, refused, is_out_of_range = check(records, found, *rules, index)
        largest = max(largest, newest)
        is_sequential &= is_in_order
        has_invalid_timestamp |= is_out_of_range
        rejected += refused[: scanner.REJECTED_MAX - len(rejected)]
        index += found
        yield
    yield from window.fill()  # which also reaches a checksum at the end of the stream
    if window.at != len(window.content):
        raise ValueError("there are bytes after the last record")
    return largest, is_sequential, rejected, has_invalid_timestamp


def _shortened(window: Window, index: int, record_bytes_max: int) -> Steps[bytes]:
    """Check the next record's structure, and return it with only what a topic's rules concern."""
    length = window.varint()
    if length > record_bytes_max:
        raise oversized(index, record_bytes_max)
    end = window.position + length
    window.at += 1  # the attributes
    timestamp_delta = window.varint(VARLONG_BYTES_MAX)
    offset_delta = window.varint()
    has_key = yield from window.skip_field()
    yield from window.skip_field()
    fields = 2 * window.varint()
    if fields < 0:
        raise ValueError("the number of a record's headers is negative")
    while fields and window.position < end:
        yield from window.fill()
        start = window.at
        stop = start + window.size_bytes - VARINT_BYTES_MAX
        window.at, fields = scanner.skip_header_fields(window.content, start, stop, fields)
        yield
    if fields or window.position != end:
        raise ValueError("the fields of a record do not add up to its length")
    record = bytearray()
    append_record(record, offset_delta, timestamp_delta, b"" if has_key else None, None)
    return bytes(record)
