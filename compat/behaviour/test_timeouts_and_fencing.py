"""Transactions that end unexpectedly: timeouts, fencing, and the versions of EndTxn."""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.groups import fetch_offsets
from kbroker.compat.behaviour.release import served_versions, serves
from kbroker.compat.behaviour.topic_requests import (
    READ_COMMITTED,
    assert_error,
    assert_none,
    broker_setting,
    fetch,
    fetch_request,
    make_topic,
    now_ms,
)
from kbroker.compat.behaviour.transactions import (
    IMPLICIT_PRODUCE_VERSION,
    assert_unverified,
    coordinate_transactions,
    describe_transaction,
    ends,
    init_producer_id,
)
from kbroker.compat.kit.producers import BUMPING_END_VERSION
from kbroker.compat.kit.waiting import comes_to
from kbroker.compat.marks import Newer
from kbroker.compat.served import NotServed, Prefer
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_offsets_to_txn import AddOffsetsToTxnRequest
from kbroker.wire.messages.add_partitions_to_txn import AddPartitionsToTxnRequest
from kbroker.wire.messages.end_txn import EndTxnRequest
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest
from kbroker.wire.messages.list_transactions import (
    ListTransactionsRequest,
    ListTransactionsResponse,
)
from kbroker.wire.messages.txn_offset_commit import TxnOffsetCommitRequest

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.behaviour.conftest import NewProducer
    from kbroker.compat.behaviour.transactions import TransactionalProducer
    from kbroker.compat.raw import RawClient

pytestmark = pytest.mark.item(20)

MAX_TIMEOUT = "transaction.max.timeout.ms"
LARGEST = 2**31 - 1


@pytest.fixture
def transactional_id(raw: RawClient, transactions: int, unique: Callable[[str], str]) -> str:
    """Provide a new transactional id whose coordinator is ready."""
    name = unique("transactional")
    coordinate_transactions(raw, name)
    return name


def assert_fenced(producer: TransactionalProducer, topic: str, group: str) -> None:
    """Assert that each request of a fenced producer gets the error that its version calls for."""
    old, new = ErrorCode.INVALID_PRODUCER_EPOCH, ErrorCode.PRODUCER_FENCED
    raw, usual = producer.raw, producer.version_for(IMPLICIT_PRODUCE_VERSION)
    assert_error(producer.produce(topic, b"late", sequence=1, version=usual).error_code, old)
    for version in served_versions(raw, AddPartitionsToTxnRequest, last=3):
        assert_error(producer.add(topic, 0, version=version), old if version < 2 else new)
    for version in served_versions(raw, AddOffsetsToTxnRequest):
        assert_error(producer.add_group(group, version=version), old if version < 2 else new)
    # Without KIP-890, a commit after InitProducerId could leave a hanging transaction.
    commit = producer.commit_request(group, topic, {}, metadata="")
    is_safe = raw.connector.guard is None or raw.connector.guard.allows(commit)
    for version in served_versions(raw, TxnOffsetCommitRequest, last=5) if is_safe else ():
        assert_error(producer.txn_offset_commit(group, topic, 1, version=version), old)
    for version in served_versions(raw, EndTxnRequest, last=BUMPING_END_VERSION - 1):
        for committed in (True, False):
            code = producer.end(committed=committed, version=version).error_code
            assert_error(code, old if version < 2 else new)


@pytest.mark.parametrize("version", range(6))
def test_a_transaction_timeout_outside_its_bounds_is_refused(
    raw: RawClient, transactional_id: str, version: int
) -> None:
    if not (longest := int(broker_setting(raw, MAX_TIMEOUT) or 0)):
        raise NotServed(f"{MAX_TIMEOUT} is not advertised")
    too_long = {longest + 1, LARGEST} if longest < LARGEST else set()
    for timeout in (0, -1, *too_long):
        answer = init_producer_id(raw, transactional_id, timeout_ms=timeout, version=version)
        assert_error(answer.error_code, ErrorCode.INVALID_TRANSACTION_TIMEOUT)
        assert answer.producer_id == -1
    answer = init_producer_id(raw, transactional_id, timeout_ms=longest, version=version)
    assert_none(answer.error_code)
    assert (answer.producer_id >= 0, answer.producer_epoch) == (True, 0)


def test_a_timed_out_transaction_is_aborted_and_its_producer_fenced(
    raw: RawClient, transactions: int, new_producer: NewProducer, topic: str, group: str
) -> None:
    """Kafka checks for expired transactions every ten seconds."""
    producer = new_producer(timeout_ms=5_000)
    assert_none(producer.send(topic, b"1", b"2").error_code)
    assert_none(producer.commit_offset(group, topic, 1))
    comes_to(lambda: ends(raw, topic), (3, 3))

    def position() -> tuple[int, int]:
        found = fetch_offsets(raw, group, {topic: [0]}, require_stable=True)
        partition = found.topics[0].partitions[0]
        return partition.error_code, partition.committed_offset

    comes_to(position, (0, -1))
    assert_fenced(producer, topic, group)
    assert ends(raw, topic) == (3, 3)
    before = (producer.id, producer.epoch)
    if transactions >= 2:
        # At this version, the old epoch means the previous transaction: an abort is a retry, and a
        # commit is too late.
        late = producer.end(committed=True, version=BUMPING_END_VERSION)
        assert_error(late.error_code, ErrorCode.INVALID_TXN_STATE)
        repeated = producer.end(committed=False, version=BUMPING_END_VERSION)
        assert (repeated.error_code, repeated.producer_epoch) == (0, before[1] + 1)
    name = producer.name
    answer = init_producer_id(raw, name, producer=before)
    if transactions >= 2:
        # The producer may continue with a new epoch, as no other has replaced it (KIP-588).
        assert (answer.error_code, answer.producer_id) == (0, before[0])
        assert answer.producer_epoch > before[1]
    elif serves(raw, InitProducerIdRequest, 4):
        assert_error(answer.error_code, ErrorCode.PRODUCER_FENCED)
    else:
        assert_error(answer.error_code, ErrorCode.INVALID_PRODUCER_EPOCH)
    again = new_producer(name)
    assert again.id == before[0]
    assert again.epoch > max(before[1], answer.producer_epoch)
    assert again.send(topic, b"3").base_offset == 3
    again.commit()
    comes_to(lambda: ends(raw, topic), (5, 5))


def test_a_second_producer_aborts_the_first_ones_transaction_and_fences_it(
    raw: RawClient, new_producer: NewProducer, unique: Callable[[str], str], group: str
) -> None:
    topic = unique("ended")
    topic_id = make_topic(raw, topic)
    first = new_producer()
    assert_none(first.send(topic, b"1").error_code)
    if not serves(raw, TxnOffsetCommitRequest, 4):
        # Without KIP-890, the group's coordinator learns of the new epoch only from a marker.
        assert_none(first.commit_offset(group, topic, 1))
    second = new_producer(first.name)
    assert second.id == first.id
    assert second.epoch > first.epoch
    assert ends(raw, topic) == (2, 2)  # the second waited for the markers of the first
    found = fetch(raw, fetch_request(topic_id, 0, isolation_level=READ_COMMITTED))
    assert [(one.producer_id, one.first_offset) for one in found.aborted_transactions or ()] == [
        (first.id, 0)
    ]
    assert_fenced(first, topic, group)
    for version in served_versions(raw, InitProducerIdRequest, 3):
        before = (first.id, first.epoch)
        code = init_producer_id(raw, first.name, producer=before, version=version).error_code
        fenced = ErrorCode.PRODUCER_FENCED if version >= 4 else ErrorCode.INVALID_PRODUCER_EPOCH
        assert_error(code, fenced)
    assert second.send(topic, b"2").base_offset == 2
    second.commit()
    comes_to(lambda: ends(raw, topic), (4, 4))


@pytest.mark.parametrize("committed", [True, False], ids=["commit", "abort"])
def test_every_end_txn_version_commits_and_aborts(
    raw: RawClient, new_producer: NewProducer, topic: str, committed: bool
) -> None:
    """From version 5 on, the response carries the producer's next epoch."""
    producer = new_producer()
    used = served_versions(
        raw, EndTxnRequest, last=BUMPING_END_VERSION - (not producer.is_implicit)
    )
    for number, version in enumerate(used):
        before = (producer.id, producer.epoch)
        assert producer.send(topic, b"1").base_offset == 2 * number
        answer = producer.end(committed=committed, version=version)
        assert_none(answer.error_code)
        bumped = (before[0], before[1] + 1) if version >= BUMPING_END_VERSION else (-1, -1)
        assert (answer.producer_id, answer.producer_epoch) == bumped
        # A batch of the same epoch could still come before the marker.
        comes_to(lambda: ends(raw, topic)[0], 2 * (number + 1))
    assert ends(raw, topic) == (2 * len(used),) * 2


def test_end_txn_can_be_retried_but_cannot_change_the_outcome(
    raw: RawClient, new_producer: NewProducer, topic: str
) -> None:
    producer = new_producer()
    for committed in (True, False):
        assert_none(producer.send(topic, b"1").error_code)
        before = (producer.id, producer.epoch)
        first = producer.end(committed=committed)
        producer.id, producer.epoch = before
        again = producer.end(committed=committed)
        assert (again.error_code, again.producer_id, again.producer_epoch) == (
            0,
            first.producer_id,
            first.producer_epoch,
        )
        producer.id, producer.epoch = before
        changed = producer.end(committed=not committed)
        assert_error(changed.error_code, ErrorCode.INVALID_TXN_STATE)
        producer.init()
    comes_to(lambda: ends(raw, topic), (4, 4))


def test_committing_without_an_open_transaction_is_an_invalid_state(
    new_producer: NewProducer,
) -> None:
    producer = new_producer()
    before = producer.epoch
    nothing = producer.end(committed=True)
    assert_error(nothing.error_code, ErrorCode.INVALID_TXN_STATE)
    answer = producer.end(committed=False)
    if producer.is_implicit:
        assert (answer.error_code, answer.producer_epoch) == (0, before + 1)
    else:
        assert_error(answer.error_code, ErrorCode.INVALID_TXN_STATE)


def test_a_producer_id_that_does_not_match_the_transactional_id_is_refused(
    new_producer: NewProducer, topic: str
) -> None:
    producer = new_producer()
    producer.id += 1_000_000
    for version in served_versions(producer.raw, EndTxnRequest, last=5):
        code = producer.end(committed=False, version=version).error_code
        assert_error(code, ErrorCode.INVALID_PRODUCER_ID_MAPPING)
    assert_error(producer.add(topic, 0), ErrorCode.INVALID_PRODUCER_ID_MAPPING)


@pytest.mark.parametrize("version", range(3, 12))
@pytest.mark.marked(Newer.VERIFICATION)
def test_a_produce_to_a_partition_not_added_to_the_transaction_is_refused(
    raw: RawClient, new_producer: NewProducer, topic: str, version: int
) -> None:
    """Produce versions before 12 do not add the partition themselves."""
    producer = new_producer()
    refused = ErrorCode.INVALID_TXN_STATE if version < 11 else ErrorCode.TRANSACTION_ABORTABLE
    assert_unverified(lambda: producer.produce(topic, b"1", version=version).error_code, refused)
    assert ends(raw, topic) == (0, 0)


@pytest.mark.parametrize("version", range(4))
def test_every_add_partitions_to_txn_version_adds_the_partition(
    raw: RawClient, new_producer: NewProducer, topic: str, version: int
) -> None:
    producer = new_producer()
    assert_none(producer.add(topic, 0, version=version))
    assert producer.produce(topic, b"1", version=Prefer(11)).base_offset == 0
    assert_none(producer.end(committed=True, version=Prefer(4)).error_code)
    comes_to(lambda: ends(raw, topic), (2, 2))


def test_transactions_v2_fence_the_epoch_of_the_previous_transaction(
    raw: RawClient, new_producer: NewProducer, topic: str
) -> None:
    """With transaction.version 1, the same epoch serves many transactions."""
    producer = new_producer()
    assert_none(producer.send(topic, b"1").error_code)
    before = producer.epoch
    producer.commit()
    comes_to(lambda: ends(raw, topic), (2, 2))
    if not producer.is_implicit:
        assert producer.epoch == before
        assert producer.send(topic, b"2").base_offset == 2
        return
    assert producer.epoch == before + 1
    producer.epoch = before
    late = producer.produce(topic, b"2", sequence=1, version=IMPLICIT_PRODUCE_VERSION)
    assert_error(late.error_code, ErrorCode.INVALID_PRODUCER_EPOCH)
    producer.epoch = before + 1
    assert producer.send(topic, b"2").base_offset == 2


def test_a_transaction_is_described_and_listed(
    raw: RawClient, new_producer: NewProducer, topic: str, transactional_id: str
) -> None:
    producer = new_producer(timeout_ms=50_000)

    def listed(*states: str) -> list[tuple[str, str]]:
        request = ListTransactionsRequest(
            state_filters=list(states), producer_id_filters=[producer.id]
        )
        answer = raw.ask(request, 0, ListTransactionsResponse)
        assert_none(answer.error_code)
        return [(one.transactional_id, one.transaction_state) for one in answer.transaction_states]

    name = producer.name
    empty = describe_transaction(raw, name)
    assert (empty.error_code, empty.transaction_state, empty.topics) == (0, "Empty", [])
    started = now_ms()
    assert_none(producer.send(topic, b"1").error_code)
    found = describe_transaction(raw, name)
    assert (found.error_code, found.transaction_state) == (0, "Ongoing")
    assert (found.producer_id, found.producer_epoch) == (producer.id, producer.epoch)
    assert found.transaction_timeout_ms == 50_000
    assert abs(found.transaction_start_time_ms - started) < 60_000
    assert [(one.topic, one.partitions) for one in found.topics] == [(topic, [0])]
    assert listed() == listed("Ongoing") == [(name, "Ongoing")]
    assert listed("Empty") == []
    producer.commit()
    comes_to(lambda: describe_transaction(raw, name).transaction_state, "CompleteCommit")
    assert listed("CompleteCommit") == [(name, "CompleteCommit")]
    assert describe_transaction(raw, name).topics == []
    absent = describe_transaction(raw, transactional_id)  # no producer has used it
    assert_error(absent.error_code, ErrorCode.TRANSACTIONAL_ID_NOT_FOUND)
