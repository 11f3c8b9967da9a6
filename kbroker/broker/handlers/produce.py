"""Produce (key 0), v3-13: appends one batch to each partition.

The answer is sent when as many replicas as `acks` says have the batch. With acks=0 there is no
answer, and the connection is closed if the append fails, so that the producer learns of it.
A batch that needs a new segment is appended in a later turn (`partitions/rolls.py`).

`old_produce` serves v0-2 for releases that have them. The others refuse but advertise them: old
versions of librdkafka believe otherwise that the broker knows no compression (KAFKA-18659).
v7 zstd (KIP-110) - v8 record errors (KIP-467) - v10 leader hints (KIP-951) - v11
TRANSACTION_ABORTABLE - v12 adds partitions to the transaction (KIP-890) - v13 topic ids (KIP-516)
"""

from __future__ import annotations

from math import inf
from operator import attrgetter
from struct import Struct
from typing import TYPE_CHECKING, Any, NamedTuple

import trio

from kbroker.broker.errors import code_of, refusal
from kbroker.broker.partitions.partition import ACKS_ALL, ACKS_LEADER, ACKS_NONE
from kbroker.broker.requests.delayed import DelayedOperation
from kbroker.broker.requests.leaders import Leader, current_leader, leader_endpoints
from kbroker.broker.requests.parts import NAME, TOPIC_ID, each_once
from kbroker.broker.requests.results import completed
from kbroker.broker.requests.services import CloseConnection
from kbroker.broker.requests.transactional import Admitted, NotAdmitted, admit
from kbroker.controller.topic_names import INTERNAL_TOPICS
from kbroker.storage.append_origin import Origin
from kbroker.storage.errors import (
    CorruptBatch,
    DecompressedBatchTooLarge,
    DiskError,
    InvalidRecord,
    RecordBatchTooLarge,
    RecordTooLarge,
    RollDue,
    StorageError,
)
from kbroker.storage.record.any_format import FRAME
from kbroker.storage.record.batch import CODEC_MASK, HEADER, LOG_OVERHEAD, MAGIC, TRANSACTIONAL_MASK
from kbroker.storage.record.compression import Codec
from kbroker.storage.record.legacy_batch import LENGTH_MIN
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.produce import (
    BatchIndexAndErrorMessage,
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceResponse,
)

if TYPE_CHECKING:
    from collections.abc import Coroutine, Iterable

    from kbroker.broker.partitions.commit_queue import CommitCallback, CommitFuture
    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.requests.services import RequestContext
    from kbroker.wire.messages.produce import PartitionProduceData, TopicProduceData

    Answer = (
        ProduceResponse
        | DelayedOperation[ProduceResponse | None]
        | Coroutine[Any, Any, ProduceResponse | None]
        | None
    )

ADMIN_CLIENT_ID = (
    "__admin_client"  # Kafka's AdminUtils.ADMIN_CLIENT_ID may write to internal topics
)
FORMAT_2_VERSION = 3
ZSTD_MIN_VERSION = 7
TOPIC_IDS_VERSION = 13
PARTITION_DATA = attrgetter("partition_data")

_NO_ERROR = ErrorCode.NONE.value
_ZSTD = Codec.ZSTD.value
_BATCH_LENGTH = Struct(">8xi")
_BATCH_HEAD = Struct(">8xi4xb")  # length, magic
_unpack_head = Struct(">8xi4xb4xh").unpack_from  # length, magic, attributes
_NO_HEAD = (0, -1, 0)

Waiting = list[tuple["Partition", "CommitFuture", PartitionProduceResponse]]


class NothingToAppend(Exception):
    """The records of an old request contain no whole message, which is no error."""


class NoBatch:
    """Stands for records that could not be converted. `reason` is raised in place of the append."""

    def __init__(self, reason: Exception) -> None:
        self.reason = reason

    def __len__(self) -> int:
        return 0


class _Rolling(NamedTuple):
    """A batch that needs a new segment, and its place in the response."""

    partition: Partition
    topic: TopicProduceData
    wanted: PartitionProduceData
    answers: list[PartitionProduceResponse]
    position: int


def handle(request: ProduceRequest, ctx: RequestContext) -> Answer:
    if request.transactional_id is None:
        return append(request, ctx, None)
    admitted = admit(request, ctx)
    if isinstance(admitted, Admitted):
        return append(request, ctx, admitted)
    return _append_later(request, ctx, admitted)


async def _append_later(
    request: ProduceRequest, ctx: RequestContext, admitted: Coroutine[Any, Any, Admitted]
) -> ProduceResponse | None:
    response: ProduceResponse | None = await completed(append(request, ctx, await admitted))
    return response


def append(request: ProduceRequest, ctx: RequestContext, admitted: Admitted | None) -> Answer:
    """Append the request's batches. `admitted` is set for a transactional producer."""
    now_ms = ctx.services.clock.wall_ms()
    response = ProduceResponse()
    waiting: Waiting = []
    rolling: list[_Rolling] = []
    topics = request.topic_data
    if len(topics) > 1:
        by_id = ctx.api_version >= TOPIC_IDS_VERSION
        topics = each_once(topics, TOPIC_ID if by_id else NAME, PARTITION_DATA)
    for topic in topics:
        if not topic.partition_data:
            continue
        answers: list[PartitionProduceResponse] = []
        response.responses.append(TopicProduceResponse(topic.name, topic.topic_id, answers))
        wanted_partitions: Iterable[PartitionProduceData] = topic.partition_data
        if len(topic.partition_data) > 1:
            # If a partition is listed twice, Kafka uses the last entry.
            wanted_partitions = {one.index: one for one in topic.partition_data}.values()
        for wanted in wanted_partitions:
            answers.append(
                _append_one(
                    topic, wanted, request, ctx, admitted, now_ms, response, waiting, rolling
                )
            )
    if rolling:
        return _roll(rolling, request, ctx, admitted, response, waiting)
    if waiting or request.acks == ACKS_NONE:
        return _outcome(request, ctx, response, waiting)
    return response


async def _roll(
    rolling: list[_Rolling],
    request: ProduceRequest,
    ctx: RequestContext,
    admitted: Admitted | None,
    response: ProduceResponse,
    waiting: Waiting,
) -> ProduceResponse | None:
    """Append the batches that need a new segment. All checks are repeated after the wait."""
    rolls = ctx.services.partitions.rolls
    await rolls.save_epochs([each.partition for each in rolling])
    try:
        for _, topic, wanted, answers, position in rolling:
            await rolls.next_turn()
            now_ms = ctx.services.clock.wall_ms()
            answers[position] = _append_one(
                topic, wanted, request, ctx, admitted, now_ms, response, waiting, None
            )
    finally:
        # Only now, because creating files is several times slower while threads sync others.
        for each in rolling:
            each.partition.request_flush(each.partition)
    outcome = _outcome(request, ctx, response, waiting)
    return await outcome if isinstance(outcome, _DelayedProduce) else outcome


def _outcome(
    request: ProduceRequest, ctx: RequestContext, response: ProduceResponse, waiting: Waiting
) -> ProduceResponse | _DelayedProduce | None:
    """Finish a request after its appends. Raises CloseConnection if one with acks=0 has failed."""
    if request.acks == ACKS_NONE:
        for topic in response.responses:
            for answer in topic.partition_responses:
                if answer.error_code:
                    raise _closing(response)
    if waiting:
        return _DelayedProduce(request, response, waiting, ctx)
    return None if request.acks == ACKS_NONE else response


def _append_one(
    topic: TopicProduceData,
    wanted: PartitionProduceData,
    request: ProduceRequest,
    ctx: RequestContext,
    admitted: Admitted | None,
    now_ms: int,
    response: ProduceResponse,
    waiting: Waiting,
    rolling: list[_Rolling] | None,
) -> PartitionProduceResponse:
    """Append one partition's batch, and add its wait to `waiting`.

    If `rolling` is given, a batch that needs a new segment is only added there.
    """
    partitions = ctx.services.partitions
    index = wanted.index
    partition = None
    try:
        partition = (
            partitions.get_by_id(topic.topic_id, index)
            if ctx.api_version >= TOPIC_IDS_VERSION
            else partitions.get(topic.name, index)
        )
        if partition is None:
            raise RequestError(partitions.why_missing(_name(topic, ctx), index))
        records = _checked(wanted.records, partition, request, ctx, admitted)
        verification = None if admitted is None else admitted.verifications.get(partition)
        info, wait = partition.append(
            records,
            now_ms,
            Origin.CLIENT,
            verification,
            request.acks,
            may_roll=rolling is None,
            flushes_rolled=False,
        )
        if ctx.on_appended is not None and not info.duplicate:
            ctx.on_appended(partition, info.first_offset)
        # Keyword arguments would triple the cost of building the response.
        answer = PartitionProduceResponse(
            index, _NO_ERROR, info.first_offset, info.append_time_ms, info.log_start_offset
        )
        if wait is not None:
            waiting.append((partition, wait, answer))
    except RequestError as error:
        is_told = error.code == ErrorCode.CORRUPT_MESSAGE or isinstance(error, NotAdmitted)
        told = error.message if is_told else None
        answer = _failure(index, error.code, told)
        if error.code == ErrorCode.NOT_LEADER_OR_FOLLOWER:
            name = _name(topic, ctx) if partition is None else partition.topic
            _hint_leader(
                current_leader(partition, name, index, ctx.services), answer, response, ctx
            )
    except RollDue:
        assert rolling is not None
        assert partition is not None
        # The connection reuses its buffer.
        wanted.records = memoryview(bytearray(records))
        answers = response.responses[-1].partition_responses
        rolling.append(_Rolling(partition, topic, wanted, answers, len(answers)))
        answer = _failure(index, ErrorCode.REQUEST_TIMED_OUT)  # replaced after the append
    except NothingToAppend:
        answer = _failure(index, ErrorCode.NONE)
    except StorageError as error:
        assert partition is not None
        answer = _refused(partition, index, error)
    except Exception as error:
        where = f"{topic.name or topic.topic_id.hex()}-{index}"
        answer = _failure(index, refusal(error, f"Produce to {where}").code)
    return answer


def refuse(
    request: ProduceRequest, version: int, code: ErrorCode, message: str | None
) -> ProduceResponse | None:
    if request.acks == 0:
        return None
    return ProduceResponse(
        responses=[
            TopicProduceResponse(
                name=topic.name,
                topic_id=topic.topic_id,
                partition_responses=[
                    _failure(p.index, code, message) for p in topic.partition_data
                ],
            )
            for topic in request.topic_data
        ]
    )


def _name(topic: TopicProduceData, ctx: RequestContext) -> str:
    """Return the topic's name. Raises RequestError if its id is unknown."""
    if ctx.api_version < TOPIC_IDS_VERSION:
        return topic.name
    known = ctx.services.image.topics_by_id.get(topic.topic_id)
    if known is None:
        raise RequestError(ErrorCode.UNKNOWN_TOPIC_ID)
    return known.name


def _checked(
    records: object,
    partition: Partition,
    request: ProduceRequest,
    ctx: RequestContext,
    admitted: Admitted | None,
) -> memoryview:
    """Run the checks that Kafka makes before it touches the log, and return the batch."""
    partition.check_leader(-1)
    if not ACKS_ALL <= request.acks <= ACKS_LEADER:
        raise RequestError(ErrorCode.INVALID_REQUIRED_ACKS)
    if partition.topic in INTERNAL_TOPICS and ctx.client_id != ADMIN_CLIENT_ID:
        raise RequestError(ErrorCode.INVALID_TOPIC_EXCEPTION)
    if type(records) is not memoryview:
        if isinstance(records, NoBatch):
            if request.acks == ACKS_ALL:
                partition.check_min_isr()
            raise records.reason
        raise RequestError(ErrorCode.INVALID_RECORD)
    size = len(records)
    length, magic, attributes = _unpack_head(records) if size >= HEADER else _NO_HEAD
    if length + LOG_OVERHEAD != size or magic != MAGIC:
        records = _first_batch(records)
    if attributes & CODEC_MASK == _ZSTD and FORMAT_2_VERSION <= ctx.api_version < ZSTD_MIN_VERSION:
        raise RequestError(ErrorCode.UNSUPPORTED_COMPRESSION_TYPE)
    if attributes & TRANSACTIONAL_MASK:
        if admitted is None:
            raise RequestError(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
        admitted.check(partition)
    if request.acks == ACKS_ALL:
        partition.check_min_isr()
    return records


def _first_batch(records: memoryview) -> memoryview:
    """Return the batch of format 2 that `records` begins with.

    Raises RequestError or CorruptBatch if there is none, or if a second one follows.
    """
    # Kafka gives these errors no message, unless the bytes cannot be parsed.
    if len(records) < FRAME:
        raise RequestError(ErrorCode.INVALID_RECORD)
    length, magic = _BATCH_HEAD.unpack_from(records)
    if length < LENGTH_MIN:
        raise RequestError(
            ErrorCode.CORRUPT_MESSAGE,
            f"Record size {length} is less than the minimum record overhead ({LENGTH_MIN})",
        )
    if not 0 <= magic <= MAGIC:
        raise RequestError(ErrorCode.CORRUPT_MESSAGE, f"Invalid magic found in record: {magic}")
    size = length + LOG_OVERHEAD
    if size > len(records) or magic != MAGIC:
        raise RequestError(ErrorCode.INVALID_RECORD)
    if size < HEADER:
        raise CorruptBatch(f"a record batch of {size} bytes")
    if _has_batch(records[size:]):
        raise RequestError(ErrorCode.INVALID_RECORD)
    return records[:size]


def _has_batch(rest: memoryview) -> bool:
    """Return True if a whole batch follows.

    Kafka ignores a partial one (ByteBufferLogInputStream).
    """
    return len(rest) >= FRAME and _BATCH_LENGTH.unpack_from(rest)[0] + LOG_OVERHEAD <= len(rest)


class _DelayedProduce(DelayedOperation[ProduceResponse | None]):
    """Waits for replicas or a flush. Partitions that fail get their error, or REQUEST_TIMED_OUT."""

    __slots__ = ("_ctx", "_ended", "_has_response", "_response", "_waiting", "_watch")

    def __init__(
        self,
        request: ProduceRequest,
        response: ProduceResponse,
        waiting: Waiting,
        ctx: RequestContext,
    ) -> None:
        self._has_response = has_response = request.acks != ACKS_NONE
        super().__init__(trio.current_time() + request.timeout_ms / 1000 if has_response else inf)
        self._response = response
        self._waiting = waiting
        self._ctx = ctx
        self._ended = 0  # so many of `waiting`, from its start, have an outcome
        self._watch: CommitCallback | None = None  # of the next one
        self.is_due = self.is_ready(is_expired=False)

    def is_ready(self, *, is_expired: bool) -> bool:
        self.stop_watching()
        if is_expired:
            return True
        waiting = self._waiting
        while self._ended < len(waiting):
            wait = waiting[self._ended][1]
            if wait.outcome is None:
                self.is_due = False
                self._watch = wait.add_callback(self.wake)
                return False
            self._ended += 1
        return True

    def stop_watching(self) -> None:
        if self._watch is not None:
            self._watch.cancel()
            self._watch = None

    def on_complete(self) -> ProduceResponse | None:
        response = self._response
        for partition, wait, answer in self._waiting:
            outcome = wait.outcome
            if outcome is None:
                outcome = ErrorCode.REQUEST_TIMED_OUT
            if outcome:
                _fail(answer, outcome)
                if not self._has_response:
                    raise _closing(response)
                if outcome is ErrorCode.NOT_LEADER_OR_FOLLOWER:
                    leader = Leader(partition.leader_id, partition.leader_epoch)
                    _hint_leader(leader, answer, response, self._ctx)
        return response if self._has_response else None


def _fail(answer: PartitionProduceResponse, code: ErrorCode) -> None:
    answer.error_code = code
    answer.base_offset = answer.log_append_time_ms = answer.log_start_offset = -1


def _failure(index: int, code: ErrorCode, message: str | None = None) -> PartitionProduceResponse:
    return PartitionProduceResponse(
        index=index,
        error_code=code,
        error_message=message,
        base_offset=-1,
        log_append_time_ms=-1,
        log_start_offset=-1,
    )


def _refused(partition: Partition, index: int, error: StorageError) -> PartitionProduceResponse:
    answer = _failure(index, code_of(error))
    if not isinstance(error, (DiskError, RecordTooLarge, RecordBatchTooLarge, CorruptBatch)):
        # Kafka reports the log start offset only for errors found inside the batch.
        answer.log_start_offset = partition.log_start_offset
    if isinstance(error, DecompressedBatchTooLarge):
        answer.error_message = str(error)  # Kafka has no such limit, so nobody would guess it
    elif isinstance(error, InvalidRecord) and error.record_errors:
        # Kafka gives a message for invalid records, but not for an invalid batch.
        answer.error_message = str(error)
        answer.record_errors = [
            BatchIndexAndErrorMessage(
                batch_index=e.batch_index, batch_index_error_message=e.message
            )
            for e in error.record_errors
        ]
    return answer


def _hint_leader(
    leader: Leader,
    answer: PartitionProduceResponse,
    response: ProduceResponse,
    ctx: RequestContext,
) -> None:
    """Add the current leader and its endpoint to the response (KIP-951)."""
    if ctx.api_version < 10:
        return
    answer.current_leader = LeaderIdAndEpoch(
        leader_id=leader.leader_id, leader_epoch=leader.leader_epoch
    )
    leader_ids = [each.node_id for each in response.node_endpoints]
    if leader.leader_id not in leader_ids:
        leader_ids.append(leader.leader_id)
        response.node_endpoints = leader_endpoints(leader_ids, NodeEndpoint, ctx)


def _closing(response: ProduceResponse) -> CloseConnection:
    """Build the error that ends the connection of a producer that gets no responses."""
    first = next(
        ErrorCode(p.error_code)
        for topic in response.responses
        for p in topic.partition_responses
        if p.error_code
    )
    return CloseConnection(f"a Produce with acks=0 failed: {first.name}")
