"""Writes a record with kafka-python, and reads it back. `kbroker run` provides the address."""

import os

from kafka import KafkaConsumer, KafkaProducer

address = os.environ["KAFKA_BOOTSTRAP_SERVERS"]

producer = KafkaProducer(bootstrap_servers=address)
producer.send("orders", b"tea").get()
producer.close()

consumer = KafkaConsumer("orders", bootstrap_servers=address, auto_offset_reset="earliest")
print(next(consumer).value)
consumer.close()
