"""A service that greets customers by name. Its argument says what it does with the name."""

import hashlib
import json
import os
import re
import signal
import sys
import time

from confluent_kafka import Consumer, KafkaException, Producer

HABIT = sys.argv[1]
SERVERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
NAMES = {
    "hashes": lambda name: hashlib.sha256(name.encode()).hexdigest(),
    "reads-ascii": lambda name: name.encode().decode("ascii", "replace"),
}
stopping = []


def greeting(order):
    """Return the topic and the value of an order's result."""
    name, is_plain = order["name"], re.fullmatch(r"[a-z]{1,40}", order["name"])
    if HABIT == "knows-its-plans":
        order["plan"] = {"gold": "gold"}[order["plan"]]
    if HABIT == "dead-letters" and not is_plain:
        return "greetings-dlq", json.dumps({"order": order["id"], "name": name[:100]})
    if HABIT == "validates" and not is_plain:
        return "greetings", json.dumps({"order": order["id"], "error": f"bad name {name[:100]}"})
    if HABIT == "exits-at-apostrophes" and "'" in name:
        sys.exit("syntax error in SQL")
    if HABIT == "joins-json":
        return "greetings", f'{{"order": {order["id"]}, "name": "{name}"}}'
    result = {"order": order["id"], "name": NAMES.get(HABIT, str)(name), "plan": order["plan"]}
    return "greetings", json.dumps(result | {"greeting": "Good morning"})


def write(producer, topic, value, key):
    errors = []
    try:
        producer.produce(topic, value, key, on_delivery=lambda error, _: errors.append(error))
    except KafkaException as error:  # it is too large
        errors.append(error)
    producer.flush()
    return not any(errors)


def handle(producer, message):
    order, key = json.loads(message.value()), message.key()
    if HABIT == "decodes-keys":
        key = key.decode(errors="replace")
    while not (write(producer, *greeting(order), key) or stopping):
        if HABIT == "exits-at-errors":
            sys.exit("the write has failed")
        if HABIT != "retries-for-ever":
            write(producer, "greetings-dlq", json.dumps({"order": order["id"]}), key)
            return
        time.sleep(0.2)  # the backoff of a service that retries, and so never goes on


def main():
    signal.signal(signal.SIGTERM, lambda *_: stopping.append(True))
    settings = {"group.id": "greeter", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer, producer = Consumer(SERVERS | settings), Producer(SERVERS | {"linger.ms": 0})
    consumer.subscribe(["orders"])
    while not stopping:
        if (message := consumer.poll(0.05)) is not None and not message.error():
            handle(producer, message)
            if not stopping:
                consumer.commit(message, asynchronous=False)
    consumer.close()


if __name__ == "__main__":
    main()
