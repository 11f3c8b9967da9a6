"""What the records of `_schemas` add up to. Keys and values are JSON in Confluent's layout.

The state changes only in `replay`, except that `count_ids` can add the ids of lost records.
"""

import json
from typing import Any, Final, NamedTuple

from .errors import Code, InvalidSchema, RegistryError, subject_not_found
from .schema import LATEST, Fields, Reference, Schema, compact_json, schema_from
from .spelling import Structure, outline, own_structure
from .subjects import DEFAULT_CONTEXT, GLOBAL_CONTEXT, context_of, in_context, is_within

type Record = tuple[Fields, Fields | None]  # a key, and a value or a tombstone
type Place = tuple[str, int]  # a subject and a version's number

CONFIG: Final = "CONFIG"
MODE: Final = "MODE"
DEFAULTS: Final[dict[str, Fields]] = {
    CONFIG: {"compatibilityLevel": "BACKWARD"},
    MODE: {"mode": "READWRITE"},
}
GLOBAL_SCOPE: Final = in_context(GLOBAL_CONTEXT, "")
_ALIASES: Final = ("alias", "aliasForDeks")  # the fields of a config that are not inherited
# Replaying a malformed record raises one of these.
REPLAY_ERRORS: Final = (
    ValueError,
    LookupError,
    TypeError,
    AttributeError,
    RecursionError,
    RegistryError,
)


class Version(NamedTuple):
    """One version of a subject."""

    subject: str
    number: int
    id: int
    schema: Schema
    is_deleted: bool = False
    # False if kbroker 0.4 or earlier, or another registry, chose the spelling of the text.
    is_canonical: bool = True
    timestamp_ms: int | None = None  # of its latest record
    created_ms: int | None = None  # of its first record

    @property
    def context(self) -> str:
        return context_of(self.subject)

    def resolvable(self) -> Schema:
        """Return the schema with the full names of the subjects that it refers to."""
        return self.schema.in_context(self.context) if self.schema.references else self.schema

    def place(self) -> Fields:
        return {"subject": self.subject, "version": self.number}

    def key(self) -> Fields:
        return {"keytype": "SCHEMA", **self.place(), "magic": 1}

    def record(self) -> Record:
        value = {**self.place(), "id": self.id, **self.schema.fields(), "deleted": self.is_deleted}
        created = {} if self.created_ms is None else {"createTs": self.created_ms}
        return self.key(), value | created | {"canonical": self.is_canonical}


class Seeded(NamedTuple):
    """What seed files have done to a subject, so that a later start does not do it again."""

    versions: dict[str, tuple[int, int]]  # a number and an id, by the hash of the seed's line
    level: str | None  # the compatibility level that a line gave last

    def record(self, subject: str) -> Record:
        return {"keytype": "SEED", "subject": subject, "magic": 0}, self._asdict()


def setting_record(kind: str, subject: str | None, value: Fields | None) -> Record:
    """Build a CONFIG or MODE record. The subject None stands for the default context."""
    return {"keytype": kind, "subject": subject, "magic": 0}, value


def context_record(context: str, *, exists: bool) -> Record:
    fields = {"tenant": "default", "context": context}
    return {"keytype": "CONTEXT", **fields, "magic": 0}, fields if exists else None


def writer_record(writer: str | None, last_ids: dict[str, int]) -> Record:
    """Build the record that names the writer, and keeps the highest ids through compaction."""
    others = dict(last_ids)
    value = {"writer": writer, "lastId": others.pop(DEFAULT_CONTEXT, 0), "lastIds": others}
    return {"keytype": "NOOP", "magic": 0}, value


def is_writer_key(key: object) -> bool:
    return isinstance(key, dict) and key.get("keytype") == "NOOP"


def check_readable(records: list[Record]) -> None:
    """Raise RegistryError unless each record, once stored, would be replayed and not skipped."""
    scratch = State()
    try:
        for record in records:
            scratch.replay(*json.loads(compact_json(record).encode()))
    except REPLAY_ERRORS as error:
        message = f"The change was not stored, because it could not be read back: {error}"
        raise RegistryError(Code.STORE_FAILED, message) from error


def _scope(key: Any) -> str | None:
    """Return the subject of a key. Confluent's registry may leave it out if it is null."""
    subject = key.get("subject")
    if not isinstance(subject, str | None):
        raise ValueError("the subject is not a string")
    return subject


class State:
    """Subjects, ids and settings. Each context has ids of its own."""

    def __init__(self, cluster_id: str | None = None) -> None:
        self.cluster_id = cluster_id
        self.subjects: dict[str, dict[int, Version]] = {}
        self.uses: dict[tuple[str, int], dict[Place, Version]] = {}  # by context and id
        self.guids: dict[str, dict[Place, Version]] = {}
        self.outlines: dict[bytes, dict[Place, Version]] = {}  # those that are not canonical
        self.settings: dict[tuple[str, str | None], Fields] = {}  # by kind and subject
        self.contexts = {DEFAULT_CONTEXT}
        self.last_ids: dict[str, int] = {}  # by context
        self.writer: str | None = None
        self.seeded: dict[str, Seeded] = {}  # by subject
        self._given: set[int | str] = set()  # the ids and GUIDs that were replayed
        self._structures: dict[str, Structure] = {}  # by the text of a stored version

    def replay(self, key: object, value: Fields | None, timestamp_ms: int | None = None) -> None:
        """Apply a record. Raises one of REPLAY_ERRORS if it is not a registry's."""
        match key, value:
            case {"keytype": "SCHEMA", "subject": str(subject), "version": int(number)}, None:
                self._remove(subject, number)
            case {"keytype": "SCHEMA"}, {"subject": str(), "version": int(), "id": int()}:
                assert value is not None
                # A client has this id even if the schema turns out to be unreadable.
                self.count_ids({context_of(value["subject"]): value["id"]})
                place = value["subject"], value["version"], value["id"]
                flags = bool(value.get("deleted")), bool(value.get("canonical"))
                old = self.subjects.get(value["subject"], {}).get(value["version"])
                created_ms = value.get("createTs") or (old and old.created_ms) or timestamp_ms
                self._add(Version(*place, schema_from(value), *flags, timestamp_ms, created_ms))
            case {"keytype": "CONFIG" | "MODE" as kind}, None:
                self.settings.pop((kind, _scope(key)), None)
            case {"keytype": "CONFIG" | "MODE" as kind}, dict(fields):
                kept = {n: v for n, v in fields.items() if n != "subject" and v is not None}
                self.settings[kind, _scope(key)] = kept
            case {"keytype": "DELETE_SUBJECT"}, {"subject": str(subject), "version": int(last)}:
                for each in self.versions(subject):
                    if each.number <= last:
                        self._add(each._replace(is_deleted=True))
            case {"keytype": "CLEAR_SUBJECT"}, dict():
                for each in self.versions_within(_scope(key)):
                    if each.is_deleted:
                        self._remove(each.subject, each.number)
            case {"keytype": "CONTEXT", "context": str(context)}, None:
                self.contexts -= {context} - {DEFAULT_CONTEXT}
            case {"keytype": "CONTEXT", "context": str(context)}, _:
                self.contexts.add(context)
            case {"keytype": "NOOP"}, {"writer": str(writer), "lastId": int(last)}:
                assert value is not None
                self.writer = writer
                self.count_ids({DEFAULT_CONTEXT: last, **value.get("lastIds", {})})
            case {"keytype": "SEED", "subject": str(subject)}, {"versions": dict(by_line)}:
                assert value is not None
                versions = {line: (int(each[0]), int(each[1])) for line, each in by_line.items()}
                self.seeded[subject] = Seeded(versions, value.get("level"))
            case {"keytype": "NOOP" | "DELETE_SUBJECT" | "CLEAR_SUBJECT"}, None:
                pass  # Confluent's registry writes these, and they change nothing
            case _:
                raise ValueError("unknown kind of record")

    def record_for(self, key: object) -> Record:
        """Return the record that says what the state has under a key. Raises ValueError."""
        match key:
            case {"keytype": "SCHEMA", "subject": str(subject), "version": int(number)}:
                version = self.subjects.get(subject, {}).get(number)
                value = None if version is None else version.record()[1]
            case {"keytype": "CONFIG" | "MODE" as kind}:
                value = self.settings.get((kind, _scope(key)))
            case {"keytype": "CONTEXT", "context": str(context)}:
                value = context_record(context, exists=context in self.contexts)[1]
            case _:
                raise ValueError("unknown kind of record")
        assert isinstance(key, dict)
        return key, value

    def setting(self, kind: str, subject: str | None) -> Fields:
        """Return the config or the mode that is in effect for a subject.

        Each field comes from the subject, or else its context, or else the global context.
        """
        found = DEFAULTS[kind]
        for scope in (GLOBAL_SCOPE, in_context(context_of(subject), "") or None, subject):
            inherited = {name: value for name, value in found.items() if name not in _ALIASES}
            found = inherited | self.settings.get((kind, scope), {})
        return found

    def versions(self, subject: str, *, deleted: bool = False) -> list[Version]:
        """List a subject's versions, oldest first. `deleted` includes soft-deleted ones."""
        found = sorted(self.subjects.get(subject, {}).values())
        return [each for each in found if deleted or not each.is_deleted]

    def versions_within(self, scope: str | None) -> list[Version]:
        """List all versions of a subject, a context or the registry, also soft-deleted ones."""
        names = [name for name in self.subjects if is_within(name, scope)]
        return [each for name in names for each in self.versions(name, deleted=True)]

    def existing_versions(self, subject: str, *, deleted: bool = False) -> list[Version]:
        """List versions like `versions`. Raises RegistryError if there are none."""
        if found := self.versions(subject, deleted=deleted):
            return found
        raise subject_not_found(subject)

    def version(self, subject: str, number: int, *, deleted: bool = False) -> Version:
        """Find a version by its number or LATEST. Raises RegistryError if there is none."""
        for each in reversed(self.existing_versions(subject, deleted=deleted)):
            if number in (LATEST, each.number):
                return each
        raise RegistryError(Code.VERSION_NOT_FOUND, f"Version {number} not found.")

    def using(self, schema_id: int | str, context: str = DEFAULT_CONTEXT) -> list[Version]:
        """List the versions with an id or a GUID, live ones first. Raises RegistryError if none."""
        if isinstance(schema_id, str):
            found = self.guids.get(schema_id)
        else:
            found = self.uses.get((context, schema_id))
        if found is None:
            raise RegistryError(Code.SCHEMA_NOT_FOUND, f"Schema {schema_id} not found")
        return sorted(found.values(), key=lambda each: each.is_deleted)

    def resolve(self, reference: Reference) -> Schema:
        """Find the target of a reference. Raises InvalidSchema if there is none."""
        name, subject, number = reference
        if number not in self.subjects.get(subject, {}):
            wanted = "versions" if number == LATEST else f"version {number}"
            raise InvalidSchema(f"reference '{name}': '{subject}' has no {wanted}.")
        return self.subjects[subject][number].resolvable()

    def structure(self, text: str) -> Structure:
        """Describe the text of a stored Avro schema. Each registration compares all versions."""
        if (found := self._structures.get(text)) is None:
            found = self._structures[text] = own_structure(text)
        return found

    def referrers(self, targets: list[Version], *, deleted: bool = False) -> list[Version]:
        """List the other versions that refer to any of `targets`."""
        places = {(each.subject, each.number) for each in targets}
        return [
            each
            for uses in self.uses.values()
            for place, each in uses.items()
            if each.schema.references and place not in places and (deleted or not each.is_deleted)
            if any((r.subject, r.version) in places for r in each.resolvable().references)
        ]

    def registered_ms(self, subject: str) -> int | None:
        """Return the Unix time of a subject's oldest version, or None if it has none."""
        versions = self.subjects.get(subject, {}).values()
        return min((v.timestamp_ms or 0 for v in versions if not v.is_deleted), default=None)

    def has_given(self, schema_id: int | str) -> bool:
        """Return True for an id or a GUID of any context, even if its schema is deleted."""
        return schema_id in self._given

    def count_ids(self, given: dict[str, int]) -> None:
        """Note an id for each of these contexts, so that only higher ones are given from now on."""
        self.last_ids |= {name: max(self.last_ids.get(name, 0), n) for name, n in given.items()}

    def _indexes(self, version: Version) -> list[tuple[dict[Any, dict[Place, Version]], object]]:
        found: list[tuple[dict[Any, dict[Place, Version]], object]] = [
            (self.uses, (version.context, version.id)),
            (self.guids, version.schema.guid()),
        ]
        if not version.is_canonical:
            found.append((self.outlines, outline(version.schema)))
        return found

    def _add(self, version: Version) -> None:
        indexes = self._indexes(version)  # first, since it fails on a malformed text
        self._remove(version.subject, version.number)
        self.subjects.setdefault(version.subject, {})[version.number] = version
        for index, key in indexes:
            index.setdefault(key, {})[version.subject, version.number] = version
        self.contexts.add(version.context)
        self._given |= {version.id, version.schema.guid()}

    def _remove(self, subject: str, number: int) -> None:
        version = self.subjects.get(subject, {}).pop(number, None)
        if version is None:
            return
        self._structures.pop(version.schema.text, None)
        if not self.subjects[subject]:
            del self.subjects[subject]
        for index, key in self._indexes(version):
            del index[key][subject, number]
            if not index[key]:
                del index[key]
