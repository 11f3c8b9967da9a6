"""A fast path for reading single-record batches, which make up a coordinator's log.

A replay may read a million of them, so header and record are parsed in one step. Only plain batches
qualify: format 2, one record, uncompressed, not control, no producer, no headers. Reading stops at
any other batch, which `batch` then parses or rejects.
"""

import struct
from typing import TYPE_CHECKING, NamedTuple

from .batch import CODEC_MASK, CONTROL_MASK, HEADER, LOG_OVERHEAD, MAGIC, NO_PRODUCER_ID
from .record import RECORD_BYTES_MIN

if TYPE_CHECKING:
    from .batch import KeyValue

# Base offset, length, magic, attributes, last offset delta, producer id, record count.
_unpack_header = struct.Struct(">qi4xb4xhi16xq6xi").unpack_from
_SPECIAL = CODEC_MASK | CONTROL_MASK
_BATCH_BYTES_MIN = HEADER + RECORD_BYTES_MIN
_NULL_SIZE = 1  # -1 as a zigzag varint
_SIZE_MAX = 0x3FFF  # of a varint of two bytes


class LoneRecords(NamedTuple):
    """The records that `lone_records` read, and where it stopped."""

    found: list[KeyValue]
    position: int  # the first unread byte
    next_offset: int  # after the last batch read, else unchanged


def lone_records(chunk: bytes, position: int, next_offset: int, count_max: int) -> LoneRecords:
    """Read up to `count_max` single-record batches from `chunk`, starting at `position`."""
    found: list[KeyValue] = []
    last_position = len(chunk) - _BATCH_BYTES_MIN
    try:
        while position <= last_position and len(found) < count_max:
            base_offset, length, magic, attributes, last_delta, producer_id, count = _unpack_header(
                chunk, position
            )
            end = position + LOG_OVERHEAD + length
            if (
                count != 1
                or magic != MAGIC
                or attributes & _SPECIAL
                or producer_id != NO_PRODUCER_ID
                or end > len(chunk)
            ):
                break
            # The record length takes at most two bytes, so inner lengths do too. All other fields
            # take one byte, and the deltas are zero.
            at = position + HEADER
            size = chunk[at]
            if size >= 0x80:
                at += 1
                size = size & 0x7F | chunk[at] << 7
                if size > _SIZE_MAX:
                    break
            if size & 1 or at + 1 + (size >> 1) != end or chunk[at + 2] or chunk[at + 3]:
                break
            at += 4
            size = chunk[at]
            if size >= 0x80:
                at += 1
                size = size & 0x7F | chunk[at] << 7
            key_at = at + 1
            at = key_at + (size >> 1)
            if size & 1 or at >= end:
                break
            key = chunk[key_at:at]
            size = chunk[at]
            if size >= 0x80:
                at += 1
                size = size & 0x7F | chunk[at] << 7
            at += 1
            if size == _NULL_SIZE:
                value = None
            elif size & 1:
                break
            else:
                value = chunk[at : at + (size >> 1)]
                at += size >> 1
            if at + 1 != end or chunk[at]:
                break
            found.append((base_offset, key, value))
            position = end
            next_offset = base_offset + last_delta + 1
    except IndexError:
        pass  # a size that leads out of the chunk
    return LoneRecords(found, position, next_offset)
