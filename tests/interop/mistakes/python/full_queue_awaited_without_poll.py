import time

from confluent_kafka import Producer
from service import BOOTSTRAP, IS_TWIN, is_order
from with_librdkafka import batches, commit, exit_on_error, subscribed

settings = {"enable.idempotence": True, "queue.buffering.max.messages": 40}
producer = Producer({"bootstrap.servers": BOOTSTRAP, **settings})


def send(record):
    while True:
        try:
            return producer.produce(
                "invoices", record.value(), record.key(), callback=exit_on_error
            )
        except BufferError:
            (producer.poll if IS_TWIN else time.sleep)(0.1)


with subscribed({"enable.auto.commit": False}) as consumer:
    for records in batches(consumer):
        for record in records:
            if is_order(record.value()):
                send(record)
        producer.flush()
        commit(consumer)
