"""Serves the request inside an Envelope, which a broker has forwarded to the controller."""

from typing import TYPE_CHECKING

from kbroker.broker.requests.results import completed
from kbroker.broker.requests.services import CloseConnection, RequestContext
from kbroker.controller.decisions import DECISIONS
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.errors import ErrorCode, ProtocolError, RequestError
from kbroker.wire.frame import parse_request_header

from .encoding import SIZE_BYTES
from .route import error_response

if TYPE_CHECKING:
    from kbroker.broker.requests.api import Api
    from kbroker.common.network.connection_info import ConnectionInfo

    from .dispatch import Dispatcher


async def answer_enveloped(
    dispatcher: Dispatcher, frame: memoryview, connection: ConnectionInfo
) -> bytes:
    """Handle a forwarded request and return the response without its size prefix.

    Raises RequestError (NOT_CONTROLLER or INVALID_REQUEST) to reject the whole envelope.
    """
    try:
        header = parse_request_header(frame, dispatcher.limits)
        key, version = header.api_key, header.api_version
        route = dispatcher.plain_route(key, version)
        if not _is_for_clients(route.api):
            raise RequestError(ErrorCode.INVALID_REQUEST)
        ctx = RequestContext(
            dispatcher.services, connection, key, version, header.correlation_id, header.client_id
        )
        request = await completed(route.decode(frame, header.body_position, ctx))
    except (CloseConnection, ProtocolError) as error:
        raise RequestError(ErrorCode.INVALID_REQUEST, str(error)) from error
    try:
        response = await completed(route.handle(request, ctx))
        _check_answered_as_leader(key, response)
        encoded = await route.encode_later(ctx, completed(response))
    except Exception as error:
        if isinstance(error, RequestError) and error.code is ErrorCode.NOT_CONTROLLER:
            raise
        encoded = route.encode(ctx, error_response(route.api, request, ctx, error))
    if not isinstance(encoded, bytes):
        encoded = b"".join(encoded.chunks)  # no decision responds with records
    return encoded[SIZE_BYTES:]


def _check_answered_as_leader(api_key: int, response: object) -> None:
    """Raise RequestError (NOT_CONTROLLER) if the response says that another controller leads.

    Apache Kafka's broker reads only the envelope's error, and would otherwise keep forwarding to
    this controller.
    """
    from kbroker.wire.response_errors import error_codes  # only clusters need it

    is_of_quorum = api_key == ApiKey.DESCRIBE_QUORUM
    code = ErrorCode.NOT_LEADER_OR_FOLLOWER if is_of_quorum else ErrorCode.NOT_CONTROLLER
    if code in error_codes(response):
        raise RequestError(ErrorCode.NOT_CONTROLLER)


def _is_for_clients(api: Api) -> bool:
    """Return True if brokers may forward this API from clients to the controller."""
    return api.key in DECISIONS and "broker" in API_TABLE[api.key].listeners
