"""Each fast loop agrees with the plain decoder, on valid records and on malformed ones."""

from __future__ import annotations

from contextlib import suppress
from itertools import islice

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kbroker.storage.errors import InvalidRecord
from kbroker.storage.record.builder import append_record
from kbroker.storage.record.fast_scan import is_largest_delta, rising_deltas, timestamp_delta_range
from kbroker.storage.record.record import keyed, spans
from tests.storage.record.damage import PIECES, edited

# On both sides of each change in a varint's length.
EDGES = [
    sign * (1 << bits) + off for bits in range(6, 63, 7) for sign in (1, -1) for off in (-1, 0, 1)
]
DELTAS = st.sampled_from(EDGES[:24]) | st.sampled_from(EDGES) | st.integers(-3, 3)
DELTAS |= st.integers(-20_000, 20_000)
FIELDS = (
    st.none() | st.binary(max_size=3) | st.sampled_from([b"\x02" * n for n in (55, 63, 64, 200)])
)
HEADERS = st.lists(st.tuples(st.sampled_from(["", "h", "h" * 64]), FIELDS), max_size=2)
RECORDS = st.lists(st.tuples(DELTAS, FIELDS, FIELDS, HEADERS), min_size=1, max_size=5)
EDITS = st.lists(
    st.tuples(st.integers(0, 300), st.integers(0, 2), st.sampled_from(PIECES)), max_size=2
)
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


def expected_range(found, needs_key):
    if not found or [span[0] for span in found] != list(range(len(found))):
        return None
    if needs_key and any(span[3] < 0 for span in found):
        return None
    return min(span[1] for span in found), max(span[1] for span in found)


def expected_rising(found, floor):
    rising = []
    for span in found:
        if span[1] > floor:
            floor = span[1]
            rising.append(span)
    return rising


def compare(data, count, floor, *, is_usual=False):
    """Compare all loops with `spans`. With `is_usual`, the check must not give up either."""
    found, is_valid = [], False
    with suppress(InvalidRecord):
        found.extend(spans(data, count))
        is_valid = True
    for needs_key in (False, True):
        expected = expected_range(found, needs_key) if is_valid else None
        actual = timestamp_delta_range(data, count, needs_key=needs_key)
        assert actual == expected or (actual is None and not is_usual)

    if is_valid and found:
        deltas = [span[1] for span in found]
        is_near = is_usual and all(0 <= delta < 64 for delta in deltas)
        for delta in {0, floor, max(deltas) - 1, max(deltas), max(deltas) + 1}:
            is_largest = is_largest_delta(b"?" + data, 1, count, delta)
            assert is_largest == (delta == max(deltas)) or not (is_largest or is_near)
        assert not is_largest_delta(data + b"?", 0, count, max(deltas))
    else:
        is_largest_delta(data, 0, max(count, 1), 0)  # it raises nothing

    # The other loops read only some fields, so they may go on behind a malformed record.
    def results(loop, valid_count):
        before = list(islice(loop, valid_count))
        if is_valid:
            assert not list(loop)
        with suppress(InvalidRecord):
            list(loop)
        return before

    rising = expected_rising(found, floor)
    assert [
        (next(spans(data[start:end], 1))[0], delta)
        for start, end, delta in results(rising_deltas(data, count, floor), len(rising))
    ] == [span[:2] for span in rising]
    assert [
        (offset_delta, delta, key)
        for _, _, offset_delta, delta, key, _ in results(keyed(data, count), len(found))
    ] == [(*span[:2], data[span[2] :][: span[3]] if span[3] >= 0 else None) for span in found]


@settings(max_examples=300)
@given(RECORDS, DELTAS, EDITS, st.sampled_from([0, 0, 0, -1, 1]))
def test_random_records_with_or_without_damage_are_read_like_the_plain_decoder(
    records, floor, edits, extra
):
    data = edited(payload_of(records), edits)
    compare(data, len(records) + extra, floor, is_usual=not edits)


def test_any_change_of_one_byte_is_read_like_the_plain_decoder():
    data = payload_of(SAMPLE)
    for at, byte in enumerate(data):
        compare(data[:at], len(SAMPLE), -1)
        for other in {0, 1, 2, 3, 0x7E, 0x7F, 0x80, 0xFF, byte ^ 1, byte ^ 2, byte ^ 0x80}:
            compare(data[:at] + bytes([other]) + data[at + 1 :], len(SAMPLE), -1)


def test_a_delta_rises_only_if_it_exceeds_the_floor_whatever_their_lengths():
    for delta in (*EDGES, -1, 0, 1):
        data = payload_of([(delta, None, b"\0\0\0")])
        for floor in (*EDGES, -2, -1, 0, 1):
            assert len(list(rising_deltas(data, 1, floor))) == (delta > floor)


@pytest.mark.parametrize("count", [0, 2])
@pytest.mark.parametrize("tail", [b"", b"\0"])
def test_lengths_that_do_not_end_with_the_payload_are_malformed(count, tail):
    data = payload_of(SAMPLE[:2]) + tail
    with pytest.raises(InvalidRecord):
        list(rising_deltas(data, count + 1, 1000))


def test_a_delta_of_several_bytes_is_not_taken_for_one_with_the_same_first_byte():
    assert not is_largest_delta(payload_of([(64 + 8192, None, b"v")]), 0, 1, 64)


def test_a_record_with_a_length_of_three_bytes_is_read_like_the_plain_decoder():
    compare(payload_of([(1, b"k" * 9000, b"v"), (2, b"k", b"v" * 9000), (3, b"k", b"v")]), 3, 0)


@pytest.mark.parametrize(("index", "error"), [(0, 0), (5, 1), (70, 1), (70, 64), (8195, 8192)])
def test_offset_deltas_of_one_two_and_three_bytes_are_checked(index, error):
    content = bytearray()
    for number in range(8200):
        append_record(content, number + error * (number == index), 0, b"%d" % number, b"")
    compare(bytes(content), 8200, 0, is_usual=True)
