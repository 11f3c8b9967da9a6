"""Ensures that a partition is in a transaction before its first records are written.

Producers at transaction.version 2 leave it to the leader to add the partition. Older ones add it
themselves, and the leader verifies that. A remote coordinator gets one request at a time, with the
entries that have queued up meanwhile. Entries move on as soon as their coordinator is replaced.

Source: KIP-890, Kafka's AddPartitionsToTxnManager.
"""

from typing import TYPE_CHECKING, Any, Final, NamedTuple

import trio

from kbroker.broker.coordinators.runtime.peers import until_replaced
from kbroker.common.containment import contained
from kbroker.controller.image.parts import NO_LEADER
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)

from .state import BUMPS_EPOCH_SINCE, by_topic

if TYPE_CHECKING:
    from collections.abc import Coroutine, Mapping, Sequence

    from kbroker.broker.coordinators.runtime.lazy import LazyCoordinator
    from kbroker.broker.coordinators.runtime.peers import Peers
    from kbroker.config import BrokerConfig

    from .coordinator import TransactionCoordinator
    from .rules import ProducerAndEpoch
    from .state import TopicPartition

    Codes = Mapping[TopicPartition, ErrorCode]

ENTRIES_A_REQUEST_MAX: Final = 1_000


class Entry(NamedTuple):
    """The partitions that a producer begins to write to."""

    transactional_id: str
    producer: ProducerAndEpoch
    partitions: Sequence[TopicPartition]
    adds: bool  # False to only verify that they were added


class _Gathered:
    """An entry that waits for a remote coordinator's decision."""

    __slots__ = ("codes", "entry", "is_decided")

    def __init__(self, entry: Entry) -> None:
        self.entry = entry
        self.codes: Codes = {}
        self.is_decided = trio.Event()


class TransactionGate:
    """Adds this broker's partitions to transactions, or verifies that they were added."""

    def __init__(
        self,
        node_id: int,
        config: BrokerConfig,
        transactions: LazyCoordinator[TransactionCoordinator],
        peers: Peers,
    ) -> None:
        self._node_id = node_id
        self._config = config
        self._transactions = transactions
        self._peers = peers
        self._nursery: trio.Nursery | None = None
        self._gathered: dict[int, list[_Gathered]] = {}  # by broker

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run the tasks that send to remote coordinators, until cancelled."""
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            task_status.started()
            await trio.sleep_forever()

    def enter(self, entry: Entry) -> Codes | Coroutine[Any, Any, Codes]:
        """Return an error code for each partition, which is NONE if it may be written to.

        A partition cannot be added while the previous transaction's markers are being written. That
        is retried for `add.partitions.to.txn.retry.backoff.max.ms`.
        """
        codes = self._ask(entry)
        if isinstance(codes, dict) and not (entry.adds and _has_to_wait(codes)):
            return codes
        return self._enter(entry, codes)

    async def _enter(self, entry: Entry, codes: Codes | Coroutine[Any, Any, Codes]) -> Codes:
        gives_up_at = (
            trio.current_time() + self._config.add_partitions_to_txn_retry_backoff_max_ms / 1000
        )
        while True:
            found = codes if isinstance(codes, dict) else await codes  # type: ignore[misc]
            if not (entry.adds and _has_to_wait(found)) or trio.current_time() >= gives_up_at:
                return found
            await trio.sleep(self._config.add_partitions_to_txn_retry_backoff_ms / 1000)
            codes = self._ask(entry)

    def _ask(self, entry: Entry) -> Codes | Coroutine[Any, Any, Codes]:
        transactions = self._transactions.get()
        leader = transactions.leader_for(entry.transactional_id)
        if leader == NO_LEADER:
            return _all(entry, ErrorCode.COORDINATOR_NOT_AVAILABLE)
        if leader != self._node_id:
            return self._ask_other(leader, entry)
        if not entry.adds:
            try:
                codes = transactions.verify(
                    entry.transactional_id, entry.producer, entry.partitions
                )
            except RequestError as error:
                return _all(entry, error.code)
            return _told(codes) if isinstance(codes, dict) else _told_later(codes)
        code = transactions.join(
            entry.transactional_id, entry.producer, entry.partitions, BUMPS_EPOCH_SINCE
        )
        return _all(entry, code) if isinstance(code, ErrorCode) else _later(entry, code)

    # Other coordinators

    async def _ask_other(self, broker_id: int, entry: Entry) -> Codes:
        mine = _Gathered(entry)
        waiting = self._gathered.get(broker_id)
        if waiting is None:
            waiting = self._gathered[broker_id] = []
            assert self._nursery is not None, "the gate is not running"
            self._nursery.start_soon(self._send_gathered, broker_id)
        waiting.append(mine)
        leader_for = self._transactions.get().leader_for
        with until_replaced(self._peers, lambda: leader_for(entry.transactional_id) != broker_id):
            await mine.is_decided.wait()
        if mine.is_decided.is_set() and leader_for(entry.transactional_id) == broker_id:
            return mine.codes
        mine.is_decided.set()  # so that it is not sent to the old coordinator any more
        codes = self._ask(entry)
        return codes if isinstance(codes, dict) else await codes  # type: ignore[misc]

    async def _send_gathered(self, broker_id: int) -> None:
        """Send a broker's queued entries, one request at a time, until none remain."""
        while gathered := self._gathered[broker_id]:
            sent: dict[str, _Gathered] = {}
            left: list[_Gathered] = []
            for each in gathered:
                if each.is_decided.is_set():
                    continue
                # The request can name a transactional id once.
                if each.entry.transactional_id in sent or len(sent) == ENTRIES_A_REQUEST_MAX:
                    left.append(each)
                else:
                    sent[each.entry.transactional_id] = each
            self._gathered[broker_id] = left
            if not sent:
                continue
            codes: dict[str, Codes] = {}
            with contained(f"AddPartitionsToTxn to broker {broker_id}"):
                codes = await self._answer_of(broker_id, [each.entry for each in sent.values()])
            for transactional_id, each in sent.items():
                each.codes = codes.get(transactional_id) or _all(
                    each.entry, ErrorCode.NETWORK_EXCEPTION
                )
                each.is_decided.set()
        del self._gathered[broker_id]

    async def _answer_of(self, broker_id: int, entries: list[Entry]) -> dict[str, Codes]:
        """Send AddPartitionsToTxn to a broker, and return the codes by transactional id."""
        request = AddPartitionsToTxnRequest(transactions=[_transaction(each) for each in entries])
        try:
            response = await self._peers.ask(broker_id, request)
        except RequestError as error:
            return {each.transactional_id: _all(each, error.code) for each in entries}
        if response.error_code:
            code = ErrorCode(response.error_code)
            return {each.transactional_id: _all(each, code) for each in entries}
        return {
            result.transactional_id: _told(
                {
                    (topic.name, partition.partition_index): ErrorCode(
                        partition.partition_error_code
                    )
                    for topic in result.topic_results
                    for partition in topic.results_by_partition
                }
            )
            for result in response.results_by_transaction
        }


def _has_to_wait(codes: Codes) -> bool:
    return ErrorCode.CONCURRENT_TRANSACTIONS in codes.values()


def _told(codes: Codes) -> Codes:
    """Translate the coordinator's PRODUCER_FENCED to a partition's INVALID_PRODUCER_EPOCH."""
    return {
        key: ErrorCode.INVALID_PRODUCER_EPOCH if code is ErrorCode.PRODUCER_FENCED else code
        for key, code in codes.items()
    }


async def _told_later(codes: Coroutine[Any, Any, Codes]) -> Codes:
    return _told(await codes)


def _all(entry: Entry, code: ErrorCode) -> Codes:
    return _told(dict.fromkeys(entry.partitions, code))


async def _later(entry: Entry, code: Coroutine[Any, Any, ErrorCode]) -> Codes:
    return _all(entry, await code)


def _transaction(entry: Entry) -> AddPartitionsToTxnTransaction:
    return AddPartitionsToTxnTransaction(
        transactional_id=entry.transactional_id,
        producer_id=entry.producer.producer_id,
        producer_epoch=entry.producer.epoch,
        verify_only=not entry.adds,
        topics=[
            AddPartitionsToTxnTopic(name=name, partitions=indexes)
            for name, indexes in by_topic(entry.partitions).items()
        ],
    )
