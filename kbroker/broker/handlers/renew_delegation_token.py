"""RenewDelegationToken (key 39), v0-2 (KIP-48): extends the life of a token.

Decided in `controller/state/delegation_tokens.py`.
v2 flexible
"""

from typing import TYPE_CHECKING

from kbroker.broker.requests.forward import forward
from kbroker.common.security.tokens import may_manage_tokens
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.renew_delegation_token import (
    RenewDelegationTokenRequest,
    RenewDelegationTokenResponse,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import NodeContext


async def handle(
    request: RenewDelegationTokenRequest, ctx: NodeContext
) -> RenewDelegationTokenResponse:
    if not may_manage_tokens(ctx.connection.principal):
        return RenewDelegationTokenResponse(
            error_code=ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, expiry_timestamp_ms=-1
        )
    return await forward(request, ctx)
