"""Estimates from a stream's framing, without decompressing it, how many bytes it holds.

The estimate decides only whether a batch waits for a slot before its validation. It is no limit:
a stream may be corrupt or misstate its size, and decompression finds that out. Nothing here raises
an error.
"""

import sys
from typing import TYPE_CHECKING, Final

from kbroker.turns.steps import ENTRIES_A_STEP

from .compression import SNAPPY_HEADER, SNAPPY_MAGIC, Codec
from .lz4_frame import BLOCK_BYTES_MAX, BLOCK_CHECKSUMS, CONTENT_SIZE
from .lz4_library import UNCOMPRESSED

if TYPE_CHECKING:
    from collections.abc import Callable

# The estimate for a stream of over ENTRIES_A_STEP blocks, which would take too long to pass over.
_MANY_BLOCKS: Final = sys.maxsize
_LZ4_USUAL_RATIO: Final = 4
_ZSTD_BLOCK_BYTES_MAX: Final = 128 * 1024
_BLOCKS: Final = range(ENTRIES_A_STEP)


def expected_bytes(codec_id: int, stream: memoryview) -> int:
    """Return the likely size of a stream's content."""
    try:
        return _ESTIMATES[codec_id](stream)
    except LookupError:  # the codec is unknown, or the stream is corrupt
        return 0


def _gzip(stream: memoryview) -> int:
    """Read the size in the last member's trailer."""
    return int.from_bytes(stream[-4:], "little")


def _snappy(stream: memoryview) -> int:
    """Add up the sizes that the blocks declare."""
    if stream[:8] != SNAPPY_MAGIC:
        return _snappy_block(stream, 0)
    total, position = 0, len(SNAPPY_HEADER)
    for _ in _BLOCKS:
        start = position + 4
        if start >= len(stream):
            return total
        total += _snappy_block(stream, start)
        position = start + int.from_bytes(stream[position:start], "big")
    return _MANY_BLOCKS


def _snappy_block(stream: memoryview, start: int) -> int:
    declared = shift = 0
    for byte in stream[start : start + 5]:
        declared |= (byte & 0x7F) << shift
        if byte < 0x80:
            break
        shift += 7
    return declared


def _lz4(stream: memoryview) -> int:
    """Count each block but the last as full. The last is guessed: Go's blocks hold up to 4 MiB."""
    flags, block_bytes_max = stream[4], BLOCK_BYTES_MAX[stream[5]]
    position = 15 if flags & CONTENT_SIZE else 7
    last = 0
    for count in _BLOCKS:
        field = int.from_bytes(stream[position : position + 4], "little")
        size = field & ~UNCOMPRESSED
        if not size:
            return max(count - 1, 0) * block_bytes_max + min(last, block_bytes_max)
        last = size if field & UNCOMPRESSED else size * _LZ4_USUAL_RATIO
        position += size + (8 if flags & BLOCK_CHECKSUMS else 4)
    return _MANY_BLOCKS


def _zstd(stream: memoryview) -> int:
    """Read the first frame's declared size, or count its blocks as full (RFC 8878, 3.1.1)."""
    descriptor = stream[4]
    is_single_segment = descriptor >> 5 & 1
    position = 6 - is_single_segment + (0, 1, 2, 4)[descriptor & 3]  # behind the dictionary id
    if width := (is_single_segment, 2, 4, 8)[descriptor >> 6]:
        declared = int.from_bytes(stream[position : position + width], "little")
        return declared + 256 if width == 2 else declared
    for count in _BLOCKS:
        block = stream[position] | stream[position + 1] << 8 | stream[position + 2] << 16
        if block & 1:  # the last, which may be empty
            return (count + (block > 7)) * _ZSTD_BLOCK_BYTES_MAX
        position += 3 + (1 if block >> 1 & 3 == 1 else block >> 3)
    return _MANY_BLOCKS


_ESTIMATES: Final[dict[int, Callable[[memoryview], int]]] = {
    Codec.NONE: len,
    Codec.GZIP: _gzip,
    Codec.SNAPPY: _snappy,
    Codec.LZ4: _lz4,
    Codec.ZSTD: _zstd,
}
