"""Ways to damage the records of a batch."""

import struct
from typing import TYPE_CHECKING

from kbroker.storage.record.batch import CRC_AT, HEADER, LENGTH_AT, LOG_OVERHEAD, batch_crc

if TYPE_CHECKING:
    from collections.abc import Sequence

# Boundary values for sizes, deltas and counts.
PIECES = (
    b"\xff" * 11,  # never ends
    b"\xff\xff\xff\xff\x7f",  # more than 32 bits
    b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x7f",  # more than 64
    b"\xfe\xff\xff\xff\x0f",  # 2^31 - 1
    b"\xff\xff\xff\xff\x0f",  # -2^31
    b"\xfe\xff\xff\xff\xff\xff\xff\xff\xff\x01",  # 2^63 - 1
    b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",  # -2^63
    b"\x00",
    b"\x01",
    b"\x03",
    b"\x80",
    b"\x7e",
)


def edited(content: bytes, changes: Sequence[tuple[int, int, bytes]]) -> bytes:
    out = bytearray(content)
    for at, gone, new in changes:
        at %= len(out) + 1
        out[at : at + gone] = new
    return bytes(out)


def sealed(header: bytes, payload: bytes) -> bytes:
    """Build a batch with a correct length and CRC from a header and a payload."""
    out = bytearray(header[:HEADER] + payload)
    struct.pack_into(">i", out, LENGTH_AT, len(out) - LOG_OVERHEAD)
    struct.pack_into(">I", out, CRC_AT, batch_crc(memoryview(out)))
    return bytes(out)
