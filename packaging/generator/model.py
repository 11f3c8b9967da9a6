"""The OpenAPI description, reduced to what the generator of each language needs."""

from dataclasses import dataclass, replace
from typing import Any, Literal

type Kind = Literal[
    "string", "int32", "int64", "number", "boolean", "duration", "bytes", "any",
    "list", "map", "struct",
]  # fmt: skip
type Json = dict[str, Any]

_PLAIN: dict[str, Kind] = {"string": "string", "number": "number", "boolean": "boolean"}
# A library sends these parameters of `start` by itself, so they are no options of a test.
_SURROUNDINGS = ("environment", "directory")


@dataclass(frozen=True)
class Type:
    """A type. In JSON, a duration is seconds, and bytes are a string or {"base64": "..."}."""

    kind: Kind
    is_nullable: bool = False
    item: Type | None = None  # of a list, or the values of a map, whose keys are strings
    name: str = ""  # of a struct
    choices: tuple[str, ...] = ()  # of a string
    alternatives: tuple[str, ...] = ()  # other structs that may stand in for this one
    takes_objects: bool = False  # the library writes its language's objects as JSON in these bytes


@dataclass(frozen=True)
class Field:
    name: str  # as in JSON, in snake case
    type: Type
    is_required: bool
    description: str = ""
    default: object = None


@dataclass(frozen=True)
class Struct:
    name: str
    description: str
    fields: tuple[Field, ...]
    is_array: bool = False  # in JSON it is an array of its fields' values


@dataclass(frozen=True)
class Operation:
    path: str  # such as "faults/add"
    summary: str
    description: str
    parameters: tuple[Field, ...]
    result: Struct | None


@dataclass(frozen=True)
class Model:
    """Everything that the libraries are generated from."""

    version: str  # of kbroker, and so of the libraries
    protocol: int
    operations: tuple[Operation, ...]
    structs: dict[str, Struct]  # of results and items, and `Started` with its parts
    start_options: tuple[Field, ...]


def model_of(description: Json, version: str, protocol: int) -> Model:
    """Read a description that also has the schemas StartOptions and Started."""
    structs = {
        name: _struct(name, schema)
        for name, schema in description["components"]["schemas"].items()
        if name != "Bytes"
    }
    parameters = structs.pop("StartOptions").fields
    options = tuple(each for each in parameters if each.name not in _SURROUNDINGS)
    # Only Go reads the inputs of a start, in handwritten code.
    del structs["Inputs"]
    fields = tuple(each for each in structs["Started"].fields if each.name != "inputs")
    structs["Started"] = replace(structs["Started"], fields=fields)
    fields = tuple(
        replace(each, type=replace(each.type, takes_objects=each.type.kind == "bytes"))
        for each in structs["NewRecord"].fields
    )
    structs["NewRecord"] = replace(structs["NewRecord"], fields=fields)
    paths = description["paths"].items()
    operations = tuple(_operation(path, each["post"], structs) for path, each in paths)
    return Model(version, protocol, operations, structs, options)


def pascal_case(name: str) -> str:
    """Convert `client_id` to `ClientId`, and `faults/add` to `FaultsAdd`."""
    return "".join(word.capitalize() for word in name.replace("/", "_").split("_"))


def camel_case(name: str) -> str:
    words = pascal_case(name)
    return words[0].lower() + words[1:]


def _operation(path: str, post: Json, structs: dict[str, Struct]) -> Operation:
    result = _content(post["responses"]["200"])
    return Operation(
        path.removeprefix("/v1/"),
        post["summary"],
        post["description"],
        _fields(_content(post["requestBody"])),
        structs[_type(result).name] if "$ref" in result else None,
    )


def _content(body: Json) -> Json:
    schema: Json = body["content"]["application/json"]["schema"]
    return schema


def _struct(name: str, schema: Json) -> Struct:
    description = schema.get("description", "")
    if "prefixItems" not in schema:
        return Struct(name, description, _fields(schema))
    fields = tuple(Field(each["title"], _type(each), True) for each in schema["prefixItems"])
    return Struct(name, description, fields, is_array=True)


def _fields(schema: Json) -> tuple[Field, ...]:
    required = schema["required"]
    return tuple(
        Field(name, _type(each), name in required, each.get("description", ""), each.get("default"))
        for name, each in schema["properties"].items()
    )


def _type(schema: Json) -> Type:
    if "anyOf" in schema:  # the first is the full form; others abbreviate it, unless structs
        first, *others = schema["anyOf"]
        names = tuple(filter(None, (_type(each).name for each in others if "$ref" in each)))
        kind = _type(first)
        is_nullable = {"type": "null"} in others
        return replace(kind, is_nullable=is_nullable, alternatives=kind.alternatives + names)
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        return Type("bytes") if name == "Bytes" else Type("struct", name=name)
    match schema.get("type"), schema.get("format"):
        case None, _:
            return Type("any")
        case "integer", size:
            return Type("int32" if size == "int32" else "int64")
        case "number", "seconds":
            return Type("duration")
        case "array", _:
            return Type("list", item=_type(schema["items"]))
        case "object", _:
            return Type("map", item=_type(schema["additionalProperties"]))
    return Type(_PLAIN[schema["type"]], choices=tuple(schema.get("enum", ())))
