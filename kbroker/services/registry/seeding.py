"""Registers the schemas of a seed and encodes its records, without a broker.

The registry's own handlers decide against a state in memory. So a wrong seed is refused before
anything starts, and a reset only writes the resulting records to `_schemas` again.

A SEED record notes the lines that a subject has got. A later start on the same data applies only
the other lines, and so leaves what the user has deleted or configured since.
"""

from __future__ import annotations

import hashlib
import json
import logging
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache, partial
from typing import TYPE_CHECKING, Final, NamedTuple

import trio
from starlette.datastructures import QueryParams

from kbroker.common.inputs import UserError
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.operations.writing import write_records
from kbroker.harness.control.seed import records_of, seed_notes, with_records

from . import SCHEMAS_TOPIC
from .api import registration, settings
from .api.call import Call
from .budget import Budget, within
from .choosing import Chooser, catalogue_of
from .encoding import encode_record, no_subject
from .errors import RegistryError
from .formats import source_of
from .schema import JSON, LATEST
from .state import CONFIG, Seeded, State, check_readable
from .store import create_schemas_topic, read_state, stored_form
from .validation import validates_new_schemas

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable

    from kbroker.client.cluster import Cluster
    from kbroker.client.record_json.forms import GivenRecord, SchemaName
    from kbroker.harness.control.entries import Entry
    from kbroker.harness.control.seed import Seed
    from kbroker.harness.control.seed_registrations import SchemaLine

    from .api.app import Handler
    from .encoding import Found
    from .schema import Fields
    from .state import Record, Version

_LEFT: Final = (
    "The stored versions or compatibility levels of these subjects differ from the seed, and were "
    "left as they are: %s. To seed a subject again, delete it permanently and start again."
)

logger = logging.getLogger("kbroker.seed")


def encode_seed(seed: Seed) -> Seed:
    """Return a seed whose records are bytes, and which can plant its schemas. Raises UserError."""
    if SCHEMAS_TOPIC in seed.records:
        raise UserError(f"A seed cannot have both schemas and records for {SCHEMAS_TOPIC}.")
    registrar = _Registrar(seed, State())
    planter = _Planter(seed, registrar.changes)
    records = registrar.encoded(seed.records)
    return replace(seed, records=records, unencoded=seed.records, plant_schemas=planter.plant)


@dataclass(frozen=True, slots=True)
class _Planter:
    given: Seed  # with its records as JSON
    changes: list[Record]  # for an empty registry

    async def plant(
        self, cluster: Cluster, spread_metadata: Callable[[], Awaitable[None]], topics: list[str]
    ) -> dict[str, list[Entry]] | None:
        """See `Seed.plant_schemas`."""
        await create_schemas_topic(cluster, spread_metadata)
        state, changes, records = await read_state(cluster), self.changes, None
        if state.last_ids or state.settings:
            try:
                registrar = await trio.to_thread.run_sync(_Registrar, self.given, state)
                records = await trio.to_thread.run_sync(registrar.encoded, topics)
            except UserError as error:
                raise ControlError(str(error)) from error
            changes = registrar.changes
            if left := registrar.differing_subjects():
                logger.warning(_LEFT, ", ".join(left))
        if changes:
            await write_records(cluster, SCHEMAS_TOPIC, [stored_form(each) for each in changes])
        return records


class _Line(NamedTuple):
    """The position of a line in the seed, and the version that it has got."""

    position: int
    number: int
    id: int


class _Registrar:
    """Registers a seed's schemas in a state, and keeps the records that this takes."""

    def __init__(self, seed: Seed, state: State) -> None:
        self.changes: list[Record] = []
        self._seed = seed
        self._state = state
        self._lines: dict[str, list[_Line]] = {}  # by subject
        # The subjects that the registry had already. One that was deleted permanently is new.
        self._stored = {name: state.seeded.get(name) for name in state.subjects}
        self._seeded: dict[str, Seeded] = {}
        for each in seed.schemas:
            try:
                self._register(each)
            except RegistryError as error:
                may_be_avro = each.type == JSON and '"fields"' in each.text
                hint = ' If it is Avro, add "type": "AVRO" to the line.' if may_be_avro else ""
                raise UserError(f"{each.where}: {str(error).rstrip('.')}.{hint}") from error
        self._apply([s.record(n) for n, s in self._seeded.items() if s != state.seeded.get(n)])
        numbers = {name: sorted({e.number for e in each}) for name, each in self._lines.items()}
        catalogue = catalogue_of(state, numbers)
        self._find_in_state = catalogue.find
        self._find_line = cache(self._schema_of)
        self._chooser = Chooser(catalogue, seed_notes())

    def encoded(self, topics: Iterable[str]) -> dict[str, list[Entry]]:
        given = self._seed.records
        return {
            topic: with_records(given[topic], map(self._encode, records_of(given[topic])))
            for topic in topics
        }

    def differing_subjects(self) -> list[str]:
        """List the subjects that lack a version of the seed, or have another level."""
        found = []
        for subject, lines in self._lines.items():
            versions = [self._version_of(subject, each) for each in lines]
            name = self._full_name(subject)
            level = self._state.setting(CONFIG, name)["compatibilityLevel"]
            is_whole = all(each is not None and not each.is_deleted for each in versions)
            if not is_whole or self._seeded[name].level not in (None, level):
                found.append(subject)
        return found

    def _register(self, schema: SchemaLine) -> None:
        subject, references = self._full_name(schema.subject), self._references(schema)
        body = {"schema": schema.text, "schemaType": schema.type, "references": references}
        line_hash = hashlib.sha256(json.dumps([body, schema.compatibility]).encode()).hexdigest()
        earlier = self._stored.get(subject) or Seeded({}, None)
        seeded = self._seeded.setdefault(subject, earlier)
        if (version := earlier.versions.get(line_hash)) is None:
            version = self._apply_line(schema, body, seeded.level)
            level = schema.compatibility.upper() if schema.compatibility else seeded.level
            self._seeded[subject] = Seeded(seeded.versions | {line_hash: version}, level)
        self._lines.setdefault(schema.subject, []).append(_Line(schema.position, *version))

    def _references(self, schema: SchemaLine) -> list[Fields]:
        references = []
        for name, subject, version in schema.references:
            if version is None and subject not in self._lines:
                raise UserError(f"{schema.where}: no line above it registers {subject!r}.")
            number = self._lines[subject][-1].number if version is None else version
            references.append({"name": name, "subject": subject, "version": number})
        return references

    def _apply_line(self, schema: SchemaLine, body: Fields, last: str | None) -> tuple[int, int]:
        """Return the version and the id of a line. `last` is the level that the seed last gave."""
        subject, level, found = self._full_name(schema.subject), schema.compatibility, None
        if subject in self._stored:
            with suppress(RegistryError):  # if it is invalid, registering it says so
                found = self._call(registration.look_up, {"subject": subject}, body, "deleted=true")
            # Releases up to 0.23.0 wrote no SEED record, so there the stored schema is the sign.
            is_done = found is not None and self._stored[subject] is None
            if is_done or (level or "").upper() == last:
                level = None
        if level is not None:
            self._call(settings.set_config, {"scope": schema.subject}, {"compatibility": level})
        found = found or self._call(registration.register, {"subject": subject}, body)
        assert isinstance(found, dict)
        return found["version"], found["id"]

    def _call(self, handle: Handler, path: dict[str, str], body: Fields, query: str = "") -> object:
        content = json.dumps(body).encode()
        call = Call(self._state, path, QueryParams(query), content, validates_new_schemas())
        with within(Budget()):
            result = handle(call)
        self._apply(call.records)
        return result

    def _apply(self, records: list[Record]) -> None:
        check_readable(records)
        for key, value in records:
            self._state.replay(key, value)
        self.changes += records

    def _full_name(self, subject: str) -> str:
        """Return the name under which a subject is stored. Raises RegistryError."""
        return Call(self._state, {"subject": subject}, QueryParams(), b"").subject

    def _version_of(self, subject: str, line: _Line) -> Version | None:
        """Return None if the version was deleted permanently. Another may have its number."""
        version = self._state.subjects.get(self._full_name(subject), {}).get(line.number)
        return version if version is not None and version.id == line.id else None

    def _schema_of(self, subject: str, line: _Line) -> Found:
        if (version := self._version_of(subject, line)) is None:
            raise ValueError(f"version {line.number} of the seed was deleted permanently")
        return version.id, source_of(version.resolvable(), self._state.resolve)

    def _encode(self, record: GivenRecord) -> GivenRecord:
        if not record.unencoded:
            return record
        find = partial(self._find, record.unencoded[0].position)
        return encode_record(self._chooser.choose(record), find)

    def _find(self, position: int, name: SchemaName) -> Found:
        """Find a schema. The latest version is the last before the record, or else the first."""
        if name.subject is None or name.version not in (None, LATEST):
            return self._find_in_state(name)
        if (lines := self._lines.get(name.subject)) is None:
            raise no_subject(name.subject, self._lines)
        line = next((each for each in reversed(lines) if each.position < position), lines[0])
        return self._find_line(name.subject, line)
