"""IncrementalAlterConfigs (key 44), v0-1 (KIP-339): changes single values of resources.

This broker checks what only it can: its own id, what its properties file allows, and its loggers,
whose levels it sets (KIP-412).
The controller decides on the rest (`controller/state/configs.py`).
v1 flexible

Source: ConfigAdminManager, RuntimeLoggerManager.
"""

import logging
from typing import TYPE_CHECKING, Final

from kbroker.broker.errors import refusal
from kbroker.broker.requests import loggers
from kbroker.broker.requests.forward import forward_or_refuse
from kbroker.broker.requests.parts import filled
from kbroker.broker.requests.services import Services
from kbroker.config import ConfigError, ConfigSchema
from kbroker.config.definition.values import java_integer
from kbroker.controller.state.configs import (
    altered,
    check_changes,
    check_mentions,
    count_mentions,
)
from kbroker.wire.codes import ConfigOperation, ResourceType
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.incremental_alter_configs import (
    AlterConfigsResourceResponse,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Mapping

    from kbroker.broker.requests.services import NodeContext, NodeServices
    from kbroker.wire.messages.incremental_alter_configs import (
        AlterableConfig,
        AlterConfigsResource,
    )

UNEXPECTED_BROKER: Final = "Unexpected broker id, expected {}, but received {}"


async def handle(
    request: IncrementalAlterConfigsRequest, ctx: NodeContext
) -> IncrementalAlterConfigsResponse:
    """Return one result per resource, in request order."""
    mentions = count_mentions(request.resources)
    answers = []
    for each in request.resources:
        await ctx.turns.step()
        answers.append(_settle(each, mentions, ctx.services, validate_only=request.validate_only))
    rest = [each for each, answer in zip(request.resources, answers, strict=True) if answer is None]
    decided: list[AlterConfigsResourceResponse] = []
    if rest:
        asked = IncrementalAlterConfigsRequest(resources=rest, validate_only=request.validate_only)
        what = "IncrementalAlterConfigs by the controller"
        version = ctx.api_version
        decided = (await forward_or_refuse(asked, ctx, refuse, what, version=version)).responses
        await await_effect((each.resource_type for each in rest), ctx.services)
    return IncrementalAlterConfigsResponse(responses=filled(answers, decided))


def refuse(
    request: IncrementalAlterConfigsRequest, version: int, code: ErrorCode, message: str | None
) -> IncrementalAlterConfigsResponse:
    return IncrementalAlterConfigsResponse(
        responses=[_answer(resource, code, message) for resource in request.resources]
    )


def _settle(
    resource: AlterConfigsResource,
    mentions: Mapping[tuple[int, str], int],
    services: NodeServices,
    *,
    validate_only: bool,
) -> AlterConfigsResourceResponse | None:
    """Return a resource's result if this broker handles or refuses it.

    Returns None to let the controller decide.
    """
    try:
        check_mentions(resource, mentions)
        is_done = _preprocess(resource, services, validate_only)
    except Exception as error:
        refused = refusal(error, f"IncrementalAlterConfigs of {resource.resource_name!r}")
        return _answer(resource, refused.code, refused.message)
    return _answer(resource, ErrorCode.NONE, None) if is_done else None


def _answer(
    resource: AlterConfigsResource, code: ErrorCode, message: str | None
) -> AlterConfigsResourceResponse:
    return AlterConfigsResourceResponse(
        error_code=code,
        error_message=message,
        resource_type=resource.resource_type,
        resource_name=resource.resource_name,
    )


def _preprocess(
    resource: AlterConfigsResource, services: NodeServices, validate_only: bool
) -> bool:
    """Validate a resource and apply logger changes. Return True if the controller is not needed.

    Raises RequestError if the change is invalid.
    """
    name = resource.resource_name
    check_changes(resource.configs)
    if resource.resource_type == ResourceType.BROKER_LOGGER:
        check_node(name, services.node_id, "Unexpected node id. Expected {}, but received {}")
        _check_levels(resource.configs)
        if not validate_only:
            _set_levels(resource.configs)
        return True
    check_broker(
        resource.resource_type,
        name,
        [each.name for each in resource.configs],
        services,
        lambda schema: altered(services.configs.valid(name), resource, schema),
    )
    return False


def check_broker(
    resource_type: int,
    name: str,
    keys: Collection[str],
    services: NodeServices,
    values: Callable[[ConfigSchema], Mapping[str, str]],
) -> None:
    """Raise RequestError if a broker resource is another broker's, or has invalid values.

    `values` are checked against this broker's properties file, which the controller does not know.
    A controller skips this check, as in Kafka, and brokers ignore the values that are invalid.
    `keys` are those that the request names.
    """
    if resource_type != ResourceType.BROKER or not isinstance(services, Services):
        return
    if name:
        check_node(name, services.node_id, UNEXPECTED_BROKER)
    schema = ConfigSchema(services.config)
    wanted = values(schema)
    problem = schema.check(resource_type, name, wanted)
    if problem is not None:
        raise RequestError(*problem)
    try:
        for check in services.configs.checks:
            check(name, wanted, keys)
    except ConfigError as error:
        raise RequestError(ErrorCode.INVALID_REQUEST, str(error)) from error


async def await_effect(resource_types: Iterable[int], services: NodeServices) -> None:
    """Wait for the heartbeat that puts a change of this broker's cordoned.log.dirs in force."""
    if isinstance(services, Services) and ResourceType.BROKER in resource_types:
        await services.await_cordoning()


def check_node(name: str, node_id: int, unexpected: str) -> None:
    """Raise RequestError unless `name` is this node's id."""
    asked = java_integer(name)
    if asked is None:
        raise RequestError(
            ErrorCode.INVALID_REQUEST, f"Node id must be an integer, but it is: {name}"
        )
    if asked != node_id:
        raise RequestError(ErrorCode.INVALID_REQUEST, unexpected.format(node_id, name))


def _check_levels(configs: list[AlterableConfig]) -> None:
    for config in configs:
        operation = config.config_operation
        if operation in (ConfigOperation.APPEND, ConfigOperation.SUBTRACT):
            raise RequestError(
                ErrorCode.INVALID_REQUEST,
                f"{ConfigOperation(operation).name} operation is not allowed for the BROKER_LOGGER "
                "resource",
            )
        if operation not in (ConfigOperation.SET, ConfigOperation.DELETE):
            raise RequestError(
                ErrorCode.INVALID_REQUEST,
                f"Unknown operation type {operation} for the BROKER_LOGGER resource",
            )
        if operation == ConfigOperation.DELETE and config.name == loggers.ROOT:
            raise RequestError(
                ErrorCode.INVALID_REQUEST,
                "Removing the log level of the root logger is not allowed",
            )
        if not loggers.is_known(config.name):
            raise RequestError(ErrorCode.INVALID_CONFIG, f"Logger {config.name} does not exist!")
        if operation == ConfigOperation.SET and config.value not in loggers.LEVELS:
            raise RequestError(
                ErrorCode.INVALID_CONFIG,
                f"Cannot set the log level of {config.name} to {config.value} as it is not a "
                f"supported log level. Valid log levels are {', '.join(loggers.LEVELS)}",
            )


def _set_levels(configs: list[AlterableConfig]) -> None:
    for config in configs:
        if config.config_operation == ConfigOperation.DELETE:
            level = logging.NOTSET
        else:
            level = loggers.LEVELS[config.value or ""]
        loggers.get(config.name).setLevel(level)
