"""Fetch (key 1), v0-18: reads partitions from their logs, and waits for min_bytes.

A consumer gets records below the high watermark, or with read_committed below the last stable
offset. A follower reads up to the log end offset, and its fetch tells the leader its progress. The
first batch is returned whole even if it exceeds the limits (KIP-74). If any partition has an error,
the response is sent at once. Records are file ranges, so the bytes of a large response do not pass
through this process. `old_fetch` converts them for v0-3, in releases that have these versions.

v7 fetch sessions (KIP-227) - v11 rack (KIP-392) - v12 diverging epoch (KIP-595) - v13 topic ids
(KIP-516) - v15 replica state (KIP-903) - v16 leader hints (KIP-951) - v17 replica directory
(KIP-853) - v18 high watermark (KIP-1166)
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import trio

from kbroker.broker.errors import code_of, refusal
from kbroker.broker.partitions.fetch_sessions import FetchContext, FetchPartition
from kbroker.broker.partitions.isr_upkeep import note_follower_fetch
from kbroker.broker.partitions.partition import NO_LEADER_EPOCH
from kbroker.broker.requests.delayed import Delayed, awaitable
from kbroker.broker.requests.leaders import current_leader, leader_endpoints
from kbroker.broker.requests.nearest_replica import nearest_replica
from kbroker.broker.requests.services import CONVERTED_BYTES_MAX, UNCONVERTED_FETCH_VERSION
from kbroker.storage.errors import OffsetOutOfRange, StorageError
from kbroker.storage.log_reader import aborted_transactions
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.fetch import (
    AbortedTransaction,
    EpochEndOffset,
    FetchableTopicResponse,
    FetchRequest,
    FetchResponse,
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionData,
    SnapshotId,
)

if TYPE_CHECKING:
    from collections.abc import Coroutine, Iterable

    from kbroker.broker.partitions.fetch_sessions import Key
    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.requests.services import RequestContext
    from kbroker.security.authorization.authorizer import Access
    from kbroker.storage.log import Log

READ_UNCOMMITTED, READ_COMMITTED = 0, 1
STORAGE_ERROR_VERSION = 6
ZSTD_VERSION = 10
CONSUMERS_READ_REPLICAS_VERSION = 11
TOPIC_IDS_VERSION = 13
EMPTY = b""
# The longest that a response to a follower waits for more appends. Another request costs the
# follower more than the extra batches do.
GATHER_S = 0.002
_NO_ERROR = ErrorCode.NONE.value
# Shared defaults for response fields that only some versions have. Never mutated.
_NOT_DIVERGING = EpochEndOffset()
_NO_LEADER = LeaderIdAndEpoch()
_NO_SNAPSHOT = SnapshotId()
# Errors that Kafka finds before it reads, in the order of its response.
_UNKNOWN = (
    ErrorCode.UNKNOWN_TOPIC_ID,
    ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
)


def handle(
    request: FetchRequest, ctx: RequestContext
) -> FetchResponse | Coroutine[object, object, FetchResponse]:
    return awaitable(begin(request, ctx))


def begin(
    request: FetchRequest, ctx: RequestContext
) -> FetchResponse | _DelayedFetch | Coroutine[object, object, FetchResponse]:
    if not READ_UNCOMMITTED <= request.isolation_level <= READ_COMMITTED:
        raise RequestError(
            ErrorCode.INVALID_REQUEST, f"unknown isolation level {request.isolation_level}"
        )
    by_id = ctx.api_version >= TOPIC_IDS_VERSION
    wanted = _wanted(request, ctx, by_id)
    context = ctx.services.fetch_sessions.context(
        request.session_id,
        request.session_epoch,
        wanted,
        _forgotten(request, by_id) if request.forgotten_topics_data else (),
        uses_topic_ids=by_id,
        now_ms=ctx.services.clock.wall_ms(),
    )
    if not isinstance(context, FetchContext):
        return FetchResponse(error_code=context)
    reader = _Reader(request, ctx, context)
    reader.read()
    result: FetchResponse | _DelayedFetch
    if (
        request.max_wait_ms <= 0
        or reader.failed
        or (reader.bytes_read >= reader.bytes_min and not context.expects_appends)
        or not context.has_partitions
        or ctx.services.stopping.is_set()
    ):
        result = reader.respond()
    else:
        result = _DelayedFetch(reader, request.max_wait_ms)
    if ctx.api_version < ZSTD_VERSION and ctx.services.config.release.behaviour.adapts_old_fetches:
        from . import old_fetch

        return old_fetch.adapt(awaitable(result), request, ctx)
    return result


def refuse(
    request: FetchRequest, version: int, code: ErrorCode, message: str | None
) -> FetchResponse:
    # Up to v6 the response has no error of its own, and later clients look at the partitions too.
    return FetchResponse(
        error_code=code,
        session_id=request.session_id,
        responses=[
            FetchableTopicResponse(
                topic=topic.topic,
                topic_id=topic.topic_id,
                partitions=[
                    PartitionData(
                        partition_index=p.partition,
                        error_code=code,
                        high_watermark=-1,
                        records=b"",
                    )
                    for p in topic.partitions
                ],
            )
            for topic in request.topics
        ]
        if version < TOPIC_IDS_VERSION
        else [],
    )


class _DelayedFetch(Delayed[FetchResponse]):
    """Waits until enough is appended, a partition changes, or `max_wait_ms` has passed."""

    __slots__ = ("_has_changed", "_is_gathering", "_missing_bytes", "_partitions", "_reader")

    def __init__(self, reader: _Reader, max_wait_ms: int) -> None:
        super().__init__(trio.current_time() + max_wait_ms / 1000)
        reader.has_waited = True
        self._reader = reader
        self._has_changed = False
        self._is_gathering = False
        self._partitions: list[Partition] = []
        self._watch()
        if self._missing_bytes <= 0:
            self._gather()

    def _watch(self) -> None:
        """Count the bytes appended to the partitions, until `leave`."""
        reader = self._reader
        self._missing_bytes = reader.bytes_min - reader.bytes_read
        session = reader.context.session
        if session is not None:
            session.waiter = self  # the session already watches its partitions
            return
        for want in reader.context.wanted.values():
            if want.partition is not None:
                self._partitions.append(want.partition)
                want.partition.add_waiter(self, for_end=reader.replica_id >= 0)

    def leave(self) -> None:
        session = self._reader.context.session
        if session is not None and session.waiter is self:
            session.waiter = None
        while self._partitions:
            self._partitions.pop().remove_waiter(self)

    def progress(self, appended_bytes: int | None) -> None:
        if appended_bytes is None:
            self._has_changed = True
            self.wake()
            return
        self._missing_bytes -= appended_bytes
        if self._missing_bytes <= 0:
            self._gather()

    def _gather(self) -> None:
        """Wake the fetch at min_bytes, or let a follower wait briefly for expected appends."""
        if not self._reader.context.expects_appends:
            self.wake()
        elif not self._is_gathering:
            self._is_gathering = True
            self.hasten(trio.current_time() + GATHER_S)

    def is_complete(self, *, is_late: bool) -> bool:
        self.leave()
        reader = self._reader
        reader.read()
        if is_late or reader.failed or reader.bytes_read >= reader.bytes_min or self._has_changed:
            return True
        self.is_due = False
        self._watch()
        return False

    def respond(self) -> FetchResponse:
        return self._reader.respond()


class _Reader:
    """One fetch, which may read several times while it waits, and responds once."""

    __slots__ = (
        "answers",
        "bytes_max",
        "bytes_min",
        "bytes_read",
        "context",
        "ctx",
        "failed",
        "has_waited",
        "isolation_level",
        "rack",
        "replica_epoch",
        "replica_id",
    )

    def __init__(self, request: FetchRequest, ctx: RequestContext, context: FetchContext) -> None:
        self.ctx = ctx
        self.context = context
        self.bytes_max = min(request.max_bytes, ctx.services.config.fetch_max_bytes)
        if ctx.usage is not None:
            self.bytes_max = ctx.usage.fetch_bytes_max(self.bytes_max)
        self.bytes_min = min(request.min_bytes, self.bytes_max)
        self.isolation_level = request.isolation_level
        self.replica_id = (
            request.replica_state.replica_id if ctx.api_version >= 15 else request.replica_id
        )
        self.replica_epoch = request.replica_state.replica_epoch
        # Set only for a consumer that may be redirected to a nearby replica.
        self.rack = ""
        if self.replica_id < 0 and ctx.services.config.replica_selector_class:
            self.rack = request.rack_id
        self.answers: list[tuple[FetchPartition, PartitionData]] = []
        self.bytes_read = 0
        self.failed = False
        self.has_waited = False

    def read(self) -> None:
        """Read the due partitions afresh, within the size limits.

        As in Kafka, unknown topic ids and then unknown partitions come last in the response.
        """
        self.answers = []
        unknown: dict[ErrorCode, list[tuple[FetchPartition, PartitionData]]] = {}
        self.bytes_read = 0
        self.failed = False
        left = self.bytes_max
        session = self.context.session
        authorizer = self.ctx.services.authorizer
        access = None if authorizer is None else authorizer.access(self.ctx.connection)
        if session is not None and session.access is not access:
            session.recheck_all(access)
        for want in self.context.due():
            want.has_read_all = False
            partition = None
            try:
                if access is not None and (
                    self.replica_id >= 0 or want.topic not in access.readable
                ):
                    self._authorize(want, access)
                partition = self._partition(want)
                if session is None:
                    want.partition = partition
                elif want.partition is not partition:
                    session.watch(want, partition)
                answer = self._read_one(partition, want, left)
            except RequestError as error:
                self.failed = True
                answer = self._failure(want, error.code, partition)
                if error.code in _UNKNOWN and not self.has_waited:
                    unknown.setdefault(error.code, []).append((want, answer))
                    continue
            except OffsetOutOfRange:
                self.failed = True
                answer = self._failure(want, ErrorCode.OFFSET_OUT_OF_RANGE, None)
            except StorageError as error:
                self.failed = True
                assert partition is not None
                partition.note_unreadable(error)
                answer = self._failure(want, code_of(error), None)
            except Exception as error:
                self.failed = True
                refused = refusal(error, f"Fetch from {want.topic}-{want.index}")
                answer = self._failure(want, refused.code, None)
            else:
                size = len(answer.records) if answer.records is not None else 0
                if size:
                    self.bytes_read += size
                    left = max(0, left - size)
                elif (
                    session is not None
                    and want.answered_high_watermark == answer.high_watermark
                    and want.answered_log_start_offset == answer.log_start_offset
                    and answer.diverging_epoch.epoch < 0
                    and answer.preferred_read_replica < 0
                ):
                    if self._is_settled(want):
                        del session.due[want]
                    continue  # the client knows all of this
                elif answer.diverging_epoch.epoch >= 0 or answer.preferred_read_replica >= 0:
                    self.failed = True
            self.answers.append((want, answer))
        if unknown:
            for code in _UNKNOWN:
                self.answers += unknown.get(code, ())

    def _authorize(self, want: FetchPartition, access: Access) -> None:
        """Raise RequestError unless the client may fetch the partition."""
        name = want.topic
        if not name and self.replica_id < 0 and self.ctx.api_version >= TOPIC_IDS_VERSION:
            topic = self.ctx.services.image.topics_by_id.get(want.topic_id)
            if topic is None:
                raise RequestError(ErrorCode.UNKNOWN_TOPIC_ID)
            name = topic.name
        if not access.allows_fetch(name, self.replica_id):
            raise RequestError(ErrorCode.TOPIC_AUTHORIZATION_FAILED)

    def _partition(self, want: FetchPartition) -> Partition:
        services = self.ctx.services
        if self.ctx.api_version >= TOPIC_IDS_VERSION:
            if not want.topic:
                topic = services.image.topics_by_id.get(want.topic_id)
                if topic is None:
                    raise RequestError(ErrorCode.UNKNOWN_TOPIC_ID)
                want.topic = topic.name
            partition = services.partitions.get(want.topic, want.index)
            if partition is not None and partition.topic_id != want.topic_id:
                raise RequestError(ErrorCode.INCONSISTENT_TOPIC_ID)
        else:
            partition = services.partitions.get(want.topic, want.index)
        if partition is None:
            raise RequestError(services.partitions.why_missing(want.topic, want.index))
        if self.replica_id < 0 and self.ctx.api_version >= CONSUMERS_READ_REPLICAS_VERSION:
            partition.check_epoch(want.current_leader_epoch)
        else:
            partition.check_leader(want.current_leader_epoch)
        if self.replica_id >= 0 and (
            partition.followers is None or self.replica_id not in partition.followers
        ):
            # If its leader epoch matches, the fetching broker has newer metadata than this one.
            raise RequestError(
                ErrorCode.NOT_LEADER_OR_FOLLOWER
                if want.current_leader_epoch == NO_LEADER_EPOCH
                else ErrorCode.UNKNOWN_LEADER_EPOCH
            )
        return partition

    def _read_one(self, partition: Partition, want: FetchPartition, left: int) -> PartitionData:
        log = partition.log
        diverging = None
        if want.last_fetched_epoch >= 0:
            diverging = _diverging_epoch(log, want)
        # A fetch that has waited is not fresh evidence: the follower may have lost its log since.
        if self.replica_id >= 0 and diverging is None and not want.is_noted and not self.has_waited:
            self._note_follower(partition, want)
            want.is_noted = True
        # Keyword arguments would triple the cost of building the response.
        answer = PartitionData(
            want.index,
            _NO_ERROR,
            partition.high_watermark,
            partition.last_stable_offset,
            log.log_start_offset,
            _NOT_DIVERGING,
            _NO_LEADER,
            _NO_SNAPSHOT,
            None,  # aborted transactions
        )
        answer.records = EMPTY
        if self.rack and partition.is_leader:
            nearest = nearest_replica(
                partition, self.rack, want.fetch_offset, self.ctx.services, self.ctx.connection
            )
            if nearest is not None:
                answer.preferred_read_replica = nearest
                return answer
        if diverging is not None:
            answer.diverging_epoch = diverging
            return answer
        if self.replica_id >= 0:
            if self.ctx.services.leader_throttle.holds_back(partition, self.replica_id):
                return answer
            end_offset = log.log_end_offset
        else:
            end_offset = partition.readable_end(self.isolation_level)
        if self.isolation_level == READ_COMMITTED:
            answer.aborted_transactions = []
        if want.fetch_offset == end_offset or (
            end_offset < want.fetch_offset <= log.log_end_offset
        ):
            want.has_read_all = True
            return answer
        found = log.read(
            want.fetch_offset,
            min(want.bytes_max, left),
            end_offset=end_offset,
            min_one=self.bytes_read == 0,
        )
        if found.records is not None:
            answer.records = found.records
            if self.isolation_level == READ_COMMITTED:
                answer.aborted_transactions = [
                    AbortedTransaction(producer_id=t.producer_id, first_offset=t.first_offset)
                    for t in aborted_transactions(
                        log.segments, want.fetch_offset, found, end_offset
                    )
                ]
        return answer

    def _gets_leader_endpoints(self) -> bool:
        behaviour = self.ctx.services.config.release.behaviour
        return self.replica_id < 0 or behaviour.sends_leader_endpoints_to_followers

    def _is_settled(self, want: FetchPartition) -> bool:
        """Return True if the session can skip this partition until it changes."""
        return want.has_read_all and (self.replica_id < 0 or want.is_noted)

    def _note_follower(self, partition: Partition, want: FetchPartition) -> None:
        """Report a follower's fetch position to the partition.

        Raises OffsetOutOfRange if it is outside the log, and RequestError if the partition refuses
        the follower.
        """
        log = partition.log
        if not log.log_start_offset <= want.fetch_offset <= log.log_end_offset:
            raise OffsetOutOfRange(want.fetch_offset, log.log_start_offset, log.log_end_offset)
        note_follower_fetch(
            partition,
            self.replica_id,
            self.replica_epoch,
            end_offset=want.fetch_offset,
            start_offset=want.log_start_offset,
        )

    def _failure(
        self, want: FetchPartition, code: ErrorCode, partition: Partition | None
    ) -> PartitionData:
        if code is ErrorCode.KAFKA_STORAGE_ERROR and self.ctx.api_version < STORAGE_ERROR_VERSION:
            # Old consumers would give up on this error instead of looking for another leader.
            code = ErrorCode.NOT_LEADER_OR_FOLLOWER
        answer = PartitionData(
            partition_index=want.index,
            error_code=code,
            high_watermark=-1,
            # Kafka sends null, or an empty list if the partition was not found. A partition deleted
            # during the wait counts as found.
            aborted_transactions=[] if code in _UNKNOWN and not self.has_waited else None,
            records=EMPTY,
        )
        if partition is None:
            partition = self.ctx.services.partitions.get(want.topic, want.index)
        if self.ctx.api_version >= 16 and code in (
            ErrorCode.NOT_LEADER_OR_FOLLOWER,
            ErrorCode.FENCED_LEADER_EPOCH,
        ):
            leader = current_leader(partition, want.topic, want.index, self.ctx.services)
            answer.current_leader = LeaderIdAndEpoch(
                leader_id=leader.leader_id, leader_epoch=leader.leader_epoch
            )
        return answer

    def respond(self) -> FetchResponse:
        """Build the response, and record it as sent in the fetch session."""
        session = self.context.session
        response = FetchResponse()
        response.responses = _grouped(self.answers)
        if session is not None:
            if session.epoch != self.context.epoch:  # another request of this session overtook us
                return FetchResponse(
                    error_code=ErrorCode.INVALID_FETCH_SESSION_EPOCH, session_id=session.session_id
                )
            response.session_id = session.session_id
        if self.ctx.usage is not None and not self.ctx.usage.admit_fetched(
            response,
            CONVERTED_BYTES_MAX if self.ctx.api_version < UNCONVERTED_FETCH_VERSION else None,
        ):
            return FetchResponse(session_id=response.session_id)  # its partitions stay due
        if self.replica_id >= 0:
            throttle = self.ctx.services.leader_throttle
            for want, answer in self.answers:
                if answer.records:
                    throttle.note(want.topic, want.index, len(answer.records))
        if self.context.may_create:
            session = self.ctx.services.fetch_sessions.create(
                self.context.wanted,
                is_follower=self.replica_id >= 0,
                uses_topic_ids=self.ctx.api_version >= TOPIC_IDS_VERSION,
                now_ms=self.ctx.services.clock.wall_ms(),
            )
            if session is not None:
                response.session_id = session.session_id
        if session is not None:
            if self.bytes_read and session.is_follower:
                session.answered()
            for want, answer in self.answers:
                # A follower that diverges only truncates, so it must get the offsets once more.
                is_ignored = answer.error_code or answer.diverging_epoch.epoch >= 0
                want.answered_high_watermark = -1 if is_ignored else answer.high_watermark
                want.answered_log_start_offset = answer.log_start_offset
                if answer.records:
                    if not self.context.may_create:  # a new session keeps the order of its request
                        session.to_the_end(want)
                elif self._is_settled(want):
                    session.due.pop(want, None)
        if self.failed and self.ctx.api_version >= 16 and self._gets_leader_endpoints():
            leader_ids = (answer.current_leader.leader_id for _, answer in self.answers)
            response.node_endpoints = leader_endpoints(leader_ids, NodeEndpoint, self.ctx)
        return response


def _wanted(request: FetchRequest, ctx: RequestContext, by_id: bool) -> dict[Key, FetchPartition]:
    topics_by_id = ctx.services.image.topics_by_id
    wanted: dict[Key, FetchPartition] = {}
    for topic in request.topics:
        name = topic.topic
        if by_id:
            known = topics_by_id.get(topic.topic_id)
            name = known.name if known is not None else ""
        for p in topic.partitions:
            wanted[(topic.topic_id if by_id else name, p.partition)] = FetchPartition(
                name,
                topic.topic_id,
                p.partition,
                p.fetch_offset,
                p.partition_max_bytes,
                max(p.current_leader_epoch, -1),  # unlike ListOffsets, any negative is none
                p.last_fetched_epoch,
                p.log_start_offset,
            )
    return wanted


def _diverging_epoch(log: Log, want: FetchPartition) -> EpochEndOffset | None:
    """Return where the fetcher's log diverges from ours, or None (KIP-595).

    Raises RequestError (OFFSET_OUT_OF_RANGE) if that cannot be determined.
    """
    epoch, end_offset = log.epochs.end_offset_for(want.last_fetched_epoch, log.log_end_offset)
    if epoch < 0 or end_offset < 0 or want.fetch_offset < log.log_start_offset:
        raise RequestError(ErrorCode.OFFSET_OUT_OF_RANGE)
    if epoch < want.last_fetched_epoch or end_offset < want.fetch_offset:
        return EpochEndOffset(epoch=epoch, end_offset=end_offset)
    return None


def _forgotten(request: FetchRequest, by_id: bool) -> Iterable[Key]:
    for topic in request.forgotten_topics_data:
        for index in topic.partitions:
            yield (topic.topic_id if by_id else topic.topic, index)


def _grouped(answers: list[tuple[FetchPartition, PartitionData]]) -> list[FetchableTopicResponse]:
    """Group consecutive partitions of the same topic, keeping their order (FetchResponse.of)."""
    topics: list[FetchableTopicResponse] = []
    for want, answer in answers:
        if topics and topics[-1].topic == want.topic and topics[-1].topic_id == want.topic_id:
            topics[-1].partitions.append(answer)
        else:
            topics.append(FetchableTopicResponse(want.topic, want.topic_id, [answer]))
    return topics
