"""Parses Avro schemas by the rules of Apache Avro 1.12 for Java, which Confluent's registry uses.

Avro's Python library has other rules for names, defaults and references to named types.
"""

import math
import re
from dataclasses import dataclass, field
from typing import Any, Final

from kbroker.services.registry.budget import spend
from kbroker.services.registry.formats.parsed import Mode
from kbroker.services.registry.schema import Fields, load_json

PRIMITIVES: Final = ("null", "boolean", "int", "long", "float", "double", "bytes", "string")
NAMED: Final = ("record", "error", "enum", "fixed")
ELEMENT_KEYS: Final = {"array": "items", "map": "values"}
NO_DEFAULT: Final = object()
# Other keys are properties. These are dropped from a type that has no use for them.
_COMMON_KEYS: Final = {"type", "name", "doc", "aliases"}
_TYPE_KEYS: Final = _COMMON_KEYS | {"namespace", "fields", "items", "values", "size", "symbols"}
_FIELD_KEYS: Final = _COMMON_KEYS | {"default", "order"}
_STRING_OR_COMMENT: Final = re.compile(r'("(?:[^"\\]|\\.)*+"?)|//[^\n]*|/\*.*?(\*/|\Z)', re.DOTALL)


@dataclass(eq=False, repr=False, slots=True)
class Type:
    """A type. All uses of a named type share one instance."""

    kind: str  # empty while a name is used but not yet defined
    name: str = ""  # with its namespace, as are the aliases
    aliases: list[str] = field(default_factory=list)
    doc: str | None = None
    properties: Fields = field(default_factory=dict)
    members: list[Type] = field(default_factory=list)  # a union's branches, or the element type
    fields: list[Field] = field(default_factory=list)
    field_names: dict[str, None] = field(default_factory=dict)
    symbols: list[str] = field(default_factory=list)
    default: str | None = None  # of an enum
    size: int = 0
    is_error: bool = False


@dataclass(eq=False, repr=False, slots=True)
class Field:
    name: str
    type: Type
    doc: str | None
    default: Any
    order: str
    aliases: list[str]
    properties: Fields


class Parser:
    """Parses a schema after those that it refers to, and keeps their named types."""

    def __init__(self, *, errors_have_namespaces: bool = True) -> None:
        self._errors_have_namespaces = errors_have_namespaces
        self.named: dict[str, Type] = {}
        self._mode = Mode.STORED
        self._defaulted: list[Field] = []
        self._valid_namespaces: set[str] = set()

    def parse(self, text: str, mode: Mode) -> Type:
        """Return a schema's type. Raises ValueError if the mode does not accept it."""
        self._mode, self._defaulted = mode, []
        bare = _STRING_OR_COMMENT.sub(lambda m: m[1] or ("/*" if m[2] == "" else " "), text)
        self._require(bare.rstrip()[-1:] == text.rstrip()[-1:], "there is a comment after its end.")
        root = self._type(load_json(bare), "")
        spend(len(self.named) // 16)
        for name, each in self.named.items():
            if not each.kind:
                raise ValueError(f"the type '{name}' is not defined.")
        for item in self._defaulted:  # again, now that all types are complete
            self._check_default(item)
        return root

    def _check_default(self, item: Field) -> None:
        if self._mode is Mode.NEW and not self._fits(item.default, item.type):
            raise ValueError(f"the default of the field '{item.name}' does not fit its type.")

    def _require(self, condition: object, problem: str) -> None:
        """Enforce a rule that stored schemas may break."""
        if not condition and self._mode is not Mode.STORED:
            raise ValueError(problem)

    def _check_name(self, name: str) -> None:
        flags = re.ASCII if self._mode is Mode.NEW else 0
        self._require(re.fullmatch(r"(?!\d)\w+", name, flags), f"'{name}' is not a valid name.")

    def _type(self, node: Any, namespace: str) -> Type:
        if isinstance(node, list):
            return self._union([self._type(each, namespace) for each in node])
        if isinstance(node, str):
            return Type(node) if node in PRIMITIVES else self._find(node, namespace)
        kind = _get(node, "type", str)
        if kind in NAMED:
            return self._define(node, namespace)
        if kind in ELEMENT_KEYS:
            element = self._type(_get(node, ELEMENT_KEYS[kind], object), namespace)
            return Type(kind, members=[element], properties=_without(node, _TYPE_KEYS))
        if kind in PRIMITIVES:
            return Type(kind, properties=_without(node, _TYPE_KEYS))
        return self._find(kind, namespace)

    def _find(self, name: str, namespace: str) -> Type:
        self._require(not name.startswith("."), f"'{name}' is not a valid name.")
        full = _full_name(name, namespace)
        if full not in self.named and name in self.named:
            return self.named[name]
        return self.named.setdefault(full, Type("", full))

    def _union(self, members: list[Type]) -> Type:
        if any(each.kind == "union" for each in members):
            raise ValueError("a union may not contain a union.")
        _check_unique([each.kind for each in members if not each.name], "branch")
        if self._mode is not Mode.STORED:
            _check_unique([each.name for each in members if each.name], "branch")
        return Type("union", members=members)

    def _define(self, node: Fields, outer: str) -> Type:
        own = _text(node, "namespace")
        name = _full_name(_get(node, "name", str), outer if own is None else own)
        namespace, _, simple = name.rpartition(".")
        if self._mode is Mode.NEW and namespace not in self._valid_namespaces:
            spend(2 * name.count(".") + len(name) // 64)
            for part in name.split("."):
                self._check_name(part)
            self._valid_namespaces.add(namespace)
        self._check_name(simple)
        if not name or name in PRIMITIVES:
            raise ValueError(f"a type may not be named '{name}'.")
        known = self.named.setdefault(name, Type("", name))
        found = Type("", name) if known.kind else known
        found.is_error = node["type"] == "error"
        found.kind = "record" if found.is_error else node["type"]
        found.doc, found.properties = _text(node, "doc"), _without(node, _TYPE_KEYS)
        found.aliases = list(dict.fromkeys(_full_name(a, namespace) for a in self._aliases(node)))
        if found.kind == "record":
            inner = outer if found.is_error and not self._errors_have_namespaces else namespace
            found.fields = [self._field(each, inner) for each in _get(node, "fields", list)]
            _check_unique([each.name for each in found.fields], "field")
            found.field_names = dict.fromkeys(each.name for each in found.fields)
        elif found.kind == "enum":
            self._read_symbols(node, found)
        else:
            found.size = _get(node, "size", int)
            is_valid = type(found.size) is int and 0 <= found.size <= 2**31 - 9
            self._require(is_valid, f"the size of '{name}' is not valid.")
        # Java lets an enum or a fixed type be defined again in the same way.
        if found is not known and (found.kind == "record" or _identity(found) != _identity(known)):
            raise ValueError(f"the type '{name}' is defined twice.")
        return known

    def _read_symbols(self, node: Fields, enum: Type) -> None:
        enum.symbols = _get(node, "symbols", list)
        for symbol in enum.symbols:
            if not isinstance(symbol, str):
                raise ValueError(f"the symbols of '{enum.name}' must be strings.")
            self._check_name(symbol)
        _check_unique(enum.symbols, "symbol")
        enum.default = _text(node, "default")
        enum.properties.pop("default", None)
        is_valid = enum.default is None or enum.default in enum.symbols
        self._require(is_valid, f"the default of '{enum.name}' is not one of its symbols.")

    def _field(self, node: Any, namespace: str) -> Field:
        name = _get(node, "name", str)
        self._check_name(name)
        kind = self._type(_get(node, "type", object), namespace)
        order = str(node.get("order", "ascending")).lower()
        is_valid = order in ("ascending", "descending", "ignore")
        self._require(is_valid, f"the order of the field '{name}' is not valid.")
        default = node.get("default", NO_DEFAULT)
        if kind.kind in ("float", "double") and isinstance(default, str):
            default = _number(default)
            is_valid = _is_real(default)
            self._require(is_valid, f"the default of the field '{name}' is not a number.")
        aliases, properties = self._aliases(node), _without(node, _FIELD_KEYS)
        found = Field(name, kind, _text(node, "doc"), default, order, aliases, properties)
        if default is not NO_DEFAULT and not (
            kind.kind in ("float", "double") and _is_real(default)
        ):
            self._check_default(found)
            self._defaulted.append(found)
        return found

    def _aliases(self, node: Fields) -> list[str]:
        aliases = node.get("aliases", [])
        is_valid = isinstance(aliases, list) and all(isinstance(each, str) for each in aliases)
        self._require(is_valid, "aliases must be a list of strings.")
        return list(dict.fromkeys(aliases)) if is_valid else []

    def _fits(self, value: Any, expected: Type) -> bool:
        spend(2)
        match expected.kind:
            case "union":
                return any(self._fits(value, each) for each in expected.members)
            case "record" | "":  # to Java, a type that is not yet defined is an empty record
                return isinstance(value, dict) and all(
                    self._fits(value.get(each.name, each.default), each.type)
                    for each in expected.fields
                )
            case "array":
                return type(value) is list and all(self._fits(v, *expected.members) for v in value)
            case "map":
                return isinstance(value, dict) and all(
                    self._fits(each, *expected.members) for each in value.values()
                )
            case "int" | "long":
                limit = 2**31 if expected.kind == "int" else 2**63
                return type(value) is int and -limit <= value < limit
            case "float" | "double":
                return type(value) in (int, float)
            case "boolean":
                return isinstance(value, bool)
            case "null":
                return value is None
        return isinstance(value, str)  # Java checks neither an enum's symbol nor a fixed size


def _get(node: Any, key: str, kind: type) -> Any:
    if not isinstance(node, dict) or key not in node or not isinstance(node[key], kind):
        raise ValueError(f"'{key}' is missing or has the wrong type in {node!s:.200}")
    return node[key]


def _text(node: Fields, key: str) -> str | None:
    return value if isinstance(value := node.get(key), str) else None


def _without(node: Fields, keys: set[str]) -> Fields:
    return {key: value for key, value in node.items() if key not in keys}


def _full_name(name: str, namespace: str) -> str:
    spend(0, len(name) + len(namespace))
    return (name if "." in name else f"{namespace}.{name}").removeprefix(".")


def _number(text: str) -> float | str:
    """Convert a string that holds a finite number, and return any other unchanged."""
    is_number = re.fullmatch(r"[-+]?(\d++\.?\d*+|\.\d++)([eE][-+]?\d++)?", text)
    return float(text) if is_number and math.isfinite(float(text)) else text


def _is_real(value: object) -> bool:
    return type(value) is float or value in ("NaN", "Infinity", "-Infinity")


def _identity(named: Type) -> object:
    return named.kind, named.symbols, named.size, named.properties


def _check_unique(names: list[str], what: str) -> None:
    seen: set[str] = set()
    for name in names:
        if name in seen:
            raise ValueError(f"the {what} {name} is listed twice.")
        seen.add(name)
