"""Copies orders to receipts with confluent-kafka, as a static member that creates its topic.

With the argument `consumer` it uses KIP-848. With `careless`, it has two bugs: it ignores fatal
errors, and goes on without its topic.
"""

import os
import signal
import sys
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer
from kafka import errors
from kafka.admin import ConfigResource, KafkaAdminClient, NewTopic

IS_CARELESS = "careless" in sys.argv
SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "log_level": 0}


def fail(error):
    print(error, flush=True)
    if not IS_CARELESS:
        os._exit(1)


def create_topic():
    """Return False if the topic is not there."""
    # librdkafka's CreateTopics is too old to be refused by a quota.
    admin = KafkaAdminClient(bootstrap_servers=SERVERS["bootstrap.servers"])
    try:
        admin.describe_configs([ConfigResource("topic", "orders")])
        if "receipts" not in admin.list_topics():
            admin.create_topics([NewTopic("receipts", 2, 1)])
    except errors.TopicAlreadyExistsError:
        pass
    except errors.KafkaError as error:
        fail(error)
        return False
    finally:
        admin.close()
    return True


def main():
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    has_topic = create_topic()
    reading = {"group.id": "shop", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    reading["group.instance.id"] = f"member-{os.environ['KBROKER_DRILL_INSTANCE']}"
    is_classic = "consumer" not in sys.argv
    reading |= {"heartbeat.interval.ms": 200} if is_classic else {"group.protocol": "consumer"}
    consumer, producer = Consumer(SERVERS | reading), Producer(SERVERS)
    consumer.subscribe(["orders"])
    while not stopping.is_set():
        try:
            batch = consumer.consume(50, 0.05)
            for each in batch:
                if each.error() and each.error().code() == KafkaError._FATAL:
                    fail(each.error())
                elif has_topic and not each.error():
                    producer.produce("receipts", each.value(), each.key())
            if batch and not producer.flush():
                consumer.commit(asynchronous=False)
        except KafkaException as error:
            print("the orders will come again:", error, flush=True)
    consumer.close()


if __name__ == "__main__":
    main()
