"""kbroker decompresses streams to the same content as Apache Kafka's readers.

This covers the table that the unit tests use, and streams that are joined, padded, truncated and
damaged at random. KBROKER_CODEC_SEED selects other random streams.
"""

import random
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from kbroker.compat import apache
from kbroker.compat.kit.lz4_streams import lz4_stream
from kbroker.compat.line_process import LineProcess
from kbroker.storage.errors import CompressionError
from kbroker.storage.record.compression import Codec
from tests.kit.seeds import read_seed
from tests.storage.streams import (
    MAKERS,
    Case,
    cases,
    gzip_member,
    read_as_produced,
    snappy_chunk,
    zstd_skippable,
    zstd_stream,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

pytestmark = [pytest.mark.java]

STREAMS = 1500
SIZES = (0, 1, 5, 50, 300, 300, 3000, 9000, 70_000, 140_000)
OTHERS: list[tuple[Codec, Callable[[bytes], bytes]]] = [
    *MAKERS.items(),
    (Codec.GZIP, lambda content: gzip_member(content, 8, b"name\0")),
    (Codec.GZIP, lambda content: gzip_member(content, 0x20)),
    (Codec.LZ4, lambda content: lz4_stream(content, content_checksum=True)),
    (Codec.LZ4, lambda content: lz4_stream(content, block_checksum=True)),
    (Codec.LZ4, lambda content: lz4_stream(content, store_size=True)),
    (Codec.LZ4, lambda content: lz4_stream(content, block_size=0x70)),
    (Codec.ZSTD, lambda content: zstd_stream(content, checksum=True)),
    (Codec.ZSTD, lambda content: zstd_stream(content, names_size=False)),
    (Codec.ZSTD, zstd_skippable),
    (Codec.SNAPPY, snappy_chunk),
    (Codec.SNAPPY, lambda content: snappy_chunk(content)[4:]),
]


class Readers(LineProcess):
    """The Java program of java/Streams.java."""

    def read(self, codec: Codec, stream: bytes) -> bytes | None:
        """Decompress a stream in Java. Return None if Java cannot read it."""
        answer = self.ask_line(f"{codec.name.lower()} 2 {stream.hex()}")
        verdict, _, rest = answer.rstrip("\n").partition(" ")
        assert verdict in ("ok", "error"), answer
        return bytes.fromhex(rest) if verdict == "ok" else None


@pytest.fixture(scope="module")
def java(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Readers]:
    source = Path(__file__).parent / "java" / "Streams.java"
    classes = apache.compile_java([source], tmp_path_factory.mktemp("streams"))
    with Readers(apache.java_command("Streams", classes=classes)) as readers:
        yield readers


@pytest.mark.parametrize("case", cases(), ids=lambda case: f"{case.codec.name}: {case.name}")
def test_the_expected_results_of_the_compression_cases_match_java(
    java: Readers, case: Case
) -> None:
    assert java.read(case.codec, case.stream) == case.content


def test_random_compressed_streams_decompress_as_they_do_in_java(java: Readers) -> None:
    rng = random.Random(read_seed("KBROKER_CODEC_SEED", 0))
    read = 0
    for number in range(STREAMS):
        codec = rng.choice(list(MAKERS))
        stream = any_stream(rng, codec)
        theirs = java.read(codec, stream)
        assert ours(codec, stream) == theirs, f"number {number}: {stream.hex()}"
        read += theirs is not None
    assert STREAMS // 4 < read < STREAMS


def ours(codec: Codec, stream: bytes) -> bytes | None:
    try:
        return read_as_produced(codec, stream)
    except CompressionError:
        return None


def any_stream(rng: random.Random, codec: Codec) -> bytes:
    makers = [make for each, make in OTHERS if each is codec]
    stream = b""
    for _ in range(rng.choice((1, 1, 2, 2, 3))):
        size = rng.choice(SIZES)
        dense = rng.random() < 0.5
        content = rng.randbytes(size) if dense else (rng.randbytes(7) * (size // 7 + 1))[:size]
        stream += rng.choice(makers)(content)
    match rng.randrange(4):
        case 0:
            return stream[: max(0, len(stream) - rng.randrange(60))]
        case 1:
            few = rng.randrange(40)
            return stream + rng.choice((bytes(few), rng.randbytes(few), stream[:few]))
        case 2:
            broken = bytearray(stream)
            for _ in range(rng.randint(1, 2)):
                at = rng.randrange(min(len(broken), 40) if rng.random() < 0.6 else len(broken))
                broken[at] ^= 1 << rng.randrange(8)
            return bytes(broken)
        case _:
            return stream
