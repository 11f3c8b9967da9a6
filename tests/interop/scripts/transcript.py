"""Writes down the standard output and exit status of commands, without what varies between runs."""

import re
import shlex
import subprocess
from typing import TYPE_CHECKING

from kbroker.compat import apache, tool_process
from kbroker.compat.kit.waiting import TIMEOUT_S

from .running import Result, run_script

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

VARYING = (
    (r"127\.0\.0\.1:\d+ +\((\d)\) +", r"ADDRESS (\1) "),
    (r"127\.0\.0\.1([: ])\d{4,5} *", r"127.0.0.1\1PORT "),
    (r"(TopicId: |Cluster ID: |ClusterId: +)[\w-]{22}", r"\1ID"),
    (r"-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "-UUID"),
    (r"(?<= )[\w+/-]{22}(?= +(/|fixed))", "MEMBER"),
    (r"Time:\d{13}", "Time:NOW"),
    (r'("directoryId": ")[\w-]{22}', r"\1ID"),
    (r"(LeaderEpoch: +|HighWatermark: +)\d+", r"\1N"),
    (r"(?m)^(\d+ +\t)[\w-]{22}\t\d+ +\t(0 +\t)\d+ +\t\d+ +\t", r"\1ID\tN\t\2NOW\tNOW\t"),
    (r"(?m)^(\d+ +\t)[\w-]{22}\t\d+ +\t(0 +\t)(-?\d+ ms ago +\t){2}", r"\1ID\tN\t\2AGO\tAGO\t"),
    # Lines that we leave out on purpose: see docs/image.md#differences-from-kafkas-scripts.
    (r"(?m)^(Option|Warning:) --\S+ (is|has been) deprecated.*\n", ""),
    (r"(?m)^Bootstrap metadata: .*\n", ""),
)


def run_kafkas(name: str, *words: str, stdin: str = "") -> Result:
    tool = name.removeprefix("kafka-").removeprefix("broker-")
    if tool == "cluster":  # its parser ends the JVM after an error
        command = apache.tool_command(tool, *words, flags=apache.SHORT_RUN)
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )
        return Result(done.returncode, done.stdout)
    return Result(*tool_process.shared().result(tool, *words, stdin=stdin))


class Transcript:
    """Runs commands with `run`, in which $B is the option for the broker and $D a directory."""

    def __init__(self, run: Callable[..., Result], folder: Path) -> None:
        self._run = run
        self.folder = folder
        self.bootstrap = ""
        self.text = ""

    def __call__(
        self, line: str, stdin: str = "", *, compare: str = "exactly", **values: str
    ) -> Result:
        """Run a command. Its output is compared "exactly", as "sorted" lines, or "never"."""
        result = self._run(*self._words(line.format(**values) if values else line), stdin=stdin)
        output = result.stdout.replace(str(self.folder), "$D")
        for pattern, replacement in VARYING:
            output = re.sub(pattern, replacement, output)
        lines = output.split("\n") if compare != "never" else [""]
        if compare == "sorted":
            lines = [*sorted(each.lstrip(" ") for each in lines[:-1]), lines[-1]]
        # The bars keep the spaces at the ends of lines visible.
        shown = "".join(f"|{each}|\n" for each in lines[:-1]) + (lines[-1] and f"|{lines[-1]}\n")
        self.text += f"$ {line}{f' < {stdin[:80]!r}' if stdin else ''}\n{shown}"
        self.text += f"exit {result.status}\n\n"
        return result

    def each(self, prefix: str, lines: str, *, compare: str = "exactly") -> None:
        """Run one command for each line of options."""
        for line in lines.strip().splitlines():
            self(f"{prefix} {line.strip()}", compare=compare)

    def prepare(self, line: str, stdin: str = "") -> str:
        """Run one of our scripts outside the transcript, and return its output."""
        result = run_script(*self._words(line), stdin=stdin)
        assert result.status == 0, result
        return result.stdout

    def _words(self, line: str) -> list[str]:
        line = line.replace("$B", f"--bootstrap-server {self.bootstrap}")
        return shlex.split(line.replace("$D", str(self.folder)))
