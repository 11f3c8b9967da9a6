"""What a template needs to know of the work that its workers do."""

from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    from collections.abc import Iterator
    from socket import socket


class Job(Protocol):
    """One worker's job, as the template keeps it."""

    @property
    def arguments(self) -> Any:
        """What `Work.serve` gets. It consists of plain values."""
        ...

    def refuse(self, error: OSError) -> None:
        """Tell the test that no worker could be started, and clean up."""
        ...

    def finish(self, status: int, last_words: str) -> None:
        """Clean up after the worker's exit. `last_words` is what it printed before it served."""
        ...

    def release(self) -> None:
        """Give up a fork's copy of the job, which is that of another worker."""
        ...


class Work(Protocol):
    stop_timeout_s: float  # how long a worker may take to exit after its channel has ended

    def warm_up(self) -> Iterator[None]:
        """Import what each worker needs, and return further steps for idle time."""
        ...

    def accept(self, channel: socket) -> Job | None:
        """Read the test's request in the template. Return None if it needs no worker."""
        ...

    def prepare(self, arguments: Any) -> None:
        """Import what one job needs beyond `warm_up`, so that later forks have it too."""
        ...

    def serve(self, channel: socket, arguments: Any) -> None:
        """Do a job, in its worker."""
        ...
