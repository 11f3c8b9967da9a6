"""Describes and deletes groups, and evicts their members."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import asdict
from typing import Annotated, Final

from kbroker.client.admin.group_offsets import delete_group
from kbroker.client.admin.groups import (
    DESCRIBED_TYPES,
    SHARE_TYPE,
    STREAMS_TYPE,
    GroupListing,
    GroupMember,
    describe_group,
    describe_groups,
    find_group,
    list_groups,
)
from kbroker.client.cluster import Cluster
from kbroker.client.errors import check
from kbroker.harness.control.errors import InvalidArgument, unknown
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.rules import REQUEST, Effect, FaultRule
from kbroker.harness.control.signatures import About
from kbroker.harness.control.targets import Filter
from kbroker.wire.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse, MemberIdentity
from kbroker.wire.messages.share_group_heartbeat import (
    ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
)
from kbroker.wire.messages.streams_group_heartbeat import (
    StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
)

from .parameters import Group

_JOINS: Final = (
    "JoinGroup",
    "ConsumerGroupHeartbeat",
    "StreamsGroupHeartbeat",
    "ShareGroupHeartbeat",
)


async def describe(hub: Hub) -> Fields:
    """Describe all consumer groups as `groups`, with their members, offsets and lag."""
    # Without a majority, the metadata would keep listing dead coordinators.
    await hub.check_majority()
    async with hub.client() as cluster:
        listed = [each for each in await list_groups(cluster) if each.type in DESCRIBED_TYPES]
        return {"groups": list(map(asdict, await describe_groups(cluster, listed)))}


async def evict(
    hub: Hub,
    group: Group,
    member: Annotated[
        str | None, About("a member id, group.instance.id or client.id; all members if left out")
    ] = None,
) -> Fields:
    """Remove members from a group as if their sessions had expired.

    Returns their member ids as `members`.
    """
    await hub.check_majority()
    async with hub.client() as cluster:
        listing = await find_group(cluster, group)
        members = (await describe_group(cluster, listing)).members
        if not members:
            raise InvalidArgument(f"Group {group!r} has no members.")
        evicted = [
            each
            for each in members
            if member in (None, each.member_id, each.instance_id, each.client_id)
        ]
        if not evicted:
            raise unknown("member", member or "", [each.client_id for each in members])
        await remove_members(cluster, listing, evicted)
    return {"members": [each.member_id for each in evicted]}


async def delete(hub: Hub, group: Group) -> None:
    """Delete a group with its offsets. Its members are evicted first, and may then join anew."""
    await hub.check_majority()
    async with hub.client() as cluster, emptied(hub, cluster, await find_group(cluster, group)):
        await cluster.retry(lambda: delete_group(cluster, group))


@asynccontextmanager
async def emptied(
    hub: Hub, cluster: Cluster, listing: GroupListing, held_apis: Sequence[str] = _JOINS
) -> AsyncIterator[None]:
    """Evict a group's members and keep them from rejoining during the block.

    Kafka lets a group be deleted, or its offsets be altered, only while it is empty.
    """
    holds = []
    try:
        for api in held_apis:
            rule = FaultRule(REQUEST, Filter(api, group=listing.group_id), Effect(hold=True))
            holds.append(hub.rules.add(rule))
        await hub.publish()
        if members := (await describe_group(cluster, listing)).members:
            await remove_members(cluster, listing, members)
        yield
    finally:
        for hold in holds:
            hold.remove()
        await hub.publish()


async def remove_members(
    cluster: Cluster, listing: GroupListing, members: list[GroupMember]
) -> None:
    """Remove members from a group of any type. Raises ClientError."""
    if listing.type in (SHARE_TYPE, STREAMS_TYPE):
        await _evict_by_heartbeat(cluster, listing, [each.member_id for each in members])
        return
    group = listing.group_id
    identities = [
        MemberIdentity(member_id=each.member_id, group_instance_id=each.instance_id)
        for each in members
    ]
    request = LeaveGroupRequest(group_id=group, members=identities)
    response = await cluster.ask(await cluster.coordinator(group), request, LeaveGroupResponse)
    for code in (response.error_code, *(each.error_code for each in response.members)):
        check(code, f"Cannot evict members of group {group!r}")


async def _evict_by_heartbeat(
    cluster: Cluster, listing: GroupListing, member_ids: list[str]
) -> None:
    """Evict members by sending, for each, the heartbeat with which it would leave the group.

    LeaveGroup does not apply to share and streams groups.
    """
    group = listing.group_id
    coordinator = await cluster.coordinator(group)
    for member_id in member_ids:
        fields: Fields = {"group_id": group, "member_id": member_id, "member_epoch": -1}
        response = (
            await cluster.ask(
                coordinator, ShareGroupHeartbeatRequest(**fields), ShareGroupHeartbeatResponse
            )
            if listing.type == SHARE_TYPE
            else await cluster.ask(
                coordinator, StreamsGroupHeartbeatRequest(**fields), StreamsGroupHeartbeatResponse
            )
        )
        check(response.error_code, f"Cannot evict members of group {group!r}")
