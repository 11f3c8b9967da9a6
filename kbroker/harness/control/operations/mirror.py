"""Replaces the cluster with a mirror of it, as a failover by DNS or a load balancer does.

The mirror has what MirrorMaker 2 copies with IdentityReplicationPolicy, once it has caught up.
"""

import random
import re
from bisect import bisect_left
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from kbroker.client.admin.acls import create_acls, list_acls
from kbroker.client.admin.configs import Change, Resource, alter_configs
from kbroker.client.admin.group_offsets import commit_offsets
from kbroker.client.admin.groups import SHARE_TYPE, committed_offsets, list_groups
from kbroker.client.admin.topics import create_topic
from kbroker.client.cluster import TRANSACTION_COORDINATOR, TopicPartition
from kbroker.client.errors import BrokerError
from kbroker.client.record_json.forms import GivenRecord
from kbroker.client.records.reading import ConsumedRecord
from kbroker.common.security.acl import Acl
from kbroker.controller.topic_names import TRANSACTION_STATE
from kbroker.harness.control.calls import Calls, Files
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.rules import REQUEST, Effect, FaultRule
from kbroker.harness.control.targets import Filter
from kbroker.wire.codes import ConfigOperation, ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.uuids import random_uuid, uuid_text

from .acls import acl_filter
from .records import read_topic
from .state import halted
from .topic_changes import own_configs
from .waits import for_topic
from .writing import write_records

_CLUSTER_ID: Final = re.compile(rb"(?m)^cluster\.id=.*$")
_MIRROR_ID: Final = "mirror-maker"
# While its records are copied, a topic must take whatever its source has.
_LENIENT: Final = {
    "cleanup.policy": "delete",
    "max.message.bytes": str(2**31 - 1),
    "message.timestamp.type": "CreateTime",
    "message.timestamp.before.max.ms": str(2**63 - 1),
    "message.timestamp.after.max.ms": str(2**63 - 1),
}


@dataclass(frozen=True, slots=True)
class _Topic:
    replicas: list[list[int]]
    configs: dict[str, str]
    records: list[ConsumedRecord]


@dataclass(slots=True)
class _Content:
    topics: dict[str, _Topic] = field(default_factory=dict)
    offsets: dict[str, dict[TopicPartition, int]] = field(default_factory=dict)  # by group
    acls: list[Acl] = field(default_factory=list)
    has_transactions: bool = False


async def fail_over(hub: Hub) -> None:
    """Replace the cluster by a mirror of it, at the same addresses but with another cluster id.

    It has the topics, their committed records at other offsets, the groups' translated offsets and
    the ACLs. It knows no members, producers or transactions.
    """
    if hub.empty is None:
        raise ControlError(
            "The data directory was in use before this start, and a failover would replace that "
            "data. Start with an empty directory."
        )
    await hub.check_all_running("A failover")
    rule = hub.rules.add(FaultRule(REQUEST, Filter(), Effect(disconnect="before")))
    try:
        await hub.publish()
        await hub.wait_for_leaders()
        content = await _read(hub)
        await _begin_anew(hub, hub.empty.files)
        await _write(hub, content)
    finally:
        rule.remove()
        await hub.publish()


async def _read(hub: Hub) -> _Content:
    found = _Content()
    async with hub.client() as cluster:
        for group in await list_groups(cluster):
            if group.type != SHARE_TYPE:
                found.offsets[group.group_id] = await committed_offsets(cluster, group.group_id)
        await cluster.refresh(None)
        found.has_transactions = TRANSACTION_STATE in cluster.topics
        for each in [each for each in cluster.topics.values() if not each.is_internal]:
            found.topics[each.name] = _Topic(
                [list(partition.replicas) for partition in each.partitions],
                await own_configs(cluster, each.name),
                await read_topic(hub, cluster, each.name),
            )
        try:
            found.acls.extend(await list_acls(cluster, acl_filter(None)))
        except BrokerError as error:
            if error.code is not ErrorCode.SECURITY_DISABLED:
                raise
    return found


async def _begin_anew(hub: Hub, formatted: dict[int, Files]) -> None:
    line = f"cluster.id={uuid_text(random_uuid(random.SystemRandom()))}".encode()
    if hub.checking is not None:
        await hub.checking.conclude()
    async with halted(hub, Calls.kill):
        if hub.checking is not None:
            await hub.checking.start_afresh()
        hub.resets += 1
        for node in hub.select(None):
            files = {
                path: content and _CLUSTER_ID.sub(line, content)
                for path, content in formatted[node.id].items()
            }
            await node.ask(Calls.write_files, files=files)
        await hub.publish()


async def _write(hub: Hub, content: _Content) -> None:
    async with hub.changing_metadata() as cluster:
        for name, each in content.topics.items():
            configs = each.configs | _LENIENT
            await create_topic(cluster, name, None, None, configs, assignment=each.replicas)
        if content.acls:
            await create_acls(cluster, content.acls)
    sources: dict[TopicPartition, list[int]] = {}  # the former offsets of each partition's records
    for name, each in content.topics.items():
        await for_topic(hub, name, len(each.replicas))
        sources |= {(name, index): [] for index in range(len(each.replicas))}
        for record in each.records:
            sources[name, record.partition].append(record.offset)
        async with hub.changing_metadata() as cluster:
            await write_records(cluster, name, list(map(_copy_of, each.records)))
            changes = [
                Change(ConfigOperation.SET, key, each.configs[key])
                if key in each.configs
                else Change(ConfigOperation.DELETE, key, None)
                for key in _LENIENT
            ]
            topic = Resource(ResourceType.TOPIC, name)
            await alter_configs(cluster, topic, changes, validate_only=False)
    async with hub.client() as cluster:
        if content.has_transactions:
            # Until a lookup has created the coordinators' topic, a write in a transaction gets a
            # retriable error, so a producer of the former cluster would never learn of its fate.
            await cluster.retry(partial(cluster.coordinator, _MIRROR_ID, TRANSACTION_COORDINATOR))
        for group, old in content.offsets.items():
            if new := {at: bisect_left(sources[at], old[at]) for at in old if at in sources}:
                await cluster.retry(partial(commit_offsets, cluster, group, new))


def _copy_of(record: ConsumedRecord) -> GivenRecord:
    headers = list(record.headers)
    return GivenRecord(record.key, record.value, headers, record.timestamp_ms, record.partition)
