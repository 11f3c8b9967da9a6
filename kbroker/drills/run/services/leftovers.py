"""Removes a dead instance's group members and open transactions, without waiting for timeouts.

A function that is given `groups`, or transactional ids as `names`, leaves all others alone.
"""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.admin.groups import DESCRIBED_TYPES, GroupMember, describe_group, list_groups
from kbroker.client.admin.topics import delete_topic
from kbroker.client.admin.transactions import ONGOING, describe_transaction, list_transactions
from kbroker.client.errors import ClientError
from kbroker.client.records.reading import END, offsets_for
from kbroker.client.transactional_producer import fence_producer
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.node import ask_all
from kbroker.harness.control.operations.groups import remove_members
from kbroker.harness.control.operations.records import partitions_of
from kbroker.harness.control.polling import SETTLE_S, wait_until

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

    from kbroker.harness.control.hub import Hub

ABANDONED_S: Final = 1.0  # a transaction that stays open so long is taken for the dead instance's
_ENDING: Final = ("PrepareCommit", "PrepareAbort", "PrepareEpochFence")


async def evict(
    hub: Hub, is_dead: Callable[[str], bool], groups: Collection[str] | None = None
) -> None:
    """Remove the group members whose id satisfies `is_dead`, or that their client has abandoned.

    Retries until none is left. Raises WaitTimeout.
    """

    # Until a pass finds none, since a JoinGroup may still have been on its way.
    async def missing() -> str | None:
        try:
            found = await evict_once(hub, is_dead, groups)
        except (ClientError, ControlError) as error:  # for example, the member has just left
            return str(error)
        return f"{found[-1]} still has members of a dead instance" if found else None

    await wait_until(missing, SETTLE_S)


async def evict_once(
    hub: Hub,
    is_dead: Callable[[str], bool] = lambda _: False,
    groups: Collection[str] | None = None,
) -> list[str]:
    """Remove dead and abandoned group members once, and return the groups that had any.

    Raises ClientError or ControlError.
    """
    nodes = await hub.running()
    known = (await ask_all(nodes, Calls.assigned)).values()
    gone = {key[1] for of_node in known for key, each in of_node.items() if each is None}
    changed = []
    async with hub.client() as cluster:
        for listing in await list_groups(cluster):
            if listing.type not in DESCRIBED_TYPES or not _is_among(listing.group_id, groups):
                continue
            members = (await describe_group(cluster, listing)).members
            dead = [m for m in members if m.member_id in gone or is_dead(m.member_id)]
            # An id that was issued to a dead instance holds up the next rebalance. A live client
            # that loses its id this way asks for another.
            issued = await ask_all(nodes, Calls.pending_members, group=listing.group_id)
            dead += [GroupMember(each, None, "", "") for ids in issued.values() for each in ids]
            if dead:
                changed.append(listing.group_id)
                await remove_members(cluster, listing, dead)
    return changed


async def delete_if_empty(hub: Hub, names: Collection[str]) -> None:
    """Delete those of these topics that never had a record. Raises ClientError or ControlError."""
    async with hub.changing_metadata() as cluster:
        await cluster.refresh(None)
        for name in sorted(cluster.topics.keys() & names):
            partitions = await partitions_of(cluster, name, None)
            if not any((await offsets_for(cluster, dict.fromkeys(partitions, END))).values()):
                await delete_topic(cluster, name)


async def abort_all(hub: Hub, names: Collection[str] | None = None) -> None:
    """Abort all open transactions, and wait for their markers. Raises WaitTimeout."""

    async def missing() -> str | None:
        try:
            async with hub.client() as cluster:
                listed = await list_transactions(cluster, states=[ONGOING, *_ENDING])
                found = [each for each in listed if _is_among(each.transactional_id, names)]
                for each in found:
                    if each.state == ONGOING:
                        await fence_producer(cluster, each.transactional_id)
        except ClientError as error:
            return str(error)
        return f"transaction {found[0].transactional_id} has not ended" if found else None

    await wait_until(missing, SETTLE_S)


async def abort_abandoned(hub: Hub, names: Collection[str] | None = None) -> None:
    """Abort the transactions that stay open for `ABANDONED_S`, taking them for a dead instance's.

    This spares those of an instance that is still running. Raises ClientError.
    """
    async with hub.client() as cluster:

        async def ongoing() -> set[tuple[str, int, int | None]]:
            listed = await list_transactions(cluster, states=[ONGOING])
            found = [await describe_transaction(cluster, each.transactional_id) for each in listed]
            return {
                (each.transactional_id, each.producer_epoch, each.started_ms)
                for each in found
                if each.state == ONGOING and _is_among(each.transactional_id, names)
            }

        if before := await ongoing():
            await trio.sleep(ABANDONED_S)
            for name, _, _ in before & await ongoing():
                await fence_producer(cluster, name)


def _is_among(name: str, names: Collection[str] | None) -> bool:
    return names is None or name in names
