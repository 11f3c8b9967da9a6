"""The invariants that the ledger judges without a broker."""

import pytest

from kbroker.compat.marks import Invariant
from kbroker.compat.workload.ledger import Broken, Ledger, Partition, Written
from kbroker.storage.record.builder import NewRecord

PARTITION = Partition("t", 0)


def log_of(*producers_and_serials):
    ledger = Ledger(is_read_committed=False)
    batch = [Written(PARTITION, *one, NewRecord(0, None, None)) for one in producers_and_serials]
    ledger.acknowledged(batch, 0, -1)
    return ledger.log(PARTITION)


def test_records_of_one_producer_in_another_order_break_an_invariant():
    with pytest.raises(Broken, match="follows its record 2") as broken:
        log_of((0, 2), (0, 1))
    assert broken.value.invariant is Invariant.ONCE


def test_records_of_two_producers_may_interleave():
    assert [one.offset for one in log_of((0, 2), (1, 1), (0, 3))] == [0, 1, 2]
