"""`kafka-consumer-groups --reset-offsets`."""

import csv
import re
import sys
from functools import partial
from typing import TYPE_CHECKING

from kbroker.cli.groups.offsets_file import read_offsets_file
from kbroker.cli.shared.options.arguments import PartitionsArgument, parse_partitions
from kbroker.cli.shared.remote import partitions_of
from kbroker.cli.shared.times import now_ms, parse_duration_ms, parse_time_ms
from kbroker.client.admin.group_offsets import commit_offsets
from kbroker.client.admin.groups import WITHOUT_MEMBERS, committed_offsets, find_groups
from kbroker.client.admin.offset_reset import (
    ShiftBy,
    ToCurrent,
    ToGiven,
    ToOffset,
    ToTime,
    plan_reset,
)
from kbroker.client.records.reading import BEGINNING, END
from kbroker.common.inputs import UserError
from kbroker.common.java_order import hash_map_order, string_hash, topic_partition_hash

from .group_descriptions import Column, print_table
from .group_selection import Reported, chosen_names, print_error
from .options import integer

if TYPE_CHECKING:
    from kbroker.client.admin.offset_reset import Way
    from kbroker.client.cluster import Cluster, TopicPartition

    from .options import Options

SCENARIOS = (
    "to-earliest",
    "to-latest",
    "to-current",
    "to-offset",
    "shift-by",
    "to-datetime",
    "by-duration",
    "from-file",
)
COLUMNS = (
    Column("GROUP", 15, grows=True),
    Column("TOPIC", 15, grows=True),
    Column("PARTITION", 10),
    Column("NEW-OFFSET", 0),
)


class Misuse(UserError):
    """The options do not fit the group. Unlike other failures, it goes to standard error."""


class Reset:
    """One reset of one or more groups. The constructor raises UserError for invalid options."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self._has_failed = False
        options.exclude("dry-run", "execute")
        scenario = options.one_of(*SCENARIOS)
        if not options.among("topic", "all-topics", "from-file"):
            raise UserError("One of the reset scopes should be defined: --all-topics, --topic.")
        self._topics = [parse_partitions(text, "--topic") for text in options.all("topic")]
        self._way = None if scenario == "from-file" else _way(scenario, options.get(scenario) or "")
        self._file = {} if self._way else read_offsets_file(options.required("from-file"))
        if not options.among("dry-run", "execute"):
            print("WARN: No action will be performed as --execute is missing.", file=sys.stderr)

    async def run(self, cluster: Cluster) -> None:
        names = hash_map_order(await chosen_names(cluster, self._options), string_hash)
        existing = await find_groups(cluster, names)
        rows = []
        for name in names:
            if name in existing and existing[name].state not in WITHOUT_MEMBERS:
                print_error(
                    f"Assignments can only be reset if the group '{name}' is inactive, but the "
                    f"current state is {existing[name].state}."
                )
                self._has_failed = True
                continue
            offsets = await self._plan(cluster, name)
            if offsets and "execute" in self._options:
                await cluster.retry(partial(commit_offsets, cluster, name, offsets))
            rows += [(name, *partition, offset) for partition, offset in offsets.items()]
        if "export" in self._options:
            first = 1 if len(self._options.all("group")) == 1 else 0
            csv.writer(sys.stdout, lineterminator="\n").writerows(row[first:] for row in rows)
            print()
        elif names:
            headings = [column.heading for column in COLUMNS]
            print_table(COLUMNS, [dict(zip(headings, row, strict=True)) for row in rows])
        else:
            print()
        if self._has_failed:
            raise Reported

    async def _plan(self, cluster: Cluster, name: str) -> dict[TopicPartition, int]:
        """Return a group's new offsets, in the order of Kafka's tool."""
        committed = await committed_offsets(cluster, name)
        given = self._file.get(name, self._file.get(None, {}))
        wanted = self._topics
        if self._way is None or "all-topics" in self._options:
            indexes: dict[str, list[int]] = {}
            for topic, index in given if self._way is None else committed:
                indexes.setdefault(topic, []).append(index)
            wanted = [PartitionsArgument(topic, tuple(each)) for topic, each in indexes.items()]
        if self._way is None and not given:
            print_error(f"No reset plan for group {name} found.")
            self._has_failed = True
        partitions = await partitions_of(cluster, wanted)
        for topic, index in partitions if isinstance(self._way, ShiftBy) else ():
            if (topic, index) not in committed:
                raise Misuse(
                    f"Cannot shift offset for partition {topic}-{index} since there is no current "
                    "committed offset"
                )
        plan = await plan_reset(cluster, partitions, committed, self._way or ToGiven(given))
        plan = hash_map_order(plan, lambda each: topic_partition_hash(each.topic, each.partition))
        for each in plan:
            if each.note and isinstance(self._way, ToTime):
                print(
                    f"\nWarn: Partition {each.partition} from topic {each.topic} is empty. Falling "
                    "back to latest known offset."
                )
            elif each.note:
                print(f"{each.topic}-{each.partition}: {each.note}.", file=sys.stderr)
        return {(each.topic, each.partition): each.new for each in plan}


def _way(scenario: str, text: str) -> Way:
    match scenario:
        case "to-earliest":
            return ToTime(BEGINNING)
        case "to-latest":
            return ToTime(END)
        case "to-current":
            return ToCurrent()
        case "to-offset":
            return ToOffset(integer(text, "option to-offset"))
        case "shift-by":
            return ShiftBy(integer(text, "option shift-by"))
        case "by-duration":
            return ToTime(max(now_ms() - parse_duration_ms(text, "--by-duration"), 0))
    # Kafka's tool takes a time without a zone as UTC.
    zone = "Z" if re.fullmatch(r".*T[0-9:.]+", text) else ""
    return ToTime(parse_time_ms(text + zone, "--to-datetime"))
