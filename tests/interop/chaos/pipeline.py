"""A correct application for each Python client, which runs against many brokers at once.

    python -m tests.interop.chaos.pipeline CLIENT RECORDS BOOTSTRAP...

It has three parts. An idempotent producer writes the numbers below RECORDS to the topic "in". The
group "copy" copies them to "out" in transactions. The group "read" prints `BOOTSTRAP NUMBER` for
each, and commits afterwards. The program runs until it is ended, or until an error that it does not
expect. `java/Pipeline.java` and `foreign/go/franzchaos` do the same.
"""

import os
import sys
import threading
import time
from contextlib import suppress

PAUSE_S = 0.03  # between two records
KEYS = 5
PROTOCOL = os.environ.get("GROUP_PROTOCOL", "classic")


def show(bootstrap: str, value: bytes) -> None:
    os.write(1, f"{bootstrap} {value.decode()}\n".encode())


class Librdkafka:
    def __init__(self, bootstrap: str) -> None:
        self._bootstrap = bootstrap
        self._common = {"bootstrap.servers": bootstrap, "log_level": 2}

    def write(self, count: int) -> None:
        from confluent_kafka import Producer

        def check(error, _) -> None:
            assert error is None, error

        producer = Producer(self._common | {"enable.idempotence": True})
        for number in range(count):
            producer.produce("in", str(number), str(number % KEYS), on_delivery=check)
            time.sleep(PAUSE_S)
        producer.flush()

    def copy(self) -> None:
        from confluent_kafka import KafkaException, Producer, TopicPartition

        consumer = self._consumer("copy", "in")
        producer = Producer(self._common | {"transactional.id": "copy"})
        producer.init_transactions()
        for messages in self._batches(consumer):
            producer.begin_transaction()
            try:
                for each in messages:
                    producer.produce("out", each.value(), each.key())
                group = consumer.consumer_group_metadata()
                producer.send_offsets_to_transaction(self._next_offsets(messages), group)
                producer.commit_transaction()
            except KafkaException as error:
                if not error.args[0].txn_requires_abort():
                    raise
                producer.abort_transaction()
                (message,) = messages
                where = TopicPartition(message.topic(), message.partition(), message.offset())
                if where in consumer.assignment():
                    consumer.seek(where)

    def read(self) -> None:
        from confluent_kafka import KafkaError, KafkaException

        lost = (
            KafkaError.UNKNOWN_MEMBER_ID,
            KafkaError.ILLEGAL_GENERATION,
            KafkaError.REBALANCE_IN_PROGRESS,
            KafkaError.STALE_MEMBER_EPOCH,
            KafkaError._ASSIGNMENT_LOST,
        )
        consumer = self._consumer("read", "out")
        for messages in self._batches(consumer):
            for each in messages:
                show(self._bootstrap, each.value())
            try:
                consumer.commit(offsets=self._next_offsets(messages), asynchronous=False)
            except KafkaException as error:
                if error.args[0].code() not in lost:
                    raise

    def _consumer(self, group: str, topic: str):
        from confluent_kafka import Consumer

        own = {"group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False}
        consumer = Consumer(self._common | own | {"group.protocol": PROTOCOL})
        # Without a callback, librdkafka rejoins in the background. A record from before an eviction
        # could then be committed in the new generation, which reads it again.
        consumer.subscribe([topic], on_assign=lambda *_: None, on_revoke=lambda *_: None)
        return consumer

    @staticmethod
    def _batches(consumer):
        # One at a time: `consume` can return records from both sides of a rebalance.
        while True:
            message = consumer.poll(1)
            if message is not None:
                assert not message.error(), message.error()
                yield [message]

    @staticmethod
    def _next_offsets(messages):
        from confluent_kafka import TopicPartition

        return [TopicPartition(m.topic(), m.partition(), m.offset() + 1) for m in messages]


class KafkaPython:
    def __init__(self, bootstrap: str) -> None:
        self._bootstrap = bootstrap

    def write(self, count: int) -> None:
        from kafka import KafkaProducer

        producer = KafkaProducer(bootstrap_servers=self._bootstrap)
        sent = []
        for number in range(count):
            sent.append(producer.send("in", b"%d" % number, b"%d" % (number % KEYS)))
            time.sleep(PAUSE_S)
        for each in sent:
            each.get()

    def copy(self) -> None:
        from kafka import KafkaProducer, OffsetAndMetadata
        from kafka.errors import CommitFailedError, IllegalGenerationError, UnknownMemberIdError

        consumer = self._consumer("copy", "in")
        producer = KafkaProducer(bootstrap_servers=self._bootstrap, transactional_id="copy")
        producer.init_transactions()
        offsets = {}
        while True:
            if not (polled := consumer.poll(1000)):
                continue
            producer.begin_transaction()
            try:
                for records in polled.values():
                    for each in records:
                        producer.send("out", each.value, each.key)
                offsets |= {
                    where: OffsetAndMetadata(records[-1].offset + 1, "", -1)
                    for where, records in polled.items()
                }
                group = consumer.group_metadata()
                if group.generation_id < 0:  # a broker accepts that as a commit from outside
                    raise CommitFailedError("a heartbeat has found that the member is evicted")
                producer.send_offsets_to_transaction(offsets, group)
                producer.commit_transaction()
                offsets = {}
            except CommitFailedError, IllegalGenerationError, UnknownMemberIdError:
                producer.abort_transaction()
                # kafka-python keeps refused offsets, and commits them with the next transaction
                # unless that has others for the same partitions. Their records would be skipped.
                for where in consumer.assignment():
                    offsets[where] = OffsetAndMetadata(consumer.committed(where) or 0, "", -1)
                    consumer.seek(where, offsets[where].offset)

    def read(self) -> None:
        from kafka.errors import CommitFailedError

        consumer = self._consumer("read", "out")
        while True:
            polled = consumer.poll(1000)
            for records in polled.values():
                for each in records:
                    show(self._bootstrap, each.value)
            with suppress(CommitFailedError):
                consumer.commit()

    def _consumer(self, group: str, topic: str):
        from kafka import KafkaConsumer

        consumer = KafkaConsumer(
            topic,
            bootstrap_servers=self._bootstrap,
            group_id=group,
            auto_offset_reset="earliest",
            enable_auto_commit=False,
            isolation_level="read_committed",
        )
        # If it has joined without the topic's metadata, kafka-python joins again. Should that
        # outlast a `poll`, it never takes its assignment and sends no more heartbeats.
        consumer.partitions_for_topic(topic)
        return consumer


def main() -> None:
    def fail(arguments: threading.ExceptHookArgs) -> None:
        print(arguments.thread and arguments.thread.name, file=sys.stderr)
        sys.__excepthook__(arguments.exc_type, arguments.exc_value, arguments.exc_traceback)
        os._exit(1)

    client, count, *addresses = sys.argv[1:]
    __import__({"librdkafka": "confluent_kafka", "kafka-python": "kafka"}[client])
    threading.excepthook = fail
    for bootstrap in addresses:
        parts = {"librdkafka": Librdkafka, "kafka-python": KafkaPython}[client](bootstrap)
        threading.Thread(target=parts.write, args=[int(count)], name=bootstrap).start()
        threading.Thread(target=parts.copy, name=bootstrap).start()
        threading.Thread(target=parts.read, name=bootstrap).start()
    threading.Event().wait()


if __name__ == "__main__":
    main()
