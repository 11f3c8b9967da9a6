"""The compiled scanner, its source, the fallback and the plain decoder agree on any bytes."""

import os
import runpy
import sys
import zlib
from itertools import product
from pathlib import Path
from types import ModuleType

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kbroker.storage.record import fallback_check, scanning
from kbroker.storage.record import scanner as uncompiled
from kbroker.storage.record.builder import append_record
from kbroker.storage.record.fallback_check import timestamp_delta_range
from kbroker.storage.record.scanning import MALFORMED, WHY_NOT_COMPILED, check, scanner
from kbroker.storage.record.varint import append_varint
from tests.storage.record.damage import PIECES, edited
from tests.storage.record.scanners import EDGES, SAMPLE, compare, payload_of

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


def test_the_scanner_that_these_tests_compare_is_compiled():
    if WHY_NOT_COMPILED and os.environ.get("KBROKER_COMPILE") != "always":
        pytest.skip(WHY_NOT_COMPILED)
    assert not scanner.__file__.endswith(".py"), WHY_NOT_COMPILED
    assert check is scanner.check


@pytest.mark.parametrize("edit", [b"", b"# edited"])
def test_a_compiled_scanner_is_used_only_if_it_was_built_from_the_source(monkeypatch, edit):
    source = Path(scanning.__file__).with_name("scanner.py").read_bytes()
    compiled = ModuleType(scanning.COMPILED)
    compiled.SOURCE_CRC, compiled.check = zlib.crc32(source + edit), None
    compiled.skip_records = None
    monkeypatch.setitem(sys.modules, scanning.COMPILED, compiled)
    loaded = runpy.run_path(scanning.__file__, run_name=f"{scanning.__name__}_copy")
    assert (loaded["scanner"] is compiled) == (loaded["WHY_NOT_COMPILED"] is None) == (not edit)


@settings(max_examples=300)
@given(RECORDS, DELTAS, DELTAS, EDITS, st.sampled_from([0, 0, 0, -1, 1]))
def test_random_records_with_or_without_damage_are_read_like_the_plain_decoder(
    records, limit, base, edits, extra
):
    data = payload_of(records)
    assert timestamp_delta_range(data, len(records), False), "the fallback must not give up"
    compare(scanner, edited(data, edits), max(len(records) + extra, 1), limit, base)


@given(RECORDS)
def test_random_records_are_written_alike_with_and_without_the_compiler(records):
    written = (uncompiled.encode_record(index, *each) for index, each in enumerate(records))
    assert b"".join(written) == payload_of(records)


def test_any_change_of_one_byte_is_read_like_the_plain_decoder():
    data = payload_of(SAMPLE)
    for at, byte in enumerate(data):
        compare(scanner, data[:at], len(SAMPLE))
        for other in {0, 1, 2, 3, 0x7E, 0x7F, 0x80, 0xFF, byte ^ 1, byte ^ 2, byte ^ 0x80}:
            compare(scanner, data[:at] + bytes([other]) + data[at + 1 :], len(SAMPLE))


def test_a_value_at_its_limit_in_any_field_is_read_like_the_plain_decoder():
    body = payload_of([(0, b"", b"", [("", b"")])])[1:]
    padded = [b"\x80" * count + last for count in (4, 5, 9, 10) for last in (b"\0", b"\x10")]
    for at in range(len(body)):
        for piece in (*PIECES, *padded):
            changed = edited(body, [(at, 1, piece)])
            compare(scanner, bytes([2 * len(changed)]) + changed, 1)


@pytest.mark.parametrize("count", [b"\x80\x01", b"\x80"])
def test_a_header_count_of_two_bytes_is_read_like_the_plain_decoder(count):
    body = bytes(5) + count + bytes(2 * 64)
    length = bytearray()
    append_varint(length, len(body))
    compare(scanner, bytes(length) + body, 1)


def test_timestamps_at_their_limits_do_not_wrap_around():
    for delta in (*EDGES, -1, 0, 1):
        for base in (*EDGES[-2:], -1, 0, 1):
            compare(scanner, payload_of([(delta, b"k", None)]), 1, delta, base)


@pytest.mark.parametrize("count", [1, 3])
@pytest.mark.parametrize("tail", [b"", b"\0"])
def test_a_search_through_lengths_that_do_not_end_with_the_payload_fails(count, tail):
    with pytest.raises(MALFORMED):
        scanner.find_newer(payload_of(SAMPLE[:2]) + tail, 0, count, 1000)


def test_a_key_that_reaches_into_the_next_record_is_not_mapped():
    data = edited(payload_of(SAMPLE), [(4, 1, b"\x08")])
    with pytest.raises(ValueError, match="a key exceeds"):
        scanner.map_keys(data, len(SAMPLE), 0, 0, {})


def test_a_record_with_a_length_of_three_bytes_is_read_like_the_plain_decoder():
    records = [(1, b"k" * 9000, b"v"), (2, b"k", b"v" * 9000), (3, b"k", b"v")]
    compare(scanner, payload_of(records), 3)


def test_an_invalid_timestamp_counts_even_after_the_list_of_rejected_records_is_full():
    compare(scanner, payload_of([(0, None, None)] * 10_001 + [(-5, b"k", None)]), 10_002)


@pytest.mark.parametrize(("index", "error"), [(0, 0), (5, 1), (70, 1), (70, 64), (8195, 8192)])
def test_offset_deltas_of_one_two_and_three_bytes_are_checked(index, error):
    content = bytearray()
    for number in range(8200):
        append_record(content, number + error * (number == index), 0, b"%d" % number, b"")
    assert timestamp_delta_range(bytes(content), 8200, True) == (None if error else (0, 0))
    assert scanner.check(bytes(content), 8200, 0, 0, 0, True) == (0, not error, [], False)
    rest = bytes(content[scanner.skip_records(bytes(content), 0, len(content), 3, 99)[0] :])
    assert timestamp_delta_range(rest, 8197, True, 3) == (None if error else (0, 0))


@pytest.mark.parametrize("first", [60, 8190, 16_380, 2**20 - 11])
def test_the_fallback_does_not_count_from_zero_for_a_later_part_of_a_batch(first, monkeypatch):
    def counted(*factors):
        for each in product(*factors):
            made.append(each)
            yield each

    content, made = bytearray(), []
    monkeypatch.setattr(fallback_check, "product", counted)
    for number in range(first, first + 10):
        append_record(content, number, 0, b"k", b"")
    assert timestamp_delta_range(bytes(content), 10, True, first) == (0, 0)
    assert 10 <= len(made) < 100
