"""ExpireDelegationToken (key 40), v0-2 (KIP-48): ends a token, now or later.

Decided in `controller/state/delegation_tokens.py`.
v2 flexible
"""

from typing import TYPE_CHECKING

from kbroker.broker.requests.forward import forward
from kbroker.common.security.tokens import may_manage_tokens
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.expire_delegation_token import (
    ExpireDelegationTokenRequest,
    ExpireDelegationTokenResponse,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import NodeContext


async def handle(
    request: ExpireDelegationTokenRequest, ctx: NodeContext
) -> ExpireDelegationTokenResponse:
    if not may_manage_tokens(ctx.connection.principal):
        return ExpireDelegationTokenResponse(
            error_code=ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, expiry_timestamp_ms=-1
        )
    return await forward(request, ctx)
