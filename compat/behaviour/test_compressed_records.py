"""A batch that the broker compresses itself has a framing that all clients can read.

That happens if a topic has a `compression.type`, and when compaction rewrites a batch. Only the
parts of a framing on which a client depends are compared.
"""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour import compacting
from kbroker.compat.behaviour.topic_requests import (
    assert_none,
    fetch,
    fetch_request,
    make_topic,
    whole_batches,
)
from kbroker.storage.record.batch import HEADER, BatchHeader, records, verify_crc
from kbroker.storage.record.compression import Codec

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import Broker
    from kbroker.compat.raw import RawClient

pytestmark = [pytest.mark.item(7)]

VALUE = b"0123456789" * 10_000  # several blocks of snappy and lz4
MAGICS = {Codec.GZIP: "1f8b08", Codec.LZ4: "04224d18", Codec.ZSTD: "28b52ffd"}
SNAPPY_JAVA = b"\x82SNAPPY\0"
LZ4_INDEPENDENT_BLOCKS = 0x20
CODECS = ("gzip", "snappy", "lz4", "zstd")


def first_batch(raw: RawClient, topic_id: bytes) -> memoryview:
    fetched = fetch(raw, fetch_request(topic_id, 0))
    assert_none(fetched.error_code)
    batches = list(whole_batches(fetched))
    assert batches, "the fetch returns no whole batch"
    return batches[0]


def assert_readable(batch: memoryview) -> None:
    codec, payload = BatchHeader(batch).codec, bytes(batch[HEADER:])
    verify_crc(batch)
    if magic := MAGICS.get(codec):
        assert payload.hex()[: len(magic)] == magic
    if codec is Codec.LZ4:
        assert payload[4] & LZ4_INDEPENDENT_BLOCKS, "Java's consumer refuses linked lz4 blocks"
    # A bare snappy block, which librdkafka writes, has no header and is readable too.
    if codec is Codec.SNAPPY and payload.startswith(SNAPPY_JAVA):
        snappy_versions = payload[8:16].hex(" ", 4)
        assert snappy_versions == "00000001 00000001", "kafka-python 2.0 reads no other header"
    assert [one.value for one in records(batch)] == [VALUE]


@pytest.mark.parametrize("codec", CODECS)
def test_a_batch_that_the_broker_compresses_has_kafkas_framing(
    raw: RawClient, unique: Callable[[str], str], codec: str
) -> None:
    topic_id = make_topic(raw, name := unique("topic"), compression_type=codec)
    compacting.write(raw, name, (b"k", VALUE))
    batch = first_batch(raw, topic_id)
    if not BatchHeader(batch).is_compressed:
        pytest.skip("the broker ignores compression.type, so there is no framing to compare")
    assert_readable(batch)


@pytest.mark.full
@pytest.mark.parametrize("codec", CODECS)
def test_a_batch_that_compaction_rewrites_has_kafkas_framing(
    cleaning_broker: Broker, cleaning: RawClient, unique: Callable[[str], str], codec: str
) -> None:
    topic = compacting.compacted_topic(cleaning, unique("topic"), compacting.EAGER)
    batch = (b"k", b"old"), (b"k", VALUE)
    compacting.write(cleaning, topic.name, *batch, codec=Codec[codec.upper()])

    def is_done() -> bool:
        return BatchHeader(first_batch(cleaning, topic.topic_id)).record_count == 1

    compacting.require_cleaned(cleaning_broker, compacting.await_cleaning(cleaning, is_done, topic))
    assert_readable(first_batch(cleaning, topic.topic_id))
