"""An idempotent producer that follows the rules of Java's (Sender and TransactionManager).

- Five requests may be in flight to each broker, each with one batch of every partition that has
  one ready. New batches go to a new leader even while the old one is silent, and so overtake those
  that wait there.
- A batch is retried only when it is the oldest pending one, and holds up all later batches.
- After OUT_OF_ORDER_SEQUENCE_NUMBER for the oldest batch, the producer bumps its epoch and sends
  all pending batches as new ones. If a later batch is already acknowledged, it retries instead,
  until the batch expires.
- With the feature JAVA_PRODUCER, it gives Java's name, so brokers append its requests early.

A broker remembers five batches, so these rules can repeat records or expire a stored batch with
Apache Kafka too. The producer accepts that only if it had sent five later batches before the first
refused retry, and if a broker that serves one request at a time could have stored them: the network
has lost responses, or (for an expiry) the next batch was never sent on the same connection.
"""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from dataclasses import dataclass, field
from math import inf
from typing import TYPE_CHECKING, NamedTuple

import trio

from kbroker.compat.kit import request_for
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse
from tests.sim.checks.model import Violation
from tests.sim.faults.age import SEQUENCES
from tests.sim.faults.features import AGE, JAVA_PRODUCER
from tests.sim.simulator.broker import ConnectionEnded
from tests.sim.simulator.cluster import BEGAN_MS

from .common import AGAIN_S, ANSWER_S, MAY_PASS, new_producer

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from random import Random

    from kbroker.wire.messages.produce import PartitionProduceResponse
    from tests.sim.checks.model import Model, Where
    from tests.sim.simulator.broker import Caller

    from .common import Context

    Address = tuple[str, int]

PRODUCE = 12
IN_FLIGHT_MAX = 5  # to each broker
REMEMBERED = 5  # batches of a producer, by a broker
PENDING_MAX = 10  # batches; stands for buffer.memory
REFUSED_MAX = 20  # retries of an overtaken batch; stands for delivery.timeout.ms
# While a response is overdue, the leader is looked up this often. Java does so whenever any of its
# partitions has an error.
LOOKUP_S = 0.5


@dataclass(eq=False)
class _Batch:
    number: int
    values: list[bytes]
    sequence: int | None = None  # given when it is first sent
    sent_s: float | None = None  # while it is in flight
    sent_epoch: int = -1
    later_count: int = 0  # later batches that had been sent before its last attempt
    is_overtaken: bool = False  # a later batch of this epoch is acknowledged
    refusals: int = 0
    had_successor: bool = False  # the next batch was sent behind it on the same connection
    has_lost_response: bool = False


class _Partition:
    """The batches and sequences of one partition. It reports their results to the model."""

    def __init__(self, model: Model, where: Where, name: str, sequence: int) -> None:
        self.where = where
        self.leader: Address | None = None
        self.pending: list[_Batch] = []  # oldest first
        # Java's has one epoch, but a partition keeps its old one while it has batches in flight.
        self.epoch = -1
        self._model = model
        self._name = name
        self._sequence = sequence
        self._batch_count = self._value_count = 0
        self._newest_sent = -1  # the number of a batch

    @property
    def room(self) -> int:
        """How many more batches may be added."""
        return PENDING_MAX - len(self.pending)

    @property
    def is_overdue(self) -> bool:
        """Whether a response takes unusually long."""
        due_s = trio.current_time() - AGAIN_S
        return any(each.sent_s is not None and each.sent_s < due_s for each in self.pending)

    def add(self, value_count: int) -> None:
        """Add a batch of new values."""
        first, self._value_count = self._value_count, self._value_count + value_count
        values = [b"%s:%d" % (self._name.encode(), i) for i in range(first, self._value_count)]
        self.pending.append(_Batch(self._batch_count, values))
        self._batch_count += 1

    def sendable(self) -> _Batch | None:
        """Return the batch that may be sent next, if there is one."""
        batch = next((each for each in self.pending if each.sent_s is None), None)
        if batch is None or (batch.sequence is not None and batch is not self.pending[0]):
            return None
        return batch

    def note_sent(self, batch: _Batch, previous: _Batch | None) -> None:
        """Put a batch in flight. `previous` is this partition's last one on that connection."""
        if batch.sequence is None:
            self._give_sequence(batch)
            self._newest_sent = batch.number
        if previous is not None and previous.number == batch.number - 1:
            previous.had_successor = True
        batch.sent_s, batch.sent_epoch = trio.current_time(), self.epoch
        batch.later_count = self._newest_sent - batch.number

    def _give_sequence(self, batch: _Batch) -> None:
        batch.sequence = self._sequence
        self._sequence = (self._sequence + len(batch.values)) % SEQUENCES

    def handle(self, batch: _Batch, answer: PartitionProduceResponse) -> None:
        """Complete a batch, or prepare its retry. Raises Violation."""
        batch.sent_s = None
        code = ErrorCode(answer.error_code)
        is_current = batch.sent_epoch == self.epoch
        if code is ErrorCode.NONE:
            for earlier in self.pending[: self.pending.index(batch)]:
                earlier.is_overtaken |= is_current
            self.pending.remove(batch)
            self._model.acknowledged_at(self.where, answer.base_offset, batch.values)
            return
        self.leader = None  # which also makes the retry wait
        if code is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER:
            if is_current and batch is self.pending[0]:
                if batch.is_overtaken:
                    self._retry_or_expire(batch)
                else:
                    self._bump_epoch()
        elif not code.retriable and (is_current or code is not ErrorCode.INVALID_PRODUCER_EPOCH):
            raise Violation(f"{self._name}: sequence {batch.sequence} is refused: {code.name}")

    def _retry_or_expire(self, batch: _Batch) -> None:
        # Batches that are sent during the retries must not excuse the first refusal.
        if batch.later_count < REMEMBERED:
            raise Violation(
                f"{self._name}: sequence {batch.sequence} is forgotten after "
                f"{batch.later_count} later batches"
            )
        batch.refusals += 1
        if batch.refusals < REFUSED_MAX:
            return
        if batch.had_successor and not batch.has_lost_response:
            raise Violation(
                f"{self._name}: sequence {batch.sequence} is out of order until it expires"
            )
        self.pending.remove(batch)
        self._model.stored(self.where, batch.values)

    def _bump_epoch(self) -> None:
        sent = [each for each in self.pending if each.sequence is not None]
        if sent[0].later_count >= REMEMBERED and any(each.has_lost_response for each in sent):
            self._model.may_repeat(self.where, [v for each in sent for v in each.values])
        self.epoch += 1
        self._sequence = 0
        for batch in sent:
            batch.is_overtaken = False
            self._give_sequence(batch)


class _Request(NamedTuple):
    """A request in flight."""

    sent_s: float
    batches: dict[_Partition, _Batch]


@dataclass(eq=False)
class _Link:
    """The connection to one broker."""

    caller: Caller | None = None  # once it is connected
    in_flight: deque[_Request] = field(default_factory=deque)

    @property
    def is_ready(self) -> bool:
        return self.caller is not None and len(self.in_flight) < IN_FLIGHT_MAX

    def last_batch_of(self, partition: _Partition) -> _Batch | None:
        sent = (each.batches for each in reversed(self.in_flight))
        return next((batches[partition] for batches in sent if partition in batches), None)


class Producer:
    """Writes to a partition, and to `others` of the same topic, until the run finishes."""

    def __init__(
        self,
        context: Context,
        where: Where,
        name: str,
        rng: Random,
        pause_s: float,
        *,
        others: Sequence[Where] = (),
    ) -> None:
        self._context = context
        self._topic = where[0]
        self._rng = rng
        self._pause_s = pause_s
        self._id = -1
        self._partitions = [
            _Partition(context.model, each, name, self._first_sequence())
            for each in (where, *others)
        ]
        self._links: dict[Address, _Link] = {}
        self._changed = trio.lowlevel.ParkingLot()

    def _first_sequence(self) -> int:
        return SEQUENCES - self._rng.randint(1, 30) if AGE in self._context.features else 0

    async def run(self) -> None:
        context, partitions = self._context, self._partitions
        while self._id < 0:
            if context.finish.is_set():
                return
            try:
                async with context.leader(partitions[0].where) as leader:
                    self._id, epoch = await new_producer(leader)
            except MAY_PASS:
                await context.pause(AGAIN_S)
        async with trio.open_nursery() as nursery:
            for partition in partitions:
                partition.epoch = epoch
                nursery.start_soon(self._follow_leader, partition, nursery)
                self._add(partition)
            nursery.start_soon(self._send_batches)
            # A partition accepts any sequence from an unknown producer, so the second batch could
            # be stored before the first.
            await self._until(self._is_flushed)
            while not context.finish.is_set():
                for partition in partitions:
                    for _ in range(min(self._rng.randint(1, IN_FLIGHT_MAX), partition.room)):
                        self._add(partition)
                await context.pause(self._rng.uniform(0, 2 * self._pause_s))
                await self._until(lambda: any(each.room for each in partitions))
            await self._until(self._is_flushed)
            nursery.cancel_scope.cancel()

    async def _until(self, holds: Callable[[], object]) -> None:
        while not holds():
            await self._changed.park()

    def _is_flushed(self) -> bool:
        return not any(each.pending for each in self._partitions)

    def _add(self, partition: _Partition) -> None:
        partition.add(self._rng.randint(1, 3))
        self._changed.unpark_all()

    async def _follow_leader(self, partition: _Partition, nursery: trio.Nursery) -> None:
        """Look up the leader after each error, and while a response is overdue."""
        while True:
            if partition.leader is None or self._is_held_up(partition):
                timeout_s = inf if partition.leader is None else LOOKUP_S
                with suppress(*MAY_PASS), trio.move_on_after(timeout_s):
                    partition.leader = await self._context.address_of(partition.where)
                    if partition.leader not in self._links:
                        self._links[partition.leader] = _Link()
                        nursery.start_soon(self._receive, partition.leader)
                    self._changed.unpark_all()
            with trio.move_on_after(LOOKUP_S):
                await self._until(lambda: partition.leader is None)
            if partition.leader is None:
                await self._context.pause(AGAIN_S)

    def _is_held_up(self, partition: _Partition) -> bool:
        """Return whether a response of this partition is overdue, or of another at its leader."""
        return any(each.is_overdue for each in self._partitions if each.leader == partition.leader)

    def _sendable(self) -> tuple[_Link, dict[_Partition, _Batch]] | None:
        """Return a connection that takes a request, and a batch of each partition that it leads."""
        for address, link in self._links.items():
            led = (each for each in self._partitions if each.leader == address and link.is_ready)
            if batches := {each: batch for each in led if (batch := each.sendable())}:
                return link, batches
        return None

    async def _send_batches(self) -> None:
        while True:
            await self._until(self._sendable)
            link, batches = self._sendable()
            for partition, batch in batches.items():
                partition.note_sent(batch, link.last_batch_of(partition))
            link.in_flight.append(_Request(batch.sent_s, batches))
            self._changed.unpark_all()
            with suppress(ConnectionEnded):  # `_receive` meets the same error
                await link.caller.send(self._request(batches), PRODUCE)

    def _request(self, batches: dict[_Partition, _Batch]) -> ProduceRequest:
        request = request_for.produce(self._topic, None, timeout_ms=int(ANSWER_S * 1000))
        request.topic_data[0].partition_data = [
            PartitionProduceData(
                index=partition.where[1],
                records=build_batch(
                    [NewRecord(BEGAN_MS, None, value) for value in batch.values],
                    producer_id=self._id,
                    producer_epoch=batch.sent_epoch,
                    base_sequence=batch.sequence,
                ),
            )
            for partition, batch in batches.items()
        ]
        return request

    async def _receive(self, address: Address) -> None:
        """Connect to a broker, and handle its responses until the connection fails."""
        link = self._links[address]
        with suppress(*MAY_PASS):
            async with self._context.caller(*address) as caller:
                if JAVA_PRODUCER in self._context.features:
                    with trio.fail_after(ANSWER_S):
                        await introduce_as_java(caller)
                link.caller = caller
                self._changed.unpark_all()
                try:
                    while True:
                        await self._handle_response(link)
                finally:
                    has_lost_responses = caller.stream._transport.has_unread_bytes
                    link.caller = None
        for request in link.in_flight:
            for batch in request.batches.values():
                batch.sent_s = None
                batch.has_lost_response |= has_lost_responses
        del self._links[address]
        for partition in self._partitions:  # Java's refreshes all its metadata
            partition.leader = None
        self._changed.unpark_all()

    async def _handle_response(self, link: _Link) -> None:
        await self._until(lambda: link.in_flight)
        with trio.fail_at(link.in_flight[0].sent_s + ANSWER_S):
            response = await link.caller.receive(ProduceRequest.API_KEY, ProduceResponse, PRODUCE)
        answers = {each.index: each for each in response.responses[0].partition_responses}
        for partition, batch in link.in_flight.popleft().batches.items():
            partition.handle(batch, answers[partition.where[1]])
        self._changed.unpark_all()


async def introduce_as_java(caller: Caller) -> None:
    """Name the client as Java's does, which lets the broker append its requests early."""
    request = ApiVersionsRequest(
        client_software_name="apache-kafka-java", client_software_version="4.4.0"
    )
    response = await caller.call(request, ApiVersionsResponse, 3)
    assert not response.error_code, ErrorCode(response.error_code)
