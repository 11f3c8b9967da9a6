"""A service on confluent-kafka that bills orders. Its arguments switch on mistakes and habits."""

import json
import os
import signal
import socket
import sys
import threading
import time

from confluent_kafka import OFFSET_END, Consumer, KafkaException, Producer, TopicPartition

FLAGS = set(sys.argv[1:])
SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
IS_RESTARTED = os.path.exists("running")  # its predecessor was killed
stopping = []


def make_consumer():
    settings = {
        "group.id": "billing",
        "auto.offset.reset": "latest" if "latest" in FLAGS else "earliest",
        "enable.auto.commit": "auto-commit" in FLAGS,
        "enable.auto.offset.store": False,
    }
    if "kip-848" in FLAGS:
        settings["group.protocol"] = "consumer"
    else:
        settings["heartbeat.interval.ms"] = 100
    if "slow-timer" in FLAGS:
        settings["auto.commit.interval.ms"] = 30_000
    if "static" in FLAGS:
        settings["group.instance.id"] = "the-one"
    if "replace" in FLAGS:
        settings["group.instance.id"] = os.urandom(8).hex()
    return Consumer(SERVERS | settings)


def replace_without_leaving(consumer):
    """Start a new consumer, while the group keeps the old member, which is a static one."""
    consumer.close()
    successor = make_consumer()
    successor.subscribe(["orders"])
    return successor


def seek_to_end(consumer, partitions):
    consumer.assign([TopicPartition(each.topic, each.partition, OFFSET_END) for each in partitions])


def make_producer():
    if "transactions" not in FLAGS:
        return Producer(SERVERS | {"enable.idempotence": True})
    producer = Producer(SERVERS | {"transactional.id": f"billing-{os.getpid()}"})
    producer.init_transactions()
    return producer


def bill(producer, message):
    try:
        invoice = {"order": json.loads(message.value())["id"]}
    except TypeError, ValueError:
        if "fragile" in FLAGS:
            raise
        return
    if "stamped" in FLAGS:
        invoice["at"] = time.time()
    if "file" in FLAGS:
        with open("invoices.txt", "a") as file:
            file.write(f"{message.key().decode()},{invoice['order']}\n")
        return
    errors = []
    producer.produce(
        "invoices", json.dumps(invoice), message.key(), on_delivery=lambda e, _: errors.append(e)
    )
    if "no-flush" not in FLAGS:
        producer.flush()
    if any(errors):
        sys.exit(f"A write has failed: {errors}")


def commit(consumer, message):
    if "auto-commit" in FLAGS:
        consumer.store_offsets(message)
    elif "no-commit" not in FLAGS:
        try:
            consumer.commit(message, asynchronous=False)
        except KafkaException as error:
            print("The record will come again:", error, flush=True)
            # The planted bug: it stops polling, but its process lives on until SIGTERM.
            while "hangs-after-failed-commit" in FLAGS and not stopping:
                time.sleep(0.05)


def handle(consumer, producer, message):
    if "drop-batch" in FLAGS and not (message.value() or b"").startswith(b"{"):
        for each in (message, *consumer.consume(3, 1.0)):
            commit(consumer, each)
    elif "transactions" in FLAGS:
        producer.begin_transaction()
        bill(producer, message)
        done = [TopicPartition(message.topic(), message.partition(), message.offset() + 1)]
        producer.send_offsets_to_transaction(done, consumer.consumer_group_metadata())
        producer.commit_transaction()
    elif "race" in FLAGS and IS_RESTARTED and not os.path.exists("raced"):
        open("raced", "x").close()  # so that no rerun shows it
        commit(consumer, message)
        if "late" in FLAGS:
            threading.Timer(20, bill, (producer, message)).start()
    elif "commit-first" in FLAGS:
        commit(consumer, message)
        bill(producer, message)
    else:
        bill(producer, message)
        commit(consumer, message)


def main():
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))
    ports = [int(each) for each in FLAGS if each.isdigit()]
    servers = [socket.create_server(("127.0.0.1", each)) for each in ports]
    consumer, producer = make_consumer(), make_producer()
    consumer.subscribe(["orders"], **({"on_assign": seek_to_end} if "seek-end" in FLAGS else {}))
    if "race" in FLAGS:
        open("running", "w").close()
    while not stopping:
        message = consumer.poll(0.05)
        if message is not None and not message.error():
            handle(consumer, producer, message)
        elif message is not None and "replace" in FLAGS:
            consumer = replace_without_leaving(consumer)
    producer.flush()
    consumer.close()
    if "race" in FLAGS:
        os.remove("running")
    for each in servers:
        each.close()


if __name__ == "__main__":
    try:
        main()
    except KafkaException as error:
        print(error, flush=True)
        os._exit(1)  # without closing the consumer, as in a crash
