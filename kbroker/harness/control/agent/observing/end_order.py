"""Lets the checker see a connection's requests end in the order in which they arrived.

Requests that share a sync wait side by side, and their tasks wake in any order. Their client gets
the responses in order, and the rules rely on that too. The connections bound the number of such
requests (`owed_responses.py`).
"""

from collections import deque
from functools import partial
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable

    from .request_watch import Ended

    Run = tuple[str, str]  # a connection's id and an API


class EndOrder:
    """The observed requests of one broker that have not ended, or that wait for an earlier one."""

    def __init__(self) -> None:
        self._runs: dict[Run, deque[Ending]] = {}

    def add(self, run: Run) -> Ending:
        """Note a request's arrival. Its `Ending.last` must be called back in the end."""
        ending = Ending(partial(self._release, run))
        self._runs.setdefault(run, deque()).append(ending)
        return ending

    def _release(self, run: Run) -> None:
        endings = self._runs[run]
        while endings:
            first = endings[0]
            while first.calls:
                first.calls.pop(0)()
            if not first.is_over:
                return
            endings.popleft()
        del self._runs[run]


class Ending:
    """The callbacks of one request. Each is put off until the earlier requests have ended."""

    __slots__ = ("_release", "calls", "is_over")

    def __init__(self, release: Callable[[], None]) -> None:
        self._release = release
        self.calls: list[Callable[[], None]] = []
        self.is_over = False

    def step(self, ended: Ended, response: Any, failure: str | None) -> None:
        """Call `ended`, which must not raise, now or when its turn has come."""
        self.calls.append(partial(ended, response, failure))
        self._release()

    def last(self, ended: Ended, response: Any, failure: str | None) -> None:
        """Do as `step` does, and then let the next request have its turn."""
        self.is_over = True
        self.step(ended, response, failure)
