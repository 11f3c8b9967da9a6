"""The process of Workers.java, and the events that it has printed."""

import os
import subprocess
from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING, Final

from kbroker.compat import apache
from kbroker.compat.kit.waiting import read_until
from tests.kit.jars import streams_libs

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

SOURCE: Final = Path(__file__).with_name("Workers.java")
INPUT: Final = "in"
COPYING_GROUPS: Final = ("classic", "consumer", "streams")  # each writes the topic of its name
SHARE_GROUP: Final = "share"
PARTITIONS: Final = 2


class Workers:
    """The producer and the groups, which run from construction on. Use it as a context manager."""

    def __init__(self, bootstrap: str, folder: Path) -> None:
        folder.mkdir()
        self._events, self._errors = folder / "events", folder / "errors"
        java = ["java", "-Xmx400M", *apache.SHORT_RUN, "-cp", f"{streams_libs()}{os.sep}*"]
        with self._events.open("w") as events, self._errors.open("w") as errors:
            self._process = subprocess.Popen(
                [*java, SOURCE, bootstrap, str(PARTITIONS), folder],
                stdin=subprocess.PIPE,
                stdout=events,
                stderr=errors,
            )

    def __enter__(self) -> Workers:
        return self

    def __exit__(self, *_: object) -> None:
        with self._process:
            self._process.kill()

    def numbers(self, event: str) -> list[int]:
        """Return the numbers that were printed with this event, in order and with repeats."""
        return [int(line.split()[1]) for line in self._lines() if line.startswith(f"{event} ")]

    def go_on(self) -> None:
        """Wait until the producer and each group have done more. Raises WaitTimeout if not."""
        before = self._progress()
        self._await_none(lambda: [who for who, n in self._progress().items() if n == before[who]])

    def finish(self) -> None:
        """Let the producer finish, and wait until the share group has got all that it committed."""
        assert self._process.stdin is not None
        self._process.stdin.close()
        self._await_none(lambda: {"finished"}.difference(self._lines()))
        committed = set(self.numbers("committed"))
        self._await_none(lambda: committed.difference(self.numbers("delivered")))

    def _await_none(self, missing: Callable[[], Collection[object]]) -> None:
        read_until(missing, lambda left: not left, interval_s=0.5)

    def _progress(self) -> dict[str, int]:
        counts = Counter(line.rstrip("0123456789 ") for line in self._lines())
        events = ("committed", "accepted", *(f"copied {group}" for group in COPYING_GROUPS))
        return {event: counts[event] for event in events}

    def _lines(self) -> list[str]:
        assert self._process.poll() is None, self._errors.read_text()
        return self._events.read_text().split("\n")[:-1]  # the last may be incomplete
