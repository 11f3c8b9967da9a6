"""Renders the Node library's table of operations, and the TypeScript types of its methods."""

import json
from typing import TYPE_CHECKING

import shapes
from model import camel_case

if TYPE_CHECKING:
    from collections.abc import Iterable

    from model import Field, Model, Operation, Struct, Type

_OUTPUT = {
    "string": "string", "int32": "number", "int64": "number", "number": "number",
    "boolean": "boolean", "duration": "number", "bytes": "Buffer", "any": "unknown",
}  # fmt: skip
_INPUT = _OUTPUT | {"duration": "Duration", "bytes": "Bytes"}
# The abbreviations that codec.js accepts besides the full form of an argument.
_ABBREVIATIONS = {"NewRecord": "Bytes", "Header[]": "Record<string, Bytes | null>"}


def render(model: Model) -> dict[str, str]:
    return {
        "node/lib/generated/table.js": _table(model),
        "node/lib/generated/types.d.ts": _types(model),
    }


def _table(model: Model) -> str:
    structs = {
        each.name: {"isArray": each.is_array, "fields": _codes(each.fields)}
        for each in shapes.all_structs(model)
    }
    operations = {each.path: _row(each) for each in model.operations}
    lines = [
        shapes.NOTICE,
        '"use strict";',
        "",
        f'exports.VERSION = "{model.version}";',
        f"exports.PROTOCOL = {model.protocol};",
        f"exports.START_OPTIONS = {json.dumps(_codes(model.start_options))};",
    ]
    for name, kind, rows in (
        ("STRUCTS", "Struct", structs),
        ("OPERATIONS", "Operation", operations),
    ):
        lines += ["", f'/** @type {{Record<string, import("../codec.js").{kind}>}} */']
        lines.append(f"exports.{name} = {{")
        lines += [f'  "{key}": {json.dumps(row)},' for key, row in rows.items()]
        lines.append("};")
    return "\n".join(lines) + "\n"


def _row(operation: Operation) -> dict[str, object]:
    row: dict[str, object] = {
        "required": _codes(shapes.required(operation)),
        "optional": _codes(shapes.optional(operation)),
    }
    kind, field = shapes.returned(operation)
    if kind is not None:
        row["result"] = "rule" if shapes.creates_rule(operation) else _code(kind)
    return row | ({"field": field} if field else {})


def _codes(fields: Iterable[Field]) -> dict[str, str]:
    return {each.name: _code(each.type) for each in fields}


def _code(kind: Type) -> str:
    """Name a type for codec.js: `Header[]` is a list, `string{}` a map, and `A|B[]` has both."""
    if kind.takes_objects:
        return "content"
    if kind.item is not None:
        return _code(kind.item) + ("[]" if kind.kind == "list" else "{}")
    return "|".join([kind.name or kind.kind, *kind.alternatives])


def _types(model: Model) -> str:
    types = _Types(model)
    lines = [shapes.NOTICE, 'import type { Bytes, Duration, Rule } from "../index.js";', ""]
    lines += ["export interface BrokerOptions {", *types.members(model.start_options, True), "}"]
    for struct in shapes.argument_structs(model):
        lines += types.struct(struct, is_input=True)
    for struct in shapes.result_structs(model):
        lines += types.struct(struct, is_input=False)
    lines += ["", "export interface Operations {"]
    families = shapes.families(model)
    singles = {each.path: each for each in families.pop("")}
    for path, operation in singles.items():
        if path not in families:
            lines += types.method(camel_case(path), operation)
    for family, operations in families.items():
        # A family that has an operation's name can be called.
        methods = types.method("", singles[family]) if family in singles else []
        for operation in operations:
            methods += types.method(camel_case(operation.path.rpartition("/")[2]), operation)
        lines += [f"  readonly {camel_case(family)}: {{", *_indented(methods), "  };"]
    return "\n".join([*lines, "}"]) + "\n"


class _Types:
    """Renders declarations. Arguments have wider types than results: a string is bytes too."""

    def __init__(self, model: Model) -> None:
        self._results = {each.name for each in shapes.result_structs(model)}

    def struct(self, struct: Struct, is_input: bool) -> list[str]:
        head = f"export interface {self._struct_name(struct.name, is_input)} {{"
        return [
            "",
            *_comment(struct.description),
            head,
            *self.members(struct.fields, is_input),
            "}",
        ]

    def members(self, fields: Iterable[Field], is_input: bool) -> list[str]:
        lines = []
        for field in fields:
            kind = self._field_type(field, is_input)
            if not field.is_required:
                kind += " | undefined" if is_input else ""
            mark = "" if field.is_required else "?"
            text = shapes.about(field)
            if field.type.kind == "duration":
                text = f"{text}; in milliseconds".removeprefix("; ")
            lines += [*_comment(text), f"{camel_case(field.name)}{mark}: {kind};"]
        return _indented(lines)

    def method(self, name: str, operation: Operation) -> list[str]:
        parameters = [
            f"{camel_case(shapes.positional_name(each))}: {self._field_type(each, True)}"
            for each in shapes.required(operation)
        ]
        if options := shapes.optional(operation):
            parameters.append("\n".join(["options?: {", *self.members(options, True), "}"]))
        kind, _ = shapes.returned(operation)
        result = "void" if kind is None else self._type(kind, False)
        if shapes.creates_rule(operation):
            result = "Rule"
        signature = f"{name}({', '.join(parameters)}): Promise<{result}>;"
        return _indented([*_comment(shapes.summary(operation)), *signature.split("\n")])

    def _field_type(self, field: Field, is_input: bool) -> str:
        kind = self._type(field.type, is_input)
        return f"Rule | {kind}" if is_input and field.name == "rule" else kind

    def _type(self, kind: Type, is_input: bool) -> str:
        if kind.item is None:
            plain = _INPUT if is_input else _OUTPUT
            name = self._struct_name(kind.name, is_input) if kind.name else plain[kind.kind]
            forms = [json.dumps(each) for each in kind.choices] or [name]
        elif kind.kind == "list":
            forms = [f"{'Readonly' if is_input else ''}Array<{self._type(kind.item, is_input)}>"]
        elif is_input and kind.item.kind == "string":
            forms = ["Record<string, string | number | boolean>"]
        else:
            forms = [f"Record<string, {self._type(kind.item, is_input)}>"]
        forms += [*kind.alternatives, *["object"] * kind.takes_objects]
        if is_input and (code := kind.name or _code(kind)) in _ABBREVIATIONS:
            forms.append(_ABBREVIATIONS[code])
        return " | ".join([*forms, "null"] if kind.is_nullable else forms)

    def _struct_name(self, name: str, is_input: bool) -> str:
        return f"New{name}" if is_input and name in self._results else name


def _comment(text: str) -> list[str]:
    safe = " ".join(text.split()).replace("*/", "*\\/")
    return [f"/** {safe} */"] if safe else []


def _indented(lines: list[str]) -> list[str]:
    return [f"  {line}" for line in lines]
