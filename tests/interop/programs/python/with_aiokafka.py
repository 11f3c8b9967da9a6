"""Writes the invoices and offsets of each batch of orders in one transaction.

It follows "Transactional Consume-Process-Produce" in aiokafka's docs. Each instance has its own
transactional id, as "Transactional producer" demands. With --fixed, it awaits each write, and a
rebalance waits for the transaction. That does not help against a zombie, since aiokafka sends no
generation with offsets.
"""

import asyncio
import os
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener

GROUP = "billing"


class WaitingListener(ConsumerRebalanceListener):
    def __init__(self, at_work):
        self.at_work = at_work

    async def on_partitions_revoked(self, revoked):
        async with self.at_work:
            pass

    async def on_partitions_assigned(self, assigned):
        pass


async def main():
    servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    consumer = AIOKafkaConsumer(
        bootstrap_servers=servers,
        group_id=GROUP,
        enable_auto_commit=False,
        auto_offset_reset="earliest",
        isolation_level="read_committed",
    )
    at_work = asyncio.Lock()
    listener = WaitingListener(at_work) if "--fixed" in sys.argv else None
    consumer.subscribe(["orders"], listener=listener)
    name = f"billing-{os.environ['KBROKER_DRILL_INSTANCE']}"
    producer = AIOKafkaProducer(bootstrap_servers=servers, transactional_id=name)
    async with consumer, producer:
        while True:
            if batches := await consumer.getmany(timeout_ms=60_000):
                async with at_work:
                    await bill(batches, producer)


async def bill(batches, producer):
    send = producer.send_and_wait if "--fixed" in sys.argv else producer.send
    async with producer.transaction():
        for orders in batches.values():
            for order in orders:
                await send("invoices", b"invoice for " + (order.value or b""), order.key)
        offsets = {partition: orders[-1].offset + 1 for partition, orders in batches.items()}
        await producer.send_offsets_to_transaction(offsets, GROUP)


if __name__ == "__main__":
    asyncio.run(main())
