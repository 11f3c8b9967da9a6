"""Parses the lines of a `--seed` file (initial topics and records) that register schemas.

{"subject": "item", "file": "schemas/item.avsc"}
{"subject": "orders-value", "file": "schemas/order.avsc",
 "references": [{"name": "shop.Item", "subject": "item"}]}
"""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.inputs import UserError
from kbroker.common.text_files import read_text

if TYPE_CHECKING:
    from .messages import Fields

SCHEMA_LINE_FIELDS: Final = ("subject", "file", "schema", "type", "references", "compatibility")
_TYPES: Final = {".avsc": "AVRO", ".proto": "PROTOBUF", ".json": "JSON"}


class SchemaLine(NamedTuple):
    """A schema to register. A reference is a name, a subject, and perhaps a version."""

    where: str
    position: int  # among the objects of the seed
    subject: str
    type: str
    text: str
    references: list[tuple[str, str, int | None]]
    compatibility: str | None


def parse_schema_line(fields: Fields, seed_path: str, where: str, position: int) -> SchemaLine:
    """Parse a line that registers a schema, and read the file that it names. Raises UserError."""
    for name in ("subject", "file", "type", "compatibility"):
        if not isinstance(fields.get(name, ""), str):
            raise UserError(f"{where}: {name} must be a string.")
    if ("file" in fields) == ("schema" in fields):
        raise UserError(f'{where} must have either a "file" or a "schema".')
    kind, text = fields.get("type", "").upper(), fields.get("schema")
    if "file" in fields:
        path = schema_path(seed_path, fields["file"])
        if "\0" in path:
            raise UserError(f"{where}: file is not a valid path.")
        # A comment would not end at the carriage return of an old Mac editor.
        text = read_text(path, f"{where}: the file").replace("\r\n", "\n").replace("\r", "\n")
        kind = kind or _TYPES.get(os.path.splitext(path)[1].lower(), "")
        where = f"{where}, file {fields['file']}"
    elif not isinstance(text, str):
        text = json.dumps(text)
    if not text.strip():
        raise UserError(f"{where}: the schema is empty.")
    if kind not in _TYPES.values():
        raise UserError(f'{where} needs a "type" of AVRO, PROTOBUF or JSON.')
    listed = fields.get("references", [])
    if not isinstance(listed, list):
        raise UserError(f"{where}: references must be a list.")
    references = [_reference(each, where) for each in listed]
    level = fields.get("compatibility")
    return SchemaLine(where, position, fields["subject"], kind, text, references, level)


def schema_path(seed_path: str, name: str) -> str:
    """Resolve a schema file's name relative to the `--seed` file. Accepts Windows separators."""
    return os.path.join(os.path.dirname(seed_path), name.replace("\\", "/"))


def _reference(given: object, where: str) -> tuple[str, str, int | None]:
    match given:
        case {"name": str(name), "subject": str(subject), **rest} if rest.keys() <= {"version"}:
            version = rest.get("version")
            if version is None or type(version) is int:
                return name, subject, version
    raise UserError(
        f'{where}: each reference must have a "name", a "subject" and perhaps a "version".'
    )
