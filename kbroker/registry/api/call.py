"""The checked arguments of a request, and the records that its handler wants stored."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Final, TypeVar

from kbroker.registry.errors import Code, RegistryError, unsupported
from kbroker.registry.formats import parse
from kbroker.registry.schema import LATEST, NUMBER_MAX, PROTOBUF, compact_json
from kbroker.registry.state import MODE

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.registry.schema import Fields, Schema
    from kbroker.registry.state import Record, State, Version

T = TypeVar("T")

SUBJECT_LENGTH_MAX: Final = 1000


@dataclass
class Call:
    """One request. Each accessor raises RegistryError if its argument is invalid."""

    state: State
    path: Mapping[str, str]
    query: Mapping[str, str]
    content: bytes
    records: list[Record] = field(default_factory=list)

    @cached_property
    def body(self) -> Fields:
        try:
            body = json.loads(self.content)
            compact_json(body).encode()  # refuses unpaired surrogates
        except (ValueError, RecursionError) as error:
            raise RegistryError(Code.BAD_REQUEST, f"The body is not JSON: {error}.") from error
        if not isinstance(body, dict):
            raise RegistryError(Code.BAD_REQUEST, "The body must be a JSON object.")
        return body

    @property
    def subject(self) -> str:
        name = self.path["subject"].removeprefix(":.:")  # the default context
        if name.startswith(":."):
            raise unsupported("contexts")
        if not 0 < len(name) <= SUBJECT_LENGTH_MAX or not name.isprintable():
            message = f"A subject must have 1 to {SUBJECT_LENGTH_MAX} printable characters."
            raise RegistryError(Code.INVALID_SUBJECT, message)
        return name

    @property
    def scope(self) -> str | None:
        """The subject, or None if the request is about the whole registry."""
        return self.subject if "subject" in self.path else None

    @property
    def version(self) -> int:
        text = self.path["version"]
        number = LATEST if text == "latest" else _integer(text)
        if number is None or not (number == LATEST or 0 < number <= NUMBER_MAX):
            message = f"The version '{text}' is neither 'latest' nor from 1 to {NUMBER_MAX}."
            raise RegistryError(Code.INVALID_VERSION, message)
        return number

    @property
    def schema_id(self) -> int:
        number = _integer(self.path["id"])
        if number is None or number not in self.state.uses:
            raise RegistryError(Code.SCHEMA_NOT_FOUND, f"Schema {self.path['id']} not found.")
        return number

    @property
    def mode(self) -> str:
        overall = self.state.setting(MODE, None)["mode"]
        own = self.state.setting(MODE, self.scope)["mode"]
        return str(overall if overall == "READONLY_OVERRIDE" else own)

    def check_writable(self) -> None:
        if self.mode.startswith("READONLY"):
            what = "The registry" if self.scope is None else f"Subject {self.scope}"
            raise RegistryError(Code.NOT_PERMITTED, f"{what} is in read-only mode.")

    def flag(self, name: str) -> bool:
        return self.query.get(name, "").lower() == "true"

    def page(self, items: list[T]) -> list[T]:
        """Apply `offset` and `limit`. A negative limit means all."""
        offset = _integer(self.query.get("offset", "0"))
        limit = _integer(self.query.get("limit", "-1"))
        if offset is None or limit is None or offset < 0:
            raise RegistryError(Code.BAD_REQUEST, "offset and limit must be whole numbers.")
        return items[offset : None if limit < 0 else offset + limit]

    def schema_fields(self, schema: Schema) -> Fields:
        """Describe a schema in the requested `format`."""
        style = self.query.get("format")
        if style == "serialized" and schema.type == PROTOBUF:
            schema = schema._replace(text=parse(schema, self.state.resolve).serialized)
        elif style == "ignore_extensions" or (style == "resolved" and schema.references):
            raise unsupported(f"format={style}")
        return schema.fields()

    def version_fields(self, version: Version) -> Fields:
        fields = {**version.place(), "id": version.id, **self.schema_fields(version.schema)}
        return fields | {"deleted": True} if version.is_deleted else fields


def _integer(text: str) -> int | None:
    return int(text) if re.fullmatch(r"-?[0-9]{1,18}", text) else None
