"""`kbroker topics delete-records`: delete the records before an offset or a time."""

import json
from typing import TYPE_CHECKING

from kbroker.cli.shared.options.arguments import add_action, at_least, parse_partitions
from kbroker.cli.shared.remote import existing_topics, partitions_of, with_cluster
from kbroker.cli.shared.times import TIME_FORMS, parse_time_ms
from kbroker.client.admin.topics import delete_records
from kbroker.client.records.reading import END, offsets_for
from kbroker.common.inputs import UserError
from kbroker.common.text_files import read_text

if TYPE_CHECKING:
    import argparse

    from kbroker.cli.shared.options.arguments import Actions
    from kbroker.client.cluster import Cluster, TopicPartition


def add_delete_records(actions: Actions) -> None:
    records = add_action(
        actions,
        "delete-records",
        "delete the oldest records of partitions",
        "kbroker topics delete-records orders:0 --before-offset 1000",
    )
    records.add_argument(
        "topics", metavar="TOPIC[:PARTITIONS]", nargs="*", help="the topics or partitions"
    )
    before = records.add_mutually_exclusive_group(required=True)
    before.add_argument(
        "--before-offset", type=at_least(0), metavar="N", help="delete records before this offset"
    )
    before.add_argument(
        "--before", metavar="TIME", help=f"delete records older than this time: {TIME_FORMS}"
    )
    before.add_argument("--all", action="store_true", help="delete all records")
    before.add_argument(
        "--offset-json-file",
        metavar="FILE",
        type=str,
        help="read the offsets from a JSON file in the format of kafka-delete-records",
    )


def run(arguments: argparse.Namespace) -> None:
    given = arguments.offset_json_file is not None
    if given == bool(arguments.topics):
        raise UserError(
            "--offset-json-file cannot be combined with topics on the command line."
            if given
            else "No topics were given. Example: kbroker topics delete-records orders:0 --all."
        )
    offsets = _read_offsets(arguments.offset_json_file) if given else {}
    wanted = [parse_partitions(text, "TOPIC") for text in arguments.topics]
    before = None if arguments.before is None else parse_time_ms(arguments.before, "--before")

    async def delete(cluster: Cluster) -> None:
        if given:
            await existing_topics(cluster, sorted({topic for topic, _ in offsets}))
            limits = offsets
        else:
            partitions = await partitions_of(cluster, wanted)
            limits = dict.fromkeys(partitions, arguments.before_offset if before is None else END)
            if arguments.all:
                limits = dict.fromkeys(partitions, END)
            elif before is not None:
                limits = await offsets_for(cluster, dict.fromkeys(partitions, before))
        outcomes = await delete_records(cluster, limits)
        for (topic, index), start in sorted(outcomes.done.items()):
            print(f"{topic}-{index} now starts at offset {start}.")
        if outcomes.failures:
            raise UserError(" ".join(map(str, outcomes.failures)))

    with_cluster(arguments, delete)


def _read_offsets(path: str) -> dict[TopicPartition, int]:
    """Read the offsets in a kafka-delete-records file, in which -1 means the end.

    The format is {"partitions": [{"topic": "t", "partition": 0, "offset": 5}]}.
    """
    option = f"--offset-json-file {path}"
    try:
        document = json.loads(read_text(path, "--offset-json-file"))
    except ValueError as error:
        raise UserError(f"{option}: the file is not valid JSON: {error}.") from error
    try:
        entries = document["partitions"]
        offsets = {(entry["topic"], entry["partition"]): entry["offset"] for entry in entries}
    except (KeyError, TypeError) as error:
        raise UserError(
            f"{option}: expected {{'partitions': [{{'topic', 'partition', 'offset'}}]}}."
        ) from error
    for (topic, index), offset in offsets.items():
        if not (isinstance(topic, str) and type(index) is int and type(offset) is int):
            raise UserError(
                f"{option}: Invalid entry {topic!r}, {index!r}, {offset!r}: topic must be a "
                "string, partition and offset integers."
            )
    return offsets
