"""Sets a forked process's command line in `ps`, and ties its lifetime to its parent.

Both work only on Linux and do nothing elsewhere.
"""

from __future__ import annotations

import ctypes
import os
import signal
import sys
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Sequence

_PR_SET_PDEATHSIG: Final = 1
# proc(5), `stat`: arg_start, arg_end, env_start, env_end, counted from behind the program's name.
_ARGUMENTS: Final = slice(45, 49)


def show_command(words: Sequence[str]) -> None:
    """Set the command line that `ps` and `pgrep -f` show, truncated to fit.

    The kernel shows the memory that held the process's arguments. If that does not end with a zero
    byte, it continues into the environment after it, which setproctitle also relies on.
    """
    if sys.platform != "linux":
        return
    with open("/proc/self/stat", "rb") as file:
        # The program name may contain anything, and ends at the last parenthesis.
        fields = file.read().rpartition(b")")[2].split()
    begin, arguments_end, environment, end = map(int, fields[_ARGUMENTS])
    if not 0 < begin < arguments_end == environment < end:
        return  # the kernel hides the addresses
    for name, value in os.environ.items():
        os.putenv(name, value)  # moves C's copy out of the memory overwritten below
    text = os.fsencode(" ".join(words))[: end - begin - 1]
    ctypes.memset(begin, 0, end - begin)
    ctypes.memset(arguments_end - 1, ord(" "), 1)
    ctypes.memmove(begin, text, len(text))


def end_with(parent: int) -> None:
    """Arrange to receive SIGTERM when the parent process `parent` exits for any reason."""
    if sys.platform != "linux":
        return
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGTERM)
    if os.getppid() != parent:  # it has ended already
        os.kill(os.getpid(), signal.SIGTERM)
