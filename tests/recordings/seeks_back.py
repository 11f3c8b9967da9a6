"""Bills orders in transactions with aiokafka, and goes one record back after each rebalance.

A rebalance waits for the transaction, so aiokafka's own bug with a former owner does not show.
"""

import asyncio
import os

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener

SERVERS = {"bootstrap_servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
READING = {"group_id": "billing", "enable_auto_commit": False, "auto_offset_reset": "earliest"}


class Listener(ConsumerRebalanceListener):
    def __init__(self, consumer, at_work):
        self.consumer, self.at_work = consumer, at_work

    async def on_partitions_revoked(self, revoked):
        async with self.at_work:
            pass

    async def on_partitions_assigned(self, assigned):
        for each in assigned:
            if committed := await self.consumer.committed(each):
                self.consumer.seek(each, committed - 1)


async def main():
    consumer, at_work = AIOKafkaConsumer(**SERVERS, **READING), asyncio.Lock()
    consumer.subscribe(["orders"], listener=Listener(consumer, at_work))
    name = f"billing-{os.environ['KBROKER_DRILL_INSTANCE']}"
    async with consumer, AIOKafkaProducer(**SERVERS, transactional_id=name) as producer:
        while True:
            if batches := await consumer.getmany(timeout_ms=60_000):
                async with at_work, producer.transaction():
                    for order in (each for batch in batches.values() for each in batch):
                        await producer.send_and_wait("invoices", order.value, order.key)
                    done = {where: batch[-1].offset + 1 for where, batch in batches.items()}
                    await producer.send_offsets_to_transaction(done, READING["group_id"])


if __name__ == "__main__":
    asyncio.run(main())
