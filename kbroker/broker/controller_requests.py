"""Asks the controller for what a client's request lacks: a topic, or a block of producer ids.

Kafka does that in the background, and responds at once with a retriable error. kbroker waits, so
that the first request succeeds. But a request holds up its whole connection, and without a quorum
every retry would. So no request waits while any controller request is overdue.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.broker.errors import refusal
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable


PATIENCE_S: Final = 1.0
PATIENCE_ALONE_S: Final = 10.0  # a node that is its own quorum waits only for its CPU and its disk
OVERDUE_MAX: Final = 64  # then further controller requests are left to the clients' retries


@dataclass(slots=True, eq=False)
class _Pending:
    due_s: float
    ended: trio.Event = field(default_factory=trio.Event)
    result: Any = None
    error: RequestError | None = None


class ControllerRequests:
    """One broker's requests. Each has a name, and runs once for all who ask for it meanwhile."""

    def __init__(self, patience_s: float) -> None:
        self._patience_s = patience_s
        self._running: dict[str, _Pending] = {}  # oldest first
        self._start_soon: Callable[..., object] | None = None

    def start(self, start_soon: Callable[..., object]) -> None:
        """Run controller requests in tasks of `start_soon` from now on."""
        self._start_soon = start_soon

    def begin(self, name: str, work: Callable[[], Awaitable[object]]) -> None:
        """Begin `work`, unless it is under way or too many controller requests are overdue."""
        assert self._start_soon is not None, "the broker is not running"
        if name in self._running or (len(self._running) >= OVERDUE_MAX and self._is_overdue):
            return
        self._running[name] = pending = _Pending(trio.current_time() + self._patience_s)
        self._start_soon(self._run, name, pending, work)

    async def result[T](self, name: str, work: Callable[[], Awaitable[T]]) -> T:
        """Begin `work` as `begin` does, and return its result.

        Raises RequestError if it fails, or with REQUEST_TIMED_OUT if it goes on in the background.
        """
        self.begin(name, work)
        pending = self._running.get(name)
        if pending is None or self._is_overdue:
            await trio.lowlevel.checkpoint()
        else:
            with trio.move_on_at(pending.due_s):
                await pending.ended.wait()
        if pending is None or not pending.ended.is_set():
            raise RequestError(ErrorCode.REQUEST_TIMED_OUT)
        if pending.error is not None:
            raise RequestError(pending.error.code, pending.error.message)
        result: T = pending.result
        return result

    @property
    def _is_overdue(self) -> bool:
        return next(iter(self._running.values())).due_s <= trio.current_time()

    async def _run(
        self, name: str, pending: _Pending, work: Callable[[], Awaitable[object]]
    ) -> None:
        try:
            pending.result = await work()
        except Exception as error:
            pending.error = refusal(error, name)
        finally:
            del self._running[name]
        pending.ended.set()
