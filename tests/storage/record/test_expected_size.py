"""The framing of a stream tells whether its batch is large."""

import random
from compression import zstd

import pytest
import snappy

from kbroker.storage.log.validator import ORDINARY_BYTES
from kbroker.storage.record.compression import Codec, compress
from kbroker.storage.record.expected_size import expected_bytes


def zstd_without_size(content):
    stream = zstd.ZstdCompressor()
    return stream.compress(content) + stream.flush()


def lz4_with(**options):
    return lambda it: pytest.importorskip("lz4.frame").compress(it, block_linked=False, **options)


WRITERS = {codec.name: (codec, lambda it, codec=codec: compress(codec, it)) for codec in Codec} | {
    "one snappy block": (Codec.SNAPPY, snappy.compress),
    "zstd without a size": (Codec.ZSTD, zstd_without_size),
    "lz4 with a size and checksums": (Codec.LZ4, lz4_with(store_size=True, block_checksum=True)),
    "lz4 with blocks of 4 MiB": (Codec.LZ4, lz4_with(block_size=7)),
}


def records(size):
    """Return text that compresses to about a quarter, and is too even for zstd to split blocks."""
    rng = random.Random(1)
    return b"".join(rng.randbytes(130).hex().encode() * 4 for _ in range(size // 1000 + 1))[:size]


@pytest.mark.parametrize("writer", WRITERS)
@pytest.mark.parametrize("size", [1, 300, 70_000, 1_000_000, 1_100_000, 2_500_000, 9_000_000])
def test_only_a_stream_of_over_a_mebibyte_is_expected_to_be_large(writer, size):
    codec, write = WRITERS[writer]
    expected = expected_bytes(codec, memoryview(write(records(size))))
    assert (expected > ORDINARY_BYTES) == (size > ORDINARY_BYTES)


@pytest.mark.parametrize("size", [1_000_000, 1_100_000])
def test_a_zstd_block_of_one_repeated_byte_counts_as_full(size):
    expected = expected_bytes(Codec.ZSTD, memoryview(zstd_without_size(bytes(size))))
    assert size <= expected < size + 128 * 1024


@pytest.mark.parametrize("writer", WRITERS)
def test_a_truncated_or_damaged_stream_raises_no_error(writer):
    codec, write = WRITERS[writer]
    stream = write(records(300))
    for at in range(30):
        for damaged in (stream[:at], stream[:at] + b"\xff" + stream[at + 1 :]):
            assert expected_bytes(codec, memoryview(damaged)) >= 0
