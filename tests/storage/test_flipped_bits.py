"""One flipped bit is found in a batch, and two are not taken for one."""

import pytest

from kbroker.compat.kit.old_batches import OldRecord, old_message
from kbroker.storage.batch import ATTRIBUTES_AT
from kbroker.storage.flipped_bits import as_written
from tests.storage.logs import abort_of, batch_of


@pytest.mark.parametrize("written", [abort_of(7), batch_of()], ids=["a marker", "a record"])
def test_each_bit_that_the_crc_covers_is_restored(written):
    for bit in range(8 * ATTRIBUTES_AT, 8 * len(written)):
        stored = bytearray(written)
        stored[bit // 8] ^= 1 << bit % 8
        assert as_written(memoryview(stored)) == written, bit


def test_a_batch_with_two_flipped_bits_is_not_restored():
    batch = batch_of(value=b"")
    batch[-1] ^= 0b11
    assert as_written(batch) is None


@pytest.mark.parametrize("magic", [0, 1])
def test_a_valid_message_of_an_older_format_is_returned_as_it_is(magic):
    message = memoryview(old_message(magic, OldRecord(0, 5, b"k", b"v")))
    assert as_written(message) == message
