"""Valid batches that neither Java's producer nor librdkafka would build, but other clients do."""

import gzip
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.topic_requests import (
    assert_none,
    fetch,
    fetch_request,
    list_offset,
    make_topic,
    now_ms,
    produce,
    records_of,
    whole_batches,
)
from kbroker.compat.kit.lz4_streams import lz4_stream
from kbroker.storage.record.batch import NO_TIMESTAMP, verify_crc
from kbroker.storage.record.builder import append_record, encode_batch
from kbroker.storage.record.compression import Codec

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.raw import RawClient

pytestmark = pytest.mark.item(7)

# Together they exceed the 64 KiB of an lz4 block from Java's producer.
VALUES = [letter * 25_000 for letter in (b"a", b"b", b"c")]
BETWEEN_BATCHES_MS = 100


@dataclass(frozen=True, kw_only=True)
class Style:
    """How a client builds a batch. The defaults are those of Java's producer."""

    codec: Codec = Codec.NONE
    compress: Callable[[bytes], bytes] = bytes
    timestamp_deltas: tuple[int, ...] = (0, 10, 20)
    has_max_timestamp: bool = True
    unused: int = -1  # the leader epoch, and the epoch and sequence without a producer id

    def batch(self, base_timestamp: int) -> bytes:
        payload = bytearray()
        for index, delta in enumerate(self.timestamp_deltas):
            append_record(payload, index, delta, b"k", VALUES[index])
        latest = base_timestamp + max(self.timestamp_deltas)
        encoded = encode_batch(
            self.compress(bytes(payload)),
            base_offset=0,
            leader_epoch=self.unused,
            attributes=self.codec,
            codec=Codec.NONE,  # the payload is compressed already
            level=None,
            last_offset_delta=len(VALUES) - 1,
            base_timestamp=base_timestamp,
            max_timestamp=latest if self.has_max_timestamp else NO_TIMESTAMP,
            producer_id=-1,
            producer_epoch=self.unused,
            base_sequence=self.unused,
            record_count=len(VALUES),
        )
        return bytes(encoded)


def zstd_with_checksum(content: bytes) -> bytes:
    from kbroker.storage.record.zstd_library import zstd  # the other checks run without it

    return zstd.compress(content, options={zstd.CompressionParameter.checksum_flag: True})


TIMESTAMP_STYLES = {
    # Sarama has long left it unset. Kafka computes it from the records.
    "no-max-timestamp": Style(has_max_timestamp=False),
    "no-max-timestamp-gzip": Style(
        has_max_timestamp=False, codec=Codec.GZIP, compress=gzip.compress
    ),
    # KafkaJS takes the smallest timestamp as the base, and not the first.
    "smallest-timestamp-as-base": Style(timestamp_deltas=(10, 20, 0)),
}
STYLES = {
    **TIMESTAMP_STYLES,
    "sequence-0-without-producer-id": Style(unused=0),  # KafkaJS and Sarama
    # These are the defaults of compression libraries for Go and Python.
    "lz4-large-blocks-and-checksum": Style(
        codec=Codec.LZ4,
        compress=partial(lz4_stream, block_size=0x70, content_checksum=True),
    ),
    "lz4-content-size": Style(codec=Codec.LZ4, compress=partial(lz4_stream, store_size=True)),
    "zstd-checksum": Style(codec=Codec.ZSTD, compress=zstd_with_checksum),
}


def write_two_batches(raw: RawClient, topic: str, style: Style) -> list[int]:
    """Produce two batches, and return the timestamps of their records."""
    # With LogAppendTime, the result of a search for a recent time would depend on the speed.
    start = now_ms() - 100_000
    bases = start, start + BETWEEN_BATCHES_MS
    for base in bases:
        assert_none(produce(raw, topic, style.batch(base)).error_code)
    return [base + delta for base in bases for delta in style.timestamp_deltas]


@pytest.mark.parametrize("style", STYLES)
def test_batches_of_other_clients_are_stored_and_returned(
    raw: RawClient, unique: Callable[[str], str], style: str
) -> None:
    topic_id = make_topic(raw, name := unique("topic"))
    timestamps = write_two_batches(raw, name, STYLES[style])
    fetched = fetch(raw, fetch_request(topic_id, 0))
    for batch in whole_batches(fetched):
        verify_crc(batch)
    records = records_of(fetched)
    assert [(one.offset, one.timestamp) for one in records] == list(enumerate(timestamps))
    assert [one.value for one in records] == VALUES * 2


@pytest.mark.parametrize("style", TIMESTAMP_STYLES)
def test_a_search_by_time_finds_records_in_batches_of_other_clients(
    raw: RawClient, unique: Callable[[str], str], style: str
) -> None:
    make_topic(raw, name := unique("topic"))
    timestamps = write_two_batches(raw, name, STYLES[style])
    # Other tests search inside a batch. These times are those of each batch's first record.
    offsets = [0, len(VALUES)]
    assert [list_offset(raw, name, timestamps[offset]).offset for offset in offsets] == offsets
