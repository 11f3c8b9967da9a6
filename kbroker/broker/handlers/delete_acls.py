"""DeleteAcls (key 31), v0-3: removes the ACLs that filters select.

Decided in `controller/state/acls.py`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from kbroker.broker.requests.forward import forward
from kbroker.broker.requests.services import CloseConnection, NodeContext
from kbroker.common.security.acl import has_unknown_code
from kbroker.wire.messages.delete_acls import (
    DeleteAclsFilterResult,
    DeleteAclsRequest,
    DeleteAclsResponse,
)

if TYPE_CHECKING:
    from collections.abc import Coroutine

    from kbroker.wire.errors import ErrorCode


def handle(request: DeleteAclsRequest, ctx: NodeContext) -> Coroutine[Any, Any, DeleteAclsResponse]:
    if any(map(has_unknown_code, request.filters)):
        raise CloseConnection("DeleteAcls contains the code UNKNOWN")
    return forward(request, ctx)


def refuse(
    request: DeleteAclsRequest, version: int, code: ErrorCode, message: str | None
) -> DeleteAclsResponse:
    return DeleteAclsResponse(
        filter_results=[
            DeleteAclsFilterResult(error_code=code, error_message=message) for _ in request.filters
        ]
    )
