"""Variable-length integers: 7 bits a byte, low bits first, as in Kafka's ByteUtils."""

from typing import Final

from .errors import ProtocolError

Buffer = bytes | bytearray | memoryview

# The encoding of each number below 128, the common case: indexing beats a call.
ONE_BYTE: Final = tuple(bytes((value,)) for value in range(128))
# The same with the bit that says that more bytes follow.
_FOLLOWED: Final = tuple(bytes((value | 128,)) for value in range(128))


def encode_unsigned(value: int) -> bytes:
    """Encode a value in 0..2**32-1 as up to 5 bytes."""
    if value < 128:
        return ONE_BYTE[value]
    return _FOLLOWED[value & 127] + encode_unsigned(value >> 7)


def decode_unsigned(buffer: Buffer, position: int) -> tuple[int, int]:
    """Return (value, next position). Raises ProtocolError if truncated or over 32 bits."""
    try:
        value = buffer[position]
        if value < 128:
            return value, position + 1
        return continue_unsigned(buffer, position + 1, value)
    except IndexError:
        raise ProtocolError(f"varint at {position} is cut short") from None


def continue_unsigned(buffer: Buffer, position: int, first: int) -> tuple[int, int]:
    """Finish decoding a varint whose first byte, over 127, came just before `position`.

    Raises IndexError if it is truncated, and ProtocolError for bits above the 32nd, which Kafka
    drops.
    """
    value = first & 127
    for shift in (7, 14, 21, 28):
        byte = buffer[position]
        position += 1
        value |= (byte & 127) << shift
        if byte < 128:
            if value > 0xFFFFFFFF:
                break
            return value, position
    raise ProtocolError(f"varint before {position} is longer than 32 bits")
