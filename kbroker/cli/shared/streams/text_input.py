"""Decodes the streams that users give to commands, however their editor saved them."""

import argparse
import codecs
from contextlib import suppress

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
    """Converts a stream to UTF-8, from the given encoding or else that of its byte order mark.

    A stream with neither passes unchanged.
    """

    def __init__(self, encoding: str | None, path: str | None = None) -> None:
        self._name = "Standard input" if path is None else f"--file {path}"
        self._encoding = encoding
        self._named = codecs.getincrementaldecoder(encoding)() if encoding else None
        self._decoder = text_decoder(_UNCHANGED)
        self._size = 0
        self._has_begun = False
        self._is_unchanged = False

    def convert(self, chunk: bytes) -> bytes:
        """Convert the next chunk; an empty one is the end. Raises UserError for invalid text."""
        if self._is_unchanged:
            return chunk
        try:
            return self._by_option(self._named, chunk) if self._named else self._by_mark(chunk)
        except UnicodeError:
            name = self._encoding or self._decoder.encoding.name
            raise self._refusal(f"is not valid {name}") from None

    def _by_option(self, decoder: codecs.IncrementalDecoder, chunk: bytes) -> bytes:
        text = decoder.decode(chunk, final=not chunk)
        if text and not self._has_begun:
            self._has_begun, text = True, text.removeprefix("\ufeff")
        return text.encode()

    def _by_mark(self, chunk: bytes) -> bytes:
        if not self._size and _is_utf_32(chunk):
            raise self._refusal("is UTF-32. Add --encoding utf-32, utf-32-le or utf-32-be")
        self._size += len(chunk)
        # The decoder waits for the bytes that a mark may have, but a short line is due at once.
        is_short_line = self._size < _MARK_BYTES_MAX and chunk.endswith(b"\n")
        text: str = self._decoder.decode(chunk, final=is_short_line or not chunk)
        if not text:
            return b""
        if self._decoder.encoding.name == _UNCHANGED:
            self._is_unchanged = True
            return text.encode(_UNCHANGED)
        if "\0" in text and self._decoder.encoding.name.startswith("utf-16"):
            raise self._refusal("has a null character. Save it as UTF-8")
        return text.encode()

    def _refusal(self, problem: str) -> UserError:
        return UserError(f"{self._name} {problem}. --binary sends its bytes unchanged.")


def _is_utf_32(start: bytes) -> bool:
    """Return True for text whose line ends would be cut in two."""
    for encoding in ("utf-32-le", "utf-32-be"):
        with suppress(UnicodeError):
            text = codecs.getincrementaldecoder(encoding)().decode(start)
            if "\n" in text or text.startswith("\ufeff"):
                return True
    return False
