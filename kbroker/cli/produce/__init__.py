"""`kbroker produce TOPIC`: sends each line of standard input or of a file as a record."""

import random
from typing import TYPE_CHECKING

import trio

from kbroker.cli.shared.options.arguments import at_least
from kbroker.cli.shared.records.encoding import add_encode
from kbroker.cli.shared.remote import add_bootstrap, first_of, open_cluster, with_cluster
from kbroker.cli.shared.streams.line_input import Source
from kbroker.cli.shared.streams.text_input import text_encoding
from kbroker.cli.shared.times import TIME_FORMS
from kbroker.client.record_json.exports import FORM_FIELDS
from kbroker.client.records.producer import ALL_REPLICAS, Producer
from kbroker.common.inputs import UserError
from kbroker.storage.errors import MissingCodec
from kbroker.storage.record.compression import Codec, compress
from kbroker.system.tuning import tuned_for_throughput

from .destination import Destination, warn_of_lost_quorum
from .lines import Lines
from .sending import Sending

if TYPE_CHECKING:
    import argparse

    from kbroker.client.cluster import Cluster

ACKS = {"all": ALL_REPLICAS, "-1": ALL_REPLICAS, "1": 1, "0": 0}

_EPILOG = """\
Each line is a record. A file is checked whole before its first record is sent, also against the
topic's limits. Its records wait in a temporary file, but a file above 256 MiB is read twice. From a
pipe or a terminal, records are sent as they arrive, and an error says how many were stored and how
to go on. A pipe's records with a schema (docs/schemas.md) wait until all of them match it. With
`--acks all`, the default, the producer is idempotent.

If $SCHEMA_REGISTRY_URL or --registry-url names a registry that has the subject TOPIC-value or
TOPIC-key, values or keys are JSON for its latest schema. Tombstones and bytes with a schema id are
sent unchanged, and with --raw so are the others.

A topic that the command creates gets the partitions that the records name.

Lines may end with LF or CRLF. A blank line is a record, except with --json, --key-separator or a
schema for values, which skip it. A byte order mark is dropped, and UTF-16 with a mark is converted
to UTF-8. UTF-32 needs --encoding. Any other encoding is sent unchanged unless --encoding names it;
with --file, that causes a warning.

With --json, records have the form of those in a seed file or an export (docs/control.md). Only
`value` is required. Every record goes to TOPIC, even if its `topic` field names another one. An
object may span several lines, as jq prints it, and may be an item of an array. From a pipe, such an
object is sent as soon as its last line has arrived.

A line may have at most 64 MiB, and an indented object at most 64 Mi characters. Use `jq -c '.[]'`
to split a long array into lines.

examples:
  echo hello | kbroker produce orders
  kbroker produce orders --key-separator : --null NULL --header source=test < lines
  kbroker produce orders --file records.json --json --compression zstd
  kbroker produce orders --encode < orders.jsonl    # as Avro, Protobuf or JSON Schema
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    parser.add_argument(
        "topic",
        metavar="TOPIC",
        help="the topic to write to; if the broker creates it, standard error says so",
    )
    parser.add_argument(
        "--file",
        metavar="FILE",
        type=str,
        help="read lines from this file (default: standard input)",
    )
    decoding = parser.add_mutually_exclusive_group()
    decoding.add_argument(
        "--encoding",
        metavar="NAME",
        type=text_encoding,
        help="convert the input from this encoding to UTF-8, such as cp1252",
    )
    decoding.add_argument(
        "--binary",
        action="store_true",
        help="keep every byte between line feeds, including byte order marks and carriage returns",
    )
    parser.add_argument(
        "--json",
        action="store_true",
        help="the input is JSON records as written by `consume --json` or by another tool: one on "
        "each line, indented, or in an array",
    )
    parser.add_argument(
        "--exported-by",
        choices=FORM_FIELDS["exported_by"],
        metavar="TOOL",
        help="with --json: read records in the form of this tool, which is one of "
        f"{', '.join(FORM_FIELDS['exported_by'])} (default: each record's fields decide)",
    )
    for part in ("key", "value"):
        parser.add_argument(
            f"--{part}-encoding",
            choices=FORM_FIELDS[f"{part}_encoding"],
            help=f"with --json: how a string stands for the bytes of a {part}; auto is base64 if "
            "that gives bytes that are not UTF-8, and else text",
        )
    parser.add_argument(
        "--missing-value",
        choices=FORM_FIELDS["missing_value"],
        help="with --json: what an exported record without a value is (default: it is refused)",
    )
    parser.add_argument(
        "--large-numbers",
        choices=FORM_FIELDS["large_numbers"],
        help="with --json: keep numbers above 2^53 that the exporting tool has probably changed "
        "(default: they are refused)",
    )
    parser.add_argument(
        "--key-separator", metavar="TEXT", help="split each line into key and value at this text"
    )
    parser.add_argument("--key", metavar="TEXT", help="give every record this key")
    parser.add_argument(
        "--header",
        metavar="KEY=VALUE",
        action="append",
        default=[],
        help="add this header to every record; can be repeated",
    )
    parser.add_argument(
        "--null",
        metavar="TEXT",
        help="a key or value that equals this text is null (a null value is a tombstone)",
    )
    parser.add_argument(
        "--timestamp",
        metavar="TIME",
        help=f"give every record this timestamp: {TIME_FORMS} (default: now)",
    )
    parser.add_argument(
        "--allow-expired",
        action="store_true",
        help="send records that are older than the topic's retention, which then deletes them "
        "(default: a topic that this command creates gets a longer retention, and any other "
        "refuses them)",
    )
    parser.add_argument(
        "--partition",
        type=at_least(0),
        metavar="N",
        help="write to this partition (default: the key decides, as in Java's clients; without "
        "a key any partition)",
    )
    parser.add_argument(
        "--repartition",
        action="store_true",
        help="with --json: ignore the partitions in the lines, and let keys decide",
    )
    parser.add_argument(
        "--compression",
        "--compression-codec",
        choices=[codec.name.lower() for codec in Codec],
        default="none",
        help="compress batches with this codec (default: none)",
    )
    parser.add_argument(
        "--acks",
        choices=list(ACKS),
        default="all",
        help="which replicas must have a record before it counts as sent (default: all)",
    )
    parser.add_argument(
        "--no-idempotence",
        action="store_true",
        help="with --acks all: do not use a producer id and sequence numbers",
    )
    add_encode(parser)
    parser.add_argument(
        "--stream",
        action="store_true",
        help="send records as they are read, even from a file or with a schema (default: those "
        "wait until all of them are valid)",
    )
    add_bootstrap(parser)


def run(arguments: argparse.Namespace) -> int:
    if arguments.key is not None and arguments.key_separator is not None:
        raise UserError("--key and --key-separator cannot be combined.")
    if arguments.key_separator == "":
        raise UserError("--key-separator must not be empty.")
    if arguments.json and (arguments.key_separator or arguments.null is not None):
        raise UserError("--key-separator and --null cannot be combined with --json.")
    for name in ("repartition", "keep_schema_ids", *FORM_FIELDS):
        if getattr(arguments, name) and not arguments.json:
            raise UserError(f"--{name.replace('_', '-')} requires --json.")
    lines = Lines(arguments)
    source = Source(arguments.file)
    with tuned_for_throughput():
        with_cluster(arguments, lambda cluster: _produce(cluster, arguments, lines, source))
    return 0


def _codec(name: str) -> Codec:
    """Return the codec of that name. Raises UserError if this Python lacks it."""
    codec = Codec[name.upper()]
    try:
        compress(codec, b"")
    except MissingCodec as error:
        raise UserError(f"{error}.") from error
    return codec


async def _produce(
    cluster: Cluster, arguments: argparse.Namespace, lines: Lines, source: Source
) -> None:
    producer = Producer(
        cluster,
        arguments.topic,
        random.Random(),
        acks=ACKS[arguments.acks],
        codec=_codec(arguments.compression),
        idempotent=not arguments.no_idempotence,
    )
    destination = Destination(cluster, producer, arguments)
    await destination.look_up()
    try:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(warn_of_lost_quorum, producer, lambda: open_cluster(arguments))
            await Sending(arguments, source, lines, destination).run()
            nursery.cancel_scope.cancel()
    except BaseExceptionGroup as group:
        raise first_of(group) from None
