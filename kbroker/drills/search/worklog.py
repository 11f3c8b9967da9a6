"""Records the time that is spent on each scenario, and tells the user when some work takes long."""

from collections import defaultdict
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

import trio

from kbroker.harness.control.link import plain_nursery

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Hashable

TELL_EVERY_S: Final = 30.0
LOOK_EVERY_S: Final = 1.0


@dataclass(slots=True)
class _Work:
    owner: Hashable
    text: str
    began_s: float
    told_s: float


class Worklog:
    """Tracks what each Trio task is working on. A task does one thing at a time."""

    def __init__(self) -> None:
        self._spent_s: dict[Hashable, float] = defaultdict(float)
        self._open: dict[trio.lowlevel.Task, _Work] = {}

    def begin(self, owner: Hashable, text: str) -> None:
        """End the calling task's current work, and charge its time to `owner` from now on.

        `text` describes the work to the user, as "trying x" does in "Still trying x, after 30 s."
        """
        self.end()
        now_s = trio.current_time()
        self._open[trio.lowlevel.current_task()] = _Work(owner, text, now_s, now_s)

    def end(self) -> None:
        if (work := self._open.pop(trio.lowlevel.current_task(), None)) is not None:
            self._spent_s[work.owner] += trio.current_time() - work.began_s

    def seconds(self, owner: Hashable) -> float:
        """Return the total time spent on `owner`, such as a scenario, including ongoing work."""
        going_on = (each for each in self._open.values() if each.owner == owner)
        return self._spent_s[owner] + sum(trio.current_time() - each.began_s for each in going_on)

    def hand_over(self, seconds: float, source: Hashable, target: Hashable) -> None:
        """Move seconds that were charged to `source` over to `target`."""
        self._spent_s[source] -= seconds
        self._spent_s[target] += seconds

    @asynccontextmanager
    async def telling(
        self, tell: Callable[[str], None], progress: Callable[[], str] | None = None
    ) -> AsyncIterator[None]:
        """Call `tell` every 30 s during the `with` block, with `progress()` and each slow task."""
        async with plain_nursery() as nursery:
            nursery.start_soon(self._tell, tell)
            if progress is not None:
                nursery.start_soon(_tell_progress, tell, progress)
            yield
            nursery.cancel_scope.cancel()

    async def _tell(self, tell: Callable[[str], None]) -> None:
        while True:
            await trio.sleep(LOOK_EVERY_S)
            now_s = trio.current_time()
            for each in self._open.values():
                if now_s - each.told_s >= TELL_EVERY_S:
                    each.told_s = now_s
                    tell(f"Still {each.text}, after {now_s - each.began_s:.0f} s.")


async def _tell_progress(tell: Callable[[str], None], progress: Callable[[], str]) -> None:
    told = ""
    while True:
        await trio.sleep(TELL_EVERY_S)
        if (text := progress()) != told:  # if nothing has changed, "Still ..." says enough
            tell(told := text)
