"""Drive kafka-python as a stock client."""

import threading
import time
from typing import Any

from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.codec import has_lz4
from kafka.errors import BrokerResponseError
from kafka.structs import OffsetAndMetadata

from kbroker.compat import login
from kbroker.compat.clients.records import CODECS, Fetched, Position, Record, fetched_from
from kbroker.compat.kit.waiting import attempts

_TIMEOUT_S = 60.0


class KafkaPython:
    """The StockClient for kafka-python."""

    name = "kafka-python"
    # It needs the package lz4, which kbroker does not install on Python 3.15.
    codecs = tuple(each for each in CODECS if each != "lz4" or has_lz4())
    sends_all_null = False
    sends_null_headers = False

    def produce(
        self,
        bootstrap: str,
        topic: str,
        records: list[Record],
        *,
        codec: str = "none",
        idempotent: bool = False,
        request_bytes_max: int = 1 << 20,
    ) -> list[int]:
        producer = KafkaProducer(
            **login.for_kafka_python(bootstrap),
            acks="all",
            compression_type=None if codec == "none" else codec,
            enable_idempotence=idempotent,
            max_request_size=request_bytes_max,
            linger_ms=5,
        )
        futures = [
            producer.send(
                topic,
                value=record.value,
                key=record.key,
                headers=list(record.headers),
                partition=record.partition,
                timestamp_ms=record.timestamp_ms,
            )
            for record in records
        ]
        try:
            producer.flush(timeout=_TIMEOUT_S)
            # The other records of a refused batch get another error, and batches vary between runs.
            for future in futures:
                if isinstance(future.exception, BrokerResponseError):
                    raise future.exception
            return [future.get(timeout=_TIMEOUT_S).offset for future in futures]
        finally:
            producer.close(timeout=0)

    def read(self, bootstrap: str, counts: dict[str, int]) -> dict[str, list[Fetched]]:
        consumer = _consumer(bootstrap)
        partitions = [
            TopicPartition(t, p) for t in counts for p in consumer.partitions_for_topic(t) or ()
        ]
        consumer.assign(partitions)
        consumer.seek_to_beginning(*partitions)
        found: dict[str, list[Fetched]] = {topic: [] for topic in counts}
        for message in _take(consumer, sum(counts.values())):
            found[message.topic].append(fetched_from(message))
        return found

    def read_from(
        self, bootstrap: str, topic: str, partition: int, offset: int, count: int
    ) -> list[Fetched]:
        consumer = _consumer(bootstrap)
        where = TopicPartition(topic, partition)
        consumer.assign([where])
        consumer.seek(where, offset)
        return [fetched_from(message) for message in _take(consumer, count)]

    def offset_for_time(
        self, bootstrap: str, topic: str, partition: int, timestamp_ms: int
    ) -> int | None:
        where = TopicPartition(topic, partition)
        consumer = _consumer(bootstrap)
        found = consumer.offsets_for_times({where: timestamp_ms})[where]
        consumer.close()
        return None if found is None else int(found.offset)

    def offset_range(self, bootstrap: str, topic: str, partition: int) -> tuple[int, int]:
        where = TopicPartition(topic, partition)
        consumer = _consumer(bootstrap)
        found = consumer.beginning_offsets([where])[where], consumer.end_offsets([where])[where]
        consumer.close()
        return found

    def commit(
        self,
        bootstrap: str,
        group: str,
        topic: str,
        partition: int,
        position: Position,
        *,
        wait: bool,
    ) -> None:
        where = TopicPartition(topic, partition)
        consumer = _consumer(bootstrap, group)
        consumer.assign([where])
        offsets = {where: OffsetAndMetadata(position.offset, position.metadata, -1)}
        if wait:
            consumer.commit(offsets)
        else:
            called = threading.Event()
            outcomes: list[Any] = []

            def committed(_offsets: object, outcome: object) -> None:
                outcomes.append(outcome)
                called.set()

            consumer.commit_async(offsets, callback=committed)
            for _ in attempts("no callback", interval_s=0):
                consumer.poll(timeout_ms=100)
                if called.is_set():
                    break
            assert not isinstance(outcomes[0], Exception), outcomes
        consumer.close()

    def committed(self, bootstrap: str, group: str, topic: str, partition: int) -> Position | None:
        consumer = _consumer(bootstrap, group)
        found = consumer.committed(TopicPartition(topic, partition), metadata=True)
        consumer.close()
        return None if found is None else Position(found.offset, found.metadata)


def _consumer(bootstrap: str, group: str | None = None) -> KafkaConsumer:
    return KafkaConsumer(
        **login.for_kafka_python(bootstrap), group_id=group, enable_auto_commit=False
    )


def _take(consumer: KafkaConsumer, count: int) -> list[Any]:
    messages: list[Any] = []
    deadline = time.monotonic() + _TIMEOUT_S
    while len(messages) < count:
        polled = consumer.poll(timeout_ms=500, max_records=count - len(messages))
        for some in polled.values():
            messages += some
            deadline = time.monotonic() + _TIMEOUT_S
        assert time.monotonic() < deadline, f"{len(messages)} of {count} records, then silence"
    consumer.close()
    return messages
