"""The state transitions of a transactional id, as pure functions on Transaction.

A function returns its argument if nothing changes, and raises RequestError if the coordinator
refuses. At transaction.version 2, a producer gets a new epoch whenever a transaction ends
(KIP-890). Older producers keep their epoch until it is fenced.
"""

from typing import TYPE_CHECKING, NamedTuple

from kbroker.wire.errors import ErrorCode, RequestError

from .state import (
    BUMPS_EPOCH_SINCE,
    ENDED,
    EPOCH_EXHAUSTED,
    EPOCH_MAX,
    NO_PARTITIONS,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    NO_TIMESTAMP,
    PREPARED,
    State,
    Transaction,
)

if TYPE_CHECKING:
    from collections.abc import Iterable

    from .state import TopicPartition


class NeedsProducerId(Exception):
    """The decision must be repeated with a new producer id."""


class ProducerAndEpoch(NamedTuple):
    """The producer id and epoch that a producer claims to have."""

    producer_id: int
    epoch: int


def initialized(
    current: Transaction | None,
    timeout_ms: int,
    expected: ProducerAndEpoch | None,
    new_producer_id: int,
    now_ms: int,
) -> Transaction:
    """Return the state after InitProducerId. For an open transaction, use `fenced` instead.

    `expected` identifies a producer that recovers from an error (KIP-360). Raises RequestError if
    the request is refused, and NeedsProducerId if a new id is required but not given.
    """
    if current is None:
        current = Transaction(
            _needed(new_producer_id), NO_PRODUCER_EPOCH, timeout_ms, State.EMPTY, now_ms
        )
    check_expected(current, expected)
    assert current.state in ENDED, f"initialized in {current.state}"
    following = current._replace(
        previous_producer_id=current.producer_id,
        timeout_ms=timeout_ms,
        state=State.EMPTY,
        partitions=NO_PARTITIONS,
        started_ms=NO_TIMESTAMP,
        updated_ms=now_ms,
    )
    epoch = current.producer_epoch
    if current.is_exhausted:
        if expected is not None and expected.epoch != epoch:
            raise RequestError(ErrorCode.UNKNOWN_SERVER_ERROR)  # Kafka fails here too
        return following._replace(
            producer_id=_needed(new_producer_id),
            producer_epoch=0,
            last_epoch=NO_PRODUCER_EPOCH if expected is None else epoch,
        )
    if expected is None:
        return following._replace(producer_epoch=epoch + 1, last_epoch=NO_PRODUCER_EPOCH)
    if epoch in (NO_PRODUCER_EPOCH, expected.epoch):
        return following._replace(producer_epoch=epoch + 1, last_epoch=epoch)
    if expected.epoch != current.last_epoch:
        raise RequestError(ErrorCode.PRODUCER_FENCED)
    return following  # a retry after a lost response


def check_expected(current: Transaction, expected: ProducerAndEpoch | None) -> None:
    """Raise RequestError if the producer was replaced, or markers are being written."""
    check_marked(current)
    check_not_replaced(current, expected)


def check_not_replaced(current: Transaction, expected: ProducerAndEpoch | None) -> None:
    """Raise RequestError if a recovering producer has an id that is no longer valid."""
    if not (
        expected is None
        or current.producer_epoch == NO_PRODUCER_EPOCH
        or expected.producer_id == current.producer_id
        or (
            expected.producer_id == current.previous_producer_id
            and expected.epoch >= EPOCH_EXHAUSTED
        )
    ):
        raise RequestError(ErrorCode.PRODUCER_FENCED)


def check_marked(current: Transaction | None) -> None:
    """Raise RequestError (CONCURRENT_TRANSACTIONS) while markers are being written.

    This overrides other checks, because the producer may already be using its next id and epoch.
    """
    if current is not None and current.state in PREPARED:
        raise RequestError(ErrorCode.CONCURRENT_TRANSACTIONS)


def check_outcome(current: Transaction, *, is_commit: bool) -> None:
    """Raise RequestError if the markers of the opposite outcome are being written."""
    if current.state in PREPARED and current.is_commit is not is_commit:
        raise RequestError(ErrorCode.INVALID_TXN_STATE)


def check_producer(current: Transaction | None, producer_id: int, epoch: int) -> Transaction:
    """Return `current`. Raises RequestError unless it has this producer id and epoch."""
    if current is None or current.producer_id != producer_id:
        raise RequestError(ErrorCode.INVALID_PRODUCER_ID_MAPPING)
    if current.producer_epoch != epoch:
        raise RequestError(ErrorCode.PRODUCER_FENCED)
    return current


def joined(
    current: Transaction, partitions: Iterable[TopicPartition], client_version: int, now_ms: int
) -> Transaction:
    """Return the state with `partitions` added. The first one begins the transaction."""
    is_open = current.state is State.ONGOING
    if is_open and all(each in current.partitions for each in partitions):
        return current
    return current._replace(
        previous_producer_id=current.producer_id,
        state=State.ONGOING,
        partitions={**current.partitions, **dict.fromkeys(partitions)},
        started_ms=current.started_ms if is_open else now_ms,
        updated_ms=now_ms,
        client_version=client_version,
    )


def fenced(
    current: Transaction, transaction_version: int, new_producer_id: int, now_ms: int
) -> Transaction:
    """Return the state that aborts an open transaction and fences its producer.

    Raises NeedsProducerId if a new id is required but not given.
    """
    if transaction_version >= BUMPS_EPOCH_SINCE:
        return _decided(current, State.PREPARE_ABORT, new_producer_id, now_ms)
    return current._replace(
        previous_producer_id=current.producer_id,
        producer_epoch=min(current.producer_epoch + 1, EPOCH_MAX),
        last_epoch=NO_PRODUCER_EPOCH,
        state=State.PREPARE_ABORT,
        updated_ms=now_ms,
        client_version=0,
    )


def ended(
    current: Transaction | None,
    producer: ProducerAndEpoch,
    client_version: int,
    new_producer_id: int,
    now_ms: int,
    *,
    is_commit: bool,
) -> Transaction:
    """Return the state after the producer commits or aborts.

    Raises RequestError if that is refused, and NeedsProducerId if a new id is required but not
    given.
    """
    if current is None:
        raise RequestError(ErrorCode.INVALID_PRODUCER_ID_MAPPING)
    if client_version < BUMPS_EPOCH_SINCE:
        return _ended_in_epoch(current, producer, now_ms, is_commit=is_commit)
    check_marked(current)
    state = current.state
    is_first_of_new_id = (
        current.previous_producer_id == producer.producer_id
        and producer.epoch == EPOCH_EXHAUSTED
        and current.producer_epoch == 0
    )
    if current.producer_id != producer.producer_id and not is_first_of_new_id:
        raise RequestError(ErrorCode.INVALID_PRODUCER_ID_MAPPING)
    is_repeated = state in (State.COMPLETE_COMMIT, State.COMPLETE_ABORT) and (
        current.producer_epoch == producer.epoch + 1 or is_first_of_new_id
    )
    if not is_repeated and current.producer_epoch != producer.epoch:
        raise RequestError(ErrorCode.PRODUCER_FENCED)
    if state is State.ONGOING:
        decision = State.PREPARE_COMMIT if is_commit else State.PREPARE_ABORT
        return _decided(current, decision, new_producer_id, now_ms)
    if is_repeated:
        return _repeated(current, is_commit=is_commit)
    if is_commit:
        raise RequestError(ErrorCode.INVALID_TXN_STATE)
    # Abort a transaction without partitions: the producer may have sent to some that were not
    # added.
    return _decided(
        current._replace(started_ms=now_ms), State.PREPARE_ABORT, new_producer_id, now_ms
    )


def _ended_in_epoch(
    current: Transaction, producer: ProducerAndEpoch, now_ms: int, *, is_commit: bool
) -> Transaction:
    if current.producer_id != producer.producer_id:
        raise RequestError(ErrorCode.INVALID_PRODUCER_ID_MAPPING)
    if current.producer_epoch != producer.epoch:
        raise RequestError(ErrorCode.PRODUCER_FENCED)
    check_marked(current)
    if current.state is State.EMPTY:
        raise RequestError(ErrorCode.INVALID_TXN_STATE)
    if current.state is not State.ONGOING:
        return _repeated(current, is_commit=is_commit)
    return current._replace(
        previous_producer_id=current.producer_id,
        next_producer_id=NO_PRODUCER_ID,
        state=State.PREPARE_COMMIT if is_commit else State.PREPARE_ABORT,
        updated_ms=now_ms,
        client_version=0,
    )


def _repeated(current: Transaction, *, is_commit: bool) -> Transaction:
    """Accept a retried EndTxn. Raises RequestError if it asks for the opposite outcome."""
    if current.is_commit is not is_commit:
        raise RequestError(ErrorCode.INVALID_TXN_STATE)
    return current


def _decided(current: Transaction, state: State, new_producer_id: int, now_ms: int) -> Transaction:
    """Enter a prepare state with a bumped epoch, and a next producer id if epochs run out."""
    epoch = current.producer_epoch
    return current._replace(
        previous_producer_id=current.producer_id,
        next_producer_id=_needed(new_producer_id) if current.is_exhausted else NO_PRODUCER_ID,
        producer_epoch=min(epoch + 1, EPOCH_MAX),
        last_epoch=epoch,
        state=state,
        updated_ms=now_ms,
        client_version=BUMPS_EPOCH_SINCE,
    )


def _needed(new_producer_id: int) -> int:
    if new_producer_id == NO_PRODUCER_ID:
        raise NeedsProducerId
    return new_producer_id
