"""CreateDelegationToken (key 38), v0-3 (KIP-48): issues a token that logs in as its owner.

Decided in `controller/state/delegation_tokens.py`.
v2 flexible - v3 for another owner, which needs CreateTokens on that user (KIP-373)
"""

from typing import TYPE_CHECKING

from kbroker.broker.requests.forward import forward
from kbroker.common.security.principal import ANONYMOUS, USER, Principal
from kbroker.common.security.tokens import may_manage_tokens, token_owner
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_delegation_token import (
    CreateDelegationTokenRequest,
    CreateDelegationTokenResponse,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import NodeContext


WITH_REQUESTER_FIRST = 3


async def handle(
    request: CreateDelegationTokenRequest, ctx: NodeContext
) -> CreateDelegationTokenResponse:
    requester = ctx.connection.principal
    owner = token_owner(request, requester)
    if not may_manage_tokens(requester):
        response = _refusal(ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, owner, requester)
    elif owner != requester and not _may_create_for(owner, ctx):
        response = _refusal(ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED, owner, requester)
    elif any(each.principal_type != USER for each in request.renewers):
        response = _refusal(ErrorCode.INVALID_PRINCIPAL_TYPE, owner, requester)
    else:
        response = await forward(request, ctx)
    return _in_version(response, ctx.api_version)


def refuse(
    request: CreateDelegationTokenRequest, version: int, code: ErrorCode, message: str | None
) -> CreateDelegationTokenResponse:
    return _in_version(_refusal(code, ANONYMOUS, ANONYMOUS), version)


def _in_version(
    response: CreateDelegationTokenResponse, version: int
) -> CreateDelegationTokenResponse:
    if version < WITH_REQUESTER_FIRST:
        response.token_requester_principal_type = response.token_requester_principal_name = ""
    return response


def _may_create_for(owner: Principal, ctx: NodeContext) -> bool:
    authorizer = ctx.services.authorizer
    if authorizer is None:
        return True
    from kbroker.common.security.acl import AclOperation, AclResource

    access = authorizer.access(ctx.connection)
    return access.allows(AclOperation.CREATE_TOKENS, AclResource.USER, str(owner))


def _refusal(
    code: ErrorCode, owner: Principal, requester: Principal
) -> CreateDelegationTokenResponse:
    return CreateDelegationTokenResponse(
        error_code=code,
        principal_type=owner.type,
        principal_name=owner.name,
        token_requester_principal_type=requester.type,
        token_requester_principal_name=requester.name,
        issue_timestamp_ms=-1,
        expiry_timestamp_ms=-1,
        max_timestamp_ms=-1,
    )
