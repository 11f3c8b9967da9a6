"""SaslAuthenticate (key 36), v0-2, outside a login. `server/sasl_session.py` serves logins.

v1 session lifetime (KIP-368) - v2 flexible
"""

from typing import TYPE_CHECKING

from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.sasl_authenticate import (
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.services import NodeContext


def handle(request: SaslAuthenticateRequest, ctx: NodeContext) -> SaslAuthenticateResponse:
    return SaslAuthenticateResponse(
        error_code=ErrorCode.ILLEGAL_SASL_STATE,
        error_message="SaslAuthenticate request received after successful authentication",
    )
