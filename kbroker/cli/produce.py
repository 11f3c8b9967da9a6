"""`kbroker produce TOPIC`: sends each line of standard input or of a file as a record."""

from __future__ import annotations

import random
import sys
from contextlib import closing, suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import trio

from kbroker.cli.shared.records.encoding import (
    Encoder,
    Held,
    add_encode,
    advise_option,
    schema_context,
)
from kbroker.cli.shared.records.expiry import Expiry
from kbroker.cli.shared.remote import add_bootstrap, first_of, open_cluster, with_cluster
from kbroker.cli.shared.streams.line_input import LineSplitter, Source
from kbroker.cli.shared.streams.output import count_text, printable
from kbroker.cli.shared.streams.progress import meter
from kbroker.cli.shared.streams.text_input import text_encoding
from kbroker.cli.shared.times import TIME_FORMS, now_ms, parse_time_ms
from kbroker.client.errors import ClientError
from kbroker.client.record_json.exports import FORM_FIELDS
from kbroker.client.record_json.forms import (
    SCHEMA_FIELDS,
    GivenRecord,
    JsonPart,
    given_record,
    json_parts,
    own_fields,
    parse_record,
    plain_runs,
)
from kbroker.client.record_json.input import JsonInput
from kbroker.client.record_json.notes import Notes
from kbroker.client.records.producer import ALL_REPLICAS, Producer
from kbroker.common.inputs import PARTITION_COUNT_MAX, UserError
from kbroker.storage.record.compression import Codec
from kbroker.system.tuning import tuned_for_throughput

from .shared.options.arguments import at_least, parse_settings

if TYPE_CHECKING:
    import argparse
    from collections.abc import Callable
    from contextlib import AbstractAsyncContextManager

    from kbroker.cli.shared.streams.progress import Meter
    from kbroker.client.cluster import Cluster

BUFFER_BYTES_MAX = 1024 * 1024
STALLED_S = 6.0  # before a missing quorum is suspected
IDLE_S = 3.0  # before the user is told that records wait for the end of the input
HELD_NOTICE = "Records with a schema are sent when the input ends. --stream sends them at once."
ENCODING_FIX = "--encoding cp1252 converts Windows text."
ACKS = {"all": ALL_REPLICAS, "-1": ALL_REPLICAS, "1": 1, "0": 0}

_EPILOG = """\
Each line is a record, and is sent as soon as it is read. An invalid line ends the command: the
lines before it are sent, and the error says how many. Records with a schema (docs/schemas.md) are
sent only if all of them match it, unless you give --stream. With `--acks all`, the default, the
producer is idempotent.

Lines may end with LF or CRLF. A blank line is a record, except with --json or --key-separator,
which skip it. A byte order mark is dropped, and UTF-16 with a mark is converted to UTF-8. Any other
encoding is sent unchanged unless --encoding names it; with --file, that causes a warning.

With --json, records have the form of those in a seed file or an export (docs/control.md).
Only `value` is required, and `topic` does not choose the topic. An indented object, alone or in an
array, is sent when its last line arrives.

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
    lines = _Lines(arguments)
    source = Source(arguments.file)
    with tuned_for_throughput():
        with_cluster(arguments, lambda cluster: _produce(cluster, arguments, lines, source))
    return 0


class _Lines:
    """Converts input lines to records."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        headers = parse_settings(arguments.header, "--header")
        self._headers: list[tuple[str, bytes | None]] = [
            (key, value.encode("utf-8", "surrogateescape")) for key, value in headers.items()
        ]
        self._separator = _encoded(arguments.key_separator)
        self._key = _encoded(arguments.key)
        self._null = _encoded(arguments.null)
        self._partition: int | None = arguments.partition
        self._is_json: bool = arguments.json
        self._repartition: bool = arguments.repartition
        self._timestamp_ms = (
            None
            if arguments.timestamp is None
            else parse_time_ms(arguments.timestamp, "--timestamp")
        )
        self.topic: str = arguments.topic
        self._splitter = LineSplitter(arguments)
        self._count = 0
        self._json = JsonInput("Line", ENCODING_FIX)
        self._notes = Notes(lambda text: print(printable(text), file=sys.stderr), advise_option)
        self._context = schema_context(arguments)._replace(is_file=True)
        named = {n: form for n in FORM_FIELDS if (form := getattr(arguments, n)) is not None}
        self._defaults = {**self._context.defaults, **named}
        if self._key is not None:  # a key that is replaced is no reason to refuse a record
            self._defaults["key_encoding"] = "text"
        self._has_schema = bool(self._context.defaults or self._context.encodes_values)
        self._parts: dict[tuple[bool, bool], tuple[JsonPart, ...]] = {}  # by which are null
        self._encoder = Encoder(arguments, self._notes)
        self.is_streamed: bool = arguments.stream
        self.has_met_schema = self._has_schema

    def convert(
        self, data: bytes, cluster: Cluster, partition_count: int, records: list[GivenRecord]
    ) -> None:
        """Add the records of the lines that `data` completes. Empty `data` ends the input.

        Blocks. Raises UserError at an invalid line, after adding those before it.
        """
        lines = self._splitter.lines(data)
        with self._encoder.working():
            if self._is_json:
                self._add_json(lines, cluster, partition_count, records)
            else:
                self._add_text(lines, records)
        self._count += len(lines)
        if not data:
            self._json.finish()

    def _add_text(self, lines: list[bytes], records: list[GivenRecord]) -> None:
        """Add a record for each line, except for a blank one that cannot be a record."""
        key, separator, null, has_schema = self._key, self._separator, self._null, self._has_schema
        headers, timestamp_ms, partition = self._headers, self._timestamp_ms, self._partition
        for number, line in enumerate(lines, self._count + 1):
            value = line
            if separator is not None:
                key, found, value = line.partition(separator)
                if not found and not line.strip():
                    continue
                if not found:
                    raise UserError(
                        f"Line {number} does not contain the key separator "
                        f"{separator.decode(errors='replace')!r}."
                    )
            own_key, own_value = None if key == null else key, None if value == null else value
            record = given_record((own_key, own_value, headers, timestamp_ms, partition, ()))
            if not has_schema:
                records.append(record)
            elif line.strip():
                records.append(self._encoded_line(record, f"Line {number}"))

    def _encoded_line(self, record: GivenRecord, where: str) -> GivenRecord:
        """Encode a record of text, whose schemas the options name in the same way for each line."""
        contents = {"key": record.key, "value": record.value}
        if (parts := self._parts.get(nulls := (record.key is None, record.value is None))) is None:
            parts = self._parts[nulls] = json_parts(contents, [], where, self._context)
        own = tuple([each._replace(content=contents[each.name], where=where) for each in parts])
        return self._encoder.encode(given_record((*record[:-1], own))) if own else record

    def _add_json(
        self, lines: list[bytes], cluster: Cluster, partition_count: int, records: list[GivenRecord]
    ) -> None:
        context, is_placed = self._context, self._repartition or self._partition is not None
        partition_max = PARTITION_COUNT_MAX if is_placed else partition_count - 1
        has_options = is_placed or self._headers or self._timestamp_ms is not None
        plain = context._replace(
            defaults=self._defaults,
            stores_json=self._encoder.has_no_subjects,
            keeps_ids=context.keeps_ids or self._encoder.is_own_export,
        )
        for chunk in self._json.read(lines):
            for run in plain_runs(chunk.values, plain, partition_max):
                if isinstance(run, list):
                    records += map(self._with_options, run) if has_options else run
                    continue
                given = self._parse_json(chunk.values[run], where := chunk.where(run), cluster)
                if given.partition is not None and given.partition > partition_max:
                    raise UserError(
                        f"{where}: there is no partition {given.partition}. The partitions of "
                        f"{self.topic} are 0 to {partition_max}. --repartition lets keys decide."
                    )
                records.append(self._finished(given))

    def _finished(self, given: GivenRecord) -> GivenRecord:
        """Apply the options to a record, and encode the parts that have a schema."""
        record = self._encoder.choose(self._with_options(given))
        self.has_met_schema |= bool(record.unencoded)
        return self._encoder.encode(record) if record.unencoded else record

    def _with_options(self, given: GivenRecord) -> GivenRecord:
        key, value, headers, timestamp_ms, partition, unencoded = given
        if self._timestamp_ms is not None:
            timestamp_ms = self._timestamp_ms
        if self._repartition or self._partition is not None:
            partition = self._partition
        return given_record(
            (key, value, headers + self._headers, timestamp_ms, partition, unencoded)
        )

    def _parse_json(self, record: object, where: str, cluster: Cluster) -> GivenRecord:
        fields = own_fields(record, where, self._context, self._defaults, self._notes)
        self.has_met_schema |= not SCHEMA_FIELDS.isdisjoint(fields)
        if self._key is not None:
            fields = {n: v for n, v in fields.items() if not n.startswith("key_")}
            fields["key"] = self._key
        given = parse_record(fields, where, self._context)
        if not self._context.has_registry:
            self._encoder.check_plain(fields, given, where, cluster)
            if fields.get("keep_schema_ids", self._context.keeps_ids) is not True:
                self._encoder.check_schema_id(fields, given, where, cluster)
        return given


def _encoded(text: str | None) -> bytes | None:
    """Return the original bytes of a command-line argument, which need not be UTF-8."""
    return None if text is None else text.encode("utf-8", "surrogateescape")


async def start_producer(cluster: Cluster, producer: Producer) -> None:
    """Start the producer. Raises ClientError if that fails, and early if the quorum is lost.

    A broker that gets no producer ids from a controller only reports a loading coordinator.
    """
    with trio.move_on_after(STALLED_S):
        await producer.start()
        return
    from kbroker.client.admin.liveness import check_quorum

    await check_quorum(cluster)
    await producer.start()


async def warn_of_lost_quorum(
    producer: Producer, connect: Callable[[], AbstractAsyncContextManager[Cluster]]
) -> None:
    """Print one warning if records are stuck while there is no quorum; the producer keeps trying.

    The check needs connections of its own, because the producer's are waiting for responses.
    """
    while True:
        sent_count = producer.sent_count
        await trio.sleep(STALLED_S)
        if not producer.buffered_bytes or producer.sent_count != sent_count:
            continue
        from kbroker.client.admin.liveness import check_quorum

        with suppress(ClientError):  # if no broker responds, the producer's own error says so
            async with connect() as cluster:
                try:
                    await check_quorum(cluster)
                except ClientError as error:
                    print(f"{error} Still trying.", file=sys.stderr)
                    return


async def _produce(
    cluster: Cluster, arguments: argparse.Namespace, lines: _Lines, source: Source
) -> None:
    producer = Producer(
        cluster,
        arguments.topic,
        random.Random(),
        acks=ACKS[arguments.acks],
        codec=Codec[arguments.compression.upper()],
        idempotent=not arguments.no_idempotence,
    )
    is_new = not await cluster.has_topic(arguments.topic)
    await start_producer(cluster, producer)
    count = producer.partition_count
    if is_new:
        created = f"was created with {count_text(count, 'partition')}"
        print(f"Topic {arguments.topic!r} did not exist, and {created}.", file=sys.stderr)
    if arguments.partition is not None and arguments.partition >= count:
        raise UserError(
            f"--partition {arguments.partition}: the partitions of {arguments.topic} are 0 to "
            f"{count - 1}."
        )
    expiry = Expiry(cluster, arguments.topic, is_new=is_new, is_allowed=arguments.allow_expired)
    try:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(warn_of_lost_quorum, producer, lambda: open_cluster(arguments))
            await _Sending(cluster, producer, lines, source, expiry).run()
            nursery.cancel_scope.cancel()
    except BaseExceptionGroup as group:
        raise first_of(group) from None


@dataclass(slots=True)
class _Sending:
    """Sends every input line as a record.

    From the first record with a schema on, nothing is sent until all of the input is known to fit,
    unless it is typed or streamed.
    """

    cluster: Cluster
    producer: Producer
    lines: _Lines
    source: Source
    expiry: Expiry
    held: Held = field(default_factory=Held)
    has_told: bool = False  # that records are held

    async def run(self) -> None:
        """Raise UserError if the input is unreadable or invalid."""
        source, producer = self.source, self.producer
        with meter("produce", source.size_bytes, other_is_terminal=source.is_terminal) as progress:
            try:
                with closing(self.held):
                    await self._send_all(progress)
            except UserError as error:
                if self.lines.has_met_schema and not producer.sent_count:
                    raise UserError(f"{error} Nothing was sent.") from error
                sent = count_text(producer.sent_count, "record was", "records were")
                raise UserError(f"{error} Before that, {sent} sent.") from error

    async def _send_all(self, progress: Meter) -> None:
        read_bytes, size = 0, None
        while size != 0:
            records: list[GivenRecord] = []
            try:
                size = await trio.to_thread.run_sync(self._read, records, abandon_on_cancel=True)
            except UserError:
                if not self._is_holding():
                    await self.expiry.check(records)
                    await self._send(records)
                raise
            await self.expiry.check(records)
            if self._is_holding():
                self.held.add(records)
            else:
                await self._send(records)
            read_bytes += size
            progress.update(read_bytes, self.producer.sent_count, read_bytes)
        for records in self.held.chunks():
            await self._send(records)
            progress.update(read_bytes, self.producer.sent_count, read_bytes)

    def _read(self, records: list[GivenRecord]) -> int:
        """Add the next chunk's records, and return its size. Blocks."""
        if self.held and not self.has_told and not self.source.has_more(IDLE_S):
            self.has_told = True
            print(HELD_NOTICE, file=sys.stderr)
        data = self.source.read_some()
        self.lines.convert(data, self.cluster, self.producer.partition_count, records)
        return len(data)

    def _is_holding(self) -> bool:
        return self.lines.has_met_schema and not (self.lines.is_streamed or self.source.is_terminal)

    async def _send(self, records: list[GivenRecord]) -> None:
        await self.producer.write(records, now_ms(), BUFFER_BYTES_MAX)
