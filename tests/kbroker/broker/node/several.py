"""Settings for clusters of combined nodes, and for one controller with separate brokers."""

from typing import TYPE_CHECKING

from kbroker.client.admin import cluster_state

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.client.cluster import Cluster
    from tests.sim.simulator.cluster import Node, SimCluster

NODES = 3


def settings(node_id: int) -> dict[str, str]:
    voters = ",".join(f"{i}@node{i}:9093" for i in range(1, NODES + 1))
    return {
        "listeners": f"PLAINTEXT://node{node_id}:9092,CONTROLLER://node{node_id}:9093",
        "controller.quorum.voters": voters,
        "offsets.topic.num.partitions": "1",
    }


def few_logs(node_id: int) -> dict[str, str]:
    """Return settings that give each coordinator topic one partition with one replica."""
    return {
        **settings(node_id),
        "offsets.topic.replication.factor": "1",
        "transaction.state.log.num.partitions": "1",
        "transaction.state.log.replication.factor": "1",
        "transaction.state.log.min.isr": "1",
    }


def brokers_of(controller: int) -> Callable[[int], dict[str, str]]:
    """Return a settings function in which `controller` is the only controller."""

    def settings_of(node_id: int) -> dict[str, str]:
        address = f"node{controller}:9093"
        voters = {"controller.quorum.voters": f"{controller}@{address}"}
        if node_id == controller:
            listeners = f"CONTROLLER://{address}"
            return {"process.roles": "controller", "listeners": listeners, **voters}
        return {"process.roles": "broker", "offsets.topic.num.partitions": "1", **voters}

    return settings_of


async def leader_of(client: Cluster) -> int:
    return (await cluster_state.describe_quorum(client)).leader_id


async def leader(cluster: SimCluster, through: int) -> Node:
    """Return the node of the active controller."""
    async with cluster.client(through) as client:
        return cluster.node(await leader_of(client))


async def start(cluster, *node_ids):
    """Start the nodes, and wait until they are ready."""
    for node_id in node_ids:
        cluster.node(node_id).start()
    await cluster.ready(*node_ids)
