"""Batches with a valid CRC and malformed content raise only storage errors.

Those that are accepted can be searched and recovered.
"""

import struct
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from hypothesis import given, settings
from hypothesis import strategies as st

from kbroker.storage.errors import StorageError
from kbroker.storage.log.lifecycle import close
from kbroker.storage.log.timestamp_search import offset_for_timestamp, offset_of_max_timestamp
from kbroker.storage.log.validator import validate
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.batch import (
    ATTRIBUTES_AT,
    HEADER,
    LAST_OFFSET_DELTA_AT,
    RECORD_COUNT_AT,
    BatchHeader,
    Record,
    batch_crc,
    columns_in,
    payload,
    records,
)
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec, compress
from tests.storage.logs import NOW_MS, append_batch, new_disk, open_at
from tests.storage.record.damage import PIECES, edited, sealed

if TYPE_CHECKING:
    from kbroker.storage.log.unified_log import Log

INT64 = st.one_of(
    st.sampled_from((-(2**63), 2**63 - 1, -(2**63) + 5, NOW_MS * 2)),
    st.integers(-(2**63), 2**63 - 1),
)
CONFIGS = (
    LogConfig(),
    LogConfig(cleanup_policy=frozenset({"compact"})),
    LogConfig(message_timestamp_type="LogAppendTime"),
    LogConfig(message_timestamp_type="LogAppendTime", compression_type="zstd"),
    LogConfig(message_timestamp_before_max_ms=10**15, message_timestamp_after_max_ms=2**63 - 1),
    *(
        LogConfig(compression_type=name, message_timestamp_after_max_ms=2**63 - 1)
        for name in ("uncompressed", "gzip", "snappy", "lz4", "zstd")
    ),
)

new_records = st.builds(
    NewRecord,
    st.sampled_from((NOW_MS, NOW_MS + 1, 0, -1)),
    st.sampled_from((None, b"", b"key", b"k" * 80)),
    st.sampled_from((None, b"", b"value", b"v" * 200)),
    st.lists(st.tuples(st.sampled_from(("", "h")), st.sampled_from((None, b"", b"x"))), max_size=2),
)
# Edits: position, number of bytes removed, bytes inserted.
edits = st.lists(
    st.tuples(
        st.integers(0, 400),
        st.integers(0, 6),
        st.one_of(st.sampled_from(PIECES), st.binary(max_size=4)),
    ),
    max_size=3,
)
# Fields of the header: all that the CRC covers, and the base offset.
header_edits = st.lists(
    st.one_of(
        st.tuples(st.sampled_from((0, 27, 35, 43)), st.just(">q"), INT64),
        st.tuples(st.sampled_from((23, 53, 57)), st.just(">i"), st.integers(-(2**31), 2**31 - 1)),
        st.tuples(st.just(51), st.just(">h"), st.integers(-(2**15), 2**15 - 1)),
        st.tuples(st.just(21), st.just(">h"), st.integers(0, 0x7F)),
    ),
    max_size=2,
)


@st.composite
def hostile_batches(draw: st.DrawFn) -> bytes:
    """Draw a batch that is edited before and after compression, and has a valid CRC."""
    given_records = draw(st.lists(new_records, min_size=1, max_size=3))
    producer = draw(st.sampled_from(((-1, -1, -1), (1, 0, 0), (1, 0, 5))))
    batch = build_batch(
        given_records,
        producer_id=producer[0],
        producer_epoch=producer[1],
        base_sequence=producer[2],
    )
    codec = draw(st.sampled_from(Codec))
    inside = edited(batch[HEADER:], draw(edits))
    payload = compress(codec, inside)
    if codec is not Codec.NONE:
        payload = edited(payload, draw(edits))
    header = bytearray(batch[:HEADER])
    struct.pack_into(">h", header, ATTRIBUTES_AT, codec)
    for at, form, value in draw(header_edits):
        struct.pack_into(form, header, at, value)
    if draw(st.booleans()):
        (count,) = struct.unpack_from(">i", header, RECORD_COUNT_AT)
        struct.pack_into(">i", header, LAST_OFFSET_DELTA_AT, max(count - 1, -(2**31)))
    return sealed(bytes(header), payload)


def test_a_malformed_batch_is_refused_with_a_storage_error_or_is_readable() -> None:
    outcomes: set[str] = set()

    @settings(max_examples=800)
    @given(hostile_batches(), st.sampled_from(CONFIGS))
    def check(batch: bytes, config: LogConfig) -> None:
        try:
            validated = validate(memoryview(batch), config, NOW_MS)
        except StorageError as error:
            outcomes.add(type(error).__name__)
            return
        outcomes.add("taken")
        stored = validated.batch
        assert batch_crc(stored) == BatchHeader(stored).crc
        assert len(list(records(stored))) == validated.header.record_count

    check()
    assert outcomes >= {"taken", "InvalidRecord"}


@settings(max_examples=200)
@given(hostile_batches())
def test_a_batch_decoded_at_once_has_the_same_records_or_is_refused_alike(batch: bytes) -> None:
    view = memoryview(batch.ljust(HEADER))
    header = BatchHeader(view)
    one_by_one = at_once = None
    with suppress(StorageError):
        one_by_one = list(records(view))
    with suppress(StorageError):
        at_once = list(map(Record, *columns_in(payload(view, header), header), strict=True))
    assert at_once == one_by_one


def test_a_log_stays_usable_after_accepting_or_refusing_any_malformed_batch() -> None:
    """Accepted batches are searched, read and recovered."""
    outcomes: set[str] = set()
    good = build_batch([NewRecord(NOW_MS, b"key", b"good")])

    @settings(max_examples=150)
    @given(
        st.lists(hostile_batches(), min_size=1, max_size=3),
        st.sampled_from(CONFIGS),
        INT64,
    )
    def check(hostile: list[bytes], config: LogConfig, timestamp: int) -> None:
        disk = new_disk()
        log = open_at(disk, config)
        for batch in hostile:
            before = log.log_end_offset
            try:
                append_batch(log, memoryview(bytearray(batch)), leader_epoch=1, now_ms=NOW_MS)
                outcomes.add("taken")
            except StorageError:
                outcomes.add("refused")
                assert log.log_end_offset == before
        _look_up(log, timestamp)
        append_batch(log, memoryview(bytearray(good)), leader_epoch=1, now_ms=NOW_MS)
        end_offset = log.log_end_offset
        close(log)
        again = open_at(disk, config)
        assert again.log_end_offset == end_offset
        _look_up(again, timestamp)

    check()
    assert outcomes == {"taken", "refused"}


def _look_up(log: Log, timestamp: int) -> None:
    """Run every operation that reads stored records. Only StorageError is tolerated."""
    for look in (
        lambda: offset_for_timestamp(log, timestamp),
        partial(offset_of_max_timestamp, log),
        lambda: log.read(log.log_start_offset, 1 << 20),
        lambda: [list(records(batch)) for batch in log.batches(log.log_start_offset)],
    ):
        try:
            look()
        except StorageError:
            continue
