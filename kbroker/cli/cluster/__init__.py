"""`kbroker cluster`: brokers, quorum, served APIs, reassignments and elections.

The feature levels are in `features`.
"""

from typing import TYPE_CHECKING

from kbroker.cli.shared.options.arguments import add_action, add_actions, at_least, parse_partitions
from kbroker.cli.shared.remote import add_bootstrap, partitions_of, with_cluster
from kbroker.cli.shared.streams.output import (
    FAINT,
    GOOD,
    WARNING,
    Column,
    add_json,
    print_heading,
    print_json,
    print_table,
)
from kbroker.client.admin import cluster_state
from kbroker.client.admin.cluster_state import ElectionType
from kbroker.common.inputs import UserError
from kbroker.common.text import count_text
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode

from . import features, start, status
from .status import controllers_now_ms, replica_row

if TYPE_CHECKING:
    import argparse
    from collections.abc import Sequence

    from kbroker.cli.shared.options.arguments import PartitionsArgument
    from kbroker.cli.shared.streams.output import Json
    from kbroker.client.cluster import Cluster, TopicPartition

_START_EPILOG = """\
Node 1 listens for clients on port 9092, node 2 on 9102, and so on. A topic has as many replicas as
there are nodes, but at most three; `--set default.replication.factor=1` changes that. When every
node serves clients, and knows the other nodes and the leaders of each --topic, the command prints
`ready: HOST:PORT,HOST:PORT,...`. From then on, it reports on standard error when a node ends, is
fenced, returns or becomes the controller.

Each node is a process of its own. With `--data ./cluster`, the directory `./cluster/node2` has the
files of node 2: `server.properties`, `log`, `data`, and `pid` while the node runs. So you can try
what a cluster does without a node:

  kbroker cluster start --nodes 3 --data ./cluster --topic orders:6 --detach
  kill -9 $(cat cluster/node2/pid)    # or -STOP, and -CONT later
  kbroker serve --config cluster/node2/server.properties

SIGTERM or Ctrl-C stops all nodes. If one takes over 15 seconds, it is killed, and the exit status
is 1. The next start with the same --data continues the same cluster. It writes `server.properties`
again, so --set, --rack and the listeners may differ, but the nodes and their ids cannot change.

Node ids, listeners and ports
-----------------------------

To stand in for a compose file, give the ids and ports that its tests expect:

  kbroker cluster start --node-ids 0,1,2 --config tls-and-sasl.properties \\
      --listener PLAINTEXT://localhost:9092,9095,9098 \\
      --listener SSL://localhost:9093,9096,9099 \\
      --listener SASL_SSL://localhost:9094,9097,9100

The ids also name the directories, such as `node0`. Without --nodes, the list of ids or ports gives
the number of nodes. A listener with an empty host listens on every interface. If you give
--advertise for one listener, the others advertise their own address, or 127.0.0.1 if they listen on
every interface.

A listener that is not named after its protocol needs a pair in the map of protocols, as in
`--set listener.security.protocol.map=INTERNAL:PLAINTEXT,OUTSIDE:SSL`. The controllers' listener,
`CONTROLLER`, is on 127.0.0.1, and is PLAINTEXT unless the map says otherwise. --secure makes every
listener `SASL_SSL`.

The ready line and the default of `inter.broker.listener.name` use the first PLAINTEXT listener,
preferably one without --advertise. If no listener is PLAINTEXT, they use the first one. Unless you
give --secure, the command then cannot log in: it refuses --topic, and may print the ready line a
moment before the nodes know each other.

For nodes with different roles or settings, start them one by one, as `kbroker format --help` shows.
"""
_STATUS_EPILOG = """\
The report counts all partitions. It lists 16 of them, those in the worst state first, and 16 of
those that are being moved. The state of a partition is the worst that applies: `unavailable` (it
has no leader), `under-min-isr` (acks=all is refused), `under-replicated`, `moving` or `in-sync`.
The counts at the top overlap, as Apache Kafka's do.

RECORDS BEHIND, or `lag` in the JSON, is how many records a replica lacks. It is `?` or null if the
replica's broker does not respond. ELR lists the replicas outside the ISR that have every
acknowledged record (KIP-966).

`controller` is the active controller, and null while there is none. The state of a controller is
`active`, `standby`, or `away` if the active one has not heard from it for three seconds. LAST SEEN
is `not in this epoch` if it left before the last election, unless --watch saw it earlier.

A broker is `unreachable` if it is not fenced and does not respond to this command within three
seconds. In that case, or without a quorum, the report is `stale`: leaders, ISRs and their counts
are the last known ones. Other commands name a lost quorum when they give up, but `topics create`
may report only `REQUEST_TIMED_OUT`.

JSON:
  {"cluster_id", "stale", "controller", "controller_epoch", "topics", "partitions",
   "under_replicated", "under_min_isr", "unavailable", "moving",
   "brokers": [{"id", "host", "port", "rack", "fenced", "unreachable", "controller",
                "leaders", "replicas", "in_sync"}],
   "controllers": [{"id", "state", "log_end_offset", "lag", "seen_ms_ago"}],
   "shown_partitions": [{"topic", "partition", "state", "leader", "isr", "elr",
                         "replicas": [{"broker", "end_offset", "lag"}]}],
   "shown_reassignments": [{"topic", "partition", "replicas", "adding", "removing",
                            "copied_bytes", "total_bytes"}]}
"""
_QUORUM_EPILOG = """\
JSON:
  {"leader", "leader_epoch", "high_watermark",
   "replicas": [{"id", "status", "directory_id", "log_end_offset", "lag",
                 "fetched_ms_ago", "caught_up_ms_ago"}]}
"""
_API_VERSIONS_EPILOG = """\
JSON:
  [{"key", "name", "min_version", "max_version"}]
"""
_REASSIGNMENTS_EPILOG = """\
JSON:
  [{"topic", "partition", "replicas", "adding", "removing"}]
"""
_ELECT_LEADERS_EPILOG = """\
In the JSON, `result` is `elected` or the name of an error.

JSON:
  [{"topic", "partition", "result", "message"}]

example:
  kbroker cluster elect-leaders orders:0 --type preferred
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)
    start.add_arguments(
        add_action(
            actions,
            "start",
            "run a cluster on this machine until it is stopped",
            epilog=_START_EPILOG,
        )
    )
    status.add_arguments(
        add_action(
            actions,
            "status",
            "show the state of the brokers, controllers and partitions",
            epilog=_STATUS_EPILOG,
        )
    )
    add_action(actions, "quorum", "show the quorum of controllers (KRaft)", epilog=_QUORUM_EPILOG)
    features.add_arguments(
        add_action(actions, "features", "show and change the levels of features")
    )
    versions = add_action(
        actions,
        "api-versions",
        "show the APIs that a broker supports, with their versions",
        epilog=_API_VERSIONS_EPILOG,
    )
    versions.add_argument(
        "--broker", type=at_least(0), metavar="ID", help="the broker to ask (default: any)"
    )
    reassignments = add_action(
        actions,
        "reassignments",
        "list the partitions that are being reassigned",
        epilog=_REASSIGNMENTS_EPILOG,
    )
    reassignments.add_argument(
        "topics", metavar="TOPIC[:PARTITIONS]", nargs="*", help="only these (default: all)"
    )
    elect = add_action(actions, "elect-leaders", "elect new leaders", epilog=_ELECT_LEADERS_EPILOG)
    elect.add_argument(
        "topics", metavar="TOPIC[:PARTITIONS]", nargs="*", help="the topics or partitions"
    )
    elect.add_argument(
        "--all",
        "--all-topic-partitions",
        action="store_true",
        dest="all",
        help="elect in all partitions",
    )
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
    unregister.add_argument("broker", type=at_least(0), metavar="ID", help="the id of the broker")
    unregister_controller = add_action(
        actions,
        "unregister-controller",
        "remove the registration of a controller that is gone for good",
    )
    unregister_controller.add_argument(
        "controller", type=at_least(0), metavar="ID", help="the id of the controller"
    )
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
