"""The loops over all records of an uncompressed payload: to check, read, search, compact and write.

The build compiles this module with mypyc, so it imports nothing of kbroker. Call it through
`scanning`, which chooses the compiled copy if there is one. `record.spans` is the plain decoder,
and defines which records are valid.

Compiled code still checks every index, but an `i64` wraps around. So only positions, counts and
32-bit fields have that type, and timestamps and offsets are Python's integers.

Reading raises IndexError if the payload ends early, and ValueError if a field is malformed.
"""

from typing import TYPE_CHECKING, Final, Protocol

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mypy_extensions import i64

REJECTED_MAX: Final = 10_000
_NO_TIMESTAMP: Final = -1
_TIMESTAMP_MAX: Final = (1 << 63) - 1
# Other tools have the field `timestamp_type` too, with numbers or other names.
TIMESTAMP_TYPE_NAMES: Final = ("CreateTime", "LogAppendTime", "NoTimestampType")
_ABSENT: Final = object()
_MURMUR: Final = 0x5BD1E995
_ENCODED_MAX: Final = 1 << 14
_ENCODED: Final = [b""] * _ENCODED_MAX  # varints once used, since lengths and deltas repeat

# The arguments of `check` from `base_timestamp` to `needs_key`.
Rules = tuple[int, int, int, bool]
# A record's index, and its timestamp if that is at fault, or None if its key is missing.
Rejected = tuple[int, int | None]
# The largest timestamp, whether the offset deltas are 0, 1, 2, ..., the first REJECTED_MAX rejected
# records, and whether any record is rejected for its timestamp.
Checked = tuple[int, bool, list[Rejected], bool]
# The positions of a record's offset delta and of its end, and its timestamp delta.
Retained = tuple[int, int, int]
# A record's offset delta, timestamp delta and key, and the positions of the key's size and its end.
Keyed = tuple[int, int, bytes | None, int, int]
Header = tuple[str, bytes | None]
Headers = tuple[Header, ...]
# The offsets, timestamps, keys, values and headers of a batch's records.
Columns = tuple[list[int], list[int], list[bytes | None], list[bytes | None], list[Headers]]
# A record to write: its key, value, headers, timestamp and partition, and a field for the caller.
New = tuple[bytes | None, bytes | None, "Sequence[Header]", int | None, int | None, object]
# The highest partition and the oldest and newest timestamp, each -1 if no record has one. Then the
# largest size of a key, value and headers together, the index of that record, and the index of the
# first one without a key, or -1.
Extremes = tuple[int, int, int, int, int, int]


class OpenBatch(Protocol):
    """The state of a `BatchBuilder`."""

    payload: bytearray
    record_count: int
    base_timestamp: int
    max_timestamp: int


def check(
    data: bytes,
    count: i64,
    base_timestamp: int,
    earliest: int,
    latest: int,
    needs_key: bool,
    first_index: i64 = 0,
) -> Checked:
    """Validate every field of every record.

    A record is rejected if it lacks a key that it needs, or else if it has a timestamp that is not
    from `earliest` to `latest`. `first_index` is the number of the batch's records before `data`.
    """
    rejected: list[Rejected] = []
    largest = previous = _NO_TIMESTAMP
    is_sequential = is_in_range = True
    has_invalid_timestamp = False
    end: i64 = 0
    for index in range(first_index, first_index + count):
        at, end, delta = _begin_record(data, end)
        offset_delta, at = _varint(data, at)
        if offset_delta != index:
            is_sequential = False
        key_size, at = _varint(data, at)
        value_size, at = _varint(data, at + key_size if key_size > 0 else at)
        if value_size > 0:
            at += value_size
        if (_skip_headers(data, at) if data[at] else at + 1) != end:
            raise ValueError("the fields of a record do not add up to its length")

        timestamp = base_timestamp + delta
        if timestamp != previous:  # a limit near 2**63 is slow to compare
            previous = timestamp
            is_in_range = earliest <= timestamp <= latest or timestamp == _NO_TIMESTAMP
            if timestamp > largest:
                largest = timestamp
        lacks_key = needs_key and key_size < 0
        if lacks_key or not is_in_range:
            has_invalid_timestamp = has_invalid_timestamp or not lacks_key
            if len(rejected) < REJECTED_MAX:
                rejected.append((index, None if lacks_key else timestamp))
    if end != len(data):
        raise ValueError("there are bytes after the last record")
    return largest, is_sequential, rejected, has_invalid_timestamp


def skip_records(data: bytes, at: i64, stop: i64, count: i64, length_max: i64) -> tuple[int, int]:
    """Pass over up to `count` records that end by `stop`. Return their end and their number.

    Only lengths are read. It also stops before one that is negative or above `length_max`.
    """
    found: i64 = 0
    while found < count and at + 5 <= stop:  # a length takes five bytes at most
        length, start = _varint(data, at)
        if length < 0 or length > length_max or start + length > stop:
            break
        at = start + length
        found += 1
    return at, found


def skip_header_fields(data: bytes, at: i64, stop: i64, left: i64) -> tuple[int, int]:
    """Pass over those of a record's last `left` header keys and values that begin before `stop`.

    Returns the next position, which may lie beyond `data`, and the number still left.
    """
    while left and at < stop:
        size, at = _varint(data, at)
        if size >= 0:
            at += size
        elif not left & 1:
            raise ValueError("a record header has no key")
        left -= 1
    return at, left


def split(data: bytes, count: i64, base_offset: int, base_timestamp: int) -> Columns:
    """Validate and decode every record. Header keys that are not UTF-8 carry surrogate escapes."""
    columns: Columns = ([], [], [], [], [])
    offsets, timestamps, keys, values, headers = columns
    no_headers: Headers = ()
    end: i64 = 0
    if count < 0:
        raise ValueError("the number of records is negative")
    for _index in range(count):
        at, end, delta = _begin_record(data, end)
        offset_delta, at = _varint(data, at)
        key, at = _field(data, at)
        value, at = _field(data, at)
        if (_skip_headers(data, at) if data[at] else at + 1) != end:
            raise ValueError("the fields of a record do not add up to its length")
        offsets.append(base_offset + int(offset_delta))
        timestamps.append(base_timestamp + delta)
        keys.append(key)
        values.append(value)
        headers.append(_read_headers(data, at) if data[at] else no_headers)
    if count and end != len(data):
        raise ValueError("there are bytes after the last record")
    return columns


def find_newer(data: bytes, end: i64, count: i64, floor: int) -> tuple[int, int, int] | None:
    """Find the first of the `count` records after position `end` with a delta above `floor`.

    Returns its start, its end and the number of records after it. Only lengths and timestamp deltas
    are read.
    """
    for index in range(count):
        start = end
        _, end, delta = _begin_record(data, start)
        if delta > floor:
            return start, end, count - index - 1
    if count and end != len(data):
        raise ValueError("there are bytes after the last record")
    return None


def keyed(data: bytes, count: i64) -> list[Keyed]:
    """Return every record's key, and where the record is."""
    found: list[Keyed] = []
    end: i64 = 0
    for _index in range(count):
        at, end, delta = _begin_record(data, end)
        offset_delta, key_at, key_end = _find_key(data, at, end)
        key = data[key_at:key_end] if key_end >= key_at else None
        found.append((offset_delta, delta, key, _varint(data, at)[1], end))
    return found


def map_keys(
    data: bytes, count: i64, base_offset: int, start_offset: int, latest: dict[bytes, int]
) -> int:
    """Store the offset of each key from `start_offset` on, and return the bytes of the new keys."""
    new_bytes: i64 = 0
    end: i64 = 0
    for _index in range(count):
        at, end, _ = _begin_record(data, end)
        offset_delta, key_at, key_end = _find_key(data, at, end)
        offset = base_offset + offset_delta
        if key_end >= key_at and offset >= start_offset:
            known = len(latest)
            latest[data[key_at:key_end]] = offset
            if len(latest) > known:
                new_bytes += key_end - key_at
    return new_bytes


def retains_all(
    data: bytes, count: i64, base_offset: int, survivors: set[int], latest: dict[bytes, int]
) -> bool:
    """Return whether each record has a value and is the last of its key, as `retain` judges it.

    That is the common case of a cleaned log, and needs no object for each record.
    """
    end: i64 = 0
    for _index in range(count):
        at, end, _ = _begin_record(data, end)
        offset_delta, key_at, key_end = _find_key(data, at, end)
        if not _is_last(data, key_at, key_end, base_offset + offset_delta, survivors, latest):
            return False
        if _is_tombstone(data, key_at, key_end):
            return False
    return True


def retain(
    data: bytes,
    count: i64,
    base_offset: int,
    end_offset: int,
    survivors: set[int],
    latest: dict[bytes, int],
    keeps_tombstones: bool,
) -> tuple[list[Retained], bool]:
    """Return the records that compaction keeps, and whether a tombstone is among them.

    Below `end_offset`, a record needs a key for which `latest` has no later offset.
    `survivors` has offsets of which that is known, since looking up a key misses the CPU's cache.
    """
    retained: list[Retained] = []
    has_tombstone = False
    end: i64 = 0
    for _index in range(count):
        at, end, delta = _begin_record(data, end)
        offset_delta, key_at, key_end = _find_key(data, at, end)
        offset = base_offset + offset_delta
        is_mapped = offset < end_offset
        if is_mapped and not _is_last(data, key_at, key_end, offset, survivors, latest):
            continue
        if _is_tombstone(data, key_at, key_end):
            if is_mapped and not keeps_tombstones:
                continue
            has_tombstone = True
        retained.append((at, end, delta))
    return retained, has_tombstone


def join(data: bytes, retained: list[Retained], deltas: list[int]) -> bytes:
    """Return a payload of the `retained` records, with `deltas` as their timestamp deltas."""
    pieces: list[bytes] = []
    for index, (at, end, _) in enumerate(retained):
        delta = _encode(deltas[index])
        pieces.append(_encode(1 + len(delta) + end - at))
        pieces.append(b"\0")  # the attributes
        pieces.append(delta)
        pieces.append(data[at:end])
    return b"".join(pieces)


def take_plain(
    objects: list[object],
    start: int,
    partition_max: int,
    read_part: Callable[[object], bytes | None],
    read_headers: Callable[[object], list[Header]],
    found: list[New],
) -> None:
    """Add the objects from `start` on to `found`, while they are records in kbroker's own form.

    The two functions convert all but text, and may raise. Raises UnicodeError for a surrogate.
    """
    no_headers: list[Header] = []
    for index in range(start, len(objects)):
        fields = objects[index]
        if not isinstance(fields, dict):
            return
        key, value = fields.get("key", _ABSENT), fields.get("value", _ABSENT)
        timestamp, partition = fields.get("timestamp", _ABSENT), fields.get("partition", _ABSENT)
        headers, kind = fields.get("headers", _ABSENT), fields.get("timestamp_type", _ABSENT)
        has_offset = "offset" in fields
        count = 1 + int(has_offset) + int("topic" in fields) + int(key is not _ABSENT)
        count += int(timestamp is not _ABSENT) + int(partition is not _ABSENT)
        count += int(headers is not _ABSENT) + int(kind is not _ABSENT)
        if value is _ABSENT or count != len(fields):
            return
        if (has_offset or kind is not _ABSENT) and kind not in TIMESTAMP_TYPE_NAMES:
            return  # another tool's export
        if not (_is_within(timestamp, _TIMESTAMP_MAX) and _is_within(partition, partition_max)):
            return
        found.append(
            (
                _part(key, read_part),
                _part(value, read_part),
                read_headers(headers) if headers is not _ABSENT and headers else no_headers,
                timestamp if isinstance(timestamp, int) else None,
                partition if isinstance(partition, int) else None,
                (),
            )
        )


def extremes(records: Sequence[New]) -> Extremes:
    """Find the records that come closest to a topic's limits."""
    highest = oldest = newest = largest_at = keyless_at = -1
    largest = 0
    for index in range(len(records)):
        key, value, headers, timestamp, partition, _ = records[index]
        size = (0 if key is None else len(key)) + (0 if value is None else len(value))
        if headers:
            for name, content in headers:
                size += len(name) + (0 if content is None else len(content))
        if size > largest or largest_at < 0:
            largest, largest_at = size, index
        if key is None and keyless_at < 0:
            keyless_at = index
        if partition is not None and partition > highest:
            highest = partition
        if timestamp is not None:
            newest = max(newest, timestamp)
            oldest = timestamp if oldest < 0 else min(oldest, timestamp)
    return highest, oldest, newest, largest, largest_at, keyless_at


class _Filling:
    """Adds records to a batch, whose own attributes are slow for compiled code."""

    def __init__(self, batch: OpenBatch) -> None:
        self.batch = batch
        self.pieces: list[bytes] = []
        self.size: i64 = len(batch.payload)
        self.count = batch.record_count
        self.base_timestamp = batch.base_timestamp
        self.max_timestamp = batch.max_timestamp

    def add(
        self,
        payload_max: i64,
        timestamp: int,
        key: bytes | None,
        value: bytes | None,
        headers: Sequence[Header],
    ) -> int:
        if not self.count:
            self.base_timestamp = timestamp
        mark, delta = len(self.pieces), timestamp - self.base_timestamp
        size = _add_record(self.pieces, self.count, delta, key, value, headers)
        if self.count and self.size + size > payload_max:
            del self.pieces[mark:]
            return 0
        if timestamp > self.max_timestamp:
            self.max_timestamp = timestamp
        self.size += size
        self.count += 1
        return size

    def finish(self) -> None:
        batch = self.batch
        batch.payload += b"".join(self.pieces)
        batch.record_count = self.count
        batch.base_timestamp, batch.max_timestamp = self.base_timestamp, self.max_timestamp


def fill(
    records: Sequence[New],
    start: int,
    batches: dict[int, OpenBatch],
    payload_max: i64,
    now: int,
    keyless_partition: int,
    partition_count: int,
) -> tuple[int, int]:
    """Add records from `start` on to their partitions' batches, until one finds none with room.

    Returns the index of that record, or the length of `records`, and the number of bytes added.
    """
    added, index, last_partition = 0, start, -1
    fillings: dict[int, _Filling] = {}
    filling: _Filling | None = None
    while index < len(records):
        key, value, headers, given, partition, _ = records[index]
        if partition is None:
            partition = (
                keyless_partition if key is None else partition_for_key(key, partition_count)
            )
        if partition != last_partition:
            filling, last_partition = fillings.get(partition), partition
        if filling is None:
            if partition not in batches:
                break
            filling = fillings[partition] = _Filling(batches[partition])
        size = filling.add(payload_max, now if given is None else given, key, value, headers)
        if not size:
            break
        added += size
        index += 1
    for each in fillings.values():
        each.finish()
    return index, added


def append(
    batch: OpenBatch,
    payload_max: i64,
    timestamp: int,
    key: bytes | None,
    value: bytes | None,
    headers: Sequence[Header],
) -> int:
    """Add a record and return its size, or return 0 if it does not fit. The first always fits."""
    filling = _Filling(batch)
    size = filling.add(payload_max, timestamp, key, value, headers)
    filling.finish()
    return size


def encode_record(
    offset_delta: int,
    timestamp_delta: int,
    key: bytes | None,
    value: bytes | None,
    headers: Sequence[Header],
) -> bytes:
    """Return a record as it stands in a payload."""
    pieces: list[bytes] = []
    _add_record(pieces, offset_delta, timestamp_delta, key, value, headers)
    return b"".join(pieces)


def partition_for_key(key: bytes, partition_count: int) -> int:
    return (murmur2(key) & 0x7FFF_FFFF) % partition_count


def murmur2(data: bytes) -> int:
    """Compute Kafka's unsigned 32-bit murmur2 (org.apache.kafka.common.utils.Utils.murmur2)."""
    state: i64 = 0x9747B28C ^ len(data)
    word: i64 = 0
    shift: i64 = 0
    for byte in data:
        word |= byte << shift
        shift += 8
        if shift == 32:
            word = word * _MURMUR & 0xFFFF_FFFF
            state = (state * _MURMUR ^ (word ^ word >> 24) * _MURMUR) & 0xFFFF_FFFF
            word = shift = 0
    if shift:
        state = (state ^ word) * _MURMUR & 0xFFFF_FFFF
    state = (state ^ state >> 13) * _MURMUR & 0xFFFF_FFFF
    return state ^ state >> 15


def _begin_record(data: bytes, start: i64) -> tuple[i64, i64, int]:
    """Return the positions of a record's offset delta and of its end, and its timestamp delta."""
    length, at = _varint(data, start)
    end = at + length
    if length < 6 or end > len(data):  # each of the six other fields takes a byte
        raise ValueError("the length of a record is impossible")
    byte: i64 = data[at + 1]  # after the attributes
    if byte < 0x80:
        return at + 2, end, byte >> 1 ^ -(byte & 1)
    # Without its sign bit, the value fits in 63 bits.
    sign = -(byte & 1)
    value = (byte & 0x7F) >> 1
    shift: i64 = 6
    at += 2
    while shift <= 62:
        byte = data[at]
        at += 1
        value |= (byte & 0x7F if shift < 62 else byte & 1) << shift
        if byte < 0x80:
            return at, end, value ^ sign
        shift += 7
    raise ValueError("varint longer than 10 bytes")


def _find_key(data: bytes, at: i64, end: i64) -> tuple[int, i64, i64]:
    """Return a record's offset delta, and its key's start and end. A null key ends before that."""
    offset_delta, at = _varint(data, at)
    size, at = _varint(data, at)
    if at + size >= end or at >= end:
        raise ValueError("a key exceeds the end of its record")
    return offset_delta, at, at + size


def _is_last(
    data: bytes,
    key_at: i64,
    key_end: i64,
    offset: int,
    survivors: set[int],
    latest: dict[bytes, int],
) -> bool:
    if offset in survivors:
        return True
    return key_end >= key_at and latest.get(data[key_at:key_end], -1) <= offset


def _is_tombstone(data: bytes, key_at: i64, key_end: i64) -> bool:
    value_size, _ = _varint(data, key_at if key_end < key_at else key_end)
    return value_size < 0


def _skip_headers(data: bytes, at: i64) -> i64:
    count, at = _varint(data, at)
    if count < 0:
        raise ValueError("the number of a record's headers is negative")
    for _ in range(count):
        size, at = _varint(data, at)
        if size < 0:
            raise ValueError("a record header has no key")
        size, at = _varint(data, at + size)
        if size > 0:
            at += size
    return at


def _read_headers(data: bytes, at: i64) -> Headers:
    """Decode the headers that `_skip_headers` has validated."""
    headers: list[tuple[str, bytes | None]] = []
    count, at = _varint(data, at)
    for _ in range(count):
        size, at = _varint(data, at)
        key = data[at : at + size].decode("utf-8", "surrogateescape")
        value, at = _field(data, at + size)
        headers.append((key, value))
    return tuple(headers)


def _field(data: bytes, at: i64) -> tuple[bytes | None, i64]:
    """Decode a size and that many bytes, and return them with the next position."""
    size, at = _varint(data, at)
    if size < 0:
        return None, at
    if at + size > len(data):
        raise IndexError("a field exceeds the payload")
    return data[at : at + size], at + size


def _varint(data: bytes, at: i64) -> tuple[i64, i64]:
    """Decode a 32-bit zigzag varint, and return it with the next position."""
    value: i64 = data[at]
    if value < 0x80:
        return value >> 1 ^ -(value & 1), at + 1
    value &= 0x7F
    shift: i64 = 7
    while shift <= 28:
        at += 1
        byte: i64 = data[at]
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return (value & 0xFFFF_FFFF) >> 1 ^ -(value & 1), at + 1
        shift += 7
    raise ValueError("varint longer than 5 bytes")


def _is_within(number: object, maximum: int) -> bool:
    if number is None or number is _ABSENT:
        return True
    return type(number) is int and 0 <= number <= maximum


def _part(content: object, read: Callable[[object], bytes | None]) -> bytes | None:
    if isinstance(content, str) and not content.startswith("\0"):  # as a schema id does
        return content.encode()
    return None if content is None or content is _ABSENT else read(content)


def _add_record(
    pieces: list[bytes],
    offset_delta: int,
    timestamp_delta: int,
    key: bytes | None,
    value: bytes | None,
    headers: Sequence[Header],
) -> int:
    """Add the pieces of a record, and return their size."""
    start = len(pieces)
    pieces.append(b"")  # for the length
    pieces.append(b"\0")  # the attributes
    size = 1 + _add_number(pieces, timestamp_delta) + _add_number(pieces, offset_delta)
    size += _add_field(pieces, key) + _add_field(pieces, value) + _add_number(pieces, len(headers))
    if headers:
        for name, content in headers:
            size += _add_field(pieces, name.encode("utf-8", "surrogateescape"))
            size += _add_field(pieces, content)
    pieces[start] = length = _encode(size)
    return len(length) + size


def _add_field(pieces: list[bytes], content: bytes | None) -> int:
    if content is None:
        return _add_number(pieces, -1)
    size = _add_number(pieces, len(content))
    pieces.append(content)
    return size + len(content)


def _add_number(pieces: list[bytes], number: int) -> int:
    encoded = _encode(number)
    pieces.append(encoded)
    return len(encoded)


def _encode(value: int) -> bytes:
    """Return `value` as a zigzag varint."""
    rest = value << 1 if value >= 0 else (-value << 1) - 1
    if rest >= _ENCODED_MAX:
        return _in_groups(rest)
    found = _ENCODED[rest]
    if len(found) == 0:
        found = _ENCODED[rest] = _in_groups(rest)
    return found


def _in_groups(rest: int) -> bytes:
    groups = []
    while rest > 0x7F:
        groups.append(rest & 0x7F | 0x80)
        rest >>= 7
    groups.append(rest)
    return bytes(groups)
