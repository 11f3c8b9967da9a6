"""librdkafka's requests that do not wait for earlier responses. Each run has a time limit.

    python -m tests.bench.pipelining WORK BOOTSTRAP TOPIC COUNT LIMIT_S

WORK is a name in `WORKS`. Prints JSON: how many of COUNT records or commits were acknowledged, the
seconds until the last one or until the limit, and the median delay in ms. What is not acknowledged
at the limit counts with its delay so far.
"""

import json
import os
import sys
import time
from functools import partial
from statistics import median
from uuid import uuid4

from confluent_kafka import Consumer, KafkaException, Producer

PACED_PER_S = 1_000
_VALUE = b"v" * 100
_POLL_S = 0.001
_SETUP_S = 60


class Run:
    """The times at which requests were made and acknowledged. The clock starts with the first."""

    def __init__(self, count: int, limit_s: float) -> None:
        self.count = count
        self._limit_s = limit_s
        self._sent_s: list[float] = []
        self._acknowledged_s: dict[int, float] = {}

    @property
    def sent(self) -> int:
        return len(self._sent_s)

    @property
    def elapsed_s(self) -> float:
        return time.perf_counter() - self._sent_s[0] if self._sent_s else 0

    @property
    def is_over(self) -> bool:
        return len(self._acknowledged_s) == self.count or self.elapsed_s >= self._limit_s

    def note_sent(self) -> None:
        self._sent_s.append(time.perf_counter())

    def note_result(self, number: int, error, _message=None) -> None:
        if error is not None:
            raise KafkaException(error)
        self._acknowledged_s[number] = time.perf_counter()

    def report(self) -> dict[str, float]:
        now_s = time.perf_counter()
        delays_s = [self._acknowledged_s.get(n, now_s) - at for n, at in enumerate(self._sent_s)]
        return {
            "acknowledged": len(self._acknowledged_s),
            "seconds": self.elapsed_s,
            "delay_ms": median(delays_s) * 1000,
        }


def produce(bootstrap, topic, run, *, per_s=float("inf"), place="key", config=None) -> Producer:
    """Send numbered records. `place` says whether the number is the key or the partition."""
    producer = Producer({"bootstrap.servers": bootstrap, **(config or {})})
    producer.list_topics(topic, _SETUP_S)  # or else it may look for the topic only after a second
    while not run.is_over:
        number = run.sent
        if number < run.count and number / per_s <= run.elapsed_s:
            where = {place: str(number) if place == "key" else number}
            run.note_sent()
            producer.produce(topic, _VALUE, on_delivery=partial(run.note_result, number), **where)
        else:
            producer.poll(_POLL_S)
    return producer


def commit(bootstrap, topic, run) -> Consumer:
    """Read a topic of one partition in a new group, and commit each record asynchronously."""

    def on_commit(error, partitions) -> None:
        run.note_result(partitions[0].offset - 1, error or partitions[0].error)

    consumer = Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": uuid4().hex,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "on_commit": on_commit,
        }
    )
    consumer.subscribe([topic])
    while not run.is_over:
        message = consumer.poll(_POLL_S if run.sent else _SETUP_S)
        if message is not None:
            if message.error():
                raise KafkaException(message.error())
            run.note_sent()
            consumer.commit(message, asynchronous=True)
        elif not run.sent:
            raise TimeoutError(f"no record of {topic} within {_SETUP_S} s")
    return consumer


WORKS = {
    "batched": produce,
    "paced": partial(produce, per_s=PACED_PER_S),
    "single": partial(produce, config={"batch.num.messages": 1}),
    "each-partition": partial(produce, place="partition"),
    "commit": commit,
}


def main() -> None:
    work, bootstrap, topic, count, limit_s = sys.argv[1:]
    run = Run(int(count), float(limit_s))
    _client = WORKS[work](bootstrap, topic, run)
    print(json.dumps(run.report()), flush=True)
    os._exit(0)  # closing the client would wait for all that a slow broker still owes


if __name__ == "__main__":
    main()
