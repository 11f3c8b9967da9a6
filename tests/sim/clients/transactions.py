"""A transactional producer for simulations, which checks that its transactions are atomic.

It writes to a topic of its own, and commits a group's offset in each transaction. Sometimes it
restarts with the same transactional id, which aborts its open transaction. Sometimes it idles until
its transaction has timed out, and then tries to continue.
"""

from contextlib import suppress
from enum import Enum
from typing import TYPE_CHECKING

import trio

from kbroker.client.admin.groups import committed_offsets
from kbroker.client.errors import ClientError
from kbroker.client.records.reading import Reader
from kbroker.compat.kit import request_for
from kbroker.storage.record import any_format
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_offsets_to_txn import (
    AddOffsetsToTxnRequest,
    AddOffsetsToTxnResponse,
)
from kbroker.wire.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
)
from kbroker.wire.messages.end_txn import EndTxnRequest, EndTxnResponse
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from kbroker.wire.messages.produce import (
    ProduceResponse,
)
from kbroker.wire.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitRequestPartition,
    TxnOffsetCommitRequestTopic,
    TxnOffsetCommitResponse,
)
from tests.kit.reading import next_batches
from tests.sim.checks.model import Violation
from tests.sim.checks.stored import segments_of
from tests.sim.simulator.cluster import BEGAN_MS

from .common import AGAIN_S, ANSWER_S, GROUP_KEY, MAY_PASS, TRANSACTION_KEY, TryAgain

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from tests.sim.checks.model import Where
    from tests.sim.simulator.broker import Caller

    from .common import Context


SHORT_TIMEOUT_MS, LONG_TIMEOUT_MS = 1000, 30_000
DAWDLE_S = (0.9, 2.0)  # about as long as the coordinator needs to notice a short timeout


class Outcome(Enum):
    """The outcome of a transaction, as far as its producer knows."""

    COMMITTED = "committed"
    ABORTED = "aborted"
    IN_DOUBT = "in doubt"


class Refused(Exception):
    """The producer must initialize again: its transaction is aborted, or will be."""


class Transactor:
    """One transactional id. Each value that it writes names its transaction.

    With `has_keys`, each value is also its key, so that compaction removes only aborted records.
    """

    def __init__(
        self, context: Context, topic: str, partitions: int, name: str, *, has_keys: bool
    ) -> None:
        self._context = context
        self._wheres = [(topic, i) for i in range(partitions)]
        self._group = f"g{name}"
        self._name = name
        self._has_keys = has_keys
        rng = self._rng = context.cluster.world.rng(name)
        # Producers of either kind: since transaction.version 2 partitions add themselves.
        self._is_implicit = rng.random() < 0.7 and "transaction.version" in context.release.features
        self._timeout_ms = rng.choice((SHORT_TIMEOUT_MS, LONG_TIMEOUT_MS))
        self._producer = (-1, -1)
        self._sequences: dict[Where, int] = {}
        self.outcomes: dict[int, Outcome] = {}
        self._written: dict[int, dict[Where, list[bytes]]] = {}

    async def run(self) -> None:
        number = 0
        while not self._context.finish.is_set():
            try:
                if self._producer == (-1, -1) or self._rng.random() < 0.1:
                    await self._begin_anew()
                number += 1
                await self._transact(number)
            except Refused:
                self._producer = (-1, -1)
            await self._context.pause(self._rng.uniform(0, 1))
        # Nothing may stay open.
        await self._begin_anew()

    async def _begin_anew(self) -> None:
        before = self._producer
        request = InitProducerIdRequest(
            transactional_id=self._name, transaction_timeout_ms=self._timeout_ms
        )

        async def ask(coordinator: Caller) -> InitProducerIdResponse:
            return await coordinator.call(request, InitProducerIdResponse, 4)

        answer = await self._retried(ask, lambda found: found.error_code, TRANSACTION_KEY)
        self._producer = (answer.producer_id, answer.producer_epoch)
        self._sequences.clear()
        self._count("a new producer gets a higher epoch", before[0] == answer.producer_id)
        if before[0] == answer.producer_id and before[1] >= answer.producer_epoch:
            raise Violation(f"{self._name}: epoch {answer.producer_epoch} follows {before}")

    async def _transact(self, number: int) -> None:
        self.outcomes[number] = Outcome.ABORTED  # until it requests a commit
        written = self._written[number] = {}
        for where in self._rng.sample(self._wheres, self._rng.randint(1, len(self._wheres))):
            if not self._is_implicit:
                await self._add(where)
            for i in range(self._rng.randint(1, 3)):
                value = b"%s:%d:%d:%d" % (self._name.encode(), number, where[1], i)
                written.setdefault(where, []).append(value)
                await self._write(where, value)
            if self._timeout_ms == SHORT_TIMEOUT_MS and self._rng.random() < 0.15:
                await trio.sleep(self._rng.uniform(*DAWDLE_S))
        await self._commit_position(number)
        if self._rng.random() < 0.3:
            await self._look_for(number)
        if self._rng.random() < 0.1:
            await self._be_fenced(number, next(iter(written)))
            return
        is_commit = self._rng.random() < 0.7
        if is_commit:
            self.outcomes[number] = Outcome.IN_DOUBT
        await self._end(is_commit=is_commit)
        if is_commit:
            self.outcomes[number] = Outcome.COMMITTED

    async def _be_fenced(self, number: int, where: Where) -> None:
        """Let a second producer take over, and check that the first one is fenced."""
        fenced = self._producer, dict(self._sequences)
        await self._begin_anew()
        successor = self._producer, self._sequences
        self._count("a fenced producer is refused")
        self._producer, self._sequences = fenced
        with suppress(Refused):
            await self._write(where, b"%s:%d:fenced" % (self._name.encode(), number))
            raise Violation(f"{self._name}: a fenced producer has written to {where}")
        with suppress(Refused):
            await self._end(is_commit=True)
            raise Violation(f"{self._name}: a fenced producer has committed")
        self._producer, self._sequences = successor

    async def _look_for(self, number: int) -> None:
        """Check that a read_committed reader sees no record of the open transaction."""
        prefix = b"%s:%d:" % (self._name.encode(), number)
        with suppress(ClientError):
            async with self._context.client() as client:
                await client.refresh([self._wheres[0][0]])
                reader = Reader(client, dict.fromkeys(self._wheres, 0))
                while found := await next_batches(reader, 1):
                    for batch in found:
                        self._count("an open transaction is not read")
                        if any((record.value or b"").startswith(prefix) for record in batch):
                            raise Violation(f"{self._name}: transaction {number} is read early")

    async def _add(self, where: Where) -> None:
        request = AddPartitionsToTxnRequest(
            v3_and_below_transactional_id=self._name,
            v3_and_below_producer_id=self._producer[0],
            v3_and_below_producer_epoch=self._producer[1],
            v3_and_below_topics=[AddPartitionsToTxnTopic(name=where[0], partitions=[where[1]])],
        )

        async def ask(coordinator: Caller) -> int:
            answer = await coordinator.call(request, AddPartitionsToTxnResponse, 3)
            topic = answer.results_by_topic_v3_and_below[0]
            return topic.results_by_partition[0].partition_error_code

        await self._retried(ask, int, TRANSACTION_KEY)

    async def _write(self, where: Where, value: bytes) -> None:
        sequence = self._sequences.get(where, 0)
        batch = build_batch(
            [NewRecord(BEGAN_MS, value if self._has_keys else None, value)],
            producer_id=self._producer[0],
            producer_epoch=self._producer[1],
            base_sequence=sequence,
            is_transactional=True,
        )
        request = request_for.produce(
            where[0],
            batch,
            partition=where[1],
            timeout_ms=int(ANSWER_S * 1000),
            transactional_id=self._name,
        )
        version = 12 if self._is_implicit else 11
        while True:
            try:
                async with self._context.leader(where) as leader:
                    with trio.fail_after(ANSWER_S):
                        response = await leader.call(request, ProduceResponse, version)
                self._check(response.responses[0].partition_responses[0].error_code)
                break
            except MAY_PASS:
                await self._context.pause(AGAIN_S)
        self._sequences[where] = sequence + 1

    async def _commit_position(self, number: int) -> None:
        """Commit the transaction's number as the group's offset, within the transaction."""
        if not self._is_implicit:
            added = AddOffsetsToTxnRequest(
                transactional_id=self._name,
                producer_id=self._producer[0],
                producer_epoch=self._producer[1],
                group_id=self._group,
            )

            async def add(coordinator: Caller) -> int:
                return (await coordinator.call(added, AddOffsetsToTxnResponse, 3)).error_code

            await self._retried(add, int, TRANSACTION_KEY)
        topic, index = self._wheres[0]
        position = TxnOffsetCommitRequestPartition(partition_index=index, committed_offset=number)
        request = TxnOffsetCommitRequest(
            transactional_id=self._name,
            group_id=self._group,
            producer_id=self._producer[0],
            producer_epoch=self._producer[1],
            topics=[TxnOffsetCommitRequestTopic(name=topic, partitions=[position])],
        )
        version = 5 if self._is_implicit else 3

        async def commit(coordinator: Caller) -> int:
            answer = await coordinator.call(request, TxnOffsetCommitResponse, version)
            return answer.topics[0].partitions[0].error_code

        await self._retried(commit, int, GROUP_KEY)

    async def _end(self, *, is_commit: bool) -> None:
        request = EndTxnRequest(
            transactional_id=self._name,
            producer_id=self._producer[0],
            producer_epoch=self._producer[1],
            committed=is_commit,
        )
        version = 5 if self._is_implicit else 4

        async def ask(coordinator: Caller) -> EndTxnResponse:
            return await coordinator.call(request, EndTxnResponse, version)

        answer = await self._retried(ask, lambda found: found.error_code, TRANSACTION_KEY)
        if self._is_implicit:
            self._producer = (answer.producer_id, answer.producer_epoch)
            self._sequences.clear()

    async def _retried[T](
        self,
        ask: Callable[[Caller], Awaitable[T]],
        code: Callable[[T], int],
        key_type: int,
    ) -> T:
        """Send a request to the coordinator, and retry on retriable errors. Raises Refused."""
        key = self._name if key_type == TRANSACTION_KEY else self._group
        while True:
            try:
                async with self._context.coordinator(key, key_type) as coordinator:
                    with trio.fail_after(ANSWER_S):
                        answer = await ask(coordinator)
                self._check(code(answer))
                return answer
            except MAY_PASS:
                await self._context.pause(AGAIN_S)

    def _check(self, code: int) -> None:
        if not code:
            return
        if ErrorCode(code).retriable and code != ErrorCode.UNKNOWN_PRODUCER_ID:
            raise TryAgain
        raise Refused(ErrorCode(code).name)

    def _count(self, invariant: str, times: int = 1) -> None:
        self._context.model.count(invariant, times=times)

    # Final checks

    def _check_markers(self, log: bytes) -> None:
        """Raise Violation unless a marker separates each transaction from the next.

        Readers notice a lost marker only if the next transaction ends the other way.
        """
        open_numbers: dict[int, str] = {}  # by producer id
        for header, batch in any_format.batches(memoryview(log)):
            if header.is_control:
                open_numbers.pop(header.producer_id, None)
            elif header.is_transactional and header.record_count:
                value = next(any_format.records(batch, header)).value or b""
                name, number, _ = value.decode().split(":", 2)
                before = open_numbers.setdefault(header.producer_id, number)
                self._count("a marker ends each transaction", name == self._name)
                if name == self._name and before != number:
                    raise Violation(f"{name}: transaction {before} has no marker before {value!r}")

    async def check(self) -> None:
        """Read all committed records, and compare them with the outcomes that the producer saw."""
        for node in self._context.cluster.nodes:
            for partition in node.partitions:
                if partition.is_leader and (partition.topic, partition.index) in self._wheres:
                    self._check_markers(b"".join(segments_of(node, partition)))
        seen: dict[bytes, int] = {}
        async with self._context.client() as client:
            await client.refresh([self._wheres[0][0]])
            reader = Reader(client, dict.fromkeys(self._wheres, 0))
            while found := await next_batches(reader, 1):
                for batch in found:
                    for record in batch:
                        assert record.value is not None
                        seen[record.value] = seen.get(record.value, 0) + 1
            position = (await committed_offsets(client, self._group)).get(self._wheres[0], 0)
        committed = 0
        for number, outcome in self.outcomes.items():
            values = [value for each in self._written[number].values() for value in each]
            counts = {seen.get(value, 0) for value in values}
            self._count(
                f"a transaction is read as a whole or not at all: {outcome.value}", bool(values)
            )
            if len(counts) > 1 or not counts <= {0, 1}:
                raise Violation(f"{self._name}: of transaction {number} {seen} is there")
            is_there = counts == {1}
            if outcome is not Outcome.IN_DOUBT and is_there != (outcome is Outcome.COMMITTED):
                raise Violation(
                    f"{self._name}: transaction {number} is {outcome.value}, and "
                    f"{'' if is_there else 'not '}to be read"
                )
            if is_there:
                committed = number
        self._count("offsets are committed with their transaction", committed > 0)
        if position != committed:
            raise Violation(
                f"{self._group}: the position is {position}, and transaction {committed} the last"
            )
