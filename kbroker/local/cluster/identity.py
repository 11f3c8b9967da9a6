"""What a forked process is to others: its command line in `ps`, and whether it outlives its parent.

Both are Linux's; elsewhere nothing is done.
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
    """Let `ps` and `pgrep -f` show these words, as far as there is room for them.

    The kernel shows the memory in which the process was given its arguments. If they no longer end
    with a zero, it goes on into the environment behind them, as setproctitle has always needed.
    """
    if sys.platform != "linux":
        return
    with open("/proc/self/stat", "rb") as file:
        # That name, which may have anything in it, ends with the last bracket.
        fields = file.read().rpartition(b")")[2].split()
    begin, arguments_end, environment, end = map(int, fields[_ARGUMENTS])
    if not 0 < begin < arguments_end == environment < end:
        return  # a kernel that does not tell
    for name, value in os.environ.items():
        os.putenv(name, value)  # a copy elsewhere, for C
    text = os.fsencode(" ".join(words))[: end - begin - 1]
    ctypes.memset(begin, 0, end - begin)
    ctypes.memset(arguments_end - 1, ord(" "), 1)
    ctypes.memmove(begin, text, len(text))


def end_with(parent: int) -> None:
    """Get SIGTERM when the process `parent`, which is to be this one's, ends in whatever way."""
    if sys.platform != "linux":
        return
    ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGTERM)
    if os.getppid() != parent:  # it has ended already
        os.kill(os.getpid(), signal.SIGTERM)
