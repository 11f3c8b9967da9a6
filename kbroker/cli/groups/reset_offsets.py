"""`kbroker groups reset-offsets`: all modes of kafka-consumer-groups; a dry run by default."""

import codecs
import csv
import sys
from functools import partial
from typing import TYPE_CHECKING

from kbroker.cli.shared.options.arguments import PartitionsArgument, at_least, parse_partitions
from kbroker.cli.shared.remote import check_complete, partitions_of, with_cluster
from kbroker.cli.shared.streams.output import GOOD, WARNING, Column, print_json, print_table
from kbroker.cli.shared.times import TIME_FORMS, now_ms, parse_duration_ms, parse_time_ms
from kbroker.client.admin.group_offsets import commit_offsets
from kbroker.client.admin.groups import (
    DESCRIBED_TYPES,
    SHARE_TYPE,
    WITHOUT_MEMBERS,
    GroupListing,
    committed_offsets,
    find_groups,
    list_groups,
)
from kbroker.client.admin.offset_reset import (
    PlannedOffset,
    ShiftBy,
    ToCurrent,
    ToGiven,
    ToOffset,
    ToTime,
    plan_reset,
)
from kbroker.client.admin.share_offsets import set_start_offsets, share_progress, start_offsets
from kbroker.client.errors import ClientError
from kbroker.client.records.reading import BEGINNING, END
from kbroker.common.inputs import UserError
from kbroker.controller.topic_names import CONSUMER_OFFSETS

from .offsets_file import GivenOffsets, read_offsets_file

if TYPE_CHECKING:
    import argparse
    from collections.abc import Mapping, Sequence

    from kbroker.cli.shared.streams.output import Json
    from kbroker.client.admin.offset_reset import Way
    from kbroker.client.cluster import Cluster, TopicPartition


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "groups",
        metavar="GROUP",
        nargs="*",
        help="the groups; a group that does not exist is created",
    )
    parser.add_argument("--all-groups", action="store_true", help="reset every group")
    scope = parser.add_mutually_exclusive_group()
    scope.add_argument(
        "--topic",
        metavar="TOPIC[:PARTITIONS]",
        action="append",
        dest="topics",
        help="reset only this topic or these partitions; can be repeated",
    )
    scope.add_argument(
        "--all-topics",
        action="store_true",
        help="reset every partition that has a committed offset",
    )
    way = parser.add_mutually_exclusive_group(required=True)
    way.add_argument(
        "--to-earliest", action="store_true", help="reset to the start of each partition"
    )
    way.add_argument("--to-latest", action="store_true", help="reset to the end of each partition")
    way.add_argument("--to-current", action="store_true", help="keep the committed offset")
    way.add_argument("--to-offset", metavar="N", type=at_least(0), help="reset to this offset")
    way.add_argument(
        "--shift-by",
        metavar="N",
        type=int,
        help="move the offset forward by N; a negative N moves it back",
    )
    way.add_argument("--to-datetime", metavar="TIME", help=f"reset to this time: {TIME_FORMS}")
    way.add_argument(
        "--by-duration",
        type=partial(parse_duration_ms, option="--by-duration"),
        metavar="DURATION",
        help="reset to this long ago, such as 10m or PT10M",
    )
    way.add_argument(
        "--from-file",
        metavar="FILE",
        type=str,
        help="reset to the offsets in a CSV file with the columns [group,]topic,partition,offset",
    )
    parser.add_argument(
        "--execute", action="store_true", help="change the offsets (without it nothing is changed)"
    )
    parser.add_argument(
        "--dry-run", action="store_true", help="only show what would change (default)"
    )
    parser.add_argument("--export", action="store_true", help="print CSV that --from-file can read")


def run(arguments: argparse.Namespace) -> None:
    if arguments.all_groups == bool(arguments.groups):
        raise UserError("reset-offsets requires either groups or --all-groups, but not both.")
    if arguments.execute and arguments.dry_run:
        raise UserError("--execute and --dry-run cannot be combined.")
    if arguments.export and arguments.json:
        raise UserError("--export and --json cannot be combined.")
    given = None if arguments.from_file is None else read_offsets_file(arguments.from_file)
    if given is None and not arguments.topics and not arguments.all_topics:
        raise UserError("Either --topic TOPIC[:PARTITIONS] or --all-topics is required.")
    wanted = [parse_partitions(text, "--topic") for text in arguments.topics or ()]
    way = None if given is not None else _way(arguments)
    with_cluster(arguments, lambda cluster: _reset(cluster, arguments, wanted, way, given))


def _way(arguments: argparse.Namespace) -> Way:
    if arguments.to_earliest:
        return ToTime(BEGINNING)
    if arguments.to_latest:
        return ToTime(END)
    if arguments.to_current:
        return ToCurrent()
    if arguments.to_offset is not None:
        return ToOffset(arguments.to_offset)
    if arguments.shift_by is not None:
        return ShiftBy(arguments.shift_by)
    if arguments.to_datetime is not None:
        return ToTime(parse_time_ms(arguments.to_datetime, "--to-datetime"))
    return ToTime(max(now_ms() - arguments.by_duration, 0))


async def _reset(
    cluster: Cluster,
    arguments: argparse.Namespace,
    wanted: Sequence[PartitionsArgument],
    way: Way | None,
    given: GivenOffsets | None,
) -> None:
    existing: dict[str, GroupListing] = {}
    names: list[str] = []
    failures: list[str] = []
    if arguments.all_groups:
        await check_complete(cluster, CONSUMER_OFFSETS, "Groups")
        existing = {each.group_id: each for each in await list_groups(cluster)}
        names = [n for n, listing in existing.items() if listing.type in DESCRIBED_TYPES]
        # --all-groups skips share groups, because a reset erases their acknowledgements.
        names = [name for name in names if existing[name].type != SHARE_TYPE]
    for name in dict.fromkeys(arguments.groups):
        try:
            existing |= await find_groups(cluster, [name])
            names.append(name)
        except ClientError as error:  # the others are reset all the same
            failures.append(str(error))
    # All is planned before anything is changed, so that a mistake changes nothing.
    plans: dict[str, list[PlannedOffset]] = {}
    share_groups = {name for name, listing in existing.items() if listing.type == SHARE_TYPE}
    for name in names:
        _check_inactive(name, existing.get(name))
        if name in share_groups:
            progress = await share_progress(cluster, name)
            committed, known = start_offsets(progress), list(progress)
        else:
            committed = await committed_offsets(cluster, name) if name in existing else {}
            known = list(committed)
        offsets = {} if given is None else given.get(name, given.get(None, {}))
        if given is not None and not offsets:
            raise UserError(
                f"--from-file {arguments.from_file}: the file contains no offsets for group "
                f"{name!r}."
            )
        partitions = await _scope(cluster, arguments, wanted, known, offsets)
        plans[name] = await plan_reset(
            cluster, partitions, committed, ToGiven(offsets) if way is None else way
        )
    if arguments.execute:
        for name, plan in list(plans.items()):
            try:
                if plan:
                    store = set_start_offsets if name in share_groups else commit_offsets
                    new = {(each.topic, each.partition): each.new for each in plan}
                    await cluster.retry(partial(store, cluster, name, new))
            except ClientError as error:
                failures.append(str(error))
                del plans[name]
    _show(arguments, plans)
    if failures:
        raise UserError(" ".join(failures))


def _check_inactive(name: str, listing: GroupListing | None) -> None:
    if listing is None:
        return
    if listing.type not in DESCRIBED_TYPES:
        raise ClientError(
            f"Group {name!r} is a {listing.type} group, and reset-offsets does not support those."
        )
    if listing.state not in WITHOUT_MEMBERS:
        raise ClientError(
            f"Group {name!r} is in state {listing.state}. Offsets can be reset only while a "
            "group has no members."
        )


async def _scope(
    cluster: Cluster,
    arguments: argparse.Namespace,
    wanted: Sequence[PartitionsArgument],
    known: Sequence[TopicPartition],
    given: Mapping[TopicPartition, int],
) -> list[TopicPartition]:
    """Return the partitions to reset. With --from-file, --topic filters the file's rows."""
    if wanted:
        chosen = await partitions_of(cluster, wanted)
        return chosen if arguments.from_file is None else [p for p in chosen if p in given]
    if arguments.from_file is not None:
        topics: dict[str, list[int]] = {}
        for topic, index in given:
            topics.setdefault(topic, []).append(index)
        arguments_of_file = [PartitionsArgument(t, tuple(i)) for t, i in topics.items()]
        return await partitions_of(cluster, arguments_of_file)
    # Offsets of a deleted topic stay behind for a while.
    await cluster.refresh(sorted({topic for topic, _ in known}))
    return [
        (topic, index)
        for topic, index in known
        if topic in cluster.topics and index < len(cluster.topics[topic].partitions)
    ]


def _show(arguments: argparse.Namespace, plans: Mapping[str, Sequence[PlannedOffset]]) -> None:
    if arguments.export:
        # UTF-8 in any locale, because --from-file reads that.
        writer = csv.writer(codecs.getwriter("utf-8")(sys.stdout.buffer), lineterminator="\n")
        for group, plan in plans.items():
            prefix = [group] if len(plans) > 1 else []
            writer.writerows([*prefix, p.topic, p.partition, p.new] for p in plan)
        return
    rows: list[dict[str, Json]] = [
        {
            "group": group,
            "topic": planned.topic,
            "partition": planned.partition,
            "committed_offset": planned.committed,
            "new_offset": planned.new,
            "note": planned.note or None,
        }
        for group, plan in plans.items()
        for planned in plan
    ]
    if arguments.json:
        print_json({"executed": bool(arguments.execute), "offsets": rows})
        return
    if not rows:
        print("There is nothing to reset.")
        return
    columns = [
        Column("GROUP", "group"),
        Column("TOPIC", "topic"),
        Column("PARTITION", "partition"),
        Column("COMMITTED", "committed_offset"),
        Column("NEW", "new_offset", lambda _: GOOD),
    ]
    if any(row["note"] for row in rows):
        columns.append(Column("NOTE", "note", lambda _: WARNING))
    print_table(columns, rows)
    if not arguments.execute:
        print("Nothing has been changed yet. Use --execute to set these offsets.")
