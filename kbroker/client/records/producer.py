"""An idempotent producer for one topic: batches by partition, one batch of each in flight.

Its records are new, or whole batches of another log that are written as they are.
"""

import sys
from collections import deque
from typing import TYPE_CHECKING

from kbroker.client.errors import BrokerError, ClientError, check, error_code, is_retriable
from kbroker.storage.record.batch import (
    HEADER,
    NO_LEADER_EPOCH,
    BatchHeader,
    set_base_offset,
    set_leader_epoch,
    set_producer,
)
from kbroker.storage.record.builder import BatchBuilder
from kbroker.storage.record.compression import Codec
from kbroker.storage.record.scanning import scanner
from kbroker.storage.record.varint import VARINT_BYTES_MAX, VARLONG_BYTES_MAX
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from kbroker.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)

if TYPE_CHECKING:
    import random
    from collections.abc import Sequence

    from kbroker.client.cluster import Cluster, Topic
    from kbroker.storage.record.scanner import New, OpenBatch

BATCH_BYTES = 64 * 1024
REQUEST_BYTES_MAX = 512 * 1024
# The maximum size of a record's fields before the key: length, attributes, timestamp and offset.
RECORD_BEGINNING = VARINT_BYTES_MAX + 1 + VARLONG_BYTES_MAX + VARINT_BYTES_MAX
ALL_REPLICAS = -1
SEQUENCE_END = 1 << 31
NO_PRODUCER = -1


class CopiedBatch:
    """A batch copied from another log. Its records must be complete and consecutive."""

    __slots__ = ("_content", "record_count", "size_bytes")

    def __init__(self, content: memoryview) -> None:
        header = BatchHeader(content)
        self._content = content
        self.record_count = header.record_count
        self.size_bytes = header.size_bytes

    def build(
        self, producer_id: int, producer_epoch: int, base_sequence: int, *, is_transactional: bool
    ) -> bytes:
        batch = bytearray(self._content)
        set_base_offset(batch, 0)
        set_leader_epoch(batch, NO_LEADER_EPOCH)
        set_producer(
            batch, producer_id, producer_epoch, base_sequence, is_transactional=is_transactional
        )
        return bytes(batch)


class _NewBatch(BatchBuilder):
    """A batch that keeps the codec of its first record, which may only fit when compressed."""

    __slots__ = ("codec",)

    def __init__(self, codec: Codec) -> None:
        super().__init__()
        self.codec = codec


class Producer:
    """A producer for one topic.

    Call `start` first. `send` buffers a record, and `flush` writes the buffer and waits for the
    acknowledgements. `write` does both for a chunk of records.
    """

    def __init__(
        self,
        cluster: Cluster,
        topic: str,
        rng: random.Random,
        *,
        acks: int = ALL_REPLICAS,
        codec: Codec = Codec.NONE,
        idempotent: bool = True,
        timeout_ms: int = 30_000,
        transactional_id: str | None = None,
        batch_bytes: int = BATCH_BYTES,
    ) -> None:
        """Create a producer. `batch_bytes` limits a batch, unless a single record is larger."""
        self._cluster = cluster
        self._name = topic
        self._rng = rng
        self._acks = acks
        self.codec = codec
        self._is_idempotent = idempotent and acks == ALL_REPLICAS
        self._timeout_ms = timeout_ms
        self._transactional_id = transactional_id
        self.batch_bytes = batch_bytes
        self.first_offsets: dict[int, int] = {}  # that it has written, by partition
        self._topic: Topic | None = None
        self._producer_id = NO_PRODUCER
        self._producer_epoch = NO_PRODUCER
        self._sequences: dict[int, int] = {}
        self._batches: dict[int, deque[_NewBatch | CopiedBatch]] = {}
        self._refusal: BrokerError | None = None  # the first non-retriable error
        self._keyless_partition = 0
        self.buffered_bytes = 0
        self.sent_count = 0

    async def start(self) -> None:
        """Look up or auto-create the topic, and get a producer id.

        Raises ClientError if either fails.
        """
        self._topic = await self._cluster.topic(self._name, create=True, needs_leaders=False)
        self._keyless_partition = self._any_partition()
        if self._is_idempotent:
            await self._cluster.retry(self._init_producer_id)

    async def await_partitions(self, count: int) -> None:
        """Wait until the metadata shows that the topic has grown. Raises ClientError."""

        async def look() -> Topic:
            topic = await self._cluster.topic(self._name, create=True, needs_leaders=False)
            if len(topic.partitions) < count:
                what = f"Partition {self._name}-{count - 1}"
                raise BrokerError(what, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
            return topic

        self._topic = await self._cluster.retry(look)

    async def _init_producer_id(self) -> None:
        response = await self._cluster.ask_any(
            InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=60_000),
            InitProducerIdResponse,
        )
        check(response.error_code, "Cannot get a producer id")
        self._producer_id = response.producer_id
        self._producer_epoch = response.producer_epoch

    @property
    def partition_count(self) -> int:
        assert self._topic is not None, "started"
        return len(self._topic.partitions)

    async def write(
        self, records: Sequence[New], now_ms: int, buffered_bytes_max: int = sys.maxsize
    ) -> None:
        """Buffer records like `send`, and flush them, early if about `buffered_bytes_max` wait.

        Records without a timestamp get `now_ms`. Raises ClientError like `flush`.
        """
        batches: dict[int, OpenBatch] = {}
        limit, count, index = self.batch_bytes - HEADER, self.partition_count, 0
        while True:
            keyless = self._keyless_partition
            index, size = scanner.fill(records, index, batches, limit, now_ms, keyless, count)
            self.buffered_bytes += size
            if index == len(records):
                break
            key, value, headers, given_ms, partition, _ = records[index]
            timestamp_ms = now_ms if given_ms is None else given_ms
            partition, batches[partition] = self.send(timestamp_ms, key, value, headers, partition)
            index += 1
            if self.buffered_bytes >= buffered_bytes_max:
                batches.clear()
                await self.flush()
        await self.flush()

    def send(
        self,
        timestamp_ms: int,
        key: bytes | None,
        value: bytes | None,
        headers: Sequence[tuple[str, bytes | None]] = (),
        partition: int | None = None,
    ) -> tuple[int, OpenBatch]:
        """Buffer a record, and return its partition and its batch.

        By default its key selects the partition. Keyless records stick to one random partition per
        batch.
        """
        if partition is None:
            partition = (
                self._keyless_partition
                if key is None
                else scanner.partition_for_key(key, self.partition_count)
            )
        batches = self._batches.setdefault(partition, deque())
        if not batches or not isinstance(last := batches[-1], _NewBatch):
            batches.append(last := _NewBatch(self.codec))
        limit = self.batch_bytes - HEADER
        while not (size := scanner.append(last, limit, timestamp_ms, key, value, headers)):
            batches.append(last := _NewBatch(self.codec))
            self._keyless_partition = self._any_partition()
        self.buffered_bytes += size
        return partition, last

    def send_copied(self, timestamp_ms: int, content: bytes, partition: int) -> None:
        """Buffer a record copied from another batch. See `BatchBuilder.append_copied`."""
        batches = self._batches.setdefault(partition, deque())
        last = batches[-1] if batches else None
        if (
            not isinstance(last, _NewBatch)
            or last.size_bytes + RECORD_BEGINNING + len(content) > self.batch_bytes
        ):
            last = _NewBatch(self.codec)
            batches.append(last)
        last.append_copied(timestamp_ms, content)
        self.buffered_bytes += len(content)

    def send_batch(self, batch: CopiedBatch, partition: int) -> None:
        self._batches.setdefault(partition, deque()).append(batch)
        self.buffered_bytes += batch.size_bytes

    async def flush(self) -> None:
        """Write all buffered records. Raises ClientError if one cannot be written in time.

        After a non-retriable error, that partition's remaining records are dropped. The other
        partitions' records are written before the error is raised.
        """
        while self._batches:
            await self._cluster.retry(self._write_round)
        if self._refusal is not None:
            raise self._refusal
        self.buffered_bytes = 0
        self._keyless_partition = self._any_partition()

    def _any_partition(self) -> int:
        """Pick a random partition, preferring those that have a leader."""
        index = self._rng.randrange(self.partition_count)
        if self._cluster.has_leader(self._name, index):
            return index
        led = [i for i in range(self.partition_count) if self._cluster.has_leader(self._name, i)]
        return self._rng.choice(led) if led else index

    async def _write_round(self) -> None:
        """Send each partition's first batch to its leader, and drop it once it is written.

        A retriable error is raised only after the other leaders have had their batches.
        """
        by_leader: dict[int, list[int]] = {}
        passing: list[ClientError] = []
        for partition in self._batches:
            try:
                leader = self._cluster.leader(self._name, partition)
            except BrokerError as error:
                passing.append(error)
            else:
                by_leader.setdefault(leader, []).append(partition)
        for leader, partitions in by_leader.items():
            try:
                for group in _grouped(partitions, self._batches):
                    await self._write(leader, group)
            except ClientError as error:
                if not is_retriable(error):
                    raise
                passing.append(error)
        if passing:
            raise passing[0]

    async def _write(self, leader: int, partitions: list[int]) -> None:
        data = []
        for partition in partitions:
            data.append(PartitionProduceData(index=partition, records=self._next(partition)))
        request = ProduceRequest(
            transactional_id=self._transactional_id,
            acks=self._acks,
            timeout_ms=self._timeout_ms,
            topic_data=[TopicProduceData(name=self._name, partition_data=data)],
        )
        if self._acks == 0:
            connection = await self._cluster.connection(leader)
            await connection.tell(request)
            for partition in partitions:
                self._written(partition)
            return
        response = await self._cluster.ask(leader, request, ProduceResponse)
        passing: BrokerError | None = None
        for topic in response.responses:
            for result in topic.partition_responses:
                # A duplicate was written by an earlier attempt whose response was lost.
                if result.error_code in (ErrorCode.NONE, ErrorCode.DUPLICATE_SEQUENCE_NUMBER):
                    self.first_offsets.setdefault(result.index, result.base_offset)
                    self._written(result.index)
                    continue
                message = result.error_message
                if result.record_errors and result.record_errors[0].batch_index_error_message:
                    message = result.record_errors[0].batch_index_error_message
                error = BrokerError(
                    f"Partition {self._name}-{result.index} rejected the records",
                    error_code(result.error_code),
                    message,
                )
                if error.code.retriable:
                    passing = error
                    continue
                del self._batches[result.index]
                self._refusal = self._refusal or error
        if passing is not None:
            raise passing

    def _next(self, partition: int) -> bytes:
        """Encode the first buffered batch of a partition."""
        batch = self._batches[partition][0]
        sequence = self._sequences.get(partition, 0) if self._producer_id >= 0 else NO_PRODUCER
        is_transactional = self._transactional_id is not None
        if isinstance(batch, CopiedBatch):
            return batch.build(
                self._producer_id,
                self._producer_epoch,
                sequence,
                is_transactional=is_transactional,
            )
        return batch.build(
            codec=batch.codec,
            producer_id=self._producer_id,
            producer_epoch=self._producer_epoch,
            base_sequence=sequence,
            is_transactional=is_transactional,
        )

    def _written(self, partition: int) -> None:
        batches = self._batches[partition]
        count = batches.popleft().record_count
        self.sent_count += count
        self._sequences[partition] = (self._sequences.get(partition, 0) + count) % SEQUENCE_END
        if not batches:
            del self._batches[partition]


def _grouped(
    partitions: list[int], batches: dict[int, deque[_NewBatch | CopiedBatch]]
) -> list[list[int]]:
    """Group partitions into requests of at most REQUEST_BYTES_MAX, or of one larger batch."""
    groups: list[list[int]] = []
    size = 0
    for partition in partitions:
        size += batches[partition][0].size_bytes
        if not groups or size > REQUEST_BYTES_MAX:
            groups.append([])
            size = batches[partition][0].size_bytes
        groups[-1].append(partition)
    return groups
