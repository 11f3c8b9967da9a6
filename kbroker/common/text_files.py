"""Reads the text files that users write, however their editor saved them."""

from typing import Final

from .inputs import UserError
from .text import decode_text

FILE_BYTES_MAX: Final = 256 * 1024 * 1024


def read_bytes(path: str, option: str) -> bytes:
    """Read a file. Raises UserError if that fails, or if it is too large."""
    try:
        with open(path, "rb") as file:
            content = file.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        raise UserError(f"{option} {path}: {error.strerror}.") from error
    if len(content) > FILE_BYTES_MAX:
        raise UserError(f"{option} {path}: the file is larger than {FILE_BYTES_MAX} bytes.")
    return content


def read_text(path: str, option: str, errors: str = "strict") -> str:
    """Read a file as UTF-8, or as its byte order mark says. Raises UserError if that fails.

    `errors` is Python's handler for bytes that are not UTF-8.
    """
    try:
        return decode_text(read_bytes(path, option), errors)
    except UnicodeError as error:
        raise UserError(f"{option} {path}, {error}") from error
