"""DescribeDelegationToken (key 41), v0-3 (KIP-48): lists tokens, with their HMACs.

A client sees the tokens that it owns, requested or may renew, and those that ACLs let it describe.
Without an authorizer it sees all, as in Kafka. Source: DelegationTokenManager.filterToken.
v2 flexible - v3 the requester (KIP-373)
"""

from typing import TYPE_CHECKING

from kbroker.common.security.principal import Principal
from kbroker.common.security.tokens import may_manage_tokens
from kbroker.turns.steps import converted
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.describe_delegation_token import (
    DescribedDelegationToken,
    DescribedDelegationTokenRenewer,
    DescribeDelegationTokenRequest,
    DescribeDelegationTokenResponse,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import NodeContext
    from kbroker.wire.records.delegation_token_record import DelegationTokenRecord


WITH_REQUESTER_FIRST = 3


async def handle(
    request: DescribeDelegationTokenRequest, ctx: NodeContext
) -> DescribeDelegationTokenResponse:
    secret_key = ctx.services.config.delegation_token_secret_key
    if not may_manage_tokens(ctx.connection.principal):
        return DescribeDelegationTokenResponse(
            error_code=ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
        )
    if not secret_key:
        return DescribeDelegationTokenResponse(error_code=ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED)
    wanted = {f"{each.principal_type}:{each.principal_name}" for each in request.owners or ()}

    def describe(token: DelegationTokenRecord) -> DescribedDelegationToken | None:
        is_wanted = request.owners is None or not wanted.isdisjoint(_parties(token))
        if is_wanted and _is_visible(token, ctx):
            return _described(token, secret_key, ctx.api_version)
        return None

    tokens = await ctx.turns.run(converted(ctx.services.image.kept.tokens.values(), describe))
    return DescribeDelegationTokenResponse(tokens=tokens)


def _parties(token: DelegationTokenRecord) -> tuple[str, ...]:
    return token.owner, token.requester, *token.renewers


def _is_visible(token: DelegationTokenRecord, ctx: NodeContext) -> bool:
    authorizer = ctx.services.authorizer
    if authorizer is None or str(ctx.connection.principal) in _parties(token):
        return True
    from kbroker.common.security.acl import AclOperation, AclResource

    access = authorizer.access(ctx.connection)
    by_token = access.has(AclOperation.DESCRIBE, AclResource.DELEGATION_TOKEN, token.token_id)
    return by_token or access.has(AclOperation.DESCRIBE_TOKENS, AclResource.USER, token.owner)


def _described(
    token: DelegationTokenRecord, secret_key: str, version: int
) -> DescribedDelegationToken:
    from kbroker.common.security.credentials import token_hmac  # a start does without hashlib

    owner, requester, *renewers = map(Principal.parse, _parties(token))
    described = DescribedDelegationToken(
        principal_type=owner.type,
        principal_name=owner.name,
        issue_timestamp=token.issue_timestamp,
        expiry_timestamp=token.expiration_timestamp,
        max_timestamp=token.max_timestamp,
        token_id=token.token_id,
        hmac=token_hmac(secret_key, token.token_id),
        renewers=[
            DescribedDelegationTokenRenewer(principal_type=each.type, principal_name=each.name)
            for each in renewers
        ],
    )
    if version >= WITH_REQUESTER_FIRST:
        described.token_requester_principal_type = requester.type
        described.token_requester_principal_name = requester.name
    return described
