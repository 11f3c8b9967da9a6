"""confluent-kafka, kafka-python or aiokafka, driven by the commands of ../libraries.py."""

import asyncio
import inspect
import json
import os
import sys
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import aiokafka
import confluent_kafka
import kafka
from aiokafka.coordinator.assignors.roundrobin import RoundRobinPartitionAssignor
from kafka.coordinator.assignors.range import RangePartitionAssignor

ERRORS = (confluent_kafka.KafkaException, kafka.errors.KafkaError, aiokafka.errors.KafkaError)
TIMEOUT_S = 30
# The options that all three libraries have, in the spelling of kafka-python and aiokafka.
KEYS = {
    "bootstrap": "bootstrap_servers",
    "client_id": "client_id",
    "acks": "acks",
    "idempotent": "enable_idempotence",
    "transactional_id": "transactional_id",
    "group": "group_id",
    "start": "auto_offset_reset",
    "isolation": "isolation_level",
    "patience_ms": "max_poll_interval_ms",
}
THREADS = 64  # more than the clients that work at once
clients = {}


def config_of(options, fetch_wait_key="fetch_max_wait_ms"):
    config = {KEYS[name]: value for name, value in options.items() if name in KEYS}
    if "group" in options:
        config.pop("transactional_id", None)
        config["enable_auto_commit"] = options.get("auto_commit", False)
        if not options.get("untuned"):
            config |= {"heartbeat_interval_ms": 100, fetch_wait_key: 100}
    return config


def dotted(config):
    return {key.replace("_", "."): value for key, value in config.items()}


def encoded(text):
    return None if text is None else text.encode()


class RdProducer:
    def open(self, partitioner=None, consumer=None, **options):
        config = config_of(options)
        if partitioner == "murmur2":
            config["partitioner"] = "murmur2_random"
        self.client, self.failed = confluent_kafka.Producer(dotted(config)), []
        self.begin, self.close = self.client.begin_transaction, self.client.close
        self.commit_transaction = self.client.commit_transaction
        self.abort_transaction = self.client.abort_transaction
        self.timeout_s = -1 if options.get("untuned") else TIMEOUT_S
        if not options.get("untuned"):
            self.client.list_topics(timeout=TIMEOUT_S)  # or a first send can wait for a topic scan
        if "transactional_id" in options:
            self.client.init_transactions(self.timeout_s)

    def send(self, **record):
        self.client.produce(**record, on_delivery=lambda error, _: self.failed.append(error))

    def flush(self):
        try:
            self.client.flush()
        except SystemError as error:  # it wraps a fatal error that meets a delivery report
            raise confluent_kafka.KafkaException(repr(error.__cause__)) from error
        failed, self.failed = self.failed, []
        return [str(each) for each in failed if each]

    def send_offset(self, consumer, group, **position):
        metadata = clients[consumer].client.consumer_group_metadata()
        offsets = [confluent_kafka.TopicPartition(**position)]
        self.client.send_offsets_to_transaction(offsets, metadata, self.timeout_s)


class RdConsumer:
    def open(self, topic, forgetful=False, assign=0, **options):
        if forgetful:
            raise NotImplementedError  # it takes no custom assignor; reported as unsupported
        config = config_of(options, "fetch_wait_max_ms")
        if "patience_ms" in options:  # it must not be below the session timeout
            config["session_timeout_ms"] = options["patience_ms"]
        self.client = confluent_kafka.Consumer(dotted(config))
        self.close = self.client.close
        if assign:
            self.client.assign([confluent_kafka.TopicPartition(topic, i) for i in range(assign)])
        else:
            self.client.subscribe([topic])

    def poll(self, wait_ms=50):
        record = self.client.poll(wait_ms / 1000)
        if record is not None and record.error():
            raise confluent_kafka.KafkaException(record.error())
        if record is not None:
            return record.partition(), record.offset(), record.value().decode()

    def commit(self, **position):
        self.client.commit(offsets=[confluent_kafka.TopicPartition(**position)], asynchronous=False)

    def seek(self, **position):
        self.client.seek(confluent_kafka.TopicPartition(**position))

    def pause(self, **partition):
        self.client.pause([confluent_kafka.TopicPartition(**partition)])

    def resume(self, **partition):
        self.client.resume([confluent_kafka.TopicPartition(**partition)])


class PythonProducer:
    def open(self, **options):
        self.client, self.sent = kafka.KafkaProducer(**config_of(options)), []
        self.begin, self.close = self.client.begin_transaction, self.client.close
        self.commit_transaction = self.client.commit_transaction
        self.abort_transaction = self.client.abort_transaction
        if "transactional_id" in options:
            self.client.init_transactions()

    def send(self, topic, value, key=None, partition=None):
        self.sent.append(self.client.send(topic, encoded(value), encoded(key), partition=partition))

    def flush(self):
        self.client.flush()
        sent, self.sent = self.sent, []
        return [repr(each.exception) for each in sent if each.failed()]

    def send_offset(self, consumer, group, offset, **partition):
        offsets = {kafka.TopicPartition(**partition): kafka.OffsetAndMetadata(offset, "", -1)}
        self.client.send_offsets_to_transaction(offsets, clients[consumer].client.group_metadata())


def forget(assignments):
    for each in assignments.values():
        for _, partitions in each.assignment:
            partitions.pop(0)
    return assignments


class PythonForgetful(RangePartitionAssignor):
    def assign(self, *arguments):
        return forget(RangePartitionAssignor().assign(*arguments))


class PythonConsumer:
    Partition = kafka.TopicPartition

    def open(self, topic, forgetful=False, assign=0, **options):
        config = config_of(options)
        if forgetful:
            config["partition_assignment_strategy"] = [PythonForgetful]
        self.client = kafka.KafkaConsumer(**config)
        self.choose(topic, assign)
        self.close = self.client.close
        self.client.partitions_for_topic(topic)  # see kafka-python in docs/client-bugs.md

    def choose(self, topic, assign):
        if assign:
            self.client.assign([self.Partition(topic, index) for index in range(assign)])
        else:
            self.client.subscribe([topic])

    def poll(self, wait_ms=50):
        for (record,) in self.client.poll(wait_ms, max_records=1).values():
            return record.partition, record.offset, record.value.decode()

    def commit(self, offset, **partition):
        self.client.commit({self.Partition(**partition): kafka.OffsetAndMetadata(offset, "", -1)})

    def seek(self, offset, **partition):
        self.client.seek(self.Partition(**partition), offset)

    def pause(self, **partition):
        self.client.pause(self.Partition(**partition))

    def resume(self, **partition):
        self.client.resume(self.Partition(**partition))


class AioProducer:
    async def open(self, **options):
        self.client, self.sent = aiokafka.AIOKafkaProducer(**config_of(options)), []
        self.begin, self.close = self.client.begin_transaction, self.client.stop
        self.commit_transaction = self.client.commit_transaction
        self.abort_transaction = self.client.abort_transaction
        await self.client.start()

    async def send(self, topic, value, key=None, partition=None):
        self.sent.append(await self.client.send(topic, encoded(value), encoded(key), partition))

    async def flush(self):
        sent, self.sent = self.sent, []
        results = await asyncio.gather(*sent, return_exceptions=True)
        return [repr(each) for each in results if isinstance(each, Exception)]

    async def send_offset(self, consumer, group, offset, **partition):
        offsets = {aiokafka.TopicPartition(**partition): offset}
        await self.client.send_offsets_to_transaction(offsets, group)


class AioForgetful(RoundRobinPartitionAssignor):
    @classmethod
    def assign(cls, *arguments):
        return forget(super().assign(*arguments))


class AioConsumer(PythonConsumer):
    Partition = aiokafka.TopicPartition

    async def open(self, topic, forgetful=False, assign=0, **options):
        config = config_of(options)
        if forgetful:
            config["partition_assignment_strategy"] = [AioForgetful]
        self.client = aiokafka.AIOKafkaConsumer(**config)
        self.close = self.client.stop
        self.choose(topic, assign)
        await self.client.start()

    async def poll(self, wait_ms=50):
        with suppress(TimeoutError):  # the timeout of getmany() does not cover a rebalance
            async with asyncio.timeout(wait_ms / 1000):
                record = await self.client.getone()
            return record.partition, record.offset, record.value.decode()

    async def commit(self, offset, **partition):
        await self.client.commit({self.Partition(**partition): offset})


CLASSES = {
    "librdkafka": {"producer": RdProducer, "consumer": RdConsumer},
    "kafka-python": {"producer": PythonProducer, "consumer": PythonConsumer},
    "aiokafka": {"producer": AioProducer, "consumer": AioConsumer},
}


async def run(library, do, id, **arguments):
    if do in CLASSES[library]:
        clients[id], do = CLASSES[library][do](), "open"
    try:
        call = getattr(clients[id], do)
        result = (
            call(**arguments) if library == "aiokafka" else asyncio.to_thread(call, **arguments)
        )
        result = await result if inspect.isawaitable(result) else result
    except NotImplementedError:
        return {"unsupported": True}
    except ERRORS as error:
        return {"error": repr(error)}
    except Exception:
        return {"crash": traceback.format_exc()}
    return {"result": result if do in ("poll", "flush") else None}


async def respond(library, command):
    print(json.dumps({"id": command["id"]} | await run(library, **command)), flush=True)


async def main(library):
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(THREADS))
    async with asyncio.TaskGroup() as tasks:
        while line := await asyncio.to_thread(sys.stdin.readline):
            tasks.create_task(respond(library, json.loads(line)))
        os._exit(0)  # a call may wait for ever


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1]))
