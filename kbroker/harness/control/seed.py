"""The topics and records that a broker starts with, and the file that `--seed` reads them from.

Each line of the file is a JSON object: a topic, or a record as `kbroker consume --json` prints it.

    {"topic": "orders", "partitions": 3, "configs": {"cleanup.policy": "compact"}}
    {"topic": "orders", "key": "k", "value": "v"}

It can also be a gap in the offsets, a whole transaction, or a batch in a chosen form:

    {"topic": "orders", "gap": 3}
    {"topic": "orders", "transaction": "abort", "records": [{"value": "v"}]}
    {"topic": "orders", "batch": [{"value": "v"}], "compression": "gzip", "removed_last": 2}

`seed_registrations.py` describes the lines that register schemas. The objects may also be indented,
or be the items of an array. Records may be the exports of other tools, and those that name no topic
belong to the topic that was last described.

If the broker's retention would delete a record of the seed within a day, the age of the oldest
record is added to the topic's `retention.ms`. That record then stays as long as a new one would.
"""

from __future__ import annotations

import json
import os
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import groupby
from operator import itemgetter
from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias, TypeGuard

from kbroker.client.record_json.exports import FORM_FIELDS, named_form, tool_of
from kbroker.client.record_json.forms import (
    RECORD_FIELDS,
    GivenRecord,
    SchemaContext,
    is_exported,
    likely_schema_id,
    own_fields,
    parse_record,
    parse_timestamp,
    plain_runs,
)
from kbroker.client.record_json.input import JsonInput
from kbroker.client.record_json.notes import Notes
from kbroker.common.inputs import PARTITION_COUNT_MAX, TopicArgument, UserError, setting_text
from kbroker.common.text_files import read_text
from kbroker.storage.record.batch import MAGIC
from kbroker.system.tuning import PROCESS

from .batches import CODECS, RAW_SNAPPY, Batch
from .entries import Entry, Gap, Transaction
from .errors import InvalidArgument, unknown
from .seed_registrations import SCHEMA_LINE_FIELDS, parse_schema_line, schema_path

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Sequence

    from kbroker.client.cluster import Cluster

    from .messages import Fields
    from .seed_registrations import SchemaLine

    _Line: TypeAlias = tuple[int, str, str, Fields]  # its position, location, topic and fields
    # It gets a client, `Hub.spread_metadata`, and the topics whose records are to be written.
    PlantSchemas: TypeAlias = Callable[
        [Cluster, Callable[[], Awaitable[None]], list[str]],
        Awaitable[dict[str, list[Entry]] | None],
    ]

_DEFAULT_FIELDS: Final = (
    "key_subject",
    "key_version",
    "key_message",
    "value_subject",
    "value_version",
    "value_message",
    "decimals",
    "skip_rules",
    "keep_schema_ids",
    *FORM_FIELDS,
)
_TOPIC_FIELDS: Final = frozenset(
    ("topic", "partitions", "configs", "allow_expired", *_DEFAULT_FIELDS)
)
_GAP_FIELDS: Final = ("topic", "gap", "partition")
_TRANSACTION_FIELDS: Final = ("topic", "transaction", "records", "partition", "id")
_REMOVED_FIELDS: Final = ("removed_first", "removed_between", "removed_last")
_BATCH_FIELDS: Final = (
    *("topic", "batch", "partition", "compression", "skipped", *_REMOVED_FIELDS),
    *("append_time", "delete_horizon", "timestamps", "padded_bytes", "marker", "format"),
)
_FIELDS_OF_KINDS: Final = {
    "gap": _GAP_FIELDS,
    "transaction": _TRANSACTION_FIELDS,
    "batch": _BATCH_FIELDS,
}
_LINE_FIELDS: Final = RECORD_FIELDS.union(_TOPIC_FIELDS, *_FIELDS_OF_KINDS.values())
GAP_MAX: Final = 1_000_000_000  # also the offsets of a batch
SKIPPED_MAX: Final = 10**15
PADDED_BYTES_MAX: Final = 100 << 20
NAME_MAX: Final = 200  # characters of a transaction's id
NEEDS_REGISTRY: Final = "Start the schema registry too, with --registry or the option registry."


class Extent(NamedTuple):
    """The partition count that a topic's initial records need, and their oldest timestamp."""

    partition_count: int  # 0 if no entry names a partition
    oldest_ms: int | None  # None if no entry has a timestamp, or if the records may be expired


@dataclass(frozen=True, slots=True)
class Seed:
    """The topics and records to start with. If a topic is listed twice, its first entry counts."""

    topics: Sequence[TopicArgument] = ()
    records: dict[str, list[Entry]] = field(default_factory=dict)
    schemas: Sequence[SchemaLine] = ()
    # Registers the schemas. If the registry was not empty, their ids may differ from those in
    # `records`, and it returns the records to write instead. Raises ControlError or ClientError.
    plant_schemas: PlantSchemas | None = None
    # Apart from `records`, since a drill writes those later.
    extents: dict[str, Extent] = field(default_factory=dict)
    # The topics without those whose partitions only follow from their records.
    described: Sequence[TopicArgument] = ()
    paths: Sequence[str] = ()  # of the files that it was read from
    # The records before schemas have encoded them, if any have. Those stay when a schema changes.
    unencoded: dict[str, list[Entry]] = field(default_factory=dict)

    def after(self, topics: Sequence[TopicArgument]) -> Seed:
        """Return a copy with `topics` listed first, so that they override those of equal name."""
        return replace(self, topics=[*topics, *self.topics], described=[*topics, *self.described])


@PROCESS.postponing_collections()
def read_seed(
    paths: str | Sequence[str] | None,
    encode: Callable[[Seed], Seed] | None = None,
    fill: Callable[[str], str] = str,
) -> Seed:
    """Read initial topics and records from `--seed` files. Raises UserError, naming the line.

    `encode` encodes the records with their schemas, and is None without a schema registry. `fill`
    replaces placeholders in the text. Several files are read like one that joins them.
    """
    if paths is None:
        return Seed()
    paths = [paths] if isinstance(paths, str) else paths
    topics: dict[str, TopicArgument] = {}
    defaults: dict[str, Fields] = {}
    schemas: list[SchemaLine] = []
    entry_lines: list[_Line] = []
    notes = seed_notes()
    may_be_expired: set[str] = set()
    objects = ((path, *each) for path in paths for each in read_objects(path, fill))
    for position, (path, where, fields) in enumerate(objects):
        if _is_schema_line(fields):
            _check_names(fields, SCHEMA_LINE_FIELDS, where)
            if encode is None:
                raise UserError(f"{where} registers a schema. {NEEDS_REGISTRY}")
            schemas.append(parse_schema_line(fields, path, where, position))
            continue
        name = _topic_name(fields, where, next(reversed(topics), None))
        assert isinstance(fields, dict)
        if not fields.keys() <= _TOPIC_FIELDS or "topic" not in fields:
            if "value" not in fields and not _is_export(fields):  # perhaps a misspelled topic
                _check_names(fields, _LINE_FIELDS, where)
            entry_lines.append((position, where, name, fields))
        elif name in topics:
            raise UserError(f"{where} describes topic {name!r} a second time.")
        else:
            topics[name] = _topic(fields, where)
            defaults[name] = {n: fields[n] for n in _DEFAULT_FIELDS if n in fields}
            if fields.get("allow_expired"):
                may_be_expired.add(name)
    records: dict[str, list[Entry]] = {}
    for name, lines in groupby(entry_lines, itemgetter(2)):
        own = defaults.get(name, {})
        keeps_ids = own.get("keep_schema_ids", False)
        context = SchemaContext(name, bool(schemas), own, keeps_ids=keeps_ids, is_file=True)
        entries = _entries(list(lines), context, notes, is_served=encode is not None)
        records.setdefault(name, []).extend(entries)
    extents = {name: _extent(listed) for name, listed in records.items()}
    for name in sorted(may_be_expired & extents.keys()):
        extents[name] = extents[name]._replace(oldest_ms=None)
    described = list(topics.values())
    for name, extent in extents.items():
        topics.setdefault(name, TopicArgument(name, extent.partition_count or None, {}))
    seed = Seed(
        list(topics.values()),
        records,
        schemas,
        extents=extents,
        described=described,
        paths=paths,
    )
    return encode(seed) if schemas and encode else seed


def seed_notes() -> Notes:
    """Return a logger for hints about a `--seed` file's records, which suggests lines to add."""
    return Notes(
        advise=lambda topic, name, value: (
            f"describe the topic with {json.dumps({'topic': topic, name: value})}"
        )
    )


def seed_files(path: str) -> list[str]:
    """List the absolute paths of a `--seed` file and of the schema files that it names.

    Errors in the file are ignored here, since `read_seed` reports them.
    """
    paths = [path]
    with suppress(UserError):
        for _, fields in read_objects(path):
            if _is_schema_line(fields) and isinstance(fields.get("file"), str):
                paths.append(schema_path(path, fields["file"]))
    return list(dict.fromkeys(map(os.path.abspath, paths)))


def parse_entry(
    entry: object, where: str, partition: int | None, context: SchemaContext, notes: Notes
) -> Entry:
    """Parse a record, an offset gap, a transaction or a batch. Raises InvalidArgument.

    `partition` applies unless the entry names its own.
    """
    kinds = [each for each in _FIELDS_OF_KINDS if isinstance(entry, dict) and each in entry]
    if not (isinstance(entry, dict) and kinds):
        return placed(parse_given(entry, where, context, notes), partition)
    _check_names(entry, _FIELDS_OF_KINDS[kinds[0]], where)
    if (own := entry.get("partition")) is not None:
        partition = _whole_number(own, f"{where}: partition", 0, PARTITION_COUNT_MAX)
    if "gap" in entry:
        return Gap(_whole_number(entry["gap"], f"{where}: gap", 1, GAP_MAX), partition or 0)
    field_name = "batch" if "batch" in entry else "records"
    if not isinstance(listed := entry.get(field_name, []), list):
        raise InvalidArgument(f"{where}: {field_name} must be a list.")
    records = [
        placed(parse_given(each, f"{where}: record {number}", context, notes), partition)
        for number, each in enumerate(listed, 1)
    ]
    return (_batch if "batch" in entry else _transaction)(entry, where, records, partition or 0)


def named_partitions(entries: Iterable[Entry]) -> list[int | None]:
    """Return the partitions of records, and of entries without any, once. None means not set."""
    return list({each.partition: None for each in _flattened(entries)})


def records_of(entries: Iterable[Entry]) -> list[GivenRecord]:
    """Return the records among entries and in their batches and transactions, even aborted ones."""
    return [each for each in _flattened(entries) if isinstance(each, GivenRecord)]


def _flattened(entries: Iterable[Entry]) -> list[Entry]:
    """Replace each entry that has records with them."""
    found: list[Entry] = []
    for entry in entries:
        if isinstance(entry, (GivenRecord, Gap)) or not entry.records:
            found.append(entry)
        else:
            found += entry.records
    return found


def with_records(entries: Iterable[Entry], records: Iterable[GivenRecord]) -> list[Entry]:
    """Return a copy of `entries` with each record, even a nested one, replaced from `records`."""
    remaining = iter(records)

    def replaced(entry: Entry) -> Entry:
        if isinstance(entry, Transaction | Batch):
            return entry._replace(records=[next(remaining) for _ in entry.records])
        return entry if isinstance(entry, Gap) else next(remaining)

    return [replaced(each) for each in entries]


def parse_given(record: object, where: str, context: SchemaContext, notes: Notes) -> GivenRecord:
    """Parse a record, given as a bare value or as an object of fields. Raises InvalidArgument."""
    if not isinstance(record, dict) or "base64" in record:
        # Without a schema, a bare list is more likely a mistaken [key, value] than JSON.
        record, context = {"value": record}, context._replace(stores_json=False)
    try:
        fields = own_fields(record, where, context, context.defaults, notes)
        return parse_record(fields, where, context)
    except UserError as error:
        raise InvalidArgument(str(error)) from error


def _transaction(
    fields: Fields, where: str, records: list[GivenRecord], partition: int
) -> Transaction:
    ending, name = fields["transaction"], fields.get("id")
    if name is not None and not (
        isinstance(name, str) and name.isprintable() and 0 < len(name) <= NAME_MAX
    ):
        raise InvalidArgument(f"{where}: id must be a text of 1 to {NAME_MAX} characters.")
    if ending not in ("commit", "abort") and not (ending == "open" and name):
        raise InvalidArgument(
            f'{where}: transaction must be "commit" or "abort", or "open" with an id.'
        )
    return Transaction(ending == "commit", records, partition, name or "", ending == "open")


def _batch(fields: Fields, where: str, records: list[GivenRecord], partition: int) -> Batch:
    given = {name: each for name, each in fields.items() if each is not None}

    def number(name: str, maximum: int) -> int:
        return _whole_number(given.get(name, 0), f"{where}: {name}", 0, maximum)

    def time_ms(name: str) -> int | None:
        try:
            return parse_timestamp(given.get(name), f"{where}: {name}")
        except UserError as error:
            raise InvalidArgument(str(error)) from error

    def flag(name: str, *, default: bool) -> bool:
        if not isinstance(found := given.get(name, default), bool):
            raise InvalidArgument(f"{where}: {name} must be true or false.")
        return found

    if (compression := given.get("compression", "none")) not in list(CODECS):
        raise InvalidArgument(f"{where}: {unknown('compression', str(compression), CODECS)}")
    first, between, last = (number(each, GAP_MAX) for each in _REMOVED_FIELDS)
    is_marker = flag("marker", default=False)
    batch = Batch(
        records,
        partition,
        compression,
        skipped=number("skipped", SKIPPED_MAX),
        removed_first=first,
        removed_between=between,
        removed_last=last + is_marker,
        append_time_ms=time_ms("append_time"),
        delete_horizon_ms=time_ms("delete_horizon"),
        has_timestamps=flag("timestamps", default=True),
        padded_bytes=number("padded_bytes", PADDED_BYTES_MAX),
        is_marker=is_marker,
        format=number("format", MAGIC) if "format" in given else MAGIC,
    )
    if not 0 < batch.offset_count <= GAP_MAX:
        raise InvalidArgument(f"{where}: a batch must take from 1 to {GAP_MAX} offsets.")
    if is_marker and (records or batch.offset_count > 1):
        raise InvalidArgument(f"{where}: a marker has neither records nor removed offsets.")
    if not records and (compression != "none" or batch.delete_horizon_ms is not None):
        raise InvalidArgument(f"{where}: an empty batch has no compression and no delete_horizon.")
    if batch.padded_bytes and compression != "gzip":
        raise InvalidArgument(f'{where}: padded_bytes needs the compression "gzip".')
    if batch.format < MAGIC:
        _check_old_format(batch, where)
    return batch


def _check_old_format(batch: Batch, where: str) -> None:
    for is_given, what in (
        (not batch.records or batch.removed_last, "offsets after its last record"),
        (any(each.headers for each in batch.records), "headers"),
        (batch.compression in ("zstd", RAW_SNAPPY), f"the compression {batch.compression}"),
        (batch.padded_bytes or batch.delete_horizon_ms is not None, "padding or a delete_horizon"),
        (not batch.format and batch.append_time_ms is not None, "an append_time"),
    ):
        if is_given:
            raise InvalidArgument(f"{where}: a batch of format {batch.format} cannot have {what}.")


def read_objects(path: str, fill: Callable[[str], str] = str) -> Iterator[tuple[str, object]]:
    """Yield (location, JSON object) for each object in a `--seed` file. Raises UserError."""
    # Not splitlines, which also splits at characters that a JSON string may contain.
    text = fill(read_text(path, "The seed", "surrogateescape"))
    lines = text.replace("\r\n", "\n").replace("\r", "\n").split("\n")
    return JsonInput(f"The seed {path}, line").read_all(lines)


def _entries(
    lines: list[_Line], context: SchemaContext, notes: Notes, *, is_served: bool
) -> Iterator[Entry]:
    """Parse a topic's lines. `is_served` says that a registry runs. Raises UserError."""
    for run in plain_runs([each[3] for each in lines], context):
        if isinstance(run, list):
            yield from run
            continue
        position, where, _, fields = lines[run]
        entry = parse_entry(fields, where, None, context._replace(position=position), notes)
        if isinstance(entry, Transaction) and entry.name:
            raise UserError(f"{where}: a transaction in a seed must be whole, and have no id.")
        parts = [part for each in records_of([entry]) for part in each.unencoded]
        if parts and not context.has_registry:
            subject = parts[0].schema.subject or parts[0].subjects[0]
            raise UserError(
                f"{where} names a schema, but no line of the seed registers one. Add a line such "
                f'as {{"subject": "{subject}", "file": "schema.avsc"}}.'
            )
        keeps_ids = fields.get("keep_schema_ids", context.keeps_ids) is True
        is_unchecked = is_served and not (context.has_registry or keeps_ids) and _is_export(fields)
        if is_unchecked and isinstance(entry, GivenRecord) and (found := likely_schema_id(entry)):
            raise UserError(
                f"{where} was exported with the schema id {found}, which may get another schema "
                "here. Register its schema in the seed. To keep the id, "
                f"{notes.advise(context.topic, 'keep_schema_ids', True)}."
            )
        yield entry


def _extent(entries: Sequence[Entry]) -> Extent:
    counts = (index + 1 for index in named_partitions(entries) if index is not None)
    times = [each.timestamp_ms for each in records_of(entries)]
    times += [each.append_time_ms for each in entries if isinstance(each, Batch)]
    oldest_ms = min((each for each in times if each is not None), default=None)
    return Extent(max(counts, default=0), oldest_ms)


def _topic_name(fields: object, where: str, above: str | None) -> str:
    """Return the topic that a line of a `--seed` file names. Raises UserError.

    A record exported by another tool may name none. It gets `above`, the last topic described.
    """
    if isinstance(fields, dict) and isinstance(name := fields.get("topic"), str):
        return name
    if not isinstance(fields, dict) or not _is_export(fields):
        raise UserError(f'{where} must be an object with a "topic".')
    if above is None:
        raise UserError(f'{where} has no topic. Put {{"topic": "NAME"}} on a line above.')
    return above


def _is_export(fields: Fields) -> bool:
    if is_exported(fields):
        return True
    return (
        tool_of({name: each for name, each in fields.items() if name not in FORM_FIELDS})
        is not None
    )


def _is_schema_line(fields: object) -> TypeGuard[Fields]:
    return isinstance(fields, dict) and "subject" in fields and "topic" not in fields


def placed(record: GivenRecord, partition: int | None) -> GivenRecord:
    return record if record.partition is not None else record._replace(partition=partition)


def _whole_number(value: object, where: str, minimum: int, maximum: int) -> int:
    if type(value) is not int or not minimum <= value <= maximum:
        raise InvalidArgument(f"{where} must be a whole number from {minimum} to {maximum}.")
    return value


def _topic(fields: Fields, where: str) -> TopicArgument:
    count, configs = fields.get("partitions"), fields.get("configs", {})
    if count is not None and not (type(count) is int and 0 < count <= PARTITION_COUNT_MAX):
        raise UserError(f"{where}: {count!r} is not a valid number of partitions.")
    if not isinstance(configs, dict):
        raise UserError(f"{where}: configs must be an object.")
    for name in ("keep_schema_ids", "allow_expired"):
        if not isinstance(fields.get(name, False), bool):
            raise UserError(f"{where}: {name} must be true or false.")
    named_form(fields, where)
    texts = {key: setting_text(f"{where}: {key}", value) for key, value in configs.items()}
    return TopicArgument(fields["topic"], count, texts)


def _check_names(fields: Fields, known: Collection[str], where: str) -> None:
    for name in fields:
        if name not in known:
            raise InvalidArgument(f"{where}: {unknown('field', str(name), sorted(known))}")
