"""DescribeAcls (key 29), v0-3: the ACLs that a filter selects, from this node's metadata."""

from __future__ import annotations

from kbroker.broker.requests.services import CloseConnection, NodeContext
from kbroker.common.security.acl import Acl, has_unknown_code, is_selected
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.describe_acls import (
    AclDescription,
    DescribeAclsRequest,
    DescribeAclsResource,
    DescribeAclsResponse,
)


def handle(request: DescribeAclsRequest, ctx: NodeContext) -> DescribeAclsResponse:
    if has_unknown_code(request):
        raise CloseConnection("DescribeAcls contains the code UNKNOWN")
    if ctx.services.authorizer is None:
        raise RequestError(ErrorCode.SECURITY_DISABLED, "No Authorizer is configured on the broker")
    by_pattern: dict[tuple[int, str, int], list[AclDescription]] = {}
    for acl in map(Acl.of, ctx.services.image.kept.acls.values()):
        if is_selected(acl, request):
            by_pattern.setdefault(
                (acl.resource_type, acl.resource_name, acl.pattern_type), []
            ).append(
                AclDescription(
                    principal=acl.principal,
                    host=acl.host,
                    operation=acl.operation,
                    permission_type=acl.permission_type,
                )
            )
    return DescribeAclsResponse(
        resources=[
            DescribeAclsResource(
                resource_type=kind, resource_name=name, pattern_type=pattern, acls=acls
            )
            for (kind, name, pattern), acls in by_pattern.items()
        ]
    )
