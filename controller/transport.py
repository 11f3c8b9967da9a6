"""The interface through which a quorum node reaches the others."""

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.wire.messages.api_versions import ApiVersionsResponse

    from .raft.effects import Answer, Ask
    from .raft.voters import Endpoint


class Transport(Protocol):
    """Sends messages to other nodes. Neither method blocks."""

    def ask(self, ask: Ask) -> None:
        """Send a request. `Driver.receive` gets Answered or Unanswered for it."""
        ...

    def answer(self, answer: Answer) -> None:
        """Send the response to an Asked event. It is dropped if the connection has closed."""
        ...


class Lookout(Transport, Protocol):
    """A Transport that can also see whether another node still listens, and what it serves."""

    async def api_versions(self, address: Endpoint) -> ApiVersionsResponse | None:
        """Ask an address for ApiVersions. Return None if it does not respond in time."""
        ...

    def look(
        self,
        addresses: Sequence[Endpoint],
        *,
        accepted: Callable[[], None],
        refused: Callable[[], None],
        tried: Callable[[], None],
        patience_s: float,
    ) -> None:
        """Probe the addresses in the background.

        Calls `accepted` for each connection that one accepts, and `refused` if nothing listens at
        any of them, now or shortly afterwards. Otherwise calls `tried` once they have had a fair
        chance to accept, which takes at most `patience_s` unless this process is busy.
        """
        ...
