"""The tagged section of flexible versions (KIP-482): a count, then tag, size and value each."""

from . import varint
from .errors import ProtocolError


def tag_at(buffer: varint.Buffer, position: int, last: int, end: int) -> tuple[int, int, int]:
    """Return (tag, value start, value end) for the next tag, which must exceed `last`."""
    tag, position = varint.decode_unsigned(buffer, position)
    size, position = varint.decode_unsigned(buffer, position)
    if tag <= last:
        raise ProtocolError(f"tag {tag} follows tag {last}")
    if position + size > end:
        raise ProtocolError(f"tag {tag} has {size} bytes, {end - position} are left")
    return tag, position, position + size


def skip_tags(buffer: varint.Buffer, position: int, count: int, end: int) -> int:
    """Return the position after `count` unknown tags. Each takes at least two bytes."""
    tag = -1
    for _ in range(count):
        tag, _, position = tag_at(buffer, position, tag, end)
    return position
