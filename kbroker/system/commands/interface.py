"""The types that the functions for commands return."""

from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from signal import Signals

    import trio


class Job(Protocol):
    """A command and its descendants. The leader's `stdout` has both output and errors."""

    leader: trio.Process

    def send(self, number: Signals) -> bool:
        """Send SIGTERM or SIGKILL to all. Return False if that has failed."""
        ...

    async def wait(self) -> None:
        """Wait until all have ended."""
        ...
