"""Creates, drains and deletes the temporary topic over which a backlog is spread."""

import shlex
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.client.admin.configs import Change, Resource, alter_configs, describe_configs
from kbroker.client.admin.group_offsets import commit_offsets, delete_group
from kbroker.client.admin.groups import committed_offsets, describe_group, find_groups
from kbroker.client.admin.topics import create_topic, delete_topic
from kbroker.client.errors import ClientError
from kbroker.client.records.reading import BEGINNING, END, Isolation, Reader, offsets_for
from kbroker.storage.record.record import RECORD_BYTES_MAX
from kbroker.wire.codes import ConfigOperation, ConfigSource, ResourceType

from .plan import check_without_members, positions_group, stored_options

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kbroker.client.admin.configs import Config
    from kbroker.client.cluster import Cluster, TopicPartition

    from .plan import SpreadPlan

MAX_MESSAGE_BYTES: Final = "max.message.bytes"
MIN_ISR: Final = "min.insync.replicas"
_ANY_TIME_MS: Final = str(2**63 - 1)
# With these values a topic refuses, changes and deletes no record. The source's own limits would
# not do: its records have aged since it accepted them, and the limits may have been lowered.
LOSSLESS: Final = {
    "cleanup.policy": "delete",
    "compression.type": "producer",
    "internal.segment.bytes": str(2**30),  # described only if set; it overrides segment.bytes
    "max.decompressed.message.bytes": str(RECORD_BYTES_MAX),
    MAX_MESSAGE_BYTES: str(2**30),
    "message.timestamp.after.max.ms": _ANY_TIME_MS,
    "message.timestamp.before.max.ms": _ANY_TIME_MS,
    "message.timestamp.difference.max.ms": _ANY_TIME_MS,
    "message.timestamp.type": "CreateTime",
    "retention.bytes": "-1",
    "retention.ms": "-1",
    "segment.bytes": str(2**30),
}
CONFIG_POLL_S: Final = 0.1
CONFIG_PATIENCE_S: Final = 30.0
DRAIN_POLL_S: Final = 1.0


class Drain(NamedTuple):
    """How many offsets of the target the group has not processed."""

    lag: int
    is_drained: bool


async def create_target(cluster: Cluster, source: str, target: str, partitions: int) -> None:
    """Create a lossless target, replicated like the source. Raises ClientError if refused."""
    described = await _configs(cluster, source)
    # Releases of Kafka differ in the keys that they know.
    configs = {name: value for name, value in LOSSLESS.items() if name in described}
    min_isr = described.get(MIN_ISR)
    if min_isr and min_isr.value and min_isr.source is ConfigSource.DYNAMIC_TOPIC_CONFIG:
        configs[MIN_ISR] = min_isr.value
    replicas = len((await cluster.topic(source)).partitions[0].replicas)
    await create_topic(cluster, target, partitions, replicas, configs)
    # Apache Kafka responds before its brokers know the topic.
    with trio.move_on_after(CONFIG_PATIENCE_S):
        while not await cluster.has_topic(target):  # noqa: ASYNC110
            await trio.sleep(CONFIG_POLL_S)


async def adjust_target(cluster: Cluster, target: str, warn: Callable[[str], None]) -> int:
    """Make an existing target lossless, and return its max.message.bytes.

    Raises ClientError if the change is refused, or does not reach the leaders in time.
    """
    described = await _configs(cluster, target)
    if changes := _needed_changes(described):
        resource = Resource(ResourceType.TOPIC, target)
        await alter_configs(cluster, resource, changes, validate_only=False)
        listed = ", ".join(f"{change.name}={change.value}" for change in changes)
        warn(f"Set {listed} on {target!r}, so that it keeps every record unchanged.")
        deadline = trio.current_time() + CONFIG_PATIENCE_S
        for leader in sorted({each.leader for each in (await cluster.topic(target)).partitions}):
            while _needed_changes(described := await _configs(cluster, target, leader)):
                if trio.current_time() >= deadline:
                    raise ClientError(f"Broker {leader} has not applied the change of {target!r}.")
                await trio.sleep(CONFIG_POLL_S)
    limit = described.get(MAX_MESSAGE_BYTES)
    if limit is None or limit.value is None:
        raise ClientError(f"The broker does not say what {MAX_MESSAGE_BYTES} of {target!r} is.")
    return int(limit.value)


async def _configs(cluster: Cluster, topic: str, node_id: int | None = None) -> dict[str, Config]:
    resource = Resource(ResourceType.TOPIC, topic)
    described = await describe_configs(cluster, [resource], node_id=node_id)
    return {each.name: each for each in described[resource]}


def _needed_changes(described: Mapping[str, Config]) -> list[Change]:
    return [
        Change(ConfigOperation.SET, name, LOSSLESS[name])
        for name, config in described.items()
        if name in LOSSLESS
        and config.value != LOSSLESS[name]
        # A size limit chosen for the target stays: batches are split to fit it.
        and (name, config.source) != (MAX_MESSAGE_BYTES, ConfigSource.DYNAMIC_TOPIC_CONFIG)
    ]


async def missing_start_offsets(
    cluster: Cluster, target: str, group_id: str
) -> dict[TopicPartition, int]:
    """Return the start of each partition of the target in which the group has no offset.

    Without them, a consumer with default settings would start at the end and skip the backlog.
    """
    partitions = [(target, each.index) for each in cluster.topics[target].partitions]
    committed = await committed_offsets(cluster, group_id, is_stable=True)
    missing = [where for where in partitions if where not in committed]
    return await offsets_for(cluster, dict.fromkeys(missing, BEGINNING))


async def check_new_reader(cluster: Cluster, plan: SpreadPlan, group_id: str) -> None:
    """Raise ClientError if a group that no run has named has begun to read the target.

    It had no start offsets there, and a commit does not show whether records were read or skipped.
    """
    if plan.from_beginning or await _is_empty(cluster, plan.target):
        return
    committed = await committed_offsets(cluster, group_id, is_stable=True)
    has_moved = any(at for (topic, _), at in committed.items() if topic == plan.target)
    if has_moved or await _is_assigned(cluster, plan.target, group_id):
        raise ClientError(
            f"Topic {plan.target!r} was filled without --group, so consumers of {group_id!r} may "
            "have started at its end and skipped the backlog. If they started at its beginning, "
            "add --from-beginning. Otherwise stop them, and first run: kbroker groups "
            f"reset-offsets {shlex.quote(group_id)} --topic {plan.target} --to-earliest --execute"
        )


async def go_back(
    cluster: Cluster,
    plan: SpreadPlan,
    group_id: str,
    *,
    deletes: bool,
    report: Callable[[int], None],
) -> None:
    """Wait for the group to drain the target, then skip the spread records in the source.

    If `deletes`, also delete the target and the stored positions. `report` is called with the lag
    once a second. Raises ClientError if nothing was spread or a step fails.
    """
    positions_id = await positions_group(cluster, plan)
    positions = await committed_offsets(cluster, positions_id, is_stable=True)
    if not positions:
        raise ClientError(f"Nothing was spread from {plan.source!r} over {plan.target!r}.")
    stored = await stored_options(cluster, positions_id)
    if stored is None or stored.group_id is None:
        await check_new_reader(cluster, plan, group_id)
        if not (plan.from_beginning or await _is_empty(cluster, plan.target)):
            by_key = " --by-key" if stored and stored.key_partitions else ""
            raise ClientError(
                f"Topic {plan.target!r} was filled without --group, so consumers of {group_id!r} "
                "may start at its end and skip the backlog. Before they start, run: kbroker "
                f"spread {plan.source} {plan.target} --group {shlex.quote(group_id)}{by_key}"
            )
    elif stored.group_id != group_id:
        raise ClientError(
            f"Topic {plan.target!r} holds the backlog of group {stored.group_id!r}, not of "
            f"{group_id!r}."
        )
    while True:
        drain = await _drain(cluster, plan.target, group_id)
        report(drain.lag)
        if drain.is_drained:
            break
        await trio.sleep(DRAIN_POLL_S)
    committed = await committed_offsets(cluster, group_id, is_stable=True)
    behind = {where: at for where, at in positions.items() if committed.get(where, -1) < at}
    if behind:
        await check_without_members(cluster, group_id)
        await cluster.retry(lambda: commit_offsets(cluster, group_id, behind))
    if deletes:
        if await _is_assigned(cluster, plan.target, group_id):
            raise ClientError(
                f"Consumers of group {group_id!r} still read {plan.target!r}. Stop them before it "
                "is deleted."
            )
        await delete_topic(cluster, plan.target)
        await cluster.retry(lambda: delete_group(cluster, positions_id))


async def _is_assigned(cluster: Cluster, topic: str, group_id: str) -> bool:
    """Return True if a member of the group is assigned a partition of the topic."""
    for listing in (await find_groups(cluster, [group_id])).values():
        members = (await describe_group(cluster, listing)).members
        return any(where[0] == topic for member in members for where in member.partitions)
    return False


async def _is_empty(cluster: Cluster, topic: str) -> bool:
    partitions = [(topic, each.index) for each in cluster.topics[topic].partitions]
    return not any((await offsets_for(cluster, dict.fromkeys(partitions, END))).values())


async def _drain(cluster: Cluster, topic: str, group_id: str) -> Drain:
    partitions = [(topic, each.index) for each in cluster.topics[topic].partitions]
    first = await offsets_for(cluster, dict.fromkeys(partitions, BEGINNING))
    # Not the last stable offsets: the records of a transaction that is still open are unread too.
    ends = await offsets_for(cluster, dict.fromkeys(partitions, END), Isolation.READ_UNCOMMITTED)
    committed = await committed_offsets(cluster, group_id, is_stable=True)
    left = {
        where: max(first[where], committed.get(where, 0))
        for where in partitions
        if max(first[where], committed.get(where, 0)) < ends[where]
    }
    lag = sum(ends[where] - at for where, at in left.items())
    return Drain(lag, is_drained=not await _has_records(cluster, left, ends))


async def _has_records(
    cluster: Cluster, positions: Mapping[TopicPartition, int], ends: Mapping[TopicPartition, int]
) -> bool:
    """Return True if records remain, ignoring markers, which consumers rarely commit past."""
    reader = Reader(cluster, positions, Isolation.READ_COMMITTED)
    while reader.positions:
        before = dict(reader.positions)
        if next(await reader.read_batches(0), None) is not None:
            return True
        if reader.positions == before:
            return True  # a fetch that brought nothing does not prove that nothing is left
        for where in [where for where, at in reader.positions.items() if at >= ends[where]]:
            del reader.positions[where]
    return False
