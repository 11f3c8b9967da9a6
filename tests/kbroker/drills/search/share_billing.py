"""A service that bills orders in a share group. Its arguments switch on mistakes and habits."""

import json
import os
import signal
import sys
import time

from confluent_kafka import AcknowledgeType, KafkaException, Producer, ShareConsumer

FLAGS = set(sys.argv[1:])
SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
ATTEMPTS, PAUSE_S = 10, 0.5
stopping = []


def bill(producer, message):
    """Return False if the invoice could not be written."""
    try:
        invoice = json.dumps({"order": json.loads(message.value())["id"]})
    except KeyError, TypeError, ValueError:
        return True
    errors = []
    try:
        producer.produce(
            "invoices", invoice, message.key(), on_delivery=lambda e, _: errors.append(e)
        )
    except KafkaException:  # it remembers an error of the topic until it asks for metadata
        producer.list_topics("invoices", timeout=5)
        return False
    producer.flush()
    return not any(errors)


def handle(consumer, producer, messages):
    if "accept-first" in FLAGS:
        consumer.commit_sync()
    for each in messages:
        outcome = outcome_of(producer, each)
        if "implicit" not in FLAGS:
            consumer.acknowledge(each, outcome)
    if "implicit" not in FLAGS and any(consumer.commit_sync().values()):
        print("Some records will come again.", flush=True)


def outcome_of(producer, message):
    # A crash uses up one of the record's deliveries, so quick restarts in an outage would lose it.
    for _ in range(ATTEMPTS):
        if bill(producer, message):
            return AcknowledgeType.ACCEPT
        if "reject" in FLAGS:
            return AcknowledgeType.REJECT
        if "release" in FLAGS:
            return AcknowledgeType.RELEASE
        time.sleep(PAUSE_S)
    return crash("A write has failed.")


def crash(reason):
    print(reason, flush=True)
    os._exit(1)  # without closing the consumer, which could accept the records in hand


def main():
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))
    mode = "implicit" if "implicit" in FLAGS else "explicit"
    consumer = ShareConsumer(SERVERS | {"group.id": "billing", "share.acknowledgement.mode": mode})
    producer = Producer(SERVERS | {"enable.idempotence": True})
    consumer.subscribe(["orders"])
    while not stopping:
        if messages := [each for each in consumer.poll(0.05) if not each.error()]:
            handle(consumer, producer, messages)
    if "implicit" in FLAGS:
        consumer.commit_sync()
    consumer.close()


if __name__ == "__main__":
    try:
        main()
    except KafkaException as error:
        crash(error)
