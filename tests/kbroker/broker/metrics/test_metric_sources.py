"""Samples of states that a broker in a process of its own does not hold still for."""

from dataclasses import replace
from itertools import chain

import pytest

from kbroker.broker.metrics import families
from kbroker.broker.metrics.cluster import metadata_bundles
from kbroker.broker.metrics.node import NodeMetrics
from kbroker.broker.node.broker import Broker
from kbroker.broker.node.settings import BrokerSettings
from kbroker.config import BrokerConfig
from kbroker.controller.image.parts import EndpointImage
from kbroker.storage.errors import DiskError
from tests.kbroker.broker.cluster_image import ClusterImage
from tests.sim.simulator.broker import Machine
from tests.sim.simulator.disk import reported_path

# The numbers of Kafka's BrokerState.
STARTING, RECOVERY, RUNNING, PENDING_CONTROLLED_SHUTDOWN, SHUTTING_DOWN = 1, 2, 3, 6, 7


@pytest.mark.parametrize(("node_id", "reports"), [(0, False), (1, False), (2, True), (3, False)])
def test_only_the_active_broker_with_the_lowest_id_reports_the_metadata(node_id, reports):
    cluster = ClusterImage()
    for i in (3, 0, 1, 2):
        cluster.add_broker(i, fenced=i == 0)
        endpoints = {"A": EndpointImage("::1", i, 0), "B": EndpointImage("other", 9, 0)}
        cluster.image.brokers[i].endpoints = endpoints
    cluster.image.brokers[1].in_controlled_shutdown = True
    expected = [families.BROKERS.sample(3)]
    expected += [families.BROKER_INFO.sample(1, id=f"{i}", address=f"[::1]:{i}") for i in (3, 1, 2)]
    assert list(chain(*metadata_bundles(cluster.image, node_id))) == (expected if reports else [])


async def test_the_broker_state_and_offline_directories_follow_the_broker(autojump_clock):
    def value(family):
        (found,) = (each[3] for each in chain(*metrics.bundles()) if each[0] == family.name)
        return found

    def on_assembled(assembled):
        nonlocal parts, metrics
        parts, metrics = assembled, NodeMetrics(assembled)
        assert (value(families.BROKER_STATE), value(families.RAFT_COMMITTED)) == (STARTING, -1)

    parts = metrics = None
    machine = Machine()
    config = BrokerConfig({"listeners": "PLAINTEXT://broker:0", "log.dirs": "/a,/b"})
    async with Broker(
        BrokerSettings(config=config),
        disk=machine.disk,
        network=machine.network,
        rng=machine.rng,
        on_assembled=on_assembled,
    ):
        brokers = parts.controller.image.brokers
        own = brokers[1]
        for changes, state in [
            ({"fenced": True}, RECOVERY),
            ({"in_controlled_shutdown": True}, PENDING_CONTROLLED_SHUTDOWN),
            ({}, RUNNING),
        ]:
            brokers[1] = replace(own, **changes)
            assert value(families.BROKER_STATE) == state
        assert value(families.OFFLINE_DIRECTORIES) == 0
        parts.store.fail(parts.store.directory(reported_path("/b")), DiskError("/b", "gone"))
        assert value(families.OFFLINE_DIRECTORIES) == 1
    assert value(families.BROKER_STATE) == SHUTTING_DOWN
