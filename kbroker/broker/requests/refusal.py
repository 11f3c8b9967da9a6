"""The response that refuses a whole request (Kafka's AbstractRequest.getErrorResponse).

Dispatch sends it for an error that a handler, or a hook of `Broker.intercept`, raises. The function
that makes it is in the API's row. It is the `refuse` of the handler's module if the response has an
error code for each part of the request, and else the `refuse` of this module.
"""

from typing import TYPE_CHECKING

from kbroker.wire.api_keys import API_TABLE

if TYPE_CHECKING:
    from kbroker.wire.errors import ErrorCode
    from kbroker.wire.message import Message


def refuse(request: Message, version: int, code: ErrorCode, message: str | None) -> Message:
    """Build an error response with `code`, and `message` if it has a field for one."""
    assert request.API_KEY is not None
    response = API_TABLE[request.API_KEY].response()
    response.error_code = code  # type: ignore[attr-defined]
    if message is not None and "error_message" in response.__slots__:
        response.error_message = message  # type: ignore[attr-defined]
    return response


def refuse_without_message(
    request: Message, version: int, code: ErrorCode, message: str | None
) -> Message:
    """Refuse a whole request with the error code alone."""
    return refuse(request, version, code, None)


def refuse_with_message(
    request: Message, version: int, code: ErrorCode, message: str | None
) -> Message:
    """Refuse a whole request with a message, which defaults to that of the error code."""
    return refuse(request, version, code, message or code.message)
