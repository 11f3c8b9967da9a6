"""Commands on Linux, macOS and the BSDs, and lines for a POSIX shell."""

from __future__ import annotations

import os
import shlex
import signal
import sys
from typing import TYPE_CHECKING, Final

from kbroker.system.processes import restoring_descriptor_limit

assert sys.platform != "win32"

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence
    from contextlib import AbstractAsyncContextManager

    import trio

    from .interface import Job

# These reach every process of the terminal's foreground group by themselves.
TERMINAL_SIGNALS: Final = (signal.SIGINT, signal.SIGQUIT)


def open_job(
    words: Sequence[str], environment: Mapping[str, str]
) -> AbstractAsyncContextManager[Job]:
    """Run a command during the block, and kill what is left of it afterwards. Raises OSError."""
    from subprocess import PIPE, STDOUT

    from kbroker.system.groups import open_group  # not at the top: it imports Trio

    return open_group(words, environment, PIPE, STDOUT)


def quote(word: str) -> str:
    return shlex.quote(word)


def quote_unprintable(word: str) -> str:
    """Quote a word with escapes for its unprintable characters."""
    text = word.replace("\\", "\\\\").replace("'", "\\'").replace("\n", "\\n")
    escaped = (
        each if each.isprintable() else "".join(f"\\{byte:03o}" for byte in os.fsencode(each))
        for each in text
    )
    return f"$'{''.join(escaped)}'"


def split(line: str) -> list[str]:
    """Split a line into words, which may be quoted. Raises ValueError for an open quote."""
    return shlex.split(line)


def join(words: Iterable[str]) -> str:
    """Return a line with which the user's shell runs these words."""
    return shlex.join(words)


def export_line(name: str, value: str) -> str:
    """Return a line with which the user's shell sets an environment variable."""
    return f"export {name}={quote(value)}"


def command_line(words: Sequence[str], environment: Mapping[str, str]) -> Sequence[str]:
    """Return what `subprocess` needs to run these words unchanged. Raises OSError."""
    return words


async def start(words: Sequence[str], environment: Mapping[str, str]) -> trio.Process:
    """Start a user's command with this process's streams. Raises OSError."""
    import trio

    line, restore_limit = command_line(words, environment), restoring_descriptor_limit()
    return await trio.lowlevel.open_process(line, env=environment, preexec_fn=restore_limit)


def exit_status(returncode: int) -> int:
    """Return the status with which this process passes on how a command has ended."""
    return returncode if returncode >= 0 else 128 - returncode


def kill(process: trio.Process) -> None:
    process.kill()


def pass_on(process: trio.Process, number: int) -> None:
    """Pass a signal on to a command, unless it has got the signal itself."""
    if number not in TERMINAL_SIGNALS or not _is_in_foreground():
        process.send_signal(number)


def _is_in_foreground() -> bool:
    try:
        terminal = os.open("/dev/tty", os.O_RDONLY | os.O_CLOEXEC)
    except OSError:
        return False
    try:
        return os.tcgetpgrp(terminal) == os.getpgrp()
    except OSError:
        return False
    finally:
        os.close(terminal)
