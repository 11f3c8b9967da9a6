"""Converts the input of `kbroker produce` to records."""

import sys
from collections import deque
from functools import cache, partial
from itertools import chain, repeat
from typing import TYPE_CHECKING, Any, NamedTuple

from kbroker.cli.shared.options.arguments import parse_settings
from kbroker.cli.shared.records.encoding import Encoder, advise_option, schema_context
from kbroker.cli.shared.remote import access_of
from kbroker.cli.shared.streams.line_input import LineSplitter
from kbroker.cli.shared.streams.output import escape_controls
from kbroker.cli.shared.times import parse_time_ms
from kbroker.client.record_json.exports import FORM_FIELDS
from kbroker.client.record_json.forms import (
    PARTS,
    SCHEMA_FIELDS,
    GivenRecord,
    JsonPart,
    given_record,
    json_parts,
    own_fields,
    parse_record,
    plain_tuples,
)
from kbroker.client.record_json.input import JsonInput
from kbroker.client.record_json.notes import Notes
from kbroker.client.records.schema_ids import chance_ids, has_schema_id, schema_header_name
from kbroker.common.inputs import PARTITION_COUNT_MAX, UserError
from kbroker.services.registry import SCHEMAS_TOPIC

if TYPE_CHECKING:
    import argparse
    from collections.abc import Iterable, Iterator

    from kbroker.client.cluster import Cluster
    from kbroker.storage.record.scanner import New

ENCODING_FIX = "--encoding cp1252 converts Windows text."
NEIGHBOUR_CHUNKS = 3  # the last one may be a single line, after a short one


class _Parsed(NamedTuple):
    """A record whose schemas are not settled yet."""

    fields: dict[str, Any]
    record: GivenRecord
    where: str


class Lines:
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
        self._arguments = arguments
        self._notes = Notes(
            lambda text: print(escape_controls(text), file=sys.stderr), advise_option
        )
        self._context = schema_context(arguments)._replace(is_file=True)
        named = {n: form for n in FORM_FIELDS if (form := getattr(arguments, n)) is not None}
        self._defaults = {**self._context.defaults, **named}
        options = {"key": self._key, "timestamp": self._timestamp_ms}
        self._replaced = {name: each for name, each in options.items() if each is not None}
        self._is_placed = self._repartition or self._partition is not None
        self._has_schema = bool(self._context.defaults or self._context.encodes_values)
        self._has_looked_up = False  # the topic's subjects
        # By whether the key and the value have a schema id, or are null.
        self._parts: dict[tuple[bool | None, ...], tuple[JsonPart, ...]] = {}
        self._id_headers = [dict(self._headers).get(schema_header_name(each)) for each in PARTS]
        self._encoder = Encoder(arguments, self._notes)
        self.has_met_schema = self._has_schema
        self._splitter = LineSplitter(arguments)
        self._json = JsonInput("Line", ENCODING_FIX)
        self._has_skipped = False  # a blank line
        self._recent: deque[list[list[New] | _Parsed]] = deque(maxlen=NEIGHBOUR_CHUNKS)

    def restart(self) -> None:
        """Expect the input's first line next. Warnings are not repeated."""
        self._splitter = LineSplitter(self._arguments, warns=False)
        self._json = JsonInput("Line", ENCODING_FIX)
        self._recent.clear()

    @property
    def is_one_record_a_line(self) -> bool:
        return self._json.is_one_value_a_line and not self._has_skipped

    def convert(
        self, data: bytes, cluster: Cluster, partition_max: int, records: list[New]
    ) -> None:
        """Add the records of the lines that `data` completes. Empty `data` ends the input.

        Blocks. Raises UserError at an invalid line, after adding those before it.
        """
        first_number = self._splitter.count + 1
        lines = self._splitter.lines(data)
        if lines and not self._has_looked_up:
            self._look_up_subjects()
        with self._encoder.working():
            if self._is_json:
                self._add_json(lines, cluster, partition_max, records)
            else:
                self._add_text(lines, first_number, cluster, records)
        if not data:
            self._json.finish()

    def _look_up_subjects(self) -> None:
        has_keys = self._is_json or self._key is not None or self._separator is not None
        parts = [each for each in self._encoder.subject_parts() if has_keys or each != "key"]
        self._context = self._context._replace(subject_parts=parts)
        self._has_schema |= "value" in parts
        self._has_looked_up = True

    def _add_text(
        self, lines: list[bytes], first_number: int, cluster: Cluster, records: list[New]
    ) -> None:
        """Add a record for each line, except for a blank one that cannot be a record."""
        key, separator, null = self._key, self._separator, self._null
        has_schema = self._has_schema or self._context.subject_parts
        headers, timestamp_ms, partition = self._headers, self._timestamp_ms, self._partition
        if separator is None and null is None and not has_schema:
            rest = repeat(headers), repeat(timestamp_ms), repeat(partition), repeat(())
            records += zip(repeat(key), lines, *rest, strict=False)
            return
        for number, line in enumerate(lines, first_number):
            value = line
            if separator is not None:
                key, found, value = line.partition(separator)
                if not found and not line.strip():
                    self._has_skipped = True
                    continue
                if not found:
                    raise UserError(
                        f"Line {number} does not contain the key separator "
                        f"{separator.decode(errors='replace')!r}."
                    )
            own_key, own_value = None if key == null else key, None if value == null else value
            record = own_key, own_value, headers, timestamp_ms, partition, ()
            if not has_schema:
                records.append(record)
            elif line.strip() or own_value is None or not self._has_schema:
                records.append(
                    self._encoded_line(given_record(record), f"Line {number}", cluster)[:]
                )
            else:
                self._has_skipped = True

    def _encoded_line(self, record: GivenRecord, where: str, cluster: Cluster) -> GivenRecord:
        """Encode a record of text. All lines of one kind have the same schemas."""
        contents = {"key": record.key, "value": record.value}
        key, value, (key_header, value_header) = record.key, record.value, self._id_headers
        kind = (
            None if key is None else has_schema_id(key, key_header),
            None if value is None else has_schema_id(value, value_header),
        )
        if (parts := self._parts.get(kind)) is None:
            found = json_parts(contents, self._headers, where, self._context)
            chosen = self._encoder.ask_registry({}, record._replace(unencoded=found), cluster)
            parts = self._parts[kind] = chosen.unencoded
            self.has_met_schema |= bool(parts)
        own = tuple([each._replace(content=contents[each.name], where=where) for each in parts])
        return self._encoder.encode(given_record((*record[:-1], own))) if own else record

    def _add_json(
        self, lines: list[bytes], cluster: Cluster, partition_max: int, records: list[New]
    ) -> None:
        """Parse all lines first, since a record's neighbours tell whether it has a schema id."""
        parsed: list[list[New] | _Parsed] = []
        self._recent.append(parsed)
        has_options = self._is_placed or self._headers or self._replaced
        try:
            parsed.extend(self._parse(lines, partition_max))
        finally:  # the records before an invalid line count, and so does an error among them
            by_chance = cache(partial(_chance_ids, self._recent))
            for each in parsed:
                if isinstance(each, list):
                    records += map(self._with_options, each) if has_options else each
                    continue
                chosen = self._encoder.choose(*each, cluster, by_chance)
                record = given_record(self._with_options(chosen))
                self.has_met_schema |= bool(record.unencoded)
                records.append((self._encoder.encode(record) if record.unencoded else record)[:])

    def _parse(self, lines: list[bytes], partition_max: int) -> Iterator[list[New] | _Parsed]:
        context = self._context
        plain = context._replace(
            defaults=self._defaults,
            stores_json=self._encoder.has_no_subjects,
            keeps_ids=context.keeps_ids or self._encoder.is_own_export,
        )
        plain_max = PARTITION_COUNT_MAX if self._is_placed else partition_max
        for chunk in self._json.read(lines):
            for run in plain_tuples(chunk.values, plain, plain_max):
                if isinstance(run, list):
                    yield run
                else:
                    yield self._parse_one(chunk.values[run], chunk.where(run), partition_max)

    def _parse_one(self, given: object, where: str, partition_max: int) -> _Parsed:
        context = self._context
        fields = own_fields(given, where, context, self._defaults, self._notes, self._replaced)
        self.has_met_schema |= not SCHEMA_FIELDS.isdisjoint(fields)
        kept = fields | {"partition": None} if self._is_placed else fields
        record = parse_record(kept, where, context)
        if record.partition is not None and record.partition > partition_max:
            cure = "--repartition lets keys decide"
            if context.topic != SCHEMAS_TOPIC:  # a registry needs it to have one partition
                words = "topics", "alter", context.topic, "--partitions", "N"
                cure += f", and {access_of(self._arguments).command(*words)} adds more"
            raise UserError(
                f"{where}: there is no partition {record.partition}. The partitions of "
                f"{context.topic} are 0 to {partition_max}. {cure}."
            )
        return _Parsed(fields, record, where)

    def _with_options(self, given: New) -> New:
        key, value, headers, timestamp_ms, partition, unencoded = given
        if self._key is not None and not unencoded:  # a key with a schema is None until encoded
            key = self._key
        if self._timestamp_ms is not None:
            timestamp_ms = self._timestamp_ms
        if self._is_placed:
            partition = self._partition
        return key, value, [*headers, *self._headers], timestamp_ms, partition, unencoded


def _chance_ids(chunks: Iterable[list[list[New] | _Parsed]], name: str) -> set[int]:
    """Return the schema ids that the keys or the values of these records only seem to have."""
    index, contents = PARTS.index(name), list[object]()
    for each in chain.from_iterable(chunks):
        if isinstance(each, list):
            contents += (record[index] for record in each)
        else:
            contents.append(each.record[index])
            contents += (part.content for part in each.record.unencoded if part.name == name)
    return chance_ids([each for each in contents if isinstance(each, bytes)])


def _encoded(text: str | None) -> bytes | None:
    """Return the original bytes of a command-line argument, which need not be UTF-8."""
    return None if text is None else text.encode("utf-8", "surrogateescape")
