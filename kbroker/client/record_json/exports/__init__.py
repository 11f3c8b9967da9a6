"""Converts the records that other tools export to the form that `forms.py` describes.

A tool is recognised by what only it prints, unless the user names it. A record whose bytes an
export has lost is refused, as is one that could mean two things. If an export does not tell whether
it has lost any, a note says so.
"""

from typing import TYPE_CHECKING, Final

from kbroker.common.inputs import UserError
from kbroker.storage.record.scanning import scanner

from . import commands, kafka_ui, redpanda_console
from .field_names import with_named_encodings
from .source import ENCODINGS, MISSING_VALUES, PARTS, TOOL_FIELD, Fields, Source, Tool

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kbroker.client.record_json.notes import Notes

_READERS: Final[dict[Tool, Callable[[Fields, Source], Fields]]] = {
    Tool.KBROKER: lambda fields, source: source.with_bytes(fields),
    Tool.KCAT: commands.from_kcat,
    Tool.KAF: commands.from_kaf,
    Tool.KAFKACTL: commands.from_kafkactl,
    Tool.RPK: commands.from_rpk,
    Tool.KAFKA_UI: kafka_ui.from_kafka_ui,
    Tool.REDPANDA_CONSOLE: redpanda_console.from_redpanda_console,
    Tool.UNKNOWN: commands.from_unknown_tool,
}
_COMMON_FIELDS: Final = frozenset(("topic", "partition", "timestamp", "headers", *PARTS))
# The fields with which a user names the form of records, and their values.
FORM_FIELDS: Final = {
    TOOL_FIELD: tuple(each.value for each in _READERS if each is not Tool.UNKNOWN),
    **{f"{part}_encoding": ENCODINGS for part in PARTS},
    "missing_value": tuple(MISSING_VALUES),
    "large_numbers": ("keep",),
}


def convert(
    fields: Fields, where: str, topic: str, defaults: Mapping[str, object], notes: Notes
) -> Fields:
    """Return a record in our form. `defaults` may have FORM_FIELDS. Raises UserError."""
    named = named_form({**defaults, **fields}, where)
    if not fields.keys().isdisjoint(FORM_FIELDS):
        fields = {name: each for name, each in fields.items() if name not in FORM_FIELDS}
    source = Source(where, topic, named, notes)
    fields = with_named_encodings(fields, source)
    tool = Tool(named[TOOL_FIELD]) if TOOL_FIELD in named else tool_of(fields)
    if tool is None:
        redpanda_console.note_wrapper(fields, source)
        return source.with_bytes(fields) if named else fields
    record = _READERS[tool](fields, source)
    if TOOL_FIELD not in named and not _prints_objects(tool, fields):
        source.check_objects(defaults, record, Tool.KBROKER if tool is Tool.UNKNOWN else tool)
    return {TOOL_FIELD: tool} | record


def named_form(fields: Mapping[str, object], where: str) -> dict[str, str]:
    """Return those of FORM_FIELDS that are given. Raises UserError."""
    named = {}
    for name, choices in FORM_FIELDS.items():
        if (value := fields.get(name)) in choices:
            named[name] = str(value)
        elif value is not None:
            raise UserError(f"{where}: {name} must be one of {', '.join(choices)}.")
    return named


def tool_of(fields: Fields) -> Tool | None:
    """Return the tool that has exported a record, or None if it seems to be written by hand."""
    if fields.keys() <= _COMMON_FIELDS and not redpanda_console.is_from_redpanda_console(fields):
        return None  # most records, so they skip the other checks
    if fields.get("timestamp_type") in scanner.TIMESTAMP_TYPE_NAMES:
        return Tool.KBROKER
    if redpanda_console.is_from_redpanda_console(fields):
        return Tool.REDPANDA_CONSOLE
    if commands.is_from_kaf(fields):
        return Tool.KAF
    if commands.is_from_kcat(fields):
        return Tool.KCAT
    if kafka_ui.is_from_kafka_ui(fields):
        return Tool.KAFKA_UI
    if commands.may_be_from_kafkactl(fields):
        return Tool.KAFKACTL
    if commands.may_be_from_rpk(fields):
        return Tool.RPK
    return Tool.UNKNOWN if "offset" in fields else None


def _prints_objects(tool: Tool, fields: Fields) -> bool:
    """Return True if a tool shows a record's own JSON as an object. kaf then omits the topic."""
    is_parsed_by_kaf = tool is Tool.KAF and "topic" not in fields
    return is_parsed_by_kaf or tool in (Tool.KBROKER, Tool.REDPANDA_CONSOLE)
