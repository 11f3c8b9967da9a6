"""Operations that each expire one kind of timeout now, whereas `clock.advance` affects all."""

from dataclasses import replace
from typing import Annotated, Final

from kbroker.client.admin.configs import Resource, describe_configs
from kbroker.client.admin.groups import DESCRIBED_TYPES, committed_offsets, find_group, list_groups
from kbroker.client.admin.transactions import ONGOING, describe_transaction, list_transactions
from kbroker.client.records.reading import BEGINNING, offsets_for
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.node import ask_all
from kbroker.harness.control.polling import SETTLE_S, wait_until
from kbroker.harness.control.signatures import About
from kbroker.wire.codes import ResourceType

from . import clock, configs
from .parameters import WAIT_MAX_S, Group, Topic
from .records import partitions_of

# Beyond a timeout, since a record's timestamp may be ahead by message.timestamp.after.max.ms.
MARGIN_MS: Final = 3_600_000


async def records(hub: Hub, topic: Topic) -> Fields:
    """Let retention delete all records that a topic has now.

    Returns the `count` of offsets by which its partitions begin later.
    """
    found = (await configs.get(hub, topic))["configs"]
    retention_ms = int(found["retention.ms"])
    if retention_ms < 0 or "delete" not in found["cleanup.policy"]:
        raise InvalidArgument(f"Topic {topic!r} has no retention by time. Use delete_records.")
    await hub.wait_for_leaders()
    async with hub.client() as cluster:
        starts = dict.fromkeys(await partitions_of(cluster, topic, None), BEGINNING)
        before = await offsets_for(cluster, starts)
        clock.count_step(hub)
        await clock.age_records(hub, retention_ms + MARGIN_MS, cluster.topics[topic].topic_id)
        after = await offsets_for(cluster, starts)
    return {"count": sum(after.values()) - sum(before.values())}


async def producers(hub: Hub, topic: Topic) -> Fields:
    """Make a topic's partitions forget their producers, as after producer.id.expiration.ms.

    Returns the `count`, in which a producer is counted for each partition.
    """
    await hub.wait_for_leaders()
    async with hub.client() as cluster:
        await cluster.topic(topic)
    return _total(await ask_all(await hub.running(), Calls.expire_producers, topic=topic))


async def transactions(hub: Hub) -> Fields:
    """Abort all open transactions, as after their transaction.timeout.ms.

    Returns their `count`.
    """
    await hub.wait_for_leaders()
    async with hub.client() as cluster:
        listed = await list_transactions(cluster, states=[ONGOING])
        found = [await describe_transaction(cluster, each.transactional_id) for each in listed]
    if timeouts := [each.timeout_ms for each in found if each.state == ONGOING]:
        await _advance_transactions(hub, max(timeouts) + 1)
    return {"count": len(timeouts)}


async def transactional_ids(hub: Hub) -> Fields:
    """Forget all transactional ids, as after transactional.id.expiration.ms.

    Open transactions time out first. Returns the `count` of the ids.
    """

    async def names(*states: str) -> set[str]:
        async with hub.client() as cluster:
            return {e.transactional_id for e in await list_transactions(cluster, states=states)}

    await transactions(hub)
    ending = await names("PrepareCommit", "PrepareAbort")

    async def missing() -> str | None:
        ending.intersection_update(await names("PrepareCommit", "PrepareAbort"))
        return f"the transaction of {min(ending)} has not ended" if ending else None

    await wait_until(missing, SETTLE_S)
    before = await names()
    await _advance_transactions(hub, await _setting(hub, "transactional.id.expiration.ms") + 1)
    return {"count": len(before - await names())}


async def offsets(hub: Hub) -> Fields:
    """Forget the offsets that no member subscribes to, as after offsets.retention.minutes.

    Returns their `count`.
    """

    async def committed() -> set[tuple[str, tuple[str, int]]]:
        async with hub.client() as cluster:
            groups = [e.group_id for e in await list_groups(cluster) if e.type in DESCRIBED_TYPES]
            return {(each, at) for each in groups for at in await committed_offsets(cluster, each)}

    await hub.wait_for_leaders()
    before, by_ms = await committed(), 60_000 * await _setting(hub, "offsets.retention.minutes")
    clock.count_step(hub)
    hub.clock = replace(hub.clock, groups_ms=hub.clock.groups_ms + by_ms + 1)
    await clock.expire_state(hub)
    return {"count": len(before - await committed())}


async def rebalance(hub: Hub, group: Group) -> Fields:
    """End a group's rebalance as after its timeout, without the members that it waits for.

    Returns the `count` of timeouts, which is 0 unless the group is rebalancing.
    """
    await hub.wait_for_leaders()
    async with hub.client() as cluster:
        await find_group(cluster, group)
    return _total(await ask_all(await hub.running(), Calls.expire_rebalance, group=group))


async def locks(hub: Hub, group: Group) -> Fields:
    """Release the records that a share group has locked, as after share.record.lock.duration.ms.

    Those at the delivery limit are archived. Returns the `count` of offsets, which is 0 for a group
    of another type.
    """
    async with hub.client() as cluster:
        await find_group(cluster, group)
    return _total(await ask_all(await hub.running(), Calls.expire_locks, group=group))


async def connections(hub: Hub) -> Fields:
    """Close the idle connections, as after connections.max.idle.ms.

    One on which a member sends heartbeats is never idle for so long. Returns the `count`.
    """
    return _total(await ask_all(await hub.running(), Calls.close_idle_connections))


async def fetch_sessions(hub: Hub) -> Fields:
    """Evict the fetch sessions of consumers, as a full cache does after two minutes.

    Returns their `count`.
    """
    return _total(await ask_all(await hub.running(), Calls.evict_fetch_sessions))


async def extend_sessions(
    hub: Hub,
    seconds: Annotated[float, About("by how many seconds", maximum=WAIT_MAX_S, is_duration=True)],
) -> Fields:
    """Postpone the end of each member's session, as while its group has no coordinator.

    Returns the `count` of sessions. The next heartbeat restarts a session as usual.
    """
    by_ms = round(seconds * 1000)
    return _total(await ask_all(await hub.running(), Calls.extend_sessions, by_ms=by_ms))


def _total(by_node: dict[int, int]) -> Fields:
    return {"count": sum(by_node.values())}


async def _advance_transactions(hub: Hub, by_ms: int) -> None:
    clock.count_step(hub)
    hub.clock = replace(hub.clock, transactions_ms=hub.clock.transactions_ms + by_ms)
    await clock.expire_state(hub)


async def _setting(hub: Hub, key: str) -> int:
    """Return the highest value of an integer broker config among the running nodes."""
    nodes = [Resource(ResourceType.BROKER, str(each.id)) for each in await hub.running()]
    async with hub.client() as cluster:
        found = [(await describe_configs(cluster, [each]))[each] for each in nodes]
    return max(int(each.value or 0) for of_node in found for each in of_node if each.name == key)
