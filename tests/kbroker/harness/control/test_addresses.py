"""Another node, or another cluster, at the address of a node."""

import pytest

from kbroker.compat.kit.waiting import until
from kbroker.controller.topic_names import TRANSACTION_STATE
from kbroker.testing import InvalidArgument, broker
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.api_versions import ApiVersionsRequest
from kbroker.wire.messages.metadata import MetadataRequest

from .clients import Clients, ask, send, values

SMALL = {"offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}
AUTHORIZED = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": True,
}

pytestmark = pytest.mark.kafka(topics=["t:1:retention.ms=77777777"], settings=SMALL)


def cluster_id(kafka):
    return ask(kafka, MetadataRequest(topics=[])).cluster_id


def topic_names(kafka):
    return [each.name for each in ask(kafka, MetadataRequest(topics=None)).topics]


def error_for(kafka, cluster, node):
    """Return the error for a client that expects a certain node at an address."""
    names = {"client_software_name": "test", "client_software_version": "1"}
    return ask(kafka, ApiVersionsRequest(cluster_id=cluster, node_id=node, **names), 5).error_code


def test_a_mirror_has_the_committed_records_at_other_offsets_and_groups_go_on(kafka, clients):
    aborted = {"transaction": "abort", "records": [{"value": "x"}]}
    first = {"key": "k", "value": "a", "headers": {"h": "1"}, "timestamp": 1 << 41}
    kafka.produce("t", [{"gap": 5}, aborted, first])
    with clients.consuming("g", "t"):
        kafka.wait.group("g", lag=0)
    kafka.produce("t", [b"b"])
    old, configs, records = cluster_id(kafka), kafka.configs.get(topic="t"), kafka.records("t")

    kafka.fail_over()

    assert error_for(kafka, old, 1) == ErrorCode.REBOOTSTRAP_REQUIRED
    assert error_for(kafka, cluster_id(kafka), 1) == ErrorCode.NONE
    copies = kafka.records("t")
    assert [each.offset for each in copies] == [0, 1]
    assert [(e.key, e.value, e.headers, e.timestamp) for e in copies] == [
        (e.key, e.value, e.headers, e.timestamp) for e in records
    ]
    assert (kafka.configs.get(topic="t"), kafka.faults.list()) == (configs, [])
    seen = clients.consume("g", "t")
    until(lambda: seen)
    assert seen == [b"b"]
    kafka.reset()
    assert cluster_id(kafka) == old


def test_a_mirror_has_a_transaction_coordinator_if_its_source_had_one(kafka):
    kafka.fail_over()
    assert TRANSACTION_STATE not in topic_names(kafka)
    kafka.produce("t", [{"transaction": "commit", "records": [{"value": "x"}]}])

    kafka.fail_over()

    assert TRANSACTION_STATE in topic_names(kafka)


def test_a_mirror_has_the_acls():
    with broker(settings=AUTHORIZED) as kafka:
        kafka.acls.add("alice", ["read"], topic="t")
        acls = kafka.acls.list()
        kafka.fail_over()
        assert kafka.acls.list() == acls != []


def test_a_node_cannot_swap_with_itself(kafka):
    with pytest.raises(InvalidArgument, match="two different nodes"):
        kafka.swap_addresses(1, 1)


@pytest.mark.slow
def test_a_producer_goes_on_after_a_swap_of_addresses_and_nodes_restart_in_a_mirror(kafka_cluster):
    kafka, first = kafka_cluster, kafka_cluster.nodes[0]
    old = cluster_id(first)
    with Clients(kafka) as clients:
        producer = clients.producer(enable_idempotence=True)
        kafka.move_leader("t", to=1)
        assert send(producer, "t", b"a") is None
        kafka.swap_addresses(1, 2)
        assert error_for(first, old, 1) == ErrorCode.REBOOTSTRAP_REQUIRED
        assert error_for(first, old, 2) == ErrorCode.NONE
        assert send(producer, "t", b"b") is None
    kafka.swap_addresses(2, 1)
    kafka.fail_over()
    kafka.stop(1)
    kafka.start(1)
    assert cluster_id(first) == cluster_id(kafka.nodes[2]) != old
    assert values(kafka, "t") == [b"a", b"b"]
