"""A producer on a Python client, as a process that outlives the deaths of brokers.

    writer_program CLIENT BOOTSTRAP TOPIC PARTITIONS RATE KEY=VALUE...

RATE is in records a second. The keys and values configure librdkafka. What becomes of the records
comes out in lines (see tests/interop/writer.py). SIGTERM ends it: what is under way is given time.
At SIGUSR1 it writes on stderr what the client last logged, and where its threads are.
"""

import faulthandler
import logging
import signal
import sys
import time
from collections import deque
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from confluent_kafka import KafkaError, Message

UNDER_WAY_MAX = 2_000
LOG_LINES = 5_000
NOT_OF_EACH_RECORD = ("kafka.cluster", "kafka.net.manager")
FLUSH_TIMEOUT_S = 60
# kafka-python 3.0.13 never asks its bootstrap servers again (KIP-899). If it has heard of only one
# broker, since the others were fenced, it waits for that one. So it has to hear soon of the others.
METADATA_AGE_MS_MAX = 500
# Its default of 30 s would outlast a restart of the whole cluster by far. This is Java's default.
RECONNECT_BACKOFF_MS_MAX = 1000


class Sender(Protocol):
    """A producer client. `lines` holds the output lines that are not printed yet."""

    lines: deque[str]

    @property
    def under_way(self) -> int: ...

    def send(self, partition: int, value: bytes) -> None: ...

    def wait(self, seconds: float) -> None:
        """Process acknowledgements for this long."""
        ...

    def flush(self) -> None: ...


class LastLines(logging.Handler):
    """A logging handler that keeps the latest records for `write`."""

    def __init__(self) -> None:
        super().__init__()
        self.setFormatter(logging.Formatter("%(asctime)s %(name)s %(message).300s"))
        self._records: deque[logging.LogRecord] = deque(maxlen=LOG_LINES)

    def emit(self, record: logging.LogRecord) -> None:
        self._records.append(record)

    def write(self, _number: int, _frame: object) -> None:
        """Write the kept records and all thread stacks to stderr. This is a signal handler."""
        sys.stderr.writelines(self.format(record) + "\n" for record in list(self._records))
        faulthandler.dump_traceback()


def main() -> None:
    last_lines = LastLines()
    logging.basicConfig(level=logging.INFO, handlers=[last_lines])
    for name in NOT_OF_EACH_RECORD:
        logging.getLogger(name).setLevel(logging.DEBUG)
    signal.signal(signal.SIGUSR1, last_lines.write)
    client, bootstrap, topic, partitions, rate, *config = sys.argv[1:]
    made: dict[str, type[Librdkafka | KafkaPython]]
    made = {"librdkafka": Librdkafka, "kafka-python": KafkaPython}
    settings = dict(pair.split("=", 1) for pair in config)
    run(made[client](bootstrap, topic, settings), int(partitions), int(rate))


def run(sender: Sender, partitions: int, rate: int) -> None:
    stopping = False

    def stop(_number: int, _frame: object) -> None:
        nonlocal stopping
        stopping = True

    signal.signal(signal.SIGTERM, stop)
    count = 0
    began = time.monotonic()
    while not stopping:
        ahead_s = count / rate - (time.monotonic() - began)
        if ahead_s > 0 or sender.under_way >= UNDER_WAY_MAX:
            sender.wait(min(max(ahead_s, 0.001), 0.02))
        else:
            sender.send(count % partitions, b"%d" % count)
            count += 1
        _say(sender)  # also after a send, since a writer that is behind its rate never waits
    sender.flush()
    if sender.under_way:
        sender.lines.append(f"error {sender.under_way} records are still under way\n")
    sender.lines.append(f"sent {count}\n")
    _say(sender)


def _say(sender: Sender) -> None:
    lines = sender.lines
    if lines:  # a thread of the client may add to them at any time
        # One by one: with PYTHONUNBUFFERED Python drops the rest of a write that a signal has
        # interrupted, which does not happen to a short one.
        sys.stdout.writelines(lines.popleft() for _ in range(len(lines)))
        sys.stdout.flush()


class Librdkafka:
    """A Sender that uses confluent-kafka."""

    def __init__(self, bootstrap: str, topic: str, config: dict[str, str]) -> None:
        from confluent_kafka import Producer

        self.lines: deque[str] = deque()
        self._topic = topic
        idempotent = {"enable.idempotence": "true", "acks": "all"}
        self._producer = Producer(
            {"bootstrap.servers": bootstrap, "log_level": 0, **idempotent, **config}
        )

    @property
    def under_way(self) -> int:
        return len(self._producer)

    def send(self, partition: int, value: bytes) -> None:
        self._producer.produce(
            self._topic, value, b"librdkafka", partition=partition, on_delivery=self._delivered
        )
        self._producer.poll(0)

    def _delivered(self, error: KafkaError | None, message: Message) -> None:
        if error is None:
            value = (message.value() or b"").decode()
            self.lines.append(f"{message.partition()} {message.offset()} {value}\n")
        else:
            self.lines.append(f"error {error}\n")

    def wait(self, seconds: float) -> None:
        time.sleep(seconds)  # librdkafka's poll spins through the last millisecond of a wait
        self._producer.poll(0)

    def flush(self) -> None:
        self._producer.flush(FLUSH_TIMEOUT_S)


class KafkaPython:
    """A Sender that uses kafka-python, which is idempotent with acks=all by default."""

    def __init__(self, bootstrap: str, topic: str, config: dict[str, str]) -> None:
        from kafka import KafkaProducer

        assert not config, "librdkafka's alone"
        self.lines: deque[str] = deque()
        self._topic = topic
        self._sent = 0
        self._settled = 0  # updated by the client's own thread
        self._producer = KafkaProducer(
            bootstrap_servers=bootstrap.split(","),
            metadata_max_age_ms=METADATA_AGE_MS_MAX,
            reconnect_backoff_max_ms=RECONNECT_BACKOFF_MS_MAX,
        )

    @property
    def under_way(self) -> int:
        return self._sent - self._settled

    def send(self, partition: int, value: bytes) -> None:
        future = self._producer.send(self._topic, value, b"kafka-python", partition=partition)
        self._sent += 1
        future.add_callback(lambda made: self._settle(f"{partition} {made.offset} {int(value)}\n"))
        future.add_errback(lambda error: self._settle(f"error {error!r}\n"))

    def _settle(self, line: str) -> None:
        self.lines.append(line)
        self._settled += 1

    def wait(self, seconds: float) -> None:
        time.sleep(seconds)

    def flush(self) -> None:
        self._producer.flush(FLUSH_TIMEOUT_S)


if __name__ == "__main__":
    main()
