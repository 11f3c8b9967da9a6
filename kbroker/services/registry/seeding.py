"""Registers the schemas of a seed and encodes its records, without a broker.

The registry's own handlers decide against a state in memory. So a wrong seed is refused before
anything starts, and a reset only writes the resulting records to `_schemas` again.
"""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING

import trio
from starlette.datastructures import QueryParams

from kbroker.client.record_json.forms import SchemaName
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
from .schema import JSON, LATEST
from .state import State, check_readable
from .store import create_schemas_topic, read_state, stored_form
from .validation import validates_new_schemas

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.client.cluster import Cluster
    from kbroker.client.record_json.forms import GivenRecord
    from kbroker.harness.control.entries import Entry
    from kbroker.harness.control.seed import Seed
    from kbroker.harness.control.seed_registrations import SchemaLine

    from .api.app import Handler
    from .encoding import Found
    from .schema import Fields
    from .state import Record


def encode_seed(seed: Seed) -> Seed:
    """Return a seed whose records are bytes, and which can plant its schemas. Raises UserError."""
    if SCHEMAS_TOPIC in seed.records:
        raise UserError(f"A seed cannot have both schemas and records for {SCHEMAS_TOPIC}.")
    registrar = _Registrar(seed, State())
    planter = _Planter(seed, registrar.changes)
    return replace(seed, records=registrar.encoded(), plant_schemas=planter.plant)


@dataclass(frozen=True, slots=True)
class _Planter:
    given: Seed  # with its records as JSON
    changes: list[Record]  # for an empty registry

    async def plant(
        self, cluster: Cluster, spread_metadata: Callable[[], Awaitable[None]]
    ) -> dict[str, list[Entry]] | None:
        """See `Seed.plant_schemas`."""
        await create_schemas_topic(cluster, spread_metadata)
        state, changes, records = await read_state(cluster), self.changes, None
        if state.last_ids or state.settings:
            try:
                registrar = await trio.to_thread.run_sync(_Registrar, self.given, state)
                changes, records = (
                    registrar.changes,
                    await trio.to_thread.run_sync(registrar.encoded),
                )
            except UserError as error:
                raise ControlError(str(error)) from error
        if changes:
            await write_records(cluster, SCHEMAS_TOPIC, [stored_form(each) for each in changes])
        return records


class _Registrar:
    """Registers a seed's schemas in a state, and keeps the records that this takes."""

    def __init__(self, seed: Seed, state: State) -> None:
        self.changes: list[Record] = []
        self._seed = seed
        self._state = state
        self._versions: dict[str, list[tuple[int, int]]] = {}  # positions and versions, by subject
        for each in seed.schemas:
            try:
                self._register(each)
            except RegistryError as error:
                may_be_avro = each.type == JSON and '"fields"' in each.text
                hint = ' If it is Avro, add "type": "AVRO" to the line.' if may_be_avro else ""
                raise UserError(f"{each.where}: {str(error).rstrip('.')}.{hint}") from error
        catalogue = catalogue_of(
            state, {name: sorted({v for _, v in each}) for name, each in self._versions.items()}
        )
        self._find_in_state = catalogue.find
        self._chooser = Chooser(catalogue, seed_notes())

    def encoded(self) -> dict[str, list[Entry]]:
        return {
            topic: with_records(entries, map(self._encode, records_of(entries)))
            for topic, entries in self._seed.records.items()
        }

    def _register(self, schema: SchemaLine) -> None:
        references = []
        for name, subject, version in schema.references:
            if version is None and subject not in self._versions:
                raise UserError(f"{schema.where}: no line above it registers {subject!r}.")
            number = self._versions[subject][-1][1] if version is None else version
            references.append({"name": name, "subject": subject, "version": number})
        if (level := schema.compatibility) is not None:
            self._call(settings.set_config, {"scope": schema.subject}, {"compatibility": level})
        body = {"schema": schema.text, "schemaType": schema.type, "references": references}
        found = self._call(registration.register, {"subject": schema.subject}, body)
        assert isinstance(found, dict)
        self._versions.setdefault(schema.subject, []).append((schema.position, found["version"]))

    def _call(self, handle: Handler, path: dict[str, str], body: Fields) -> object:
        content = json.dumps(body).encode()
        call = Call(self._state, path, QueryParams(), content, validates_new_schemas())
        with within(Budget()):
            result = handle(call)
        check_readable(call.records)
        for key, value in call.records:
            self._state.replay(key, value)
        self.changes += call.records
        return result

    def _encode(self, record: GivenRecord) -> GivenRecord:
        if not record.unencoded:
            return record
        find = partial(self._find, record.unencoded[0].position)
        return encode_record(self._chooser.choose(record), find)

    def _find(self, position: int, name: SchemaName) -> Found:
        """Find a schema. The latest version is the last before the record, or else the first."""
        if name.subject is None or name.version not in (None, LATEST):
            return self._find_in_state(name)
        if (versions := self._versions.get(name.subject)) is None:
            raise no_subject(name.subject, self._versions)
        number = next((v for at, v in reversed(versions) if at < position), versions[0][1])
        return self._find_in_state(SchemaName(name.subject, number))
