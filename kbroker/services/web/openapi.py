"""The OpenAPI 3.1 description of the test operations, derived from their signatures."""

from typing import TYPE_CHECKING, Final

from kbroker.harness.control.json_schemas import Schemas
from kbroker.harness.control.signatures import http_path

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.harness.control.messages import Fields
    from kbroker.harness.control.signatures import Operation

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
    schemas = Schemas()
    paths = {
        http_path(name): {"post": _post(name, each, schemas)} for name, each in operations.items()
    }
    return {
        "openapi": "3.1.0",
        "info": {"title": "kbroker control", "version": "1"},
        "security": [{"token": []}],
        "paths": paths,
        "components": {
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
            "responses": {code: _json(error, description=text) for code, text in _ERRORS.items()},
            "schemas": schemas.named,
        },
    }


def _post(name: str, operation: Operation, schemas: Schemas) -> Fields:
    arguments = schemas.of_arguments(operation)
    result = {"type": "object"} if operation.result is None else schemas.of(operation.result)
    errors = {code: {"$ref": f"#/components/responses/{code}"} for code in _ERRORS}
    return {
        "operationId": name.replace(".", "_"),
        "summary": operation.summary,
        "description": operation.description,
        "requestBody": _json(arguments, required=bool(arguments["required"])),
        "responses": {"200": _json(result, description="Done."), **errors},
    }


def _json(schema: Fields, **fields: object) -> Fields:
    return {**fields, "content": {"application/json": {"schema": schema}}}
