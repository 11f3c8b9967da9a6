"""The coordinators' interface to other brokers, implemented in `node/broker_channel.py`."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol, TypeVar

if TYPE_CHECKING:
    from kbroker.wire.message import Message, Request

ResponseT = TypeVar("ResponseT", bound="Message")


class Peers(Protocol):
    """The other brokers of the cluster."""

    async def ask(self, broker_id: int, request: Request[ResponseT]) -> ResponseT:
        """Send a request to a broker and return its response.

        Raises RequestError (NETWORK_EXCEPTION) if the broker is unknown or does not respond.
        """
        ...
