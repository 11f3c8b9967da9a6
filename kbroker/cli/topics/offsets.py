"""`kbroker topics offsets`: show the offsets of partitions at a given time."""

from typing import TYPE_CHECKING

from kbroker.cli.shared.options.arguments import add_action, parse_partitions
from kbroker.cli.shared.remote import existing_topics, partitions_of, with_cluster
from kbroker.cli.shared.streams.output import Column, print_json, print_table
from kbroker.cli.shared.times import TIME_FORMS, parse_time_ms
from kbroker.client.records.reading import (
    BEGINNING,
    EARLIEST_LOCAL,
    END,
    LATEST_TIERED,
    MAX_TIMESTAMP,
    leaders_offsets,
)
from kbroker.common.inputs import UserError

if TYPE_CHECKING:
    import argparse

    from kbroker.cli.shared.options.arguments import Actions, PartitionsArgument
    from kbroker.cli.shared.streams.output import Json
    from kbroker.client.cluster import Cluster

SPECIAL_TIMES = {
    "latest": END,
    "earliest": BEGINNING,
    "max-timestamp": MAX_TIMESTAMP,
    "earliest-local": EARLIEST_LOCAL,
    "latest-tiered": LATEST_TIERED,
}

_EPILOG = """\
If a partition has no leader, the command shows the others and fails. In the JSON, the offset and
the timestamp are null if no record is at or after the time. The timestamp is also null if the
broker reports none.

JSON:
  [{"topic", "partition", "offset", "timestamp"}]

example:
  kbroker topics offsets orders:0,1 --time 10m
"""


def add_offsets(actions: Actions) -> None:
    offsets = add_action(
        actions, "offsets", "show the offsets of partitions at a given time", epilog=_EPILOG
    )
    offsets.add_argument(
        "topics",
        metavar="TOPIC[:PARTITIONS]",
        nargs="*",
        help="only these topics or partitions (default: all)",
    )
    offsets.add_argument(
        "--time",
        metavar="TIME",
        default="latest",
        help=f"{', '.join(SPECIAL_TIMES)}; or {TIME_FORMS} (default: latest)",
    )
    offsets.add_argument(
        "--internal", action="store_true", help="also show internal topics, such as _schemas"
    )


def run(arguments: argparse.Namespace) -> None:
    at = SPECIAL_TIMES.get(arguments.time)
    if at is None:
        at = parse_time_ms(arguments.time, "--time")
    wanted = [parse_partitions(text, "TOPIC") for text in arguments.topics]
    with_cluster(arguments, lambda cluster: _show_offsets(cluster, arguments, wanted, at))


async def _show_offsets(
    cluster: Cluster, arguments: argparse.Namespace, wanted: list[PartitionsArgument], at: int
) -> None:
    if not wanted:
        topics = await existing_topics(cluster, [], internal=arguments.internal)
        partitions = [(t.name, p.index) for t in topics for p in t.partitions]
    else:
        partitions = await partitions_of(cluster, wanted)
    found = await leaders_offsets(cluster, dict.fromkeys(partitions, at))
    rows: list[dict[str, Json]] = [
        {
            "topic": topic,
            "partition": index,
            "offset": None if answer.offset < 0 else answer.offset,
            "timestamp": None if answer.timestamp_ms < 0 else answer.timestamp_ms,
        }
        for (topic, index), answer in sorted(found.items())
    ]
    if arguments.json:
        print_json(rows)
    else:
        _print_table(rows)
    if missing := [each for each in partitions if each not in found]:
        topic, index = missing[0]
        more = f", with {len(missing) - 1} more" if len(missing) > 1 else ""
        raise UserError(
            f"Partition {topic}-{index} is left out{more}: no leader responds. TOPIC:PARTITIONS "
            "asks only for others."
        )


def _print_table(rows: list[dict[str, Json]]) -> None:
    columns = [
        Column("TOPIC", "topic"),
        Column("PARTITION", "partition"),
        Column("OFFSET", "offset"),
    ]
    if any(row["timestamp"] is not None for row in rows):
        columns.append(Column("TIMESTAMP", "timestamp"))
    print_table(columns, rows)
