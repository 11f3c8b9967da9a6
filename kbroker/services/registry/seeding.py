"""Registers the schemas of a seed and encodes its records, without a broker.

The registry's own handlers decide against a state in memory. So a wrong seed is refused before
anything starts, and a reset only writes the resulting records to `_schemas` again.

A SEED record notes the lines that a subject has got. A later start on the same data applies only
the other lines, and so leaves what the user has deleted or configured since.
"""

import hashlib
import json
import logging
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final

import trio
from starlette.datastructures import QueryParams

from kbroker.common.inputs import UserError
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.operations.writing import write_records
from kbroker.harness.control.seed import records_of, with_records

from . import SCHEMAS_TOPIC
from .api import deletion, registration, settings
from .api.call import Call
from .budget import Budget, within
from .choosing import catalogue_of
from .errors import RegistryError
from .formats import source_of
from .registrar import Registered, Registrar
from .state import CONFIG, Seeded, State, check_readable
from .store import create_schemas_topic, read_state, share_ids, stored_form
from .validation import validates_new_schemas

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.client.cluster import Cluster
    from kbroker.harness.control.entries import Entry
    from kbroker.harness.control.seed import Nodes, Seed
    from kbroker.harness.control.seed_registrations import SchemaLine

    from .api.app import Handler
    from .choosing import Catalogue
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
    state = State()
    registrar = _StateRegistrar(seed, state)
    planter = _Planter(seed, registrar.changes, state.last_ids)
    records = registrar.encoded(seed.records)
    return replace(seed, records=records, unencoded=seed.records, plant_schemas=planter.plant)


@dataclass(frozen=True, slots=True)
class _Planter:
    given: Seed  # with its records as JSON
    changes: list[Record]  # for an empty registry
    last_ids: dict[str, int]  # after those changes

    async def plant(
        self, hub: Nodes, cluster: Cluster, topics: list[str]
    ) -> dict[str, list[Entry]] | None:
        """See `Seed.plant_schemas`."""
        await create_schemas_topic(cluster, hub.spread_metadata)
        state, changes, records = await read_state(cluster), self.changes, None
        await share_ids(hub, state)
        last_ids = self.last_ids
        if state.last_ids or state.settings:
            try:
                registrar = await trio.to_thread.run_sync(_StateRegistrar, self.given, state)
                records = await trio.to_thread.run_sync(registrar.encoded, topics)
            except UserError as error:
                raise ControlError(str(error)) from error
            changes, last_ids = registrar.changes, state.last_ids
            if left := registrar.differing_subjects():
                logger.warning(_LEFT, ", ".join(left))
        if changes:
            await write_records(cluster, SCHEMAS_TOPIC, [stored_form(each) for each in changes])
            state.count_ids(last_ids)
            await share_ids(hub, state)
        return records


class _StateRegistrar(Registrar):
    """Registers a seed's schemas in a state, and keeps the records that this takes."""

    def __init__(self, seed: Seed, state: State) -> None:
        super().__init__()
        self.changes: list[Record] = []
        self._seed = seed
        self._state = state
        # The subjects that the registry had already. One that was deleted permanently is new.
        self._stored = {name: state.seeded.get(name) for name in state.subjects}
        self._seeded: dict[str, Seeded] = {}
        for each in seed.schemas:
            self.add(each)
        self._apply([s.record(n) for n, s in self._seeded.items() if s != state.seeded.get(n)])

    def encoded(self, topics: Iterable[str]) -> dict[str, list[Entry]]:
        given, uses = self._seed.records, self._seed.schema_uses
        return {
            topic: with_records(
                given[topic], self.encode(records_of(given[topic]), uses.get(topic, {}))
            )
            for topic in topics
        }

    def differing_subjects(self) -> list[str]:
        """List the subjects that lack a version of the seed, or have another level."""
        found = []
        for subject, lines in self.lines.items():
            versions = [self._version_of(each) for each in lines if not each.line.is_deleted]
            name = self._full_name(subject)
            level = self._state.setting(CONFIG, name)["compatibilityLevel"]
            is_whole = all(each is not None and not each.is_deleted for each in versions)
            if not is_whole or self._seeded[name].level not in (None, level):
                found.append(subject)
        return found

    def _register(self, line: SchemaLine, body: Fields) -> Registered:
        subject = self._full_name(line.subject)
        line_hash = hashlib.sha256(json.dumps([body, line.compatibility]).encode()).hexdigest()
        earlier = self._stored.get(subject) or Seeded({}, None)
        seeded = self._seeded.setdefault(subject, earlier)
        if (version := earlier.versions.get(line_hash)) is None:
            version = self._apply_line(line, body, seeded.level)
            level = line.compatibility.upper() if line.compatibility else seeded.level
            self._seeded[subject] = Seeded(seeded.versions | {line_hash: version}, level)
        stored = self._version_of(Registered(line, *version, None))
        return Registered(line, *version, stored and stored.schema.guid())

    def _apply_line(self, line: SchemaLine, body: Fields, last: str | None) -> tuple[int, int]:
        """Return the version and the id of a line. `last` is the level that the seed last gave."""
        subject, level, found = self._full_name(line.subject), line.compatibility, None
        if subject in self._stored:
            with suppress(RegistryError):  # if it is invalid, registering it says so
                found = self._call(registration.look_up, {"subject": subject}, body, "deleted=true")
            # Releases up to 0.23.0 wrote no SEED record, so there the stored schema is the sign.
            is_done = found is not None and self._stored[subject] is None
            if is_done or (level or "").upper() == last:
                level = None
        if level is not None:
            self._set_level(line.subject, level)
        found = found or self._add_version(line, body, is_new=subject not in self._stored)
        assert isinstance(found, dict)
        return found["version"], found["id"]

    def _post(self, subject: str, body: Fields) -> Fields:
        found = self._call(registration.register, {"subject": subject}, body)
        assert isinstance(found, dict)
        return found

    def _level(self, subject: str) -> str | None:
        return self._own_config(subject).get("compatibilityLevel")

    def _set_level(self, subject: str, level: str | None) -> None:
        is_empty = level is None and self._own_config(subject).keys() == {"compatibilityLevel"}
        handle = settings.delete_config if is_empty else settings.set_config
        self._call(handle, {"scope": subject}, {"compatibility": level})

    def _own_config(self, subject: str) -> Fields:
        return self._state.settings.get((CONFIG, self._full_name(subject)), {})

    def _delete(self, subject: str, number: int) -> None:
        self._call(deletion.delete_version, {"subject": subject, "version": str(number)}, {})

    def _catalogue(self) -> Catalogue:
        return catalogue_of(self._state, {name: self._numbers(name) for name in self.lines})

    def _schema_of(self, registered: Registered) -> Found:
        if (version := self._version_of(registered)) is None:
            raise ValueError(f"version {registered.number} of the seed was deleted permanently")
        return version.id, source_of(version.resolvable(), self._state.resolve)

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

    def _version_of(self, registered: Registered) -> Version | None:
        """Return None if the version was deleted permanently. Another may have its number."""
        versions = self._state.subjects.get(self._full_name(registered.line.subject), {})
        version = versions.get(registered.number)
        return version if version is not None and version.id == registered.id else None
