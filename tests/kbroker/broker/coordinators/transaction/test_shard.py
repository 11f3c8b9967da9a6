"""Producers of one transactional id fence each other, end transactions, and recover from errors.

This goes on across coordinator restarts until the epochs are exhausted. A fenced producer can never
write again, and a transaction ends as it was decided.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from kbroker.broker.coordinators.runtime.deadlines import Deadlines
from kbroker.broker.coordinators.runtime.result import Now, Parked
from kbroker.broker.coordinators.transaction.records import TransactionStored, decode, encode
from kbroker.broker.coordinators.transaction.rules import NeedsProducerId, ProducerAndEpoch
from kbroker.broker.coordinators.transaction.shard import (
    MarkersDue,
    Task,
    TransactionEvent,
    TransactionResult,
    TransactionShard,
)
from kbroker.broker.coordinators.transaction.state import EPOCH_EXHAUSTED, State, Transaction
from kbroker.common.releases.release import DEFAULT
from kbroker.config import BrokerConfig
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from collections.abc import Callable, Collection


NAME = "tx"
WHERE = ("t", 0)
TIMEOUT_MS = 60_000
COMMITS = {State.PREPARE_COMMIT: True, State.PREPARE_ABORT: False}


@dataclass
class Producer:
    """An application instance, with the producer id and epoch that it knows."""

    known: ProducerAndEpoch


class Coordinator:
    """One shard, whose records are committed as soon as they are written."""

    def __init__(self, version: int, release: str = DEFAULT.name) -> None:
        self.config = BrokerConfig({"kbroker.release": release})
        self.version = version
        self.log: list[tuple[bytes, bytes | None]] = []
        self.next_id = 1000
        self.now = Now(0, 1_700_000_000_000)
        self.load()

    def load(self) -> None:
        self.tasks: list[Task] = []
        tasks = Parked[Task]()
        deadlines = Deadlines[TransactionEvent]()
        self.shard = TransactionShard(0, self.config, deadlines, tasks, lambda: self.version)
        for key, value in self.log:
            self.shard.replay(decode(key, value))
        self._take(self.shard.on_loaded(self.now))

    def _take(self, result: TransactionResult) -> None:
        self.log += (encode(record, self.version) for record in result.records)
        self.shard.replay_written(result, len(self.log), len(self.log))
        self.tasks += (task for _, task in result.answers)
        if result.on_commit is not None:
            self._take(self.shard.committed(result.on_commit, self.now))

    @property
    def current(self) -> Transaction | None:
        return self.shard.transactions.get(NAME)

    def init(self, expected: ProducerAndEpoch | None) -> ProducerAndEpoch | None:
        """Run InitProducerId. Return None if the producer has to retry."""
        found = self._decide(
            lambda new_id: self.shard.decide_init(NAME, TIMEOUT_MS, expected, new_id, self.now)
        )
        return _known(found) if found.state is State.EMPTY else None

    def join(self, producer: ProducerAndEpoch, where: tuple[str, int] = WHERE) -> Transaction:
        version = self.version
        return self._decide(
            lambda _: self.shard.decide_join(NAME, producer, [where], version, self.now)
        )

    def end(self, producer: ProducerAndEpoch, *, is_commit: bool) -> ProducerAndEpoch:
        """End the transaction and return the producer's next id and epoch."""
        found = self._decide(
            lambda new_id: self.shard.decide_end(
                NAME, producer, self.version, new_id, self.now, is_commit=is_commit
            )
        )
        if found.state in COMMITS:
            found = found.completed(0)
        return _known(found)

    def time_out(self) -> None:
        self._decide(lambda new_id: self.shard.decide_fence(NAME, new_id, self.now))

    def complete(self) -> Transaction:
        """Complete the transaction as if its markers were written, and return it as decided."""
        task = self.tasks.pop()
        assert isinstance(task, MarkersDue)
        result = self.shard.decide_completion(NAME, task.transaction, self.now)
        assert result is not None
        self._take(result)
        return task.transaction

    def _decide(self, decide: Callable[[int], TransactionResult]) -> Transaction:
        try:
            result = decide(-1)
        except NeedsProducerId:
            self.next_id += 1
            result = decide(self.next_id)
        self._take(result)
        assert isinstance(result.response, Transaction)
        return result.response


def _known(transaction: Transaction) -> ProducerAndEpoch:
    return ProducerAndEpoch(transaction.producer_id, transaction.producer_epoch)


def unless[T](codes: Collection[ErrorCode], ask: Callable[[], T]) -> T | None:
    """Return the result of `ask`, or None if it fails with one of `codes`."""
    try:
        return ask()
    except RequestError as error:
        if error.code not in codes:
            raise
        return None


@pytest.mark.parametrize("version", [0, 2])
def test_each_transaction_times_out_from_its_own_first_partition(version):
    coordinator = Coordinator(version)
    producer = coordinator.init(None)
    for _ in range(2):
        timer_ms, started_ms = coordinator.now.timer_ms, coordinator.join(producer).started_ms
        now = coordinator.now = Now(timer_ms + TIMEOUT_MS, started_ms + TIMEOUT_MS)
        assert len(coordinator.join(producer, ("t", 1)).partitions) == 2
        assert not coordinator.shard.is_overdue(NAME, now)
        # Either clock is enough by itself.
        assert coordinator.shard.is_overdue(NAME, Now(now.timer_ms, now.wall_ms + 1))
        assert coordinator.shard.is_overdue(NAME, Now(now.timer_ms + 1, now.wall_ms))
        producer = coordinator.end(producer, is_commit=True)
        coordinator.complete()


FENCED = (ErrorCode.PRODUCER_FENCED, ErrorCode.INVALID_PRODUCER_ID_MAPPING)
EARLY = ErrorCode.CONCURRENT_TRANSACTIONS


class Producers(RuleBasedStateMachine):
    """The producers of one transactional id."""

    @initialize(version=st.sampled_from([0, 1, 2]), left=st.integers(0, 6))
    def start(self, version: int, left: int) -> None:
        """Start with a producer id that has `left` epochs remaining."""
        self.coordinator = Coordinator(version)
        self.latest = Producer(ProducerAndEpoch(1, EPOCH_EXHAUSTED - left))
        self.replaced: list[Producer] = []
        self.seen = [self.latest.known]
        self.is_open = False  # as its producer knows it
        stored = Transaction(*self.latest.known, TIMEOUT_MS, State.EMPTY, 0)
        self.coordinator.log.append(encode(TransactionStored(NAME, stored), version))
        self.coordinator.load()

    @property
    def state(self) -> State:
        assert self.coordinator.current is not None
        return self.coordinator.current.state

    @rule()
    def another_takes_over(self) -> None:
        known = unless((EARLY,), lambda: self.coordinator.init(None))
        if known is not None:
            self.replaced.append(self.latest)
            self.latest = Producer(known)
            self.is_open = False

    @rule()
    def it_writes(self) -> None:
        if unless((EARLY, *FENCED), lambda: self.coordinator.join(self.latest.known)):
            self.is_open = True
            assert self.state is State.ONGOING

    @precondition(lambda self: self.is_open and self.state is State.ONGOING)
    @rule(is_commit=st.booleans())
    def it_ends(self, is_commit: bool) -> None:
        asked = self.latest.known
        told = self.coordinator.end(asked, is_commit=is_commit)
        assert COMMITS[self.state] is is_commit
        early: list[Callable[[], object]] = [
            lambda: self.coordinator.end(asked, is_commit=is_commit),
            lambda: self.coordinator.end(asked, is_commit=not is_commit),
            # The producer has the response and starts the next transaction.
            lambda: self.coordinator.join(told),
            lambda: self.coordinator.end(told, is_commit=False),
            lambda: self.coordinator.init(told),
        ]
        for ask in early:
            with pytest.raises(RequestError) as refused:
                ask()
            assert refused.value.code is EARLY
        assert self.coordinator.complete().is_commit is is_commit
        # The response was lost, and the request is retried.
        assert self.coordinator.end(asked, is_commit=is_commit) == told
        with pytest.raises(RequestError) as refused:
            self.coordinator.end(asked, is_commit=not is_commit)
        assert refused.value.code is ErrorCode.INVALID_TXN_STATE
        self.latest.known = told
        self.is_open = False

    @precondition(lambda self: self.state is State.ONGOING)
    @rule()
    def it_times_out(self) -> None:
        self.coordinator.time_out()
        assert self.state is State.PREPARE_ABORT
        assert self.coordinator.current is not None
        assert self.coordinator.current.producer_epoch == self.latest.known.epoch + 1

    @rule()
    def it_comes_back_after_an_error(self) -> None:
        # Kafka, too, cannot go on if the last epoch went to an abort that it does not know of.
        refusals = (EARLY, *FENCED, ErrorCode.UNKNOWN_SERVER_ERROR)
        known = unless(refusals, lambda: self.coordinator.init(self.latest.known))
        if known is not None:
            self.latest.known = known
            self.is_open = False

    @precondition(lambda self: self.coordinator.tasks)
    @rule()
    def markers_are_written(self) -> None:
        decided = self.coordinator.complete()
        assert not decided.is_commit  # commits are completed where they are decided
        assert self.state is State.COMPLETE_ABORT

    @rule()
    def the_coordinator_restarts(self) -> None:
        before = self.coordinator.current
        self.coordinator.load()
        after = self.coordinator.current
        assert before is not None
        assert after is not None
        assert (_known(after), after.state) == (_known(before), before.state)
        assert after.partitions == before.partitions

    @invariant()
    def who_is_replaced_cannot_write(self) -> None:
        for producer in self.replaced:
            with pytest.raises(RequestError):
                self.coordinator.join(producer.known)
            if self.state is not State.EMPTY and not self.coordinator.tasks:
                with pytest.raises(RequestError):
                    self.coordinator.end(producer.known, is_commit=True)

    @invariant()
    def epochs_only_rise_and_ids_are_not_used_again(self) -> None:
        assert self.coordinator.current is not None
        known = _known(self.coordinator.current)
        assert 0 <= known.epoch <= EPOCH_EXHAUSTED + 1
        if known != self.seen[-1]:
            assert known > self.seen[-1]
            self.seen.append(known)


TestProducers = Producers.TestCase
TestProducers.settings = settings(max_examples=60, stateful_step_count=30, deadline=None)


@pytest.mark.parametrize("release", ["3.9", DEFAULT.name])
@pytest.mark.parametrize(
    ("act", "in_3_9"),
    [
        (lambda at, own: at.join(own._replace(epoch=9)), ErrorCode.PRODUCER_FENCED),
        (lambda at, own: at.init(own._replace(producer_id=9)), ErrorCode.PRODUCER_FENCED),
        (lambda at, own: at.end(own, is_commit=False), ErrorCode.INVALID_TXN_STATE),
        (lambda at, own: at.end(own, is_commit=True), ErrorCode.CONCURRENT_TRANSACTIONS),
        (lambda at, own: at.join(own), ErrorCode.CONCURRENT_TRANSACTIONS),
        (lambda at, own: at.init(own), ErrorCode.CONCURRENT_TRANSACTIONS),
    ],
    ids=["old epoch", "other id", "opposite end", "same end", "next partition", "init"],
)
def test_only_3_9_reports_a_final_error_while_markers_are_written(release, act, in_3_9):
    coordinator = Coordinator(0, release)
    producer = coordinator.init(None)
    coordinator.join(producer)
    coordinator.end(producer, is_commit=True)
    with pytest.raises(RequestError) as raised:
        act(coordinator, producer)
    assert raised.value.code is (in_3_9 if release == "3.9" else ErrorCode.CONCURRENT_TRANSACTIONS)


@pytest.mark.parametrize("release", ["3.9", "4.3", DEFAULT.name])
def test_only_3_9_keeps_the_start_time_after_init_producer_id_until_it_reloads(release):
    coordinator = Coordinator(0, release)
    producer = coordinator.init(None)
    assert coordinator.current.started_ms == -1
    coordinator.join(producer)
    coordinator.end(producer, is_commit=True)
    coordinator.complete()
    for _ in range(2):
        coordinator.init(None)
        expected = coordinator.now.wall_ms if release == "3.9" else -1
        assert coordinator.current.started_ms == expected
    coordinator.load()
    assert coordinator.current.started_ms == -1
