"""The three tables of `kafka-consumer-groups --describe`: offsets, members and state."""

import sys
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from kbroker.client.admin.groups import (
    CONSUMER_TYPE,
    ask_consumer_group,
    describe_group,
    describe_groups,
    fetch_commits,
    find_groups,
)
from kbroker.client.errors import BrokerError
from kbroker.common.inputs import UserError

from .group_selection import chosen_names, is_consumer_group

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from kbroker.client.admin.groups import GroupDescription
    from kbroker.client.cluster import Cluster, TopicPartition
    from kbroker.wire.messages.consumer_group_describe import DescribedGroup, Member

    from .options import Options


class Column(NamedTuple):
    """A column of a least width. One that `grows` is as wide as its longest cell."""

    heading: str
    width: int
    grows: bool = False


class NoSuchGroup(UserError):
    """The one group that was asked for does not exist, which answers the question in full."""


async def describe(cluster: Cluster, options: Options) -> None:
    names = sorted(await chosen_names(cluster, options))
    found = await find_groups(cluster, names)
    for name in names:
        if name not in found or not is_consumer_group(found[name]):
            problem = "is not a consumer group" if name in found else "not found"
            raise (NoSuchGroup if len(names) == 1 else UserError)(
                f"org.apache.kafka.common.errors.GroupIdNotFoundException: Group {name} {problem}."
            )
    is_verbose = "verbose" in options
    try:
        groups = await describe_groups(cluster, [found[name] for name in names])
    except BrokerError:  # it comes again, after the groups before it are printed
        groups = []
    for index, name in enumerate(names):
        group = groups[index] if groups else await describe_group(cluster, found[name])
        if group.state == "Empty":
            print(f"\nConsumer group '{name}' has no active members.", file=sys.stderr)
        elif group.state != "Stable":
            print(f"\nWarning: Consumer group '{name}' is rebalancing.", file=sys.stderr)
        details = None
        if is_verbose and group.type == CONSUMER_TYPE:
            details = await cluster.retry(partial(ask_consumer_group, cluster, name))
        if "members" in options:
            _print_members(group, details, is_verbose)
        elif "state" in options:
            await _print_state(cluster, group, details, is_verbose)
        elif group.partitions:
            await _print_offsets(cluster, group, is_verbose)


async def _print_offsets(cluster: Cluster, group: GroupDescription, is_verbose: bool) -> None:
    commits = await fetch_commits(cluster, group.group_id) if is_verbose else {}
    members = sorted(group.members, key=lambda member: -len(member.partitions))
    ranks = {each: rank for rank, member in enumerate(members) for each in member.partitions}
    rows = []
    for each in sorted(
        group.partitions, key=lambda p: ranks.get((p.topic, p.partition), len(members))
    ):
        where = (each.topic, each.partition)
        member = members[ranks[where]] if where in ranks else None
        epoch = commits[where].leader_epoch if where in commits else -1
        rows.append(
            {
                "GROUP": group.group_id,
                "TOPIC": each.topic,
                "PARTITION": each.partition,
                "LEADER-EPOCH": None if epoch < 0 else epoch,
                "CURRENT-OFFSET": each.committed,
                "LOG-END-OFFSET": each.end,
                "LAG": each.lag,
                "CONSUMER-ID": member and member.member_id,
                "HOST": member and member.host,
                "CLIENT-ID": member and member.client_id,
            }
        )
    columns = [
        Column("GROUP", 15, grows=True),
        Column("TOPIC", 15, grows=True),
        Column("PARTITION", 10),
        *([Column("LEADER-EPOCH", 15)] if is_verbose else []),
        Column("CURRENT-OFFSET", 15),
        Column("LOG-END-OFFSET", 15),
        Column("LAG", 15),
        Column("CONSUMER-ID", 15, grows=True),
        Column("HOST", 15, grows=True),
        Column("CLIENT-ID", 0),
    ]
    print_table(columns, rows)


def _print_members(
    group: GroupDescription, details: DescribedGroup | None, is_verbose: bool
) -> None:
    by_id = {each.member_id: each for each in details.members} if details else {}
    rows = [
        {
            "GROUP": group.group_id,
            "CONSUMER-ID": member.member_id,
            "GROUP-INSTANCE-ID": member.instance_id or "",
            "HOST": member.host,
            "CLIENT-ID": member.client_id,
            "#PARTITIONS": len(member.partitions),
            "CURRENT-ASSIGNMENT": _assignment_text(member.partitions),
            "TARGET-EPOCH": details and details.assignment_epoch,
            **_member_details(by_id.get(member.member_id)),
            "": "",
        }
        for member in group.members
    ]
    has_instances = any(member.instance_id for member in group.members)
    columns = [
        Column("GROUP", 15, grows=True),
        Column("CONSUMER-ID", 15, grows=True),
        *([Column("GROUP-INSTANCE-ID", 17, grows=True)] if has_instances else []),
        Column("HOST", 15, grows=True),
        Column("CLIENT-ID", 15, grows=True),
        Column("#PARTITIONS", 15),
    ]
    if is_verbose:
        columns += [
            Column("CURRENT-EPOCH", 15),
            Column("CURRENT-ASSIGNMENT", 20, grows=True),
            Column("TARGET-EPOCH", 15),
            Column("TARGET-ASSIGNMENT", 20, grows=True),
        ]
        if {row["UPGRADED"] for row in rows} >= {"true", "false"}:
            columns.append(Column("UPGRADED", 0))
    else:
        columns.append(Column("", 0))  # Kafka's lines end in a space
    print_table(columns, rows)


def _member_details(member: Member | None) -> dict[str, object]:
    """Return the cells that only a member of a group of KIP-848 has."""
    if member is None:
        return dict.fromkeys(("CURRENT-EPOCH", "TARGET-ASSIGNMENT", "UPGRADED"))
    topics = member.target_assignment.topic_partitions
    target = [(topic.topic_name, index) for topic in topics for index in topic.partitions]
    return {
        "CURRENT-EPOCH": member.member_epoch,
        "TARGET-ASSIGNMENT": _assignment_text(target),
        "UPGRADED": {0: "false", 1: "true"}.get(member.member_type),
    }


def _assignment_text(partitions: Iterable[TopicPartition]) -> str | None:
    by_topic: dict[str, list[str]] = {}
    for topic, index in sorted(partitions):
        by_topic.setdefault(topic, []).append(str(index))
    texts = sorted(f"{topic}:{','.join(indexes)}" for topic, indexes in by_topic.items())
    return ";".join(texts) or None


async def _print_state(
    cluster: Cluster, group: GroupDescription, details: DescribedGroup | None, is_verbose: bool
) -> None:
    address = (await cluster.connection(group.coordinator)).address
    row = {
        "GROUP": group.group_id,
        "COORDINATOR (ID)": f"{address}  ({group.coordinator})",
        "ASSIGNMENT-STRATEGY": group.assignor or None,
        "STATE": group.state,
        "GROUP-EPOCH": details and details.group_epoch,
        "TARGET-ASSIGNMENT-EPOCH": details and details.assignment_epoch,
        "#MEMBERS": len(group.members),
    }
    columns = [
        Column("GROUP", 15, grows=True),
        Column("COORDINATOR (ID)", 25, grows=True),
        Column("ASSIGNMENT-STRATEGY", 20),
        Column("STATE", 20),
        *([Column("GROUP-EPOCH", 15), Column("TARGET-ASSIGNMENT-EPOCH", 25)] if is_verbose else []),
        Column("#MEMBERS", 0),
    ]
    print_table(columns, [row])


def print_table(columns: Sequence[Column], rows: Sequence[Mapping[str, object]]) -> None:
    """Print a blank line, the headings and the rows, with a dash for None."""
    cells = [
        ["-" if row[each.heading] is None else str(row[each.heading]) for each in columns]
        for row in rows
    ]
    widths = [
        max([each.width, *(len(line[index]) for line in cells if each.grows)])
        for index, each in enumerate(columns)
    ]
    print()
    for line in ([each.heading for each in columns], *cells):
        print(*(cell.ljust(width) for cell, width in zip(line, widths, strict=True)))
