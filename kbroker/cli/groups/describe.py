"""`kbroker groups describe`: prints members, committed offsets and lag, once or repeatedly."""

import sys
from typing import TYPE_CHECKING

import trio

from kbroker.cli.shared.remote import check_complete, chosen_groups, with_cluster
from kbroker.cli.shared.streams.output import FAINT, GOOD, WARNING, Column, print_json
from kbroker.cli.shared.watching import (
    Report,
    Section,
    add_watch,
    check_watch,
    print_sections,
    watch,
)
from kbroker.client.admin.groups import (
    DESCRIBED_TYPES,
    SHARE_TYPE,
    STREAMS_TYPE,
    StreamsMember,
    describe_groups,
    lags_without_commit,
)
from kbroker.common.inputs import UserError
from kbroker.common.text import count_text
from kbroker.controller.topic_names import CONSUMER_OFFSETS

if TYPE_CHECKING:
    import argparse
    from collections.abc import Sequence

    from kbroker.cli.shared.streams.output import Json
    from kbroker.client.admin.groups import GroupDescription, GroupMember, PartitionLag
    from kbroker.client.cluster import Cluster, TopicPartition

STATES = {"Stable": GOOD, "Empty": FAINT, "Dead": FAINT}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("groups", metavar="GROUP", nargs="*", help="the groups to describe")
    parser.add_argument("--all-groups", action="store_true", help="describe every group")
    what = parser.add_mutually_exclusive_group()
    what.add_argument(
        "--offsets", action="store_true", help="show partitions with their lag (default)"
    )
    what.add_argument(
        "--members", action="store_true", help="show members and the partitions assigned to them"
    )
    what.add_argument("--state", action="store_true", help="show one line for each group")
    add_watch(parser)


def run(arguments: argparse.Namespace) -> None:
    if arguments.all_groups == bool(arguments.groups):
        raise UserError("Name the groups or use --all-groups, but not both.")
    check_watch(arguments.watch)
    with_cluster(arguments, lambda cluster: _describe(cluster, arguments))


def state_style(state: Json) -> str:
    return STATES.get(str(state), WARNING)


async def _describe(cluster: Cluster, arguments: argparse.Namespace) -> None:
    rates = _Rates() if arguments.watch is not None else None

    async def check_all() -> None:
        if arguments.all_groups:
            await check_complete(cluster, CONSUMER_OFFSETS, "Groups")

    async def look() -> Report:
        listings = await chosen_groups(cluster, arguments)
        if arguments.all_groups:
            listings = [listing for listing in listings if listing.type in DESCRIBED_TYPES]
        groups = await describe_groups(cluster, listings)
        shapes = list(map(_shape, groups, await lags_without_commit(cluster, groups), strict=True))
        if rates is not None:
            rates.add_to(shapes, trio.current_time())
        if arguments.state:
            return Report([_summary(shapes)], shapes)
        section = _members if arguments.members else _offsets
        return Report(
            [
                each
                for group, shape in zip(groups, shapes, strict=True)
                for each in section(group, shape)
            ],
            shapes,
        )

    if arguments.watch is not None:
        try:
            await check_all()
        except UserError as error:  # an outage is what one wants to watch
            print(error, file=sys.stderr)
        await watch(look, arguments.watch, as_json=arguments.json)
        return
    report = await look()
    if arguments.json:
        print_json(report.shape)
    elif not report.shape:
        print("There are no groups.")
    else:
        print_sections(report.sections)
    await check_all()


class _Rates:
    """Tracks how fast each partition's committed offset moves between refreshes."""

    def __init__(self) -> None:
        self._before: dict[tuple[Json, Json, Json], tuple[float, int]] = {}

    def add_to(self, shapes: Sequence[dict[str, Json]], now: float) -> None:
        seen: dict[tuple[Json, Json, Json], tuple[float, int]] = {}
        for shape in shapes:
            for row in _rows(shape, "partitions"):
                key = (shape["group"], row["topic"], row["partition"])
                committed = row["committed_offset"]
                row["per_second"] = None
                if isinstance(committed, int):
                    seen[key] = (now, committed)
                    if key in self._before:
                        then, before = self._before[key]
                        row["per_second"] = round((committed - before) / (now - then), 1)
        self._before = seen


def _rows(shape: dict[str, Json], name: str) -> list[dict[str, Json]]:
    rows = shape[name]
    assert isinstance(rows, list)
    return rows


def _shape(group: GroupDescription, without_commit: Sequence[PartitionLag]) -> dict[str, Json]:
    owners: dict[TopicPartition, GroupMember] = {
        partition: member for member in group.members for partition in member.partitions
    }
    if group.type == SHARE_TYPE:
        owners.clear()
    partitions: list[Json] = []
    for lag in group.partitions:
        owner = owners.get((lag.topic, lag.partition))
        partitions.append(
            {
                "topic": lag.topic,
                "partition": lag.partition,
                "committed_offset": lag.committed,
                "end_offset": lag.end,
                "lag": lag.lag,
                "member_id": None if owner is None else owner.member_id,
                "client_id": None if owner is None else owner.client_id,
                "host": None if owner is None else owner.host,
            }
        )
    return {
        "group": group.group_id,
        "state": group.state,
        "type": group.type,
        "coordinator": group.coordinator,
        "assignor": group.assignor or None,
        "lag": sum(lag.lag or 0 for lag in group.partitions),
        "members": [
            {
                "member_id": member.member_id,
                "instance_id": member.instance_id,
                "client_id": member.client_id,
                "host": member.host,
                "partitions": [
                    {"topic": topic, "partition": index} for topic, index in member.partitions
                ],
                **_tasks(member),
            }
            for member in group.members
        ],
        "partitions": partitions,
        "unread_without_commit": sum(each.lag or 0 for each in without_commit),
        "partitions_without_commit": [
            {"topic": p.topic, "partition": p.partition, "end_offset": p.end, "unread": p.lag}
            for p in without_commit
        ],
    }


def _tasks(member: GroupMember) -> dict[str, Json]:
    if not isinstance(member, StreamsMember):
        return {}
    return {
        "process_id": member.process_id,
        "active_tasks": [*member.active_tasks],
        "standby_tasks": [*member.standby_tasks],
    }


def _title(group: GroupDescription, shape: dict[str, Json]) -> str:
    members = count_text(len(group.members), "member")
    title = f"{group.group_id}: {group.state}, {group.type}, {members}, lag {shape['lag']}"
    if unread := shape["unread_without_commit"]:
        assert isinstance(unread, int)
        title += f", and {count_text(unread, 'unread record')} without a commit"
    return title


def _lag_style(lag: Json) -> str:
    return WARNING if lag else GOOD


def _offsets(group: GroupDescription, shape: dict[str, Json]) -> list[Section]:
    rows = _rows(shape, "partitions")
    columns = [
        Column("TOPIC", "topic"),
        Column("PARTITION", "partition"),
        Column("COMMITTED", "committed_offset"),
        Column("END", "end_offset"),
        Column("LAG", "lag", _lag_style),
        Column("MEMBER", "member_id"),
        Column("HOST", "host"),
        Column("CLIENT", "client_id"),
    ]
    if group.type == SHARE_TYPE:  # its partitions have no single owner
        columns[2:] = [Column("START", "committed_offset"), *columns[3:5]]
    if any("per_second" in row for row in rows):
        columns.insert(5, Column("PER SECOND", "per_second"))
    idle = [row for row in _rows(shape, "members") if not row["partitions"]]
    idle_columns = [
        Column("WITHOUT PARTITIONS", "member_id"),
        Column("HOST", "host"),
        Column("CLIENT", "client_id"),
    ]
    unread = [row for row in _rows(shape, "partitions_without_commit") if row["unread"] != 0]
    unread_columns = [
        Column("WITHOUT A COMMIT", "topic"),
        Column("PARTITION", "partition"),
        Column("END", "end_offset"),
        Column("UNREAD", "unread", _lag_style),
    ]
    return [
        Section(_title(group, shape), columns, rows),
        Section(None, unread_columns, unread),
        Section(None, idle_columns, idle),
    ]


def _members(group: GroupDescription, shape: dict[str, Json]) -> list[Section]:
    rows: list[dict[str, Json]] = [
        {
            **row,
            "count": len(member.partitions),
            "assignment": " ".join(_assignment(member.partitions)),
        }
        for row, member in zip(_rows(shape, "members"), group.members, strict=True)
    ]
    columns = [
        Column("MEMBER", "member_id"),
        Column("INSTANCE", "instance_id"),
        Column("HOST", "host"),
        Column("CLIENT", "client_id"),
        Column("PARTITIONS", "count"),
        Column("ASSIGNMENT", "assignment"),
    ]
    if group.type == STREAMS_TYPE:
        columns[-1:] = [Column("ACTIVE", "active_tasks"), Column("STANDBY", "standby_tasks")]
    return [Section(_title(group, shape), columns, rows)]


def _assignment(partitions: Sequence[TopicPartition]) -> list[str]:
    """Format partitions by topic, such as ["orders:0,1", "payments:4"]."""
    topics: dict[str, list[int]] = {}
    for topic, index in sorted(partitions):
        topics.setdefault(topic, []).append(index)
    return [f"{topic}:{','.join(map(str, indexes))}" for topic, indexes in topics.items()]


def _summary(shapes: Sequence[dict[str, Json]]) -> Section:
    rows = [{**shape, "count": len(_rows(shape, "members"))} for shape in shapes]
    columns = [
        Column("GROUP", "group"),
        Column("STATE", "state", state_style),
        Column("TYPE", "type"),
        Column("COORDINATOR", "coordinator"),
        Column("ASSIGNOR", "assignor"),
        Column("MEMBERS", "count"),
        Column("LAG", "lag", _lag_style),
    ]
    if any(shape["unread_without_commit"] for shape in shapes):
        columns.append(Column("UNREAD WITHOUT A COMMIT", "unread_without_commit", _lag_style))
    return Section(None, columns, rows)
