"""What a test runner's plugin tells `kbroker.testing`, which it does not import without need."""

from __future__ import annotations

import os
import time
from typing import Final

# The runners of Go, Java and Node use many processes, and none knows when the first began.
ASSUMED_RUN_S: Final = 3600


class Run:
    def __init__(self) -> None:
        self.began_s = time.time() - ASSUMED_RUN_S
        self._test: tuple[int, str | None] = (0, None)
        self.test_began_s = 0.0  # including its fixtures

    def begin(self, began_s: float | None) -> None:
        """Begin a run now, or join one that another process has begun."""
        self.began_s = time.time() if began_s is None else began_s

    @property
    def test(self) -> str | None:
        """The test whose outcome the plugin will tell. A fork of the test is not told."""
        pid, name = self._test
        return name if pid == os.getpid() else None

    @test.setter
    def test(self, name: str | None) -> None:
        self._test = os.getpid(), name


RUN: Final = Run()
