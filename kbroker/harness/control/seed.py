"""The topics and records that a broker starts with, and the file that `--seed` reads them from.

Each line of the file is a JSON object: a topic, or a record as `kbroker consume --json` prints it.

    {"topic": "orders", "partitions": 3, "configs": {"cleanup.policy": "compact"}}
    {"topic": "orders", "key": "k", "value": "v"}

`entry_parsing.py` describes the lines of gaps, transactions and batches, and
`seed_registrations.py` those of schemas. `kbroker topics export` writes a seed between the lines
EXPORT_BEGIN and EXPORT_END, so that one which was cut short is noticed.

The objects may also be indented, or be the items of an array. Records may be the exports of other
tools, and those that name no topic belong to the topic that was last described.

If the broker's retention would delete a record of the seed within a day, the age of the oldest
record is added to the topic's `retention.ms`. That record then stays as long as a new one would.
"""

import json
import os
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol, TypeGuard

from kbroker.client.record_json.exports import FORM_FIELDS, named_form, tool_of
from kbroker.client.record_json.forms import (
    EXPORT_BEGIN,
    EXPORT_END,
    PARTS,
    RECORD_FIELDS,
    GivenRecord,
    SchemaContext,
    given_record,
    is_exported,
    likely_schema_id,
    plain_tuples,
)
from kbroker.client.record_json.input import JsonInput
from kbroker.client.record_json.notes import Notes
from kbroker.common.inputs import PARTITION_COUNT_MAX, TopicArgument, UserError, setting_text
from kbroker.common.text_files import read_text
from kbroker.system.tuning import PROCESS

from .batches import Batch
from .entries import Entry, Gap, Transaction
from .entry_parsing import FIELDS_OF_KINDS, check_names, parse_entry
from .seed_registrations import (
    SCHEMA_LINE_FIELDS,
    USE_FIELDS,
    parse_schema_line,
    parse_uses,
    schema_path,
)

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Sequence

    from kbroker.client.cluster import Cluster
    from kbroker.client.record_json.input import Chunk
    from kbroker.storage.record.scanner import New

    from .messages import Fields
    from .node import Node
    from .seed_registrations import SchemaLine, SchemaUses

    class Nodes(Protocol):
        """The part of the `Hub` that planting schemas needs."""

        async def running(self) -> Iterable[Node]: ...

        async def spread_metadata(self) -> None: ...

    # It also gets the topics whose records are to be written.
    type PlantSchemas = Callable[
        [Nodes, Cluster, list[str]], Awaitable[dict[str, list[Entry]] | None]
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
    "raw",
    *FORM_FIELDS,
)
_TOPIC_FIELDS: Final = frozenset(
    ("topic", "partitions", "configs", "allow_expired", *_DEFAULT_FIELDS)
)
_LINE_FIELDS: Final = RECORD_FIELDS.union(_TOPIC_FIELDS, *FIELDS_OF_KINDS.values())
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
    schema_uses: dict[str, SchemaUses] = field(default_factory=dict)  # by topic
    exported: Collection[str] = ()  # the topics whose records must be stored as they were

    def after(self, topics: Sequence[TopicArgument]) -> Seed:
        """Return a copy with `topics` listed first, so that they override those of equal name."""
        return replace(self, topics=[*topics, *self.topics], described=[*topics, *self.described])


class Run(NamedTuple):
    """Consecutive objects of a chunk that are entries of one topic."""

    topic: str
    chunk: Chunk
    start: int
    stop: int
    position: int  # of the chunk's first object among those of the seed
    is_export: bool  # they are between EXPORT_BEGIN and EXPORT_END


class SeedReader:
    """Reads a seed as its chunks come, and keeps all but its entries. Raises UserError."""

    def __init__(self, *, has_registry: bool) -> None:
        self.topics: dict[str, TopicArgument] = {}
        self.schemas: list[SchemaLine] = []
        self.schema_uses: dict[str, SchemaUses] = {}
        self.may_be_expired: set[str] = set()
        self.exported: set[str] = set()  # the topics that an export describes
        self._has_registry = has_registry
        self._subjects: set[str] = set()
        self._defaults: dict[str, Fields] = {}
        self._position = 0
        self._export_where: str | None = None  # of the first line of an export that has not ended
        self._notes = seed_notes()

    def runs(self, path: str, chunks: Iterable[Chunk]) -> Iterator[Run]:
        """Read a whole file, and yield the objects that are entries."""
        for chunk in self._explained(chunks):
            yield from self._runs_of(path, chunk)
        self._check_ended()

    def context(self, topic: str) -> SchemaContext:
        """Return what a topic's entries are parsed with. A later line can change it."""
        own = dict(self._defaults.get(topic, {}))
        keeps_ids, is_raw = own.pop("keep_schema_ids", False), own.pop("raw", False)
        parts = [each for each in PARTS if f"{topic}-{each}" in self._subjects and not is_raw]
        return SchemaContext(
            topic,
            bool(self.schemas),
            own,
            keeps_ids=keeps_ids,
            is_file=True,
            is_raw=is_raw,
            subject_parts=parts,
        )

    def entries(self, run: Run) -> list[Entry]:
        """Parse a run. Parts with a schema are left unencoded."""
        found: list[Entry] = []
        for each in self.parsed(run):
            found += map(given_record, each) if isinstance(each, list) else [each]
        return found

    def parsed(self, run: Run) -> Iterator[list[New] | Entry]:
        """Yield plain records in lists of tuples, which cost less, and each other entry."""
        context, objects = self.context(run.topic), run.chunk.values[run.start : run.stop]
        if run.is_export:  # its records stay as they were, even without a schema id
            context = context._replace(subject_parts=())
        for each in plain_tuples(objects, context):
            if isinstance(each, list):
                yield each
                continue
            fields, index = objects[each], run.start + each
            assert isinstance(fields, dict)
            own = context._replace(position=run.position + index)
            yield self._entry(fields, run.chunk.where(index), own)

    def add_line(self, fields: object, where: str, path: str, position: int) -> str | None:
        """Keep what a line says. If it is an entry, return its topic instead."""
        if _is_schema_line(fields):
            check_names(fields, SCHEMA_LINE_FIELDS, where)
            if not self._has_registry:
                raise UserError(f"{where} registers a schema. {NEEDS_REGISTRY}")
            self.schemas.append(parse_schema_line(fields, path, where, position))
            self._subjects.add(self.schemas[-1].subject)
            return None
        if fields == EXPORT_BEGIN:
            self._check_ended()
            self._export_where = where
            return None
        if fields == EXPORT_END:
            if self._export_where is None:
                raise UserError(f"{where} ends an export whose first lines are missing.")
            self._export_where = None
            return None
        name = _topic_name(fields, where, next(reversed(self.topics), None))
        assert isinstance(fields, dict)
        if "topic" in fields and fields.keys() <= _TOPIC_FIELDS:
            self._describe(fields, where)
        elif fields.keys() <= {"topic", *USE_FIELDS}:
            self.schema_uses.setdefault(name, {}).update(parse_uses(fields, where, self.schemas))
        else:
            if "value" not in fields and not _is_export(fields):  # perhaps a misspelled topic
                check_names(fields, _LINE_FIELDS, where)
            return name
        return None

    def _explained(self, chunks: Iterable[Chunk]) -> Iterator[Chunk]:
        try:
            yield from chunks
        except UserError as error:
            if self._export_where is None:
                raise
            raise UserError(f"{error} The export may have been cut short.") from error

    def _runs_of(self, path: str, chunk: Chunk) -> Iterator[Run]:
        position, start = self._position, 0
        self._position += len(chunk.values)
        topic: str | None = None
        is_export = False
        for index, fields in enumerate(chunk.values):
            if type(fields) is dict and "value" in fields and fields.get("topic", "") == topic:
                continue
            own = self.add_line(fields, chunk.where(index), path, position + index)
            if own != topic:
                if topic is not None:
                    yield Run(topic, chunk, start, index, position, is_export)
                topic, start, is_export = own, index, self._export_where is not None
        if topic is not None:
            yield Run(topic, chunk, start, len(chunk.values), position, is_export)

    def _check_ended(self) -> None:
        if self._export_where is not None:
            raise UserError(
                f"{self._export_where} begins an export that was cut short: its last line, "
                f"{json.dumps(EXPORT_END)}, is missing. Export the topics again."
            )

    def _describe(self, fields: Fields, where: str) -> None:
        if (name := fields["topic"]) in self.topics:
            raise UserError(f"{where} describes topic {name!r} a second time.")
        self.topics[name] = _topic(fields, where)
        self._defaults[name] = {n: fields[n] for n in _DEFAULT_FIELDS if n in fields}
        if fields.get("allow_expired"):
            self.may_be_expired.add(name)
        if self._export_where is not None:
            self.exported.add(name)

    def _entry(self, fields: Fields, where: str, context: SchemaContext) -> Entry:
        entry = parse_entry(fields, where, None, context, self._notes)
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
        is_unchecked = self._has_registry and not (context.has_registry or keeps_ids)
        is_foreign = is_unchecked and _is_export(fields)
        if is_foreign and isinstance(entry, GivenRecord) and (found := likely_schema_id(entry)):
            raise UserError(
                f"{where} was exported with the schema id {found}, which may get another schema "
                "here. Register its schema in the seed. To keep the id, "
                f"{self._notes.advise(context.topic, 'keep_schema_ids', True)}."
            )
        return entry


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
    reader = SeedReader(has_registry=encode is not None)
    records: dict[str, list[Entry]] = {}
    for run in [run for path in paths for run in reader.runs(path, _chunks(path, fill))]:
        records.setdefault(run.topic, []).extend(reader.entries(run))
    extents = {name: extent_of(listed) for name, listed in records.items()}
    for name in sorted(reader.may_be_expired & extents.keys()):
        extents[name] = extents[name]._replace(oldest_ms=None)
    topics = dict(reader.topics)
    for name, extent in extents.items():
        topics.setdefault(name, TopicArgument(name, extent.partition_count or None, {}))
    seed = Seed(
        list(topics.values()),
        records,
        reader.schemas,
        extents=extents,
        described=list(reader.topics.values()),
        paths=paths,
        schema_uses=reader.schema_uses,
        exported=reader.exported,
    )
    return encode(seed) if reader.schemas and encode else seed


def seed_notes() -> Notes:
    """Return a logger for hints about a `--seed` file's records, which suggests lines to add."""

    def advise(topic: str, name: str, value: object) -> str:
        line = json.dumps({"topic": topic, name: value})
        if name == "raw":  # on the topic's line, it also leaves the good records unencoded
            return f'give the record "raw": true, or for all records describe the topic with {line}'
        return f"describe the topic with {line}"

    return Notes(advise=advise)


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


def read_objects(path: str) -> Iterator[tuple[str, object]]:
    """Yield (location, JSON object) for each object in a `--seed` file. Raises UserError."""
    return seed_input(path).read_all(_lines(path, str))


def seed_input(name: str) -> JsonInput:
    return JsonInput(f"The seed {name}, line")


def _chunks(path: str, fill: Callable[[str], str]) -> Iterator[Chunk]:
    objects = seed_input(path)
    yield from objects.read(_lines(path, fill))
    objects.finish()


def _lines(path: str, fill: Callable[[str], str]) -> list[str]:
    # Not splitlines, which also splits at characters that a JSON string may contain.
    text = fill(read_text(path, "The seed", "surrogateescape"))
    return text.replace("\r\n", "\n").replace("\r", "\n").split("\n")


def extent_of(entries: Sequence[Entry]) -> Extent:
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
