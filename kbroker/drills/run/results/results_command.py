"""Runs the user's --results commands, and records each printed line as a service's result."""

from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.drills.judge.compare.counting import without
from kbroker.drills.judge.compare.outputs import parse_lines
from kbroker.drills.processes import run_shell

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.drills.judge.compare.ledger import Ledger
    from kbroker.drills.judge.compare.outputs import Output

RESULTS_S: Final = 60.0  # for a command, after the services have stopped
# While one runs, a frozen instance may hold a lock that the command waits for.
POLL_RESULTS_S: Final = 10.0
LINES_PAUSE_S: Final = 0.05
PAUSE_FACTOR: Final = 3  # times as long as parsing the lines took


class Script(NamedTuple):
    """A shell command of the user, with its placeholders replaced."""

    command: str
    environment: Mapping[str, str]


class Lines:
    def __init__(self, ledger: Ledger, scripts: Mapping[str, Script]) -> None:
        """Prepare to run the user's --results commands. `scripts` has them by name."""
        self.before: list[Output] = []  # that were there before the services started
        self.failures: dict[str, str] = {}  # of the commands whose last run has failed
        self._ledger, self._scripts = ledger, scripts
        self._printed = dict.fromkeys(scripts, b"")  # what the ledger's lines were made from
        self._due_s = 0.0

    async def begin(self) -> None:
        """Record the lines that are printed before any input, such as a header, to ignore them.

        A command may still fail here, since its service has yet to create its tables.
        """
        for source, script in self._scripts.items():
            printed, failure, _ = await run_shell(*script, RESULTS_S)
            if failure is None:
                self._printed[source] = printed
                self.before += parse_lines(printed, source)

    async def read_if_due(self) -> None:
        if trio.current_time() >= self._due_s:
            await self.read(POLL_RESULTS_S)

    async def read(self, limit_s: float = RESULTS_S) -> None:
        began_s, parsing_s = trio.current_time(), 0.0
        for source, script in self._scripts.items():
            printed, failure, _ = await run_shell(*script, limit_s)
            ran_s = trio.current_time()
            if failure is not None:
                self.failures[source] = failure
                continue
            self.failures.pop(source, None)
            if printed != self._printed[source]:
                self._take(source, printed)
            parsing_s += trio.current_time() - ran_s
        now_s = trio.current_time()
        # Parsing holds up the broker, so its share of the time must not grow with the results.
        self._due_s = now_s + min(max(LINES_PAUSE_S, now_s - began_s - parsing_s), 1.0)
        self._due_s += PAUSE_FACTOR * parsing_s

    def _take(self, source: str, printed: bytes) -> None:
        before, self._printed[source] = self._printed[source], printed
        # Most commands only append. Parsing just the new lines keeps late rounds as cheap as early.
        # UTF-16 is parsed whole, since new lines lack its byte order mark.
        if before.endswith(b"\n") and not before.endswith(b"\0\n") and printed.startswith(before):
            for each in parse_lines(printed[len(before) :], source):
                self._ledger.add(each)
        else:
            self._ledger.replace_lines(without(parse_lines(printed, source), self.before), source)
