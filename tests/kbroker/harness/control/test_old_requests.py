"""Produce 0-2 and Fetch 0-3 with the checker, faults, quotas, ACLs, metrics and a failover."""

from typing import NamedTuple

import pytest

from kbroker.compat.kit import request_for
from kbroker.compat.kit.old_batches import OldRecord, old_set, wrapped
from kbroker.compat.kit.waiting import until
from kbroker.harness.check.batches import Batch
from kbroker.harness.control.chaos import scout
from kbroker.storage.record import any_format
from kbroker.storage.record.compression import Codec
from kbroker.testing import broker, cluster
from kbroker.wire.errors import ErrorCode
from tests.kbroker.services.web.serving import SMALL, Served, started

from .clients import ask, values

AS_3_9 = {"kbroker.release": "3.9", "log.retention.ms": -1}
TWO = [OldRecord(0, 5, b"a", b"x" * 50), OldRecord(1, 6, b"b", b"y")]


class Address(NamedTuple):
    host: str
    port: int


def write(kafka, messages, topic="t"):
    (answered,) = ask(kafka, request_for.produce(topic, messages), 2, client_id="old").responses
    return ErrorCode(answered.partition_responses[0].error_code).name


def read(kafka, topic="t", version=2, **options):
    """Return the error's name and the offsets, or None if the response has no topic."""
    response = ask(kafka, request_for.fetch(topic, 0, replica_id=-1), version, **options)
    if not response.responses:
        return None
    (answer,) = response.responses[0].partitions
    found = any_format.batches(memoryview(answer.records or b""), check_crc=True, partial_tail=True)
    return ErrorCode(answer.error_code).name, [header.last_offset for header, _ in found]


@pytest.mark.parametrize("messages", [old_set(1, TWO), wrapped(0, Codec.GZIP, TWO)])
def test_the_checker_sees_old_messages_as_one_batch_without_a_producer(messages):
    batch = Batch(messages)
    assert (batch.header.record_count, batch.header.has_producer_id) == (2, False)
    assert batch.keys() == [b"a", b"b"]


def test_the_checker_sees_no_records_in_damaged_old_messages():
    batch = Batch(old_set(1, TWO)[:40])
    assert (batch.digests, batch.header.has_producer_id) == ([], False)


def test_chaos_finds_no_producer_id_in_old_messages():
    request = request_for.produce("t", memoryview(old_set(1, TWO)))
    assert scout._idempotent_batches(request, services=None) == ()


@pytest.mark.parametrize("count", [1, 1000], ids=["converted at once", "converted in turns"])
def test_the_checker_finds_old_messages_that_a_retry_stored_twice(count):
    messages = old_set(1, [OldRecord(i, 5, None, b"%d" % i) for i in range(count)])
    with broker(["t"], AS_3_9, check=True) as kafka:
        kafka.faults.add(api="Produce", error="REQUEST_TIMED_OUT", after=True, count=1)
        assert [write(kafka, messages) for _ in range(2)] == ["REQUEST_TIMED_OUT", "NONE"]
        assert read(kafka)[0] == "NONE"
        errors = [each.rule for each in kafka.findings(clear=True) if each.level == "error"]
    assert errors == ["stored-twice"]


def test_fault_rules_quotas_and_acls_apply_to_old_requests():
    settings = AS_3_9 | {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": True,
    }
    with broker(["t"], settings) as kafka:
        kafka.faults.add(api="Produce", error="NOT_ENOUGH_REPLICAS", count=1)
        codes = [write(kafka, old_set(0, TWO)) for _ in range(3)]
        assert codes == ["NOT_ENOUGH_REPLICAS", "NONE", "NONE"]
        kafka.faults.add(api="Fetch", topic="t", error="NOT_LEADER_OR_FOLLOWER", count=1)
        assert read(kafka) == ("NOT_LEADER_OR_FOLLOWER", [])
        with kafka.faults.add(api="Fetch", max_bytes=1):
            assert read(kafka, version=0) == ("NONE", [0, 1])
        assert read(kafka, version=0) == ("NONE", [0, 1, 2, 3])
        kafka.quotas.set({"consumer_byte_rate": 1}, client_id="slow")
        assert read(kafka, version=1, client_id="slow") is None
        # Whether a topic is compressed with zstd is none of a forbidden client's business.
        kafka.create_topics(["z:1:compression.type=zstd"])
        for topic in ("t", "z"):
            kafka.acls.add("User:ANONYMOUS", ["all"], topic=topic, deny=True)
            assert write(kafka, old_set(0, TWO), topic) == "TOPIC_AUTHORIZATION_FAILED"
            assert read(kafka, topic) == ("TOPIC_AUTHORIZATION_FAILED", [])
        assert len(values(kafka, "t")) == 4


@pytest.mark.slow
def test_metrics_and_fault_rules_see_old_versions():
    options = ["--as=3.9", "--listen=127.0.0.1:0", "--metrics=0", "--control=0", "--topic=t", SMALL]
    with started("serve", *options, "--set=log.retention.ms=-1") as variables:
        served = Served(variables)
        host, port = variables["KAFKA_BOOTSTRAP_SERVERS"].split(":")
        kafka = Address(host, int(port))
        assert (write(kafka, old_set(0, TWO)), read(kafka)) == ("NONE", ("NONE", [0, 1]))
        served.control("faults/add", api="ListOffsets", topic="t", error="LEADER_NOT_AVAILABLE")
        (listed,) = ask(kafka, request_for.list_offset("t", -1), 0).topics
        assert listed.partitions[0].error_code == ErrorCode.LEADER_NOT_AVAILABLE

        for name, version in (("Produce", "2"), ("Fetch", "2"), ("ListOffsets", "0")):
            assert served.total("requests_total", request=name, version=version) == 1
        assert served.total("errors_total", error="LEADER_NOT_AVAILABLE") == 1
        assert served.total("messagesin_total", topic="t") == 2
        assert served.total("bytesout_total", topic="t") == served.total("log_size", topic="t")


@pytest.mark.full
def test_acknowledged_old_messages_survive_the_loss_of_their_leader():
    many = old_set(1, [OldRecord(i, 5, None, b"%d" % i) for i in range(1000)])
    with cluster(nodes=3, topics=["t"], settings=AS_3_9) as kafka:
        first = kafka.wait.leader("t", 0)
        for node_id, node in enumerate(kafka.nodes, 1):
            assert write(node, many) == ("NONE" if node_id == first else "NOT_LEADER_OR_FOLLOWER")
        kafka.kill(first)
        until(lambda: kafka.wait.leader("t", 0) != first)
        leader = kafka.nodes[kafka.wait.leader("t", 0) - 1]
        until(lambda: read(leader) == ("NONE", list(range(1000))))
        assert write(leader, old_set(0, TWO)) == "NONE"
        assert values(kafka, "t") == [b"%d" % i for i in range(1000)] + [e.value for e in TWO]
