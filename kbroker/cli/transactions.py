"""`kbroker transactions`: shows transactions and aborts hanging ones."""

from functools import partial
from typing import TYPE_CHECKING

from kbroker.cli.shared.remote import (
    add_bootstrap,
    check_complete,
    existing_topics,
    partitions_of,
    with_cluster,
)
from kbroker.cli.shared.streams.output import (
    FAINT,
    WARNING,
    Column,
    add_json,
    print_heading,
    print_json,
    print_table,
)
from kbroker.cli.shared.times import now_ms, parse_duration_ms, time_text
from kbroker.client.admin.transactions import (
    ONGOING,
    abort_transaction,
    describe_transaction,
    hanging_transactions,
    list_transactions,
    open_transactions,
)
from kbroker.common.inputs import UserError
from kbroker.controller.topic_names import TRANSACTION_STATE

from .shared.options.arguments import add_action, add_actions, at_least, parse_partitions

if TYPE_CHECKING:
    import argparse

    from kbroker.cli.shared.streams.output import Json
    from kbroker.client.admin.transactions import OpenTransaction, TransactionDescription
    from kbroker.client.cluster import Cluster, TopicPartition

# The default transaction.max.timeout.ms: a transaction idle for longer has timed out.
OLDER_THAN = "15m"

_LIST_EPILOG = """\
JSON, for each transactional id:
  {"transactional_id", "coordinator", "producer_id", "state"}

example:
  kbroker transactions list --state Ongoing --open-for 1m
"""
_DESCRIBE_EPILOG = """\
JSON, for each transactional id:
  {"transactional_id", "coordinator", "producer_id", "producer_epoch", "state",
   "timeout_ms", "start_time_ms", "partitions": [{"topic", "partition"}]}
"""
_FIND_HANGING_EPILOG = """\
A transaction hangs if it is open in a partition and no coordinator will end it there. Consumers
with `read_committed` then wait at its first offset. If some partitions have no leader, the command
searches the others, and its error says what it could not check.

JSON, for each transaction:
  {"topic", "partition", "start_offset", "producer_id", "producer_epoch",
   "last_written", "transactional_id"}

example:
  kbroker transactions find-hanging orders:0-2
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    actions = add_actions(parser)
    listing = add_action(actions, "list", "list the transactional ids", epilog=_LIST_EPILOG)
    listing.add_argument(
        "--state",
        metavar="STATE",
        action="append",
        default=[],
        help="list only those in this state, such as Ongoing or Empty; can be repeated",
    )
    listing.add_argument(
        "--open-for",
        type=partial(parse_duration_ms, option="--open-for"),
        metavar="DURATION",
        help="list only those whose transaction began longer ago than this, such as 10m",
    )
    listing.add_argument(
        "--pattern",
        metavar="REGEX",
        help="list only those whose whole name matches this regular expression",
    )
    describe = add_action(
        actions,
        "describe",
        "show the last transaction of transactional ids",
        epilog=_DESCRIBE_EPILOG,
    )
    describe.add_argument("ids", metavar="TRANSACTIONAL_ID", nargs="+", help="one or more")
    hanging = add_action(
        actions,
        "find-hanging",
        "find transactions that are open in a partition and that no coordinator will end",
        epilog=_FIND_HANGING_EPILOG,
    )
    hanging.add_argument(
        "topics",
        metavar="TOPIC[:PARTITIONS]",
        nargs="*",
        help="search only these topics or partitions (default: all)",
    )
    hanging.add_argument(
        "--older-than",
        type=partial(parse_duration_ms, option="--older-than"),
        metavar="DURATION",
        default=OLDER_THAN,
        help="list only those that have not been written to for this long (default: %(default)s, "
        "the default of transaction.max.timeout.ms)",
    )
    abort = add_action(
        actions,
        "abort",
        "abort a transaction in one partition",
        "kbroker transactions abort orders:0 --start-offset 5",
    )
    abort.add_argument(
        "partition", metavar="TOPIC:PARTITION", help="the partition, such as orders:0"
    )
    abort.add_argument(
        "--start-offset",
        type=at_least(0),
        metavar="OFFSET",
        required=True,
        help="where the transaction begins, as find-hanging shows it",
    )
    for action in (listing, describe, hanging):
        add_json(action)
    for action in actions.choices.values():
        add_bootstrap(action)


def run(arguments: argparse.Namespace) -> int:
    if arguments.action == "list":
        open_for_ms = -1 if arguments.open_for is None else arguments.open_for
        with_cluster(arguments, lambda cluster: _list(cluster, arguments, open_for_ms))
    elif arguments.action == "describe":
        with_cluster(arguments, lambda cluster: _describe(cluster, arguments))
    elif arguments.action == "find-hanging":
        with_cluster(arguments, lambda cluster: _find_hanging(cluster, arguments))
    else:
        with_cluster(arguments, lambda cluster: _abort(cluster, arguments))
    return 0


def _style(state: Json) -> str:
    return WARNING if state == ONGOING else FAINT if state == "Empty" else ""


async def _list(cluster: Cluster, arguments: argparse.Namespace, open_for_ms: int) -> None:
    found = await list_transactions(
        cluster, states=arguments.state, open_for_ms=open_for_ms, pattern=arguments.pattern
    )
    rows: list[dict[str, Json]] = [
        {
            "transactional_id": each.transactional_id,
            "coordinator": each.coordinator,
            "producer_id": each.producer_id,
            "state": each.state,
        }
        for each in found
    ]
    if arguments.json:
        print_json(rows)
    else:
        columns = [
            Column("TRANSACTIONAL ID", "transactional_id"),
            Column("COORDINATOR", "coordinator"),
            Column("PRODUCER ID", "producer_id"),
            Column("STATE", "state", _style),
        ]
        print_table(columns, rows)
    await check_complete(cluster, TRANSACTION_STATE, "Transactional ids")


async def _describe(cluster: Cluster, arguments: argparse.Namespace) -> None:
    found = [await describe_transaction(cluster, each) for each in dict.fromkeys(arguments.ids)]
    if arguments.json:
        print_json([_shape(each) for each in found])
        return
    for each in found:
        print_heading(f"{each.transactional_id}: {each.state}")
        print(f"  coordinator {each.coordinator}")
        print(f"  producer {each.producer_id}, epoch {each.producer_epoch}")
        print(f"  timeout {each.timeout_ms} ms")
        if each.state == ONGOING and each.started_ms is not None:
            print(f"  began {time_text(each.started_ms)}")
        for topic, index in each.partitions:
            print(f"  in {topic}:{index}")


def _shape(each: TransactionDescription) -> dict[str, Json]:
    return {
        "transactional_id": each.transactional_id,
        "coordinator": each.coordinator,
        "producer_id": each.producer_id,
        "producer_epoch": each.producer_epoch,
        "state": each.state,
        "timeout_ms": each.timeout_ms,
        "start_time_ms": each.started_ms,
        "partitions": [{"topic": topic, "partition": index} for topic, index in each.partitions],
    }


async def _find_hanging(cluster: Cluster, arguments: argparse.Namespace) -> None:
    partitions: list[TopicPartition]
    if arguments.topics:
        wanted = [parse_partitions(text, "TOPIC") for text in arguments.topics]
        partitions = await partitions_of(cluster, wanted)
    else:
        topics = await existing_topics(cluster, [], internal=True)
        partitions = [(topic.name, each.index) for topic in topics for each in topic.partitions]
    found, failures = await hanging_transactions(
        cluster, partitions, now_ms() - arguments.older_than
    )
    rows = [_row(each) for each in found]
    if arguments.json:
        print_json(rows)
    elif not rows:
        if not failures:
            print("No transaction hangs.")
    else:
        columns = [
            Column("TOPIC", "topic"),
            Column("PARTITION", "partition"),
            Column("START OFFSET", "start_offset"),
            Column("PRODUCER ID", "producer_id"),
            Column("EPOCH", "producer_epoch"),
            Column("LAST WRITTEN", "last_written"),
            Column("TRANSACTIONAL ID", "transactional_id"),
        ]
        print_table(columns, rows)
    if failures:
        raise UserError(" ".join(map(str, failures)))


def _row(each: OpenTransaction) -> dict[str, Json]:
    return {
        "topic": each.topic,
        "partition": each.partition,
        "start_offset": each.start_offset,
        "producer_id": each.producer_id,
        "producer_epoch": each.producer_epoch,
        "last_written": time_text(each.last_written_ms),
        "transactional_id": each.transactional_id,
    }


async def _abort(cluster: Cluster, arguments: argparse.Namespace) -> None:
    wanted = parse_partitions(arguments.partition, "TOPIC:PARTITION")
    if wanted.partitions is None or len(wanted.partitions) != 1:
        raise UserError(f"{arguments.partition}: expected one partition, such as orders:0.")
    partitions = await partitions_of(cluster, [wanted])
    found, failures = await open_transactions(cluster, partitions)
    if failures:
        raise failures[0]
    for each in found:
        if each.start_offset == arguments.start_offset:
            await abort_transaction(cluster, each)
            print(
                f"Aborted the transaction of producer {each.producer_id} in {each.topic}:"
                f"{each.partition}."
            )
            return
    raise UserError(
        f"No open transaction begins at offset {arguments.start_offset} of {arguments.partition}."
    )
