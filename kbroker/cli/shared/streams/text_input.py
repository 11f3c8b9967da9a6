"""Decodes the streams that users give to commands, however their editor saved them."""

from __future__ import annotations

import argparse
import codecs

from kbroker.common.inputs import UserError
from kbroker.common.text import BYTE_ORDER_MARKS, split_byte_order_mark


def text_encoding(name: str) -> str:
    """Check the name of a text encoding, for `type=`."""
    try:
        "a".encode(name)
    except (LookupError, ValueError):
        raise argparse.ArgumentTypeError(f"{name!r} is not a known text encoding") from None
    return name


class Transcoder:
    """Converts a stream to UTF-8, from the encoding of its byte order mark or else the given one.

    A stream with neither passes unchanged.
    """

    def __init__(self, encoding: str | None) -> None:
        self._encoding = encoding
        self._start: bytes | None = b""  # held back while it may be part of a mark
        self._decoder: codecs.IncrementalDecoder | None = None

    def convert(self, chunk: bytes) -> bytes:
        """Convert the next chunk; an empty one is the end. Raises UserError for invalid text."""
        is_last = not chunk
        if self._start is not None:
            self._start += chunk
            if not is_last and any(mark.startswith(self._start) for mark in BYTE_ORDER_MARKS):
                return b""
            marked, chunk = split_byte_order_mark(self._start)
            self._start = None
            self._encoding = marked or self._encoding
            if self._encoding is not None:
                self._decoder = codecs.getincrementaldecoder(self._encoding)()
        if self._decoder is None:
            return chunk
        try:
            return self._decoder.decode(chunk, is_last).encode()
        except UnicodeError as error:
            raise UserError(
                f"The input is not valid {self._encoding}. --binary sends its bytes unchanged."
            ) from error
