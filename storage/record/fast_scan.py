"""Fast loops over the records of an uncompressed payload, for work that needs few of their fields.

`record.spans` is the plain decoder, and defines which records are valid. These loops get their
speed from tables that map the bytes of a size to the distance to the next field.
"""

from __future__ import annotations

from itertools import chain, islice, product, repeat, starmap
from typing import TYPE_CHECKING

from kbroker.storage.errors import InvalidRecord

from .record import NULL, RECORD_BYTES_MIN
from .varint import VARLONG_BYTES_MAX, read_varint

if TYPE_CHECKING:
    from collections.abc import Iterator

# A step past the end of any payload, so that the next read raises IndexError.
_PAST_END = 1 << 40
# The bytes that a field takes with its size, by the first byte of that size. An odd varint is
# negative. The entry is 0 if the size has further bytes.
_STEPS = [*(_PAST_END if byte & 1 else 1 + (byte >> 1) for byte in range(0x80)), *[0] * 0x80]
_NULLABLE_STEPS = [1 if byte == NULL else step for byte, step in enumerate(_STEPS)]
# The same for a size of two bytes, as the sum of an entry for each.
_FIRST_STEPS = [*[0] * 0x80, *(step + 1 for step in _STEPS[:0x80])]
_SECOND_STEPS = [*(byte << 6 for byte in range(0x80)), *[_PAST_END] * 0x80]
# The bytes of the varints 0, 1, 2, ..., last byte first, are the products of these tuples.
_COUNTING = (
    ((0,), (0,), tuple(range(0, 0x80, 2))),
    ((0,), tuple(range(1, 0x80)), tuple(range(0x80, 0x100, 2))),
    (tuple(range(1, 0x80)), tuple(range(0x80, 0x100)), tuple(range(0x80, 0x100, 2))),
)
_COUNTING_END = 1 << 20


def timestamp_delta_range(
    data: bytes, record_count: int, *, needs_key: bool
) -> tuple[int, int] | None:
    """Check all of the records, and return their smallest and largest timestamp delta.

    Returns None unless the records are valid, their offset deltas are 0, 1, 2, ..., and with
    `needs_key` each has a key. It also gives up at a record of 8 KiB or with 64 headers, and at
    2**20 records. The caller then uses the plain decoder, which can say what is wrong.
    """
    if not 0 < record_count < _COUNTING_END:
        return None
    steps, nullable, firsts, seconds = _STEPS, _NULLABLE_STEPS, _FIRST_STEPS, _SECOND_STEPS
    keys = steps if needs_key else nullable
    offset_deltas: Iterator[tuple[int, ...]] = chain.from_iterable(starmap(product, _COUNTING))
    zigzags = set()  # the timestamp deltas, not yet decoded
    previous = -1
    end = 0
    try:
        for third, second, first in islice(offset_deltas, record_count):
            start = end
            # `at` counts from the record's start, since Python does not allocate small integers.
            if size := steps[data[start]]:
                at = 2  # after the length and the attributes
            else:
                size = firsts[data[start]] + seconds[data[start + 1]]
                at = 3
            end = start + size
            record = data[start:end]

            if (zigzag := record[at]) == previous:
                at += 1
            elif zigzag < 0x80:
                zigzags.add(previous := zigzag)
                at += 1
            elif (high := record[at + 1]) < 0x80:
                zigzags.add(zigzag + (high - 1) * 0x80)
                at += 2
            else:
                delta, at = read_varint(record, at, VARLONG_BYTES_MAX)
                zigzags.add(delta << 1 ^ delta >> 63)

            if record[at] != first:
                return None
            if first < 0x80:
                at += 1
            elif record[at + 1] != second:
                return None
            elif second < 0x80:
                at += 2
            elif record[at + 2] == third:
                at += 3
            else:
                return None

            at += keys[record[at]] or firsts[record[at]] + seconds[record[at + 1]]
            at += nullable[record[at]] or firsts[record[at]] + seconds[record[at + 1]]
            if headers := record[at]:  # twice their number
                if headers & 0x81:
                    return None
                at += 1
                while headers:
                    at += steps[record[at]] or firsts[record[at]] + seconds[record[at + 1]]
                    at += nullable[record[at]] or firsts[record[at]] + seconds[record[at + 1]]
                    headers -= 2
                if at != size:
                    return None
            elif at + 1 != size:
                return None
    except (IndexError, ValueError):
        return None
    if end != len(data):
        return None
    deltas = [zigzag >> 1 ^ -(zigzag & 1) for zigzag in zigzags]
    return min(deltas), max(deltas)


def is_largest_delta(data: bytes | memoryview, start: int, record_count: int, delta: int) -> bool:
    """Return True if the records from `start` fill `data`, and `delta` is their largest.

    `delta` is a timestamp delta. False proves nothing, since it gives up at a delta beyond 63 ms or
    a record of 8 KiB. For a few records, it takes much less time than `rising_deltas`.
    """
    largest = -1
    try:
        while record_count:
            if size := _STEPS[data[start]]:
                if size < RECORD_BYTES_MIN:
                    return False
                zigzag = data[start + 2]
            else:
                size = _FIRST_STEPS[data[start]] + _SECOND_STEPS[data[start + 1]]
                if size <= RECORD_BYTES_MIN:  # the length's second byte is no part of the minimum
                    return False
                zigzag = data[start + 3]
            if zigzag > largest:
                largest = zigzag
            start += size
            record_count -= 1
    except IndexError:
        return False
    return largest == 2 * delta < 0x80 and start == len(data)


def rising_deltas(
    data: bytes | memoryview, record_count: int, floor: int
) -> Iterator[tuple[int, int, int]]:
    """Yield each record whose timestamp delta exceeds `floor` and all earlier deltas.

    A record is given by its start, its end and that delta. Only lengths and timestamps are read.
    Raises InvalidRecord on reaching one that is malformed, or if the records do not end where the
    payload does.
    """
    steps, firsts, seconds = _STEPS, _FIRST_STEPS, _SECOND_STEPS
    one, two, three, four = _last_bytes_within(floor)
    end = 0
    try:
        for _ in repeat(None, record_count):
            if size := steps[data[end]]:
                at = end + 2  # after the length and the attributes
            elif (high := data[end + 1]) < 0x80:
                size = firsts[data[end]] + seconds[high]
                at = end + 3
            else:
                length, at = read_varint(data, end)
                size = at - end + length if length >= 0 else _PAST_END
                at += 1
            end += size
            if data[at] < one or data[at + 1] < two or data[at + 2] < three or data[at + 3] < four:
                continue
            delta, _ = read_varint(data, at, VARLONG_BYTES_MAX)
            if delta > floor:
                floor = delta
                one, two, three, four = _last_bytes_within(floor)
                yield end - size, end, delta
    except IndexError:
        raise InvalidRecord("a record batch ends before its last record") from None
    except ValueError as error:
        raise InvalidRecord(f"invalid record structure: {error}") from error
    if record_count and end != len(data):
        raise InvalidRecord("the lengths of the records do not add up to that of their batch")


def _last_bytes_within(value: int) -> tuple[int, int, int, int]:
    """Return four limits: a varint of n bytes is at most `value` if its last is below the nth.

    A limit is 0 unless those before it admit every shorter varint. The bytes of any varint can
    therefore be compared in order, without knowing its length.
    """
    zigzag_end = max(2 * value + 2, 0)
    if zigzag_end < 0x80:
        return zigzag_end, 0, 0, 0
    return (
        0x80,
        min(zigzag_end >> 7, 0x80),
        min(zigzag_end >> 14, 0x80),
        min(zigzag_end >> 21, 0x80),
    )
