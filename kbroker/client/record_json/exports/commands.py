"""Converts the JSON of command-line consumers.

The forms are those of kcat's json.c, kaf's consume.go, kafkactl's MessagePrinter.go and rpk's
topic/consume.go.

Their limits:

- rpk: binary data is refused, as is an export without values. An empty key becomes null, and a null
  header becomes empty, with a warning.
- kafkactl: a key or value that could be base64 is refused until the user names its encoding; such a
  header stays text, with a warning. Repeated headers are lost, and null ones become empty. With its
  fields in another order, a record is read as kafka-ui's, and base64 causes only a warning.
- kaf: binary data is refused. An empty key becomes null. `--output json` also rewrites JSON.
- Other tools: strings are stored as text. One that could be base64 or hex causes a warning, as does
  an object. One that has U+FFFD, or is probably base64, is refused.

A missing value, or an empty one from kaf, is refused until the user says whether it is a tombstone.
"""

from base64 import b64decode
from typing import TYPE_CHECKING, Final

from kbroker.client.record_json.text import json_bytes

from .source import (
    NOT_UTF_8,
    PARTS,
    TOOL_FIELD,
    is_base64,
    is_in_order,
    texts_in,
)

if TYPE_CHECKING:
    from collections.abc import Iterable

    from .source import Fields, Source

CAPITALIZED: Final = ("Value", "Offset", "Key", "Partition", "Headers", "Timestamp")
KAFKACTL_ORDER: Final = ("Partition", "Offset", "Headers", "Key", "Value", "Timestamp")
_KCAT_FIELDS: Final = frozenset(
    ("topic", "partition", "offset", "tstype", "ts", "broker", "headers", "key", "payload")
)
_KAF_ALWAYS: Final = frozenset(("partition", "offset", "timestamp", "key", "payload"))
_RPK_ALWAYS: Final = frozenset(("topic", "timestamp", "partition", "offset"))
_RPK_ORDER: Final = (
    *("topic", "key", "value", "value_size", "headers", "timestamp", "partition", "offset"),
)
# The tools that print these, such as Spark and AKHQ, call the value "value".
_OMITS_NULLS: Final = ("timestampType", "keySchemaId", "valueSchemaId")


def is_from_kcat(fields: object) -> bool:
    if not isinstance(fields, dict) or "payload" not in fields or "value" in fields:
        return False
    return "offset" in fields or (len(fields) > 1 and fields.keys() <= _KCAT_FIELDS)


def is_from_kaf(fields: Fields) -> bool:
    is_alike = _KAF_ALWAYS <= fields.keys() <= _KAF_ALWAYS | {"topic", "headers"}
    return is_alike and isinstance(fields["timestamp"], str)


def may_be_from_kafkactl(fields: Fields) -> bool:
    """Return True for the fields that kafka-ui saves too."""
    is_alike = len(fields) > 1 and fields.keys().isdisjoint(("value", "offset"))
    is_whole = {"Partition", "Offset", "Value"} <= fields.keys()
    return is_alike and (
        is_whole or ("Value" in fields and fields.keys() <= {*CAPITALIZED, "topic"})
    )


def may_be_from_rpk(fields: Fields) -> bool:
    """Return True for rpk's fields. Programs that dump records use the same names."""
    return fields.keys() >= _RPK_ALWAYS and ("value" in fields or fields.keys() <= {*_RPK_ORDER})


def from_kcat(fields: Fields, source: Source) -> Fields:
    if "key_error" in fields or "payload_error" in fields:
        raise source.refusal(
            "kcat could not decode this record, and left out its bytes. Export it without -s."
        )
    record = renamed(fields, {"payload": "value", "ts": "timestamp"}, ("tstype", "broker"))
    record["headers"] = list(_kcat_headers(record.get("headers") or [], source))
    for part in PARTS:
        if f"{part}_schema_id" in record and record.get(part) is not None:
            # Decoded by -s avro, in Avro's own JSON.
            record[part] = json_bytes(record[part], f"{source.where}: the {part}")
            record["decimals"] = "bytes"
    # kcat writes bytes unchanged. If any are not UTF-8, no other program has replaced them.
    if any(NOT_UTF_8.search(each) for each in texts_in(record, 3)):
        record = source.with_bytes(record)
    else:
        record = source.with_intact_bytes(record, "a program such as jq", only_binary=True)
    if fields.keys().isdisjoint(("ts", "tstype")) and TOOL_FIELD not in source.named:
        source.check_encoded(record)  # other tools also call the value a payload
    headers = [(name, _kcat_bytes(value)) for name, value in record["headers"]]
    return record | {p: _kcat_bytes(record[p]) for p in PARTS if p in record} | {"headers": headers}


def from_kaf(fields: Fields, source: Source) -> Fields:
    record = renamed(fields, {"payload": "value"})
    if record.get("key") == "":
        record["key"] = None
    if record.get("value") == "":
        record["value"] = source.missing_value()
    if is_parsed := "topic" not in fields:
        source.note(
            "kaf",
            "kaf's --output json rewrites keys and values that are JSON: it sorts fields and "
            "drops spaces. --output json-each-row keeps them.",
        )
    for part in PARTS:
        content = record.get(part)
        if is_parsed and not isinstance(content, str):
            as_json = json_bytes(content, f"{source.where}: the {part}").decode()
            source.check_numbers(as_json, part, "kaf", "Use --output json-each-row.")
        # An object that kaf has parsed is the record's own JSON, even if it has our form of bytes.
        is_like_bytes = is_parsed and isinstance(content, dict) and content.keys() == {"base64"}
        if is_like_bytes or not isinstance(content, str | dict | list | None):
            record[part] = json_bytes(content, f"{source.where}: the {part}")
    if isinstance(headers := record.get("headers"), list):
        record["headers"] = [_kaf_header(each) for each in headers]
    return source.with_intact_bytes(record, "kaf")


def from_kafkactl(fields: Fields, source: Source) -> Fields:
    """Convert a record of kafkactl, which prints bytes in base64 without saying so."""
    names = {each: each.lower() for each in CAPITALIZED}
    record = renamed(fields, names, ("keySchema", "valueSchema"))
    record = source.with_intact_bytes(with_schema_ids(record), "the tool that exported it")
    is_certain = TOOL_FIELD in source.named or (
        {"Partition", "Offset"} <= fields.keys() and is_in_order(fields, KAFKACTL_ORDER)
    )
    for part in PARTS:
        if is_certain and is_base64(record.get(part)):
            name = f"{part}_encoding"
            raise source.refusal(
                f"the {part} {record[part][:40]!r} may be text or base64, which kafkactl prints "
                f"alike. For text, {source.advise(name, 'text')}. The other encodings are base64, "
                f"hex, and auto, if only binary {part}s are in base64 as by kafkactl's default."
            )
    source.check_encoded(record)
    return record


def from_rpk(fields: Fields, source: Source) -> Fields:
    is_certain = TOOL_FIELD in source.named or (
        fields.keys() <= {*_RPK_ORDER} and is_in_order(fields, _RPK_ORDER)
    )
    tool = "rpk" if is_certain else "the tool that exported it"
    record = source.with_intact_bytes(source.with_nulls(with_schema_ids(fields)), tool)
    if not is_certain:
        source.check_encoded(record)
    source.note_empty_header(record, "rpk")
    return record


def from_unknown_tool(fields: Fields, source: Source) -> Fields:
    """Take the fields that are ours, and check for strings that may not be the record's text."""
    record = source.with_intact_bytes(with_schema_ids(fields), "the tool that exported it")
    has_no_other_value = fields.keys() <= {*_RPK_ORDER} or not fields.keys().isdisjoint(
        _OMITS_NULLS
    )
    if "value" in fields or has_no_other_value:
        record = source.with_nulls(record)
    source.check_encoded(record)
    return record


def renamed(fields: Fields, names: dict[str, str], unused: Iterable[str] = ()) -> Fields:
    """Give a tool's fields our names unless those are taken, and drop the `unused` ones."""
    free = {name: ours for name, ours in names.items() if ours not in fields}
    return {free.get(name, name): each for name, each in fields.items() if name not in unused}


def with_schema_ids(fields: Fields) -> Fields:
    """Rename the ids with which kafkactl and AKHQ mark a key or value that they have decoded."""
    record = dict(fields)
    for part in PARTS:
        if found := record.pop(f"{part}SchemaId", None):
            is_number = isinstance(found, str) and found.isdecimal() and len(found) <= 10
            record.setdefault(f"{part}_schema_id", int(found) if is_number else found)
    return record


def _kcat_headers(headers: object, source: Source) -> Iterable[tuple[object, object]]:
    if isinstance(headers, dict):
        listed = {name: v if isinstance(v, list) else [v] for name, v in headers.items()}
        return [(name, value) for name, values in listed.items() for value in values]
    if not isinstance(headers, list) or len(headers) % 2:
        raise source.refusal("kcat's headers must be [name, value, name, value, ...].")
    return zip(headers[::2], headers[1::2], strict=True)


def _kcat_bytes(text: object) -> object:
    try:
        return text.encode(errors="surrogateescape") if isinstance(text, str) else text
    except UnicodeEncodeError:
        return text  # parsing refuses half of a surrogate pair


def _kaf_header(header: object) -> object:
    """Convert a header of --output json, whose name and value are in base64."""
    match header:
        case {"Key": str(name), "Value": value, **rest} if not rest and is_base64(name):
            text = b64decode(name).decode(errors="surrogateescape")
            return text, None if value is None else {"base64": value}
    return header
