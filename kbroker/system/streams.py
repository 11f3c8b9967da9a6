"""Standard streams and pipes."""

import os
import sys
from typing import IO, Any

if sys.platform == "win32":
    import errno
    import io
    import msvcrt
    import stat
    import time

    import pywintypes
    import win32pipe

    _POLL_S = 0.01

    def output_encoding(default: str) -> str:
        """Choose UTF-8 over the code page of a file or a pipe, unless the user has chosen."""
        return default if os.environ.get("PYTHONIOENCODING", "").partition(":")[0] else "utf-8"

    def is_terminal(stream: IO[Any]) -> bool:
        if not stream.isatty():
            return False
        # That is true of NUL too, but only a console is opened as something other than a file.
        with open(stream.fileno(), "rb", buffering=0, closefd=False) as file:
            return not isinstance(file, io.FileIO)

    def is_unread(error: OSError) -> bool:
        # The C runtime reports ERROR_NO_DATA, of a pipe that is being closed, as EINVAL.
        return error.errno in (errno.EPIPE, errno.EINVAL)

    def open_input(path: str) -> int:
        return os.open(path, os.O_RDONLY | os.O_BINARY)

    def read(descriptor: int, size: int) -> bytes:
        # For a console, `open` gives UTF-8, and `os.read` the console's code page.
        with open(descriptor, "rb", buffering=0, closefd=False) as file:
            return file.read(size)

    def has_input(descriptor: int, wait_s: float = 0) -> bool:
        deadline_s = time.perf_counter() + wait_s
        while not _has_input_now(descriptor):
            if time.perf_counter() >= deadline_s:
                return False
            time.sleep(_POLL_S)
        return True

    def _has_input_now(descriptor: int) -> bool:
        if not stat.S_ISFIFO(os.fstat(descriptor).st_mode):
            return not os.isatty(descriptor) or bool(msvcrt.kbhit())
        try:
            return bool(win32pipe.PeekNamedPipe(msvcrt.get_osfhandle(descriptor), 0)[1])
        except pywintypes.error:  # the next read gives the end, or the error
            return True

    def wait_writable(descriptor: int) -> None:
        time.sleep(_POLL_S)

else:
    import select

    def output_encoding(default: str) -> str:
        """Return the encoding for standard output or error, for which Python chose `default`."""
        return default

    def is_terminal(stream: IO[Any]) -> bool:
        """Return True if a user can be asked for this input."""
        return stream.isatty()

    def is_unread(error: OSError) -> bool:
        """Return True if a write has failed because the reader closed the pipe."""
        return isinstance(error, BrokenPipeError)

    def open_input(path: str) -> int:
        """Open a file, pipe or device that the user has named. Raises OSError."""
        return os.open(path, os.O_RDONLY)

    def read(descriptor: int, size: int) -> bytes:
        """Read up to `size` bytes unchanged, waiting for the first. Raises OSError."""
        return os.read(descriptor, size)

    def has_input(descriptor: int, wait_s: float = 0) -> bool:
        """Return True if input, or its end, is there to read within this time."""
        return bool(select.select([descriptor], [], [], wait_s)[0])

    def wait_writable(descriptor: int) -> None:
        """Wait until a non-blocking pipe that was full may take more."""
        select.select([], [descriptor], [])
