"""Fetch (key 1), v0-18: reads partitions from their logs, and waits for min_bytes.

A consumer gets records below the high watermark, or with read_committed below the last stable
offset. A follower reads up to the log end offset, and its fetch tells the leader its progress. The
first batch is returned whole even if it exceeds the limits (KIP-74). If any partition has an error,
the response is sent at once. Records are file ranges, so the bytes of a large response do not pass
through this process. `old_fetch` converts them for v0-3, in releases that have these versions.

This module decides when to respond. `requests/fetch_reader.py` reads, and builds the response.

v7 fetch sessions (KIP-227) - v11 rack (KIP-392) - v12 diverging epoch (KIP-595) - v13 topic ids
(KIP-516) - v15 replica state (KIP-903) - v16 leader hints (KIP-951) - v17 replica directory
(KIP-853) - v18 high watermark (KIP-1166)
"""

from typing import TYPE_CHECKING

import trio

from kbroker.broker.partitions.fetch_sessions import FetchContext, FetchPartition
from kbroker.broker.requests.delayed import DelayedOperation
from kbroker.broker.requests.fetch_reader import (
    READ_COMMITTED,
    READ_UNCOMMITTED,
    TOPIC_IDS_VERSION,
    FetchReader,
)
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.fetch import (
    FetchableTopicResponse,
    FetchRequest,
    FetchResponse,
    PartitionData,
)

if TYPE_CHECKING:
    from collections.abc import Coroutine, Iterable

    from kbroker.broker.partitions.fetch_sessions import Key
    from kbroker.broker.partitions.partition import Partition
    from kbroker.broker.requests.services import RequestContext

ZSTD_VERSION = 10
# The longest that a response to a follower waits for more appends. Another request costs the
# follower more than the extra batches do.
GATHER_S = 0.002


def handle(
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
    reader = FetchReader(request, ctx, context)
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

        return old_fetch.adapt(result, request, ctx)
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


class _DelayedFetch(DelayedOperation[FetchResponse]):
    """Waits until enough is appended, a partition changes, or `max_wait_ms` has passed."""

    __slots__ = ("_has_changed", "_is_gathering", "_missing_bytes", "_partitions", "_reader")

    def __init__(self, reader: FetchReader, max_wait_ms: int) -> None:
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
        """Count the bytes appended to the partitions, until `stop_watching`."""
        reader = self._reader
        self._missing_bytes = reader.bytes_min - reader.bytes_read
        session = reader.context.session
        if session is not None:
            session.waiter = self  # the session already watches its partitions
            return
        for want in reader.context.wanted.values():
            if want.partition is not None:
                self._partitions.append(want.partition)
                want.partition.add_listener(self, for_end=reader.replica_id >= 0)

    def stop_watching(self) -> None:
        session = self._reader.context.session
        if session is not None and session.waiter is self:
            session.waiter = None
        while self._partitions:
            self._partitions.pop().remove_listener(self)

    def progress(self, appended_bytes: int | None) -> None:
        if appended_bytes is None:
            self._has_changed = True
            self.wake()
            return
        self._missing_bytes -= appended_bytes
        if self._missing_bytes <= 0:
            self._gather()

    def _gather(self) -> None:
        """Wake the fetch, which has reached min_bytes.

        If a follower's last two fetches brought more appends than this one has so far, more are
        likely on their way. It then waits for them, for at most GATHER_S.
        """
        if not self._reader.context.expects_appends:
            self.wake()
        elif not self._is_gathering:
            self._is_gathering = True
            self.expire_by(trio.current_time() + GATHER_S)

    def try_end_wait(self, *, is_expired: bool) -> bool:
        self.stop_watching()
        reader = self._reader
        reader.read(has_same_leaders=not self._has_changed)
        if (
            is_expired
            or reader.failed
            or reader.bytes_read >= reader.bytes_min
            or self._has_changed
        ):
            return True
        self.is_due = False
        self._watch()
        return False

    def on_complete(self) -> FetchResponse:
        return self._reader.respond()


def _wanted(request: FetchRequest, ctx: RequestContext, by_id: bool) -> dict[Key, FetchPartition]:
    topics_by_id = ctx.services.image.topics_by_id
    wanted: dict[Key, FetchPartition] = {}
    for topic in request.topics:
        name = topic.topic
        if by_id:
            known = topics_by_id.get(topic.topic_id)
            name = known.name if known is not None else ""
        key = topic.topic_id if by_id else name
        for p in topic.partitions:
            epoch = p.current_leader_epoch
            wanted[key, p.partition] = FetchPartition(
                name,
                topic.topic_id,
                p.partition,
                p.fetch_offset,
                p.partition_max_bytes,
                epoch if epoch >= 0 else -1,  # unlike ListOffsets, any negative is none
                p.last_fetched_epoch,
                p.log_start_offset,
            )
    return wanted


def _forgotten(request: FetchRequest, by_id: bool) -> Iterable[Key]:
    for topic in request.forgotten_topics_data:
        for index in topic.partitions:
            yield (topic.topic_id if by_id else topic.topic, index)
