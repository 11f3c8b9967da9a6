"""Envelope (key 58), v0: a request that a client sent to a broker, for the controller (KIP-590).

A controller that is not active says so in the response to the envelope, whatever it holds.
"""

import ipaddress
from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.common.security.serialization import decode_principal
from kbroker.wire.errors import ErrorCode, ProtocolError, RequestError
from kbroker.wire.messages.envelope import EnvelopeRequest, EnvelopeResponse

if TYPE_CHECKING:
    from kbroker.broker.requests.services import ControllerContext


async def handle(request: EnvelopeRequest, ctx: ControllerContext) -> EnvelopeResponse:
    try:
        host = str(ipaddress.ip_address(request.client_host_address))
    except ValueError:
        return EnvelopeResponse(error_code=ErrorCode.INVALID_REQUEST)
    try:
        principal = decode_principal(request.request_principal or b"")
    except ProtocolError:
        return EnvelopeResponse(error_code=ErrorCode.PRINCIPAL_DESERIALIZATION_FAILURE)
    client = replace(
        ctx.connection, principal=principal, peer_host=host, on_close=None, is_enveloped=True
    )
    try:
        answer = await ctx.services.answer_enveloped(memoryview(request.request_data), client)
    except RequestError as error:
        return EnvelopeResponse(error_code=error.code)
    return EnvelopeResponse(response_data=answer)
