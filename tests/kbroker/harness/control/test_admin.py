"""The operations on configs, ACLs, users and quotas."""

from contextlib import nullcontext
from functools import partial

import pytest
import trio

from kbroker.harness.control.hub import Hub
from kbroker.harness.control.node import Node
from kbroker.testing import InvalidArgument, Quota, broker, cluster

from .clients import Clients, send


@pytest.mark.kafka(topics=["t"])
def test_configs_of_topics_and_groups_are_set_and_removed(kafka, clients):
    kafka.configs.set({"max.message.bytes": 100}, topic="t")
    assert send(clients.producer(), "t", bytes(200)) == "MSG_SIZE_TOO_LARGE"
    kafka.configs.remove(["max.message.bytes"], topic="t")
    assert send(clients.producer(), "t", bytes(200)) is None
    kafka.configs.set({"share.auto.offset.reset": "earliest"}, group="g")
    assert kafka.configs.get(group="g")["share.auto.offset.reset"] == "earliest"


@pytest.mark.kafka(topics=["t"])
def test_invalid_config_acl_user_and_quota_calls_are_explained_and_change_nothing(kafka):
    before = kafka.configs.get(topic="t")
    for call, sentence in [
        (lambda: kafka.configs.set({"retension.ms": 1}, topic="t"), "mean retention.ms"),
        (lambda: kafka.configs.set({"retention.ms": 1, "segment.ms": "x"}, topic="t"), "segment"),
        (lambda: kafka.configs.set({"retention.ms": None}, topic="t"), "use a string"),
        (lambda: kafka.configs.remove([5], topic="t"), "must be a string"),
        (lambda: kafka.configs.get(), "either topic or group"),
        (lambda: kafka.acls.add("carol", ["raed"], topic="t"), "mean read"),
        (lambda: kafka.acls.add("carol", ["read"]), "and a topic"),
        (lambda: kafka.acls.remove("carol", topic=""), "is empty"),
        (lambda: kafka.users.set("carol", ""), "a password"),
        (lambda: kafka.users.remove("carol"), "Unknown user"),
        (lambda: kafka.quotas.set({"producer_rate": 1}, user="u"), "mean producer_byte_rate"),
        (lambda: kafka.quotas.set({"producer_byte_rate": 0}, user="u"), "greater than 0"),
        (lambda: kafka.quotas.set({"producer_byte_rate": "1"}, user="u"), "must be a number"),
    ]:
        with pytest.raises(InvalidArgument, match=sentence):
            call()
    assert (kafka.configs.get(topic="t"), kafka.quotas.list()) == (before, [])


def test_quotas_are_set_listed_and_removed(kafka):
    limits = {"producer_byte_rate": 1000}
    kafka.quotas.set(limits, user="<default>", client_id="shop")
    assert kafka.quotas.list() == [
        Quota(user="<default>", client_id="shop", ip=None, limits=limits)
    ]
    kafka.quotas.remove(user="<default>", client_id="shop")
    assert kafka.quotas.list() == []


@pytest.mark.parametrize("start", [broker, pytest.param(cluster, marks=pytest.mark.full)])
def test_a_new_user_can_write_only_while_an_acl_allows_it(start):
    with start(topics=["t"], secure=True) as kafka, Clients(kafka) as clients:
        kafka.users.set("carol", "secret")
        kafka.acls.add("carol", ["write", "describe"], topic="t")
        login = kafka.client_settings() | {"sasl.username": "carol", "sasl.password": "secret"}
        producer = clients.producer(**login)
        assert send(producer, "t", b"v") is None
        added = [each for each in kafka.acls.list() if each.principal == "User:carol"]
        assert [each.operation for each in added] == ["write", "describe"]
        assert kafka.acls.remove("carol") == added
        assert send(producer, "t", b"v") == "TOPIC_AUTHORIZATION_FAILED"
        users = kafka.users.list()
        kafka.users.remove("carol")
        assert set(users) - set(kafka.users.list()) == {"carol"}


async def test_a_change_returns_only_when_a_slow_node_knows_it(autojump_clock, monkeypatch):
    async def status(learnt_s, name, arguments):
        offset = int(trio.current_time() >= learnt_s)
        return {"state": "running", "ports": [], "metadata_offset": offset}

    hub = Hub()
    hub.nodes = {1: Node(1, partial(status, 0)), 2: Node(2, partial(status, 5))}
    monkeypatch.setattr(hub, "client", nullcontext)
    async with hub.changing_metadata():
        pass
    assert trio.current_time() >= 5
