"""Writing and reading through the client."""

import random
from typing import TYPE_CHECKING

import pytest

from kbroker.client.errors import BrokerError, ClientError
from kbroker.client.record_json.forms import GivenRecord
from kbroker.client.records.producer import Producer
from kbroker.client.records.reading import BEGINNING, END, ConsumedRecord, Reader, offsets_for
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage.record.compression import Codec
from kbroker.storage.record.scanning import scanner

from .simulated_cluster import cluster_of

if TYPE_CHECKING:
    from kbroker.client.cluster import Cluster

NOW_MS = 1_700_000_000_000


async def written(
    cluster: Cluster, count: int, *, topic: str = "t", codec: Codec = Codec.NONE
) -> Producer:
    producer = Producer(cluster, topic, random.Random(1), codec=codec)
    await producer.start()
    for number in range(count):
        producer.send(NOW_MS + number, b"%d" % number, b"v%d" % number)
    await producer.flush()
    return producer


async def read_all(cluster: Cluster, topic: str, count: int) -> list[ConsumedRecord]:
    found = await cluster.topic(topic)
    partitions = [(topic, partition.index) for partition in found.partitions]
    reader = Reader(cluster, await offsets_for(cluster, dict.fromkeys(partitions, BEGINNING)))
    records: list[ConsumedRecord] = []
    for _ in range(100):
        for batch in await reader.read(0.1):
            records += batch
        if len(records) >= count:
            break
    return records


@pytest.mark.parametrize("codec", list(Codec))
async def test_produced_records_are_read_back_with_each_codec(codec: Codec) -> None:
    async with cluster_of(TopicSpec("t", 3)) as (cluster, _):
        producer = await written(cluster, 500, codec=codec)
        assert (producer.sent_count, producer.buffered_bytes) == (500, 0)
        records = await read_all(cluster, "t", 500)
        assert sorted(int(r.key or b"") for r in records) == list(range(500))
        for record in records:
            assert record.key is not None
            assert record.value == b"v" + record.key
            assert record.timestamp_ms == NOW_MS + int(record.key)
            assert record.partition == scanner.partition_for_key(record.key, 3)


async def test_records_keep_their_order_within_a_partition() -> None:
    async with cluster_of(TopicSpec("t", 1)) as (cluster, _):
        await written(cluster, 300)
        records = await read_all(cluster, "t", 300)
        assert [record.offset for record in records] == list(range(300))
        assert [int(record.key or b"") for record in records] == list(range(300))


async def test_null_keys_and_values_headers_and_an_explicit_partition_round_trip() -> None:
    async with cluster_of(TopicSpec("t", 3)) as (cluster, _):
        producer = Producer(cluster, "t", random.Random(1))
        await producer.start()
        producer.send(NOW_MS, None, None, [("a", b"1"), ("b", None)], partition=2)
        await producer.flush()
        (record,) = await read_all(cluster, "t", 1)
        assert (record.key, record.value, record.partition) == (None, None, 2)
        assert record.headers == (("a", b"1"), ("b", None))


async def test_records_larger_than_the_batch_size_round_trip() -> None:
    async with cluster_of(TopicSpec("t", 2)) as (cluster, _):
        producer = Producer(cluster, "t", random.Random(1))
        await producer.start()
        for _ in range(5):
            producer.send(NOW_MS, None, bytes(200_000))
        await producer.flush()
        records = await read_all(cluster, "t", 5)
        assert [len(record.value or b"") for record in records] == [200_000] * 5


async def test_keyless_records_stick_to_one_partition_within_a_batch() -> None:
    async with cluster_of(TopicSpec("t", 8)) as (cluster, _):
        producer = Producer(cluster, "t", random.Random(1))
        await producer.start()
        for _ in range(100):
            producer.send(NOW_MS, None, b"x")
        await producer.flush()
        records = await read_all(cluster, "t", 100)
        assert len({record.partition for record in records}) == 1


async def test_offsets_are_found_by_timestamp_and_at_the_log_start_and_end() -> None:
    async with cluster_of(TopicSpec("t", 1)) as (cluster, _):
        await written(cluster, 10)
        where = ("t", 0)
        for timestamp, offset in (
            (BEGINNING, 0),
            (END, 10),
            (NOW_MS + 4, 4),
            (NOW_MS - 5, 0),
            (NOW_MS + 99, 10),
        ):
            assert await offsets_for(cluster, {where: timestamp}) == {where: offset}


async def test_reading_at_the_log_end_returns_no_records() -> None:
    async with cluster_of(TopicSpec("t", 1)) as (cluster, _):
        await cluster.topic("t")
        assert list(await Reader(cluster, {("t", 0): 0}).read(0.05)) == []


async def test_reading_beyond_the_log_end_raises_offset_out_of_range() -> None:
    async with cluster_of(TopicSpec("t", 1)) as (cluster, _):
        await cluster.topic("t")
        with pytest.raises(BrokerError, match=r"Partition t-0 at offset 99: .*OFFSET_OUT_OF_RANGE"):
            await Reader(cluster, {("t", 0): 99}).read(0.05)


async def test_the_producer_reconnects_after_a_disconnect_without_writing_duplicates() -> None:
    async with cluster_of(TopicSpec("t", 1)) as (cluster, links):
        producer = Producer(cluster, "t", random.Random(1))
        await producer.start()
        for number in range(5):
            producer.send(NOW_MS, None, b"%d" % number)
            links.cut()
            await producer.flush()
        records = await read_all(cluster, "t", 5)
        assert [int(record.value or b"") for record in records] == list(range(5))
        assert (await offsets_for(cluster, {("t", 0): END})) == {("t", 0): 5}


async def test_producing_to_an_unknown_topic_auto_creates_it() -> None:
    async with cluster_of(settings={"num.partitions": "2"}) as (cluster, _):
        await written(cluster, 10, topic="new")
        assert len(cluster.topics["new"].partitions) == 2


async def test_looking_up_an_unknown_topic_raises_an_error() -> None:
    async with cluster_of() as (cluster, _):
        with pytest.raises(ClientError, match=r"There is no topic 'nope'\."):
            await cluster.topic("nope")


async def test_an_oversized_record_raises_message_too_large() -> None:
    async with cluster_of(TopicSpec("t", 1, {"max.message.bytes": "1000"})) as (cluster, _):
        producer = Producer(cluster, "t", random.Random(1))
        await producer.start()
        producer.send(NOW_MS, None, bytes(2000))
        with pytest.raises(BrokerError, match=r"Partition t-0 rejected the records: .*TOO_LARGE"):
            await producer.flush()


@pytest.mark.parametrize("acks", [1, 0])
async def test_records_produced_with_acks_0_or_1_are_read_back(acks: int) -> None:
    async with cluster_of(TopicSpec("t", 1)) as (cluster, _):
        producer = Producer(cluster, "t", random.Random(1), acks=acks)
        await producer.start()
        producer.send(NOW_MS, None, b"x")
        await producer.flush()
        assert len(await read_all(cluster, "t", 1)) == 1


def mixed_records(count):
    rng = random.Random(1)
    return [
        GivenRecord(
            rng.choice([None, None, b"%d" % number]),
            rng.choice([None, b"v" * rng.randrange(300)]),
            rng.choice([[], [("h", b"%d" % number)]]),
            rng.choice([None, NOW_MS - rng.randrange(10_000)]),
            rng.choice([None, None, None, 1]),
        )
        for number in range(count)
    ]


async def test_a_written_chunk_is_stored_like_its_records_sent_one_by_one():
    records = mixed_records(200)
    async with cluster_of(TopicSpec("a", 3), TopicSpec("b", 3)) as (cluster, _):
        whole, single = (Producer(cluster, t, random.Random(1), batch_bytes=280) for t in "ab")
        await whole.start()
        await whole.write(records, NOW_MS)
        await single.start()
        for key, value, headers, timestamp_ms, partition, _ in records:
            single.send(timestamp_ms or NOW_MS, key, value, headers, partition)
        await single.flush()
        stored = [
            {(r.partition, r.offset): (r.timestamp_ms, r.key, r.value, r.headers) for r in found}
            for found in [await read_all(cluster, topic, len(records)) for topic in "ab"]
        ]
    assert stored[0] == stored[1]
    assert len(stored[0]) == len(records)


async def test_a_chunk_that_is_larger_than_the_buffer_is_flushed_in_parts():
    class Watched(Producer):
        async def flush(self):
            flushed.append(self.buffered_bytes)
            await super().flush()

    flushed = []
    records = [GivenRecord(None, b"%03d" % each * 30, [], None, None) for each in range(100)]
    async with cluster_of(TopicSpec("t", 1)) as (cluster, _):
        producer = Watched(cluster, "t", random.Random(1), batch_bytes=500)
        await producer.start()
        await producer.write(records, NOW_MS, buffered_bytes_max=1000)
        stored = await read_all(cluster, "t", len(records))
    assert max(flushed) < 1500
    assert [each.value for each in stored] == [each.value for each in records]
