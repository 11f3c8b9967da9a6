"""Chooses the schema of a key or value that does not name one of this registry.

JSON has its topic's schema if there is one. An exported record has an id of the registry that it
came from, which may mean another schema here. Its schema is found by the hash that `--decode`
prints, or else by trying the versions of its topic's subject. Bytes keep their id only if that
subject has it, and the record is refused if the evidence points two ways.

If no schema fits, decoded JSON is refused, and bytes are stored unchanged with a warning.
Without `keeps_misfits`, that holds only for a broken record, whose id is known from its topic's
subject or from other records: any other id would later be decoded with whichever schema gets it.
"""

from collections import Counter
from contextlib import suppress
from functools import cache, lru_cache, partial
from itertools import chain, islice
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.client.record_json.forms import Form, SchemaName, without_schema
from kbroker.client.records.schema_ids import ID_BYTES, may_be_number, schema_header_name
from kbroker.harness.control.errors import InvalidArgument

from .encoding import (
    SUBJECTS_MAX,
    decode_payload,
    encode_payload,
    find_in,
    framed,
    no_subject,
    refusal,
    schema_hash,
)
from .errors import RegistryError
from .formats.parsed import Payload
from .schema import JSON, load_exactly

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

    from kbroker.client.record_json.forms import GivenRecord, JsonPart
    from kbroker.client.record_json.notes import Notes

    from .encoding import Find
    from .formats import Source
    from .state import State

SCHEMAS_MAX: Final = 100  # that are tried of one subject, and of all other subjects together
CHECKED_MAX: Final = 100  # records that confirm an id, after which it is trusted
_FAILURES: Final = (ValueError, RecursionError, RegistryError)


class Catalogue(NamedTuple):
    """The schemas to choose from."""

    find: Find
    versions: Callable[[str], Sequence[int]]  # of a subject, oldest first; none if it is missing
    subjects: Callable[[], Collection[str]]
    is_remote: bool = False  # so that it takes too long to try every subject


class Misfit(InvalidArgument):
    """Exported bytes fit no schema here."""


class _Schema(NamedTuple):
    name: SchemaName
    id: int | str
    source: Source


class _Reading(NamedTuple):
    """What a part means with one schema."""

    schema: _Schema
    value: object
    is_exact: bool  # converting it back gives the part again
    is_partial: bool  # it gives fewer bytes, as when Protobuf skips unknown fields


def catalogue_of(state: State, versions: Mapping[str, Sequence[int]] | None = None) -> Catalogue:
    """Offer all schemas of a state, or only these versions of these subjects."""
    if versions is None:
        versions = {name: [v.number for v in state.versions(name)] for name in state.subjects}
    listed = {name: numbers for name, numbers in versions.items() if numbers}
    return Catalogue(cache(partial(find_in, state)), lambda name: listed.get(name, ()), listed.keys)


class Chooser:
    """Prepares the records of one input for `encode_record`."""

    def __init__(self, catalogue: Catalogue, notes: Notes) -> None:
        self._catalogue = catalogue
        self._notes = notes
        self._advise = notes.advise
        self._versions = lru_cache(SUBJECTS_MAX)(catalogue.versions)
        self._subjects = cache(catalogue.subjects)
        self._schemas = lru_cache(SUBJECTS_MAX)(self._list_schemas)
        self._find = lru_cache(SCHEMAS_MAX)(self._find_schema)
        self._misspelled = lru_cache(SUBJECTS_MAX)(self._find_misspelled)
        self._confirmed: Counter[object] = Counter()
        self._fitted: set[object] = set()  # the exported ids that have had a fitting record
        self.keeps_misfits = True

    def choose(self, record: GivenRecord) -> GivenRecord:
        """Return the record with each part as bytes, or naming its schema. Blocks.

        Raises InvalidArgument, or UserError if the registry cannot be reached.
        """
        named = []
        for part in record.unencoded:
            if part.form is Form.NAMED:
                named.append(part)
            elif part.form.is_implied and self._is_for_subject(part):
                named.append(part._replace(form=Form.NAMED, advice=self._store_raw(part)))
            elif part.form.is_implied:
                record = without_schema(record, part)
            elif part.form is Form.DECODED:
                found = self._identify(part, None) or part.schema.id
                named.append(part._replace(form=Form.NAMED, schema=SchemaName(None, None, found)))
            else:
                record = self._renumbered(record, part)
        return record._replace(unencoded=tuple(named))

    def _is_for_subject(self, part: JsonPart) -> bool:
        subject = part.subjects[0]
        if not self._versions(subject):
            if part.form is Form.JSON and (similar := self._misspelled(subject)):
                raise InvalidArgument(
                    f"{part.where}: there is no subject {subject!r}, but there is {similar!r}. "
                    f"To use it, {self._name_subject(part, similar)}. To store plain JSON, give "
                    f"the {part.name} as a string."
                )
            return False
        if part.form is Form.TEXT:
            raise InvalidArgument(
                f"{part.where}: the {part.name} has no schema id, but there is a subject "
                f"{subject!r}. If it is JSON for that schema, {self._name_subject(part, subject)}. "
                f"{self._store_raw(part)}"
            )
        return True

    def _find_misspelled(self, subject: str) -> str | None:
        def letters(name: str) -> str:
            return "".join(filter(str.isalnum, name.lower())).removesuffix("value")

        return next((each for each in self._subjects() if letters(each) == letters(subject)), None)

    def _renumbered(self, record: GivenRecord, part: JsonPart) -> GivenRecord:
        """Give bytes the id that their schema has here, and leave the rest of them unchanged."""
        assert isinstance(part.content, bytes)
        header = dict(record.headers).get(schema_header_name(part.name))
        payload = ((header or b"") + part.content)[ID_BYTES:]
        if (found := self._identify(part, payload)) is None:
            return without_schema(record, part)
        split = len(header[ID_BYTES:]) if header else 0
        return framed(record, part.name, found, Payload(payload[split:], payload[:split]))

    def _identify(self, part: JsonPart, payload: bytes | None) -> int | str | None:
        """Return the id of an exported part's schema, or None to keep its id. Raises if in doubt.

        `payload` is what follows the id, or None if the part is decoded.
        """
        kind = part.subjects, part.schema, part.schema_hash
        if self._confirmed[kind] >= CHECKED_MAX or self._is_not_worth_a_request(part):
            return None
        given = self._find(SchemaName(None, None, part.schema.id))
        if given and (isinstance(given.id, str) or schema_hash(given.source) == part.schema_hash):
            return None
        own = self._own_schemas(part)
        if part.schema_hash is not None:
            return self._find_by_hash(part, own)
        best = _best(own, part, payload)
        is_own = given is not None and given.id in [each.id for each in own]
        is_named = part.schema.subject is not None
        kept = _read(given, part, payload) if given and (is_own or not is_named) else None
        if best and (kept is None or kept.is_exact < best[0].is_exact):
            chosen = self._narrowest(part, best)
            if chosen.is_partial and not is_named:
                raise self._refusal(
                    part,
                    f"It has fields that {chosen.schema.name} lacks. Register the schema that it "
                    "was written with. To use that subject anyway, "
                    f"{self._name_subject(part, chosen.schema.name.subject)}.",
                )
            self._note_partial(part, chosen)
            self._fitted.add(kind)
            return chosen.schema.id
        if best and kept and not is_own and kept.is_exact == best[0].is_exact:
            raise self._refusal(
                part,
                f"It fits both {best[0].schema.name} and the schema that has this id here"
                f"{self._described(kept.schema)}. For the first, "
                f"{self._name_subject(part, best[0].schema.name.subject)}. For the second, "
                f"{self._keep_ids(part)}.",
            )
        rivals = best if is_own and kept else _best(self._other_schemas(), part, payload)
        if kept is None or (rivals and kept.is_exact < rivals[0].is_exact):
            fitting = [each for each in rivals if each.is_exact]
            is_known = is_own or kind in self._fitted
            self._report_misfit(
                part, own, fitting, kept, is_taken=given is not None, is_known=is_known
            )
        else:
            if kept.is_partial and not is_named:
                raise self._doubt(part, kept, "has fields which that schema lacks")
            if part.form.is_bytes and (rival := _rival(kept, rivals)):
                raise self._doubt(part, kept, f"also fits {rival.schema.name}")
            if own and not is_own:
                raise self._doubt(part, kept, f"does not fit subject {own[0].name.subject!r}")
            if part.form.is_bytes and not (is_own or _may_be_number(part)):
                # Bytes have no names, so they fit any schema with fields of the same types.
                raise self._doubt(part, kept, "no subject of its topic has that schema")
            self._confirmed[kind] += 1
            self._note_partial(part, kept)
        return None

    def _is_not_worth_a_request(self, part: JsonPart) -> bool:
        """Return True if looking up a part's id could neither change it nor add a warning.

        Binary data that begins with a zero may seem to have another id in every record.
        """
        if not (self._catalogue.is_remote and _is_copy(part)) or self._own_schemas(part):
            return False
        return _may_be_number(part) or part.subjects in self._notes

    def _find_by_hash(self, part: JsonPart, own: list[_Schema]) -> int | str:
        for each in chain(own, self._other_schemas()):
            if schema_hash(each.source) == part.schema_hash:
                return each.id
        if (best := _best(own, part, None)) and best[0].is_exact:
            return best[0].schema.id
        raise self._refusal(part, f"That schema is not registered here. {self._add_schema(part)}")

    def _narrowest(self, part: JsonPart, readings: list[_Reading]) -> _Reading:
        """Choose the newest version to which the others only add fields."""
        for each in readings:
            if all(_is_within(each.value, other.value) for other in readings):
                return each
        if part.form is Form.DECODED:  # its fields have names, so no version can mistake them
            return readings[0]
        name = readings[0].schema.name
        raise self._refusal(
            part,
            f"Several versions of subject {name.subject!r} fit it, with different results. Export "
            "it with kbroker consume --decode --json, or "
            f"{self._advise(part.topic, f'{part.name}_version', name.version)}.",
        )

    def _report_misfit(
        self,
        part: JsonPart,
        own: list[_Schema],
        fitting: list[_Reading],
        kept: _Reading | None,
        *,
        is_taken: bool,
        is_known: bool,
    ) -> None:
        """Refuse a part that fits no schema of its topic, unless it may never have fitted one.

        `is_taken` is True if a schema here has the part's id, and `is_known` if that id is its
        subject's, or other records with it have fitted.
        """
        if _is_copy(part) and not own and _may_be_number(part):
            return
        if fitting:
            name = fitting[0].schema.name
            problem = (
                f"It does not fit that id here, but fits {name}. To use that subject, "
                f"{self._name_subject(part, name.subject)}."
            )
            if kept or part.form.is_bytes:
                problem += f" Otherwise, {self._keep_ids(part)}."
        elif part.schema.subject is not None:
            problem = (
                f"It does not fit {part.schema}. Register the version that it was written with."
            )
        else:
            problem = f"No schema here fits it. {self._add_schema(part)}"
        error = self._refusal(part, problem)
        if not _is_copy(part) or (fitting and is_taken):
            raise error
        if not (self.keeps_misfits or is_known or _may_be_number(part)):
            raise Misfit(
                str(error) if fitting else f"{error} To keep the id, {self._keep_ids(part)}."
            )
        # A topic may have broken records, or binary ones that only begin like an id.
        kind = (part.subjects, part.schema) if own else part.subjects
        self._notes.add(kind, f"{error} It is stored unchanged.")

    def _note_partial(self, part: JsonPart, reading: _Reading) -> None:
        if reading.is_partial:
            schema = reading.schema
            name = next((s.name for s in self._own_schemas(part) if s.id == schema.id), schema.name)
            self._notes.add(
                (part.subjects, part.schema),
                f"{part.where}: the {part.name} is stored with {name}, which seems to lack some "
                f"of its fields. {self._add_schema(part)}",
            )

    def _doubt(self, part: JsonPart, kept: _Reading, reason: str) -> InvalidArgument:
        return self._refusal(
            part,
            f"It fits that id here{self._described(kept.schema)}, but {reason}. Export it with "
            "kbroker consume --decode --json. If the ids here are those of the export, "
            f"{self._keep_ids(part)}.",
        )

    def _own_schemas(self, part: JsonPart) -> list[_Schema]:
        """List the versions of the subject that a part names, or else of its topics' subjects."""
        if (subject := part.schema.subject) is None:
            return [schema for each in part.subjects for schema in self._schemas(each)]
        if not self._versions(subject):
            raise refusal(part, no_subject(subject, self._subjects()))
        return [s for s in self._schemas(subject) if part.schema.version in (None, s.name.version)]

    def _other_schemas(self) -> Iterator[_Schema]:
        subjects = () if self._catalogue.is_remote else self._subjects()
        return islice((s for each in subjects for s in self._schemas(each)), SCHEMAS_MAX)

    def _list_schemas(self, subject: str) -> list[_Schema]:
        """List the versions of a subject, newest first."""
        numbers = reversed(self._versions(subject)[-SCHEMAS_MAX:])
        return [found for each in numbers if (found := self._find(SchemaName(subject, each)))]

    def _find_schema(self, name: SchemaName) -> _Schema | None:
        with suppress(ValueError, RegistryError):
            return _Schema(name, *self._catalogue.find(name))
        return None

    def _described(self, schema: _Schema) -> str:
        return next((f" ({s.name})" for s in self._other_schemas() if s.id == schema.id), "")

    def _refusal(self, part: JsonPart, rest: str) -> InvalidArgument:
        schema = f"the schema id {part.schema.id}" if part.schema.id else "a schema"
        return InvalidArgument(f"{part.where}: the {part.name} was exported with {schema}. {rest}")

    def _add_schema(self, part: JsonPart) -> str:
        return (
            f"Register the schema that it was written with as subject {part.subjects[0]!r}, or "
            f"{self._name_subject(part, 'NAME')}."
        )

    def _name_subject(self, part: JsonPart, subject: str | None) -> str:
        return self._advise(part.topic, f"{part.name}_subject", subject)

    def _store_raw(self, part: JsonPart) -> str:
        return f"To store it without a schema, {self._advise(part.topic, 'raw', True)}."

    def _keep_ids(self, part: JsonPart) -> str:
        return self._advise(part.topic, "keep_schema_ids", True)


def _is_copy(part: JsonPart) -> bool:
    """Return True for exported bytes for which the user has named no schema."""
    return part.form is Form.FRAMED and part.schema.subject is None


def _may_be_number(part: JsonPart) -> bool:
    return isinstance(part.content, bytes) and may_be_number(part.content)


def _best(schemas: Iterable[_Schema], part: JsonPart, payload: bytes | None) -> list[_Reading]:
    """Return the exact readings of a part, or all readings if none is exact."""
    readings = [found for each in schemas if (found := _read(each, part, payload))]
    return [each for each in readings if each.is_exact] or readings


def _rival(kept: _Reading, others: list[_Reading]) -> _Reading | None:
    """Return a reading that fits as well as `kept`, but means something else."""
    for each in others:
        is_alike = _is_within(each.value, kept.value) or _is_within(kept.value, each.value)
        if not is_alike and each.is_exact == kept.is_exact:
            return each
    return None


def _read(schema: _Schema, part: JsonPart, payload: bytes | None) -> _Reading | None:
    """Return what a part means with a schema, or None if it does not fit."""
    source, is_exact, is_partial = schema.source, False, False
    try:
        text, variant = decode_payload(
            source, _encoded(source, part) if payload is None else payload
        )
        value = load_exactly(text)
    except _FAILURES:
        return None
    with suppress(*_FAILURES):
        if payload is None:
            content = part.content
            is_exact = value == (load_exactly(content) if isinstance(content, bytes) else content)
        else:
            again = part._replace(
                content=text.encode(),
                message=variant.message,
                branches=variant.branches,
                decimals=None,
                original=None,
            )
            encoded = _encoded(source, again)
            # JSON may differ in its spaces. Encoding has validated it.
            is_exact = encoded == payload or source.type == JSON
            is_partial = not is_exact and len(encoded) < len(payload)
    return _Reading(schema, value, is_exact, is_partial)


def _encoded(source: Source, part: JsonPart) -> bytes:
    payload = encode_payload(source, part)
    return payload.indexes + payload.content


def _is_within(narrow: object, wide: object) -> bool:
    """Return True if two JSON values differ only in fields that the second adds."""
    if isinstance(narrow, dict) and isinstance(wide, dict):
        return all(name in wide and _is_within(each, wide[name]) for name, each in narrow.items())
    if isinstance(narrow, list) and isinstance(wide, list):
        return len(narrow) == len(wide) and all(map(_is_within, narrow, wide, strict=True))
    return narrow == wide or (narrow != narrow and wide != wide)  # NaN
