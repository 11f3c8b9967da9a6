"""Validation of the batches that a leader appends, and the changes that it makes to them.

The tables were compared with Apache Kafka 4.3.0's ProduceRequest.validateRecords and LogValidator.
"""

from dataclasses import replace

import pytest

from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import (
    CorruptBatch,
    InvalidRecord,
    InvalidTimestamp,
    RecordTooLarge,
    StorageError,
    UnsupportedCompression,
)
from kbroker.storage.log import validator
from kbroker.storage.log.validator import ValidatedBatch, validate
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.batch import (
    ATTRIBUTES_AT,
    BASE_TIMESTAMP_AT,
    CRC_AT,
    HEADER,
    LAST_OFFSET_DELTA_AT,
    LENGTH_AT,
    LOG_OVERHEAD,
    MAX_TIMESTAMP_AT,
    RECORD_COUNT_AT,
    BatchHeader,
    Record,
    TimestampType,
    batch_crc,
    records,
    verify_crc,
)
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from kbroker.storage.record.varint import append_varint
from tests.storage.golden import RECORDS
from tests.storage.logs import as_read
from tests.storage.streams import GZIP_HEADER

NOW_MS = 2000
CONFIG = LogConfig()
COMPACTED = LogConfig(cleanup_policy=frozenset({"compact"}))
APPEND_TIME = LogConfig(message_timestamp_type="LogAppendTime")
STORED_AS = {
    "uncompressed": Codec.NONE,
    "gzip": Codec.GZIP,
    "snappy": Codec.SNAPPY,
    "lz4": Codec.LZ4,
    "zstd": Codec.ZSTD,
}
BASE = build_batch(RECORDS)
SINGLE = build_batch([NewRecord(1000, None, b"value")])


def patch(batch: bytes, position: int, value: int, size: int, *, fix_crc: bool = True) -> bytes:
    """Replace one header field of a batch, and by default fix its CRC."""
    out = bytearray(batch)
    out[position : position + size] = (value & (1 << 8 * size) - 1).to_bytes(size, "big")
    if fix_crc:
        out[CRC_AT : CRC_AT + 4] = batch_crc(memoryview(out)).to_bytes(4, "big")
    return bytes(out)


def in_steps(batch: bytes, config: LogConfig, now_ms: int) -> ValidatedBatch:
    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(validator, "ORDINARY_BYTES", 0)
        return validate(memoryview(bytearray(batch)), config, now_ms)


def accept(batch: bytes, config: LogConfig = CONFIG, now_ms: int = NOW_MS) -> ValidatedBatch:
    """Validate a batch at once and in steps, which must have the same outcome."""
    try:
        validated = validate(memoryview(bytearray(batch)), config, now_ms)
    except StorageError as error:
        with pytest.raises(type(error)) as refusal:
            in_steps(batch, config, now_ms)
        assert vars(refusal.value) == vars(error)  # noqa: PT017 (only some batches are refused)
        raise
    assert in_steps(batch, config, now_ms).batch == validated.batch
    verify_crc(validated.batch)
    assert repr(BatchHeader(validated.batch)) == repr(validated.header)
    assert validated.header.size_bytes == len(validated.batch)
    return validated


def contents(batch: memoryview | bytes) -> list[Record]:
    return list(records(memoryview(batch)))


@pytest.mark.parametrize("codec", Codec)
def test_a_valid_batch_is_accepted_without_a_copy(codec: Codec) -> None:
    batch = build_batch(RECORDS, codec=codec, producer_id=1, producer_epoch=0, base_sequence=0)
    given = memoryview(bytearray(batch))
    validated = validate(given, CONFIG, NOW_MS)
    assert validated.batch is given or codec
    assert validated.batch == given == batch
    assert validated.append_time_ms == -1
    assert validated.header.max_timestamp == 1006


def test_a_read_only_batch_is_copied_so_that_its_offsets_can_be_assigned() -> None:
    validated = validate(memoryview(BASE), CONFIG, NOW_MS)
    assert not validated.batch.readonly
    assert validated.batch == BASE


@pytest.mark.parametrize("stored_as", ["producer", "zstd"])
@pytest.mark.parametrize("after_header", [0, 8])
def test_a_short_second_gzip_member_is_refused_but_a_stored_batch_with_one_is_read(
    stored_as, after_header
):
    whole = build_batch(RECORDS, codec=Codec.GZIP)
    longer = whole + GZIP_HEADER + bytes(after_header)
    batch = patch(longer, LENGTH_AT, len(longer) - LOG_OVERHEAD, 4)
    with pytest.raises(StorageError, match="gzip: "):
        accept(batch, replace(CONFIG, compression_type=stored_as))
    assert contents(batch) == contents(whole)


@pytest.mark.parametrize("size", [0, 1, 11, 12, 16, 17, 60, 61, len(BASE) - 1])
def test_a_truncated_batch_is_corrupt(size: int) -> None:
    with pytest.raises(CorruptBatch):
        accept(BASE[:size])


@pytest.mark.parametrize("origin", [Origin.CLIENT, Origin.COORDINATOR])
def test_a_batch_of_no_records_is_refused(origin: Origin) -> None:
    empty = patch(patch(BASE, LAST_OFFSET_DELTA_AT, -1, 4), RECORD_COUNT_AT, 0, 4)
    with pytest.raises(InvalidRecord):
        validate(memoryview(bytearray(empty)), CONFIG, NOW_MS, origin=origin)


@pytest.mark.parametrize("tail", [b"x", BASE])
def test_bytes_after_the_batch_are_refused(tail: bytes) -> None:
    with pytest.raises(CorruptBatch, match="exactly one"):
        accept(BASE + tail)


@pytest.mark.parametrize("magic", [0, 1, 3, 127, 255])
def test_a_batch_with_a_magic_other_than_2_is_refused(magic: int) -> None:
    with pytest.raises(CorruptBatch, match="magic"):
        accept(patch(BASE, 16, magic, 1, fix_crc=False))


@pytest.mark.parametrize("length", [-1, 0, 13, 14, 40, 48, 49])
def test_a_batch_length_below_the_header_size_is_corrupt(length: int) -> None:
    with pytest.raises(CorruptBatch):
        accept(patch(BASE, 8, length, 4, fix_crc=False))


def test_a_batch_with_a_wrong_crc_is_refused_as_corrupt() -> None:
    with pytest.raises(CorruptBatch, match="crc"):
        accept(BASE[:-1] + b"!")


def test_a_client_batch_with_a_nonzero_base_offset_is_refused() -> None:
    with pytest.raises(InvalidRecord, match="base offset"):
        accept(patch(BASE, 0, 1, 8))


@pytest.mark.parametrize("count", [-1, 0, 6, 8, 2**31 - 1])
def test_a_record_count_that_contradicts_the_last_offset_delta_is_refused(count: int) -> None:
    with pytest.raises(InvalidRecord, match="inconsistent"):
        accept(patch(BASE, RECORD_COUNT_AT, count, 4))
    with pytest.raises(InvalidRecord, match="inconsistent"):
        accept(patch(BASE, LAST_OFFSET_DELTA_AT, count - 1, 4))


@pytest.mark.parametrize("codec", [Codec.NONE, Codec.GZIP])
@pytest.mark.parametrize("count", [2**31 - 1, 20_000_000])
def test_a_record_count_too_large_for_the_batch_is_refused(codec: Codec, count: int) -> None:
    lying = patch(build_batch(RECORDS, codec=codec), LAST_OFFSET_DELTA_AT, count - 1, 4)
    with pytest.raises(InvalidRecord):
        accept(patch(lying, RECORD_COUNT_AT, count, 4))


@pytest.mark.parametrize("count", [1, 2])
@pytest.mark.parametrize(
    "length",
    [
        b"\xff" * 10,  # never ends
        b"\xff\xff\xff\xff\x7f",  # more than 32 bits
        b"\x80\x80\x80\x80\x10",
        b"\xff\xff\xff\xff\x0f",  # -2^31
        b"\xfe\xff\xff\xff\x0f",  # 2^31 - 1
        b"\x81\x00",  # -1
        b"\x80\x80\x00",  # 0
        b"\xc8\x01",  # 100
    ],
)
@pytest.mark.parametrize(
    "config", [CONFIG, COMPACTED, APPEND_TIME, LogConfig(compression_type="gzip")]
)
def test_an_impossible_length_of_the_first_record_is_refused(
    length: bytes, count: int, config: LogConfig
) -> None:
    batch = bytearray(build_batch([NewRecord(1000, b"k", b"value")] * count))
    batch[61:62] = length
    patched = patch(bytes(batch), LENGTH_AT, len(batch) - LOG_OVERHEAD, 4)
    with pytest.raises(InvalidRecord):
        accept(patched, config)


@pytest.mark.parametrize("length", [0x01, 0x00, 0x0A, 0x14, 0x18, 0x7E])
def test_a_single_record_whose_length_does_not_match_its_batch_is_refused(length: int) -> None:
    with pytest.raises(InvalidRecord):
        accept(patch(SINGLE, 61, length, 1))


def test_a_record_that_reaches_the_least_size_only_by_a_padded_length_is_refused() -> None:
    record = b"\x8a\x00" + b"\x00\x00\x00\x01\x01"  # 5 bytes, without a number of headers
    batch = patch(SINGLE[:HEADER] + record, LENGTH_AT, HEADER - LOG_OVERHEAD + len(record), 4)
    with pytest.raises(InvalidRecord, match="length of a record is impossible"):
        accept(batch)


@pytest.mark.parametrize("count", [1, 2, 100])
@pytest.mark.parametrize("content", [b"", b"\x00", b"\x0c", b"\x0c" + bytes(5)])
def test_a_batch_too_short_for_its_record_count_is_refused(count: int, content: bytes) -> None:
    batch = patch(SINGLE[:HEADER] + content, LENGTH_AT, HEADER - LOG_OVERHEAD + len(content), 4)
    batch = patch(patch(batch, RECORD_COUNT_AT, count, 4), LAST_OFFSET_DELTA_AT, count - 1, 4)
    with pytest.raises(InvalidRecord, match=r"ends before its last record|is impossible"):
        accept(batch)


def test_a_first_record_length_that_leaves_no_space_for_the_others_is_refused() -> None:
    two = build_batch([NewRecord(0, None, None), NewRecord(0, None, None)])
    accept(two)
    for length in (0x0A, 0x0E, 0x1A, 0x80):
        with pytest.raises(InvalidRecord):
            accept(patch(two, 61, length, 1))


def test_clients_write_no_control_records_but_coordinators_do() -> None:
    control = build_batch(RECORDS[:1], is_control=True, producer_id=1, producer_epoch=1)
    with pytest.raises(InvalidRecord, match="control"):
        accept(control)
    gzipping = LogConfig(compression_type="gzip")
    validated = validate(memoryview(control), gzipping, NOW_MS, origin=Origin.COORDINATOR)
    assert validated.batch == control


@pytest.mark.parametrize("sequence", [-1, -2])
def test_a_client_batch_with_a_producer_id_and_no_sequence_is_refused(sequence: int) -> None:
    batch = build_batch(RECORDS, producer_id=1, producer_epoch=0, base_sequence=sequence)
    with pytest.raises(InvalidRecord, match="sequence"):
        accept(batch)
    validate(memoryview(batch), CONFIG, NOW_MS, origin=Origin.COORDINATOR)


def test_a_transactional_batch_without_a_producer_id_is_refused() -> None:
    with pytest.raises(InvalidRecord, match="producer id"):
        accept(build_batch(RECORDS, is_transactional=True))


def test_a_batch_over_max_message_bytes_is_refused() -> None:
    accept(BASE, LogConfig(max_message_bytes=len(BASE)))
    with pytest.raises(RecordTooLarge):
        accept(BASE, LogConfig(max_message_bytes=len(BASE) - 1))


def test_max_message_bytes_is_checked_before_and_after_recompression() -> None:
    zeros = [NewRecord(1000, None, bytes(30_000))]
    small = LogConfig(max_message_bytes=3000, compression_type="uncompressed")
    with pytest.raises(RecordTooLarge):
        accept(build_batch(zeros, codec=Codec.GZIP), small)
    with pytest.raises(RecordTooLarge):
        accept(build_batch(zeros), LogConfig(max_message_bytes=3000, compression_type="gzip"))


@pytest.mark.parametrize("wanted", ["producer", "gzip"])
@pytest.mark.parametrize("origin", [Origin.CLIENT, Origin.COORDINATOR])
@pytest.mark.parametrize("codec", Codec)
def test_a_compressed_record_over_max_decompressed_message_bytes_is_refused(
    codec: Codec, origin: Origin, wanted: str
) -> None:
    """A value of 93 bytes without a key gives a record of length 100."""
    config = LogConfig(max_decompressed_message_bytes=100, compression_type=wanted)
    for size, is_taken in ((93, True), (94, codec is Codec.NONE)):
        new = [NewRecord(1000, None, b"x"), NewRecord(1000, None, b"x" * size)]
        batch = memoryview(bytearray(build_batch(new, codec=codec)))
        if is_taken:
            assert validate(batch, config, NOW_MS, origin=origin).header.record_count == 2
            continue
        with pytest.raises(InvalidRecord, match="record 1 of a batch takes over 100") as refusal:
            validate(batch, config, NOW_MS, origin=origin)
        assert refusal.value.record_errors == ()


def test_an_oversized_record_is_reported_before_a_missing_key() -> None:
    config = replace(COMPACTED, max_decompressed_message_bytes=100)
    batch = build_batch(
        [NewRecord(1000, None, b"x"), NewRecord(1000, b"k", b"x" * 100)], codec=Codec.ZSTD
    )
    with pytest.raises(InvalidRecord, match="takes over 100 bytes"):
        accept(batch, config)


@pytest.mark.parametrize("codec_id", [5, 6, 7])
def test_an_unknown_codec_is_refused(codec_id: int) -> None:
    with pytest.raises(UnsupportedCompression):
        accept(patch(BASE, ATTRIBUTES_AT, codec_id, 2))


@pytest.mark.parametrize("source", Codec)
@pytest.mark.parametrize("wanted", [*STORED_AS, "producer"])
@pytest.mark.parametrize("config_type", ["CreateTime", "LogAppendTime"])
def test_a_batch_is_stored_with_the_topics_compression_type(
    source: Codec, wanted: str, config_type: str
) -> None:
    batch = build_batch(
        RECORDS,
        codec=source,
        producer_id=9,
        producer_epoch=2,
        base_sequence=4,
        is_transactional=True,
    )
    config = LogConfig(compression_type=wanted, message_timestamp_type=config_type)
    validated = accept(batch, config)
    target = STORED_AS.get(wanted, source)
    header = validated.header
    assert header.codec is target
    assert (header.producer_id, header.producer_epoch, header.base_sequence) == (9, 2, 4)
    assert header.is_transactional
    assert header.record_count == len(RECORDS)
    stored = contents(validated.batch)
    assert [record.value for record in stored] == [record.value for record in RECORDS]
    if config_type == "LogAppendTime":
        assert {record.timestamp for record in stored} == {NOW_MS}
    else:
        assert stored == contents(BASE)


def test_the_topics_compression_level_is_used_for_recompression() -> None:
    text = [NewRecord(1, None, b"".join(b"line %d\n" % line for line in range(4000)))]
    sizes = {
        level: len(
            accept(
                build_batch(text),
                LogConfig(compression_type="gzip", compression_gzip_level=level),
            ).batch
        )
        for level in (1, 9)
    }
    assert sizes[9] < sizes[1]


def test_wrong_offset_deltas_are_corrected_on_recompression() -> None:
    two = bytearray(build_batch([NewRecord(1, b"a", None), NewRecord(2, b"b", None)]))
    position = two.index(b"b") - 2
    assert two[position] == 2  # the varint of 1
    off = patch(bytes(two), position, 10, 1)
    stored = contents(accept(off, LogConfig(compression_type="gzip")).batch)
    assert [(record.offset, record.key) for record in stored] == [(0, b"a"), (1, b"b")]


def test_recompression_keeps_empty_keys_and_values_distinct_from_null() -> None:
    sent = [
        NewRecord(1, b"", b""),
        NewRecord(2, None, b"v", [("h", b""), ("n", None)]),
        NewRecord(3, b"k", None),
        NewRecord(4, b"", None),
    ]
    batch = bytearray(build_batch(sent))
    delta_of_last = len(build_batch(sent[:-1])) + 3  # after length, attributes and timestamp
    assert batch[delta_of_last] == 6  # the varint of 3
    off = patch(bytes(batch), delta_of_last, 10, 1)
    stored = contents(accept(off, LogConfig(compression_type="gzip")).batch)
    assert stored == as_read(sent)


def test_a_corrupt_compressed_batch_is_refused_when_it_must_be_recompressed() -> None:
    broken = bytearray(build_batch(RECORDS, codec=Codec.GZIP))
    broken[80] ^= 0xFF
    with pytest.raises(InvalidRecord, match="gzip"):
        accept(patch(bytes(broken), 0, 0, 8), LogConfig(compression_type="zstd"))


@pytest.mark.parametrize("codec", Codec)
def test_a_compacted_topic_reports_each_record_without_a_key(codec: Codec) -> None:
    keyed = [NewRecord(1000, b"k" if index % 2 else None, b"v") for index in range(6)]
    with pytest.raises(InvalidRecord) as refused:
        accept(build_batch(keyed, codec=codec), COMPACTED)
    assert not isinstance(refused.value, InvalidTimestamp)
    assert [error.batch_index for error in refused.value.record_errors] == [0, 2, 4]
    accept(build_batch([NewRecord(1000, b"", None)], codec=codec), COMPACTED)


@pytest.mark.parametrize("codec", Codec)
def test_each_record_with_a_timestamp_out_of_range_is_reported(codec: Codec) -> None:
    news = [NewRecord(stamp, b"k", b"v") for stamp in (5, 10**6, -1, 3, 10**7)]
    batch = build_batch(news, codec=codec)
    after = LogConfig(message_timestamp_after_max_ms=1000)
    with pytest.raises(InvalidTimestamp) as refused:
        accept(batch, after, now_ms=10**6)
    assert [error.batch_index for error in refused.value.record_errors] == [4]
    both = LogConfig(message_timestamp_before_max_ms=1000, message_timestamp_after_max_ms=1000)
    with pytest.raises(InvalidTimestamp) as refused:
        accept(batch, both, now_ms=10**6)
    assert [error.batch_index for error in refused.value.record_errors] == [0, 3, 4]
    with pytest.raises(InvalidTimestamp):  # although the newest record is in range
        accept(build_batch(news[:2], codec=codec), both, now_ms=10**6)
    accept(build_batch(news[1:3], codec=codec), both, now_ms=10**6)


def test_a_record_without_a_key_is_reported_for_that_rather_than_for_its_timestamp() -> None:
    news = [NewRecord(1, None, b"v"), NewRecord(2, b"k", b"v")]
    config = LogConfig(cleanup_policy=frozenset({"compact"}), message_timestamp_before_max_ms=10)
    with pytest.raises(InvalidTimestamp) as refused:
        accept(build_batch(news), config)
    first, second = refused.value.record_errors
    assert "key" in first.message
    assert "timestamp" in second.message


def test_a_max_timestamp_below_the_first_timestamp_is_corrected() -> None:
    validated = accept(patch(BASE, MAX_TIMESTAMP_AT, 3, 8))
    assert validated.batch == BASE
    assert validated.header.max_timestamp == 1006


def test_a_max_timestamp_far_ahead_of_all_records_is_corrected() -> None:
    assert accept(patch(BASE, MAX_TIMESTAMP_AT, 10**12, 8)).batch == BASE


def test_a_negative_max_timestamp_becomes_no_timestamp() -> None:
    before = patch(patch(BASE, BASE_TIMESTAMP_AT, -100, 8), MAX_TIMESTAMP_AT, -94, 8)
    assert accept(before).header.max_timestamp == -1


def test_records_without_a_timestamp_are_accepted() -> None:
    batch = build_batch([NewRecord(-1, None, b"v")])
    assert accept(batch, now_ms=10**12).batch == batch


def test_a_timestamp_beyond_64_bits_is_refused_unless_the_broker_replaces_it() -> None:
    batch = patch(BASE, BASE_TIMESTAMP_AT, 2**63 - 3, 8)
    with pytest.raises(InvalidRecord):
        accept(batch)
    assert {each.timestamp for each in contents(accept(batch, APPEND_TIME).batch)} == {NOW_MS}


def test_a_timestamp_whose_age_exceeds_64_bits_is_refused_unless_there_are_no_limits() -> None:
    oldest = patch(SINGLE, BASE_TIMESTAMP_AT, NOW_MS - (2**63 - 1), 8)
    assert accept(oldest).header.max_timestamp == -1
    batch = patch(SINGLE, BASE_TIMESTAMP_AT, -(2**63), 8)
    with pytest.raises(InvalidTimestamp):
        accept(batch)
    unlimited = LogConfig(message_timestamp_after_max_ms=2**63 - 1)
    assert contents(accept(batch, unlimited).batch)[0].timestamp == -(2**63)


def record(timestamp_delta: int, offset_delta: int) -> bytes:
    body, out = bytearray(1), bytearray()
    append_varint(body, timestamp_delta)
    append_varint(body, offset_delta)
    body += b"\x01\x02v\x00"
    append_varint(out, len(body))
    return bytes(out + body)


@pytest.mark.parametrize(
    ("base_timestamp", "deltas"),
    [(-(2**63), [-1]), (2**63 - 1, [1]), (-1, [-(2**63) + 1, 2**63 - 1])],
)
def test_recompression_refuses_timestamps_that_overflow_64_bits(
    base_timestamp: int, deltas: list[int]
) -> None:
    """LogAppendTime skips the timestamp check, but wrong offset deltas force a rebuild."""
    count = len(deltas)
    batch = bytearray(SINGLE[:HEADER])
    batch += b"".join(record(delta, 7 + index) for index, delta in enumerate(deltas))
    for position, value, size in (
        (LENGTH_AT, len(batch) - LOG_OVERHEAD, 4),
        (BASE_TIMESTAMP_AT, base_timestamp, 8),
        (LAST_OFFSET_DELTA_AT, count - 1, 4),
        (RECORD_COUNT_AT, count, 4),
    ):
        batch[:] = patch(bytes(batch), position, value, size)
    recompressing = LogConfig(compression_type="gzip", message_timestamp_type="LogAppendTime")
    with pytest.raises(InvalidRecord, match="out of range"):
        accept(bytes(batch), recompressing)


@pytest.mark.parametrize("codec", Codec)
def test_a_log_append_time_topic_stamps_every_record_with_the_brokers_time(codec: Codec) -> None:
    validated = accept(build_batch(RECORDS, codec=codec), APPEND_TIME, now_ms=10**9)
    assert validated.append_time_ms == 10**9
    assert validated.header.timestamp_type is TimestampType.LOG_APPEND_TIME
    assert {record.timestamp for record in contents(validated.batch)} == {10**9}


def test_a_producer_must_not_claim_log_append_time() -> None:
    claiming = patch(BASE, ATTRIBUTES_AT, 8, 2)
    with pytest.raises(InvalidTimestamp) as refused:
        accept(claiming, APPEND_TIME)
    assert len(refused.value.record_errors) == len(RECORDS)
    # On a CreateTime topic, the flag is just cleared.
    assert accept(claiming).batch == BASE
    for timestamp in (-1, 10**12):
        with pytest.raises(InvalidTimestamp):
            accept(patch(claiming, MAX_TIMESTAMP_AT, timestamp, 8))
    keyless = patch(SINGLE, ATTRIBUTES_AT, 8, 2)
    for config in (COMPACTED, replace(COMPACTED, message_timestamp_type="LogAppendTime")):
        with pytest.raises(InvalidRecord, match="without a key") as refusal:
            accept(keyless, config)
        assert refusal.type is InvalidRecord


def test_unused_attribute_bits_are_cleared_only_when_the_timestamp_is_rewritten() -> None:
    odd = patch(BASE, ATTRIBUTES_AT, 0x0180, 2)
    assert accept(odd).header.attributes == 0x0180
    assert accept(odd, APPEND_TIME).header.attributes == 8


@pytest.mark.parametrize("codec", Codec)
@pytest.mark.parametrize("count", [39, 41])
def test_a_large_batch_with_a_wrong_record_count_is_refused(codec: Codec, count: int) -> None:
    large = build_batch([NewRecord(NOW_MS, None, b"value")] * 40, codec=codec)
    with pytest.raises(InvalidRecord, match="last record"):
        accept(patch(patch(large, RECORD_COUNT_AT, count, 4), LAST_OFFSET_DELTA_AT, count - 1, 4))
