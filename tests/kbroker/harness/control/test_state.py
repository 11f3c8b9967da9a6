"""Reset, snapshots, seeds, and stopping and starting a single broker."""

import socket
from datetime import timedelta

import pytest
from confluent_kafka.admin import AdminClient

from kbroker.testing import BrokerFailed, ControlError, InvalidArgument, broker
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages.alter_configs import (
    AlterableConfig,
    AlterConfigsRequest,
    AlterConfigsResource,
)
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest

from .clients import TIMEOUT_S, ask, send, values

pytestmark = pytest.mark.kafka(topics={"orders": 3}, settings={"offsets.topic.num.partitions": 1})

SEED = """\
{"topic": "prices", "partitions": 2, "configs": {"cleanup.policy": "compact", "segment.ms": 5000}}

{"topic": "prices", "key": "é", "value": {"base64": "/w=="}, "partition": 1, "headers": {"h": "1"}}
{"topic": "other", "value": "x\u2028y", "partition": 2}
"""


@pytest.mark.kafka(settings={"log.retention.hours": 24})
def test_faults_waits_the_clock_and_snapshots_work_together_in_one_scenario(kafka, clients):
    kafka.produce("orders", [b"a", b"b"])
    seeded = kafka.snapshot()

    rule = kafka.faults.add(api="Produce", topic="orders", error="NOT_ENOUGH_REPLICAS", count=2)
    kafka.faults.add(api="OffsetCommit", disconnect="after", count=1)
    assert send(clients.producer(enable_idempotence=True), "orders", b"c") is None
    with clients.consuming("billing", "orders") as seen:
        kafka.wait.group("billing", members=1, lag=0)
    assert sorted(seen) == [b"a", b"b", b"c"]
    assert rule.hits == 2
    assert len(kafka.requests(api="InitProducerId")) == 1

    kafka.clock.advance(timedelta(days=2))
    assert kafka.records("orders") == []

    kafka.restore(seeded)
    assert sorted(r.value for r in kafka.records("orders")) == [b"a", b"b"]
    assert kafka.groups() == {}


def test_reset_removes_records_and_the_topics_configs_and_faults_added_since_the_start(
    kafka, clients
):
    def listed():
        return AdminClient(clients.config()).list_topics(timeout=TIMEOUT_S)

    cluster_id = listed().cluster_id
    kafka.produce("orders", [b"a"])
    kafka.create_topics({"later": 1})
    config = AlterableConfig(name="message.max.bytes", value="10")
    resource = AlterConfigsResource(
        resource_type=ResourceType.BROKER, resource_name="1", configs=[config]
    )
    assert ask(kafka, AlterConfigsRequest(resources=[resource])).responses[0].error_code == 0
    kafka.faults.refuse_connections()
    kafka.pause()

    kafka.reset()

    assert kafka.requests(api="AlterConfigs") == []
    after = listed()
    assert (after.cluster_id, list(after.topics)) == (cluster_id, ["orders"])
    assert send(clients.producer(), "orders", b"b", partition=2) is None
    assert values(kafka, "orders") == [b"b"]


def test_no_producer_id_is_given_out_again_after_a_reset(kafka):
    request = InitProducerIdRequest(transactional_id=None)
    before = ask(kafka, request).producer_id
    kafka.reset()
    assert ask(kafka, request).producer_id != before


def test_restoring_a_snapshot_restores_committed_offsets_and_the_clock(kafka, clients):
    with clients.consuming("g", "orders") as seen:
        kafka.produce("orders", [b"a"], partition=0)
        kafka.wait.group("g", lag=0)
        kafka.clock.advance(timedelta(days=6))
        kafka.snapshot("aged")
        kafka.produce("orders", [b"b"], partition=0)
        kafka.wait.group("g", lag=0)
    assert seen == [b"a", b"b"]
    for _ in range(2):
        kafka.restore("aged")
        assert kafka.groups()["g"].offsets == {("orders", 0): 1}
        kafka.evict("g")
        kafka.clock.advance(0)
        assert values(kafka, "orders") == [b"a"]
        kafka.clock.advance(timedelta(days=2))
        assert values(kafka, "orders") == []
    kafka.delete_snapshot("aged")
    with pytest.raises(InvalidArgument, match="Unknown snapshot 'aged'"):
        kafka.restore("aged")


@pytest.mark.parametrize(("how", "in_process"), [("stop", False), ("kill", False), ("kill", True)])
def test_a_restarted_broker_keeps_its_address_and_its_data(how, in_process, tmp_path):
    with broker(["t"], {"log.dirs": tmp_path}, in_process=in_process) as kafka:
        kafka.produce("t", [b"a"])
        getattr(kafka, how)()
        assert (tmp_path / ".kafka_cleanshutdown").exists() == (how == "stop")
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection((kafka.host, kafka.port))
        with pytest.raises(ControlError, match="node 1 is stopped"):
            kafka.records("t")
        kafka.start()
        assert ask(kafka, InitProducerIdRequest(transactional_id=None)).error_code == 0
        assert values(kafka, "t") == [b"a"]


def test_seed_data_is_loaded_once_and_reset_refuses_an_existing_data_directory(tmp_path):
    seed, data = tmp_path / "seed.jsonl", tmp_path / "data"
    seed.write_text(SEED, encoding="utf-16", newline="\r\n")
    with broker(settings={"log.dirs": data}, seed=seed) as kafka:
        (data / "notes.txt").write_text("mine")
        kafka.produce("other", [b"later"])
        kafka.reset()
        (record,) = kafka.records("prices", partition=1)
        assert (record.key, record.value, record.headers) == ("é".encode(), b"\xff", [("h", b"1")])
    with broker(settings={"log.dirs": data}, seed=seed) as kafka:
        with pytest.raises(ControlError, match="in use before this start"):
            kafka.reset()
        assert values(kafka, "other") == ["x\u2028y".encode()]
    assert (data / "notes.txt").read_text("utf-8") == "mine"


@pytest.mark.parametrize(
    ("line", "sentence"),
    [
        ("orders", "line 1 is not JSON"),
        ('{"value": "v"}', 'line 1 must be an object with a "topic"'),
        ('{"topic": "t", "vaule": "v"}', "Did you mean value"),
        ('{"topic": "t", "key": "k"}', 'an object with a "value"'),
        ('{"topic": "t", "partitions": 0}', "0 is not a valid number of partitions"),
        ('{"topic": "t", "configs": {"nope": 1}}', "Unknown topic config name: nope"),
    ],
)
def test_an_invalid_seed_file_fails_the_start_with_an_explanation(tmp_path, line, sentence):
    (tmp_path / "seed").write_text(line, "utf-8")
    with pytest.raises(BrokerFailed, match=sentence), broker(seed=tmp_path / "seed"):
        raise AssertionError("it has started")
