"""How coordinators reach other brokers. `node/broker_channel.py` does it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol, TypeVar

if TYPE_CHECKING:
    from kbroker.wire.message import Message, Request

ResponseT = TypeVar("ResponseT", bound="Message")


class Peers(Protocol):
    """The other brokers of the cluster."""

    async def ask(self, broker_id: int, request: Request[ResponseT]) -> ResponseT:
        """RequestError NETWORK_EXCEPTION if there is no answer, or nobody knows the broker."""
        ...
