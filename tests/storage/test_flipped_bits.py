"""One flipped bit is found in a marker, and batches that are shorter than a marker are safe."""

import pytest

from kbroker.compat.kit.old_batches import OldRecord, old_message
from kbroker.storage.batch import CRC_AT
from kbroker.storage.flipped_bits import MARKER_BYTES, as_written
from tests.storage.logs import abort_of, batch_of


def test_each_bit_of_a_marker_from_its_crc_on_is_restored():
    written = abort_of(7)
    for bit in range(8 * CRC_AT, 8 * len(written)):
        stored = bytearray(written)
        stored[bit // 8] ^= 1 << bit % 8
        assert as_written(memoryview(stored)) == written, bit


def test_a_short_batch_with_two_flipped_bits_is_not_restored():
    batch = batch_of(value=b"")
    assert len(batch) < MARKER_BYTES
    batch[-1] ^= 0b11
    assert as_written(batch) is None


@pytest.mark.parametrize("magic", [0, 1])
def test_a_valid_message_of_an_older_format_is_returned_as_it_is(magic):
    message = memoryview(old_message(magic, OldRecord(0, 5, b"k", b"v")))
    assert as_written(message) == message
