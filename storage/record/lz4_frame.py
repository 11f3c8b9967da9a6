"""LZ4 frames as Kafka's Java reader takes them (Lz4BlockInputStream): one frame, and no more.

A frame must have independent blocks and an end mark. The checksums of the header and of the blocks
are checked; the size of the content and its checksum are not, and nothing behind the frame is
looked at. Producers of format 0 wrote a wrong checksum of the header (KAFKA-3160), so there it is
not checked.
"""

from functools import lru_cache
from typing import TYPE_CHECKING

from kbroker.storage.errors import CompressionError

from .lz4_library import UNCOMPRESSED, library

if TYPE_CHECKING:
    from collections.abc import Iterator

_MAGIC = b"\x04\x22\x4d\x18"
_VERSION = 0x40
_VERSION_MASK = 0xC0
_INDEPENDENT_BLOCKS = 0x20
BLOCK_CHECKSUMS = 0x10
CONTENT_SIZE = 0x08
_CONTENT_CHECKSUM = 0x04
_RESERVED = 0x03
BLOCK_BYTES_MAX = {0x40: 1 << 16, 0x50: 1 << 18, 0x60: 1 << 20, 0x70: 1 << 22}


def blocks(view: memoryview, *, checks_header: bool = True) -> Iterator[bytes]:
    """Yield the first frame's decompressed blocks. Raises CompressionError if corrupt."""
    flags, block_bytes_max, position = _read_header(view, checks_header)
    has_checksums = flags & BLOCK_CHECKSUMS
    decompress = library().decompress_block
    while True:
        start = position + 4
        field = int.from_bytes(view[position:start], "little")
        size = field & ~UNCOMPRESSED
        end = start + size
        if start > len(view) or end > len(view):
            raise CompressionError("lz4: the stream ends early")
        if not size:
            if flags & _CONTENT_CHECKSUM and start + 4 > len(view):
                raise CompressionError("lz4: the stream ends early")
            return
        if size > block_bytes_max:
            raise CompressionError(
                f"lz4: a block of {size} bytes exceeds the maximum of {block_bytes_max}"
            )
        block = view[start:end]
        content = bytes(block) if field & UNCOMPRESSED else decompress(block, block_bytes_max)
        position = end
        if has_checksums:
            position += 4
            if position > len(view):
                raise CompressionError("lz4: the stream ends early")
            if int.from_bytes(view[end:position], "little") != xxh32(block):
                raise CompressionError("lz4: the checksum of a block is wrong")
        if not content:
            return  # Java's readers treat an empty block as the end
        yield content


def _read_header(view: memoryview, checks_checksum: bool) -> tuple[int, int, int]:
    """Return the frame's flags, maximum block size and first block position."""
    if len(view) < 6:
        raise CompressionError("lz4: the stream ends early")
    if view[:4] != _MAGIC:
        raise CompressionError("lz4: the data is not an lz4 frame")
    flags, block_size = view[4], view[5]
    if flags & _VERSION_MASK != _VERSION or flags & _RESERVED:
        raise CompressionError(f"lz4: unknown flags {flags:#x} of a frame")
    if not flags & _INDEPENDENT_BLOCKS:
        raise CompressionError("lz4: blocks that depend on each other are not supported")
    block_bytes_max = BLOCK_BYTES_MAX.get(block_size)
    if block_bytes_max is None:
        raise CompressionError(f"lz4: unknown block size {block_size:#x} of a frame")
    end = 14 if flags & CONTENT_SIZE else 6
    if len(view) <= end:
        raise CompressionError("lz4: the stream ends early")
    if checks_checksum and view[end] != _header_checksum(bytes(view[4:end])):
        raise CompressionError("lz4: the checksum of the frame's header is wrong")
    return flags, block_bytes_max, end + 1


@lru_cache(maxsize=64)
def _header_checksum(described: bytes) -> int:
    """Compute a header's checksum. Cached, since nearly all headers are the same two bytes."""
    return xxh32(described) >> 8 & 0xFF


def xxh32(data: bytes | memoryview) -> int:
    """Compute the 32-bit xxHash with seed 0.

    The libraries offer it only as the content checksum that ends a frame. Their frame readers
    cannot check the blocks for us, since they refuse frames that Kafka accepts.
    """
    return int.from_bytes(library().frame_with_checksum(data)[-4:], "little")
