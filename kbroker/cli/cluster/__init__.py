"""`kbroker cluster`: brokers, quorum, served APIs, reassignments and elections.

The feature levels are in `features`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.cli.shared.arguments import add_action, add_actions, at_least, parse_partitions
from kbroker.cli.shared.output import (
    FAINT,
    GOOD,
    WARNING,
    Column,
    add_json,
    count_text,
    print_heading,
    print_json,
    print_table,
)
from kbroker.cli.shared.remote import add_bootstrap, partitions_of, with_cluster
from kbroker.client import cluster_state
from kbroker.client.cluster_state import ElectionType
from kbroker.common.inputs import UserError
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode

from . import features, start, status
from .status import controllers_now_ms, replica_row

if TYPE_CHECKING:
    import argparse
    from collections.abc import Sequence

    from kbroker.cli.shared.arguments import PartitionsArgument
    from kbroker.cli.shared.output import Json
    from kbroker.client.cluster import Cluster, TopicPartition


def add_arguments(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)
    start.add_arguments(
        add_action(
            actions,
            "start",
            "run a cluster on this machine until it is stopped",
            "kbroker cluster start --nodes 3 --data ./cluster --topic orders:6",
        )
    )
    status.add_arguments(
        add_action(actions, "status", "show the brokers, the controllers, and how they are")
    )
    add_action(actions, "quorum", "show the quorum of controllers (KRaft)")
    features.add_arguments(
        add_action(actions, "features", "show and change the levels of features")
    )
    versions = add_action(
        actions, "api-versions", "show the APIs that a broker supports, with their versions"
    )
    versions.add_argument(
        "--broker", type=at_least(0), metavar="ID", help="the broker to ask (default: any)"
    )
    reassignments = add_action(
        actions, "reassignments", "list the partitions that are being reassigned"
    )
    reassignments.add_argument("topics", metavar="TOPIC[:PARTITIONS]", nargs="*")
    elect = add_action(
        actions,
        "elect-leaders",
        "elect new leaders",
        "kbroker cluster elect-leaders orders:0 --type preferred",
    )
    elect.add_argument("topics", metavar="TOPIC[:PARTITIONS]", nargs="*")
    elect.add_argument("--all", "--all-topic-partitions", action="store_true", dest="all")
    elect.add_argument(
        "--type",
        "--election-type",
        choices=[kind.name.lower() for kind in ElectionType],
        required=True,
        help="unclean also allows a replica that is not in sync; records that it lacks are lost",
    )
    unregister = add_action(
        actions, "unregister", "remove the registration of a broker that is gone for good"
    )
    unregister.add_argument("broker", type=at_least(0), metavar="ID")
    unregister_controller = add_action(
        actions,
        "unregister-controller",
        "remove the registration of a controller that is gone for good",
    )
    unregister_controller.add_argument("controller", type=at_least(0), metavar="ID")
    for name, action in actions.choices.items():
        if name not in ("features", "start"):
            add_bootstrap(action)
        if name not in ("features", "start", "unregister", "unregister-controller"):
            add_json(action)


def run(arguments: argparse.Namespace) -> int:
    match arguments.action:
        case "start":
            return start.run(arguments)
        case "status":
            status.run(arguments)
        case "quorum":
            with_cluster(arguments, lambda cluster: _quorum(cluster, arguments.json))
        case "features":
            features.run(arguments)
        case "api-versions":
            with_cluster(arguments, lambda cluster: _api_versions(cluster, arguments))
        case "reassignments":
            wanted = [parse_partitions(text, "TOPIC") for text in arguments.topics]
            with_cluster(arguments, lambda cluster: _reassignments(cluster, arguments, wanted))
        case "elect-leaders":
            if arguments.all == bool(arguments.topics):
                raise UserError("elect-leaders requires either partitions or --all, but not both.")
            wanted = [parse_partitions(text, "TOPIC") for text in arguments.topics]
            with_cluster(arguments, lambda cluster: _elect(cluster, arguments, wanted))
        case "unregister":
            with_cluster(arguments, lambda cluster: _unregister(cluster, arguments.broker))
        case "unregister-controller":
            with_cluster(
                arguments, lambda cluster: _unregister_controller(cluster, arguments.controller)
            )
    return 0


async def _quorum(cluster: Cluster, as_json: bool) -> None:
    quorum = await cluster_state.describe_quorum(cluster)
    end = max((v.log_end_offset for v in quorum.current_voters), default=0)
    now = controllers_now_ms(quorum)
    rows = [
        replica_row(replica, status, quorum.leader_id, end, now)
        for replicas, status in ((quorum.current_voters, "voter"), (quorum.observers, "observer"))
        for replica in sorted(replicas, key=lambda replica: replica.replica_id)
    ]
    if as_json:
        print_json(
            {
                "leader": quorum.leader_id,
                "leader_epoch": quorum.leader_epoch,
                "high_watermark": quorum.high_watermark,
                "replicas": rows,
            }
        )
        return
    print_heading(
        f"Leader {quorum.leader_id}, epoch {quorum.leader_epoch}, "
        f"high watermark {quorum.high_watermark}"
    )
    statuses = {"leader": GOOD, "observer": FAINT}
    columns = [
        Column("NODE", "id"),
        Column("STATUS", "status", lambda status: statuses.get(str(status), "")),
        Column("DIRECTORY", "directory_id"),
        Column("END", "log_end_offset"),
        Column("LAG", "lag", lambda lag: WARNING if lag else GOOD),
        Column("FETCHED MS AGO", "fetched_ms_ago"),
        Column("CAUGHT UP MS AGO", "caught_up_ms_ago"),
    ]
    print_table(columns, rows)


async def _api_versions(cluster: Cluster, arguments: argparse.Namespace) -> None:
    broker = arguments.broker
    if broker is not None:
        await cluster_state.check_serves(cluster, broker)
    response = await cluster_state.api_versions(cluster, broker)
    rows: list[dict[str, Json]] = [
        {
            "key": api.api_key,
            "name": API_TABLE[api.api_key].name if api.api_key in API_TABLE else None,
            "min_version": api.min_version,
            "max_version": api.max_version,
        }
        for api in sorted(response.api_keys, key=lambda api: api.api_key)
    ]
    if arguments.json:
        print_json(rows)
        return
    columns = [
        Column("KEY", "key"),
        Column("API", "name"),
        Column("MIN", "min_version"),
        Column("MAX", "max_version"),
    ]
    print_table(columns, rows)


async def _partitions(
    cluster: Cluster, wanted: Sequence[PartitionsArgument]
) -> list[TopicPartition] | None:
    return await partitions_of(cluster, wanted) if wanted else None


async def _reassignments(
    cluster: Cluster, arguments: argparse.Namespace, wanted: list[PartitionsArgument]
) -> None:
    found = await cluster_state.list_reassignments(cluster, await _partitions(cluster, wanted))
    rows: list[dict[str, Json]] = [
        {
            "topic": moving.topic,
            "partition": moving.partition,
            "replicas": moving.replicas,
            "adding": moving.adding,
            "removing": moving.removing,
        }
        for moving in found
    ]
    if arguments.json:
        print_json(rows)
    elif not rows:
        print("No partitions are being reassigned.")
    else:
        columns = [
            Column("TOPIC", "topic"),
            Column("PARTITION", "partition"),
            Column("REPLICAS", "replicas"),
            Column("ADDING", "adding", lambda _: GOOD),
            Column("REMOVING", "removing", lambda _: WARNING),
        ]
        print_table(columns, rows)


async def _elect(
    cluster: Cluster, arguments: argparse.Namespace, wanted: list[PartitionsArgument]
) -> None:
    kind = ElectionType[arguments.type.upper()]
    results = await cluster_state.elect_leaders(cluster, kind, await _partitions(cluster, wanted))
    fine = (ErrorCode.NONE, ErrorCode.ELECTION_NOT_NEEDED)
    rows: list[dict[str, Json]] = [
        {
            "topic": result.topic,
            "partition": result.partition,
            "result": "elected" if result.error is ErrorCode.NONE else result.error.name,
            "message": result.message,
        }
        for result in sorted(results, key=lambda result: (result.topic, result.partition))
    ]
    if arguments.json:
        print_json(rows)
    elif not rows:
        print("Every partition already has the leader it should have.")
    else:
        columns = [
            Column("TOPIC", "topic"),
            Column("PARTITION", "partition"),
            Column("RESULT", "result", lambda result: GOOD if result == "elected" else WARNING),
            Column("MESSAGE", "message"),
        ]
        print_table(columns, rows)
    failed = sum(result.error not in fine for result in results)
    if failed:
        raise UserError(f"No leader could be elected for {count_text(failed, 'partition')}.")


async def _unregister(cluster: Cluster, broker: int) -> None:
    await cluster_state.unregister_broker(cluster, broker)
    print(f"Broker {broker} is no longer registered.")


async def _unregister_controller(cluster: Cluster, controller: int) -> None:
    await cluster_state.unregister_controller(cluster, controller)
    print(f"Controller {controller} is no longer registered.")
