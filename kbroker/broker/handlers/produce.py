"""Produce (key 0), v3-13: appends one batch to each partition.

1. A transactional producer's partitions are verified (`requests/transactional.py`).
2. The fast path checks each batch (`requests/produce_checks.py`), validates it and appends it, with
   no task and no pause. An error fails only that partition (`requests/produce_errors.py`).
3. The slow path takes over at the first batch that is large, needs a new segment, or comes after
   ORDINARY_BYTES of others in its connection's turn. It validates, rolls if due, and appends, with
   pauses. A large batch first waits for one of the broker's slots, because it holds a decompressor.
   Batches keep their order, because a connection takes no other request meanwhile.
4. The response waits until `acks` is satisfied (`requests/delayed_produce.py`). With acks=0 there
   is none, and an error closes the connection. After the fast path, the connection may go on to its
   next request meanwhile (`may_overlap`).

`old_produce` serves v0-2 for releases that have them. The others refuse but advertise them: old
versions of librdkafka believe otherwise that the broker knows no compression (KAFKA-18659).
v7 zstd (KIP-110) - v8 record errors (KIP-467) - v10 leader hints (KIP-951) - v11
TRANSACTION_ABORTABLE - v12 adds partitions to the transaction (KIP-890) - v13 topic ids (KIP-516)
"""

from functools import partial
from operator import attrgetter
from typing import TYPE_CHECKING, Any, NamedTuple

from kbroker.broker.partitions.partition import ACKS_ALL, ACKS_NONE
from kbroker.broker.requests.delayed_produce import DelayedProduce
from kbroker.broker.requests.leaders import current_leader
from kbroker.broker.requests.memory import kept
from kbroker.broker.requests.parts import NAME, TOPIC_ID, each_once
from kbroker.broker.requests.produce_checks import (
    check_again,
    check_append,
    find_partition,
    has_producer_id,
    topic_name,
)
from kbroker.broker.requests.produce_errors import (
    add_leader_hint,
    close_if_failed,
    report_refusal,
    set_error,
)
from kbroker.broker.requests.results import completed
from kbroker.broker.requests.transactional import (
    TOPIC_IDS_VERSION,
    VerifiedPartitions,
    verify_transaction,
)
from kbroker.storage.errors import InvalidRecord, RecordTooLarge, RollDue
from kbroker.storage.log.validator import ORDINARY_BYTES, validate_if_ordinary, validate_in_steps
from kbroker.turns.driver import Turns
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.produce import (
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceResponse,
)

if TYPE_CHECKING:
    from collections.abc import Coroutine

    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.requests.delayed_produce import PendingAck
    from kbroker.broker.requests.services import RequestContext, Services
    from kbroker.storage.log.validator import ValidatedBatch
    from kbroker.wire.messages.produce import PartitionProduceData, TopicProduceData

    ProduceResult = (
        ProduceResponse | DelayedProduce | Coroutine[Any, Any, ProduceResponse | None] | None
    )

_PARTITION_DATA = attrgetter("partition_data")


def handle(request: ProduceRequest, ctx: RequestContext) -> ProduceResult:
    if request.transactional_id is None:
        return _Produce(request, ctx, None).run()
    verification = verify_transaction(request, ctx)
    if isinstance(verification, VerifiedPartitions):  # the coordinator need not be asked
        return _Produce(request, ctx, verification).run()
    return _run_when_verified(request, ctx, verification)


def may_overlap(request: ProduceRequest, version: int, services: Services) -> bool:
    """Return whether the request waits for a default sync, and has no batch with a producer id."""
    if request.acks != ACKS_ALL or request.transactional_id is not None:
        return False
    partitions = services.partitions
    for topic in request.topic_data:
        for entry in topic.partition_data:
            if version >= TOPIC_IDS_VERSION:
                partition = partitions.get_by_id(topic.topic_id, entry.index)
            else:
                partition = partitions.get(topic.name, entry.index)
            if partition is None or not _shares_a_sync(partition, entry.records):
                return False
    return True


def _shares_a_sync(partition: Partition, records: object) -> bool:
    return partition.log.config.syncs_by_default and not has_producer_id(records)


async def _run_when_verified(
    request: ProduceRequest, ctx: RequestContext, verifying: Coroutine[Any, Any, VerifiedPartitions]
) -> ProduceResponse | None:
    """Wait for the transaction coordinator, and then append."""
    verified = await verifying
    response: ProduceResponse | None = await completed(_Produce(request, ctx, verified).run())
    return response


async def append_all(
    request: ProduceRequest, ctx: RequestContext
) -> ProduceResponse | DelayedProduce | None:
    """Handle a request without a transaction, and return when only `acks` is left to wait for."""
    produce = _Produce(request, ctx, None)
    produce.fast_path()
    await produce.slow_path()
    return produce.respond()


class _Waiting(NamedTuple):
    """A batch that is left for the slow path, and its part of the response."""

    topic: TopicProduceData
    partition: Partition
    records: memoryview
    result: PartitionProduceResponse
    batch: ValidatedBatch | None  # if the fast path has validated it, and only a roll is due
    is_large: bool  # if the fast path has found that out


class _Produce:
    """Appends the batches of one request, and fills in a result for each partition."""

    __slots__ = (
        "_ctx",
        "_may_overlap",
        "_now_ms",
        "_pending_acks",
        "_request",
        "_response",
        "_verified",
        "_waiting",
    )

    def __init__(
        self, request: ProduceRequest, ctx: RequestContext, verified: VerifiedPartitions | None
    ) -> None:
        self._request = request
        self._ctx = ctx
        self._verified = verified  # None unless the producer is transactional
        self._now_ms = ctx.services.clock.wall_ms()
        self._response = ProduceResponse()
        self._waiting: list[_Waiting] = []
        self._pending_acks: list[PendingAck] = []
        self._may_overlap = verified is None  # until a batch says otherwise

    def run(self) -> ProduceResult:
        self.fast_path()
        if self._waiting:
            return self._respond_later()
        if self._pending_acks:
            self._ctx.connection.may_overlap = self._may_overlap
        return self.respond()

    async def _respond_later(self) -> ProduceResponse | None:
        size = sum(len(each.records) for each in self._waiting)
        # The wait for acks holds no memory, because the followers' requests may need it.
        with self._ctx.services.request_memory.holding(size):
            await self.slow_path()
        response: ProduceResponse | None = await completed(self.respond())
        return response

    def fast_path(self) -> None:
        """Append the batches that need no pause, and leave the others in `_waiting`."""
        topics = self._request.topic_data
        if len(topics) > 1:
            by_id = self._ctx.api_version >= TOPIC_IDS_VERSION
            topics = each_once(topics, TOPIC_ID if by_id else NAME, _PARTITION_DATA)
        for topic in topics:
            entries = topic.partition_data
            if len(entries) > 1:
                # If a partition is listed twice, Kafka uses the last entry.
                entries = list({entry.index: entry for entry in entries}.values())
            results = []
            for entry in entries:
                results.append(self._append_or_leave(topic, entry))
            if results:
                self._response.responses.append(
                    TopicProduceResponse(topic.name, topic.topic_id, results)
                )

    def _append_or_leave(
        self, topic: TopicProduceData, entry: PartitionProduceData
    ) -> PartitionProduceResponse:
        """Append one partition's batch, or leave it for the slow path."""
        ctx, connection = self._ctx, self._ctx.connection
        result = PartitionProduceResponse(entry.index)
        partition = batch = None
        is_large = False
        try:
            partition = find_partition(topic, entry.index, ctx)
            records = check_append(entry.records, partition, self._request, ctx, self._verified)
            if not self._waiting and connection.validated_bytes < ORDINARY_BYTES:
                batch = validate_if_ordinary(records, partition.log.config, self._now_ms)
                if batch is None:
                    is_large = True
                else:
                    connection.validated_bytes += batch.work_bytes
                    try:
                        self._append(partition, batch, result)
                        return result
                    except RollDue:
                        batch.batch = kept(batch.batch)  # the connection reuses its buffer
            self._waiting.append(_Waiting(topic, partition, kept(records), result, batch, is_large))
        except Exception as error:
            if isinstance(error, InvalidRecord | RecordTooLarge):
                connection.validated_bytes += ORDINARY_BYTES  # the most that it can have cost
            self._fail_partition(topic, partition, result, error)
        return result

    async def slow_path(self) -> None:
        """Validate each waiting batch, roll if that is due, and append it."""
        waiting, self._waiting = self._waiting, []
        rolls = self._ctx.services.partitions.rolls
        # Its turns wait among the rolls, so that many requests together make no long stall.
        turns = Turns(ordinary=0, between=rolls.next_turn)
        unsaved = [each.partition for each in waiting]
        rolled: list[Partition] = []
        try:
            for each in waiting:
                try:
                    batch = each.batch or await self._validate(each, turns)
                    append = partial(self._append_after_wait, each, batch)
                    try:
                        append()
                    except RollDue:
                        # Partitions often roll together, so save all their epochs in parallel.
                        if unsaved:
                            await rolls.save_epochs(unsaved)
                            unsaved = []
                        await rolls.append(each.partition, append, rolled.append)
                except Exception as error:
                    self._fail_partition(each.topic, each.partition, each.result, error)
        finally:
            # Flush the finished segments last: creating files is slower while threads sync others.
            for partition in rolled:
                partition.request_flush(partition)

    async def _validate(self, waiting: _Waiting, turns: Turns) -> ValidatedBatch:
        """Validate a batch. A large one waits for a slot first, and then takes turns."""
        records, partition = waiting.records, waiting.partition
        if not waiting.is_large:
            await turns.step()
            if batch := validate_if_ordinary(records, partition.log.config, self._now_ms):
                return batch
        async with self._ctx.services.validations:
            steps = validate_in_steps(records, partition.log.config, self._now_ms)
            return await Turns(0).run(steps)

    def _append_after_wait(self, waiting: _Waiting, batch: ValidatedBatch) -> None:
        """Append a batch that has waited. Raises an error if its partition has changed."""
        self._now_ms = self._ctx.services.clock.wall_ms()
        partition = find_partition(waiting.topic, waiting.result.index, self._ctx)
        if partition is not waiting.partition:  # it was deleted and created again
            raise RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        check_again(partition, self._request.acks)
        batch.renew_append_time(self._now_ms)
        self._append(partition, batch, waiting.result)

    def _append(
        self, partition: Partition, batch: ValidatedBatch, result: PartitionProduceResponse
    ) -> None:
        """Append a batch, put its offsets in `result`, and note if `acks` makes it wait."""
        verified = self._verified
        verification = None if verified is None else verified.verifications.get(partition)
        acks = self._request.acks
        if self._may_overlap:
            self._may_overlap = _shares_a_sync(partition, batch.batch)
        appended = partition.append_validated(batch, self._now_ms, verification, acks=acks)
        future = partition.acks_future(appended, acks)
        if self._ctx.on_appended is not None and not appended.duplicate:
            self._ctx.on_appended(partition, appended.first_offset)  # for the checker
        result.base_offset = appended.first_offset
        result.log_append_time_ms = appended.append_time_ms
        result.log_start_offset = appended.log_start_offset
        if future is not None:
            self._pending_acks.append((partition, future, result))

    def respond(self) -> ProduceResponse | DelayedProduce | None:
        """Finish the request after its appends. Raises CloseConnection for an error with acks=0."""
        has_response = self._request.acks != ACKS_NONE
        if not has_response:
            close_if_failed(self._response)
        if self._pending_acks:
            return DelayedProduce(self._request, self._response, self._pending_acks, self._ctx)
        return self._response if has_response else None

    def _fail_partition(
        self,
        topic: TopicProduceData,
        partition: Partition | None,
        result: PartitionProduceResponse,
        error: Exception,
    ) -> None:
        set_error(result, error, topic, partition)
        if partition is not None:
            report_refusal(ErrorCode(result.error_code), error, partition, self._ctx)
        if result.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER:
            ctx = self._ctx
            name = topic_name(topic, ctx) if partition is None else partition.topic
            replica = None if partition is None or partition.removed else partition
            leader = current_leader(replica, name, result.index, ctx.services)
            add_leader_hint(leader, result, self._response, ctx)


def refuse(
    request: ProduceRequest, version: int, code: ErrorCode, message: str | None
) -> ProduceResponse | None:
    if request.acks == ACKS_NONE:
        return None
    return ProduceResponse(
        responses=[
            TopicProduceResponse(
                name=topic.name,
                topic_id=topic.topic_id,
                partition_responses=[
                    PartitionProduceResponse(
                        each.index, code, base_offset=-1, error_message=message
                    )
                    for each in topic.partition_data
                ],
            )
            for topic in request.topic_data
        ]
    )
