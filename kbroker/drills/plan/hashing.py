"""Hashes a text to a number that looks random, but is the same on every machine."""

import hashlib
from typing import Final

HASHES: Final = 1 << 256


def hash_of(text: str) -> int:
    """Return a number from 0 to HASHES - 1."""
    return int.from_bytes(hashlib.sha256(text.encode(errors="backslashreplace")).digest())
