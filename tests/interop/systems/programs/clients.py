"""One correct consumer loop for each client library, with switches for common mistakes.

`handle` takes an event, and returns or yields the pairs of topic and event to write. Offsets are
committed after those writes. Any error ends the process, which the drill then restarts.
kafka-python and aiokafka cannot pass `empty-markers`: see docs/client-bugs.md.
"""

import asyncio
import json
import os
import signal
import sys
import threading

SERVERS = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
GROUP = sys.argv[1]
CLIENT_ID = "shop"  # the same for all, so that it does not tell the services apart
BATCH_MAX = 100
POLL_MS = 60_000  # kafka-python forgets a join that outlasts a poll

PRODUCER = {"bootstrap_servers": SERVERS.split(","), "client_id": CLIENT_ID}
CONSUMER = PRODUCER | {
    "group_id": GROUP,
    "auto_offset_reset": "earliest",
    "enable_auto_commit": False,
    "isolation_level": "read_committed",
    "max_poll_records": BATCH_MAX,
}
LIBRDKAFKA = {"bootstrap.servers": SERVERS, "client.id": CLIENT_ID}


def with_kafka_python(topics, handle, *, swallows_errors=False):
    from kafka import KafkaConsumer, KafkaProducer

    stopping = threading.Event()
    producer = KafkaProducer(**PRODUCER)
    with KafkaConsumer(*topics, **CONSUMER) as consumer:
        consumer.partitions_for_topic(topics[0])  # load the metadata before joining
        while not stopping.is_set():
            signal.signal(signal.SIGTERM, lambda *_: sys.exit())
            batches = consumer.poll(POLL_MS)
            signal.signal(signal.SIGTERM, lambda *_: stopping.set())  # finish these first
            if not batches:
                continue
            values = [each.value for batch in batches.values() for each in batch]
            writes = [producer.send(*each) for each in _outputs(handle, values)]
            if swallows_errors:
                producer.flush()  # which does not raise if a write has failed
            else:
                for each in writes:
                    each.get()
            consumer.commit()


def with_aiokafka(topics, handle, *, commits_early=False):
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

    async def consume():
        async with (
            AIOKafkaProducer(**PRODUCER, enable_idempotence=True) as producer,
            AIOKafkaConsumer(*topics, **CONSUMER) as consumer,
        ):
            while not stopping.is_set():
                if not (batches := await consumer.getmany(timeout_ms=200)):
                    continue
                ends = {at: batch[-1].offset + 1 for at, batch in batches.items()}
                if commits_early:
                    await consumer.commit(ends)
                values = [each.value for batch in batches.values() for each in batch]
                outputs = await asyncio.to_thread(_outputs, handle, values)
                await asyncio.gather(*[await producer.send(*each) for each in outputs])
                if not commits_early:
                    await consumer.commit(ends)

    stopping = _at_sigterm()
    asyncio.run(consume())


def with_confluent_kafka(topics, handle, *, commits_early=False):
    from confluent_kafka import KafkaException, Producer

    def commit(consumer, ends):
        for each in consumer.commit(offsets=ends, asynchronous=False):
            if each.error:
                raise KafkaException(each.error)

    def work(consumer, values, ends):
        if commits_early:
            commit(consumer, ends)
        errors = []
        for each in _outputs(handle, values):
            producer.produce(*each, on_delivery=lambda error, _: errors.append(error))
        producer.flush()
        for error in filter(None, errors):
            raise KafkaException(error)
        if not commits_early:
            commit(consumer, ends)

    producer = Producer(LIBRDKAFKA | {"enable.idempotence": True})
    _consume_with_librdkafka(topics, work)


def with_transactions(topics, handle, *, skips_aborted=False):
    from confluent_kafka import KafkaException, Producer

    def transact(consumer, values, ends):
        producer.begin_transaction()
        for each in _outputs(handle, values):
            producer.produce(*each)
        producer.send_offsets_to_transaction(ends, consumer.consumer_group_metadata())
        producer.commit_transaction()

    def work(consumer, values, ends):
        try:
            transact(consumer, values, ends)
        except KafkaException as error:
            if error.args[0].txn_requires_abort():
                producer.abort_transaction()
            if not skips_aborted:
                raise
            transact(consumer, [], ends)

    name = f"{GROUP}-{os.environ['KBROKER_DRILL_INSTANCE']}"
    # Or librdkafka can hang after the group's coordinator has restarted: see docs/client-bugs.md.
    producer = Producer(LIBRDKAFKA | {"transactional.id": name, "connections.max.idle.ms": 5000})
    producer.init_transactions()
    _consume_with_librdkafka(topics, work)


def _consume_with_librdkafka(topics, work):
    from confluent_kafka import Consumer, KafkaException, TopicPartition

    stopping, batch = _at_sigterm(), []
    settings = {"group.id": GROUP, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer(LIBRDKAFKA | settings)
    try:
        # After a rebalance, all partitions are read again from their committed offsets.
        consumer.subscribe(topics, on_revoke=lambda *_: batch.clear())
        while not stopping.is_set():
            message = consumer.poll(0 if batch else 0.2)
            if message is not None and (error := message.error()):
                # librdkafka does not ask for the offsets again, and would never read on.
                if error.fatal() or "Failed to fetch committed offsets" in error.str():
                    raise KafkaException(error)
                print(error, file=sys.stderr)
            elif message is not None:
                batch.append(message)
            if batch and (message is None or len(batch) == BATCH_MAX):
                ends = {(each.topic(), each.partition()): each.offset() + 1 for each in batch}
                offsets = [TopicPartition(*at, end) for at, end in ends.items()]
                work(consumer, [each.value() for each in batch], offsets)
                batch.clear()
    finally:
        consumer.close()


def _outputs(handle, values):
    """Handle the readable events, and return the topic, value and key of each record to write."""
    events = filter(None, map(_parse, values))
    return [
        (topic, json.dumps(output).encode(), output.get("id", output["order"]).encode())
        for event in events
        for topic, output in handle(event) or ()
    ]


def _parse(value):
    try:
        event = json.loads(value)
        return {**event, "order": event["order"], "cents": event["cents"]}
    except (KeyError, TypeError, ValueError) as error:
        print(f"Skipping an unreadable event: {error!r}", file=sys.stderr)
        return None


def _at_sigterm():
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    return stopping
