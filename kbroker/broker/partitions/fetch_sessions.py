"""Incremental fetch sessions (KIP-227): the broker remembers what a client fetches.

So the client sends only what it changes, and gets only partitions that have changed. The epoch of a
session grows with each request. There are eight shards with a part of the slots each, and new
sessions go to the shards in turn. A full shard evicts a session that is stale or smaller, or a
consumer's session if a follower wants a slot.

A session is told by its partitions when there is news, so that a request costs as much as has
changed, however many partitions the client follows. A partition that returned data goes to the end
of the order.

Each request of a follower's session also fetches the idle partitions that it does not name. Their
leaders learn the time of the last such request when the partition changes or leaves the session.

Source: FetchSession, FetchSessionCacheShard.
"""

from collections import OrderedDict
from dataclasses import dataclass
from operator import attrgetter
from typing import TYPE_CHECKING

from kbroker.wire.errors import ErrorCode

from .followers import LONG_AGO_MS

if TYPE_CHECKING:
    import random
    from collections.abc import Callable, Iterable

    from .followers import Follower
    from .interfaces import PartitionListener
    from .partition import Partition

SESSION_ID_NONE = 0
EPOCH_INITIAL = 0
EPOCH_FINAL = -1
EPOCH_MAX = (1 << 31) - 1
EVICTION_MS_MIN = 120_000  # Kafka: MIN_INCREMENTAL_FETCH_SESSION_EVICTION_MS
SHARDS = 8  # Kafka: NumFetchSessionCacheShards
IDS_A_SHARD = EPOCH_MAX // SHARDS

Key = tuple[str | bytes, int]
_PLACE = attrgetter("place")


class FetchPartition:
    """A client's fetch parameters for a partition, and the offsets last sent in this session."""

    __slots__ = (
        "answered_high_watermark",
        "answered_log_start_offset",
        "bytes_max",
        "current_leader_epoch",
        "fetch_offset",
        "has_read_all",
        "idle_follower",
        "index",
        "is_noted",
        "last_fetched_epoch",
        "log_start_offset",
        "partition",
        "place",
        "session",
        "topic",
        "topic_id",
    )

    def __init__(
        self,
        topic: str,
        topic_id: bytes,
        index: int,
        fetch_offset: int,
        bytes_max: int,
        current_leader_epoch: int,
        last_fetched_epoch: int,
        log_start_offset: int,
    ) -> None:
        self.topic = topic  # "" where an id is not (yet) known
        self.topic_id = topic_id
        self.index = index
        self.fetch_offset = fetch_offset
        self.bytes_max = bytes_max
        self.current_leader_epoch = current_leader_epoch
        self.last_fetched_epoch = last_fetched_epoch
        self.log_start_offset = log_start_offset  # of a follower
        self.answered_high_watermark = -1
        self.answered_log_start_offset = -1
        self.is_noted = False  # the leader knows that this follower is at fetch_offset
        self.idle_follower: Follower | None = None  # set while it is noted at the log end
        self.has_read_all = False  # nothing followed fetch_offset at the last read
        self.session: FetchSession | None = None
        self.place = 0  # in the order of the session
        self.partition: Partition | None = None  # last read from; notifies the session

    def progress(self, appended_bytes: int | None) -> None:
        """Mark the partition as changed and notify a waiting request (PartitionListener)."""
        session = self.session
        if session is not None:
            if appended_bytes is None:
                self.is_noted = False
                self.end_idling()
            elif appended_bytes:
                session.appends_missing -= 1
                if self.idle_follower is not None:
                    self.end_idling()
            session.due[self] = None
            if session.waiter is not None:
                session.waiter.progress(appended_bytes)

    def report_again(self) -> None:
        """Have the session's next request tell the leader where the follower is (Reporter)."""
        if self.session is not None:
            self.is_noted = False
            self.end_idling()
            self.session.due[self] = None

    def end_idling(self) -> None:
        """Count an idle follower as caught up until its session's last request, and no longer."""
        if self.idle_follower is not None:
            assert self.session is not None
            self.idle_follower.stayed_until(self.session.fetched_ms)
            self.idle_follower = None
            self.is_noted = False


class FetchSession:
    """One client's session."""

    __slots__ = (
        "_appends",
        "_appends_expected",
        "_next_place",
        "access",
        "appends_missing",
        "created_ms",
        "due",
        "epoch",
        "fetched_ms",
        "follower_clock",
        "is_follower",
        "last_used_ms",
        "partitions",
        "session_id",
        "uses_topic_ids",
        "waiter",
    )

    def __init__(
        self,
        session_id: int,
        partitions: dict[Key, FetchPartition],
        *,
        is_follower: bool,
        uses_topic_ids: bool,
        now_ms: int,
    ) -> None:
        self.session_id = session_id
        self.access: object = None  # the rights under which all partitions were last checked
        self.is_follower = is_follower
        self.uses_topic_ids = uses_topic_ids
        self.created_ms = self.last_used_ms = now_ms
        # The time of the last request, on the leaders' clock. Kept once a follower has been idle.
        self.fetched_ms = LONG_AGO_MS
        self.follower_clock: Callable[[], int] | None = None
        self.epoch = EPOCH_INITIAL + 1
        self.partitions = partitions
        # Partitions that may have changes for the client. The others need not be read.
        self.due: dict[FetchPartition, None] = {}
        self.waiter: PartitionListener | None = None  # a request that waits for changes
        # For a follower, the number of further appends expected soon at the producers' recent pace.
        # Never above 0 for a consumer.
        self.appends_missing = 0
        self._appends_expected = 0  # after the last response
        self._appends = 0  # between the last two responses
        self._next_place = 0
        for want in partitions.values():
            self._add(want)
            if want.partition is not None:
                want.partition.add_listener(want, for_end=is_follower)

    @property
    def rank(self) -> tuple[bool, int, int]:
        """The eviction order: lower ranks go first."""
        return self.is_follower, len(self.partitions), self.session_id

    def is_evictable(self, *, by_follower: bool) -> bool:
        """Return True if a session of higher rank may evict this one.

        It must have been used after the minimum eviction age, except that a follower may always
        evict a consumer.
        """
        was_used_when_old = self.last_used_ms - self.created_ms > EVICTION_MS_MIN
        return was_used_when_old or (by_follower and not self.is_follower)

    def in_order(self) -> list[FetchPartition]:
        """Return the due partitions in response order."""
        due = list(self.due)
        if len(due) > 1:
            due.sort(key=_PLACE)
        return due

    def update(self, wanted: dict[Key, FetchPartition], forgotten: Iterable[Key]) -> None:
        """Apply a request's added, changed and forgotten partitions."""
        partitions = self.partitions
        for key, want in wanted.items():
            have = partitions.get(key)
            if have is None:
                partitions[key] = want
                self._add(want)
                continue
            if have.idle_follower is not None:
                have.end_idling()
            have.fetch_offset = want.fetch_offset
            have.is_noted = False
            have.bytes_max = want.bytes_max
            have.current_leader_epoch = want.current_leader_epoch
            have.last_fetched_epoch = want.last_fetched_epoch
            have.log_start_offset = want.log_start_offset
            have.topic = have.topic or want.topic
            self.due[have] = None
        for key in forgotten:
            gone = partitions.pop(key, None)
            if gone is not None:
                self._leave(gone)
        if self.follower_clock is not None:
            self.fetched_ms = self.follower_clock()

    def recheck_all(self, access: object) -> None:
        """Make idle partitions due too, because the client's rights may have changed."""
        self.access = access
        self.due = dict.fromkeys(self.partitions.values())

    def watch(self, want: FetchPartition, partition: Partition) -> None:
        """Subscribe `want` to changes of `partition`."""
        if want.partition is not None:
            want.partition.remove_listener(want)
        want.partition = partition
        partition.add_listener(want, for_end=self.is_follower)

    def to_the_end(self, want: FetchPartition) -> None:
        """Move a partition that returned data to the end of the order."""
        want.place = self._next_place
        self._next_place += 1

    def answered(self) -> None:
        """Update the expected appends after a follower received records."""
        appends = self._appends_expected - self.appends_missing
        self._appends_expected = self.appends_missing = max(appends, self._appends)
        self._appends = appends

    def close(self) -> None:
        """Unsubscribe from all partitions."""
        for want in self.partitions.values():
            self._leave(want)

    def _add(self, want: FetchPartition) -> None:
        want.session = self
        want.is_noted = False  # it got no notifications without a session
        self.to_the_end(want)
        self.due[want] = None

    def _leave(self, want: FetchPartition) -> None:
        want.end_idling()
        want.session = None
        self.due.pop(want, None)
        if want.partition is not None:
            want.partition.remove_listener(want)


@dataclass(slots=True)
class FetchContext:
    """The partitions and session, if any, of one Fetch.

    `may_create`: the client wants a session.
    """

    wanted: dict[Key, FetchPartition]
    session: FetchSession | None
    may_create: bool
    epoch: int  # the session epoch of this response

    @property
    def has_partitions(self) -> bool:
        return bool(self.wanted if self.session is None else self.session.partitions)

    @property
    def expects_appends(self) -> bool:
        """Whether a follower would likely miss imminent appends by returning now."""
        return self.session is not None and self.session.appends_missing > 0

    def due(self) -> Iterable[FetchPartition]:
        """Return the partitions to read now."""
        return self.wanted.values() if self.session is None else self.session.in_order()


class FetchSessionCache:
    """A broker's fetch sessions.

    `slots_max` (max.incremental.fetch.session.cache.slots) is divided evenly among the shards, so
    fewer slots than shards means no sessions.
    """

    def __init__(self, slots_max: int, rng: random.Random) -> None:
        self._slots_a_shard = slots_max // SHARDS
        self._rng = rng
        # In each shard, the least recently used comes first.
        self._shards: list[OrderedDict[int, FetchSession]] = [OrderedDict() for _ in range(SHARDS)]
        self._next_shard = 0

    def __len__(self) -> int:
        return sum(map(len, self._shards))

    def context(
        self,
        session_id: int,
        epoch: int,
        wanted: dict[Key, FetchPartition],
        forgotten: Iterable[Key],
        *,
        uses_topic_ids: bool,
        now_ms: int,
    ) -> FetchContext | ErrorCode:
        """Return the request's context, or an error code if it does not match its session."""
        if epoch in (EPOCH_INITIAL, EPOCH_FINAL):
            if session_id:
                self.remove(session_id)
            return FetchContext(wanted, None, epoch == EPOCH_INITIAL, epoch)
        shard = self._shard_of(session_id)
        session = shard.get(session_id)
        if session is None:
            return ErrorCode.FETCH_SESSION_ID_NOT_FOUND
        if session.epoch != epoch:
            return ErrorCode.INVALID_FETCH_SESSION_EPOCH
        if session.uses_topic_ids != uses_topic_ids:
            return ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR
        session.update(wanted, forgotten)
        if not session.partitions:
            del shard[session_id]
            return FetchContext({}, None, False, EPOCH_FINAL)
        session.last_used_ms = now_ms
        shard.move_to_end(session_id)
        session.epoch = 1 if epoch == EPOCH_MAX else epoch + 1
        return FetchContext(wanted, session, False, session.epoch)

    def create(
        self,
        partitions: dict[Key, FetchPartition],
        *,
        is_follower: bool,
        uses_topic_ids: bool,
        now_ms: int,
    ) -> FetchSession | None:
        """Create a session, or return None if the shard is full and nothing can be evicted."""
        number = self._next_shard
        self._next_shard = (number + 1) % SHARDS
        shard = self._shards[number]
        if len(shard) >= self._slots_a_shard:
            evicted = _evicted(shard, is_follower, len(partitions), now_ms)
            if evicted is None:
                return None
            del shard[evicted.session_id]
            evicted.close()
        session_id = SESSION_ID_NONE
        while session_id == SESSION_ID_NONE or session_id in shard:
            session_id = self._rng.randrange(
                max(1, number * IDS_A_SHARD), (number + 1) * IDS_A_SHARD
            )
        session = shard[session_id] = FetchSession(
            session_id,
            partitions,
            is_follower=is_follower,
            uses_topic_ids=uses_topic_ids,
            now_ms=now_ms,
        )
        return session

    def evict_consumers(self) -> int:
        """Evict all sessions but those of followers, and return how many that were."""
        evicted = [
            each for shard in self._shards for each in shard.values() if not each.is_follower
        ]
        for each in evicted:
            del self._shard_of(each.session_id)[each.session_id]
            each.close()
        return len(evicted)

    def remove(self, session_id: int) -> None:
        """End a session, if there is one with this id."""
        if (ended := self._shard_of(session_id).pop(session_id, None)) is not None:
            ended.close()

    def partitions_of(self, session_id: int) -> list[FetchPartition]:
        """Return the partitions of a session, or none if there is no such session."""
        session = self._shard_of(session_id).get(session_id)
        return [] if session is None else list(session.partitions.values())

    def _shard_of(self, session_id: int) -> OrderedDict[int, FetchSession]:
        """Return the shard that a session id belongs to."""
        return self._shards[max(session_id, 0) // IDS_A_SHARD % SHARDS]


def _evicted(
    shard: OrderedDict[int, FetchSession], is_follower: bool, size: int, now_ms: int
) -> FetchSession | None:
    """Choose the session to evict for a new one, or None."""
    if not shard:
        return None
    oldest = next(iter(shard.values()))
    if now_ms - oldest.last_used_ms > EVICTION_MS_MIN:
        return oldest
    evictable = [each for each in shard.values() if each.is_evictable(by_follower=is_follower)]
    least = min(evictable, key=lambda each: each.rank, default=None)
    return least if least is not None and (is_follower, size, 0) >= least.rank else None
