"""Reads the partitions of one Fetch from their logs, and builds its response.

A failure affects only its own partition. In a fetch session, a partition is left out if the client
knows all about it already. `handlers/fetch.py` has the API's contract, and decides when to read and
when to respond.
"""

from typing import TYPE_CHECKING

from kbroker.broker.errors import code_of, refusal
from kbroker.broker.partitions.isr_upkeep import note_follower_fetch
from kbroker.broker.partitions.partition import NO_LEADER_EPOCH
from kbroker.broker.requests.leaders import current_leader, leader_endpoints
from kbroker.broker.requests.nearest_replica import nearest_replica
from kbroker.storage.cleaner.consumer_reads import read_for_consumer
from kbroker.storage.disk.interface import FileRange
from kbroker.storage.errors import OffsetOutOfRange, StorageError
from kbroker.storage.log.reader import aborted_transactions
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
    from kbroker.broker.partitions.fetch_sessions import FetchContext, FetchPartition
    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.requests.services import RequestContext
    from kbroker.security.authorization.authorizer import Access
    from kbroker.storage.log.unified_log import Log

    Answer = tuple[FetchPartition, PartitionData]

READ_UNCOMMITTED, READ_COMMITTED = 0, 1
UNCONVERTED_FETCH_VERSION = 4  # the first whose records are sent as they are stored
STORAGE_ERROR_VERSION = 6
CONSUMERS_READ_REPLICAS_VERSION = 11
TOPIC_IDS_VERSION = 13
CONVERTED_BYTES_MAX = 8 << 20  # of a response before UNCONVERTED_FETCH_VERSION
EMPTY = b""
_NO_ERROR = ErrorCode.NONE.value
# Shared defaults for response fields that only some versions have. Never mutated.
_NOT_DIVERGING = EpochEndOffset()
_NO_LEADER = LeaderIdAndEpoch()
_NO_SNAPSHOT = SnapshotId()
_NONE_ABORTED: list[AbortedTransaction] = []
# Errors that Kafka finds before it reads, in the order of its response.
_UNKNOWN = (
    ErrorCode.UNKNOWN_TOPIC_ID,
    ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
)


class FetchReader:
    """One fetch, which may read several times while it waits, and responds once."""

    __slots__ = (
        "access",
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
        self.answers: list[Answer] = []
        self.access: Access | None = None  # the client's rights at the last read
        self.bytes_read = 0
        self.failed = False
        self.has_waited = False

    def read(self, *, has_same_leaders: bool = False) -> None:
        """Read the due partitions, within the size limits.

        As in Kafka, unknown topic ids and then unknown partitions come last in the response.
        `has_same_leaders`: none has changed its leader, failed or gone since the last read.
        """
        earlier, self.answers = self.answers, []
        unknown: dict[ErrorCode, list[Answer]] = {}
        self.bytes_read = 0
        self.failed = False
        left = self.bytes_max
        session = self.context.session
        authorizer = self.ctx.services.authorizer
        access = None if authorizer is None else authorizer.access(self.ctx.connection)
        if session is not None and session.access is not access:
            session.recheck_all(access)
        is_same = has_same_leaders and access is self.access and self.replica_id < 0
        idle = _still_idle(earlier) if is_same and session is None and not self.rack else {}
        self.access = access
        for want in self.context.due():
            if want in idle:
                self.answers.append(idle[want])
                continue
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
                size = answer.records.size if type(answer.records) is FileRange else 0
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
            self._update_follower_state(partition, want, want.fetch_offset)  # may commit Produces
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
        elif self.isolation_level == READ_COMMITTED:
            end_offset = answer.last_stable_offset
        else:
            end_offset = answer.high_watermark
        if self.isolation_level == READ_COMMITTED:
            answer.aborted_transactions = _NONE_ABORTED
        if want.fetch_offset == end_offset or (
            end_offset < want.fetch_offset <= log.log_end_offset
        ):
            want.has_read_all = True
            return answer
        bytes_max, min_one = min(want.bytes_max, left), self.bytes_read == 0
        if self.replica_id >= 0:
            found = log.read(want.fetch_offset, bytes_max, end_offset=end_offset, min_one=min_one)
        else:
            found = read_for_consumer(
                log,
                want.fetch_offset,
                bytes_max,
                end_offset=end_offset,
                high_watermark=partition.high_watermark,
                min_one=min_one,
            )
        if not found.may_grow:
            self.bytes_min = 0  # waiting would add nothing
        if found.records is not None:
            answer.records = found.records
            if self.isolation_level == READ_COMMITTED:
                answer.aborted_transactions = [
                    AbortedTransaction(producer_id=t.producer_id, first_offset=t.first_offset)
                    for t in aborted_transactions(
                        log.segments, want.fetch_offset, found, end_offset
                    )
                ]
        elif (
            self.replica_id >= 0
            and not self.has_waited
            and found.is_at_end(log.segments, want.fetch_offset)
        ):
            # The log ends with a gap. As in Kafka, a follower within it has caught up.
            self._update_follower_state(partition, want, end_offset)
        return answer

    def _gets_leader_endpoints(self) -> bool:
        behaviour = self.ctx.services.config.release.behaviour
        return self.replica_id < 0 or behaviour.sends_leader_endpoints_to_followers

    def _is_settled(self, want: FetchPartition) -> bool:
        """Return True if the session can skip this partition until it changes."""
        return want.has_read_all and (self.replica_id < 0 or want.is_noted)

    def _update_follower_state(
        self, partition: Partition, want: FetchPartition, end_offset: int
    ) -> None:
        """Tell the partition how far the follower is, which may advance the high watermark.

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
            end_offset=end_offset,
            start_offset=want.log_start_offset,
        )
        assert partition.followers is not None
        follower = partition.followers[self.replica_id]
        if follower.reporter is not want:
            follower.change_reporter(want)
        if want.fetch_offset == log.log_end_offset and want.session is not None:
            want.idle_follower = follower
            want.session.follower_clock = partition.isr_keeper.now_ms

    def _failure(
        self, want: FetchPartition, code: ErrorCode, partition: Partition | None
    ) -> PartitionData:
        want.end_idling()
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
                # A follower that must truncate ignores the offsets, so it needs them again.
                is_ignored = answer.error_code or (
                    session.is_follower and answer.diverging_epoch.epoch >= 0
                )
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


def _still_idle(answers: list[Answer]) -> dict[FetchPartition, Answer]:
    """Return the answers of a consumer that is at the end, and to which nothing is new."""
    return {
        each[0]: each
        for each in answers
        if (want := each[0]).has_read_all
        and (partition := want.partition) is not None
        and want.fetch_offset == each[1].last_stable_offset == partition.high_watermark
        and each[1].high_watermark == partition.high_watermark
        and each[1].log_start_offset == partition.log.log_start_offset
    }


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


def _grouped(answers: list[Answer]) -> list[FetchableTopicResponse]:
    """Group consecutive partitions of the same topic, keeping their order (FetchResponse.of)."""
    topics: list[FetchableTopicResponse] = []
    last = None
    for want, answer in answers:
        if last is not None and last.topic == want.topic and last.topic_id == want.topic_id:
            last.partitions.append(answer)
        else:
            topics.append(last := FetchableTopicResponse(want.topic, want.topic_id, [answer]))
    return topics
