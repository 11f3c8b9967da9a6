"""Decodes the streams that users give to commands, however their editor saved them."""

from __future__ import annotations

import argparse

from kbroker.common.inputs import UserError
from kbroker.common.text import text_decoder

_UNCHANGED = "iso-8859-1"  # each byte is a character
_MARK_BYTES_MAX = 3


def text_encoding(name: str) -> str:
    """Check the name of a text encoding, for `type=`."""
    try:
        "a".encode(name)
    except LookupError, ValueError:
        raise argparse.ArgumentTypeError(f"{name!r} is not a known text encoding") from None
    return name


class Transcoder:
    """Converts a stream to UTF-8, from the encoding of its byte order mark or else the given one.

    A stream with neither passes unchanged.
    """

    def __init__(self, encoding: str | None, path: str | None = None) -> None:
        self._name = "Standard input" if path is None else f"--file {path}"
        self._is_named = encoding is not None
        self._decoder = text_decoder(encoding or _UNCHANGED)
        self._size = 0

    def convert(self, chunk: bytes) -> bytes:
        """Convert the next chunk; an empty one is the end. Raises UserError for invalid text."""
        self._size += len(chunk)
        # The decoder waits for the bytes that a mark may have, but a short line is due at once.
        is_short_line = self._size < _MARK_BYTES_MAX and chunk.endswith(b"\n")
        try:
            text: str = self._decoder.decode(chunk, final=is_short_line or not chunk)
            if not text or (self._decoder.encoding.name == _UNCHANGED and not self._is_named):
                return text.encode(_UNCHANGED)
            # The mark of UTF-32 begins with that of UTF-16.
            if "\0" not in text or not self._decoder.encoding.name.startswith("utf-16"):
                return text.encode()
            problem = "has a null character. Save it as UTF-8"
        except UnicodeError:
            problem = f"is not valid {self._decoder.encoding.name}"
        raise UserError(f"{self._name} {problem}. --binary sends its bytes unchanged.")
