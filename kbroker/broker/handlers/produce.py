"""Produce (key 0), v3-13: appends one batch to each partition.

1. A transactional producer's partitions are verified (`requests/transactional.py`).
2. Each batch is checked (`requests/produce_checks.py`), validated and appended to its `Partition`.
   An error fails only that partition (`requests/produce_errors.py`).
3. Batches that need a new segment are appended later, one in each turn of the event loop, because
   creating files is slow (`partitions/rolls.py`).
4. The response waits until `acks` is satisfied (`requests/delayed_produce.py`). With acks=0 there
   is none, and an error closes the connection.

`old_produce` serves v0-2 for releases that have them. The others refuse but advertise them: old
versions of librdkafka believe otherwise that the broker knows no compression (KAFKA-18659).
v7 zstd (KIP-110) - v8 record errors (KIP-467) - v10 leader hints (KIP-951) - v11
TRANSACTION_ABORTABLE - v12 adds partitions to the transaction (KIP-890) - v13 topic ids (KIP-516)
"""

from __future__ import annotations

from operator import attrgetter
from typing import TYPE_CHECKING, Any, NamedTuple

from kbroker.broker.partitions.partition import ACKS_NONE
from kbroker.broker.requests.delayed_produce import DelayedProduce
from kbroker.broker.requests.leaders import current_leader
from kbroker.broker.requests.parts import NAME, TOPIC_ID, each_once
from kbroker.broker.requests.produce_checks import (
    check_again,
    check_append,
    find_partition,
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
from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import RollDue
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
    from kbroker.broker.requests.services import RequestContext
    from kbroker.storage.log.validator import ValidatedBatch
    from kbroker.wire.messages.produce import PartitionProduceData, TopicProduceData

    ProduceResult = (
        ProduceResponse | DelayedProduce | Coroutine[Any, Any, ProduceResponse | None] | None
    )

_PARTITION_DATA = attrgetter("partition_data")
_CLIENT = Origin.CLIENT  # looking up the member of an enum is slow


def handle(request: ProduceRequest, ctx: RequestContext) -> ProduceResult:
    if request.transactional_id is None:
        return _Produce(request, ctx, None).run()
    verification = verify_transaction(request, ctx)
    if isinstance(verification, VerifiedPartitions):  # the coordinator need not be asked
        return _Produce(request, ctx, verification).run()
    return _run_when_verified(request, ctx, verification)


async def _run_when_verified(
    request: ProduceRequest, ctx: RequestContext, verifying: Coroutine[Any, Any, VerifiedPartitions]
) -> ProduceResponse | None:
    """Wait for the transaction coordinator, and then append."""
    verified = await verifying
    response: ProduceResponse | None = await completed(_Produce(request, ctx, verified).run())
    return response


class _PendingRoll(NamedTuple):
    """A valid batch that needs a new segment, and its part of the response."""

    topic: TopicProduceData
    partition: Partition
    batch: ValidatedBatch
    result: PartitionProduceResponse


class _Produce:
    """Appends the batches of one request, and fills in a result for each partition."""

    __slots__ = (
        "_ctx",
        "_now_ms",
        "_pending_acks",
        "_pending_rolls",
        "_request",
        "_response",
        "_verified",
    )

    def __init__(
        self, request: ProduceRequest, ctx: RequestContext, verified: VerifiedPartitions | None
    ) -> None:
        self._request = request
        self._ctx = ctx
        self._verified = verified  # None unless the producer is transactional
        self._now_ms = ctx.services.clock.wall_ms()
        self._response = ProduceResponse()
        self._pending_rolls: list[_PendingRoll] = []
        self._pending_acks: list[PendingAck] = []

    def run(self) -> ProduceResult:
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
                results.append(self._validate_and_append(topic, entry))
            if results:
                self._response.responses.append(
                    TopicProduceResponse(topic.name, topic.topic_id, results)
                )
        return self._roll_and_respond() if self._pending_rolls else self._respond()

    def _validate_and_append(
        self, topic: TopicProduceData, entry: PartitionProduceData
    ) -> PartitionProduceResponse:
        """Append one partition's batch, or queue it if it needs a new segment."""
        result = PartitionProduceResponse(entry.index)
        partition = None
        try:
            partition = find_partition(topic, entry.index, self._ctx)
            records = check_append(
                entry.records, partition, self._request, self._ctx, self._verified
            )
            batch = partition.validate(records, self._now_ms, _CLIENT)
            try:
                self._append(partition, batch, result, may_roll=False)
            except RollDue:
                batch.copy_buffer()  # the connection reuses its buffer when `handle` returns
                self._pending_rolls.append(_PendingRoll(topic, partition, batch, result))
        except Exception as error:
            self._fail_partition(topic, partition, result, error)
        return result

    def _append(
        self,
        partition: Partition,
        batch: ValidatedBatch,
        result: PartitionProduceResponse,
        *,
        may_roll: bool,
    ) -> None:
        """Append a batch, put its offsets in `result`, and note if `acks` makes it wait."""
        verified = self._verified
        verification = None if verified is None else verified.verifications.get(partition)
        appended = partition.append_validated(batch, self._now_ms, verification, may_roll=may_roll)
        future = partition.acks_future(appended, self._request.acks)
        if self._ctx.on_appended is not None and not appended.duplicate:
            self._ctx.on_appended(partition, appended.first_offset)  # for the checker
        result.base_offset = appended.first_offset
        result.log_append_time_ms = appended.append_time_ms
        result.log_start_offset = appended.log_start_offset
        if future is not None:
            self._pending_acks.append((partition, future, result))

    def _respond(self) -> ProduceResponse | DelayedProduce | None:
        """Finish the request after its appends. Raises CloseConnection for an error with acks=0."""
        has_response = self._request.acks != ACKS_NONE
        if not has_response:
            close_if_failed(self._response)
        if self._pending_acks:
            return DelayedProduce(self._request, self._response, self._pending_acks, self._ctx)
        return self._response if has_response else None

    async def _roll_and_respond(self) -> ProduceResponse | None:
        """Append the batches that need a new segment, and then finish the request."""
        rolls = self._ctx.services.partitions.rolls
        partitions = [each.partition for each in self._pending_rolls]
        await rolls.save_epochs(partitions)
        try:
            for pending in self._pending_rolls:
                await rolls.next_turn()
                self._roll_and_append(pending)
        finally:
            # Flush the finished segments last: creating files is slower while threads sync others.
            for partition in partitions:
                partition.flush_soon()
        response: ProduceResponse | None = await completed(self._respond())
        return response

    def _roll_and_append(self, pending: _PendingRoll) -> None:
        """Append a batch that has waited, unless its partition has changed meanwhile."""
        topic, validated_for, batch, result = pending
        self._now_ms = self._ctx.services.clock.wall_ms()
        partition = None
        try:
            partition = find_partition(topic, result.index, self._ctx)
            if partition is not validated_for:  # it was deleted and created again
                raise RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
            check_again(partition, self._request.acks)
            batch.renew_append_time(self._now_ms)
            self._append(partition, batch, result, may_roll=True)
        except Exception as error:
            self._fail_partition(topic, partition, result, error)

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
            leader = current_leader(partition, name, result.index, ctx.services)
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
