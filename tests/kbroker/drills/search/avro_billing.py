"""A service that bills orders with Confluent's Avro serializers. Its invoices contain the time."""

import json
import os
import signal
import time

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient, SchemaRegistryError
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import SerializationContext, SerializationError

SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
FIELDS = [{"name": "order", "type": "long"}, {"name": "at", "type": "double"}]
INVOICE = json.dumps({"type": "record", "name": "Invoice", "fields": FIELDS})


def main():
    stopping = []
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))
    registry = SchemaRegistryClient({"url": os.environ["SCHEMA_REGISTRY_URL"]})
    deserialize, serialize = AvroDeserializer(registry), AvroSerializer(registry, INVOICE)
    settings = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer(SERVERS | settings | {"heartbeat.interval.ms": 100})
    producer = Producer(SERVERS | {"enable.idempotence": True})
    consumer.subscribe(["orders"])
    while not stopping:
        messages = [each for each in consumer.consume(500, 0.05) if not each.error()]
        for message in messages:
            # It relies on its keys, but not on its values.
            assert deserialize(message.key(), SerializationContext("orders", "key"))["name"]
            try:
                order = deserialize(message.value(), SerializationContext("orders", "value"))
            except SerializationError, SchemaRegistryError:
                continue
            if order is not None:
                invoice = {"order": order["id"], "at": time.time()}
                value = serialize(invoice, SerializationContext("invoices", "value"))
                producer.produce("invoices", value, message.key())
        if messages:
            producer.flush()
            consumer.commit(asynchronous=False)
    consumer.close()


if __name__ == "__main__":
    main()
