"""Decompression stops before a record that is too large."""

from typing import TYPE_CHECKING

import pytest

from kbroker.storage.errors import InvalidRecord
from kbroker.storage.record.batch import HEADER
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.record import up_to_oversized

if TYPE_CHECKING:
    from collections.abc import Iterator

SIZES = (0, 50, 200, 3, 90, 201, 1)
PAYLOAD = build_batch([NewRecord(1000, None, bytes(size)) for size in SIZES])[HEADER:]
# A record's length is that of its value plus six, or plus seven from a value of 64 bytes on.
STARTS = [0, 7, 64, 273, 283, 382]


@pytest.mark.parametrize("piece_bytes", [1, 2, 7, 64, 1000])
@pytest.mark.parametrize(
    ("record_bytes_max", "count"), [(5, 0), (6, 1), (56, 2), (207, 5), (208, 7), (10**9, 7)]
)
def test_decompression_stops_before_an_oversized_record_for_any_chunk_size(
    piece_bytes: int, record_bytes_max: int, count: int
) -> None:
    taken = 0

    def pieces() -> Iterator[bytes]:
        nonlocal taken
        for start in range(0, len(PAYLOAD), piece_bytes):
            taken += 1
            yield PAYLOAD[start : start + piece_bytes]

    content, found = up_to_oversized(pieces(), len(SIZES), record_bytes_max)
    assert found == count
    if count == len(SIZES):
        assert content == PAYLOAD
        return
    assert content == PAYLOAD[: STARTS[count]]
    assert (taken - 1) * piece_bytes < STARTS[count] + 5, "no more than the length of the record"


@pytest.mark.parametrize("length", [b"\x81\x00", b"\xff\xff\xff\xff\x0f", b"\xff" * 5])
def test_an_invalid_record_length_raises_invalid_record(length: bytes) -> None:
    with pytest.raises(InvalidRecord):
        up_to_oversized([length + bytes(9)], 1, 100)
