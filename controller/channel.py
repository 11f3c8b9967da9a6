"""How a broker talks to the active controller: one call, wherever that controller is."""

from typing import TYPE_CHECKING, NamedTuple, Protocol

if TYPE_CHECKING:
    from kbroker.common.security.principal import Principal
    from kbroker.wire.message import Message, Request


class Caller(NamedTuple):
    """The client on whose behalf a broker sends a request to the controller."""

    principal: Principal
    host: str
    client_id: str
    # The version of the client's request, which may have fields that no other version has. None if
    # the broker built the request while it served another one; then the newest version is used.
    version: int | None
    is_forwarded: bool = True  # False if the client itself is connected to the controller


class ControllerChannel(Protocol):
    """Sends requests to the active controller, and finds it first if it has to."""

    async def send[ResponseT: Message](self, request: Request[ResponseT]) -> ResponseT:
        """Send a request listed in `DECISIONS` and return the response.

        The response to a change arrives after this broker's own image has applied it. Raises
        RequestError (NOT_CONTROLLER) if the controller went away meanwhile: the change may or may
        not have been made.
        """
        ...


class TimedChannel(ControllerChannel, Protocol):
    """A controller channel for requests that are soon outdated, such as heartbeats."""

    async def send_within[ResponseT: Message](
        self, request: Request[ResponseT], timeout_s: float
    ) -> ResponseT | None:
        """Send a request as `send` does, but return None if the response takes over `timeout_s`.

        The time to open a connection does not count. Cancelling `send` instead would close the
        connection, and on a slow link each later request would run out of time while opening one.
        """
        ...


class ForwardingChannel(ControllerChannel, Protocol):
    """A controller channel that also forwards client requests."""

    async def forward[ResponseT: Message](
        self, request: Request[ResponseT], caller: Caller
    ) -> ResponseT:
        """Send a request with the identity of a client. Returns and raises as `send` does."""
        ...


class NodeChannel(ForwardingChannel, TimedChannel, Protocol):
    """A node's own channel to the active controller, which serves all its parts."""
