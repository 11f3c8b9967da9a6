"""The client's exceptions. Each message is a sentence that a user can act on."""

from kbroker.wire.errors import ErrorCode


class ClientError(Exception):
    """The operation failed for good; `str(error)` says why in one sentence."""


class Disconnected(ClientError):
    """The connection broke or could not be opened. Retriable, perhaps with another broker."""


class Refused(Disconnected):
    """The host refused the connection: nothing listens on the port."""


class AuthenticationFailed(ClientError):
    """The TLS handshake or the SASL login failed. Another try would fail too."""


class Unsupported(ClientError):
    """The broker lacks the API, all versions of it that this client speaks, or a set field."""


class BrokerError(ClientError):
    """A broker responded with an error code."""

    def __init__(self, what: str, code: ErrorCode, message: str | None = None) -> None:
        self.reason = message or code.message or code.name
        super().__init__(f"{what}: {self.reason.rstrip('.')} ({code.name}).")
        self.code = code


def check(code: int, what: str, message: str | None = None) -> None:
    """Raise BrokerError unless the error code is 0."""
    if code != ErrorCode.NONE:
        raise BrokerError(what, error_code(code), message)


def error_code(code: int) -> ErrorCode:
    """Convert a number to an ErrorCode; unknown ones are UNKNOWN_SERVER_ERROR, as in Kafka."""
    try:
        return ErrorCode(code)
    except ValueError:
        return ErrorCode.UNKNOWN_SERVER_ERROR


def is_retriable(error: ClientError) -> bool:
    return isinstance(error, Disconnected) or (
        isinstance(error, BrokerError) and error.code.retriable
    )


def is_loading(error: ClientError) -> bool:
    """Return True if the error means that a coordinator is still loading its state."""
    return isinstance(error, BrokerError) and error.code is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
