"""Topics go from Apache Kafka to kbroker and back, through a file and with a copy."""

import json

import pytest
from confluent_kafka import Producer

from kbroker import testing
from kbroker.compat.brokers import ApacheKafka
from kbroker.compat.kit.waiting import TIMEOUT_S
from tests.interop.cli.conftest import kbroker
from tests.kbroker.services.registry import shop
from tests.kbroker.services.registry.clients import Http, record

pytestmark = pytest.mark.full

SETTINGS = {
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "transaction.state.log.num.partitions": "1",
}
TOPICS = {
    "avro": "3:cleanup.policy=compact",
    "proto": "2:message.timestamp.type=LogAppendTime",
    "json": "1:retention.ms=-1,compression.type=lz4",
}


@pytest.fixture(scope="module")
def apache(tmp_path_factory):
    kafka = ApacheKafka(tmp_path_factory.mktemp("apache"), SETTINGS)
    try:
        kafka.start()
        yield kafka.bootstrap
    finally:
        kafka.wipe()


def fill(bootstrap, encoded):
    """Write each topic's order in a committed and an aborted transaction, and other records."""
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": "filling"})
    producer.init_transactions(TIMEOUT_S)
    for end in (producer.commit_transaction, producer.abort_transaction):
        producer.begin_transaction()
        for topic, value in encoded.items():
            for number in range(2000):
                headers = [("n", b"\xff"), ("n", None)]
                producer.produce(topic, value, str(number), timestamp=1 + number, headers=headers)
            producer.produce(topic, None, b"\xfe")
        producer.flush(TIMEOUT_S)
        end(TIMEOUT_S)


def view(bootstrap, registry, topic):
    """Return a topic's partition count, its configs, and its decoded records."""
    text = kbroker(bootstrap, "consume", topic, "--until-end", "--json", "--registry-url", registry)
    records = sorted(
        map(json.loads, text.splitlines()), key=lambda r: (r["partition"], r["offset"])
    )
    fields = "partition", "timestamp", "key", "value", "headers", "value_schema_hash"
    (shape,) = json.loads(kbroker(bootstrap, "topics", "describe", topic, "--json"))
    return len(shape["partitions"]), shape["configs"], [list(map(r.get, fields)) for r in records]


def test_topics_with_schemas_go_to_kbroker_and_back(apache, tmp_path):
    # Apache Kafka has no registry, so another kbroker serves one for it.
    with testing.broker(seed=shop.write_seed(tmp_path), registry=True) as other:
        theirs = apache, other.registry_url
        kbroker(apache, "topics", "create", *map(":".join, TOPICS.items()))
        fill(apache, {topic: other.records(topic)[0].value for topic in TOPICS})
        expected = {topic: view(*theirs, topic) for topic in TOPICS}
        assert [len(each[2]) for each in expected.values()] == [2001] * 3

        for move in (through_a_file, with_a_copy):
            with testing.broker(registry=True) as kafka:
                ours = kafka.bootstrap, kafka.registry_url
                Http(kafka.registry_url).register("first", record(a="int"))  # so that ids differ
                move(theirs, ours)
                move(ours, theirs, *(f"--rename={t}={t}-{move.__name__}" for t in TOPICS))

                for topic, found in expected.items():
                    assert view(*ours, topic) == found
                    assert view(*theirs, f"{topic}-{move.__name__}") == found


def through_a_file(source, target, *options):
    seed = kbroker(source[0], "topics", "export", *TOPICS, "--registry-url", source[1])
    kbroker(target[0], "topics", "load", "--registry-url", target[1], *options, stdin=seed)


def with_a_copy(source, target, *options):
    other = "--to-bootstrap", target[0], "--to-registry-url", target[1]
    kbroker(source[0], "topics", "copy", *TOPICS, "--registry-url", source[1], *other, *options)
