"""Compares a record scanner with the plain decoder, on valid records and on malformed ones."""

import zlib
from contextlib import suppress

from kbroker.storage.errors import InvalidRecord
from kbroker.storage.record import fallback_check, scanner, stream_check
from kbroker.storage.record.batch import INT64_MAX, INT64_MIN
from kbroker.storage.record.builder import append_record
from kbroker.storage.record.record import read_headers, spans
from kbroker.storage.record.scanning import MALFORMED, invalid_record
from kbroker.turns.steps import at_once

BASE_OFFSET = 2**62
# On both sides of each change in a varint's length, and the limits.
EDGES = [
    sign * (1 << bits) + off for bits in range(6, 63, 7) for sign in (1, -1) for off in (-1, 0, 1)
] + [INT64_MIN, INT64_MAX]
SAMPLE = [
    (0, b"k", b"v", []),
    (70, None, None, [("h", None), ("", b"v")]),
    (-9000, b"k" * 64, b"\x00" * 64, [("h" * 64, b"\x02" * 64)]),
    (70, b"", b"\x00\x00", [("", b"")]),
]


def payload_of(records):
    content = bytearray()
    for offset_delta, record in enumerate(records):
        append_record(content, offset_delta, *record)
    return bytes(content)


def compare(compiled, data, count, limit=0, base=0):
    """Assert that `compiled`, the scanner as Python, the fallback and `spans` agree.

    `limit` is used as a bound on timestamps, and `base` as the base timestamp.
    """
    found = None
    with suppress(InvalidRecord):
        found = _decode(data, count)
    for rules in (
        (base, INT64_MIN, INT64_MAX, False),
        (base, limit, INT64_MAX, True),
        (base, INT64_MIN, limit, False),
    ):
        result = _outcome(scanner.check, data, count, *rules)
        for other in (compiled, fallback_check):
            assert _outcome(other.check, data, count, *rules) == result
        assert isinstance(result, str) if found is None else result == _checked(found, *rules)
        streamed = _outcome(_check_stream, data, count, rules)
        assert isinstance(streamed, str) if found is None else streamed == result
    for bounds in ((len(data), count, 2**31), (len(data) // 2, count, 2**31), (len(data), 2, 8)):
        result = _outcome(scanner.skip_records, data, 0, *bounds)
        assert _outcome(fallback_check.skip_records, data, 0, *bounds) == result
    result = _outcome(_split, scanner, data, count, base)
    assert _outcome(_split, compiled, data, count, base) == result
    assert isinstance(result, str) if found is None else result == found
    # These read only some fields, so they may accept what the plain decoder refuses.
    for work, expected in ((_search, _searched), (_keys, _keyed), (_compact, _compacted)):
        result = _outcome(work, scanner, data, count, limit)
        assert _outcome(work, compiled, data, count, limit) == result
        assert found is None or result == expected(found, limit)


def _outcome(work, *arguments):
    try:
        return work(*arguments)
    except MALFORMED as error:
        return str(invalid_record(error))
    except InvalidRecord as error:
        return str(error)


def _check_stream(data, count, rules):
    """Use pieces and a window that are so small that their ends fall into every kind of field."""
    size = 1 + zlib.crc32(data) % 50
    pieces = (data[at : at + size] for at in range(0, len(data), size))
    window = stream_check.Window(pieces, 26 + len(data) // 20)
    return at_once(stream_check.check_stream(window, count, 2**31, rules))


def _decode(data, count):
    """Return each record's offset delta, timestamp delta, key, value and headers."""

    def field(at, size):
        return data[at : at + size] if size >= 0 else None

    return [
        (*span[:2], field(*span[2:4]), field(*span[4:6]), read_headers(data, *span[6:]))
        for span in spans(data, count)
    ]


def _checked(found, base, earliest, latest, needs_key):
    rejected = []
    for index, (_, delta, key, *_) in enumerate(found):
        if needs_key and key is None:
            rejected.append((index, None))
        elif base + delta != -1 and not earliest <= base + delta <= latest:
            rejected.append((index, base + delta))
    return (
        max(-1, *(base + each[1] for each in found)),
        [each[0] for each in found] == list(range(len(found))),
        rejected[:10_000],
        any(timestamp is not None for _, timestamp in rejected),
    )


def _split(module, data, count, base):
    return [
        (offset - BASE_OFFSET, timestamp - base, *rest)
        for offset, timestamp, *rest in zip(
            *module.split(data, count, BASE_OFFSET, base), strict=True
        )
    ]


def _search(module, data, count, floor):
    found, end = [], 0
    while newer := module.find_newer(data, end, count, floor):
        start, end, count = newer
        found += _decode(data[start:end], 1)
    return found


def _searched(found, floor):
    return [each for each in found if each[1] > floor]


def _keys(module, data, count, _):
    return [each[:3] for each in module.keyed(data, count)]


def _keyed(found, _):
    return [each[:3] for each in found]


def _compact(module, data, count, new_delta):
    """Map the keys from the second record on, and clean all records but the last."""
    latest = {b"": BASE_OFFSET + 1}
    results = [module.map_keys(data, count, BASE_OFFSET, BASE_OFFSET + 1, latest), latest]
    survivors = {offset for key, offset in latest.items() if key and offset % 2}
    for keeps_tombstones in (False, True):
        known = (BASE_OFFSET, BASE_OFFSET + count - 1, survivors, latest)
        kept, has_tombstone = module.retain(data, count, *known, keeps_tombstones)
        joined = module.join(data, kept, [delta or new_delta for *_, delta in kept])
        results.append((_decode(joined, len(kept)), has_tombstone))
    results.append(module.retains_all(data, count, BASE_OFFSET, survivors, latest))
    return results


def _compacted(found, new_delta):
    last = {b"": 1} | {key: at for at, _, key, *_ in found if key is not None and at >= 1}
    results = [sum(map(len, last)), {key: BASE_OFFSET + at for key, at in last.items()}]
    survivors = {at for key, at in last.items() if key and (BASE_OFFSET + at) % 2}
    for keeps_tombstones in (False, True):
        kept = [
            (at, delta or new_delta, key, value, headers)
            for at, delta, key, value, headers in found
            if at >= len(found) - 1
            or (
                (at in survivors or (key is not None and last.get(key, at) <= at))
                and (keeps_tombstones or value is not None)
            )
        ]
        results.append((kept, any(each[3] is None for each in kept)))
    results.append(
        all(
            value is not None and (at in survivors or (key is not None and last.get(key, at) <= at))
            for at, _, key, value, _ in found
        )
    )
    return results
