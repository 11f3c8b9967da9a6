"""ListConfigResources (key 74), v0-1: the resources that can have a configuration.

v0 only client metrics subscriptions; its name is ListClientMetricsResources (KIP-1000) - v1 types
of resources (KIP-1142)
"""

from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.broker.requests.cluster_view import ClusterView
from kbroker.turns.steps import converted
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.list_config_resources import (
    ConfigResource,
    ListConfigResourcesRequest,
    ListConfigResourcesResponse,
)

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.broker.requests.services import RequestContext

TYPES_SINCE: Final = 1
# In the order of Kafka's response.
TYPES: Final = (
    ResourceType.GROUP,
    ResourceType.CLIENT_METRICS,
    ResourceType.BROKER_LOGGER,
    ResourceType.BROKER,
    ResourceType.TOPIC,
)


async def handle(
    request: ListConfigResourcesRequest, ctx: RequestContext
) -> ListConfigResourcesResponse:
    """List resources of the requested types, or of all types if none is given.

    Topics and brokers are listed even if they have no overrides.
    """
    if ctx.api_version < TYPES_SINCE:
        wanted: set[int] = {ResourceType.CLIENT_METRICS}
    else:
        wanted = set(request.resource_types) or set(TYPES)
    if not wanted.issubset(TYPES):
        return ListConfigResourcesResponse(error_code=ErrorCode.UNSUPPORTED_VERSION)
    response = ListConfigResourcesResponse()
    for resource_type in (each for each in TYPES if each in wanted):
        names = await _names(resource_type, ctx)
        response.config_resources += await ctx.turns.run(
            converted(names, partial(_resource, resource_type))
        )
    return response


def _resource(resource_type: ResourceType, name: str) -> ConfigResource:
    return ConfigResource(resource_name=name, resource_type=resource_type)


async def _names(resource_type: ResourceType, ctx: RequestContext) -> Collection[str]:
    image = ctx.services.image
    if resource_type == ResourceType.TOPIC:
        return image.topics
    if resource_type in (ResourceType.BROKER, ResourceType.BROKER_LOGGER):
        view = ClusterView(ctx.services, ctx.connection)
        return [str(node.node_id) for node in view.nodes()]
    return await ctx.turns.run(
        converted(image.configs, lambda key: key[1] if key[0] == resource_type else None)
    )
