"""Standard input, output and error, each of which may be closed, full, or a pipe without a reader.

- If one of them is closed, its number goes to the next file that is opened, for example a segment,
  and output would be written into that file. `take_over` therefore opens /dev/null for each that is
  closed, before anything else is opened. A command that kbroker starts finds them closed as before.
- A failed write to standard output is an OutputError, and later output is dropped. OutputError is
  no OSError, so that it is not mistaken for an error of a file that is being read.
- A failed write to standard error is ignored: there is nobody to tell, and it does not change how
  the command ends.
- A character that the encoding of standard output lacks is escaped as in JSON.
- Lines end with LF on every system.
"""

import codecs
import io
import os
import sys
from typing import TYPE_CHECKING, Any, TextIO, cast

from kbroker.system import streams

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer

_ESCAPE = "kbroker.escape"


class OutputError(Exception):
    """Standard output cannot be written."""

    def __init__(self, error: OSError) -> None:
        super().__init__(error.strerror or str(error))
        # The reader closed the pipe, as `head` does.
        self.is_unread = streams.is_unread(error)


def take_over() -> None:
    """Wrap the interpreter's own standard streams. Call this before any file is opened."""
    codecs.register_error(_ESCAPE, _escape)
    # In descriptor order, because each open takes the lowest free number.
    if sys.stdin is sys.__stdin__ is None:
        sys.stdin = _stand_in(os.O_WRONLY, "r")
    if sys.stdout is sys.__stdout__:
        sys.stdout = _over(sys.stdout or _stand_in(os.O_RDONLY, "w"), _Output, _ESCAPE)
    if sys.stderr is sys.__stderr__:
        sys.stderr = _over(sys.stderr or _stand_in(os.O_WRONLY, "w"), _Errors, "backslashreplace")


def _escape(error: UnicodeError) -> tuple[str | bytes, int]:
    """Escape one character. Python's own backslashreplace would make JSON output invalid."""
    import json

    assert isinstance(error, UnicodeEncodeError)
    character = error.object[error.start]
    if "\udc80" <= character <= "\udcff":  # an undecodable byte of a file name or an argument
        return character.encode("ascii", "surrogateescape"), error.start + 1
    return json.dumps(character)[1:-1], error.start + 1


def _stand_in(flags: int, mode: str) -> TextIO:
    """Open /dev/null for a closed descriptor.

    With `flags` for the opposite direction, I/O fails as it would on the closed one.
    """
    descriptor = os.open(os.devnull, flags)
    errors = "backslashreplace"
    return cast(
        "TextIO", open(descriptor, mode, encoding="utf-8", errors=errors, newline="", closefd=False)
    )


class _Over(io.RawIOBase):
    """A raw stream that wraps a text stream's raw layer and keeps it open."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream
        # When unbuffered, as with PYTHONUNBUFFERED, `buffer` is the raw file itself.
        buffer: Any = stream.buffer
        self._raw: io.RawIOBase = getattr(buffer, "raw", buffer)

    def writable(self) -> bool:
        return True

    def fileno(self) -> int:
        return self._raw.fileno()

    def isatty(self) -> bool:
        return self._raw.isatty()


class _Output(_Over):
    def __init__(self, stream: TextIO) -> None:
        super().__init__(stream)
        self._has_failed = False

    def write(self, data: ReadableBuffer, /) -> int:
        """Write all of `data`, because an unbuffered text layer ignores short writes."""
        rest = memoryview(data).cast("B")
        size = len(rest)
        while rest and not self._has_failed:
            try:
                written = self._raw.write(rest)
            except OSError as error:
                self._has_failed = True
                raise OutputError(error) from error
            if written is None:  # another process may have set the pipe non-blocking
                streams.wait_writable(self._raw.fileno())
            else:
                rest = rest[written:]
        return size


class _Errors(_Over):
    def write(self, data: ReadableBuffer, /) -> int:
        try:
            written = self._raw.write(data)
        except OSError:
            written = None
        return memoryview(data).nbytes if written is None else written


def _over(stream: TextIO, kind: type[_Over], errors: str) -> TextIO:
    """Return an equivalent text stream whose bytes pass through a `kind` layer."""
    assert isinstance(stream, io.TextIOWrapper)
    layer = kind(stream)
    # An unbuffered stream stays unbuffered.
    buffer: Any = io.BufferedWriter(layer) if hasattr(stream.buffer, "raw") else layer
    return io.TextIOWrapper(
        buffer,
        encoding=streams.output_encoding(stream.encoding),
        newline="\n",
        errors=errors,
        line_buffering=stream.line_buffering,
        write_through=stream.write_through,
    )
