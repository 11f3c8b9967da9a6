"""Reads lines from a file or standard input as they arrive, for `kbroker produce`."""

import os
import stat
import sys
from io import BytesIO
from itertools import repeat
from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError
from kbroker.system import streams

from .text_input import Transcoder

if TYPE_CHECKING:
    import argparse

READ_BYTES = 256 * 1024
LINE_BYTES_MAX = 64 * 1024 * 1024


class Source:
    """Where lines come from."""

    def __init__(self, path: str | None) -> None:
        """Open `path`, or use standard input if it is None. Raises UserError if that fails."""
        self._name = "Standard input" if path is None else f"--file {path}"
        try:
            self._descriptor = sys.stdin.fileno() if path is None else streams.open_input(path)
        except OSError as error:
            raise self._failure(error) from error
        self.is_terminal = os.isatty(self._descriptor)
        self._read_bytes = 0
        self._left_bytes: int | None = None  # of a second reading

    @property
    def size_bytes(self) -> int | None:
        """The input's size, or None unless it is a regular file."""
        found = os.fstat(self._descriptor)
        return found.st_size if stat.S_ISREG(found.st_mode) else None

    def rewind(self) -> None:
        """Read the same part of a regular file again, without what was appended since."""
        os.lseek(self._descriptor, -self._read_bytes, os.SEEK_CUR)
        self._left_bytes = self._read_bytes

    def read_some(self) -> bytes:
        """Read the available input, waiting for at least one byte. Returns b"" at the end.

        A typed line is returned at once. A pipe yields only 64 KiB per read, so reading continues
        while more is ready. Raises UserError if reading fails.
        """
        data = self._read_available()
        self._read_bytes += len(data)
        if self._left_bytes is None:
            return data
        if self._left_bytes and not data:
            raise UserError(f"{self._name} has become shorter since it was checked.")
        data = data[: self._left_bytes]
        self._left_bytes -= len(data)
        return data

    def _read_available(self) -> bytes:
        try:
            data = streams.read(self._descriptor, READ_BYTES)
        except OSError as error:
            raise self._failure(error) from error
        if self.is_terminal:  # a second read there would wait again after Ctrl-D
            return data
        parts, size = [data], len(data)
        while parts[-1] and size < READ_BYTES and self.has_more():
            try:
                parts.append(streams.read(self._descriptor, READ_BYTES - size))
            except OSError:  # the next call reports it, once this data is sent
                break
            size += len(parts[-1])
        return b"".join(parts)

    def has_more(self, wait_s: float = 0) -> bool:
        """Return True if input, or its end, is there to read within this time."""
        return streams.has_input(self._descriptor, wait_s)

    def _failure(self, error: OSError) -> UserError:
        return UserError(f"{self._name}: {error.strerror}.")


class LineSplitter:
    """Splits chunks of input into lines, and keeps an incomplete line for the next chunk."""

    def __init__(self, arguments: argparse.Namespace, *, warns: bool = True) -> None:
        self._transcoder = (
            None if arguments.binary else Transcoder(arguments.encoding, arguments.file)
        )
        self._is_binary: bool = arguments.binary
        is_text_file = arguments.file is not None and not (arguments.binary or arguments.json)
        self._expects_text = warns and is_text_file
        self._pending = bytearray()
        self.count = 0  # of the lines that it has returned

    def lines(self, data: bytes) -> list[bytes]:
        """Return the lines that `data` completes. Raises UserError if a line is too long.

        Empty `data` marks the end of the input, where the last line needs no newline.
        """
        converted = data if self._transcoder is None else self._transcoder.convert(data)
        lines = self._split(converted) if converted else []
        return lines if data else lines + self._split(b"")

    def _split(self, data: bytes) -> list[bytes]:
        lines = BytesIO(data).readlines()  # five times as fast as `split`
        rest = lines.pop() if lines and not data.endswith(b"\n") else b""
        if len(self._pending) + len(lines[0][:-1] if lines else rest) > LINE_BYTES_MAX:
            raise UserError(f"Line {self.count + 1} is longer than {LINE_BYTES_MAX} bytes.")
        if not data and self._pending:
            lines = [b""]
        if not lines:
            self._pending += rest
            return []
        lines[0] = b"".join((self._pending, lines[0]))
        self._pending = bytearray(rest)
        if self._expects_text and not _is_text(b"".join(lines)):
            self._expects_text = False
            print(
                "The file is not UTF-8 text with LF or CRLF line ends, so its bytes are sent as "
                "they are. --encoding cp1252 converts Windows text; --binary omits this warning.",
                file=sys.stderr,
            )
        lines = list(map(bytes.removesuffix, lines, repeat(b"\n")))
        if not self._is_binary and (b"\r" in data or b"\r" in lines[0]):
            lines = list(map(bytes.removesuffix, lines, repeat(b"\r")))
        self.count += len(lines)
        return lines


def _is_text(lines: bytes) -> bool:
    try:
        lines.decode()
    except UnicodeDecodeError:
        return False
    has_lone_return = b"\r" in lines and lines.count(b"\r", 0, -1) != lines.count(b"\r\n")
    return not has_lone_return and b"\0" not in lines
