"""Converts the parameters of operations, and the types of `results.py`, to JSON Schema."""

from types import NoneType, UnionType
from typing import (
    TYPE_CHECKING,
    Annotated,
    Any,
    Final,
    Literal,
    NotRequired,
    Union,
    get_args,
    get_origin,
    get_type_hints,
    is_typeddict,
)

if TYPE_CHECKING:
    from .messages import Fields
    from .signatures import Operation, Parameter

_TYPES: Final = {
    str: "string",
    int: "integer",
    float: "number",
    bool: "boolean",
    list: "array",
    dict: "object",
    NoneType: "null",
}
_BASE64: Final = {
    "type": "object",
    "properties": {"base64": {"type": "string", "contentEncoding": "base64"}},
    "required": ["base64"],
}
_BYTES: Final = {
    "description": "Bytes: a string if they are UTF-8, and Base64 if not.",
    "anyOf": [{"type": "string"}, _BASE64],
}


class Schemas:
    """Converts Python types to JSON Schema. A class becomes a `$ref` to an entry in `named`."""

    def __init__(self, named: Fields | None = None) -> None:
        self.named: Fields = {} if named is None else named

    def of_arguments(self, operation: Operation) -> Fields:
        parameters = operation.parameters.values()
        return {
            "type": "object",
            "properties": {each.name: self._of_parameter(each) for each in parameters},
            "required": [each.name for each in parameters if each.is_required],
            "additionalProperties": False,
        }

    def of(self, hint: Any) -> Fields:
        origin, arguments = get_origin(hint), get_args(hint)
        if hint is Any:
            return {}
        if hint is int:
            return {"type": "integer", "format": "int32"}
        if origin is NotRequired:
            return self.of(arguments[0])
        if origin is Annotated:
            return self.of(arguments[0]) | {"format": arguments[1]}
        if origin in (Union, UnionType):
            return {"anyOf": [self.of(each) for each in arguments]}
        if origin is Literal:
            return {"type": "string", "enum": list(arguments)}
        if origin in (list, dict):
            return _collection(origin, self.of(arguments[-1]))
        if hint in _TYPES:
            return {"type": _TYPES[hint]}
        name = "Bytes" if hint is bytes else hint.__name__
        if name not in self.named:
            self.named[name] = _BYTES if hint is bytes else self._of_class(hint)
        return {"$ref": f"#/components/schemas/{name}"}

    def _of_class(self, kind: Any) -> Fields:
        hints = get_type_hints(kind, include_extras=True)
        fields = {name: self.of(each) for name, each in hints.items()}
        description = " ".join((kind.__doc__ or "").split())  # None with PYTHONOPTIMIZE=2
        if is_typeddict(kind):
            required = [name for name in fields if name in kind.__required_keys__]
            return {
                "type": "object",
                "description": description,
                "properties": fields,
                "required": required,
            }
        items = [each | {"title": name} for name, each in fields.items()]
        return {"type": "array", "description": description, "prefixItems": items}

    def _of_parameter(self, parameter: Parameter) -> Fields:
        about = parameter.about
        schema: Fields = {"type": _TYPES[parameter.kind], "description": about.text}
        if parameter.kind in (int, float):
            schema |= {"minimum": about.minimum, "maximum": about.maximum}
        if about.is_duration:
            schema["format"] = "seconds"
        if parameter.kind in (list, dict):
            item = about.shape if parameter.item is object else parameter.item
            schema |= _collection(parameter.kind, self.of(item))
        if parameter.choices:
            schema["enum"] = parameter.choices
        if parameter.default is not None:
            schema["default"] = parameter.default
        return schema


def _collection(kind: type, item: Fields) -> Fields:
    return {"type": _TYPES[kind], "items" if kind is list else "additionalProperties": item}
