"""Parses the lines of a `--seed` file (initial topics and records) that register schemas.

{"subject": "item", "file": "schemas/item.avsc"}
{"subject": "orders-value", "file": "schemas/order.avsc",
 "references": [{"name": "shop.Item", "subject": "item"}]}

In an export, a line also has the "id" and the "guid" that its schema had in the source's registry.
Another line then says which of these ids a topic's keys or values begin with:

{"topic": "orders", "value_schemas": {"7": "orders-value"}}
"""

import json
import os
import re
from types import NoneType
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.common.inputs import UserError
from kbroker.common.text_files import read_text

if TYPE_CHECKING:
    from collections.abc import Sequence

    from .messages import Fields

# For a part ("key" or "value") and an id or GUID in the records, the position of its schema's line.
type SchemaUses = dict[tuple[str, int | str], int]

CONTRACT_FIELDS: Final = ("metadata", "ruleSet")  # named as in the registry's API
SCHEMA_LINE_FIELDS: Final = (
    *("subject", "file", "schema", "type", "references", "compatibility"),
    *("id", "guid", "deleted", *CONTRACT_FIELDS),
)
USE_FIELDS: Final = {"key_schemas": "key", "value_schemas": "value"}
_GUID: Final = "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
TYPES_BY_EXTENSION: Final = {".avsc": "AVRO", ".proto": "PROTOBUF", ".json": "JSON"}


class ReferenceLine(NamedTuple):
    """A reference to a version, or else to the last line above with this subject and id."""

    name: str
    subject: str
    version: int | None
    id: int | None


class SchemaLine(NamedTuple):
    """A schema to register."""

    where: str
    position: int  # among the objects of the seed
    subject: str
    type: str
    text: str
    references: list[ReferenceLine]
    compatibility: str | None
    contract: Fields  # those of CONTRACT_FIELDS that it has
    # These describe it in the registry that it was exported from.
    id: int | None
    guid: str | None
    is_deleted: bool


def parse_schema_line(fields: Fields, seed_path: str, where: str, position: int) -> SchemaLine:
    """Parse a line that registers a schema, and read the file that it names. Raises UserError."""
    for name in ("subject", "file", "type", "compatibility", "guid"):
        if not isinstance(fields.get(name, ""), str):
            raise UserError(f"{where}: {name} must be a string.")
    if type(schema_id := fields.get("id", 0)) is not int or not 0 <= schema_id < 1 << 31:
        raise UserError(f"{where}: id must be a schema id.")
    if "guid" in fields and not re.fullmatch(_GUID, fields["guid"]):
        raise UserError(f"{where}: guid must be a UUID in lower case.")
    if not isinstance(is_deleted := fields.get("deleted", False), bool):
        raise UserError(f"{where}: deleted must be true or false.")
    if ("file" in fields) == ("schema" in fields):
        raise UserError(f'{where} must have either a "file" or a "schema".')
    kind, text = fields.get("type", "").upper(), fields.get("schema")
    if "file" in fields:
        path = schema_path(seed_path, fields["file"])
        if "\0" in path:
            raise UserError(f"{where}: file is not a valid path.")
        # A comment would not end at the carriage return of an old Mac editor.
        text = read_text(path, f"{where}: the file").replace("\r\n", "\n").replace("\r", "\n")
        kind = kind or TYPES_BY_EXTENSION.get(os.path.splitext(path)[1].lower(), "")
        where = f"{where}, file {fields['file']}"
    elif not isinstance(text, str):
        text = json.dumps(text)
    if not text.strip():
        raise UserError(f"{where}: the schema is empty.")
    if kind not in TYPES_BY_EXTENSION.values():
        raise UserError(f'{where} needs a "type" of AVRO, PROTOBUF or JSON.')
    listed = fields.get("references", [])
    if not isinstance(listed, list):
        raise UserError(f"{where}: references must be a list.")
    references = [_reference(each, where) for each in listed]
    contract: Fields = {name: fields[name] for name in CONTRACT_FIELDS if name in fields}
    return SchemaLine(
        *(where, position, fields["subject"], kind, text, references, fields.get("compatibility")),
        *(contract, fields.get("id"), fields.get("guid"), is_deleted),
    )


def parse_uses(fields: Fields, where: str, above: Sequence[SchemaLine]) -> SchemaUses:
    """Parse a line that names the schemas of a topic's ids. Raises UserError."""
    uses: SchemaUses = {}
    for field, part in USE_FIELDS.items():
        if not isinstance(subjects := fields.get(field, {}), dict):
            raise UserError(f"{where}: {field} must be an object.")
        for name, subject in subjects.items():
            alike = (e for e in reversed(above) if e.subject == subject and e.id is not None)
            if (line := next((e for e in alike if name in (str(e.id), e.guid)), None)) is None:
                raise UserError(f"{where}: no line above it registers id {name} of {subject!r}.")
            assert line.id is not None
            uses[part, name if name == line.guid else line.id] = line.position
    return uses


def schema_path(seed_path: str, name: str) -> str:
    """Resolve a schema file's name relative to the `--seed` file. Accepts Windows separators."""
    return os.path.join(os.path.dirname(seed_path), name.replace("\\", "/"))


def _reference(given: object, where: str) -> ReferenceLine:
    match given:
        case {"name": str(name), "subject": str(subject), **rest} if len(rest) <= 1:
            numbers: dict[Any, Any] = dict(rest)
            version, schema_id = numbers.pop("version", None), numbers.pop("id", None)
            if not numbers and all(type(each) in (int, NoneType) for each in (version, schema_id)):
                return ReferenceLine(name, subject, version, schema_id)
    raise UserError(
        f'{where}: each reference must have a "name", a "subject" and perhaps a "version".'
    )
