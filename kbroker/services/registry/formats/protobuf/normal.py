"""Builds Confluent's normal form of a file: names in full, maps as `map<K, V>`, and a fixed order.

Messages keep their order, because records name them by position. A schema is valid if it has a
normal form, so this is also where unknown types are refused.
"""

import re
from dataclasses import replace
from decimal import Decimal
from itertools import groupby
from operator import attrgetter
from typing import TYPE_CHECKING

from kbroker.services.registry.budget import spend

from .tree import SCALAR_KINDS, Block, Option, Word, check_map_key, qualified

if TYPE_CHECKING:
    from .tree import Field, Names, Span, Value


def normal_form(file: Block, names: Names) -> Block:
    """Return a normalized copy. Raises ValueError if a type is unknown."""
    normal = _Scope(names, file.name).block(file)
    normal.syntax = "" if file.syntax == "proto2" else file.syntax
    normal.imports = sorted(set(file.imports))
    return normal


class _Scope:
    def __init__(self, names: Names, scope: str) -> None:
        self._names = names
        self._scope = scope

    def block(self, block: Block) -> Block:
        fields = [self._field(each) for each in block.fields]
        fields.sort(key=lambda each: (each.number, each.name if block.kind == "enum" else ""))
        reserved = sorted((s for spans in block.reserved for s in spans), key=_span_order)
        ranges = [(spans, self._options(options)) for spans, options in block.extensions]
        extensions = [(s, options) for spans, options in ranges for s in spans]
        extensions.sort(key=lambda each: _span_order(each[0]))
        return replace(
            block,
            options=self._options(block.options),
            fields=fields,
            blocks=self._children(block),
            reserved=[[_shortest(each)] for each in reserved],
            extensions=[([_shortest(s)], options) for s, options in extensions],
            methods=[
                replace(m, types=[*map(self._type, m.types)], options=self._options(m.options))
                for m in block.methods
            ],
        )

    def _children(self, parent: Block) -> list[Block]:
        oneofs = [self.block(each) for each in parent.children("oneof") if each.fields]
        children = sorted(oneofs, key=lambda each: each.fields[0].number)
        children += sorted(map(self.block, parent.children("group")), key=attrgetter("number"))
        extends: dict[str, list[Field]] = {}
        for each in parent.blocks:
            if each.kind == "extend" and each.fields:
                extends.setdefault(self._type(each.name), []).extend(each.fields)
            elif each.kind == "service":
                children.append(self.block(each))
            elif each.kind == "enum" or (each.kind == "message" and not each.is_map_entry()):
                children.append(_Scope(self._names, qualified(self._scope, each.name)).block(each))
        return children + [self.block(Block("extend", n, fields=f)) for n, f in extends.items()]

    def _field(self, field: Field) -> Field:
        field = replace(field, options=self._options(field.options))
        if not field.type:
            return field
        if types := self._names.map_types(field, self._scope):
            field.label, (field.key_type, field.type) = "", types
            check_map_key(field.key_type)
            # Confluent's registry does not require that the type of the values exists.
            if self._names.find_type(field.type, self._scope) is None:
                return field
        if field.type not in SCALAR_KINDS:
            field.type = self._type(field.type)
        return field

    def _type(self, name: str) -> str:
        found = self._names.find_type(name, self._scope)
        if found is None:
            raise ValueError(f"the type '{name:.200}' is not defined.")
        spend(0, len(found.name))
        return f".{found.name}"

    def _options(self, options: list[Option]) -> list[Option]:
        ordered = sorted(map(self._qualified_option, options), key=attrgetter("name"))
        result: list[Option] = []
        for name, group in groupby(ordered, attrgetter("name")):
            same = list(group)
            extension = self._names.extensions.get(name)
            if extension is not None and extension.label != "repeated":
                value = self._merged([each.value for each in same], extension, name)
                same = [same[-1]._replace(value=value)]
            result += same
        return [each._replace(value=self._value(each.value, is_option=True)) for each in result]

    def _merged(self, values: list[Value], field: Field | None, scope: str) -> Value:
        """Combine the values that options give one field. An unknown one counts as repeated."""
        if len(values) == 1:
            return values[0]
        if field is None or field.label == "repeated" or field.key_type:
            return _distinct(values)
        entries: dict[str, list[Value]] = {}
        for value in values:
            if not isinstance(value, dict):
                return values[-1]
            for key, each in value.items():
                entries.setdefault(key, []).append(each)
        found = self._names.find_type(field.type, scope)
        members, inner = (found.members, found.name) if found else ({}, scope)
        return {key: self._merged(each, members.get(key), inner) for key, each in entries.items()}

    def _qualified_option(self, option: Option) -> Option:
        name = self._names.find_extension(option.name, self._scope) if option.is_custom else None
        if name is None:
            return option
        spend(0, len(name))
        value = option.value
        for key in reversed(option.path):
            value = {key.replace("(", "[").replace(")", "]"): value}
        return Option(name, value, is_custom=True)

    def _value(self, value: Value, *, is_option: bool = False) -> Value:
        if isinstance(value, dict):
            entries = {self._key(k): self._value(v) for k, v in value.items() if v != []}
            return dict(sorted(entries.items()))
        if isinstance(value, list):
            items = [self._value(each) for each in value]
            return items[0] if len(items) == 1 and not is_option else items
        return _number(value) if isinstance(value, Word) else value

    def _key(self, key: str) -> str:
        name = self._names.find_extension(key[1:-1], self._scope) if key[0] == "[" else None
        spend(0, len(name or ""))
        return key if name is None else f"[{name}]"


def _distinct(values: list[Value]) -> list[Value]:
    items = (i for each in values for i in (each if isinstance(each, list) else [each]))
    return list({repr(each): each for each in items}.values())


def _number(word: Word) -> Word:
    """Write a number in decimal with at most three places, like Java's DecimalFormat."""
    if re.fullmatch(r"-?0[xX][0-9a-fA-F]{1,32}", word):
        return Word(int(word, 16))
    if re.fullmatch(r"-?0[0-7]{1,32}", word):
        return Word(int(word, 8))
    if match := re.fullmatch(r"(-?\d{1,32}(?:\.\d*)?(?:[eE][-+]?\d{1,2})?)[fFdD]?", word):
        return Word(f"{Decimal(match[1]):.3f}".rstrip("0").rstrip("."))
    return word


def _span_order(span: Span) -> tuple[int, str]:
    if isinstance(span, str):
        return 2**31, span
    return (span[0] if isinstance(span, tuple) else span), ""


def _shortest(span: Span) -> Span:
    return span[0] if isinstance(span, tuple) and span[0] == span[1] else span
