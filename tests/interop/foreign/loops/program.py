"""The Python clients. The module's arguments are CLIENT BOOTSTRAP SOURCE TARGET."""

import asyncio
import os
import sys

SESSION_MS = 6000


def kafka_python(bootstrap: str, source: str, target: str) -> None:
    from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata

    consumer = KafkaConsumer(
        source,
        bootstrap_servers=bootstrap,
        group_id=target,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        isolation_level="read_committed",
        session_timeout_ms=SESSION_MS,
    )
    producer = KafkaProducer(bootstrap_servers=bootstrap, transactional_id=target)
    producer.init_transactions()
    while True:
        # Where a poll ends before a join, kafka-python may forget the join.
        found = consumer.poll(timeout_ms=5000)
        if not found:
            continue
        producer.begin_transaction()
        for records in found.values():
            for record in records:
                producer.send(target, key=record.key, value=record.value)
        offsets = {
            where: OffsetAndMetadata(records[-1].offset + 1, "", -1)
            for where, records in found.items()
        }
        producer.send_offsets_to_transaction(offsets, consumer.group_metadata())
        producer.commit_transaction()


def librdkafka(bootstrap: str, source: str, target: str) -> None:
    from confluent_kafka import Consumer, Producer, TopicPartition

    is_classic = os.environ.get("GROUP_PROTOCOL") != "consumer"
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": target,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            **(
                {"session.timeout.ms": SESSION_MS} if is_classic else {"group.protocol": "consumer"}
            ),
        }
    )
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": target})
    producer.init_transactions()
    consumer.subscribe([source])
    while True:
        records = consumer.consume(500, 0.2)
        if not records:
            continue
        producer.begin_transaction()
        offsets: dict[int, int] = {}
        for record in records:
            if record.error() is not None:
                raise RuntimeError(record.error())
            producer.produce(target, key=record.key(), value=record.value())
            offsets[record.partition()] = record.offset() + 1
        producer.send_offsets_to_transaction(
            [TopicPartition(source, index, offset) for index, offset in offsets.items()],
            consumer.consumer_group_metadata(),
        )
        producer.commit_transaction()


def aiokafka(bootstrap: str, source: str, target: str) -> None:
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

    async def run() -> None:
        consumer = AIOKafkaConsumer(
            source,
            bootstrap_servers=bootstrap,
            group_id=target,
            auto_offset_reset="earliest",
            enable_auto_commit=False,
            isolation_level="read_committed",
            session_timeout_ms=SESSION_MS,
        )
        producer = AIOKafkaProducer(bootstrap_servers=bootstrap, transactional_id=target)
        await producer.start()
        await consumer.start()
        while True:
            found = await consumer.getmany(timeout_ms=200)
            if not found:
                continue
            async with producer.transaction():
                for records in found.values():
                    for record in records:
                        await producer.send(target, key=record.key, value=record.value)
                offsets = {where: records[-1].offset + 1 for where, records in found.items()}
                await producer.send_offsets_to_transaction(offsets, target)

    asyncio.run(run())


if __name__ == "__main__":
    client, *arguments = sys.argv[1:]
    {"kafka-python": kafka_python, "librdkafka": librdkafka, "aiokafka": aiokafka}[client](
        *arguments
    )
