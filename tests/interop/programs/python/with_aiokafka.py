"""Writes the invoices and offsets of each batch of orders in one transaction.

It follows "Transactional Consume-Process-Produce" in aiokafka's docs. Each instance has its own
transactional id, as "Transactional producer" demands.
"""

import asyncio
import os

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

GROUP = "billing"


async def main():
    servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    consumer = AIOKafkaConsumer(
        "orders",
        bootstrap_servers=servers,
        group_id=GROUP,
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        isolation_level="read_committed",
    )
    name = f"billing-{os.environ['KBROKER_DRILL_INSTANCE']}"
    async with (
        consumer,
        AIOKafkaProducer(bootstrap_servers=servers, transactional_id=name) as producer,
    ):
        while True:
            if batches := await consumer.getmany(timeout_ms=60_000):
                await bill(batches, producer)


async def bill(batches, producer):
    async with producer.transaction():
        for orders in batches.values():
            for order in orders:
                await producer.send("invoices", b"invoice for " + (order.value or b""), order.key)
        offsets = {partition: orders[-1].offset + 1 for partition, orders in batches.items()}
        await producer.send_offsets_to_transaction(offsets, GROUP)


if __name__ == "__main__":
    asyncio.run(main())
