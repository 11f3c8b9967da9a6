"""The rules for delegation tokens that brokers and the controller share."""

from typing import TYPE_CHECKING

from .principal import ANONYMOUS, Principal

if TYPE_CHECKING:
    from kbroker.wire.messages.create_delegation_token import CreateDelegationTokenRequest


def may_manage_tokens(principal: Principal) -> bool:
    """Return whether the client has authenticated, and has done so without a token."""
    return principal != ANONYMOUS and not principal.is_token_authenticated


def token_owner(request: CreateDelegationTokenRequest, requester: Principal) -> Principal:
    """Return the owner that the request names, or else the requester."""
    name = request.owner_principal_name
    return Principal(name, request.owner_principal_type or "") if name else requester
