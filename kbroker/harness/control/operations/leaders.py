"""Moves replicas and leaders, and with them coordinators, by Kafka's own admin requests."""

from typing import Annotated

from kbroker.client.admin.cluster_state import ElectionType, elect_leaders, list_reassignments
from kbroker.client.cluster import GROUP_COORDINATOR, TRANSACTION_COORDINATOR, Cluster
from kbroker.client.errors import check
from kbroker.controller.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.polling import SETTLE_S, wait_until
from kbroker.harness.control.signatures import About
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ReassignablePartition,
    ReassignableTopic,
)

from .parameters import Topic
from .records import partitions_of

To = Annotated[int | None, About("the id of the node; any other if left out")]


async def move_leader(
    hub: Hub, topic: Topic, partition: Annotated[int, About("the partition")] = 0, to: To = None
) -> Fields:
    """Make another node the leader of a partition, moving a replica there if it has none.

    Returns the `node` that leads now.
    """
    hub.select(to)
    await hub.check_majority()
    await hub.wait_for_leaders()
    running = [node.id for node in await hub.running()]
    async with hub.client() as cluster:
        await partitions_of(cluster, topic, partition)
        before = cluster.topics[topic].partitions[partition]
        others = [each for each in (*before.isr, *running) if each != before.leader]
        leader = next((each for each in others if each in running), None) if to is None else to
        if leader is None:
            raise ControlError("No other node is running to move it to.")
        if leader not in running:
            raise ControlError(f"Node {leader} is stopped, paused or isolated.")
        # As the preferred replica, it is not moved back by auto.leader.rebalance.enable.
        replicas = [leader, *(each for each in before.replicas if each != leader)]
        await _reassign(cluster, topic, partition, replicas[: len(before.replicas)])

        async def missing() -> str | None:
            await elect_leaders(cluster, ElectionType.PREFERRED, [(topic, partition)])
            found = (await cluster.topic(topic, needs_leaders=False)).partitions[partition]
            return None if found.leader == leader else f"node {leader} has not caught up"

        await wait_until(missing, SETTLE_S)
    await hub.spread_metadata()
    return {"node": leader}


async def move_coordinator(
    hub: Hub,
    group: Annotated[str | None, About("the id of a group")] = None,
    transactional_id: Annotated[str | None, About("or a transactional.id")] = None,
    to: To = None,
) -> Fields:
    """Make another node the coordinator of a group or of a transactional id.

    Returns the `node` that coordinates it now.
    """
    key = group or transactional_id
    if not key or (group and transactional_id):
        raise InvalidArgument("Give either group or transactional_id.")
    key_type = GROUP_COORDINATOR if group else TRANSACTION_COORDINATOR
    await hub.check_majority()
    async with hub.client() as cluster:
        await cluster.retry(lambda: cluster.coordinator(key, key_type))  # creates the topic
    await hub.spread_metadata()
    node, *_ = await hub.running()
    partition = await node.ask(Calls.coordinator_partition, key=key, is_group=bool(group))
    return await move_leader(hub, CONSUMER_OFFSETS if group else TRANSACTION_STATE, partition, to)


async def reassign(
    hub: Hub,
    topic: Topic,
    partition: Annotated[int, About("the partition")],
    replicas: Annotated[list[int], About("the ids of its nodes, the preferred leader first")],
) -> Fields:
    """Move a partition's replicas, and wait until the new ones are in sync.

    Returns its `previous` replicas.
    """
    async with hub.changing_metadata() as cluster:
        await partitions_of(cluster, topic, partition)
        previous = cluster.topics[topic].partitions[partition].replicas
        await _reassign(cluster, topic, partition, replicas)

        async def missing() -> str | None:
            is_moving = await list_reassignments(cluster, [(topic, partition)])
            return f"the new replicas of {topic}-{partition} are not in sync" if is_moving else None

        await wait_until(missing, SETTLE_S)
    return {"previous": list(previous)}


async def elect(
    hub: Hub,
    unclean: Annotated[
        bool, About("instead give partitions without a leader one that may lack records")
    ] = False,
) -> Fields:
    """Give all partitions their preferred leaders, as kafka-leader-election.sh does.

    Returns the `count` of those that have got another leader.
    """
    kind = ElectionType.UNCLEAN if unclean else ElectionType.PREFERRED
    async with hub.changing_metadata() as cluster:
        found = await elect_leaders(cluster, kind)
    return {"count": sum(each.error is ErrorCode.NONE for each in found)}


async def _reassign(cluster: Cluster, topic: str, partition: int, replicas: list[int]) -> None:
    partitions = [ReassignablePartition(partition_index=partition, replicas=replicas)]
    request = AlterPartitionReassignmentsRequest(
        topics=[ReassignableTopic(name=topic, partitions=partitions)]
    )

    async def ask() -> None:
        response = await cluster.ask_any(request, AlterPartitionReassignmentsResponse)
        what = f"Cannot reassign {topic}-{partition}"
        check(response.error_code, what, response.error_message)
        for result in response.responses[0].partitions:
            check(result.error_code, what, result.error_message)

    await cluster.retry(ask)
