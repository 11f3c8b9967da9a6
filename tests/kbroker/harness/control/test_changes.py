"""The changes that an operator makes to topics, groups and nodes."""

import socket

import pytest

from kbroker.client.admin import topics
from kbroker.compat.kit.waiting import until
from kbroker.testing import InvalidArgument, broker
from kbroker.wire.messages.metadata import MetadataRequest

from .clients import Clients, ask, send, values

SMALL = {"offsets.topic.num.partitions": 1, "group.initial.rebalance.delay.ms": 0}

pytestmark = pytest.mark.kafka(topics=["t:2:retention.ms=77777777"], settings=SMALL)


def topic_of(kafka):
    found = ask(kafka, MetadataRequest(topics=None)).topics
    return next(each for each in found if each.name == "t")


def test_added_partitions_take_records_at_once(kafka):
    kafka.add_partitions("t", 2)
    kafka.produce("t", [b"a"], partition=3)
    assert (len(topic_of(kafka).partitions), values(kafka, "t")) == (4, [b"a"])


def test_records_are_deleted_up_to_an_offset_or_altogether(kafka):
    for partition in (0, 1):
        kafka.produce("t", [b"a", b"b"], partition=partition)
    with pytest.raises(InvalidArgument, match="t-0 ends at offset 2, below 3"):
        kafka.delete_records("t", before=3)
    kafka.delete_records("t", partition=0, before=1)
    assert values(kafka, "t") == [b"b", b"a", b"b"]
    kafka.delete_records("t")
    assert values(kafka, "t") == []


@pytest.mark.parametrize("is_raced", [False, True])
def test_a_recreated_topic_has_a_new_id_and_its_partitions_and_configs(monkeypatch, is_raced):
    async def delete_and_create(cluster, name):
        await delete(cluster, name)
        await cluster.topic(name, create=True)  # as a producer's Metadata request does

    delete = topics.delete_topic
    monkeypatch.setattr(topics, "delete_topic", delete_and_create if is_raced else delete)
    with broker(topics=["t:2:retention.ms=77777777"], in_process=True) as kafka:
        kafka.produce("t", [b"a"])
        old = topic_of(kafka)
        kafka.recreate_topic("t")
        new = topic_of(kafka)
        assert (new.topic_id != old.topic_id, len(new.partitions)) == (True, 2)
        assert (kafka.configs.get(topic="t")["retention.ms"], values(kafka, "t")) == (
            "77777777",
            [],
        )


def test_the_members_of_a_deleted_group_read_everything_again(kafka, clients):
    kafka.produce("t", [b"a"])
    seen = clients.consume("g", "t")
    kafka.wait.group("g", lag=0)
    kafka.delete_group("g")
    until(lambda: seen == [b"a", b"a"])


def test_a_single_broker_keeps_its_address(kafka):
    with pytest.raises(InvalidArgument, match="Use a cluster"):
        kafka.change_address(1)


def test_a_producer_follows_its_partition_to_other_replicas_and_a_new_address(kafka_cluster):
    kafka, old = kafka_cluster, kafka_cluster.nodes[1]
    with Clients(kafka) as clients:
        producer = clients.producer(enable_idempotence=True)
        assert send(producer, "t", b"a", partition=0) is None
        assert sorted(kafka.reassign("t", 0, [2])) == [1, 2, 3]
        assert kafka.wait.leader("t", 0) == 2
        assert kafka.change_address(2) != old.bootstrap
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection((old.host, old.port)).close()
        assert send(producer, "t", b"b", partition=0) is None
    with pytest.raises(InvalidArgument):
        kafka.reassign("t", 0, [9])
    assert kafka.reassign("t", 0, [1, 2]) == [2]
    assert kafka.elect_leaders() >= 1
    assert (kafka.wait.leader("t", 0), values(kafka, "t")) == (1, [b"a", b"b"])


def test_an_unclean_election_loses_what_only_the_old_leader_had(kafka_cluster):
    kafka = kafka_cluster
    kafka.reassign("t", 0, [1, 2])
    kafka.move_leader("t", 0, to=1)
    kafka.produce("t", [b"kept"], partition=0)
    kafka.stop(2)
    kafka.produce("t", [b"lost"], partition=0)
    with kafka.faults.add(api="Fetch", topic="t", error="KAFKA_STORAGE_ERROR", internal=True):
        kafka.start(2)
        kafka.stop(1)
    assert kafka.elect_leaders(unclean=True) == 1
    assert values(kafka, "t", partition=0) == [b"kept"]
