"""Clients that go on after any loss, because they check responses against a partition's history."""

from contextlib import suppress
from itertools import count
from typing import TYPE_CHECKING

import trio

from kbroker.client.records.reading import Isolation
from kbroker.compat.kit import request_for
from kbroker.storage.record import any_format
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_records import DeleteRecordsResponse
from kbroker.wire.messages.fetch import FetchResponse, PartitionData
from kbroker.wire.messages.produce import ProduceResponse
from kbroker.wire.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)
from tests.sim.checks.model import Violation
from tests.sim.faults.features import COMPACTED_TRANSACTIONS
from tests.sim.simulator.cluster import BEGAN_MS, PORT

from .common import FETCH, MAY_PASS, TryAgain, new_producer

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.storage.record.batch import BatchHeader
    from tests.sim.checks.losses import Replica
    from tests.sim.checks.replicas import Replicas
    from tests.sim.checks.stored import Record
    from tests.sim.simulator.broker import Caller

    from .common import Context

PRODUCE = 11  # the last version that does not ask a transaction coordinator
TIMEOUT_S = 2.0
AGAIN_S = 0.5
WRITE_PAUSE_S = 1.5  # at most
READ_PAUSE_S = 8.0  # likewise
HOT_KEYS = 3
LONE_KEY_SHARE = 0.07  # of the records, which compaction must keep
# A leader that has lost records has also lost what it knew of their producers.
FORGOTTEN = (ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, ErrorCode.UNKNOWN_PRODUCER_ID)


class Client:
    """Writes, reads and deletes the records of one partition, as its topic's policy allows.

    It writes the markers of its transactions itself, so that no coordinator can lose them.
    """

    def __init__(
        self,
        context: Context,
        replicas: Replicas,
        topic: str,
        policy: str,
        *,
        may_transact: bool = True,
        codec: Codec = Codec.NONE,
    ) -> None:
        self._context = context
        self._replicas = replicas
        self._where = (topic, 0)
        rng = self._rng = context.cluster.world.rng(topic)
        self._deletes = "delete" in policy and rng.random() < 0.3
        if policy == "delete":
            self._is_transactional = rng.random() < 0.5
        else:
            self._is_transactional = COMPACTED_TRANSACTIONS in context.features
        self._is_transactional &= may_transact
        self._codec = codec
        self._numbers = count()
        self._producer: tuple[int, int] | None = None
        self._sequence = 0

    async def write(self) -> None:
        """Write one batch after another with acks=all, until the run finishes."""
        records = self._new_records()
        while not self._context.finish.is_set():
            with suppress(*MAY_PASS):
                async with self._context.leader(self._where, timeout_s=TIMEOUT_S) as leader:
                    while not self._context.finish.is_set():
                        with trio.fail_after(TIMEOUT_S):
                            await self._produce(leader, records)
                        records = self._new_records()
                        if self._is_transactional and self._rng.random() < 0.4:
                            with trio.fail_after(TIMEOUT_S):
                                await self._end_transaction(leader)
                        await trio.sleep(self._rng.uniform(0, WRITE_PAUSE_S))
            await trio.sleep(AGAIN_S)

    def _new_records(self) -> list[NewRecord]:
        rng, records = self._rng, []
        now_ms = BEGAN_MS + int(self._context.cluster.world.now_s * 1000)
        for _ in range(rng.randint(1, 4)):
            value = b"%040d" % next(self._numbers)
            key = value[-6:] if rng.random() < LONE_KEY_SHARE else b"k%d" % rng.randrange(HOT_KEYS)
            records.append(NewRecord(now_ms, key, None if rng.random() < 0.05 else value))
        return records

    async def _produce(self, leader: Caller, records: list[NewRecord]) -> None:
        if self._producer is None:
            self._producer, self._sequence = await new_producer(leader), 0
        producer_id, epoch = self._producer
        batch = build_batch(
            records,
            codec=self._codec,
            producer_id=producer_id,
            producer_epoch=epoch,
            base_sequence=self._sequence,
            is_transactional=self._is_transactional,
        )
        name = self._where[0] if self._is_transactional else None
        request = request_for.produce(self._where[0], batch, transactional_id=name)
        response = await leader.call(request, ProduceResponse, PRODUCE)
        result = response.responses[0].partition_responses[0]
        code, offset = ErrorCode(result.error_code), result.base_offset
        history = self._replicas.history_of(self._where)
        if code in FORGOTTEN and history.ever_destroyed:
            self._producer = None
            raise TryAgain
        if code.retriable:
            raise TryAgain
        if code is not ErrorCode.NONE:
            raise Violation(f"{history.name} refuses sequence {self._sequence}: {code.name}")
        self._sequence += len(records)
        self._context.model.count("an acknowledged record is committed", self._where[0])
        known = history.ever_committed | history.ever_destroyed
        written = offset, records[0].key, records[0].value
        if not any((each.offset, each.key, each.value) == written for each in known):
            raise Violation(f"{history.name} has acknowledged {offset}, which is not committed")

    async def _end_transaction(self, leader: Caller) -> None:
        """Try to write a marker. If that fails, the transaction goes on."""
        assert self._producer is not None
        marker = WritableTxnMarker(
            producer_id=self._producer[0],
            producer_epoch=self._producer[1],
            transaction_result=self._rng.random() < 0.5,
            topics=[WritableTxnMarkerTopic(name=self._where[0], partition_indexes=[0])],
        )
        await leader.call(WriteTxnMarkersRequest(markers=[marker]), WriteTxnMarkersResponse, 1)

    async def read(self) -> None:
        """Read from random offsets, and sometimes delete old records, until the run finishes."""
        while not self._context.finish.is_set():
            await trio.sleep(self._rng.uniform(0, READ_PAUSE_S))
            history = self._replicas.history_of(self._where)
            offset = self._rng.randint(history.start_offset, history.end_offset)
            with suppress(*MAY_PASS):
                async with self._context.leader(self._where, timeout_s=TIMEOUT_S) as leader:
                    with trio.fail_after(TIMEOUT_S):
                        await self._fetch(leader, offset)
                        if self._deletes and self._rng.random() < 0.3:
                            await self._delete(leader, (history.start_offset + offset) // 2)

    async def _delete(self, leader: Caller, offset: int) -> None:
        request = request_for.delete_records(self._where[0], offset, timeout_ms=1000)
        with self._replicas.history_of(self._where).deletion(offset):
            response = await leader.call(request, DeleteRecordsResponse)
            if response.topics[0].partitions[0].error_code:
                raise TryAgain

    async def read_whole(self) -> None:
        """Read all committed records, apart from the leader's gaps. Call it after the faults."""
        offset = 0
        while True:
            history = self._replicas.history_of(self._where)
            offsets = [each.offset for each in history.needed - history.gaps]
            if offset > max(offsets, default=-1):
                return
            offset = asked = min(each for each in offsets if each >= offset)
            with suppress(*MAY_PASS):
                async with self._context.leader(self._where) as leader:
                    with trio.fail_after(TIMEOUT_S):
                        offset = await self._fetch(leader, offset)
            if offset == asked:
                await trio.sleep(AGAIN_S)

    async def read_committed(self) -> None:
        """Read each replica as a read_committed consumer does. Call it when all are in sync."""
        history = self._replicas.history_of(self._where)
        for replica in history.members if self._is_transactional else ():
            async with self._context.caller(replica.node.name, PORT) as caller:
                asked, offset = -1, replica.start_offset
                while offset > asked:
                    asked, offset = offset, await self._fetch_committed(caller, replica, offset)

    async def _fetch_committed(self, caller: Caller, replica: Replica, offset: int) -> int:
        """Fetch and check records as read_committed, and return the next offset."""
        request = request_for.fetch(
            self._where[0], offset, isolation_level=Isolation.READ_COMMITTED
        )
        result = (await caller.call(request, FetchResponse, FETCH)).responses[0].partitions[0]
        aborted = [(x.producer_id, x.first_offset) for x in result.aborted_transactions or ()]
        history = self._replicas.history_of(self._where)
        history.check_fetched(replica, self._records_of(result), aborted)
        return max((header.next_offset for header, _ in _batches_of(result)), default=offset)

    def _records_of(self, result: PartitionData) -> set[Record]:
        parser = self._replicas.history_of(self._where).records
        return {record for _, batch in _batches_of(result) for record in parser.of(bytes(batch))}

    async def _fetch(self, leader: Caller, offset: int) -> int:
        """Fetch and check records, and return the next offset."""
        needed = set(self._replicas.history_of(self._where).needed)
        response = await leader.call(
            request_for.fetch(self._where[0], offset), FetchResponse, FETCH
        )
        history = self._replicas.history_of(self._where)
        served = self._records_of(response.responses[0].partitions[0])
        if not served:
            return offset
        self._context.model.count("a reader gets the committed records", self._where[0])
        # As in Apache Kafka, a fetch does not verify checksums.
        known = history.ever_committed | history.ever_destroyed | history.ever_flipped
        for record in served - known:
            raise Violation(f"{history.name} serves {record}, which is not committed")
        end_offset = max(each.offset for each in served) + 1
        for record in needed & history.owed_by(leader.host) - served:
            if offset <= record.offset < end_offset:
                raise Violation(f"a reader of {history.name} skips {record}")
        return end_offset


def _batches_of(result: PartitionData) -> Iterator[tuple[BatchHeader, memoryview]]:
    return any_format.batches(result.records or memoryview(b""), check_crc=False, partial_tail=True)
