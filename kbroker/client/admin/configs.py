"""Reads, changes and lists the configs of topics, brokers, groups and client metrics."""

from functools import cache
from typing import TYPE_CHECKING, NamedTuple

from kbroker.client.errors import ClientError, Unsupported, check
from kbroker.wire.codes import ConfigOperation, ConfigSource, ResourceType
from kbroker.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from kbroker.wire.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from kbroker.wire.messages.list_config_resources import (
    ListConfigResourcesRequest,
    ListConfigResourcesResponse,
)

from .cluster_state import check_serves

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kbroker.client.cluster import Cluster
    from kbroker.wire.message import Message
    from kbroker.wire.messages.describe_configs import DescribeConfigsResourceResult


class Resource(NamedTuple):
    """A config resource. A broker's name is its node id, or empty for the cluster default."""

    type: ResourceType
    name: str


class Synonym(NamedTuple):
    """A key that the value could come from, and what it is there."""

    name: str
    value: str | None
    source: ConfigSource


class Config(NamedTuple):
    """One key; a sensitive one has no value."""

    name: str
    value: str | None
    source: ConfigSource
    is_read_only: bool
    is_sensitive: bool
    synonyms: tuple[Synonym, ...]
    documentation: str | None


class Change(NamedTuple):
    """An operation on one config key. `value` is None for DELETE."""

    operation: ConfigOperation
    name: str
    value: str | None


async def describe_configs(
    cluster: Cluster,
    resources: Sequence[Resource],
    *,
    synonyms: bool = False,
    documentation: bool = False,
    node_id: int | None = None,
    by_name: bool = True,
) -> dict[Resource, list[Config]]:
    """Return every key of each resource, sorted if `by_name`, else in the broker's order.

    `node_id` chooses the broker to ask. Raises ClientError if a resource does not exist.
    """
    by_node: dict[int | None, list[Resource]] = {}
    for resource in resources:
        await _check_exists(cluster, resource)
        by_node.setdefault(_node(resource) if node_id is None else node_id, []).append(resource)
    found: dict[Resource, list[Config]] = {}
    for node, asked in by_node.items():
        request = DescribeConfigsRequest(
            resources=[
                DescribeConfigsResource(
                    resource_type=resource.type,
                    resource_name=resource.name,
                    configuration_keys=None,
                )
                for resource in asked
            ],
            include_synonyms=synonyms,
            include_documentation=documentation,
        )
        response = await _ask(cluster, node, request, DescribeConfigsResponse)
        results = {(each.resource_type, each.resource_name): each for each in response.results}
        for resource in asked:
            result = results.get(resource)
            if result is None:
                raise ClientError(
                    f"{resource_text(resource)}: the broker's answer does not include it."
                )
            check(result.error_code, resource_text(resource), result.error_message)
            found[resource] = list(map(_config, result.configs))
            if by_name:
                found[resource].sort(key=lambda config: config.name)
    return found


def _config(config: DescribeConfigsResourceResult) -> Config:
    synonyms = (Synonym(each.name, each.value, _source(each.source)) for each in config.synonyms)
    return Config(
        config.name,
        config.value,
        _source(config.config_source),
        config.read_only,
        config.is_sensitive,
        tuple(synonyms),
        config.documentation,
    )


async def _ask[ResponseT: Message](
    cluster: Cluster, node: int | None, request: Message, response_class: type[ResponseT]
) -> ResponseT:
    if node is None:
        return await cluster.retry(lambda: cluster.ask_any(request, response_class))
    return await cluster.retry(lambda: cluster.ask(node, request, response_class))


async def alter_configs(
    cluster: Cluster, resource: Resource, changes: Sequence[Change], *, validate_only: bool
) -> None:
    """Change a resource's configs atomically. Raises BrokerError if the broker refuses."""
    await _check_exists(cluster, resource)
    request = IncrementalAlterConfigsRequest(
        resources=[
            AlterConfigsResource(
                resource_type=resource.type,
                resource_name=resource.name,
                configs=[
                    AlterableConfig(
                        name=change.name,
                        config_operation=change.operation,
                        value=change.value,
                    )
                    for change in changes
                ],
            )
        ],
        validate_only=validate_only,
    )
    response = await _ask(cluster, _node(resource), request, IncrementalAlterConfigsResponse)
    for result in response.responses:
        what = f"{resource_text(resource)} could not be changed"
        check(result.error_code, what, result.error_message)


async def list_config_resources(
    cluster: Cluster, types: Iterable[ResourceType] = ()
) -> list[Resource]:
    """List the resources of these types, or of all known types, that can have configs."""
    asked = list(types)
    # Naming the types keeps version 0, which lists only client metrics, from passing for all.
    wanted = asked or list(ResourceType)
    try:
        return sorted(await _listed(cluster, wanted))
    except Unsupported:
        if ResourceType.GROUP in asked:
            raise Unsupported("The broker's release of Kafka cannot list group configs.") from None
    await cluster.refresh(None)
    found = [Resource(ResourceType.TOPIC, name) for name in cluster.topics]
    for kind in (ResourceType.BROKER, ResourceType.BROKER_LOGGER):
        found += [Resource(kind, str(node_id)) for node_id in cluster.node_ids]
    if ResourceType.CLIENT_METRICS in wanted:
        found += await _listed(cluster, ())
    return sorted(each for each in found if each.type in wanted)


async def _listed(cluster: Cluster, types: Sequence[ResourceType]) -> list[Resource]:
    async def ask() -> ListConfigResourcesResponse:
        request = ListConfigResourcesRequest(resource_types=[int(each) for each in types])
        response = await cluster.ask_any(request, ListConfigResourcesResponse)
        check(response.error_code, "Cannot list the resources")
        return response

    response = await cluster.retry(ask)
    known = set(ResourceType)
    return [
        Resource(ResourceType(found.resource_type), found.resource_name)
        for found in response.config_resources
        if found.resource_type in known
    ]


def resource_text(resource: Resource) -> str:
    noun = resource.type.name.capitalize().replace("_", " ")
    if resource.type is ResourceType.BROKER and not resource.name:
        return "The default configuration of all brokers"
    return f"{noun} {resource.name!r}"


def _node(resource: Resource) -> int | None:
    """Return the broker that must be asked about a resource, or None if any will do."""
    if resource.type in (ResourceType.BROKER, ResourceType.BROKER_LOGGER) and resource.name:
        return int(resource.name)
    return None


async def _check_exists(cluster: Cluster, resource: Resource) -> None:
    # The error for an unknown topic or broker is retriable, but retrying would not help.
    node = _node(resource)
    if node is not None:
        await check_serves(cluster, node)
    if resource.type is ResourceType.TOPIC and resource.name not in cluster.topics:
        await cluster.topic(resource.name, needs_leaders=False)


@cache  # of an int8, which each of many entries has
def _source(number: int) -> ConfigSource:
    return ConfigSource(number) if number in set(ConfigSource) else ConfigSource.UNKNOWN
