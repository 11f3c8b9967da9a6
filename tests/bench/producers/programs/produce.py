"""The producers in Python. ../__init__.py describes their input."""

import asyncio
import sys
from pathlib import Path

LINGER_MS = 50


def with_confluent_kafka(bootstrap, topic, codec, values):
    from confluent_kafka import KafkaException, Producer

    def fail(error, _message):
        raise KafkaException(error)

    config = {"bootstrap.servers": bootstrap, "compression.type": codec, "linger.ms": LINGER_MS}
    config |= {"delivery.report.only.error": True, "on_delivery": fail}
    producer = Producer(config | {"queue.buffering.max.messages": len(values)})
    producer.list_topics(topic)  # or else it may look for the topic only after a second
    for value in values:
        producer.produce(topic, value)
    producer.flush()


def with_kafka_python(bootstrap, topic, codec, values):
    from kafka import KafkaProducer

    producer = KafkaProducer(**_options(bootstrap, codec), linger_ms=LINGER_MS)
    for sent in [producer.send(topic, value) for value in values]:
        sent.get()
    producer.close()


def with_aiokafka(bootstrap, topic, codec, values):
    from aiokafka import AIOKafkaProducer

    async def produce():
        # Its batches fill without a linger, which some versions would wait out for full ones too.
        async with AIOKafkaProducer(**_options(bootstrap, codec)) as producer:
            await asyncio.gather(*[await producer.send(topic, value) for value in values])

    asyncio.run(produce())


def _options(bootstrap, codec):
    return {"bootstrap_servers": bootstrap, "compression_type": None if codec == "none" else codec}


LIBRARIES = {
    "confluent-kafka": with_confluent_kafka,
    "kafka-python": with_kafka_python,
    "aiokafka": with_aiokafka,
}

if __name__ == "__main__":
    for line in sys.stdin:
        *words, path = line.rstrip("\n").split("\t")
        LIBRARIES[sys.argv[1]](*words, Path(path).read_bytes().splitlines())
        print("done", flush=True)
