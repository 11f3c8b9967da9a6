"""Confluent's compatibility rules for Protobuf. Fields match by number, and messages by name."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, Any, Final

from google.protobuf.descriptor_pb2 import FeatureSet
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field

from .protobuf_text import oneof_index, type_name

if TYPE_CHECKING:
    from collections.abc import Iterator

_INTERCHANGEABLE: Final = (
    {"int32", "uint32", "int64", "uint64", "bool", "enum"},
    {"sint32", "sint64"},
    {"string", "bytes"},
    {"fixed32", "sfixed32"},
    {"fixed64", "sfixed64"},
)
_LENGTH_DELIMITED: Final = (Field.TYPE_STRING, Field.TYPE_BYTES, Field.TYPE_MESSAGE)


def compare_files(reader: list[Any], writer: list[Any]) -> Iterator[str]:
    """Yield the conflicts between two schemas, each given as its imports and then its own file."""
    if reader[-1].package != writer[-1].package:
        yield f"PACKAGE_CHANGED: '{writer[-1].package}' to '{reader[-1].package}'"
        return
    if _encoding(reader[-1]) != _encoding(writer[-1]):
        yield "compatibility cannot be decided for a change of features.message_encoding"
    ours, theirs = _messages(reader), _messages(writer)
    pairs = [(name, name) for name, m in _messages(writer[-1:]).items() if not m.options.map_entry]
    seen = set(pairs)
    for our_name, name in pairs:  # grows by the maps and imported messages that fields use
        if our_name not in ours:
            yield f"MESSAGE_REMOVED: {name}"
            continue
        new, old = ({f.number: f for f in m.field} for m in (ours[our_name], theirs[name]))
        yield from _compare_presence(new, old, name)
        for number in sorted(new.keys() & old.keys()):
            field, before = new[number], old[number]
            pair = field.type_name, before.type_name
            if field.type != Field.TYPE_MESSAGE or before.type != Field.TYPE_MESSAGE:
                yield from _compare_scalars(field, before, f"{name}.{before.name}")
                continue
            are_maps = ours[pair[0]].options.map_entry and theirs[pair[1]].options.map_entry
            if (pair[0] != pair[1] and not are_maps) or _encoding(field) != _encoding(before):
                yield f"FIELD_NAMED_TYPE_CHANGED: {name}.{before.name}"
            elif pair not in seen:
                seen.add(pair)
                pairs.append(pair)


def _messages(files: list[Any]) -> dict[str, Any]:
    found = {}
    scopes = [(f".{file.package}".rstrip("."), file.message_type) for file in files]
    for scope, messages in scopes:
        for message in messages:
            found[f"{scope}.{message.name}"] = message
            scopes.append((f"{scope}.{message.name}", message.nested_type))
    return found


def _compare_scalars(new: Any, old: Any, where: str) -> Iterator[str]:
    kinds = {"enum" if f.type == Field.TYPE_ENUM else type_name(f) for f in (new, old)}
    is_relabelled = (new.label == Field.LABEL_REPEATED) != (old.label == Field.LABEL_REPEATED)
    if len(kinds) > 1 and not any(kinds <= group for group in _INTERCHANGEABLE):
        yield f"FIELD_KIND_CHANGED: {where}, {type_name(old)} to {type_name(new)}"
    elif is_relabelled and new.type not in _LENGTH_DELIMITED:
        yield f"FIELD_NUMERIC_LABEL_CHANGED: {where}"


def _compare_presence(new: dict[int, Any], old: dict[int, Any], name: str) -> Iterator[str]:
    """Check which fields must be set, and which may be set together."""
    # For each of the reader's oneofs: the writer's oneofs and plain fields that feed it.
    sources: defaultdict[int, set[int]] = defaultdict(set)
    for number, field in new.items():
        if _is_required(field) and not (number in old and _is_required(old[number])):
            yield f"REQUIRED_FIELD_ADDED: {name}.{field.name}"
        if number in old and (index := oneof_index(field)) is not None:
            before = oneof_index(old[number])
            sources[index].add(-number if before is None else before)
    if any(len(each) > 1 for each in sources.values()):
        yield f"MULTIPLE_FIELDS_MOVED_TO_ONEOF: {name}"
    kept = {source for each in sources.values() for source in each}
    for number, field in old.items():
        if number not in new and _is_required(field):
            yield f"REQUIRED_FIELD_REMOVED: {name}.{field.name}"
        if number not in new and oneof_index(field) in kept:
            yield f"ONEOF_FIELD_REMOVED: {name}.{field.name}"


def _is_required(field: Any) -> bool:
    presence = field.options.features.field_presence
    return bool(field.label == Field.LABEL_REQUIRED or presence == FeatureSet.LEGACY_REQUIRED)


def _encoding(element: Any) -> int:
    return int(element.options.features.message_encoding)
