"""Appends a connection's next Produce requests while an earlier one waits for replicas.

Kafka takes them one at a time, so each costs a round of the followers' fetches. Appended early,
they share a round. Their responses keep their order, and each passes all the usual checks.

A broker remembers five batches of an idempotent producer. If a leader failed with all five stored
and unacknowledged, the next leader would accept a sixth, which displaces the first before its
retry. Kafka is safe because the requests behind a waiting one are not stored, which makes the sixth
out of sequence. So a request is appended early only if:

- Each of its batches has a successor that has been received and is not stored. That gap makes any
  leader refuse later batches until the producer has retried these.
- All replicas of its partitions are known to be kbroker. Kafka remembers one batch after a restart.
- Its client retries a batch under the same producer epoch (RETRYING_CLIENTS).
- Nothing must see each request in its turn (`Dispatcher.allows_produce_ahead`).
"""

from __future__ import annotations

from collections import deque
from itertools import islice
from math import inf
from struct import Struct
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.broker.partitions.partition import ACKS_ALL
from kbroker.broker.requests.delayed import DelayedCoroutine, DelayedOperation
from kbroker.broker.requests.produce_checks import find_partition
from kbroker.client.connection import NODE_CLIENT_ID
from kbroker.storage.producer.state_entry import BATCHES_RETAINED
from kbroker.storage.record.batch import HEADER, INT32_MAX, MAGIC
from kbroker.wire.errors import RequestError

from .encoding import SIZE_BYTES

if TYPE_CHECKING:
    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.requests.services import RequestContext
    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.wire.messages.produce import ProduceRequest

    from .connection import Shared
    from .encoding import ResponseFrame
    from .held_responses import Send
    from .purgatory import Purgatory
    from .receiving import ReceiveBuffer
    from .route import Dispatched

    # A topic's name and id, a partition, a producer's id and epoch, and a sequence number.
    Position = tuple[str, bytes, int, int, int, int]

# Java's client and franz-go, as they name themselves in ApiVersions. After a timeout, librdkafka
# raises its epoch and resends all unacknowledged batches, so it would store the early ones twice.
RETRYING_CLIENTS: Final = frozenset({"apache-kafka-java", "kgo"})
# Of the batches that a broker remembers, one is the waiting request's, and one is the gap.
AHEAD_MAX: Final = BATCHES_RETAINED - 2
# How many received requests are searched for a successor.
SUCCESSORS_MAX: Final = AHEAD_MAX

# Magic, last offset delta, producer id, producer epoch and base sequence.
_unpack_head: Final = Struct(">16xb6xi16xqhi").unpack_from


class ProduceAhead:
    """The requests of one connection that are appended early, or may be."""

    __slots__ = (
        "_connection",
        "_dispatcher",
        "_is_idempotent",
        "_previews",
        "_purgatory",
        "_received",
        "is_open",
        "owed",
    )

    def __init__(self, received: ReceiveBuffer, shared: Shared, connection: ConnectionInfo) -> None:
        self.owed: deque[Dispatched] = deque()  # the responses of the early requests, in order
        # All requests that are owed a response only wait for replicas, and the next may join them.
        self.is_open = False
        self._received = received
        self._dispatcher = shared.dispatcher
        self._purgatory = shared.purgatory
        self._connection = connection
        self._previews: deque[_Preview] = deque()  # of the first frames in `received`
        # A producer keeps its settings, so one that is not idempotent is looked at only once.
        self._is_idempotent = True

    def note_dispatch(self, response: Dispatched) -> None:
        """Note that the first received request was dispatched, early or in its turn."""
        if self._previews:
            self._previews.popleft()
        self.is_open = (
            isinstance(response, DelayedOperation)
            and response.is_produce
            and self._is_idempotent
            and self._connection.client_software_name in RETRYING_CLIENTS
        )

    @property
    def wants_bytes(self) -> bool:
        """Whether the connection should go on receiving, although a request waits."""
        return self.is_open and self._received.has_room

    def append_received(self) -> None:
        """Dispatch the received requests that may be appended early, and keep their responses."""
        while self.is_open and len(self.owed) < AHEAD_MAX and self._has_gap_behind_first():
            partitions = _partitions_of(self._previews[0])
            if partitions and self._is_allowed() and all(map(_has_only_kbrokers, partitions)):
                self._append_first(partitions)
            else:
                self.is_open = False

    def _append_first(self, partitions: list[Partition]) -> None:
        frame = self._received.frame_at(0)
        assert frame is not None
        for partition in partitions:
            partition.is_appending_early = True
        try:
            response = self._dispatcher.dispatch(frame, self._connection)
        finally:
            for partition in partitions:
                partition.is_appending_early = False
        self._received.drop(frame)
        if isinstance(response, DelayedCoroutine):  # as when a new segment is due
            response = _Running(response, self._purgatory)
        self.owed.append(response)
        self.note_dispatch(response)

    def _is_allowed(self) -> bool:
        return self._dispatcher.allows_produce_ahead and not self._connection.throttled_until_s

    def _has_gap_behind_first(self) -> bool:
        """Return whether each batch of the first received request has a received successor."""
        previews = self._previews
        if not previews and not self._preview_next():
            return False
        missing = previews[0].ends
        for later in islice(previews, 1, None):
            missing = missing - later.starts
        while missing:
            if not self._preview_next():
                return False
            missing = missing - previews[-1].starts
        return True

    def _preview_next(self) -> bool:
        """Look at one more request. Return False if it is incomplete, or must end the search."""
        previews = self._previews
        frame = self._received.frame_at(sum(each.frame_bytes for each in previews))
        if frame is None:
            return False
        preview = None
        if len(previews) <= SUCCESSORS_MAX and self._is_allowed():
            decoded = self._dispatcher.decode_produce(frame, self._connection)
            if decoded is not None:
                preview = _preview(*decoded, SIZE_BYTES + len(frame))
                self._is_idempotent = preview is not None
        if preview is None:
            self.is_open = False
            return False
        previews.append(preview)
        return True

    def with_ready_responses(self, response: ResponseFrame) -> ResponseFrame:
        """Return a response, joined with those behind it that are ready, to be sent in one call."""
        owed = self.owed
        while owed and type(response) is bytes:
            later = owed[0]
            if isinstance(later, DelayedOperation):
                if not (later.is_due and later.try_complete(is_expired=False)):
                    break
                later = owed[0] = later.result
            if type(later) is not bytes:
                break
            response += later
            owed.popleft()
        return response

    def abandon(self) -> None:
        """Give up all responses, because the connection has closed."""
        self.is_open = False
        self._previews.clear()
        while self.owed:
            if isinstance(response := self.owed.popleft(), DelayedOperation):
                response.stop_watching()


class _Running(DelayedOperation["ResponseFrame"]):
    """Lets the purgatory run an early request's coroutine, and keeps the outcome for its turn."""

    __slots__ = ("_outcome", "_purgatory", "_ticket")

    _outcome: ResponseFrame | Exception

    def __init__(self, coroutine: DelayedCoroutine[ResponseFrame], purgatory: Purgatory) -> None:
        super().__init__(inf)
        self._purgatory = purgatory
        self._ticket = purgatory.add(coroutine, self)

    def resume(self, result: ResponseFrame, now_s: float) -> Send:
        """Keep the response. Implements Owner."""
        self._outcome = result
        return self.wake

    def fail(self, error: Exception) -> None:
        """Keep the error. Implements Owner."""
        self._outcome = error
        self.wake()

    def try_end_wait(self, *, is_expired: bool) -> bool:
        return True

    def on_complete(self) -> ResponseFrame:
        if isinstance(self._outcome, Exception):
            raise self._outcome
        return self._outcome

    def stop_watching(self) -> None:
        self._purgatory.cancel(self._ticket)


class _Preview(NamedTuple):
    """A received request of idempotent producers. Its records are no longer valid."""

    request: ProduceRequest
    ctx: RequestContext
    frame_bytes: int
    starts: set[Position]  # where its batches begin
    ends: set[Position]  # where their successors begin


def _preview(request: ProduceRequest, ctx: RequestContext, frame_bytes: int) -> _Preview | None:
    """Return None unless the request has acks=all, no transaction, and only idempotent batches."""
    if request.acks != ACKS_ALL or request.transactional_id is not None:
        return None
    starts, ends = set(), set()
    for topic in request.topic_data:
        for entry in topic.partition_data:
            records = entry.records
            if type(records) is not memoryview or len(records) < HEADER:
                return None
            magic, last_offset_delta, producer_id, epoch, sequence = _unpack_head(records)
            if magic != MAGIC or producer_id < 0:
                return None
            key = (topic.name, topic.topic_id, entry.index, producer_id, epoch)
            starts.add((*key, sequence))
            ends.add((*key, (sequence + last_offset_delta + 1) & INT32_MAX))
    return _Preview(request, ctx, frame_bytes, starts, ends)


def _partitions_of(preview: _Preview) -> list[Partition]:
    """Return this broker's replicas of the request's partitions, or none if one is missing."""
    try:
        return [
            find_partition(topic, entry.index, preview.ctx)
            for topic in preview.request.topic_data
            for entry in topic.partition_data
        ]
    except RequestError:
        return []  # the response says so, when it is the request's turn


def _has_only_kbrokers(partition: Partition) -> bool:
    """Return whether this broker leads, and all followers are known to be kbroker."""
    followers = partition.followers
    return partition.is_leader and (followers is None or followers.fetch_as(NODE_CLIENT_ID))
