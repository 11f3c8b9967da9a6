"""Decides on delegation tokens (KIP-48). Source: DelegationTokenControlManager.

The metadata hold no HMAC. Every node derives it from the token's id and the shared secret key.
"""

import hmac
from copy import copy
from typing import TYPE_CHECKING, Final

from kbroker.common.security.credentials import token_hmac
from kbroker.common.security.principal import ANONYMOUS, Principal
from kbroker.common.security.tokens import token_owner
from kbroker.controller.features import DELEGATION_TOKENS_SINCE
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.create_delegation_token import (
    CreateDelegationTokenRequest,
    CreateDelegationTokenResponse,
)
from kbroker.wire.messages.expire_delegation_token import (
    ExpireDelegationTokenRequest,
    ExpireDelegationTokenResponse,
)
from kbroker.wire.messages.renew_delegation_token import (
    RenewDelegationTokenRequest,
    RenewDelegationTokenResponse,
)
from kbroker.wire.records.delegation_token_record import DelegationTokenRecord
from kbroker.wire.records.remove_delegation_token_record import RemoveDelegationTokenRecord
from kbroker.wire.uuids import random_uuid, uuid_text

from .result import Result

if TYPE_CHECKING:
    from kbroker.controller.context import DecisionContext
    from kbroker.wire.message import Message

_TIMESTAMP_MAX: Final = 2**63 - 1


def decide_create_delegation_token(
    context: DecisionContext, request: CreateDelegationTokenRequest
) -> Result[CreateDelegationTokenResponse]:
    requester, settings, now_ms = _requester(context), context.settings, context.wall_ms
    owner = token_owner(request, requester)
    response = CreateDelegationTokenResponse(
        principal_type=owner.type,
        principal_name=owner.name,
        token_requester_principal_type=requester.type,
        token_requester_principal_name=requester.name,
    )
    try:
        secret_key = _secret_key(context)
    except RequestError as error:
        response.error_code = error.code
        return Result((), response)
    lifetime_ms = _at_most(settings.delegation_token_max_lifetime_ms, request.max_lifetime_ms)
    max_ms = min(now_ms + lifetime_ms, _TIMESTAMP_MAX)
    token = DelegationTokenRecord(
        owner=str(owner),
        requester=str(requester),
        renewers=[f"{each.principal_type}:{each.principal_name}" for each in request.renewers],
        issue_timestamp=now_ms,
        max_timestamp=max_ms,
        expiration_timestamp=min(max_ms, now_ms + settings.delegation_token_expiry_time_ms),
        token_id=uuid_text(random_uuid(context.rng)),
    )
    response.issue_timestamp_ms = now_ms
    response.expiry_timestamp_ms = token.expiration_timestamp
    response.max_timestamp_ms = max_ms
    response.token_id = token.token_id
    response.hmac = token_hmac(secret_key, token.token_id)
    return Result((token,), response)


def decide_renew_delegation_token(
    context: DecisionContext, request: RenewDelegationTokenRequest
) -> Result[RenewDelegationTokenResponse]:
    """Move a token's expiry. Raises RequestError unless the client may renew a live token."""
    period_ms = _at_most(context.settings.delegation_token_expiry_time_ms, request.renew_period_ms)
    token = _expiring_in(period_ms, _find(context, request.hmac), context.wall_ms)
    _check_renewer(context, token)
    return Result(
        (token,), RenewDelegationTokenResponse(expiry_timestamp_ms=token.expiration_timestamp)
    )


def decide_expire_delegation_token(
    context: DecisionContext, request: ExpireDelegationTokenRequest
) -> Result[ExpireDelegationTokenResponse]:
    """Move a token's expiry, or remove the token if the period is negative.

    Raises RequestError unless the client may renew the token.
    """
    token = _find(context, request.hmac)
    _check_renewer(context, token)
    if request.expiry_time_period_ms < 0:
        removal = RemoveDelegationTokenRecord(token_id=token.token_id)
        return Result(
            (removal,), ExpireDelegationTokenResponse(expiry_timestamp_ms=context.wall_ms)
        )
    token = _expiring_in(request.expiry_time_period_ms, token, context.wall_ms)
    return Result(
        (token,), ExpireDelegationTokenResponse(expiry_timestamp_ms=token.expiration_timestamp)
    )


def decide_remove_expired_tokens(context: DecisionContext) -> list[Message]:
    return [
        RemoveDelegationTokenRecord(token_id=token.token_id)
        for token in context.image.kept.tokens.values()
        if token.expiration_timestamp < context.wall_ms
    ]


def _requester(context: DecisionContext) -> Principal:
    return ANONYMOUS if context.caller is None else context.caller.principal


def _secret_key(context: DecisionContext) -> str:
    secret_key = context.settings.delegation_token_secret_key
    if not secret_key:
        raise RequestError(ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED)
    if context.image.metadata_version < DELEGATION_TOKENS_SINCE:
        raise RequestError(ErrorCode.UNSUPPORTED_VERSION)
    return secret_key


def _find(context: DecisionContext, given_hmac: bytes) -> DelegationTokenRecord:
    secret_key = _secret_key(context)
    for token in context.image.kept.tokens.values():
        if hmac.compare_digest(token_hmac(secret_key, token.token_id), given_hmac):
            return token
    raise RequestError(ErrorCode.DELEGATION_TOKEN_NOT_FOUND)


def _check_renewer(context: DecisionContext, token: DelegationTokenRecord) -> None:
    if str(_requester(context)) not in (token.owner, *token.renewers):
        raise RequestError(ErrorCode.DELEGATION_TOKEN_OWNER_MISMATCH)


def _expiring_in(
    period_ms: int, token: DelegationTokenRecord, now_ms: int
) -> DelegationTokenRecord:
    if token.expiration_timestamp < now_ms:
        raise RequestError(ErrorCode.DELEGATION_TOKEN_EXPIRED)
    changed = copy(token)
    changed.expiration_timestamp = min(token.max_timestamp, now_ms + period_ms)
    return changed


def _at_most(configured_ms: int, requested_ms: int) -> int:
    return min(configured_ms, requested_ms) if requested_ms > 0 else configured_ms
