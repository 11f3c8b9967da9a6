"""What the records of `_schemas` add up to. Keys and values are JSON in Confluent's layout.

The state changes only in `replay`.
"""

from __future__ import annotations

from typing import Final, NamedTuple, TypeAlias

from .errors import Code, InvalidSchema, RegistryError
from .schema import LATEST, Fields, Reference, Schema, schema_from

Record: TypeAlias = tuple[Fields, Fields | None]  # a key, and a value or a tombstone

CONFIG: Final = "CONFIG"
MODE: Final = "MODE"
DEFAULTS: Final[dict[str, Fields]] = {
    CONFIG: {"compatibilityLevel": "BACKWARD"},
    MODE: {"mode": "READWRITE"},
}


class Version(NamedTuple):
    """One version of a subject."""

    subject: str
    number: int
    id: int
    schema: Schema
    is_deleted: bool = False

    def place(self) -> Fields:
        return {"subject": self.subject, "version": self.number}

    def key(self) -> Fields:
        return {"keytype": "SCHEMA", **self.place(), "magic": 1}

    def record(self) -> Record:
        value = {**self.place(), "id": self.id, **self.schema.fields(), "deleted": self.is_deleted}
        return self.key(), value


def setting_record(kind: str, subject: str | None, value: Fields | None) -> Record:
    """Build a CONFIG or MODE record. The subject None stands for the whole registry."""
    return {"keytype": kind, "subject": subject, "magic": 0}, value


def writer_record(writer: str | None, last_id: int) -> Record:
    """Build the record that names the writer, and keeps the highest id through compaction."""
    return {"keytype": "NOOP", "magic": 0}, {"writer": writer, "lastId": last_id}


class State:
    """Subjects, ids and settings."""

    def __init__(self) -> None:
        self.subjects: dict[str, dict[int, Version]] = {}
        self.ids: dict[bytes, int] = {}  # by fingerprint
        self.uses: dict[int, dict[tuple[str, int], Version]] = {}  # by id
        self.settings: dict[tuple[str, str | None], Fields] = {}  # by kind and subject
        self.last_id = 0
        self.writer: str | None = None

    def replay(self, key: object, value: Fields | None) -> None:
        """Apply a record. Raises ValueError or RegistryError if it is not a registry's."""
        match key, value:
            case {"keytype": "SCHEMA", "subject": str(subject), "version": int(number)}, None:
                self._remove(subject, number)
            case {"keytype": "SCHEMA"}, {"subject": str(), "version": int(), "id": int()}:
                assert value is not None
                place = value["subject"], value["version"], value["id"]
                self._add(Version(*place, schema_from(value), bool(value.get("deleted"))))
            case {"keytype": "CONFIG" | "MODE" as kind, "subject": str() | None as scope}, None:
                self.settings.pop((kind, scope), None)
            case {"keytype": "CONFIG" | "MODE" as kind, "subject": str() | None as scope}, dict(
                fields
            ):
                self.settings[kind, scope] = fields
            case {"keytype": "NOOP"}, {"writer": str(writer), "lastId": int(last_id)}:
                self.writer, self.last_id = writer, max(self.last_id, last_id)
            case _:
                raise ValueError("unknown kind of record")

    def setting(self, kind: str, subject: str | None) -> Fields:
        """Return the config or the mode that is in effect for a subject."""
        overall = DEFAULTS[kind] | self.settings.get((kind, None), {})
        return overall | self.settings.get((kind, subject), {})

    def versions(self, subject: str, *, deleted: bool = False) -> list[Version]:
        """List a subject's versions, oldest first. `deleted` includes soft-deleted ones."""
        found = sorted(self.subjects.get(subject, {}).values())
        return [each for each in found if deleted or not each.is_deleted]

    def existing_versions(self, subject: str, *, deleted: bool = False) -> list[Version]:
        """List versions like `versions`. Raises RegistryError if there are none."""
        if found := self.versions(subject, deleted=deleted):
            return found
        raise RegistryError(Code.SUBJECT_NOT_FOUND, f"Subject '{subject}' not found.")

    def version(self, subject: str, number: int, *, deleted: bool = False) -> Version:
        """Find a version by its number or LATEST. Raises RegistryError if there is none."""
        for each in reversed(self.existing_versions(subject, deleted=deleted)):
            if number in (LATEST, each.number):
                return each
        raise RegistryError(Code.VERSION_NOT_FOUND, f"Version {number} not found.")

    def schema(self, schema_id: int) -> Schema:
        """Find a schema, even if it is soft-deleted. Raises RegistryError if there is none."""
        if schema_id not in self.uses:
            raise RegistryError(Code.SCHEMA_NOT_FOUND, f"Schema {schema_id} not found.")
        return next(iter(self.uses[schema_id].values())).schema

    def resolve(self, reference: Reference) -> Schema:
        """Find the target of a reference. Raises InvalidSchema if there is none."""
        name, subject, number = reference
        if number not in self.subjects.get(subject, {}):
            raise InvalidSchema(f"reference '{name}': '{subject}' has no version {number}.")
        return self.subjects[subject][number].schema

    def referrers(self, targets: list[Version], *, deleted: bool = False) -> list[Version]:
        """List the other versions that refer to any of `targets`."""
        places = {(each.subject, each.number) for each in targets}
        return [
            each
            for uses in self.uses.values()
            for place, each in uses.items()
            if place not in places and (deleted or not each.is_deleted)
            if any((r.subject, r.version) in places for r in each.schema.references)
        ]

    def _add(self, version: Version) -> None:
        fingerprint = version.schema.fingerprint()
        self._remove(version.subject, version.number)
        self.subjects.setdefault(version.subject, {})[version.number] = version
        self.uses.setdefault(version.id, {})[version.subject, version.number] = version
        self.ids[fingerprint] = version.id
        self.last_id = max(self.last_id, version.id)

    def _remove(self, subject: str, number: int) -> None:
        version = self.subjects.get(subject, {}).pop(number, None)
        if version is None:
            return
        if not self.subjects[subject]:
            del self.subjects[subject]
        del self.uses[version.id][subject, number]
        if not self.uses[version.id]:
            del self.uses[version.id]
            if self.ids.get(fingerprint := version.schema.fingerprint()) == version.id:
                del self.ids[fingerprint]
