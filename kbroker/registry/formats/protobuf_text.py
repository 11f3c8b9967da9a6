"""Prints a FileDescriptorProto as .proto text, for which Python's protobuf has no function."""

from __future__ import annotations

import io
import re
from collections import deque
from typing import TYPE_CHECKING, Any, Final

from google.protobuf import text_encoding, text_format
from google.protobuf.descriptor_pb2 import Edition
from google.protobuf.descriptor_pb2 import FieldDescriptorProto as Field
from google.protobuf.message_factory import GetMessageClass

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

_LABELS: Final = {Field.LABEL_REPEATED: "repeated ", Field.LABEL_REQUIRED: "required "}


def import_lines(file: Any) -> Iterator[str]:
    for index, name in enumerate(file.dependency):
        yield f"import {'public ' if index in file.public_dependency else ''}{_quoted(name)};"


def type_name(field: Any) -> str:
    return str(field.type_name or Field.Type.Name(field.type).removeprefix("TYPE_").lower())


def oneof_index(field: Any) -> int | None:
    """Return the index of a field's oneof, except for the one that `optional` creates."""
    is_member = field.HasField("oneof_index") and not field.proto3_optional
    return int(field.oneof_index) if is_member else None


class Printer:
    """Prints one file. `pool` holds the file and its imports."""

    def __init__(self, file: Any, pool: Any) -> None:
        self._file = file
        self._pool = pool
        self._syntax = file.syntax or "proto2"

    def text(self) -> str:
        file = self._file
        lines = [f'syntax = "{self._syntax}";']
        if self._syntax == "editions":
            lines = [f'edition = "{Edition.Name(file.edition).removeprefix("EDITION_")}";']
        if file.package:
            lines.append(f"package {file.package};")
        lines += ["", *import_lines(file), *self._option_lines(file)]
        lines += self._definitions(file, file.message_type)
        for service in file.service:
            lines += self._block("service", service, map(self._method, service.method))
        return "\n".join(lines) + "\n"

    def _block(self, keyword: str, element: Any, body: Iterable[str]) -> list[str]:
        lines = (*self._option_lines(element), *body)
        return [f"{keyword} {element.name} {{", *(f"  {line}" for line in lines), "}"]

    def _messages(self, messages: Iterable[Any]) -> Iterator[str]:
        for message in messages:
            if not message.options.map_entry:
                yield from self._block("message", message, self._message(message))

    def _definitions(self, parent: Any, messages: Iterable[Any]) -> Iterator[str]:
        yield from self._messages(messages)
        for enum in parent.enum_type:
            values = [f"{v.name} = {v.number}{_bracketed(self._options(v))};" for v in enum.value]
            yield from self._block("enum", enum, [*values, *self._reserved(enum, 0)])
        for field in parent.extension:
            yield f"extend {field.extendee} {{ {self._field(field)} }}"

    def _message(self, message: Any) -> Iterator[str]:
        nested = deque(message.nested_type)
        entries = {(message.name, each.name): each for each in nested if each.options.map_entry}
        printed = set()
        for field in message.field:
            if (entry := entries.get(tuple(field.type_name.split(".")[-2:]))) is not None:
                # Records name a nested message by its position, and a map takes one of those.
                while nested and not (earlier := nested.popleft()).options.map_entry:
                    yield from self._messages([earlier])
                yield self._field(field, entry)
            elif (index := oneof_index(field)) is None:
                yield self._field(field)
            elif index not in printed:
                printed.add(index)
                members = (self._field(f) for f in message.field if oneof_index(f) == index)
                yield from self._block("oneof", message.oneof_decl[index], members)
        yield from self._reserved(message, 1)
        for span in message.extension_range:
            yield f"extensions {span.start} to {span.end - 1}{_bracketed(self._options(span))};"
        yield from self._definitions(message, nested)

    def _field(self, field: Any, map_entry: Any = None) -> str:
        if field.type == Field.TYPE_GROUP:
            raise ValueError(f"'{field.name}' is a proto2 group, which is not supported.")
        is_optional = field.proto3_optional or self._syntax == "proto2"
        label = "optional " if is_optional and oneof_index(field) is None else ""
        kind = _LABELS.get(field.label, label) + type_name(field)
        if map_entry is not None:
            kind = f"map<{', '.join(map(type_name, map_entry.field))}>"
        options = self._options(field)
        if field.HasField("default_value"):
            value = field.default_value  # for bytes, it is escaped already
            literals = {Field.TYPE_STRING: _quoted(value), Field.TYPE_BYTES: f'"{value}"'}
            options.append(f"default = {literals.get(field.type, value)}")
        if field.json_name not in ("", re.sub(r"_+(.?)", lambda m: m[1].upper(), field.name)):
            options.append(f"json_name = {_quoted(field.json_name)}")
        return f"{kind} {field.name} = {field.number}{_bracketed(options)};"

    def _reserved(self, element: Any, past_end: int) -> Iterator[str]:
        for span in element.reserved_range:
            yield f"reserved {span.start} to {span.end - past_end};"
        for name in element.reserved_name:
            yield f"reserved {name if self._syntax == 'editions' else _quoted(name)};"

    def _method(self, method: Any) -> str:
        request = ("stream " if method.client_streaming else "") + method.input_type
        response = ("stream " if method.server_streaming else "") + method.output_type
        options = " ".join(self._option_lines(method))
        return f"rpc {method.name}({request}) returns ({response}) {{{options}}}"

    def _option_lines(self, element: Any) -> list[str]:
        return [f"option {each};" for each in self._options(element)]

    def _options(self, element: Any) -> list[str]:
        if not element.HasField("options"):
            return []
        try:
            descriptor = self._pool.FindMessageTypeByName(element.options.DESCRIPTOR.full_name)
        except KeyError:  # descriptor.proto is not imported, so there are no custom options
            descriptor = element.options.DESCRIPTOR
        options = GetMessageClass(descriptor).FromString(element.options.SerializeToString())
        found = []
        for field, value in options.ListFields():
            name = f"({field.full_name})" if field.is_extension else field.name
            for each in value if _is_repeated(field) else [value]:
                out = io.StringIO()
                text_format.PrintFieldValue(field, each, out, as_one_line=True)
                found.append(f"{name} = {out.getvalue().strip()}")
        return found


def _is_repeated(field: Any) -> bool:
    # Protobuf 7 has no `label`, and early releases of 6 have no `is_repeated`.
    if hasattr(field, "is_repeated"):
        return bool(field.is_repeated)
    return bool(field.label == Field.LABEL_REPEATED)


def _bracketed(options: list[str]) -> str:
    return f" [{', '.join(options)}]" if options else ""


def _quoted(text: str) -> str:
    return f'"{text_encoding.CEscape(text, as_utf8=True)}"'
