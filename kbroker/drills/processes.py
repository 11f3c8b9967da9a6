"""Runs the commands of users, and says how they have ended."""

import os
import signal
from contextlib import AsyncExitStack, asynccontextmanager
from tempfile import TemporaryFile
from typing import IO, TYPE_CHECKING, NamedTuple

import trio

from kbroker.common.inputs import UserError
from kbroker.common.text_files import FILE_BYTES_MAX
from kbroker.system.files import read_at, write_at
from kbroker.system.groups import open_group
from kbroker.system.groups.interface import SHELL

from .printed import error_in

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Mapping
    from contextlib import AbstractAsyncContextManager


@asynccontextmanager
async def started[T](program: str, opening: AbstractAsyncContextManager[T]) -> AsyncIterator[T]:
    """Start a command by entering `opening`. Raises UserError if the command cannot be run."""
    async with AsyncExitStack() as stack:
        try:
            running = await stack.enter_async_context(opening)
        except OSError as error:
            raise UserError(f"Cannot run {program}: {error.strerror}.") from error
        yield running


class Ran(NamedTuple):
    """The output of a shell command, and why it failed, if it did."""

    printed: bytes
    failure: str | None  # a clause, such as "exited with status 1: no such table"
    status: int | None = None  # None if it has not ended, or has printed too much


@asynccontextmanager
async def shell_command(
    command: str, environment: Mapping[str, str], limit_s: float, given: bytes = b""
) -> AsyncIterator[Ran]:
    """Run a shell command to its end, with `given` as its standard input, and yield the result.

    Background processes that the command has started live until the block ends.
    """
    with TemporaryFile() as stdin, TemporaryFile() as stdout, TemporaryFile() as stderr:
        write_at(stdin.fileno(), given, 0)
        opening = open_group([SHELL, "-c", command], environment, stdout, stderr, stdin=stdin)
        async with started(SHELL, opening) as group:
            with trio.move_on_after(limit_s):
                await group.leader.wait()
            status = group.leader.returncode
            printed = read_at(stdout.fileno(), _size(stdout, FILE_BYTES_MAX + 1), 0)
            if status is None:
                ran = Ran(b"", f"did not finish within {limit_s:g} s")
            elif len(printed) > FILE_BYTES_MAX:
                ran = Ran(b"", f"printed more than {FILE_BYTES_MAX} bytes")
            elif status:
                errors = read_at(stderr.fileno(), _size(stderr, FILE_BYTES_MAX), 0)
                ran = Ran(printed, ending_text(status, errors or printed), status)
            else:
                ran = Ran(printed, None, status)
            if group.is_alive():
                yield ran
                return
    # Without the group and its guard, because the block may outlast the group's claim to its id.
    yield ran


async def run_shell(
    command: str, environment: Mapping[str, str], limit_s: float, given: bytes = b""
) -> Ran:
    async with shell_command(command, environment, limit_s, given) as ran:
        return ran


def ending_text(status: int, printed: bytes = b"") -> str:
    """Describe a process's exit status or signal, with the error that it printed."""
    if status >= 0:
        how = f"exited with status {status}"
    else:
        how = f"was ended by {next((s.name for s in signal.Signals if s == -status), 'a signal')}"
    return f"{how}: {error}" if (error := error_in(printed)) else how


def _size(file: IO[bytes], size_max: int) -> int:
    return min(os.fstat(file.fileno()).st_size, size_max)
