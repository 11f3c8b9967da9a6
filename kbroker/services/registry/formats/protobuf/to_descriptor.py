"""Converts a syntax tree to a FileDescriptorProto, for `format=serialized` and for decoding."""

import re
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from google.protobuf import text_encoding, text_format

from kbroker.services.registry.budget import spend

from .text import value_text
from .tree import SCALAR_KINDS, Block, Field, Option, Word, qualified

if TYPE_CHECKING:
    from .tree import Names, Span

_INT32_MAX: Final = 2**31 - 1


class Builder:
    """Fills an empty descriptor with a file. Options without a definition are left out.

    If `counts_entries`, a map's entry message takes the position at which the map is declared,
    as with protoc. Otherwise it follows the declared messages, as in Confluent's registry.
    Groups are left out unless `has_groups`. Their messages come last, so that no index moves.
    """

    def __init__(
        self, names: Names, file: Block, *, counts_entries: bool = False, has_groups: bool = False
    ) -> None:
        self._has_groups = has_groups
        self._names = names
        self._file = file
        self._counts_entries = counts_entries
        self.used_paths: set[str] = set()  # of the files that define the types it has met

    def fill(self, target: Any, path: str) -> Any:
        file = self._file
        target.name = path
        if file.name:
            target.package = file.name
        if file.syntax.isdigit():
            target.syntax, target.edition = "editions", f"EDITION_{file.syntax}"
        elif file.syntax:
            target.syntax = file.syntax
        for index, (kind, imported) in enumerate(dict.fromkeys(file.imports)):
            target.dependency.append(imported)
            if kind == "public":
                target.public_dependency.append(index)
        self._options(target, file.options, file.name)
        self._definitions(target, target.message_type, file, file.children("message"), file.name)
        for block in file.children("service"):
            service = target.service.add(name=block.name)
            self._options(service, block.options, file.name)
            for each in block.methods:
                method = service.method.add(name=each.name)
                method.input_type, method.output_type = (
                    self._full_name(name, file.name) for name in each.types
                )
                method.client_streaming, method.server_streaming = each.streams
                self._options(method, each.options, file.name)
        return target

    def _definitions(
        self, target: Any, added: Any, parent: Block, messages: list[Block], scope: str
    ) -> None:
        for block in messages:
            self._message(added.add(name=block.name), block, qualified(scope, block.name))
        for block in parent.children("enum"):
            enum = target.enum_type.add(name=block.name)
            self._options(enum, block.options, scope)
            _reserve(enum, block, 0)
            for each in block.fields:
                value = enum.value.add(name=each.name, number=each.number)
                self._options(value, each.options, scope)
        for block in parent.children("extend"):
            extendee = self._full_name(block.name, scope)
            spend(0, len(extendee) * len(block.fields))
            for each in block.fields:
                self._field(target.extension.add(extendee=extendee), each, scope)

    def _message(self, target: Any, block: Block, scope: str) -> None:
        self._options(target, block.options, scope)
        _reserve(target, block, 1)
        for spans, options in block.extensions:
            for span in spans:
                self._options(target.extension_range.add(**_range(span, 1)), options, scope)
        indexes = {}
        for oneof in block.children("oneof"):
            if oneof.fields or self._groups(oneof):
                indexes[oneof.name] = len(target.oneof_decl)
                self._options(target.oneof_decl.add(name=oneof.name), oneof.options, scope)
        nested = [(2 * index + 1, each) for index, each in enumerate(block.children("message"))]
        for oneof_name, each in block.members():
            field = target.field.add()
            self._field(field, each, scope)
            if each.key_type:
                entry = Block("message", _entry_name(each))
                entry.options = [Option("map_entry", Word("true"))]
                entry.fields = [Field("key", 1, each.key_type), Field("value", 2, each.type)]
                position = 2 * each.messages_before if self._counts_entries else _INT32_MAX
                nested.append((position, entry))
                field.label, field.type = "LABEL_REPEATED", "TYPE_MESSAGE"
                field.type_name = f".{scope}.{entry.name}"
            elif oneof_name:
                field.oneof_index = indexes[oneof_name]
            elif each.label == "optional" and self._file.syntax == "proto3":
                field.proto3_optional, field.oneof_index = True, len(target.oneof_decl)
                target.oneof_decl.add(name=f"_{each.name}")
        messages = [each for _, each in sorted(nested, key=lambda pair: pair[0])]
        for parent in (block, *block.children("oneof")):
            for group in self._groups(parent):
                field = target.field.add()
                self._field(field, Field(group.name.lower(), group.number, "", group.label), scope)
                field.type, field.type_name = "TYPE_GROUP", f".{scope}.{group.name}"
                if parent is not block:
                    field.oneof_index = indexes[parent.name]
                messages.append(group)
        self._definitions(target, target.nested_type, block, messages, scope)

    def _groups(self, parent: Block) -> list[Block]:
        return parent.children("group") if self._has_groups else []

    def _field(self, target: Any, field: Field, scope: str) -> None:
        target.name, target.number = field.name, field.number
        target.label = f"LABEL_{(field.label or 'optional').upper()}"
        if field.type in SCALAR_KINDS:
            target.type = f"TYPE_{field.type.upper()}"
        else:
            found = self._names.find_type(field.type, scope)
            target.type = f"TYPE_{found.block.kind.upper()}" if found else "TYPE_MESSAGE"
            target.type_name = self._full_name(field.type, scope)
        for name, value, is_custom, _ in field.options:
            if is_custom or not isinstance(value, str):
                continue
            if name == "json_name":
                target.json_name = value
            elif name == "default" and field.type == "bytes":
                raw = value.encode("latin-1" if max(value, default="") <= "\xff" else "utf-8")
                target.default_value = text_encoding.CEscape(raw, as_utf8=False)
            elif name == "default":
                target.default_value = value
        self._options(target, field.options, scope)

    def _full_name(self, name: str, scope: str) -> str:
        if (found := self._names.find_type(name, scope)) is None:
            return name
        spend(len(found.name) // 32, len(found.name))
        self.used_paths.add(found.path)
        return f".{found.name}"

    def _options(self, target: Any, options: list[Option], scope: str) -> None:
        spend(0, len(scope))  # a descriptor pool keeps the full name of each element
        for name, value, is_custom, path in options:
            steps = name.split(".")
            if is_custom:
                steps = [f"[{self._names.find_extension(name, scope)}]", *path]
            nested = value
            for step in reversed(steps[1:]):
                nested = {step: nested}
            text = f"{steps[0]}: {value_text(nested)}"
            spend(16 + 4 * text.count("\n"), len(text))
            parsed = type(target.options)()
            # A valid schema may have options that do not exist, or values of the wrong type.
            with suppress(text_format.ParseError):
                text_format.Merge(text, parsed)
                target.options.MergeFrom(parsed)


def _reserve(target: Any, block: Block, past_end: int) -> None:
    for spans in block.reserved:
        for span in spans:
            if isinstance(span, str):
                target.reserved_name.append(span)
            else:
                target.reserved_range.add(**_range(span, past_end))


def _range(span: Span, past_end: int) -> dict[str, int]:
    first, last = span if isinstance(span, tuple) else (int(span), int(span))
    return {"start": first, "end": min(last + past_end, _INT32_MAX)}


def _entry_name(field: Field) -> str:
    """Return the name that protoc gives to the entry message of a map."""
    return re.sub(r"(?:^_*|_+)(.?)", lambda match: match[1].upper(), field.name) + "Entry"
