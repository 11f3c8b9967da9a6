"""Replicas of one partition on kbroker's nodes and on Apache Kafka's, and moves between them."""

from typing import TYPE_CHECKING

import pytest

from tests.interop.chance import seeded
from tests.interop.quorum.node_requests import leader as active_controller
from tests.interop.replication import cluster_admin, count, storm
from tests.interop.replication.load import Load
from tests.interop.replication.moving import move

if TYPE_CHECKING:
    from pathlib import Path

    from kbroker.compat.tool_process import ToolProcess

TOPIC = "mixed"
PARTITIONS = 3


@pytest.mark.full
def test_killing_kbroker_and_apache_kafka_leaders_under_load_loses_no_record(
    tmp_path: Path, java_classes: Path
) -> None:
    with cluster_admin.running(tmp_path, ours=frozenset({1, 3})) as cluster:
        cluster_admin.create(cluster, TOPIC, PARTITIONS)
        clients = ("java", "librdkafka")
        with Load(cluster, TOPIC, PARTITIONS, java_classes, rate=300, clients=clients) as load:
            load.goes_on()
            for node in cluster[:2]:
                assert node.id in {each.leader for each in cluster_admin.partitions(cluster, TOPIC)}
                node.kill()
                load.goes_on()
                node.start()
                load.goes_on()
                cluster_admin.in_sync(cluster)
                cluster_admin.elect_preferred(cluster)
            # A leader that is still taking over refuses some of librdkafka's batches in flight.
            assert count.all_wrong(cluster, load, resending={"librdkafka"}) == []


@pytest.mark.full
@pytest.mark.parametrize("ours", [{1, 2}, {1}], ids=["two of three are ours", "one is ours"])
def test_random_faults_in_a_mixed_cluster_lose_no_record(
    tmp_path: Path, java_classes: Path, ours: set[int]
) -> None:
    with cluster_admin.running(tmp_path, ours=frozenset(ours)) as cluster:
        assert storm.run(cluster, java_classes, 120, seeded()) == []


@pytest.mark.full
@pytest.mark.parametrize("led_by_us", [True, False])
def test_a_topic_moves_to_apache_kafka_and_back_under_load(
    tmp_path: Path, java_classes: Path, tools: ToolProcess, led_by_us: bool
) -> None:
    """`led_by_us`: the active controller is kbroker's."""
    ours = [1, 2, 3]
    settings = {"min.insync.replicas": "2"}
    with cluster_admin.running(
        tmp_path, ours=frozenset(ours), count=6, settings=settings
    ) as cluster:
        for _ in range(20):
            active = cluster[active_controller(cluster[0]) - 1]
            if active.is_ours is led_by_us:
                break
            active.restart()
        else:
            pytest.fail("the other kind wins every election")
        cluster_admin.create(cluster, TOPIC, PARTITIONS)
        move(tools, cluster, tmp_path, [TOPIC], ours)
        with Load(cluster, TOPIC, PARTITIONS, java_classes, rate=300) as load:
            load.goes_on()
            for to in ([4, 5, 6], ours):
                said = move(tools, cluster, tmp_path, [TOPIC], to)
                assert said.count("is completed") == PARTITIONS, said
                load.goes_on()
                for partition in cluster_admin.partitions(cluster, TOPIC):
                    assert sorted(partition.replicas) == to
                    assert partition.leader in to
            # After a refused batch, librdkafka sends stored ones again under a new epoch.
            assert count.all_wrong(cluster, load, resending={"librdkafka"}) == []
