"""What a test runner's plugin tells `kbroker.testing`, which it does not import without need."""

import os
import sys
import time
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator

# The runners of Go, Java and Node use many processes, and none knows when the first began.
ASSUMED_RUN_S: Final = 3600


class Run:
    def __init__(self) -> None:
        self._time = time.time  # freezegun replaces it in all modules, but in no object
        self.began_s = self._now_s() - ASSUMED_RUN_S
        self._test: tuple[int, str | None] = (0, None)
        self.test_began_s = 0.0  # including its fixtures

    def begin(self, began_s: float | None) -> None:
        """Begin a run now, or join one that another process has begun."""
        self.began_s = self._now_s() if began_s is None else began_s

    @contextmanager
    def running(self, test: str) -> Iterator[None]:
        """Make this the current test, which begins now. It may run within another one."""
        outer = self.test, self.test_began_s
        self.test, self.test_began_s = test, self._now_s()
        try:
            yield
        finally:
            self.test, self.test_began_s = outer

    def _now_s(self) -> float:
        """Return the time that the brokers' processes have, also if a fixture fakes the clock."""
        # time-machine changes the function itself.
        hatch = getattr(sys.modules.get("time_machine"), "escape_hatch", None)
        return hatch.time.time() if hatch and hatch.is_travelling() else self._time()

    @property
    def test(self) -> str | None:
        """The test whose outcome the plugin will tell. A fork of the test is not told."""
        pid, name = self._test
        return name if pid == os.getpid() else None

    @test.setter
    def test(self, name: str | None) -> None:
        self._test = os.getpid(), name


RUN: Final = Run()
