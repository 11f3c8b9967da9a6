"""kafka-python set to an old `api_version`. test_old_protocol.py describes the arguments."""

from __future__ import annotations

import json
import sys
from itertools import islice

from kafka import KafkaConsumer, KafkaProducer


def main(version: str, bootstrap: str, command: str, topic: str, *arguments: str) -> None:
    common = {"bootstrap_servers": bootstrap, "api_version": tuple(map(int, version.split(".")))}
    if command == "produce":
        for codec in arguments:
            compression = None if codec == "none" else codec
            producer = KafkaProducer(**common, compression_type=compression, linger_ms=10_000)
            sent = [producer.send(topic, b"%d" % i, codec.encode()) for i in range(3)]
            producer.flush(60)
            for each in sent:
                each.get(60)
            producer.close()
        return
    consumer = KafkaConsumer(
        topic,
        **common,
        group_id=topic,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        consumer_timeout_ms=60_000,
        fetch_max_wait_ms=100,
    )
    for each in islice(consumer, int(arguments[0])):
        print(json.dumps([each.offset, each.key.decode(), each.value.decode()]))
    consumer.commit()
    consumer.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
