"""`kbroker groups`: list and delete groups and their offsets.

`describe` and `reset-offsets` are in modules of their own.
"""

from functools import partial
from typing import TYPE_CHECKING

from kbroker.cli.shared.options.arguments import add_action, add_actions, parse_partitions
from kbroker.cli.shared.remote import add_bootstrap, check_complete, with_cluster
from kbroker.cli.shared.streams.output import Column, add_json, print_json, print_table
from kbroker.client.admin.group_offsets import delete_group, delete_offsets
from kbroker.client.admin.groups import SHARE_TYPE, committed_offsets, find_group, list_groups
from kbroker.client.admin.share_offsets import delete_start_offsets, share_progress
from kbroker.client.errors import ClientError
from kbroker.common.inputs import UserError
from kbroker.controller.topic_names import CONSUMER_OFFSETS

from . import describe, reset_offsets
from .describe import state_style

if TYPE_CHECKING:
    import argparse

    from kbroker.cli.shared.options.arguments import PartitionsArgument
    from kbroker.cli.shared.streams.output import Json
    from kbroker.client.cluster import Cluster, TopicPartition

# GroupState and GroupType of Apache Kafka 4.3's admin client, without its two for "unknown".
STATES = (
    "Assigning",
    "CompletingRebalance",
    "Dead",
    "Empty",
    "NotReady",
    "PreparingRebalance",
    "Reconciling",
    "Stable",
)
TYPES = ("classic", "consumer", "share", "streams")

_LIST_EPILOG = """\
JSON:
  [{"group", "state", "type", "protocol"}]

example:
  kbroker groups list --state stable --type consumer
"""
_DESCRIBE_EPILOG = """\
As in Kafka's tools, the lag counts only partitions with a commit. All records in the other
partitions of the group's topics are shown as unread. A consumer with `auto.offset.reset=latest`
skips those that were there before it started.

The JSON is the same with --members and --state. A value in it is null if nothing is committed, no
member is assigned, or the partition has no leader that knows its end offset. With --watch, each
refresh prints a line `{"time", "report": [...]}`, and each partition also has `per_second`, which
is null in the first line.

JSON:
  [{"group", "state", "type", "coordinator", "assignor", "lag",
    "members": [{"member_id", "instance_id", "client_id", "host",
                 "partitions": [{"topic", "partition"}]}],
    "partitions": [{"topic", "partition", "committed_offset", "end_offset", "lag",
                    "member_id", "client_id", "host"}],
    "unread_without_commit",
    "partitions_without_commit": [{"topic", "partition", "end_offset", "unread"}]}]

examples:
  kbroker groups describe readers
  kbroker groups describe --all-groups --watch 5
"""
_RESET_OFFSETS_EPILOG = """\
The options are those of `kafka-consumer-groups`. A group that has members is refused. An offset
outside the log becomes the nearest one inside, and a note says so.

The CSV has Kafka's columns `topic,partition,offset`, with the group first if there are several
groups. A header may name them in another order. Semicolons, tabs or `|` may separate them too.
Spaces around values, blank rows and `#` comments are ignored.

JSON:
  {"executed", "offsets": [{"group", "topic", "partition", "committed_offset",
                            "new_offset", "note"}]}

examples:
  kbroker groups reset-offsets readers --topic orders --to-datetime 2026-01-31T12:00:00
  kbroker groups reset-offsets readers --topic orders:0 --shift-by -10 --execute
  kbroker groups reset-offsets readers --all-topics --to-latest --export > offsets.csv
  kbroker groups reset-offsets readers --from-file offsets.csv --execute
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)
    listing = add_action(actions, "list", "list the groups", epilog=_LIST_EPILOG)
    listing.add_argument(
        "--state",
        metavar="STATE",
        action="append",
        help="list only groups in this state, such as Stable or Empty; can be repeated",
    )
    listing.add_argument(
        "--type",
        metavar="TYPE",
        action="append",
        help="list only groups of this type, such as classic or consumer; can be repeated",
    )
    describe.add_arguments(
        add_action(
            actions,
            "describe",
            "show the members, offsets and lag of groups",
            epilog=_DESCRIBE_EPILOG,
        )
    )
    reset_offsets.add_arguments(
        add_action(
            actions,
            "reset-offsets",
            "show the new offsets of a group, and set them if --execute is given",
            epilog=_RESET_OFFSETS_EPILOG,
        )
    )
    delete = add_action(actions, "delete", "delete groups that have no members")
    delete.add_argument("groups", metavar="GROUP", nargs="+", help="the groups to delete")
    offsets = add_action(
        actions,
        "delete-offsets",
        "delete committed offsets of a group",
        "kbroker groups delete-offsets g --topic orders:0",
    )
    offsets.add_argument("group", metavar="GROUP", help="the id of the group")
    offsets.add_argument(
        "--topic",
        metavar="TOPIC[:PARTITIONS]",
        action="append",
        required=True,
        dest="topics",
        help="delete the offsets of this topic or these partitions; can be repeated",
    )
    for action in actions.choices.values():
        add_bootstrap(action)
    for name in ("list", "describe", "reset-offsets"):
        add_json(actions.choices[name])


def run(arguments: argparse.Namespace) -> int:
    match arguments.action:
        case "list":
            states = _chosen("--state", arguments.state, STATES)
            types = _chosen("--type", arguments.type, TYPES)
            with_cluster(arguments, lambda cluster: _list(cluster, arguments, states, types))
        case "describe":
            describe.run(arguments)
        case "reset-offsets":
            reset_offsets.run(arguments)
        case "delete":
            with_cluster(arguments, lambda cluster: _delete(cluster, arguments.groups))
        case "delete-offsets":
            wanted = [parse_partitions(text, "--topic") for text in arguments.topics]
            with_cluster(arguments, lambda cluster: _delete_offsets(cluster, arguments, wanted))
    return 0


def _chosen(option: str, given: list[str] | None, names: tuple[str, ...]) -> set[str]:
    """Return the given names in lower case. Raises UserError if one is not in `names`."""
    known = {name.lower() for name in names}
    for name in given or ():
        if name.lower() not in known:
            raise UserError(f"{option} {name}: expected one of {', '.join(names)}.")
    return {name.lower() for name in given or ()}


async def _list(
    cluster: Cluster, arguments: argparse.Namespace, states: set[str], types: set[str]
) -> None:
    groups = [
        group
        for group in await list_groups(cluster)
        if (not states or group.state.lower() in states)
        and (not types or group.type.lower() in types)
    ]
    rows: list[dict[str, Json]] = [
        {
            "group": group.group_id,
            "state": group.state,
            "type": group.type,
            "protocol": group.protocol,
        }
        for group in groups
    ]
    if arguments.json:
        print_json(rows)
    elif not rows:
        print("No groups match." if states or types else "There are no groups.")
    else:
        columns = [
            Column("GROUP", "group"),
            Column("STATE", "state", state_style),
            Column("TYPE", "type"),
            Column("PROTOCOL", "protocol"),
        ]
        print_table(columns, rows)
    await check_complete(cluster, CONSUMER_OFFSETS, "Groups")


async def _delete(cluster: Cluster, names: list[str]) -> None:
    failures = []
    for name in names:
        try:
            await find_group(cluster, name)
            await cluster.retry(partial(delete_group, cluster, name))
            print(f"Deleted {name}.")
        except ClientError as error:
            failures.append(str(error))
    if failures:
        raise UserError(" ".join(failures))


async def _delete_offsets(
    cluster: Cluster, arguments: argparse.Namespace, wanted: list[PartitionsArgument]
) -> None:
    group = arguments.group
    if (await find_group(cluster, group)).type == SHARE_TYPE:
        await _delete_share_offsets(cluster, group, wanted)
        return
    # Select from the committed offsets, because the topic may have been deleted.
    committed = await committed_offsets(cluster, group)
    chosen: list[TopicPartition] = []
    for topic, indexes in wanted:
        found = [p for p in sorted(committed) if p[0] == topic and (not indexes or p[1] in indexes)]
        if not found:
            raise ClientError(
                f"Group {group!r} has no committed offsets for these partitions of {topic!r}."
            )
        chosen += found
    await cluster.retry(lambda: delete_offsets(cluster, group, chosen))
    for topic, index in chosen:
        print(f"Deleted the offset of {topic}-{index}, which was {committed[topic, index]}.")


async def _delete_share_offsets(
    cluster: Cluster, group: str, wanted: list[PartitionsArgument]
) -> None:
    known = {topic for topic, _ in await share_progress(cluster, group)}
    for topic, indexes in wanted:
        if indexes:
            raise UserError(f"Group {group!r} is a share group. Name whole topics, not partitions.")
        if topic not in known:
            raise ClientError(f"Group {group!r} has no offsets for {topic!r}.")
    topics = dict.fromkeys(topic for topic, _ in wanted)
    await cluster.retry(lambda: delete_start_offsets(cluster, group, topics))
    for topic in topics:
        print(f"Deleted the offsets of {topic}.")
