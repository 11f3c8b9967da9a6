"""Codecs: round trips, foreign framings, concatenations, damage, bombs."""

import gzip
import sys
from contextlib import contextmanager, nullcontext, suppress
from random import Random

import cramjam
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kbroker.compat.kit.lz4_streams import lz4_stream
from kbroker.storage.errors import CompressionError, MissingCodec, UnsupportedCompression
from kbroker.storage.record.batch import records
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import (
    GZIP_LEVEL_DEFAULT,
    Codec,
    codec_of,
    compress,
    decompress,
    pieces,
)
from kbroker.storage.record.incremental_compression import Compressor
from kbroker.storage.record.lz4_library import library
from tests.kit.tables import for_each_row
from tests.storage.streams import (
    FIRST,
    Case,
    cases,
    flipped,
    lz4_with_header,
    read_as_produced,
    zstd_stream,
)

COMPRESSED = [Codec.GZIP, Codec.SNAPPY, Codec.LZ4, Codec.ZSTD]
TEXT = b"".join(b"line %d of a text that compresses\n" % number for number in range(5000))


@contextmanager
def without_the_package_lz4():
    with pytest.MonkeyPatch.context() as patch:
        for name in ("lz4", "lz4.block", "lz4.frame"):
            patch.setitem(sys.modules, name, None)
        library.cache_clear()
        try:
            yield
        finally:
            library.cache_clear()


@pytest.fixture(scope="module", autouse=True, params=[nullcontext, without_the_package_lz4])
def _each_lz4_library(request):
    with request.param():
        yield


@pytest.mark.parametrize("codec", Codec)
@pytest.mark.parametrize("data", [b"", b"x", TEXT, bytes(range(256)) * 3])
def test_compressed_data_decompresses_to_the_original(codec: Codec, data: bytes) -> None:
    assert decompress(codec, compress(codec, data)) == data
    assert decompress(codec, memoryview(compress(codec, memoryview(data)))) == data


@pytest.mark.parametrize(
    ("codec", "level"),
    [
        (Codec.GZIP, GZIP_LEVEL_DEFAULT),
        (Codec.GZIP, 1),
        (Codec.GZIP, 9),
        (Codec.LZ4, 1),
        (Codec.LZ4, 9),
        (Codec.LZ4, 17),
        (Codec.ZSTD, -131072),
        (Codec.ZSTD, 1),
        (Codec.ZSTD, 22),
    ],
)
def test_the_compression_levels_that_kafka_accepts_round_trip(codec: Codec, level: int) -> None:
    assert decompress(codec, compress(codec, TEXT, level)) == TEXT


@pytest.mark.parametrize(("codec", "level"), [(Codec.GZIP, -1), (Codec.LZ4, 9), (Codec.ZSTD, 3)])
def test_the_default_compression_level_matches_kafka(codec: Codec, level: int) -> None:
    text = " ".join(str(number * number % 7919) for number in range(20_000)).encode()
    by_level = {each: compress(codec, text, each) for each in (2, 4, level)}
    assert len(set(by_level.values())) == 3
    assert compress(codec, text) == by_level[level]


def test_a_higher_level_compresses_more() -> None:
    for codec, low, high in ((Codec.GZIP, 1, 9), (Codec.LZ4, 9, 12), (Codec.ZSTD, 1, 19)):
        assert len(compress(codec, TEXT, high)) < len(compress(codec, TEXT, low))


@for_each_row("case", cases())
def test_streams_are_read_as_apache_kafka_reads_them(case: Case) -> None:
    if case.content is None:
        with pytest.raises(CompressionError):
            read_as_produced(case.codec, case.stream)
    else:
        assert read_as_produced(case.codec, case.stream) == case.content
        assert read_as_produced(case.codec, memoryview(case.stream)) == case.content


@for_each_row("case", cases())
def test_stored_streams_are_read_like_new_ones_except_for_a_short_gzip_tail(case: Case) -> None:
    expected = FIRST if case.name == "18 bytes that begin like one" else case.content
    if expected is None:
        with pytest.raises(CompressionError):
            decompress(case.codec, case.stream)
    else:
        assert decompress(case.codec, case.stream) == expected
        assert decompress(case.codec, memoryview(case.stream)) == expected


def test_the_lz4_header_checksum_can_be_ignored() -> None:
    stream = flipped(compress(Codec.LZ4, TEXT), 6)
    assert decompress(Codec.LZ4, stream, checks_lz4_header=False) == TEXT


@for_each_row("size", [*range(70), 1000, 65536])
def test_lz4_frames_with_checksums_written_by_liblz4_are_read(size: int) -> None:
    content = bytes(index * 7 & 0xFF for index in range(size))
    compressor = cramjam.lz4.Compressor(block_linked=False)  # it adds block checksums
    compressor.compress(content)
    assert decompress(Codec.LZ4, bytes(compressor.finish())) == content


@pytest.mark.parametrize("content", [b"", TEXT + Random(1).randbytes(1 << 17)], ids=len)
def test_liblz4_reads_the_frames_that_are_written(content: bytes) -> None:
    for frame in (compress(Codec.LZ4, content), lz4_stream(content[:999], store_size=True)):
        assert bytes(cramjam.lz4.decompress(frame)) == decompress(Codec.LZ4, frame)


def test_an_lz4_block_with_more_content_than_its_frame_allows_is_refused() -> None:
    """The block compresses so little that a buffer for a usual ratio would hold its content."""
    content = TEXT[: (1 << 16) + 1]
    block = bytes(cramjam.lz4.compress_block(content, store_size=False))
    blocks = len(block).to_bytes(4, "little") + block + bytes(4)
    assert decompress(Codec.LZ4, lz4_with_header(0x60, 0x50, blocks)) == content  # up to 256 KiB
    with pytest.raises(CompressionError, match="larger than its frame allows"):
        decompress(Codec.LZ4, lz4_with_header(0x60, 0x40, blocks))  # up to 64 KiB


def test_both_lz4_libraries_give_the_same_result_for_damaged_blocks() -> None:
    pytest.importorskip("lz4.block")
    random = Random(1)
    blocks = [lz4_stream(each)[11:-4] for each in (TEXT[:300], bytes(40), bytes(1 << 16))]
    frames = []
    for _ in range(3000):
        block = bytearray(random.choice(blocks))
        block[random.randrange(len(block))] = random.choice([0, 255, random.randrange(256)])
        block = random.choice([block, block[: random.randrange(len(block))], bytes(4) + block])
        size = len(block).to_bytes(4, "little")
        frames.append(lz4_with_header(0x60, random.choice([0x40, 0x70]), size + block + bytes(4)))

    def result(frame):
        try:
            return hash(decompress(Codec.LZ4, frame))
        except CompressionError as error:
            return str(error)

    expected = list(map(result, frames))
    assert set(map(type, expected)) == {int, str}
    with without_the_package_lz4():
        assert list(map(result, frames)) == expected


@pytest.mark.parametrize(
    ("codec", "stream"),
    [
        *(pytest.param(codec, compress(codec, TEXT), id=codec.name) for codec in COMPRESSED),
        pytest.param(Codec.LZ4, lz4_stream(TEXT, block_checksum=True), id="LZ4 of aiokafka"),
    ],
)
def test_decompression_runs_no_python_loop_over_the_bytes(codec: Codec, stream: bytes) -> None:
    assert decompress(codec, stream) == TEXT  # which also imports the library
    events = []

    def trace(_frame, event, _argument):
        events.append(event)
        return trace

    former = sys.gettrace()
    sys.settrace(trace)
    try:
        decompress(codec, stream)
    finally:
        sys.settrace(former)
    assert 0 < len(events) < 1000


def test_a_bare_snappy_block_is_read() -> None:
    import snappy

    assert decompress(Codec.SNAPPY, snappy.compress(TEXT)) == TEXT


def test_snappy_is_written_as_snappy_java_does() -> None:
    stream = compress(Codec.SNAPPY, bytes(70_000))
    assert stream.startswith(b"\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01")
    sizes = []
    position = 16
    while position < len(stream):
        size = int.from_bytes(stream[position : position + 4], "big")
        sizes.append(len(decompress(Codec.SNAPPY, stream[position + 4 : position + 4 + size])))
        position += 4 + size
    assert sizes == [32768, 32768, 4464]


def test_lz4_is_written_in_the_only_form_java_reads() -> None:
    # Version 1, independent blocks, no checksums, no content size; blocks of 64 KiB.
    assert compress(Codec.LZ4, TEXT)[:6] == b"\x04\x22\x4d\x18\x60\x40"


def test_zstd_with_checksum_unknown_size_and_skippable_frame_is_read() -> None:
    stream = zstd_stream(TEXT, checksum=True, names_size=False)
    skippable = b"\x50\x2a\x4d\x18\x03\x00\x00\x00abc"
    assert decompress(Codec.ZSTD, skippable + stream) == TEXT


@pytest.mark.parametrize("piece_bytes", [1000, 1 << 20])
def test_zstd_frames_are_read_wherever_their_input_is_split(piece_bytes: int) -> None:
    for size in range(16_360, 16_390):
        content = Random(size).randbytes(size)
        stream = zstd_stream(content, checksum=True) * 2
        assert b"".join(pieces(Codec.ZSTD, stream, piece_bytes=piece_bytes)) == content * 2


def test_a_zstd_frame_that_needs_a_window_over_128_mib_is_refused() -> None:
    def frame(window_log: int) -> bytes:
        return b"\x28\xb5\x2f\xfd\x00" + bytes([window_log - 10 << 3]) + b"\x09\0\0x"

    assert decompress(Codec.ZSTD, frame(27)) == b"x"
    with pytest.raises(CompressionError, match="too much memory"):
        decompress(Codec.ZSTD, frame(28))


def test_a_frame_of_zstd_0_7_is_refused() -> None:
    with pytest.raises(CompressionError, match="not a zstd frame"):
        decompress(Codec.ZSTD, b"\x27\xb5\x2f\xfd\x20\x01\x40\0\x01x\xc0\0\0")


def test_a_python_without_zstd_names_the_cause_and_takes_no_batch_for_damaged(monkeypatch) -> None:
    batch = memoryview(build_batch([NewRecord(0, b"key", b"value")], codec=Codec.ZSTD))
    monkeypatch.delattr("compression.zstd")
    monkeypatch.setitem(sys.modules, "compression.zstd", None)
    monkeypatch.delitem(sys.modules, "kbroker.storage.record.zstd_library")
    for use in (
        lambda: compress(Codec.ZSTD, TEXT),
        lambda: Compressor(Codec.ZSTD),
        lambda: list(records(batch)),
    ):
        with pytest.raises(MissingCodec, match=r"compression\.zstd.*built with libzstd"):
            use()
    assert decompress(Codec.GZIP, compress(Codec.GZIP, TEXT)) == TEXT


@pytest.mark.parametrize("codec", COMPRESSED)
def test_a_truncated_stream_is_refused_at_every_length(codec: Codec) -> None:
    stream = compress(codec, TEXT[:3000])
    # A snappy stream is valid without chunks, or if it ends in the first chunk's size. An empty
    # zstd stream is valid too.
    whole = {Codec.SNAPPY: range(16, 20), Codec.ZSTD: range(1)}.get(codec, range(0))
    for size in range(len(stream)):
        if size in whole:
            assert decompress(codec, stream[:size]) == b""
            continue
        with pytest.raises(CompressionError):
            decompress(codec, stream[:size])


@pytest.mark.slow
@pytest.mark.parametrize("codec", COMPRESSED)
@given(data=st.data())
def test_a_damaged_stream_raises_compression_error_or_stays_within_the_size_limit(
    codec: Codec, data: st.DataObject
) -> None:
    stream = bytearray(compress(codec, TEXT[:500]))
    for _ in range(data.draw(st.integers(1, 4))):
        stream[data.draw(st.integers(0, len(stream) - 1))] = data.draw(st.integers(0, 255))
    with suppress(CompressionError):
        assert len(decompress(codec, stream, 10_000)) <= 10_000


@pytest.mark.parametrize("codec", COMPRESSED)
@given(stream=st.binary(max_size=200))
def test_random_bytes_raise_compression_error_or_stay_within_the_size_limit(
    codec: Codec, stream: bytes
) -> None:
    with suppress(CompressionError):
        assert len(decompress(codec, stream, 1000)) <= 1000


@pytest.mark.parametrize("codec", COMPRESSED)
@pytest.mark.parametrize("data", [bytes(5 << 20), Random(1).randbytes(3 << 20)], ids=["0", "any"])
def test_large_data_is_decompressed_in_chunks_of_at_most_1_mib(codec: Codec, data: bytes) -> None:
    found = list(pieces(codec, compress(codec, data)))
    assert b"".join(found) == data
    assert len(found) > 1
    assert max(map(len, found)) <= 1 << 20


@pytest.mark.parametrize("codec", Codec)
def test_data_that_decompresses_to_more_than_max_bytes_is_refused(codec: Codec) -> None:
    stream = compress(codec, bytes(100_000))
    assert len(decompress(codec, stream, 100_000)) == 100_000
    with pytest.raises(CompressionError, match="more than 99999 bytes"):
        decompress(codec, stream, 99_999)


@pytest.mark.parametrize("codec", COMPRESSED)
def test_a_decompression_bomb_is_refused_without_being_held_in_memory(codec: Codec) -> None:
    resource = pytest.importorskip("resource", reason="it measures the memory")

    megabyte = bytes(1 << 20)
    bomb = BOMBS[codec]() if codec in BOMBS else compress(codec, megabyte) * 300
    before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    with pytest.raises(CompressionError):
        decompress(codec, bomb, 4 << 20)
    after = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    assert after - before < 40 * 1024  # KiB; the bomb holds 300 MiB


def _zstd_bomb() -> bytes:
    """Build one frame of repeated-byte blocks: 4 bytes for each 128 KiB."""
    header = b"\x28\xb5\x2f\xfd\x00\x58"  # window of 2 MiB, size unknown
    block = ((128 * 1024) << 3 | 1 << 1).to_bytes(3, "little") + b"\x00"
    last = (0 << 3 | 1).to_bytes(3, "little")
    return header + block * 2400 + last


def _lz4_bomb() -> bytes:
    """Build one frame of 4 MiB blocks."""
    frame = lz4_stream(bytes(4 << 20), block_size=0x70)
    return frame[:7] + frame[7:-4] * 75 + frame[-4:]


BOMBS = {Codec.ZSTD: _zstd_bomb, Codec.LZ4: _lz4_bomb}


def test_later_gzip_members_are_read_wherever_their_input_is_split() -> None:
    contents = [b"x" * size for size in (*range(1000, 1030), 100_000)]
    stream = b"".join(gzip.compress(each, 0) for each in contents)
    assert decompress(Codec.GZIP, stream) == b"".join(contents)
    with pytest.raises(CompressionError, match="ends early"):
        decompress(Codec.GZIP, stream[:-9])


def test_gzip_of_the_standard_library_is_read() -> None:
    assert decompress(Codec.GZIP, gzip.compress(TEXT)) == TEXT


@pytest.mark.parametrize("codec_id", [5, 6, 7])
def test_an_unknown_codec_id_raises_unsupported_compression(codec_id: int) -> None:
    with pytest.raises(UnsupportedCompression):
        codec_of(codec_id)
