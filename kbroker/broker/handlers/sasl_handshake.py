"""SaslHandshake (key 17), v0-1, outside a login. `server/sasl_session.py` serves logins.

A request gets here on a listener without SASL, or in a session that cannot be renewed now.
v1 tokens follow in SaslAuthenticate requests (KIP-152)
"""

from typing import TYPE_CHECKING

from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse

if TYPE_CHECKING:
    from kbroker.broker.requests.services import NodeContext


def handle(request: SaslHandshakeRequest, ctx: NodeContext) -> SaslHandshakeResponse:
    return SaslHandshakeResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE)
