"""Describes the nodes, the quorum and the open transactions."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import asdict
from typing import Final

from kbroker.client.admin.cluster_state import (
    api_versions,
    describe_cluster,
    describe_quorum,
    features,
)
from kbroker.client.admin.liveness import ask_controller, unreachable_brokers
from kbroker.client.admin.topics import is_internal
from kbroker.client.admin.transactions import ONGOING, describe_transaction, list_transactions
from kbroker.client.cluster import Topic
from kbroker.client.errors import ClientError
from kbroker.common.inputs import address_text
from kbroker.common.releases.release import NEWEST
from kbroker.controller.features import METADATA_VERSION
from kbroker.harness.control.messages import Fields
from kbroker.wire.messages.describe_quorum import DescribeQuorumResponsePartitionData

from .context import Context, Page, paged
from .topics import health

PARTITIONS_MAX: Final = 50  # that one row of unhealthy partitions names
_OPEN_STATES: Final = (ONGOING, "PrepareCommit", "PrepareAbort", "PrepareEpochFence")


async def overview(context: Context, page: Page = 1) -> Fields:
    """Describe the brokers, the quorum and the health of all partitions.

    `page` is that of the unhealthy partitions.
    """
    cluster = context.cluster
    # This comes first, because a broker that reaches the controller has current metadata too.
    quorum = await _quorum_state(context)
    metadata = await cluster.refresh(None)
    topics = list(cluster.topics.values())
    partitions = [each for topic in topics for each in topic.partitions]
    leaders = Counter(each.leader for each in partitions)
    replicas = Counter(node for each in partitions for node in each.replicas)
    brokers = [(b.node_id, b.host, b.port, b.rack, False) for b in metadata.brokers]
    with context.optional("fenced brokers"):
        described = (await describe_cluster(cluster)).brokers
        brokers = [(b.broker_id, b.host, b.port, b.rack, b.is_fenced) for b in described]
    states = dict.fromkeys(await unreachable_brokers(cluster), "unreachable")
    rows, pager = paged(unhealthy(topics), page)
    return {
        "cluster_id": metadata.cluster_id,
        "release": await _release(context),
        "topics": len(topics),
        **health(partitions),
        "unhealthy": {"rows": rows, **pager},
        "nodes": [
            {
                "id": node,
                "address": address_text(host, port) if host else "",
                "rack": rack,
                "state": "fenced" if is_fenced else states.get(node, "running"),
                "leaders": leaders[node],
                "replicas": replicas[node],
            }
            for node, host, port, rack, is_fenced in brokers
        ],
        **quorum,
    }


async def liveness(context: Context) -> Fields:
    """Find out whether the quorum is lost, and whether leaders and ISRs may be old."""
    is_lost = (await _quorum_state(context))["is_quorum_lost"]
    is_old = is_lost or bool(await unreachable_brokers(context.cluster))
    return {"is_quorum_lost": is_lost, "is_old": is_old}


async def _quorum_state(context: Context) -> Fields:
    """Describe the quorum. If it is lost, nothing fences dead brokers or moves their partitions."""
    cluster = context.cluster
    try:
        quorum = await ask_controller(cluster, lambda: describe_quorum(cluster))
    except ClientError as error:
        context.warnings.append(f"Cannot show the quorum. {error}")
        return {"quorum": None, "is_quorum_lost": False}
    if quorum is None:
        await cluster.refresh([])  # raises if it is the brokers that do not respond
        return {"quorum": None, "is_quorum_lost": True}
    return {"quorum": _quorum_fields(quorum), "is_quorum_lost": False}


async def transactions(context: Context, page: Page = 1) -> Fields:
    """Describe the transactions that have begun and are not complete."""
    listed, pager = paged(await list_transactions(context.cluster, states=_OPEN_STATES), page)
    found = [await describe_transaction(context.cluster, t.transactional_id) for t in listed]
    return {"rows": [asdict(each) for each in found], **pager}


def unhealthy(topics: Iterable[Topic]) -> list[Fields]:
    """List offline and then under-replicated partitions, by topic and by the nodes not in sync."""
    found: dict[tuple[str, bool, str, tuple[int, ...]], list[int]] = {}
    for topic in topics:
        for each in topic.partitions:
            missing = tuple(sorted({*each.replicas} - {*each.isr}))
            if each.leader < 0 or missing:
                state = "offline" if each.leader < 0 else "under-replicated"
                key = state, is_internal(topic), topic.name, missing
                found.setdefault(key, []).append(each.index)
    return [
        {
            "topic": name,
            "state": state,
            "out_of_sync": list(missing),
            "partitions": indexes[:PARTITIONS_MAX],
            "count": len(indexes),
        }
        for (state, _, name, missing), indexes in sorted(found.items())
    ]


async def _release(context: Context) -> str | None:
    """Return the release of Kafka that brought a broker's highest metadata.version, if known."""
    levels = {}
    with context.optional("the release"):
        levels = {f.name: f.max_level for f in features(await api_versions(context.cluster))}
    name = NEWEST.metadata_level_names.get(levels.get(METADATA_VERSION, 0))
    return name and name.partition("-")[0]


def _quorum_fields(quorum: DescribeQuorumResponsePartitionData) -> Fields:
    members = [
        {
            "id": each.replica_id,
            "role": "leader" if each.replica_id == quorum.leader_id else role,
            "end": each.log_end_offset if each.log_end_offset >= 0 else None,
            "fetched_ms": each.last_fetch_timestamp,
        }
        for role, replicas in (("follower", quorum.current_voters), ("observer", quorum.observers))
        for each in replicas
    ]
    return {"epoch": quorum.leader_epoch, "committed": quorum.high_watermark, "members": members}
