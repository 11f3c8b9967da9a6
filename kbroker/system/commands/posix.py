"""Commands on Linux, macOS and the BSDs, and lines for a POSIX shell."""

import errno
import os
import shlex
import signal
import sys
from contextlib import suppress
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
USER_SIGNALS: Final = (signal.SIGUSR1, signal.SIGUSR2)  # their meaning is up to the command
# Python ignores these from its start, and does not record what it had inherited.
_IGNORED_BY_PYTHON: Final = (signal.SIGPIPE, signal.SIGXFSZ)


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


class Starter:
    """Starts a user's command as `env` would, with all that this process has inherited.

    Create it before any signal is handled or blocked.
    """

    def __init__(self) -> None:
        self.environment = _inherited_environment()
        self._blocked = signal.pthread_sigmask(signal.SIG_BLOCK, ())
        self._ignored = [
            each
            for each in sorted(signal.valid_signals())
            if signal.getsignal(each) is signal.SIG_IGN and each not in _IGNORED_BY_PYTHON
        ]
        if signal.SIGCHLD in self._ignored:  # the system would discard the command's exit status
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)

    async def start(self, words: Sequence[str], environment: Mapping[str, str]) -> trio.Process:
        """Start the command. Raises OSError."""
        import shutil

        if not words[0]:  # `subprocess` would try to execute the directories of the PATH
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT))
        # The search of `subprocess` would pass over a script without a #! line.
        program = shutil.which(words[0], path=environment.get("PATH")) or words[0]
        try:
            return await self._open(program, words, environment)
        except OSError as error:
            if error.errno != errno.ENOEXEC:
                raise
        # As in execvp, an executable file without a #! line is a script for the shell.
        return await self._open("/bin/sh", ["/bin/sh", program, *words[1:]], environment)

    async def _open(
        self, program: str, words: Sequence[str], environment: Mapping[str, str]
    ) -> trio.Process:
        import trio

        restore_limit = restoring_descriptor_limit()

        def restore() -> None:
            if restore_limit is not None:
                restore_limit()
            for each in self._ignored:
                signal.signal(each, signal.SIG_IGN)
            signal.pthread_sigmask(signal.SIG_SETMASK, self._blocked)

        # Only inherited descriptors stay open, since Python opens its own with O_CLOEXEC.
        return await trio.lowlevel.open_process(
            words, executable=program, env=environment, close_fds=False, preexec_fn=restore
        )


def _inherited_environment() -> dict[str, str]:
    """Return the variables, without the LC_CTYPE that Python sets in the C locale (PEP 538)."""
    environment = dict(os.environ)
    # Without /proc, Python's value cannot be told from the user's.
    with suppress(OSError), open("/proc/self/environ", "rb") as file:
        entries = os.fsdecode(file.read()).split("\0")
        environment.pop("LC_CTYPE", None)
        parts = (each.partition("=") for each in entries)
        environment |= {name: text for name, _, text in parts if name == "LC_CTYPE"}
    return environment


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
