"""The OpenAPI 3.1 description of the test operations, derived from their signatures."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kbroker.control.schema import http_path

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.control.messages import Fields
    from kbroker.control.schema import Operation, Parameter

_TYPES: Final = {
    str: "string",
    int: "integer",
    float: "number",
    bool: "boolean",
    list: "array",
    dict: "object",
}
_ERRORS: Final = {
    "400": "The arguments are wrong. Nothing has changed.",
    "401": "The token is missing or wrong.",
    "403": "The Host or Origin is foreign.",
    "409": "The operation cannot be carried out now.",
    "413": "The body is too large.",
    "504": "A condition was not met in time. The message says what is missing.",
}


def describe(operations: Mapping[str, Operation]) -> Fields:
    error = {
        "type": "object",
        "properties": {"error": {"type": "string"}, "message": {"type": "string"}},
        "required": ["error", "message"],
    }
    return {
        "openapi": "3.1.0",
        "info": {"title": "kbroker control", "version": "1"},
        "security": [{"token": []}],
        "paths": {
            http_path(name): {"post": _post(name, each)} for name, each in operations.items()
        },
        "components": {
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
            "responses": {code: _json(error, description=text) for code, text in _ERRORS.items()},
        },
    }


def _post(name: str, operation: Operation) -> Fields:
    required = [each.name for each in operation.parameters.values() if each.is_required]
    arguments = {
        "type": "object",
        "properties": {each.name: _schema(each) for each in operation.parameters.values()},
        "required": required,
        "additionalProperties": False,
    }
    errors = {code: {"$ref": f"#/components/responses/{code}"} for code in _ERRORS}
    return {
        "operationId": name.replace(".", "_"),
        "summary": operation.summary,
        "description": operation.description,
        "requestBody": _json(arguments, required=bool(required)),
        "responses": {"200": _json({"type": "object"}, description="Done."), **errors},
    }


def _schema(parameter: Parameter) -> Fields:
    about = parameter.about
    schema: Fields = {"type": _TYPES[parameter.kind], "description": about.text}
    if parameter.kind in (int, float):
        schema |= {"minimum": about.minimum, "maximum": about.maximum}
    if parameter.kind in (list, dict):
        item = {} if parameter.item is object else {"type": _TYPES[parameter.item]}
        schema["items" if parameter.kind is list else "additionalProperties"] = item
    if parameter.choices:
        schema["enum"] = parameter.choices
    if parameter.default is not None:
        schema["default"] = parameter.default
    return schema


def _json(schema: Fields, **fields: object) -> Fields:
    return {**fields, "content": {"application/json": {"schema": schema}}}
