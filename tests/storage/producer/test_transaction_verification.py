"""The first batch of a transaction is appended only if the coordinator knows of it (KIP-890)."""

from typing import TYPE_CHECKING

import pytest

from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import (
    InvalidProducerEpoch,
    InvalidTransactionState,
    OutOfOrderSequence,
)
from kbroker.storage.producer.transaction_verification import HAS_BEGUN, Verification
from kbroker.storage.record.builder import NewRecord, build_batch, build_marker
from tests.storage.logs import NOW_MS, append_batch, new_disk, open_at

if TYPE_CHECKING:
    from kbroker.storage.log.unified_log import Log

PRODUCER = 7
DAY_MS = 86_400_000


@pytest.fixture
def log() -> Log:
    return open_at(new_disk())


def begin(
    log: Log, sequence: int = 0, *, epoch: int = 0, bumps_epoch: bool = False
) -> Verification:
    return log.producers.begin_verification(
        PRODUCER, epoch, sequence, bumps_epoch=bumps_epoch, now_ms=NOW_MS
    )


def append(
    log: Log, verification: Verification | None, sequence: int = 0, *, epoch: int = 0
) -> int:
    """Append a transactional batch and return its offset."""
    batch = build_batch(
        [NewRecord(NOW_MS, None, b"v")],
        producer_id=PRODUCER,
        producer_epoch=epoch,
        base_sequence=sequence,
        is_transactional=True,
    )
    info = append_batch(
        log, memoryview(bytearray(batch)), leader_epoch=0, now_ms=NOW_MS, verification=verification
    )
    return info.first_offset


def end(log: Log, *, epoch: int = 0, version: int = 1) -> None:
    marker = build_marker(PRODUCER, epoch, is_commit=False, coordinator_epoch=0, timestamp=NOW_MS)
    append_batch(
        log,
        memoryview(marker),
        leader_epoch=0,
        now_ms=NOW_MS,
        origin=Origin.COORDINATOR,
        transaction_version=version,
    )


def refused(
    log: Log,
    error: type[Exception],
    verification: Verification,
    sequence: int = 0,
    *,
    epoch: int = 0,
) -> None:
    before = log.log_end_offset
    with pytest.raises(error):
        append(log, verification, sequence, epoch=epoch)
    assert log.log_end_offset == before


def test_an_append_verified_before_its_transaction_ended_is_refused(log: Log) -> None:
    asked = begin(log)
    end(log)
    refused(log, InvalidTransactionState, asked)
    assert append(log, begin(log)) == 1


def test_an_append_verified_before_the_producer_state_was_reset_is_refused(log: Log) -> None:
    asked = begin(log)
    log.producers.truncate_fully_and_start_at(0)
    refused(log, InvalidTransactionState, asked)
    assert append(log, begin(log)) == 0


def test_an_ongoing_transaction_needs_no_further_verification(log: Log) -> None:
    append(log, begin(log))
    again = begin(log, 1)
    assert again is HAS_BEGUN
    append(log, again, 1)
    end(log)
    refused(log, InvalidTransactionState, again, 2)
    append(log, begin(log, 2), 2)


def test_concurrent_verifications_both_hold_until_the_transaction_ends(log: Log) -> None:
    first, second = begin(log), begin(log, 1)
    append(log, first)
    append(log, second, 1)
    end(log)
    refused(log, InvalidTransactionState, second, 2)


def test_an_older_producer_epoch_is_refused_before_verification(log: Log) -> None:
    append(log, begin(log, epoch=3), epoch=3)
    with pytest.raises(InvalidProducerEpoch):
        begin(log, epoch=2)


def test_a_batch_is_out_of_order_while_an_earlier_one_awaits_verification(log: Log) -> None:
    """The verification of the first batch failed, so the producer retries it."""
    first, second = begin(log, 4), begin(log, 5)
    refused(log, OutOfOrderSequence, second, 5)
    append(log, first, 4)
    append(log, begin(log, 5), 5)


def test_a_newer_producer_epoch_ignores_the_pending_sequence_of_an_older_one(log: Log) -> None:
    begin(log, 0)
    asked = begin(log, 3, epoch=1)
    append(log, asked, 3, epoch=1)


@pytest.mark.parametrize("bumps_epoch", [False, True])
def test_an_unknown_producer_must_start_at_sequence_0_only_with_transactions_v2(
    log: Log, bumps_epoch: bool
) -> None:
    """Each v2 transaction has its own epoch, so its first batch has sequence 0."""
    asked = begin(log, 9, bumps_epoch=bumps_epoch)
    if bumps_epoch:
        refused(log, OutOfOrderSequence, asked, 9)
        append(log, begin(log, 0, bumps_epoch=True))
    else:
        append(log, asked, 9)


def test_a_marker_does_not_invalidate_the_verification_of_the_next_transaction(log: Log) -> None:
    """With transactions v2, a marker carries the epoch of the next transaction."""
    append(log, begin(log, bumps_epoch=True))
    next_one = begin(log, epoch=1, bumps_epoch=True)
    end(log, epoch=1, version=2)
    append(log, next_one, epoch=1)


def test_unused_verification_state_expires_with_the_producer_id(log: Log) -> None:
    asked = begin(log)
    log.remove_expired_producers(NOW_MS + DAY_MS - 1)
    assert begin(log) is asked
    log.remove_expired_producers(NOW_MS + DAY_MS)
    assert begin(log) is not asked
