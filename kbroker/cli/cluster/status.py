"""`kbroker cluster status`: the brokers, the controllers, and whether all is well."""

from collections import Counter
from typing import TYPE_CHECKING, Final

import trio

from kbroker.cli.shared.remote import with_cluster
from kbroker.cli.shared.streams.output import BAD, FAINT, GOOD, WARNING, Column, print_json
from kbroker.cli.shared.times import now_ms
from kbroker.cli.shared.watching import (
    Report,
    Section,
    add_watch,
    check_watch,
    print_sections,
    watch,
)
from kbroker.client.admin import cluster_state
from kbroker.client.admin.liveness import ask_controller, unreachable_brokers
from kbroker.client.errors import ClientError
from kbroker.common.text import count_text
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.uuids import uuid_text

from .replication import look_at_replicas

if TYPE_CHECKING:
    import argparse

    from kbroker.cli.shared.streams.output import Json
    from kbroker.client.admin.cluster_state import ClusterDescription, Reassignment
    from kbroker.client.cluster import Cluster
    from kbroker.wire.messages.describe_quorum import (
        DescribeQuorumResponsePartitionData,
        ReplicaState,
    )

    Row = dict[str, Json]

# A standby controller fetches from the active one at least twice a second.
AWAY_MS: Final = 3000
NO_QUORUM: Final = "none is active; a quorum takes a majority of them"
STYLES: Final = {
    "serving": GOOD,
    "fenced": BAD,
    "unreachable": BAD,
    "active": GOOD,
    "standby": FAINT,
    "observer": FAINT,
    "away": BAD,
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_watch(parser)


def run(arguments: argparse.Namespace) -> None:
    check_watch(arguments.watch)

    async def show(cluster: Cluster) -> None:
        if arguments.watch is not None:
            seen_at: dict[int, float] = {}
            await watch(lambda: look(cluster, seen_at), arguments.watch, as_json=arguments.json)
            return
        report = await look(cluster)
        if arguments.json:
            print_json(report.shape)
        else:
            print_sections(report.sections)

    with_cluster(arguments, show)


def controllers_now_ms(quorum: DescribeQuorumResponsePartitionData) -> int:
    """Return the time on the active controller's clock, which may differ from ours.

    The controller reports it as its own last fetch time.
    """
    for voter in quorum.current_voters:
        if voter.replica_id == quorum.leader_id and voter.last_fetch_timestamp > 0:
            return voter.last_fetch_timestamp
    return now_ms()


def replica_row(replica: ReplicaState, status: str, leader: int, end: int, now: int) -> Row:
    """Build a quorum replica's row. `end` is the largest log end offset; `now` is in ms."""
    directory = replica.replica_directory_id
    fetched, caught_up = replica.last_fetch_timestamp, replica.last_caught_up_timestamp
    return {
        "id": replica.replica_id,
        "status": "leader" if replica.replica_id == leader else status,
        "directory_id": None if directory == ZERO_UUID else uuid_text(directory),
        "log_end_offset": replica.log_end_offset,
        "lag": max(end - replica.log_end_offset, 0),
        "fetched_ms_ago": max(now - fetched, 0) if fetched > 0 else None,
        "caught_up_ms_ago": max(now - caught_up, 0) if caught_up > 0 else None,
    }


async def look(cluster: Cluster, seen_at: dict[int, float] | None = None) -> Report:
    """Describe the cluster. Raises ClientError if no broker responds.

    `seen_at` keeps between calls when each controller was last seen, by Trio's clock.
    """
    # This comes first, because a broker that reaches the controller has current metadata too.
    quorum, reassignments, failure = await _ask_controller(cluster)
    lacks_quorum = quorum is None and failure is None
    controllers = [] if quorum is None else _controllers(quorum, {} if seen_at is None else seen_at)
    described = await cluster_state.describe_cluster(cluster)
    await cluster.refresh(None)
    leader = None if quorum is None else quorum.leader_id
    replication = await look_at_replicas(cluster, reassignments)
    unreachable = await unreachable_brokers(cluster)
    brokers = _brokers(cluster, described, leader, unreachable)
    is_stale = lacks_quorum or bool(unreachable)
    shape: Row = {
        "cluster_id": described.cluster_id,
        "stale": is_stale,
        "controller": leader,
        "controller_epoch": None if quorum is None else quorum.leader_epoch,
        "topics": len(cluster.topics),
        "partitions": replication.partitions,
        "under_replicated": replication.under_replicated,
        "under_min_isr": replication.under_min_isr,
        "unavailable": replication.unavailable,
        "moving": replication.moving,
        "brokers": brokers,
        "controllers": controllers,
        "shown_partitions": [each.shape() for each in replication.shown],
        "shown_reassignments": [each.shape() for each in replication.shown_moves],
    }
    contents = (
        f"{count_text(len(cluster.topics), 'topic')}, "
        f"{count_text(replication.partitions, 'partition')}"
    )
    troubles = (
        f"{replication.under_replicated} under-replicated, "
        f"{replication.under_min_isr} under min ISR, {replication.unavailable} unavailable"
    )
    partitions = replication.sections()
    if is_stale:
        why = "there is no quorum" if lacks_quorum else "an unreachable broker is not fenced"
        troubles = f"leaders and ISRs are stale: {why}"
        partitions = [each._replace(title=f"{each.title} (stale)") for each in partitions]
    states = Counter({"serving": 0, "fenced": 0})
    states.update(map(_broker_state, brokers))
    return Report(
        [
            Section(f"Cluster {described.cluster_id}: {contents} ({troubles})", (), ()),
            Section(
                "Brokers: " + ", ".join(f"{count} {state}" for state, count in states.items()),
                [
                    Column("NODE", "id"),
                    Column("HOST", "host"),
                    Column("PORT", "port"),
                    Column("RACK", "rack"),
                    Column("STATE", "state", _style),
                    Column("LEADERS", "leaders"),
                    Column("REPLICAS", "replicas"),
                    Column("IN SYNC", "in_sync"),
                ],
                [{**row, "state": _broker_state(row)} for row in brokers],
            ),
            Section(
                f"Controllers: {failure or NO_QUORUM}"
                if quorum is None
                else f"Controllers: node {quorum.leader_id} is active, in epoch "
                f"{quorum.leader_epoch}",
                [
                    Column("NODE", "id"),
                    Column("STATE", "state", _style),
                    Column("LOG END", "log_end_offset"),
                    Column("LAG", "lag", lambda lag: WARNING if lag else GOOD),
                    Column("LAST SEEN", "seen"),
                ],
                [{**row, "seen": _ago(row["seen_ms_ago"])} for row in controllers],
            ),
            *partitions,
        ],
        shape,
    )


async def _ask_controller(
    cluster: Cluster,
) -> tuple[DescribeQuorumResponsePartitionData | None, list[Reassignment], ClientError | None]:
    """Return the quorum and the reassignments, if a controller is active, or else any error."""

    async def ask() -> tuple[DescribeQuorumResponsePartitionData, list[Reassignment], None]:
        quorum = await cluster_state.describe_quorum(cluster)
        return quorum, await cluster_state.list_reassignments(cluster), None

    try:
        return await ask_controller(cluster, ask) or (None, [], None)
    except ClientError as error:
        return None, [], error


def _broker_state(row: Row) -> str:
    if row["fenced"]:
        return "fenced"
    return "unreachable" if row["unreachable"] else "serving"


def _brokers(
    cluster: Cluster, described: ClusterDescription, leader: int | None, unreachable: list[int]
) -> list[Row]:
    leaders: Counter[int] = Counter()
    replicas: Counter[int] = Counter()
    in_sync: Counter[int] = Counter()
    for topic in cluster.topics.values():
        for partition in topic.partitions:
            leaders[partition.leader] += 1
            replicas.update(partition.replicas)
            in_sync.update(partition.isr)
    return [
        {
            "id": broker.broker_id,
            "host": broker.host or None,
            "port": broker.port if broker.host else None,
            "rack": broker.rack,
            "fenced": broker.is_fenced,
            "unreachable": broker.broker_id in unreachable,
            "controller": broker.broker_id == leader,
            "leaders": leaders[broker.broker_id],
            "replicas": replicas[broker.broker_id],
            "in_sync": in_sync[broker.broker_id],
        }
        for broker in described.brokers
    ]


def _controllers(
    quorum: DescribeQuorumResponsePartitionData, seen_at: dict[int, float]
) -> list[Row]:
    """Return a row for each voter, and update `seen_at`."""
    end = max((voter.log_end_offset for voter in quorum.current_voters), default=0)
    now = controllers_now_ms(quorum)
    rows = []
    for voter in sorted(quorum.current_voters, key=lambda voter: voter.replica_id):
        row = replica_row(voter, "standby", quorum.leader_id, end, now)
        seen = row["fetched_ms_ago"]
        state = row["status"]
        if state == "leader":
            state, seen = "active", 0
        elif not isinstance(seen, int) or seen > AWAY_MS:
            state = "away"
        if isinstance(seen, int):
            seen_at[voter.replica_id] = trio.current_time() - seen / 1000
        elif voter.replica_id in seen_at:
            seen = round((trio.current_time() - seen_at[voter.replica_id]) * 1000)
        rows.append(
            {
                "id": row["id"],
                "state": state,
                # Unknown for a voter that left before the active controller was elected.
                "log_end_offset": None if voter.log_end_offset < 0 else voter.log_end_offset,
                "lag": None if voter.log_end_offset < 0 else row["lag"],
                "seen_ms_ago": seen,
            }
        )
    return rows


def _ago(milliseconds: Json) -> str:
    if not isinstance(milliseconds, int):
        return "not in this epoch"
    return f"{milliseconds / 1000:.1f} s ago" if milliseconds else "now"


def _style(state: Json) -> str:
    return STYLES[str(state)]
