"""An idempotent producer that follows the rules of Java's (Sender and TransactionManager).

- Five requests may be in flight to each broker. New batches go to a new leader even while the old
  one is silent, and so overtake those that wait there.
- A batch is retried only when it is the oldest pending one, and holds up all later batches.
- After OUT_OF_ORDER_SEQUENCE_NUMBER for the oldest batch, the producer bumps its epoch and sends
  all pending batches as new ones. If a later batch is already acknowledged, it retries instead,
  until the batch expires.

A broker remembers five batches, so these rules can repeat records or expire a stored batch with
Apache Kafka too. The producer accepts that only if it had sent five later batches before the first
refused retry, and if a broker that serves one request at a time could have stored them: the network
has lost responses, or (for an expiry) the next batch was never sent on the same connection.
"""

from collections import deque
from contextlib import suppress
from dataclasses import dataclass, field
from math import inf
from typing import TYPE_CHECKING

import trio

from kbroker.compat.kit import request_for
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.produce import ProduceRequest, ProduceResponse
from tests.sim.checks.model import Violation
from tests.sim.faults.age import SEQUENCES
from tests.sim.faults.features import AGE
from tests.sim.simulator.broker import ConnectionEnded
from tests.sim.simulator.cluster import BEGAN_MS, DAY_MS

from .common import AGAIN_S, ANSWER_S, MAY_PASS, new_producer

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

    from kbroker.wire.messages.produce import PartitionProduceResponse
    from tests.sim.checks.model import Where
    from tests.sim.simulator.broker import Caller

    from .common import Context

PRODUCE = 12
IN_FLIGHT_MAX = 5  # to each broker
REMEMBERED = 5  # batches of a producer, by a broker
PENDING_MAX = 10  # batches; stands for buffer.memory
REFUSED_MAX = 20  # retries of an overtaken batch; stands for delivery.timeout.ms
# While a response is overdue, the leader is looked up this often. Java does so whenever any of its
# partitions has an error.
LOOKUP_S = 0.5
TIMESTAMP_MS = BEGAN_MS - 2 * DAY_MS  # older than producer.id.expiration.ms, as in a backfill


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


@dataclass(eq=False)
class _Link:
    """The connection to one broker."""

    caller: Caller | None = None  # once it is connected
    in_flight: deque[_Batch] = field(default_factory=deque)


class Producer:
    """Writes to one partition until the run finishes, and reports to the model."""

    def __init__(
        self, context: Context, where: Where, name: str, rng: Random, pause_s: float
    ) -> None:
        self._context = context
        self._where = where
        self._name = name
        self._rng = rng
        self._pause_s = pause_s
        self._id = self._epoch = -1
        self._sequence = SEQUENCES - rng.randint(1, 30) if AGE in context.features else 0
        self._batch_count = self._value_count = 0
        self._newest_sent = -1  # the number of a batch
        self._pending: list[_Batch] = []  # oldest first
        self._leader: tuple[str, int] | None = None
        self._links: dict[tuple[str, int], _Link] = {}
        self._changed = trio.lowlevel.ParkingLot()

    async def run(self) -> None:
        context = self._context
        while self._id < 0:
            if context.finish.is_set():
                return
            try:
                async with context.leader(self._where) as leader:
                    self._id, self._epoch = await new_producer(leader)
            except MAY_PASS:
                await context.pause(AGAIN_S)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._follow_leader, nursery)
            nursery.start_soon(self._send_batches)
            # A partition accepts any sequence from an unknown producer, so the second batch could
            # be stored before the first.
            self._add()
            await self._until(lambda: not self._pending)
            while not context.finish.is_set():
                room = PENDING_MAX - len(self._pending)
                for _ in range(min(self._rng.randint(1, IN_FLIGHT_MAX), room)):
                    self._add()
                await context.pause(self._rng.uniform(0, 2 * self._pause_s))
                await self._until(lambda: len(self._pending) < PENDING_MAX)
            await self._until(lambda: not self._pending)
            nursery.cancel_scope.cancel()

    async def _until(self, holds: Callable[[], object]) -> None:
        while not holds():
            await self._changed.park()

    def _add(self) -> None:
        first, self._value_count = self._value_count, self._value_count + self._rng.randint(1, 3)
        values = [b"%s:%d" % (self._name.encode(), i) for i in range(first, self._value_count)]
        self._pending.append(_Batch(self._batch_count, values))
        self._batch_count += 1
        self._changed.unpark_all()

    async def _follow_leader(self, nursery: trio.Nursery) -> None:
        """Look up the leader after each error, and while a response is overdue."""
        while True:
            if self._leader is None or self._is_overdue():
                timeout_s = inf if self._leader is None else LOOKUP_S
                with suppress(*MAY_PASS), trio.move_on_after(timeout_s):
                    self._leader = await self._context.address_of(self._where)
                    if self._leader not in self._links:
                        self._links[self._leader] = _Link()
                        nursery.start_soon(self._receive, self._leader)
                    self._changed.unpark_all()
            with trio.move_on_after(LOOKUP_S):
                await self._until(lambda: self._leader is None)
            if self._leader is None:
                await self._context.pause(AGAIN_S)

    def _is_overdue(self) -> bool:
        due_s = trio.current_time() - AGAIN_S
        return any(each.sent_s is not None and each.sent_s < due_s for each in self._pending)

    def _sendable(self) -> tuple[_Link, _Batch] | None:
        link = self._links.get(self._leader)
        batch = next((each for each in self._pending if each.sent_s is None), None)
        if link is None or link.caller is None or len(link.in_flight) == IN_FLIGHT_MAX:
            return None
        if batch is None or (batch.sequence is not None and batch is not self._pending[0]):
            return None
        return link, batch

    async def _send_batches(self) -> None:
        while True:
            await self._until(self._sendable)
            link, batch = self._sendable()
            if batch.sequence is None:
                self._give_sequence(batch)
                self._newest_sent = batch.number
            if link.in_flight and link.in_flight[-1].number == batch.number - 1:
                link.in_flight[-1].had_successor = True
            batch.sent_s, batch.sent_epoch = trio.current_time(), self._epoch
            batch.later_count = self._newest_sent - batch.number
            link.in_flight.append(batch)
            self._changed.unpark_all()
            with suppress(ConnectionEnded):  # `_receive` meets the same error
                await link.caller.send(self._request(batch), PRODUCE)

    def _give_sequence(self, batch: _Batch) -> None:
        batch.sequence = self._sequence
        self._sequence = (self._sequence + len(batch.values)) % SEQUENCES

    def _request(self, batch: _Batch) -> ProduceRequest:
        records = build_batch(
            [NewRecord(TIMESTAMP_MS, None, value) for value in batch.values],
            producer_id=self._id,
            producer_epoch=self._epoch,
            base_sequence=batch.sequence,
        )
        return request_for.produce(
            self._where[0], records, partition=self._where[1], timeout_ms=int(ANSWER_S * 1000)
        )

    async def _receive(self, address: tuple[str, int]) -> None:
        """Connect to a broker, and handle its responses until the connection fails."""
        link = self._links[address]
        with suppress(*MAY_PASS):
            async with self._context.caller(*address) as link.caller:
                self._changed.unpark_all()
                try:
                    while True:
                        await self._until(lambda: link.in_flight)
                        with trio.fail_at(link.in_flight[0].sent_s + ANSWER_S):
                            response = await link.caller.receive(
                                ProduceRequest.API_KEY, ProduceResponse, PRODUCE
                            )
                        answer = response.responses[0].partition_responses[0]
                        self._handle(link.in_flight.popleft(), answer)
                        self._changed.unpark_all()
                finally:
                    has_lost_responses = link.caller.stream._transport.has_unread_bytes
                    link.caller = None
        for batch in link.in_flight:
            batch.sent_s = None
            batch.has_lost_response |= has_lost_responses
        del self._links[address]
        self._leader = None
        self._changed.unpark_all()

    def _handle(self, batch: _Batch, answer: PartitionProduceResponse) -> None:
        batch.sent_s = None
        code = ErrorCode(answer.error_code)
        is_current = batch.sent_epoch == self._epoch
        if code is ErrorCode.NONE:
            for earlier in self._pending[: self._pending.index(batch)]:
                earlier.is_overtaken |= is_current
            self._pending.remove(batch)
            self._context.model.acknowledged_at(self._where, answer.base_offset, batch.values)
            return
        self._leader = None  # which also makes the retry wait
        if code is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER:
            if is_current and batch is self._pending[0]:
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
        self._pending.remove(batch)
        self._context.model.stored(self._where, batch.values)

    def _bump_epoch(self) -> None:
        sent = [each for each in self._pending if each.sequence is not None]
        if sent[0].later_count >= REMEMBERED and any(each.has_lost_response for each in sent):
            self._context.model.may_repeat(self._where, [v for each in sent for v in each.values])
        self._epoch += 1
        self._sequence = 0
        for batch in sent:
            batch.is_overtaken = False
            self._give_sequence(batch)
