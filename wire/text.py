"""Reads strings that are not valid UTF-8 as Kafka does, with U+FFFD for each malformed sequence.

Clients in C and Go send any bytes that they are given, as in the metadata of an offset commit.
"""

import re

from .errors import ProtocolError
from .schema import STRING_BYTES_MAX


def with_replacements(raw: bytes) -> str:
    """Decode as Java does. It takes an encoded surrogate for one fault, and Python for three."""
    return re.sub(rb"\xed[\xa0-\xbf][\x80-\xbf]?", b"\xff", raw).decode("utf-8", "replace")


def repair_field(name: str, raw: bytes) -> str:
    """Decode a field with replacements. Raises ProtocolError if it could not be encoded again.

    Such a name would otherwise fail every response that lists it.
    """
    text = with_replacements(raw)
    if len(text.encode()) > STRING_BYTES_MAX:
        raise ProtocolError(f"{name} is not UTF-8, and too long once its faults are replaced")
    return text
