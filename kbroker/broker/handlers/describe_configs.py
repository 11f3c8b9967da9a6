"""DescribeConfigs (key 32), v0-4: the configuration of topics, of this broker and its loggers, of
all brokers, of groups, and of client metrics subscriptions.

v1 sources and synonyms (KIP-226) - v3 types and documentation (KIP-569)
"""

from typing import TYPE_CHECKING

from kbroker.broker.errors import refusal
from kbroker.broker.requests import loggers
from kbroker.config.client_metrics import ClientMetricsConfig
from kbroker.config.definition.values import ConfigType, java_integer
from kbroker.config.describe import (
    ALL,
    DescribedConfig,
    describe_broker,
    describe_client_metrics,
    describe_cluster_default,
    describe_group,
    describe_stored_subscription,
    describe_topic,
)
from kbroker.config.topic import topic_keys
from kbroker.controller.topic_names import invalid_topic_name
from kbroker.wire.codes import ConfigSource, ResourceType
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
    DescribeConfigsResult,
    DescribeConfigsSynonym,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Container, Iterable, Mapping

    from kbroker.broker.requests.services import NodeContext, NodeServices

    Describe = Callable[[str, Container[str], NodeServices], Iterable[DescribedConfig]]
    # A topic's entry depends only on the key and its own value, so a request's topics share them.
    Shared = dict[tuple[str, str | None], DescribeConfigsResourceResult]

NO_EFFECT = "kbroker knows this key, but the key has no effect."


async def handle(request: DescribeConfigsRequest, ctx: NodeContext) -> DescribeConfigsResponse:
    has_groups = bool(ctx.services.config.release.keys("GROUP"))
    for resource in request.resources:
        kind = resource.resource_type
        if kind not in _KINDS or (kind == ResourceType.GROUP and not has_groups):
            raise RequestError(
                ErrorCode.INVALID_REQUEST,
                f"Unexpected resource type {resource.resource_type} for resource "
                f"{resource.resource_name}",
            )
    response = DescribeConfigsResponse()
    shared: Shared = {}
    for resource in request.resources:
        response.results.append(result := _describe(resource, request, ctx, shared))
        await ctx.turns.step(1 + len(result.configs))
    return response


def refuse(
    request: DescribeConfigsRequest, version: int, code: ErrorCode, message: str | None
) -> DescribeConfigsResponse:
    return DescribeConfigsResponse(
        results=[
            DescribeConfigsResult(
                error_code=code,
                error_message=code.message,  # Kafka always sends the default message
                resource_type=resource.resource_type,
                resource_name=resource.resource_name,
            )
            for resource in request.resources
        ]
    )


def _describe(
    resource: DescribeConfigsResource,
    request: DescribeConfigsRequest,
    ctx: NodeContext,
    shared: Shared,
) -> DescribeConfigsResult:
    result = DescribeConfigsResult(
        resource_type=resource.resource_type,
        resource_name=resource.resource_name,
    )
    wanted: Container[str] = frozenset(resource.configuration_keys or ()) or ALL
    try:
        if resource.resource_type == ResourceType.TOPIC:
            result.configs = _topic(resource.resource_name, wanted, request, ctx.services, shared)
        else:
            describe = _DESCRIBE[resource.resource_type]
            entries = describe(resource.resource_name, wanted, ctx.services)
            result.configs = [_result(entry, request) for entry in entries]
    except Exception as error:
        refused = refusal(error, f"DescribeConfigs of {resource.resource_name!r}")
        result.error_code = refused.code
        result.error_message = refused.message
    return result


def _topic(
    name: str,
    wanted: Container[str],
    request: DescribeConfigsRequest,
    services: NodeServices,
    shared: Shared,
) -> list[DescribeConfigsResourceResult]:
    problem = invalid_topic_name(name)
    if problem is not None:
        raise RequestError(ErrorCode.INVALID_TOPIC_EXCEPTION, problem)
    if name not in services.image.topics:
        raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "")
    topic = services.configs.topic(name)
    keys = filter(wanted.__contains__, topic_keys(services.config.release))
    settings = [(key, topic.overrides.get(key)) for key in keys]
    for entry in describe_topic(topic, {each[0] for each in settings if each not in shared}):
        shared[entry.name, topic.overrides.get(entry.name)] = _result(entry, request)
    return list(filter(None, map(shared.get, settings)))


def _broker(name: str, wanted: Container[str], services: NodeServices) -> Iterable[DescribedConfig]:
    if not name:
        return describe_cluster_default(services.config, wanted)
    if _node_id(name) != services.node_id:
        raise RequestError(
            ErrorCode.INVALID_REQUEST,
            f"Unexpected broker id, expected {services.node_id} or empty string, "
            f"but received {name}",
        )
    return describe_broker(services.config, wanted)


def _loggers(
    name: str, wanted: Container[str], services: NodeServices
) -> Iterable[DescribedConfig]:
    if not name:
        raise RequestError(ErrorCode.INVALID_REQUEST, "Broker id must not be empty")
    if _node_id(name) != services.node_id:
        raise RequestError(
            ErrorCode.INVALID_REQUEST,
            f"Unexpected broker id, expected {services.node_id} but received {name}",
        )
    return [
        DescribedConfig(
            logger_name,
            level,
            ConfigSource.DYNAMIC_BROKER_LOGGER_CONFIG,
            ConfigType.UNKNOWN,
            is_sensitive=False,
            is_read_only=False,
            synonyms=[],
            doc="",
        )
        for logger_name, level in loggers.levels().items()
        if logger_name in wanted
    ]


def _client_metrics(
    name: str, wanted: Container[str], services: NodeServices
) -> Iterable[DescribedConfig]:
    if not name:
        raise RequestError(
            ErrorCode.INVALID_REQUEST, "Client metrics subscription name must not be empty"
        )
    values = services.configs.overrides(ResourceType.CLIENT_METRICS, name)
    if not services.config.release.behaviour.describes_default_subscriptions:
        return describe_stored_subscription(values)
    return describe_client_metrics(ClientMetricsConfig(values), wanted)


def _group(name: str, wanted: Container[str], services: NodeServices) -> Iterable[DescribedConfig]:
    if not name:
        raise RequestError(ErrorCode.INVALID_REQUEST, "Group name must not be empty")
    return describe_group(services.configs.group(name), wanted)


_DESCRIBE: Mapping[int, Describe] = {
    ResourceType.BROKER: _broker,
    ResourceType.BROKER_LOGGER: _loggers,
    ResourceType.CLIENT_METRICS: _client_metrics,
    ResourceType.GROUP: _group,
}
_KINDS = (ResourceType.TOPIC, *_DESCRIBE)


def _node_id(name: str) -> int:
    node_id = java_integer(name)
    if node_id is None:
        raise RequestError(
            ErrorCode.INVALID_REQUEST, f"Broker id must be an integer, but it is: {name}"
        )
    return node_id


def _result(
    entry: DescribedConfig, request: DescribeConfigsRequest
) -> DescribeConfigsResourceResult:
    documentation = None
    if entry.type is ConfigType.UNKNOWN and not entry.is_sensitive:
        documentation = ""  # Kafka leaves it empty for loggers, and for values without a key
    elif request.include_documentation and entry.type is not ConfigType.UNKNOWN:
        documentation = entry.doc or NO_EFFECT
    return DescribeConfigsResourceResult(
        name=entry.name,
        value=entry.value,
        read_only=entry.is_read_only,
        config_source=entry.source,
        is_sensitive=entry.is_sensitive,
        synonyms=(
            [
                DescribeConfigsSynonym(name=s.name, value=s.value, source=s.source)
                for s in entry.synonyms
            ]
            if request.include_synonyms
            else []
        ),
        config_type=entry.type,
        documentation=documentation,
    )
