"""The types that the functions for sockets take and return."""

from typing import Protocol


class Readable(Protocol):
    """A file whose bytes can be sent."""

    def fileno(self) -> int: ...

    def read_at(self, position: int, size: int, /) -> bytes: ...


class Poller(Protocol):
    """The part of select.epoll that is used. The poller itself is readable when a member is."""

    def fileno(self) -> int: ...

    def register(self, fd: int, events: int, /) -> None: ...

    def unregister(self, fd: int, /) -> None: ...

    def poll(self, timeout_s: float, /) -> list[tuple[int, int]]: ...
