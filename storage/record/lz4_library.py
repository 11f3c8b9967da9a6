"""The calls into liblz4: through the package lz4, or through cramjam where that is not installed.

The package lz4 has no wheels for Python 3.15. Both accept and refuse the same blocks.
"""

from contextlib import suppress
from functools import cache, partial
from typing import Protocol

from kbroker.storage.errors import CompressionError

UNCOMPRESSED = 0x8000_0000  # a flag in the size of a block

_HEADER = b"\x04\x22\x4d\x18\x60\x40\x82"  # independent blocks of 64 KiB, without checksums
_END_MARK = bytes(4)
_BLOCK_BYTES = 1 << 16
_FASTEST_LEVEL = -65536  # liblz4 then hardly looks for matches, and only copies
_RATIO_MAX = 255  # each further byte of a match's length adds at most this much content
_USUAL_RATIO_MAX = 16
_MARGIN_BYTES = 1024  # liblz4 has stricter rules near the end of its output buffer
_CORRUPT = "lz4: a block is corrupt, or larger than its frame allows"


class Library(Protocol):
    def compress_frame(self, content: bytes | bytearray | memoryview, level: int) -> bytes:
        """Write a frame as Kafka does. Level 0 is the fast compressor, and 3 to 12 the high one."""
        ...

    def decompress_block(self, block: memoryview, bytes_max: int) -> bytes:
        """Decompress a block. Raises CompressionError if it is corrupt or exceeds `bytes_max`."""
        ...

    def frame_with_checksum(self, content: bytes | memoryview) -> bytes:
        """Write any frame that ends with the checksum of its content, as fast as possible."""
        ...


@cache
def library() -> Library:
    """Import the package lz4, or else cramjam."""
    try:
        return _Lz4()
    except ModuleNotFoundError:
        return _Cramjam()


class _Lz4:
    def __init__(self) -> None:
        import lz4.block
        import lz4.frame

        self._block, self._frame = lz4.block, lz4.frame

    def compress_frame(self, content: bytes | bytearray | memoryview, level: int) -> bytes:
        frame: bytes = self._frame.compress(
            content,
            compression_level=level,
            block_size=self._frame.BLOCKSIZE_MAX64KB,
            block_linked=False,
            store_size=False,
        )
        return frame

    def decompress_block(self, block: memoryview, bytes_max: int) -> bytes:
        try:
            content: bytes = self._block.decompress(block, uncompressed_size=bytes_max)
        except self._block.LZ4BlockError as error:
            raise CompressionError(_CORRUPT) from error
        return content

    def frame_with_checksum(self, content: bytes | memoryview) -> bytes:
        frame: bytes = self._frame.compress(
            content, compression_level=_FASTEST_LEVEL, content_checksum=True
        )
        return frame


class _Cramjam:
    def __init__(self) -> None:
        import cramjam

        self._lz4, self._error = cramjam.lz4, cramjam.DecompressionError

    def compress_frame(self, content: bytes | bytearray | memoryview, level: int) -> bytes:
        # cramjam's own frames always have block checksums, which Kafka does not write.
        compress = partial(self._lz4.compress_block, store_size=False)
        if level:
            compress = partial(compress, mode="high_compression", compression=level)
        parts = [_HEADER]
        for start in range(0, len(content), _BLOCK_BYTES):
            plain = bytes(content[start : start + _BLOCK_BYTES])
            block = bytes(compress(plain))
            if len(block) < len(plain):
                parts += len(block).to_bytes(4, "little"), block
            else:
                parts += (len(plain) | UNCOMPRESSED).to_bytes(4, "little"), plain
        return b"".join([*parts, _END_MARK])

    def decompress_block(self, block: memoryview, bytes_max: int) -> bytes:
        # cramjam clears its whole buffer first, so a small one is tried before one of up to 4 MiB.
        # The second call tells a block that did not fit from a corrupt one.
        usual = len(block) * _USUAL_RATIO_MAX + _MARGIN_BYTES
        if usual < bytes_max:
            with suppress(CompressionError):
                return self._decompress(block, usual)
        return self._decompress(block, min(bytes_max, len(block) * _RATIO_MAX + _MARGIN_BYTES))

    def _decompress(self, block: memoryview, buffer_bytes: int) -> bytes:
        try:
            # The limit goes in as a size prefix. With `output_len`, cramjam pads the content, and
            # `decompress_block_into` accepts some corrupt blocks by skipping their first bytes.
            return bytes(self._lz4.decompress_block(buffer_bytes.to_bytes(4, "little") + block))
        except self._error as error:
            raise CompressionError(_CORRUPT) from error

    def frame_with_checksum(self, content: bytes | memoryview) -> bytes:
        compressor = self._lz4.Compressor(level=0, content_checksum=True)
        compressor.compress(bytes(content))
        return bytes(compressor.finish())
