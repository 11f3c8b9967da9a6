"""Turns orders into invoices, exactly once.

It follows "Processing Guarantees" on the page "Configuration" of Quix Streams, which advises a
short commit interval for that guarantee. With --fixed, the producer closes idle connections, which
makes librdkafka look again for a group coordinator that has left the cluster.
"""

import os
import sys

from quixstreams import Application


def main():
    application = Application(
        broker_address=os.environ["KAFKA_BOOTSTRAP_SERVERS"],
        consumer_group="billing",
        auto_offset_reset="earliest",
        processing_guarantee="exactly-once",
        commit_interval=0.2,
        producer_extra_config={"connections.max.idle.ms": 5000} if "--fixed" in sys.argv else {},
    )
    orders = application.topic("orders", value_deserializer="bytes")
    invoices = application.topic("invoices", value_serializer="bytes")
    application.dataframe(orders).apply(bill).to_topic(invoices)
    application.run()


def bill(order):
    return b"invoice for " + (order or b"")


if __name__ == "__main__":
    main()
