"""Clients that need the API versions and record formats that Kafka 4.0 removed work with 3.9.

Each client is a program with the arguments `BOOTSTRAP COMMAND TOPIC ...`:

    create, delete     the topic, which has one partition
    produce CODEC...   three records in each codec, with the codec as their key and the values 0-2
    consume COUNT      in the group that has the topic's name; prints [offset, key, value] as JSON
                       lines, and commits

The broker is release 3.9 whatever `--kafka` says.
"""

import json
import subprocess
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from kbroker.common.releases.release import RELEASES
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.kit import request_for
from kbroker.compat.kit.waiting import TIMEOUT_S, comes_to
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_topics import CreateTopicsResponse
from kbroker.wire.messages.list_offsets import ListOffsetsResponse
from tests.interop.foreign.environments import (
    KAFKA_PYTHON_2_0,
    OLD_GO_MODULE,
    go_program,
    virtualenv,
)
from tests.kit.unguarded import connect_unguarded

pytestmark = pytest.mark.own_broker

RELEASE = RELEASES["3.9"]
CODECS = ("none", "gzip", "snappy", "lz4")
KAFKA_PYTHON = Path(__file__).parent / "older" / "kafka_python_old_protocol.py"


@pytest.fixture(scope="module")
def old_broker(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp("old-protocol")
    settings = {"group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "1"}
    if request.config.getoption("broker") == "apache":
        process = ApacheKafka(folder, settings, version=RELEASE.version)
    else:
        process = Kbroker(folder, settings, release=RELEASE)
    process.start()
    yield process
    process.wipe()


def run(program, broker, *arguments):
    command = [*program, broker.bootstrap, *map(str, arguments)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 0, done.stderr[-4000:]
    return [json.loads(line) for line in done.stdout.splitlines()]


def await_topic(broker, topic, error):
    """Wait until ListOffsets for the topic has this error code."""

    def code():
        with connect_unguarded(broker.host, broker.port) as raw:
            answer = raw.ask(request_for.list_offset(topic, -1), 1, ListOffsetsResponse)
        return answer.topics[0].partitions[0].error_code

    comes_to(code, error)


def produce_with_new_client(broker, topic, codecs):
    """Produce like the programs, but idempotently and with headers."""
    for codec in codecs:
        settings = {"compression.type": codec, "enable.idempotence": True, "linger.ms": 100}
        producer = Producer({"bootstrap.servers": broker.bootstrap, **settings})
        for i in range(3):
            # librdkafka compresses only a batch that gets smaller.
            producer.produce(topic, str(i), codec, headers={"padding": "x" * 200})
        assert producer.flush(TIMEOUT_S) == 0


def consume_with_new_client(broker, topic, count):
    settings = {"group.id": "new", "check.crcs": True, "enable.auto.commit": False}
    consumer = Consumer({"bootstrap.servers": broker.bootstrap, **settings})
    consumer.assign([TopicPartition(topic, 0, 0)])
    found = consumer.consume(count, TIMEOUT_S)
    consumer.close()
    assert [each.error() for each in found] == [None] * count
    return [[each.offset(), each.key().decode(), each.value().decode()] for each in found]


def exchange_records(program, broker, topic, codecs=CODECS):
    """Let both clients produce, and the old one consume in two sessions of its group."""
    await_topic(broker, topic, ErrorCode.NONE)
    contents = [(codec, str(i)) for codec in codecs for i in range(3)]
    count = len(contents)
    expected = [[offset, *each] for offset, each in enumerate(contents * 2)]
    run(program, broker, "produce", topic, *codecs)
    assert run(program, broker, "consume", topic, count) == expected[:count]
    produce_with_new_client(broker, topic, codecs)
    assert run(program, broker, "consume", topic, count) == expected[count:]
    assert consume_with_new_client(broker, topic, 2 * count) == expected


@pytest.mark.parametrize("client", ["kafka-go-0.4.47", "sarama-0.10.2.0"])
def test_go_clients_manage_topics_and_exchange_records_with_a_new_client(
    client, old_broker, tmp_path
):
    if client.startswith("sarama"):
        program = [*go_program("saramaold", tmp_path), client.removeprefix("sarama-")]
    else:
        program = go_program("kafkago", tmp_path, OLD_GO_MODULE)
    run(program, old_broker, "create", client)
    exchange_records(program, old_broker, client)
    run(program, old_broker, "delete", client)
    await_topic(old_broker, client, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)


@pytest.mark.parametrize("version", ["0.10", pytest.param("0.9", marks=pytest.mark.full)])
def test_kafka_python_with_an_old_api_version_exchanges_records_with_a_new_client(
    version, old_broker
):
    topic = f"kafka-python-{version}"
    with connect_unguarded(old_broker.host, old_broker.port) as raw:
        raw.ask(request_for.create_topic(topic, timeout_ms=30_000), 2, CreateTopicsResponse)
    python = virtualenv("3.11", *KAFKA_PYTHON_2_0)
    # For lz4 in format 0, the client would need another library.
    codecs = [each for each in CODECS if each != "lz4" or version != "0.9"]
    exchange_records([str(python), str(KAFKA_PYTHON), version], old_broker, topic, codecs)
