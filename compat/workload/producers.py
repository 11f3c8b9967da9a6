"""A producer of the workload, which writes in bursts to all partitions of its application."""

import time
from collections import Counter
from itertools import batched
from math import inf
from typing import TYPE_CHECKING, NamedTuple

from kbroker.compat.behaviour.idempotent_producer import new_producer
from kbroker.compat.behaviour.topic_requests import assert_none, describe, now_ms
from kbroker.compat.behaviour.transactions import IMPLICIT_PRODUCE_VERSION, TransactionalProducer
from kbroker.compat.kit.producers import ProducerState
from kbroker.compat.kit.waiting import read_until
from kbroker.compat.marks import Invariant
from kbroker.compat.served import Prefer
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)

from .clients import Client, by_topic
from .ledger import Broken, Partition, Transaction, Written
from .settings import Setting, value_of

if TYPE_CHECKING:
    from collections.abc import Sequence

    from .clients import Shared

BURSTS, MANY_BURSTS = 20, 120  # only an application's first producer may have many
# Of requests in a burst. A broker remembers as many batches of an idempotent producer.
IN_FLIGHT_MAX = 5
IDLE_SHARE = 0.25  # of the workload's time
BACKLOG_SHARE = 0.6  # of the first producer's bursts
RECONNECTS = 3
LARGE_EVERY, LARGE_VALUE_BYTES, LARGE_BATCH_RECORDS = 25, 200_000, 200  # the first in bursts
ENDS_SHARE, COMMITS_SHARE = 0.7, 0.7  # of the bursts that end a transaction, and of those ends
# The timeout is shorter than the workload. A transaction ends after the first burst that finds it
# old, and a pause of the producer can add to that. If it lasts longer still, something was late.
TRANSACTION_TIMEOUT_MS, TRANSACTION_OLD_S, TRANSACTION_DUE_S = 35_000, 5, 25
NEWEST_VERSION = Prefer(13)
# While the markers of the last transaction are written. Kafka may translate one into the other.
NOT_YET = (ErrorCode.CONCURRENT_TRANSACTIONS, ErrorCode.NOT_ENOUGH_REPLICAS)


class Write(NamedTuple):
    request: ProduceRequest
    batches: dict[Partition, list[Written]]


class Producer(Client):
    def __init__(self, shared: Shared, number: int) -> None:
        super().__init__(shared, number)
        if number and Setting.PLAIN_SECOND_PRODUCER in self.settings:
            self.settings = frozenset()
        self.bursts = MANY_BURSTS if Setting.MANY_WRITES in self.settings and not number else BURSTS
        self.bursts_done = 0
        is_unreplicated = self.settings & {Setting.ACKS_0, Setting.ACKS_1}
        self._acks = int(Setting.ACKS_1 in self.settings) if is_unreplicated else -1
        self._codec = Codec[value_of(self.settings, "codec").upper() or "NONE"]
        self._state = ProducerState()
        self._transaction: Transaction | None = None
        self._partitions = shared.partitions  # those of the open transaction, if there is one
        self._sequences: Counter[tuple[int, int, Partition]] = Counter()  # by id and epoch too
        self._serial = 0
        self._began_at = 0.0  # the last transaction

    def prepare(self) -> None:
        super().prepare()
        if Setting.TRANSACTIONAL in self.settings:
            self._state = self.new_transactional_producer(TRANSACTION_TIMEOUT_MS)
        elif Setting.IDEMPOTENT in self.settings:
            self._state = ProducerState(new_producer(self.raw), 0)

    def run(self) -> None:
        try:
            self._write()
        except TimeoutError:
            if not self._acks and self.shared.grown_at > self.step_began + self.timeout_s / 2:
                self.shared.note_lateness(-inf)  # the broker is still working off earlier writes
            raise

    def _write(self) -> None:
        seconds = self.shared.conditions.seconds
        idle_s = seconds * IDLE_SHARE if Setting.IDLE in self.settings else 0
        reconnects = self.random.sample(range(BURSTS), RECONNECTS)  # the last connection lasts
        due = time.monotonic()
        deadline = due + seconds + self.shared.conditions.patience_s
        while self.bursts_done < self.bursts and time.monotonic() < deadline:
            self.step_began = time.monotonic()
            writes = self._burst()
            if Setting.RECONNECTS in self.settings and self.bursts_done in reconnects:
                self._reconnect(writes)
            is_old = time.monotonic() - self._began_at > TRANSACTION_OLD_S
            if self.random.random() < ENDS_SHARE or is_old:
                self._end_transaction()
            self.bursts_done += 1
            if not self.number and self.bursts_done >= BACKLOG_SHARE * self.bursts:
                self.shared.has_backlog = True
            due += (seconds - idle_s) / self.bursts * self.random.uniform(0.5, 1.5)
            if self.bursts_done == self.bursts // 2:
                due = max(due, time.monotonic()) + idle_s
            self.shared.sleep(due - time.monotonic())
        self.shared.has_backlog |= not self.number  # also if its time has run out
        self._end_transaction()
        self._await_earlier_requests()
        if not self._acks:  # such a client has nothing to wait for before it closes
            self._burst()
            self.close()

    def _burst(self) -> list[Write]:
        writes = []
        if isinstance(self._state, TransactionalProducer) and self._transaction is None:
            writes.append(self._begin_transaction(self._state))
        count = (IN_FLIGHT_MAX if self._acks else 2 * IN_FLIGHT_MAX) - len(writes)
        rest = [self._new_write(self._some(self._partitions)) for _ in range(count - 1)]
        is_large = Setting.LARGE_RECORDS in self.settings and self.bursts_done % LARGE_EVERY == 1
        rest.append(self._new_write([self.random.choice(self._partitions)], is_large=is_large))
        self._send(rest)
        return writes + rest

    def _send(self, writes: Sequence[Write]) -> None:
        if not self._acks:
            for one in writes:
                self.raw.send_only(one.request, self._version)
            return
        in_flight = IN_FLIGHT_MAX if Setting.PIPELINED in self.settings else 1
        for some in batched(writes, in_flight, strict=False):
            sent = [self.raw.send(one.request, self._version) for one in some]
            for one, correlation_id in zip(some, sent, strict=True):
                self._judge(one, self.raw.receive(correlation_id, self._version, ProduceResponse))

    def _judge(self, write: Write, response: ProduceResponse) -> None:
        answered = []
        for topic in response.responses:
            for one in topic.partition_responses:
                assert_none(one.error_code)
                answered.append(self.shared.partition(topic.name, topic.topic_id, one.index))
                batch = write.batches.get(answered[-1], ())
                self.ledger.acknowledged(batch, one.base_offset, self._acks)
        if sorted(answered) != sorted(write.batches):
            raise Broken(Invariant.RESPONSES, "the response has other partitions than the request")

    def _begin_transaction(self, state: TransactionalProducer) -> Write:
        """Write to each partition of a new transaction, so that no later write needs a retry."""
        self._transaction, self._partitions = Transaction(), self._some(self.shared.partitions)
        self._began_at = time.monotonic()
        if not state.is_implicit:
            for topic, numbers in by_topic(self._partitions).items():
                assert_none(state.add(topic, *numbers))
        write = self._new_write(self._partitions)
        response = read_until(
            lambda: self.raw.ask(write.request, self._version, ProduceResponse),
            lambda found: all(
                one.error_code not in NOT_YET
                for topic in found.responses
                for one in topic.partition_responses
            ),
            timeout_s=self.timeout_s,
        )
        self._judge(write, response)
        self.shared.note_lateness(self._began_at)
        self.raw.due_at = self._began_at + TRANSACTION_DUE_S
        return write

    def _end_transaction(self) -> None:
        if isinstance(self._state, TransactionalProducer) and self._transaction is not None:
            self._transaction.commits = self.random.random() < COMMITS_SHARE
            assert_none(self._state.end(committed=self._transaction.commits).error_code)
            self._transaction, self.raw.due_at = None, inf

    def _reconnect(self, last: Sequence[Write]) -> None:
        """Repeat the last writes as if their responses were lost, and go on with a new epoch."""
        self._await_earlier_requests()
        self.connect()
        if self._state.id < 0:
            return
        self._send(last)
        if isinstance(self._state, TransactionalProducer):
            self._state.raw = self.raw
            self._state.init()  # which aborts the transaction
            self._transaction = None
        else:
            self._state.epoch += 1  # as clients do after a failed batch (KIP-360)

    def _await_earlier_requests(self) -> None:
        """Wait until the writes with acks=0 are done. A broker serves a connection in order."""
        self.step_began = time.monotonic()
        assert_none(describe(self.raw, self._partitions[0].topic).error_code)

    @property
    def _version(self) -> Prefer:
        is_explicit = isinstance(self._state, TransactionalProducer) and not self._state.is_implicit
        return Prefer(IMPLICIT_PRODUCE_VERSION - 1) if is_explicit else NEWEST_VERSION

    def _some(self, partitions: Sequence[Partition]) -> list[Partition]:
        count = self.random.choice((1, 1, 1, self.random.randint(1, len(partitions))))
        return self.random.sample(partitions, count)

    def _new_write(self, partitions: Sequence[Partition], *, is_large: bool = False) -> Write:
        batches = {one: self._new_records(one, is_large=is_large) for one in partitions}
        topics = [
            TopicProduceData(
                name=topic,
                topic_id=self.shared.topics[topic].topic_id,
                partition_data=[
                    PartitionProduceData(index=n, records=self._batch(batches[Partition(topic, n)]))
                    for n in numbers
                ],
            )
            for topic, numbers in by_topic(partitions).items()
        ]
        request = ProduceRequest(acks=self._acks, timeout_ms=30_000, topic_data=topics)
        if isinstance(self._state, TransactionalProducer):
            request.transactional_id = self._state.name
        return Write(request, batches)

    def _batch(self, written: Sequence[Written]) -> bytes:
        state = self._state
        key = state.id, state.epoch, written[0].partition
        sequence = self._sequences[key]
        self._sequences[key] += len(written)
        return build_batch(
            [one.record for one in written],
            codec=self._codec,
            producer_id=state.id,
            producer_epoch=state.epoch,
            base_sequence=sequence if state.id >= 0 else -1,
            is_transactional=state.is_transactional,
        )

    def _new_records(self, partition: Partition, *, is_large: bool) -> list[Written]:
        batch = []
        for _ in range(LARGE_BATCH_RECORDS if is_large else self.random.randint(1, 3)):
            self._serial += 1
            label = b"%d-%d" % (self.number, self._serial)
            record = NewRecord(now_ms(), label, b"value of " + label)
            if Setting.VARIED_RECORDS in self.settings:
                self._vary(record, label)
            batch.append(Written(partition, self.number, self._serial, record, self._transaction))
        if is_large:  # half of it can be compressed
            half = self.random.randbytes(LARGE_VALUE_BYTES // 2)
            batch[-1].record.value = half + bytes(len(half))
        for one in batch:
            self.ledger.sending(one)
        return batch

    def _vary(self, record: NewRecord, label: bytes) -> None:
        """Give a record an earlier time, and odd contents in which `label` remains once."""
        random = self.random

        def odd() -> bytes | None:
            return random.choice((None, b"", b"\0", random.randbytes(random.randint(1, 200))))

        names = random.choices(("", "trace", "trace", "größe"), k=random.randint(0, 3))
        record.timestamp -= random.randint(0, 3000)
        record.key, record.value = odd(), odd()
        record.headers = [(name, odd()) for name in names]
        match random.randrange(3):
            case 0:
                record.key = label
            case 1:
                record.value = label
            case _:
                record.headers = [*record.headers, ("label", label)]
