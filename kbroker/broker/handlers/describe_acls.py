"""DescribeAcls (key 29), v0-3: the ACLs that a filter selects, from this node's metadata."""

from typing import TYPE_CHECKING

from kbroker.broker.requests.services import CloseConnection, NodeContext
from kbroker.common.security.acl import Acl, has_unknown_code, is_selected
from kbroker.turns.steps import converted
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.describe_acls import (
    AclDescription,
    DescribeAclsRequest,
    DescribeAclsResource,
    DescribeAclsResponse,
)

if TYPE_CHECKING:
    from kbroker.wire.records.access_control_entry_record import AccessControlEntryRecord


async def handle(request: DescribeAclsRequest, ctx: NodeContext) -> DescribeAclsResponse:
    if has_unknown_code(request):
        raise CloseConnection("DescribeAcls contains the code UNKNOWN")
    if ctx.services.authorizer is None:
        raise RequestError(ErrorCode.SECURITY_DISABLED, "No Authorizer is configured on the broker")
    by_pattern: dict[tuple[int, str, int], DescribeAclsResource] = {}

    def add(record: AccessControlEntryRecord) -> None:
        acl = Acl.of(record)
        if not is_selected(acl, request):
            return
        key = kind, name, pattern = acl.resource_type, acl.resource_name, acl.pattern_type
        if key not in by_pattern:
            by_pattern[key] = DescribeAclsResource(
                resource_type=kind, resource_name=name, pattern_type=pattern
            )
        by_pattern[key].acls.append(
            AclDescription(
                principal=acl.principal,
                host=acl.host,
                operation=acl.operation,
                permission_type=acl.permission_type,
            )
        )

    await ctx.turns.run(converted(ctx.services.image.kept.acls.values(), add))
    return DescribeAclsResponse(resources=list(by_pattern.values()))
