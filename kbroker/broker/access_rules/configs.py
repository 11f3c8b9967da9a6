"""Rules of the APIs that read and change configurations. Source: ConfigHelper, ControllerApis."""

from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.requests.parts import filled
from kbroker.broker.requests.results import completed
from kbroker.common.security.acl import CLUSTER_NAME, AclOperation, AclResource
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.codes import ResourceType

from .call import (
    CLUSTER,
    DENIED,
    GROUP,
    TOPIC,
    Call,
    changed,
)

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.wire.message import Message
    from kbroker.wire.messages.alter_configs import AlterConfigsRequest
    from kbroker.wire.messages.describe_configs import (
        DescribeConfigsRequest,
        DescribeConfigsResponse,
    )
    from kbroker.wire.messages.incremental_alter_configs import IncrementalAlterConfigsRequest

# The handlers refuse every other type.
_PROTECTED_AS: Final[Mapping[int, AclResource]] = {
    ResourceType.TOPIC: TOPIC,
    ResourceType.GROUP: GROUP,
    ResourceType.BROKER: CLUSTER,
    ResourceType.BROKER_LOGGER: CLUSTER,
    ResourceType.CLIENT_METRICS: CLUSTER,
}


async def describe(request: DescribeConfigsRequest, call: Call) -> Message | None:
    """Require DescribeConfigs on each resource. Refusals come last in the response."""
    allowed, refusals = await _check(request, AclOperation.DESCRIBE_CONFIGS, call)
    response: DescribeConfigsResponse = await completed(call.proceed(allowed))
    response.results += [each.results[0] for each in refusals if each is not None]
    return response


async def alter(request: AlterConfigsRequest | IncrementalAlterConfigsRequest, call: Call) -> Any:
    """Require AlterConfigs on each resource, before any of its values is validated."""
    allowed, refusals = await _check(request, AclOperation.ALTER_CONFIGS, call)
    response = await completed(call.proceed(allowed))
    refused = [None if each is None else each.responses[0] for each in refusals]
    response.responses = filled(refused, response.responses)
    return response


async def _check(request: Any, operation: AclOperation, call: Call) -> tuple[Message, list[Any]]:
    """Return the request with its allowed resources, and for each resource a refusal or None."""
    allowed = []
    refusals: list[Any] = []
    for resource in request.resources:
        await call.ctx.turns.step()
        kind = _PROTECTED_AS.get(resource.resource_type)
        needed = operation
        if resource.resource_type == ResourceType.BROKER_LOGGER:
            if call.api.key == ApiKey.ALTER_CONFIGS:
                kind = None  # this API refuses loggers for everybody
            elif operation is AclOperation.ALTER_CONFIGS and not call.ctx.services.is_broker:
                needed = AclOperation.CLUSTER_ACTION
        name = CLUSTER_NAME if kind is CLUSTER else resource.resource_name
        if kind is None or call.access.allows(needed, kind, name):
            allowed.append(resource)
            refusals.append(None)
        else:
            alone = changed(request, resources=[resource])
            # Kafka's broker refuses these itself, without the message that its controller adds.
            is_local = call.ctx.services.is_broker and _is_checked_by_broker(resource, call)
            refusals.append(call.refusal(alone, kind, None if is_local else DENIED[kind].message))
    return changed(request, resources=allowed), refusals


def _is_checked_by_broker(resource: Any, call: Call) -> bool:
    if resource.resource_type == ResourceType.BROKER:
        return not call.ctx.services.config.release.behaviour.explains_denied_broker_configs
    return bool(resource.resource_type == ResourceType.BROKER_LOGGER)
