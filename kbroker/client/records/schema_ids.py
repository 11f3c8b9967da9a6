"""Finds the schema id of Confluent's framing, in a key, a value or a header."""

import re
from collections import Counter
from itertools import pairwise
from typing import Final

# Both include the first byte, which tells them apart.
ID_BYTES: Final = 5
GUID_BYTES: Final = 17
HEADER_SUFFIX: Final = "_schema_id"
NEIGHBOURS_MIN: Final = 8  # binary keys or values, before they count as evidence
_CONTROL_BYTES: Final = re.compile(b"[\0-\x08\x0e-\x1a]")


def schema_header_name(part: str) -> str:
    """Name the header in which a serializer can put the schema id of the "key" or "value"."""
    return f"__{part}{HEADER_SUFFIX}"


def is_framed(content: bytes, header: bytes | None) -> bool:
    """Return True if a key or value has a schema id, in itself or in its header."""
    if header is not None:
        return True
    # Ids start at 1, so a small 64-bit integer, which is a common key, does not count.
    return len(content) >= ID_BYTES and content[0] == 0 and any(content[1:ID_BYTES])


def has_schema_id(content: bytes, header: bytes | None) -> bool:
    """Like `is_framed`, but a header counts only if it holds an id. An empty one asks for one."""
    return is_framed(content, None) if header is None else schema_id_in(header) is not None


def is_any_framed(contents: list[bytes | None]) -> bool:
    """Return True if any of these keys or values begins with a schema id."""
    # `min` runs no Python for each item, and text never begins with a zero byte.
    has_zero = min(filter(None, contents), default=b"").startswith(b"\0")
    return has_zero and any(is_framed(each, None) for each in contents if each)


def may_be_number(content: bytes) -> bool:
    """Return True if bytes that begin like a schema id may as well be big-endian numbers.

    That is a number of 64 bits, or one of 32 or 64 bits that is followed by another, such as a
    window's time. Two zeros show where the second begins, since numbers are rarely that large.
    """
    size = len(content)
    if size % 4 or size < 8:
        return False
    is_uuid = size == 16 and any(content[2:4]) and content[8] >> 6 == 2  # the variant of RFC 9562
    return size == 8 or is_uuid or b"\0\0" in (content[4:6], size >= 16 and content[8:10])


def chance_ids(neighbours: list[bytes]) -> set[int]:
    """Return the ids that some of a topic's keys or values begin with only by chance.

    Records with a schema share a few ids. So an id that occurs once is none, if most of the binary
    neighbours share no id either.
    """
    binary = list(filter(_CONTROL_BYTES.search, neighbours))
    counts = Counter(each for each in map(schema_id_in, binary) if isinstance(each, int) and each)
    shared_count = sum(count for count in counts.values() if count > 1)
    if len(binary) < NEIGHBOURS_MIN or 2 * shared_count >= len(binary):
        return set()
    return {each for each, count in counts.items() if count == 1}


def schema_id_in(content: bytes) -> int | str | None:
    """Return the schema id or the GUID that a key, a value or a header begins with."""
    if len(content) >= ID_BYTES and content[0] == 0:
        return int.from_bytes(content[1:ID_BYTES])
    if len(content) >= GUID_BYTES and content[0] == 1:
        # The checker may not import `uuid`, which reads the clock and random numbers.
        return "-".join(content[a:b].hex() for a, b in pairwise((1, 5, 7, 9, 11, GUID_BYTES)))
    return None
