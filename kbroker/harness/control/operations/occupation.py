"""Replaces a group's members with a dummy member that reads nothing."""

from typing import Annotated, Final
from uuid import uuid4

from kbroker.client.admin.groups import (
    CONSUMER_TYPE,
    SHARE_TYPE,
    STREAMS_TYPE,
    describe_group,
    find_group,
)
from kbroker.client.cluster import Cluster
from kbroker.client.errors import check
from kbroker.client.group_member import (
    ASSIGNOR,
    JOIN_TIMEOUT_S,
    PROTOCOL_TYPE,
    REBALANCE_TIMEOUT_MS,
    SESSION_TIMEOUT_MS,
    subscription_to,
)
from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.rules import OF_MEMBERS
from kbroker.harness.control.signatures import About
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)
from kbroker.wire.messages.join_group import (
    JoinGroupRequest,
    JoinGroupRequestProtocol,
    JoinGroupResponse,
)
from kbroker.wire.messages.sync_group import SyncGroupRequest, SyncGroupResponse

from .groups import emptied
from .parameters import Group

OWN_INSTANCE_ID: Final = "kbroker-occupant"


async def occupy(
    hub: Hub,
    group: Group,
    instance_id: Annotated[
        str | None, About("its group.instance.id, which fences a static member that had it")
    ] = None,
    assignor: Annotated[
        str | None, About("its only assignor in a classic group; the group's own if left out")
    ] = None,
) -> Fields:
    """Evict a group's members, and let one join that reads nothing and sends no heartbeat.

    Returns its id as `member`. It stays until it is evicted, or its session expires.
    """
    if "" in (instance_id, assignor):
        raise InvalidArgument("instance_id and assignor must not be empty.")
    await hub.check_majority()
    async with hub.client() as cluster:
        listing, name = await find_group(cluster, group), instance_id or OWN_INSTANCE_ID
        if listing.type in (SHARE_TYPE, STREAMS_TYPE):
            raise InvalidArgument(f"Group {group!r} is a {listing.type} group, not a consumer's.")
        if listing.type == CONSUMER_TYPE and assignor is not None:
            raise InvalidArgument(f"The members of {group!r} need not agree on an assignor.")
        assignor = assignor or (await describe_group(cluster, listing)).assignor or ASSIGNOR
        # A member that learned of its eviction in between would take its instance id back.
        async with emptied(hub, cluster, listing, OF_MEMBERS):
            if listing.type == CONSUMER_TYPE:
                return {"member": await _join_by_heartbeat(cluster, group, name)}
            return {"member": await _join_classic(cluster, group, name, assignor)}


async def _join_classic(cluster: Cluster, group: str, instance_id: str, assignor: str) -> str:
    coordinator, what = await cluster.coordinator(group), f"Cannot join group {group!r}"
    join = JoinGroupRequest(
        group_id=group,
        group_instance_id=instance_id,
        session_timeout_ms=SESSION_TIMEOUT_MS,
        rebalance_timeout_ms=REBALANCE_TIMEOUT_MS,
        protocol_type=PROTOCOL_TYPE,
        protocols=[JoinGroupRequestProtocol(name=assignor, metadata=subscription_to([]))],
    )
    joined = await cluster.ask(coordinator, join, JoinGroupResponse, timeout_s=JOIN_TIMEOUT_S)
    check(joined.error_code, what)
    sync = SyncGroupRequest(
        group_id=group,
        group_instance_id=instance_id,
        generation_id=joined.generation_id,
        member_id=joined.member_id,
        protocol_type=PROTOCOL_TYPE,
        protocol_name=assignor,
    )
    check((await cluster.ask(coordinator, sync, SyncGroupResponse)).error_code, what)
    return joined.member_id


async def _join_by_heartbeat(cluster: Cluster, group: str, instance_id: str) -> str:
    request = ConsumerGroupHeartbeatRequest(
        group_id=group,
        member_id=str(uuid4()),
        instance_id=instance_id,
        rebalance_timeout_ms=REBALANCE_TIMEOUT_MS,
        subscribed_topic_names=[OWN_INSTANCE_ID],  # Kafka 3.9 wants some topic, even a missing one
        topic_partitions=[],
    )
    coordinator = await cluster.coordinator(group)
    response = await cluster.ask(coordinator, request, ConsumerGroupHeartbeatResponse)
    check(response.error_code, f"Cannot join group {group!r}", response.error_message)
    return request.member_id
