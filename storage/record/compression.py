"""The four codecs of record batches, in the framings that Java clients and librdkafka use.

gzip: RFC 1952, and members may be concatenated. snappy: the stream of snappy-java (a header, then
chunks of at most 32 KiB, each with its length), or one bare snappy block, which librdkafka writes.
lz4: one frame with independent blocks (`lz4_frame`). zstd: plain frames. Codec libraries are
imported when they are first used, and zstd raises MissingCodec on a Python that lacks it.
Decompression never returns more than `max_bytes`.

The classes that Apache Kafka reads with differ in what they accept behind a stream, and in where a
stream may be cut off. Each codec here accepts what its class does.
"""

import re
import struct
import zlib
from enum import IntEnum
from typing import TYPE_CHECKING

from kbroker.storage.errors import (
    CompressionError,
    DecompressedBatchTooLarge,
    InvalidRecord,
    StreamTooLarge,
    UnsupportedCompression,
)

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

Buffer = bytes | bytearray | memoryview

# The largest uncompressed Produce request (the default of socket.request.max.bytes).
DECOMPRESSED_BYTES_MAX = 104_857_600

GZIP_LEVEL_DEFAULT = -1
LZ4_LEVEL_DEFAULT = 9
ZSTD_LEVEL_DEFAULT = 3

SNAPPY_MAGIC = b"\x82SNAPPY\x00"
SNAPPY_HEADER = SNAPPY_MAGIC + b"\x00\x00\x00\x01\x00\x00\x00\x01"  # version 1, readable by 1
_SNAPPY_CHUNK_BYTES = 32 * 1024
_SNAPPY_RATIO_MAX = 22  # at best, 3 bytes expand to 64
_SNAPPY_READ_BYTES = 2 * 1024  # SnappyCompression's read size on SnappyInputStream

_GZIP_HEADER = struct.Struct("<HBB6x")
_GZIP_MAGIC = 0x8B1F
_GZIP_DEFLATE = 8
_GZIP_HEADER_CRC, _GZIP_EXTRA, _GZIP_NAME, _GZIP_COMMENT = 2, 4, 8, 16
_GZIP_TRAILER = struct.Struct("<II")
# Java 17 ignores this many trailing bytes, which are too few for another member, so a stored batch
# may have them. Java 25 fails if they begin with a header.
_GZIP_IGNORED_MAX = 18
# zlib copies the input behind a member's end. So a later member gets this much first, then more.
_GZIP_INPUT_BYTES = 1024

_ZSTD_MAGIC = b"\x28\xb5\x2f\xfd"
_ZSTD_SKIPPABLE_MAGICS = [(0x184D_2A50 + each).to_bytes(4, "little") for each in range(16)]
_ZSTD_FILL_BYTES = (1 << 17) + 3  # zstd-jni's read size
# The library gets this much at a time. That bounds the work for a piece, even if blocks are empty,
# and what the library copies from behind a frame's end.
_ZSTD_INPUT_BYTES = 16 * 1024


class Codec(IntEnum):
    """The codec bits of a batch's attributes."""

    NONE = 0
    GZIP = 1
    SNAPPY = 2
    LZ4 = 3
    ZSTD = 4


_CODECS = {codec.value: codec for codec in Codec}  # calling an enum is slow


def compress(codec: Codec, data: Buffer, level: int | None = None) -> bytes:
    """Compress `data` at compression.<codec>.level, or at Kafka's default for None."""
    match codec:
        case Codec.NONE:
            return bytes(data)
        case Codec.GZIP:
            compressor = zlib.compressobj(
                GZIP_LEVEL_DEFAULT if level is None else level, zlib.DEFLATED, 16 + zlib.MAX_WBITS
            )
            return compressor.compress(data) + compressor.flush()
        case Codec.SNAPPY:
            return _compress_snappy(data)
        case Codec.LZ4:
            return _compress_lz4(data, LZ4_LEVEL_DEFAULT if level is None else level)
        case Codec.ZSTD:
            from .zstd_library import zstd

            return zstd.compress(data, ZSTD_LEVEL_DEFAULT if level is None else level)


def decompress(
    codec: Codec,
    data: Buffer,
    max_bytes: int = DECOMPRESSED_BYTES_MAX,
    *,
    checks_lz4_header: bool = True,
) -> bytes:
    """Decompress `data`. Raises CompressionError if corrupt, truncated or over `max_bytes`.

    Without `checks_lz4_header`, the checksum of an lz4 frame's header is ignored.
    """
    if codec is Codec.NONE and len(data) <= max_bytes:
        return bytes(data)
    return b"".join(pieces(codec, data, max_bytes, checks_lz4_header=checks_lz4_header))


def pieces(
    codec: Codec,
    data: Buffer,
    max_bytes: int = DECOMPRESSED_BYTES_MAX,
    *,
    checks_lz4_header: bool = True,
    checks_gzip_tail: bool = False,
    block_bytes_max: int | None = None,
    piece_bytes: int = 1 << 20,
) -> Iterator[bytes]:
    """Decompress `data` lazily in pieces, so that a reader can stop early.

    Raises CompressionError if the stream is corrupt or truncated, or exceeds `max_bytes`. A piece
    has at most `piece_bytes`, but a block of lz4 or snappy is one piece whatever its size.
    `block_bytes_max` can limit that of snappy further. Work that gives no content yields empty
    pieces, so that the reader can pause.

    With `checks_gzip_tail`, a short gzip header after the last member is an error too. New batches
    are checked for that, but stored ones must stay readable.
    """
    match codec:
        case Codec.NONE:
            starts = range(0, len(data), piece_bytes)
            return _bounded((bytes(data[at : at + piece_bytes]) for at in starts), max_bytes)
        case Codec.GZIP:
            ignored_max = 0 if checks_gzip_tail else _GZIP_IGNORED_MAX
            return _decompress_gzip(data, max_bytes, piece_bytes, ignored_max)
        case Codec.SNAPPY:
            return _decompress_snappy(data, max_bytes, min(max_bytes, block_bytes_max or max_bytes))
        case Codec.LZ4:
            from . import lz4_frame

            found = lz4_frame.blocks(memoryview(data), checks_header=checks_lz4_header)
            return _bounded(found, max_bytes)
        case Codec.ZSTD:
            return _decompress_zstd(data, max_bytes, piece_bytes)


def codec_of(codec_id: int) -> Codec:
    """Return the codec for attribute bits. Raises UnsupportedCompression for 5 to 7."""
    try:
        return _CODECS[codec_id]
    except KeyError:
        raise UnsupportedCompression(f"unknown compression type id: {codec_id}") from None


def batch_error(error: Exception, max_bytes: int) -> InvalidRecord:
    """Convert the error of a stream with the limit `max_bytes` into that of a batch."""
    if isinstance(error, StreamTooLarge):
        return DecompressedBatchTooLarge(max_bytes)
    return InvalidRecord(f"failed to decompress a record batch: {error}")


def _too_large(max_bytes: int) -> CompressionError:
    return StreamTooLarge(f"decompresses to more than {max_bytes} bytes")


def _bounded(found: Iterable[bytes], max_bytes: int) -> Iterator[bytes]:
    remaining = max_bytes
    for piece in found:
        remaining -= len(piece)
        if remaining < 0:
            raise _too_large(max_bytes)
        yield piece


def _decompress_gzip(
    data: Buffer, max_bytes: int, piece_bytes: int, ignored_max: int
) -> Iterator[bytes]:
    """Decompress members until no valid header follows, as Java's GZIPInputStream does."""
    remaining = max_bytes
    source = memoryview(data)
    position, input_bytes = _end_of_gzip_header(source), piece_bytes
    while True:
        member = zlib.decompressobj(-zlib.MAX_WBITS)
        crc = size = 0
        while not member.eof:
            pending = source[position : position + input_bytes]
            try:
                piece = member.decompress(pending, min(remaining + 1, piece_bytes))
            except zlib.error as error:
                raise CompressionError(f"gzip: {error}") from error
            if not (piece or pending or member.eof):
                raise CompressionError("gzip: the stream ends early")
            remaining -= len(piece)
            if remaining < 0:
                raise _too_large(max_bytes)
            crc = zlib.crc32(piece, crc)
            size += len(piece)
            yield piece
            unread = member.unused_data if member.eof else member.unconsumed_tail
            position += len(pending) - len(unread)
            if input_bytes < piece_bytes:
                input_bytes *= 2
        behind = source[position:]
        if len(behind) < _GZIP_TRAILER.size:
            raise CompressionError("gzip: the stream ends early")
        if _GZIP_TRAILER.unpack_from(behind) != (crc, size & 0xFFFF_FFFF):
            raise CompressionError("gzip: the checksum or the size of a member is wrong")
        source = behind[_GZIP_TRAILER.size :]
        if len(source) <= ignored_max:
            return
        try:
            position, input_bytes = _end_of_gzip_header(source), _GZIP_INPUT_BYTES
        except CompressionError:
            return


def _end_of_gzip_header(source: memoryview) -> int:
    """Return the size of a member's header. Raises CompressionError if it is invalid."""
    position = _GZIP_HEADER.size
    if len(source) < position:
        raise CompressionError("gzip: the stream ends early")
    magic, method, flags = _GZIP_HEADER.unpack_from(source)
    if magic != _GZIP_MAGIC or method != _GZIP_DEFLATE:
        raise CompressionError("gzip: the data is not a gzip member")
    if flags & _GZIP_EXTRA:
        position += 2 + int.from_bytes(source[position : position + 2], "little")
    for flag in (_GZIP_NAME, _GZIP_COMMENT):
        if flags & flag:
            terminator = re.search(b"\0", source[position:])  # a view has no `find`
            position = position + terminator.end() if terminator else len(source) + 1
    if flags & _GZIP_HEADER_CRC:
        stored = int.from_bytes(source[position : position + 2], "little")
        if stored != zlib.crc32(source[:position]) & 0xFFFF:
            raise CompressionError("gzip: the checksum of a header is wrong")
        position += 2
    if position > len(source):
        raise CompressionError("gzip: the stream ends early")
    return position


def _compress_snappy(data: Buffer) -> bytes:
    import snappy

    view = memoryview(data)
    out = [SNAPPY_HEADER]
    for start in range(0, len(view), _SNAPPY_CHUNK_BYTES):
        chunk: bytes = snappy.compress(bytes(view[start : start + _SNAPPY_CHUNK_BYTES]))
        out.append(len(chunk).to_bytes(4, "big"))
        out.append(chunk)
    return b"".join(out)


def _decompress_snappy(data: Buffer, max_bytes: int, block_bytes_max: int) -> Iterator[bytes]:
    """Decompress chunks until no chunk length is left, as SnappyInputStream does."""
    view = memoryview(data)
    if view[:8] != SNAPPY_MAGIC:
        yield _decompress_snappy_block(view, block_bytes_max)
        return
    remaining = max_bytes
    of_this_read = 0  # bytes
    position = len(SNAPPY_HEADER)
    size = len(view)
    if position > size:
        raise CompressionError("snappy: the stream ends inside its header")
    while position + 4 <= size:
        start = position + 4
        if view[position:start] == SNAPPY_MAGIC[:4]:
            # Concatenated streams repeat the header between chunks.
            end = position + len(SNAPPY_HEADER)
            if end > size:
                raise CompressionError("snappy: the stream ends inside its header")
            if view[position : position + 8] == SNAPPY_MAGIC:
                version = int.from_bytes(view[position + 8 : position + 12], "big", signed=True)
                if version < 1:
                    raise CompressionError(f"snappy: unsupported stream version {version}")
            elif not of_this_read:
                return
            else:  # A bad header ends only the current read. The next continues after it.
                of_this_read = 0
            position = end
            yield b""
            continue
        end = start + int.from_bytes(view[position:start], "big")
        if end > size:
            raise CompressionError("snappy: the stream ends early")
        block = _decompress_snappy_block(
            view[start:end], min(remaining, block_bytes_max), block_bytes_max
        )
        remaining -= len(block)
        of_this_read = (of_this_read + len(block)) % _SNAPPY_READ_BYTES
        yield block
        position = end


def _decompress_snappy_block(block: memoryview, remaining: int, max_bytes: int = 0) -> bytes:
    """Decompress one raw block, checking its declared size before allocating."""
    import snappy

    declared = shift = 0
    for byte in block[:5]:
        declared |= (byte & 0x7F) << shift
        if byte < 0x80:
            break
        shift += 7
    else:
        raise CompressionError("snappy: a block declares an invalid size")
    if declared > remaining:
        raise _too_large(max_bytes or remaining)
    if declared > len(block) * _SNAPPY_RATIO_MAX:
        raise CompressionError(
            f"snappy: a block of {len(block)} bytes declares {declared} bytes of content"
        )
    try:
        result: bytes = snappy.uncompress(bytes(block))
    except snappy.UncompressError as error:
        raise CompressionError("snappy: a block is corrupt") from error
    return result


def _compress_lz4(data: Buffer, level: int) -> bytes:
    from .lz4_library import library

    # Kafka's default, 9, means lz4's fast compressor; every other level its high compressor, whose
    # lowest is 3 in liblz4 and whose highest is 12.
    native_level = 0 if level == LZ4_LEVEL_DEFAULT else min(max(level, 3), 12)
    return library().compress_frame(data, native_level)


def _decompress_zstd(data: Buffer, max_bytes: int, piece_bytes: int) -> Iterator[bytes]:
    """Decompress frames until the data ends.

    As in zstd-jni, truncation is tolerated if a frame ended within the last buffer read.
    """
    from .zstd_library import zstd

    source, position, remaining = memoryview(data), 0, max_bytes
    size = len(source)
    while (start := position) < size:
        _check_zstd_magic(bytes(source[start : start + 4]))
        frame = zstd.ZstdDecompressor()
        while not frame.eof:
            pending = source[position : position + _ZSTD_INPUT_BYTES] if frame.needs_input else b""
            position += len(pending)
            try:
                piece = frame.decompress(pending, min(remaining + 1, piece_bytes))
            except zstd.ZstdError as error:
                raise CompressionError(f"zstd: {error}") from error
            if position == size and not (piece or pending or frame.eof):
                if start > (size - 1) // _ZSTD_FILL_BYTES * _ZSTD_FILL_BYTES:
                    return
                raise CompressionError("zstd: the stream ends early")
            remaining -= len(piece)
            if remaining < 0:
                raise _too_large(max_bytes)
            yield piece
        position -= len(frame.unused_data)


def _check_zstd_magic(head: bytes) -> None:
    """Raise CompressionError unless a frame can begin with these bytes, of which there are 1 to 4.

    Some builds of libzstd accept formats from before its release 0.8, or any 4 bytes at the end.
    """
    if not _ZSTD_MAGIC.startswith(head) and not any(
        magic.startswith(head) for magic in _ZSTD_SKIPPABLE_MAGICS
    ):
        raise CompressionError("zstd: the data is not a zstd frame")
