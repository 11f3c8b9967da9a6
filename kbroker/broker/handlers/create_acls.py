"""CreateAcls (key 30), v0-3: adds ACLs. Decided in `controller/state/acls.py`."""

from typing import TYPE_CHECKING

from kbroker.broker.requests.forward import forward
from kbroker.broker.requests.services import CloseConnection, NodeContext
from kbroker.wire.messages.create_acls import (
    AclCreationResult,
    CreateAclsRequest,
    CreateAclsResponse,
)

if TYPE_CHECKING:
    from kbroker.wire.errors import ErrorCode


async def handle(request: CreateAclsRequest, ctx: NodeContext) -> CreateAclsResponse:
    for each in request.creations:
        if not (
            each.resource_type
            and each.resource_pattern_type
            and each.operation
            and each.permission_type
        ):
            raise CloseConnection("CreateAcls contains the code UNKNOWN")
    return await forward(request, ctx)


def refuse(
    request: CreateAclsRequest, version: int, code: ErrorCode, message: str | None
) -> CreateAclsResponse:
    return CreateAclsResponse(
        results=[
            AclCreationResult(error_code=code, error_message=message) for _ in request.creations
        ]
    )
