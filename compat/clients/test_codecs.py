"""Every codec, written by each client and read by every other, with records of every shape."""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.clients.records import CODECS, Record, assert_same, now_ms, sample_records

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.brokers import Broker
    from kbroker.compat.clients.records import StockClient

pytestmark = pytest.mark.shows("Produce", "Fetch")


PARTITIONS = 3


@pytest.fixture(scope="module")
def written(
    broker: Broker, clients: dict[str, StockClient], unique: Callable[[str], str]
) -> dict[tuple[str, str], list[Record]]:
    """Write one topic for each client and codec, and return the records by topic and codec."""
    from kbroker.compat.clients.conftest import create_topic

    topics: dict[tuple[str, str], list[Record]] = {}
    for name, client in clients.items():
        for codec in client.codecs:
            topic = create_topic(
                broker.bootstrap, unique(f"{name}-{codec}"), PARTITIONS, connector=broker.connector
            )
            records = sample_records(
                PARTITIONS,
                all_null=client.sends_all_null,
                null_headers=client.sends_null_headers,
            )
            offsets = client.produce(broker.bootstrap, topic, records, codec=codec)
            places = list(zip((r.partition for r in records), offsets, strict=True))
            expected = [(i % PARTITIONS, i // PARTITIONS) for i in range(len(records))]
            assert places == expected, topic
            topics[topic, codec] = records
    return topics


@pytest.mark.finds("key-in-two-partitions", because="the records name their partitions")
def test_every_client_reads_the_records_of_every_other_client_in_every_codec(
    broker: Broker, client: StockClient, written: dict[tuple[str, str], list[Record]]
) -> None:
    readable = {topic: sent for (topic, codec), sent in written.items() if codec in client.codecs}
    counts = {topic: len(records) for topic, records in readable.items()}
    found = client.read(broker.bootstrap, counts)
    for topic, records in readable.items():
        assert_same(records, found[topic])
    if missing := sorted(set(CODECS) - set(client.codecs)):
        pytest.skip(f"{client.name} has no library for {', '.join(missing)}; the other codecs work")


def test_a_record_just_under_the_size_limit_is_produced_and_consumed(
    broker: Broker, client: StockClient, new_topic: Callable[..., str]
) -> None:
    topic = new_topic()
    big = Record(key=b"big", value=bytes(range(256)) * 4000, timestamp_ms=now_ms())
    assert client.produce(broker.bootstrap, topic, [big], request_bytes_max=2 << 20) == [0]
    assert_same([big], client.read(broker.bootstrap, {topic: 1})[topic])


@pytest.mark.finds("write-abandoned", because="the record is meant to be refused")
@pytest.mark.shows("Produce.MESSAGE_TOO_LARGE")
def test_a_record_over_the_topics_limit_is_refused(
    broker: Broker, client: StockClient, new_topic: Callable[..., str]
) -> None:
    topic = new_topic(max_message_bytes="50000")
    big = Record(value=bytes(60_000), timestamp_ms=now_ms())
    with pytest.raises(Exception, match=r"(?i)too.?large|MSG_SIZE_TOO_LARGE"):
        client.produce(broker.bootstrap, topic, [big])
    assert client.offset_range(broker.bootstrap, topic, 0) == (0, 0)


@pytest.mark.parametrize("codec", CODECS[1:])
@pytest.mark.shows("Fetch.codec")
def test_the_topics_codec_wins_over_the_producers(
    broker: Broker,
    clients: dict[str, StockClient],
    new_topic: Callable[..., str],
    codec: str,
) -> None:
    topic = new_topic(1, compression_type=codec)
    sent = sample_records(1)
    writer_codec = "lz4" if codec == "gzip" else "gzip"
    clients["librdkafka"].produce(broker.bootstrap, topic, sent, codec=writer_codec)
    second = "kafka-python" if codec in clients["kafka-python"].codecs else "aiokafka"
    for reader in (clients["librdkafka"], clients[second]):
        assert_same(sent, reader.read(broker.bootstrap, {topic: len(sent)})[topic])
