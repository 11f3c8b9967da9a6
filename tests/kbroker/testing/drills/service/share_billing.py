"""A service that bills orders in a share group. Its arguments switch on mistakes and habits."""

import json
import os
import signal
import sys

from confluent_kafka import AcknowledgeType, KafkaException, Producer, ShareConsumer

FLAGS = set(sys.argv[1:])
SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
stopping = []


def bill(producer, message):
    """Return False if the invoice could not be written."""
    try:
        invoice = {"order": json.loads(message.value())["id"]}
    except (KeyError, TypeError, ValueError):
        return True
    errors = []
    producer.produce(
        "invoices", json.dumps(invoice), message.key(), on_delivery=lambda e, _: errors.append(e)
    )
    producer.flush()
    return not any(errors)


def handle(consumer, producer, messages):
    if "accept-first" in FLAGS:
        consumer.commit_sync()
    for each in messages:
        is_billed = bill(producer, each)
        if "implicit" not in FLAGS:
            otherwise = AcknowledgeType.REJECT if "reject" in FLAGS else AcknowledgeType.RELEASE
            if not (is_billed or FLAGS & {"reject", "release"}):
                crash("A write has failed.")
            consumer.acknowledge(each, AcknowledgeType.ACCEPT if is_billed else otherwise)
        elif not is_billed:
            crash("A write has failed.")
    if "implicit" not in FLAGS and any(consumer.commit_sync().values()):
        print("Some records will come again.", flush=True)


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
