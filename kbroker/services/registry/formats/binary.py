"""Reads the bytes and the zigzag varints of Avro, which also number a Protobuf message."""

from typing import Final

_LAST_SHIFT: Final = 63  # the tenth byte of a long has one bit
_LARGE_BYTES: Final = 1 << 20


class Input:
    """A payload, and the position in it. Its methods raise ValueError."""

    def __init__(self, payload: bytes) -> None:
        self.payload = payload
        self.at = 0

    def read(self, size: int) -> bytes:
        content = self.payload[self.at : self.at + size]
        if len(content) != size:
            if size < 0:
                raise ValueError(f"Requested {size} bytes to read, expected positive integer.")
            if size > _LARGE_BYTES:
                raise ValueError(f"Requested {size} bytes to read, but only {len(content)} remain.")
            raise ValueError(f"Read {len(content)} bytes, expected {size} bytes")
        self.at += size
        return content

    def read_long(self) -> int:
        payload, at = self.payload, self.at
        try:
            number = byte = payload[at]
            shift = 0
            while byte > 0x7F:
                at, shift = at + 1, shift + 7
                if shift > _LAST_SHIFT or (shift == _LAST_SHIFT and payload[at] & 0x7E):
                    raise ValueError("Varint is too long")
                byte = payload[at]
                number += byte - 1 << shift  # less the previous byte's continuation bit
        except IndexError:
            raise ValueError("Read 0 bytes, expected 1 bytes") from None
        self.at = at + 1
        return number >> 1 ^ -(number & 1)
