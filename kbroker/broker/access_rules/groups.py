"""Rules of the APIs that find, join, describe and delete groups. Source: KafkaApis."""

from typing import TYPE_CHECKING, Any

from kbroker.broker.handlers import find_coordinator as finding
from kbroker.broker.requests.results import completed
from kbroker.common.security.acl import AclOperation
from kbroker.turns.steps import converted, keep

from .call import (
    CLUSTER,
    DESCRIBE,
    GROUP,
    READ,
    TRANSACTIONAL_ID,
    Call,
    Order,
    changed,
)
from .cluster import action

if TYPE_CHECKING:
    from kbroker.broker.requests.results import Result
    from kbroker.wire.message import Message
    from kbroker.wire.messages.delete_groups import DeleteGroupsRequest
    from kbroker.wire.messages.describe_groups import DescribeGroupsRequest
    from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
    from kbroker.wire.messages.list_groups import ListGroupsRequest, ListGroupsResponse


def read(request: Any, call: Call) -> Result:
    """Require Read on the request's `group_id`."""
    if call.access.allows(READ, GROUP, request.group_id):
        return call.proceed(request)
    return call.refuse(request, GROUP)


def find_coordinator(request: FindCoordinatorRequest, call: Call) -> Result:
    """Require Describe on each group or transactional id, and ClusterAction for share state."""
    if request.key_type == finding.SHARE:
        return action(request, call)
    if request.key_type not in (finding.GROUP, finding.TRANSACTION):
        return call.proceed(request)  # the handler refuses it
    resource = GROUP if request.key_type == finding.GROUP else TRANSACTIONAL_ID

    def is_allowed(key: str) -> bool:
        return call.access.allows(DESCRIBE, resource, key)

    if call.ctx.api_version < finding.VERSION_WITH_KEYS:
        return call.proceed(request) if is_allowed(request.key) else call.refuse(request, resource)
    return call.proceed_with_allowed(
        request,
        ("coordinator_keys", "coordinators"),
        resource,
        is_allowed,
        message="",
        order=Order.AS_REQUESTED,
    )


async def describe_groups(request: DescribeGroupsRequest, call: Call) -> Any:
    """Require Describe on each group."""
    return await describe_each(request, "groups", call)


async def describe_each(request: Any, field: str, call: Call) -> Any:
    """Require Describe on each group id in a field, and restrict the authorized operations."""

    def restrict(group: Any) -> None:
        group.authorized_operations = call.authorized_operations(
            group.authorized_operations, GROUP, group.group_id
        )

    result = call.describe_allowed(request, (field, "groups"), GROUP, str, Order.REFUSED_FIRST)
    response = await completed(result)
    if request.include_authorized_operations:
        await call.ctx.turns.run(converted(response.groups, restrict))
    return response


async def list_groups(request: ListGroupsRequest, call: Call) -> Message | None:
    """List all groups with Describe on the cluster, and otherwise those that may be described."""
    sees_all = call.access.has(DESCRIBE, CLUSTER)
    response: ListGroupsResponse = await completed(call.proceed(request))
    if not sees_all:
        await call.ctx.turns.run(
            keep(response.groups, lambda each: call.access.has(DESCRIBE, GROUP, each.group_id))
        )
    return response


def delete_groups(request: DeleteGroupsRequest, call: Call) -> Result:
    """Require Delete on each group."""
    return call.proceed_with_allowed(
        changed(request, groups_names=list(dict.fromkeys(request.groups_names))),
        ("groups_names", "results"),
        GROUP,
        lambda name: call.access.allows(AclOperation.DELETE, GROUP, name),
    )
