"""The test hub's handle on a node: remote calls to it, and a stream to its broker."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Concatenate, Final

import trio

from .calls import Calls
from .errors import ControlError
from .link import LinkClosed, plain_nursery

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable

    from .link import Call

    type Method[**P, T] = Callable[Concatenate[Calls, P], Awaitable[T]]

CALL_TIMEOUT_S: Final = 60.0


@dataclass(slots=True, eq=False)
class Node:
    """The test hub's handle on one broker node: its state, and the way to call it."""

    id: int
    call: Call | None = None  # None while its process is gone
    is_frozen: bool = False  # its process is suspended, so its agent cannot respond
    is_killed: bool = False  # by the test, and not started since
    is_paused: bool = False
    release: str | None = None  # in place of the one that its settings name
    ports: list[int] = field(default_factory=list)
    # For keeping its data, even when its process is gone.
    log_dirs: list[str] = field(default_factory=list)
    metadata_dir: str = ""
    keys: dict[str, str] = field(default_factory=dict)

    async def ask[**P, T](
        self, method: Method[P, T], /, *unused: P.args, **arguments: P.kwargs
    ) -> T:
        """Call a method of `Calls` on this node, locally or remotely. Raises ControlError."""
        assert not unused, "the parameters of Calls are keyword-only"
        name = method.__name__
        if self.call is None or self.is_frozen:
            raise LinkClosed(f"The process of node {self.id} is not running.")
        with trio.move_on_after(CALL_TIMEOUT_S):
            result: T = await self.call(name, arguments)
            return result
        raise ControlError(f"Node {self.id} has not finished {name} in {CALL_TIMEOUT_S:g} s.")


async def ask_all[**P, T](
    nodes: Iterable[Node], method: Method[P, T], /, *unused: P.args, **arguments: P.kwargs
) -> dict[int, T]:
    """Make the same call on several nodes at once, and return the results by node id."""
    results: dict[int, T] = {}

    async def ask(node: Node) -> None:
        results[node.id] = await node.ask(method, *unused, **arguments)

    async with plain_nursery() as nursery:
        for node in nodes:
            nursery.start_soon(ask, node)
    return results


class Tunnel:
    """A stream that sends Kafka requests to a broker, one at a time, as test hub remote calls."""

    def __init__(self, node: Node, address: tuple[str, int]) -> None:
        self._node = node
        self._address = address
        self._sent = b""

    async def send_all(self, data: bytes) -> None:
        self._sent += data

    async def receive_some(self) -> bytes:
        frame, self._sent = self._sent, b""
        try:
            return await self._node.ask(Calls.exchange, frame=frame, address=self._address)
        except ControlError as error:
            raise trio.BrokenResourceError from error

    async def aclose(self) -> None:
        self._sent = b""
