"""Reads what is committed in a topic, until nothing more comes."""

import time

from confluent_kafka import Consumer, TopicPartition

from kbroker.compat.kit.waiting import TIMEOUT_S


def read_committed(
    bootstrap: str, topic: str, partitions: int, quiet_s: float, *, expected: int = 0
) -> list[tuple[bytes, bytes]]:
    """Return the committed keys and values, once nothing has arrived for `quiet_s`.

    With fewer than `expected` records it waits for TIMEOUT_S, since their writer may be starting.
    """
    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "reader",
            "isolation.level": "read_committed",
            "enable.auto.commit": False,
            "log_level": 0,
        }
    )
    consumer.assign([TopicPartition(topic, index, 0) for index in range(partitions)])
    found: list[tuple[bytes, bytes]] = []
    last = time.monotonic()
    while time.monotonic() - last < (TIMEOUT_S if len(found) < expected else quiet_s):
        for message in consumer.consume(10_000, 0.5):
            assert message.error() is None, message.error()
            found.append((message.key() or b"", message.value() or b""))
            last = time.monotonic()
    consumer.close()
    return found
