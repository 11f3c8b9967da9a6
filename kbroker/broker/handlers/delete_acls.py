"""DeleteAcls (key 31), v0-3: removes the ACLs that filters select.

Decided in `controller/state/acls.py`.
"""

from typing import TYPE_CHECKING

from kbroker.broker.requests.forward import forward
from kbroker.broker.requests.services import CloseConnection, NodeContext
from kbroker.common.security.acl import has_unknown_code
from kbroker.wire.messages.delete_acls import (
    DeleteAclsFilterResult,
    DeleteAclsRequest,
    DeleteAclsResponse,
)

if TYPE_CHECKING:
    from kbroker.wire.errors import ErrorCode


async def handle(request: DeleteAclsRequest, ctx: NodeContext) -> DeleteAclsResponse:
    if any(map(has_unknown_code, request.filters)):
        raise CloseConnection("DeleteAcls contains the code UNKNOWN")
    return await forward(request, ctx)


def refuse(
    request: DeleteAclsRequest, version: int, code: ErrorCode, message: str | None
) -> DeleteAclsResponse:
    return DeleteAclsResponse(
        filter_results=[
            DeleteAclsFilterResult(error_code=code, error_message=message) for _ in request.filters
        ]
    )
