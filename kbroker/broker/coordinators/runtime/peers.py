"""The coordinators' interface to other brokers. See `node/channels/broker_channel.py`."""

from contextlib import contextmanager
from typing import TYPE_CHECKING, Protocol

import trio

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from contextlib import AbstractContextManager

    from kbroker.wire.message import Message, Request


class Peers(Protocol):
    """The other brokers of the cluster."""

    async def ask[ResponseT: Message](
        self, broker_id: int, request: Request[ResponseT]
    ) -> ResponseT:
        """Send a request to a broker and return its response.

        Raises RequestError (NETWORK_EXCEPTION) if the broker is unknown, does not respond, or is
        fenced meanwhile.
        """
        ...

    def watching(self, on_change: Callable[[], object]) -> AbstractContextManager[None]:
        """Call `on_change` during the block whenever brokers or partition leaders may change."""
        ...


@contextmanager
def until_replaced(peers: Peers, is_replaced: Callable[[], bool]) -> Iterator[trio.CancelScope]:
    """Cancel the block when `is_replaced()` is true, at once or after a change of the metadata.

    A frozen broker keeps its connections open. Work for it must not wait for the request timeout
    once another broker has taken over.
    """

    def check() -> None:
        if is_replaced():
            scope.cancel()

    with trio.CancelScope() as scope, peers.watching(check):
        check()  # the caller may have chosen the broker in an earlier pass of the event loop
        yield scope
