"""The transactional ids of one partition of __transaction_state (Kafka's
TransactionStateManager).
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.broker.coordinators.runtime.deadlines import NEVER, Deadline
from kbroker.broker.coordinators.runtime.replaced import Replaced
from kbroker.broker.coordinators.runtime.result import Result
from kbroker.common.text import count_text
from kbroker.wire.errors import ErrorCode

from . import rules
from .records import TransactionRemoved, TransactionStored
from .state import ENDED, PREPARED, State

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from kbroker.broker.coordinators.runtime.deadlines import Deadlines
    from kbroker.broker.coordinators.runtime.result import Now, Parked
    from kbroker.config import BrokerConfig

    from .records import Record
    from .rules import ProducerAndEpoch
    from .state import TopicPartition, Transaction

EXPIRED_AT_ONCE_MAX: Final = 1_000
EXPIRED_PAUSE_MS: Final = 10  # between chunks of expired ids


@dataclass(frozen=True, slots=True)
class TimeoutDue:
    """A transaction may have been open for too long."""

    transactional_id: str


@dataclass(frozen=True, slots=True)
class ExpiryDue:
    """Time to look for transactional ids that nobody uses any more."""


TransactionEvent = TimeoutDue | ExpiryDue


class Decided(NamedTuple):
    """The records of these transactional ids decide how their transactions end."""

    transactional_ids: tuple[str, ...]


class MarkersDue(NamedTuple):
    """The decision is committed: each partition of the transaction is to get its marker."""

    partition: int  # of the coordinator's topic
    transactional_id: str
    transaction: Transaction


class TimedOut(NamedTuple):
    """A transaction has been open for too long."""

    partition: int
    transactional_id: str


Task = MarkersDue | TimedOut
type TransactionResult = Result[Record, Decided, Transaction]


class TransactionShard:
    """One partition's transactional ids. Work outside the state machine goes to `tasks`."""

    def __init__(
        self,
        index: int,
        config: BrokerConfig,
        deadlines: Deadlines[TransactionEvent],
        tasks: Parked[Task],
        transaction_version: Callable[[], int],
    ) -> None:
        """Create an empty shard. `transaction_version` returns the cluster's feature level."""
        self.index = index
        # In the order of their latest records, so that those that expire are in front.
        self.transactions: dict[str, Transaction] = {}
        self._replaced: Replaced[str, Transaction] = Replaced()
        self._config = config
        self._fences_first = not config.release.behaviour.defers_errors_while_marking
        self._keeps_start_time = config.release.behaviour.keeps_transaction_start_time
        self._deadlines = deadlines
        self._tasks = tasks
        self._transaction_version = transaction_version
        self._timeouts: dict[str, Deadline[TransactionEvent]] = {}
        # For the same ids, the time of the timers at which the transaction is certainly overdue.
        self._limits_ms: dict[str, int] = {}
        self._expiry: Deadline[TransactionEvent] = Deadline(self, ExpiryDue())

    # --- decisions

    def decide_init(
        self,
        transactional_id: str,
        timeout_ms: int,
        expected: ProducerAndEpoch | None,
        new_producer_id: int,
        now: Now,
    ) -> TransactionResult:
        """Decide InitProducerId. An open transaction is aborted, and the producer must retry.

        Raises RequestError if the request is refused, and NeedsProducerId if a new id is required.
        """
        current = self.transactions.get(transactional_id)
        if current is not None and self._fences_first:
            rules.check_not_replaced(current, expected)
        if current is None or current.state is not State.ONGOING:
            following = rules.initialized(
                current, timeout_ms, expected, new_producer_id, now.wall_ms
            )
            if current is not None and self._keeps_start_time:
                following = following._replace(started_ms=current.started_ms)
            return self._become(transactional_id, following, now)
        rules.check_expected(current, expected)
        return self.decide_fence(transactional_id, new_producer_id, now)

    def decide_fence(
        self, transactional_id: str, new_producer_id: int, now: Now
    ) -> TransactionResult:
        """Abort an open transaction. Raises NeedsProducerId if a new id is required."""
        version = self._transaction_version()
        current = self.transactions[transactional_id]
        following = rules.fenced(current, version, new_producer_id, now.wall_ms)
        return self._become(transactional_id, following, now)

    def decide_join(
        self,
        transactional_id: str,
        producer: ProducerAndEpoch,
        partitions: Iterable[TopicPartition],
        client_version: int,
        now: Now,
    ) -> TransactionResult:
        """Decide AddPartitionsToTxn or AddOffsetsToTxn. Raises RequestError if refused."""
        found = self.transactions.get(transactional_id)
        if self._fences_first:
            rules.check_producer(found, *producer)
        rules.check_marked(found)
        current = rules.check_producer(found, *producer)
        following = rules.joined(current, partitions, client_version, now.wall_ms)
        return self._become(transactional_id, following, now)

    def verify(
        self,
        transactional_id: str,
        producer: ProducerAndEpoch,
        partitions: Iterable[TopicPartition],
    ) -> dict[TopicPartition, ErrorCode]:
        """Return a code for each partition, which is NONE if it is in the transaction.

        Raises RequestError if the producer does not match, or markers are being written.
        """
        current = rules.check_producer(self.transactions.get(transactional_id), *producer)
        rules.check_marked(current)
        return {
            each: ErrorCode.NONE if each in current.partitions else ErrorCode.TRANSACTION_ABORTABLE
            for each in partitions
        }

    def has_fenced(self, transactional_id: str, producer: ProducerAndEpoch) -> bool:
        """Return True if the producer's id has a later epoch, which no coordinator takes back."""
        current = self.transactions.get(transactional_id)
        return (
            current is not None
            and current.producer_id == producer.producer_id
            and current.producer_epoch > producer.epoch
        )

    def decide_end(
        self,
        transactional_id: str,
        producer: ProducerAndEpoch,
        client_version: int,
        new_producer_id: int,
        now: Now,
        *,
        is_commit: bool,
    ) -> TransactionResult:
        """Decide EndTxn.

        Raises RequestError if the request is refused, and NeedsProducerId if a new id is required.
        """
        current = self.transactions.get(transactional_id)
        if self._fences_first:
            rules.check_outcome(rules.check_producer(current, *producer), is_commit=is_commit)
        following = rules.ended(
            current,
            producer,
            client_version,
            new_producer_id,
            now.wall_ms,
            is_commit=is_commit,
        )
        return self._become(transactional_id, following, now)

    def decide_completion(
        self, transactional_id: str, decided: Transaction, now: Now
    ) -> TransactionResult | None:
        """Complete `decided` once its markers are written. Return None if it is superseded."""
        if self.transactions.get(transactional_id) is not decided:
            return None
        return self._become(transactional_id, decided.completed(now.wall_ms), now)

    def _become(self, transactional_id: str, following: Transaction, now: Now) -> TransactionResult:
        result: TransactionResult = Result(now, following)
        if following is not self.transactions.get(transactional_id):
            result.records.append(TransactionStored(transactional_id, following))
            if following.state in PREPARED:
                result.on_commit = Decided((transactional_id,))
        return result

    # --- outcomes of writes

    def committed(self, on_commit: Decided, now: Now) -> TransactionResult:
        result: TransactionResult = Result(now)
        for transactional_id in on_commit.transactional_ids:
            transaction = self.transactions.get(transactional_id)
            if transaction is not None and transaction.state in PREPARED:
                task = MarkersDue(self.index, transactional_id, transaction)
                result.answer(self._tasks, task)
        return result

    def failed(
        self, on_commit: Decided, error: ErrorCode, now: Now, *, is_appended: bool
    ) -> TransactionResult:
        """Keep waiting if the records were appended, since they may still be committed."""
        result: TransactionResult = Result(now)
        if is_appended and error is ErrorCode.COORDINATOR_NOT_AVAILABLE:
            result.on_commit = on_commit
        return result

    # --- the log

    def replay_written(
        self, result: TransactionResult, first_offset: int, committed_end: int
    ) -> None:
        for offset, record in enumerate(result.records, first_offset):
            transactional_id = record.transactional_id
            before = self.transactions.get(transactional_id)
            if offset >= committed_end:
                self._replaced.keep(transactional_id, before, offset, committed_end)
            self.replay(record)
            if before is not None and before.state is State.ONGOING:
                continue  # its deadline stays, since the wall clock also counts the broker's stalls
            if isinstance(record, TransactionStored) and record.value.state is State.ONGOING:
                self._watch(record.transactional_id, record.value, result.now)

    def replay(self, record: Record) -> None:
        """Apply a record that is in the log."""
        transactional_id = record.transactional_id
        self.transactions.pop(transactional_id, None)
        if isinstance(record, TransactionStored):
            self.transactions[transactional_id] = record.value

    def get_as_of(self, committed_end: int, transactional_id: str) -> Transaction | None:
        """Return one id's state according to the records below `committed_end`."""
        latest = self.transactions.get(transactional_id)
        return self._replaced.value_at(committed_end, transactional_id, latest)

    def all_as_of(self, committed_end: int) -> Mapping[str, Transaction]:
        """Return every id's state according to the records below `committed_end`."""
        return self._replaced.all_at(committed_end, self.transactions)

    # --- time

    def _watch(self, transactional_id: str, transaction: Transaction, now: Now) -> None:
        """Start to watch a transaction that has just begun, or was loaded."""
        if transactional_id not in self._timeouts:
            self._timeouts[transactional_id] = Deadline(self, TimeoutDue(transactional_id))
        self._limits_ms[transactional_id] = now.timer_ms + transaction.timeout_ms + 1
        self._schedule_check(transactional_id, transaction, now)

    def _schedule_check(self, transactional_id: str, transaction: Transaction, now: Now) -> None:
        """Schedule an open transaction's timeout, rounded up to Kafka's check interval."""
        left_ms = transaction.started_ms + transaction.timeout_ms + 1 - now.wall_ms
        if transaction.started_ms > now.wall_ms:
            left_ms = 0  # a clock is wrong, and may be corrected at any time
        left_ms = min(left_ms, self._limits_ms[transactional_id] - now.timer_ms)
        due_ms = now.timer_ms + max(left_ms, 1)
        interval_ms = self._config.transaction_abort_timed_out_transaction_cleanup_interval_ms
        self._deadlines.set(
            self._timeouts[transactional_id], -(-due_ms // interval_ms) * interval_ms
        )

    def is_overdue(self, transactional_id: str, now: Now) -> bool:
        """Return True if the transaction has been open for longer than its timeout.

        Only the wall clock covers the time before a load, but it may have been set back.
        """
        found = self.transactions.get(transactional_id)
        if found is None or found.state is not State.ONGOING:
            return False
        limit_ms = self._limits_ms.get(transactional_id, NEVER)
        return found.started_ms + found.timeout_ms < now.wall_ms or limit_ms <= now.timer_ms

    def on_deadline(self, event: TransactionEvent, now: Now) -> TransactionResult:
        result: TransactionResult = Result(now)
        if isinstance(event, ExpiryDue):
            self._expire(result)
            return result
        transactional_id = event.transactional_id
        transaction = self.transactions.get(transactional_id)
        if transaction is None or transaction.state is not State.ONGOING:
            del self._timeouts[transactional_id], self._limits_ms[transactional_id]
            return result
        if self.is_overdue(transactional_id, now):
            result.answer(self._tasks, TimedOut(self.index, transactional_id))
        self._schedule_check(transactional_id, transaction, now)  # again, should the abort fail
        return result

    def _expire(self, result: TransactionResult) -> None:
        now = result.now
        oldest_ms = now.wall_ms - self._config.transactional_id_expiration_ms
        for transactional_id, transaction in self.transactions.items():
            if transaction.updated_ms > now.wall_ms:
                continue  # the clock was wrong, so later entries may be older
            if transaction.updated_ms > oldest_ms or len(result.records) == EXPIRED_AT_ONCE_MAX:
                break
            if transaction.state in ENDED:
                result.records.append(TransactionRemoved(transactional_id))
        pause_ms = self._config.transaction_remove_expired_transaction_cleanup_interval_ms
        if len(result.records) == EXPIRED_AT_ONCE_MAX:
            pause_ms = min(pause_ms, EXPIRED_PAUSE_MS)
        self._deadlines.set(self._expiry, now.timer_ms + pause_ms)

    # --- lifecycle

    def summary(self) -> str:
        return count_text(len(self.transactions), "transactional id")

    def on_loaded(self, now: Now) -> TransactionResult:
        """Resume the timeouts and pending markers that the previous coordinator left."""
        result: TransactionResult = Result(now)
        decided = []
        for transactional_id, transaction in self.transactions.items():
            if transaction.state is State.ONGOING:
                self._watch(transactional_id, transaction, now)
            elif transaction.state in PREPARED:
                decided.append(transactional_id)
        if decided:
            result.on_commit = Decided(tuple(decided))
        interval_ms = self._config.transaction_remove_expired_transaction_cleanup_interval_ms
        self._deadlines.set(self._expiry, now.timer_ms + interval_ms)
        return result

    def on_unloaded(self, now: Now) -> TransactionResult:
        for deadline in self._timeouts.values():
            self._deadlines.cancel(deadline)
        self._deadlines.cancel(self._expiry)
        return Result(now)
