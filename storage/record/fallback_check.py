"""Validates records where the scanner is not compiled.

As Python, `scanner.check` is too slow for every Produce. This loop accepts the usual batches, and
leaves the others to it. Its tables map the bytes of a size to the distance to the next field.
"""

from itertools import chain, islice, product
from typing import TYPE_CHECKING

from . import scanner
from .record import NULL
from .varint import VARINT_BYTES_MAX, VARLONG_BYTES_MAX, read_varint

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
# The first bytes of 64 consecutive varints, without and with further bytes.
_ONLY_BYTES, _FIRST_BYTES = tuple(range(0, 0x80, 2)), tuple(range(0x80, 0x100, 2))
_COUNTING_END = 1 << 20  # the first varint of four bytes


def check(
    data: bytes,
    count: int,
    base_timestamp: int,
    earliest: int,
    latest: int,
    needs_key: bool,
    first_index: int = 0,
) -> scanner.Checked:
    """Validate every field of every record, exactly as `scanner.check` does."""
    deltas = timestamp_delta_range(data, count, needs_key, first_index)
    if deltas is not None:
        oldest, newest = base_timestamp + deltas[0], base_timestamp + deltas[1]
        if earliest <= oldest and newest <= latest:
            return max(newest, -1), True, [], False
    return scanner.check(data, count, base_timestamp, earliest, latest, needs_key, first_index)


def skip_records(data: bytes, at: int, stop: int, count: int, length_max: int) -> tuple[int, int]:
    """Pass over records, exactly as `scanner.skip_records` does."""
    steps, firsts, seconds = _STEPS, _FIRST_STEPS, _SECOND_STEPS
    found, last = 0, stop - VARINT_BYTES_MAX
    while found < count and at <= last:
        size = steps[data[at]] or firsts[data[at]] + seconds[data[at + 1]]
        if size > length_max or (end := at + size) > stop:
            break
        at = end
        found += 1
    at, others = scanner.skip_records(data, at, stop, count - found, length_max)
    return at, found + others


def timestamp_delta_range(
    data: bytes, record_count: int, needs_key: bool, first_index: int = 0
) -> tuple[int, int] | None:
    """Check all of the records, and return their smallest and largest timestamp delta.

    Returns None unless the records are valid, their offset deltas count from `first_index`, and
    with `needs_key` each has a key. It also gives up at a record of 8 KiB or with 64 headers, and
    at a batch's record number 2**20.
    """
    if not 0 < record_count < _COUNTING_END - first_index:
        return None
    steps, nullable, firsts, seconds = _STEPS, _NULLABLE_STEPS, _FIRST_STEPS, _SECOND_STEPS
    keys = steps if needs_key else nullable
    run, skipped = divmod(first_index, 64)
    offset_deltas = chain.from_iterable(map(_varints, range(run, _COUNTING_END // 64)))
    zigzags = set()  # the timestamp deltas, not yet decoded
    previous = -1
    end = 0
    try:
        for third, second, first in islice(offset_deltas, skipped, skipped + record_count):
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
    except IndexError, ValueError:
        return None
    if end != len(data):
        return None
    deltas = [zigzag >> 1 ^ -(zigzag & 1) for zigzag in zigzags]
    return min(deltas), max(deltas)


def _varints(run: int) -> Iterator[tuple[int, int, int]]:
    """Return the bytes of the 64 varints from `64 * run` on, last byte first."""
    second = run if run < 0x80 else run & 0x7F | 0x80
    return product((run >> 7,), (second,), _FIRST_BYTES if run else _ONLY_BYTES)
