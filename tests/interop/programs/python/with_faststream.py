"""Publishes each order's invoice, and then commits the order.

It follows "Consuming Acknowledgements" in FastStream's docs on Kafka: a group, and the policy that
reads an order again after an error. With `--fixed`, a parser makes text of each header first.
"""

import asyncio
import os
import sys

from faststream import AckPolicy, FastStream
from faststream.kafka import KafkaBroker, KafkaMessage, KafkaResponse


async def parse_any_headers(record, parse):
    record.headers = [
        (name, (value or b"").decode(errors="replace").encode()) for name, value in record.headers
    ]
    return await parse(record)


broker = KafkaBroker(
    os.environ["KAFKA_BOOTSTRAP_SERVERS"].split(","),
    parser=parse_any_headers if "--fixed" in sys.argv else None,
)


@broker.subscriber(
    "orders", group_id="billing", auto_offset_reset="earliest", ack_policy=AckPolicy.NACK_ON_ERROR
)
@broker.publisher("invoices")
async def bill(order: KafkaMessage):
    return KafkaResponse(b"invoice for " + order.body, key=order.raw_message.key)


if __name__ == "__main__":
    asyncio.run(FastStream(broker).run())
