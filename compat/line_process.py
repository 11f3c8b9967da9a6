"""A long-lived helper program that responds to each input line with one output line."""

import subprocess
from typing import TYPE_CHECKING, Self, cast

if TYPE_CHECKING:
    from types import TracebackType
    from typing import IO


class LineProcess:
    """Use as a context manager: the program ends when its input does."""

    def __init__(self, command: list[str]) -> None:
        self._process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8"
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._process.communicate(timeout=20)

    def ask_line(self, question: str) -> str:
        """Send a line and return the response with its line end, or "" if the program has ended."""
        stdin, stdout = cast("IO[str]", self._process.stdin), cast("IO[str]", self._process.stdout)
        stdin.write(question + "\n")
        stdin.flush()
        return stdout.readline()
