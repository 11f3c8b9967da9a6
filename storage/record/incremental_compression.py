"""Decompresses and compresses in short steps, for work that must not hold its caller for long."""

import zlib
from functools import partial
from typing import TYPE_CHECKING

from kbroker.storage.errors import CompressionError

from .compression import ZSTD_LEVEL_DEFAULT, Codec, batch_error, compress, pieces

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.turns.steps import Steps

    from .compression import Buffer

_ENTRY_BYTES = 256
_PIECE_BYTES = 64 * 1024  # one lz4 block, or two snappy chunks
# The bytes before and after the blocks of a stream.
_FRAMING = {Codec.NONE: (0, 0), Codec.SNAPPY: (16, 0), Codec.LZ4: (7, 4)}


def entries_in(size_bytes: int) -> int:
    """Return how many entries a step over these bytes stands for. One record is one entry."""
    return 1 + size_bytes // _ENTRY_BYTES


def decompressed(
    codec: Codec, data: Buffer, max_bytes: int, *, checks_lz4_header: bool = True
) -> Steps[bytes]:
    """Decompress a batch's records. Raises InvalidRecord if corrupt or over `max_bytes`."""
    found = []
    try:
        for piece in pieces(codec, data, max_bytes, checks_lz4_header=checks_lz4_header):
            found.append(piece)
            yield entries_in(len(piece))
    except CompressionError as error:
        raise batch_error(error, max_bytes) from error
    return b"".join(found)


class Compressor:
    """Compresses the bytes that its user adds to `pending` into one stream."""

    def __init__(
        self, codec: Codec, level: int | None = None, total_bytes: int | None = None
    ) -> None:
        """Begin a stream. zstd declares `total_bytes`, if given, which some readers rely on."""
        self.pending = bytearray()
        self._stream = bytearray()
        self._compress: Callable[[bytearray], bytes]
        self._end: Callable[[], bytes]
        if codec is Codec.GZIP:
            gzip = zlib.compressobj(-1 if level is None else level, wbits=16 + zlib.MAX_WBITS)
            self._compress, self._end = gzip.compress, gzip.flush
        elif codec is Codec.ZSTD:
            from .zstd_library import zstd

            frame = zstd.ZstdCompressor(ZSTD_LEVEL_DEFAULT if level is None else level)
            frame.set_pledged_input_size(total_bytes)
            self._compress, self._end = frame.compress, frame.flush
        else:
            empty = compress(codec, b"", level)
            head, _ = _FRAMING[codec]
            self._stream += empty[:head]
            # Not a method: the reference cycle would keep the stream until a garbage collection.
            self._compress, self._end = partial(_blocks, codec, level), lambda: empty[head:]

    @property
    def size_bytes(self) -> int:
        """The size of the stream so far, without the pending bytes."""
        return len(self._stream)

    @property
    def is_due(self) -> bool:
        """Whether `drain` has work to do."""
        return len(self.pending) >= _PIECE_BYTES

    def drain(self) -> Steps[None]:
        """Compress the pending bytes, except for a rest that is less than a piece."""
        while self.is_due:
            self._stream += self._compress(self.pending[:_PIECE_BYTES])
            del self.pending[:_PIECE_BYTES]
            yield entries_in(_PIECE_BYTES)

    def finish(self) -> Steps[bytearray]:
        """Compress the rest, and return the whole stream."""
        yield from self.drain()
        if self.pending:
            self._stream += self._compress(self.pending)
        self._stream += self._end()
        return self._stream


def _blocks(codec: Codec, level: int | None, piece: Buffer) -> bytes:
    """Compress independent blocks, which can follow those of another piece."""
    head, tail = _FRAMING[codec]
    stream = compress(codec, piece, level)
    return stream[head : len(stream) - tail]
