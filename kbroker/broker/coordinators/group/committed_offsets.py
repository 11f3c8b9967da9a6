"""Committed offsets of the groups of one shard: commit, fetch, delete, expire (Kafka's
OffsetMetadataManager).

Decisions here change nothing. Offsets change in `replay_stored` and `replay_removed`. Those of a
transaction count from its marker on, in `end_transaction`.
"""

from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.runtime.replaced import LATEST, Replaced
from kbroker.broker.coordinators.runtime.result import REST_AT_ONCE_MAX, Result
from kbroker.common.containment import refusal
from kbroker.turns.steps import ENTRIES_A_STEP, LARGE_ENTRIES
from kbroker.wire.errors import ErrorCode
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.messages.offset_commit import (
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
)
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchResponseGroup,
    OffsetFetchResponsePartitions,
    OffsetFetchResponseTopics,
)

from .records import NO_TIMESTAMP, CommittedOffset, OffsetRemoved, OffsetStored

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping

    from kbroker.broker.coordinators.runtime.result import Now
    from kbroker.config import BrokerConfig
    from kbroker.turns.steps import Steps
    from kbroker.wire.messages.offset_commit import OffsetCommitRequest
    from kbroker.wire.messages.offset_fetch import OffsetFetchRequestTopics

    from .classic.group import ClassicGroup
    from .classic.result import GroupResult
    from .modern.group import AnyGroup

    # topic -> partition -> what is committed
    _GroupOffsets = dict[str, dict[int, "_LoggedOffset"]]
    _Place = tuple[str, str, int]  # group, topic, partition
    _Copied = tuple[str, bytes, Iterable[int], Iterable["_LoggedOffset | None"]]  # of one topic

NO_PRODUCER: Final = -1
INVALID_OFFSET: Final = -1
LAST_TIMESTAMP: Final = (1 << 63) - 1


class _LoggedOffset:
    """A committed offset and its record's log offset.

    When a transaction commits, the later record wins.
    """

    __slots__ = ("record_offset", "value")

    def __init__(self, value: CommittedOffset, record_offset: int) -> None:
        self.value = value
        self.record_offset = record_offset


class CommittedOffsets:
    """One shard's committed offsets, by group, topic and partition."""

    def __init__(self, config: BrokerConfig, topic_id_of: Callable[[str], bytes]) -> None:
        """Create an empty store. `topic_id_of` returns a topic's current id, or ZERO_UUID."""
        self._config = config
        self._topic_id_of = topic_id_of
        self._groups: dict[str, _GroupOffsets] = {}
        # The offsets of open transactions by producer id, and those producer ids by group.
        self._pending: dict[int, dict[str, _GroupOffsets]] = {}
        self._open: dict[str, set[int]] = {}
        self._replaced: Replaced[_Place, _LoggedOffset] = Replaced()

    def get(self, group_id: str, topic: str, partition: int) -> CommittedOffset | None:
        entry = self._groups.get(group_id, {}).get(topic, {}).get(partition)
        return None if entry is None else entry.value

    def of_group(self, group_id: str) -> Iterator[tuple[str, int, CommittedOffset]]:
        for topic, partitions in self._groups.get(group_id, {}).items():
            for partition, entry in partitions.items():
                yield topic, partition, entry.value

    def has_open_transactions(self, group_id: str) -> bool:
        return group_id in self._open

    # --- OffsetCommit

    def decide_commit(
        self, request: OffsetCommitRequest, now: Now
    ) -> GroupResult[OffsetCommitResponse]:
        """Build the records and the response for an OffsetCommit.

        The handler has checked that the topics exist, and filled in their names and ids. The shard
        has validated the group.
        """
        result: GroupResult[OffsetCommitResponse] = Result(now)
        metadata_max = self._config.offset_metadata_max_bytes
        expires_ms = NO_TIMESTAMP
        if request.retention_time_ms != -1:
            expires_ms = min(now.wall_ms + request.retention_time_ms, LAST_TIMESTAMP)
        topics = []
        for topic in request.topics:
            partitions = []
            for partition in topic.partitions:
                index = partition.partition_index
                metadata = partition.committed_metadata or ""
                given_ms = partition.commit_timestamp  # only v1 has one
                error = ErrorCode.NONE
                try:
                    if utf16_length(metadata) > metadata_max:
                        error = ErrorCode.OFFSET_METADATA_TOO_LARGE
                    else:
                        value = CommittedOffset(
                            partition.committed_offset,
                            partition.committed_leader_epoch,
                            metadata,
                            now.wall_ms if given_ms == NO_TIMESTAMP else given_ms,
                            expires_ms,
                            topic.topic_id,
                        )
                        result.records.append(
                            OffsetStored(request.group_id, topic.name, index, value)
                        )
                except Exception as failure:
                    error = refusal(failure, f"OffsetCommit of {topic.name}-{index}").code
                partitions.append(OffsetCommitResponsePartition(index, error))
            topics.append(
                OffsetCommitResponseTopic(
                    name=topic.name, topic_id=topic.topic_id, partitions=partitions
                )
            )
        result.response = OffsetCommitResponse(topics=topics)
        return result

    # --- OffsetFetch

    def has_many(self, group_id: str) -> bool:
        """Return True if a response with all of a group's offsets is large."""
        topics = self._groups.get(group_id, {})
        return len(topics) > LARGE_ENTRIES or sum(map(len, topics.values())) > LARGE_ENTRIES

    def fetch(
        self,
        group_id: str,
        topics: list[OffsetFetchRequestTopics] | None,
        *,
        require_stable: bool,
        committed_end: int = LATEST,
    ) -> Steps[OffsetFetchResponseGroup]:
        """Fetch offsets as of log offset `committed_end`, for topics with their names or for all.

        The first step copies them, so that the response never shows a part of one commit. An
        offset is unstable if an open transaction or a record from `committed_end` on changes it.
        """
        group = self._as_of(committed_end, group_id)
        unstable: frozenset[tuple[str, int]] = frozenset()
        if require_stable:
            unstable = self._unstable(group_id, of_old_topics=False).union(
                place[1:]
                for place, _ in self._replaced.since(committed_end)
                if place[0] == group_id
            )
        copied: list[_Copied] = []
        if topics is None:
            for name, committed in group.items():
                copied.append((name, ZERO_UUID, list(committed), list(committed.values())))
        for topic in topics or ():
            entries = list(map(group.get(topic.name, {}).get, topic.partition_indexes))
            copied.append((topic.name, topic.topic_id, topic.partition_indexes, entries))
        response = OffsetFetchResponseGroup(group_id=group_id)
        count = 0
        for name, topic_id, indexes, found in copied:
            partitions = []
            for index, entry in zip(indexes, found, strict=True):
                if (count := count + 1) == ENTRIES_A_STEP:
                    count = 0
                    yield ENTRIES_A_STEP
                value = None if entry is None else entry.value
                try:
                    if value is not None and self._is_of_another_topic(name, value):
                        if topics is None:
                            continue
                        value = None
                    partitions.append(_fetched(index, value, is_unstable=(name, index) in unstable))
                except Exception as error:
                    partitions.append(_fetch_failed(name, index, error))
            if partitions or topics is not None:
                response.topics.append(
                    OffsetFetchResponseTopics(name=name, topic_id=topic_id, partitions=partitions)
                )
        yield 1 + count
        return response

    def _is_of_another_topic(self, name: str, committed: CommittedOffset) -> bool:
        """Return True if the offset belongs to a deleted topic that had the same name.

        A topic may be deleted while no broker coordinates the group. Kafka then applies its offsets
        to the next topic of that name.
        """
        topic_id = self._topic_id_of(name)
        return committed.topic_id != topic_id and ZERO_UUID not in (committed.topic_id, topic_id)

    def _as_of(self, committed_end: int, group_id: str) -> _GroupOffsets:
        """Return the group's offsets according to the records below `committed_end`."""
        latest = self._groups.get(group_id, {})
        replaced = [each for each in self._replaced.since(committed_end) if each[0][0] == group_id]
        if not replaced:
            return latest
        offsets = {topic: dict(partitions) for topic, partitions in latest.items()}
        for (_, topic, partition), before in replaced:
            if before is None:
                offsets.get(topic, {}).pop(partition, None)
            else:
                offsets.setdefault(topic, {})[partition] = before
        return {topic: partitions for topic, partitions in offsets.items() if partitions}

    def _unstable(self, group_id: str, *, of_old_topics: bool = True) -> frozenset[tuple[str, int]]:
        """Return the partitions for which an open transaction has offsets.

        With `of_old_topics`, include those of a deleted topic whose name has been reused.
        """
        return frozenset(
            (topic, partition)
            for producer_id in self._open.get(group_id, ())
            for topic, partitions in self._pending[producer_id].get(group_id, {}).items()
            for partition, entry in partitions.items()
            if of_old_topics or not self._is_of_another_topic(topic, entry.value)
        )

    # --- removal

    def removals(self, group_id: str) -> list[OffsetRemoved]:
        """Return tombstones for all of a group's offsets, also those in open transactions."""
        keys = {(topic, partition): None for topic, partition, _ in self.of_group(group_id)}
        if self.has_open_transactions(group_id):
            keys.update(dict.fromkeys(sorted(self._unstable(group_id))))
        return [OffsetRemoved(group_id, topic, partition) for topic, partition in keys]

    def removal(self, group_id: str, topic: str, partition: int) -> OffsetRemoved | None:
        """Return the tombstone for one partition's offset, or None if there is no offset."""
        for topics in self._all_of(group_id):
            if partition in topics.get(topic, ()):
                return OffsetRemoved(group_id, topic, partition)
        return None

    def removals_of_topics(self, deleted: Mapping[str, bytes]) -> Iterator[list[OffsetRemoved]]:
        """Yield tombstones for all groups' offsets of the `deleted` topics (name to id).

        A partition is skipped if it has an offset for a newer topic of the same name, which the
        tombstone would remove too.
        """
        for group_id in [*self._groups, *(each for each in self._open if each not in self._groups)]:
            places = {
                (topic, partition): None
                for topics in self._all_of(group_id)
                for topic, partitions in topics.items()
                if topic in deleted
                for partition in partitions
            }
            yield []  # a turn may end here
            for topic, partition in places:
                # Offsets may have been committed since the last yield.
                entries = [
                    topics[topic][partition]
                    for topics in self._all_of(group_id)
                    if partition in topics.get(topic, {})
                ]
                if entries and all(self.is_of_deleted(topic, e.value, deleted) for e in entries):
                    yield [OffsetRemoved(group_id, topic, partition)]

    @staticmethod
    def is_of_deleted(topic: str, value: CommittedOffset, deleted: Mapping[str, bytes]) -> bool:
        """Return True if an offset is for one of the `deleted` topics (name to id)."""
        return topic in deleted and value.topic_id in (ZERO_UUID, deleted[topic])

    def _all_of(self, group_id: str) -> list[_GroupOffsets]:
        """Return the group's committed offsets, followed by those of each open transaction."""
        offsets = [self._groups.get(group_id, {})]
        if producer_ids := self._open.get(group_id):
            offsets += [self._pending[each].get(group_id, {}) for each in sorted(producer_ids)]
        return offsets

    def expired(
        self, group: ClassicGroup | AnyGroup, wall_ms: int
    ) -> tuple[list[OffsetRemoved], bool]:
        """Return tombstones for expired offsets, and whether they cover all of the group's.

        There are at most REST_AT_ONCE_MAX. Retention runs from the commit, or from when the group
        lost its last member. Offsets of subscribed topics are kept (KIP-211).
        """
        group_id = group.group_id
        has_open_transactions = self.has_open_transactions(group_id)
        topics = self._groups.get(group_id)
        if topics is None:
            return [], not has_open_transactions
        empty_since_ms = group.retention_start_ms
        if empty_since_ms is None:
            return [], False
        retention_ms = self._config.offsets_retention_minutes * 60_000
        unstable = self._unstable(group_id) if has_open_transactions else frozenset()
        removals: list[OffsetRemoved] = []
        is_all = True
        for topic, partitions in topics.items():
            if group.is_subscribed_to(topic):
                is_all = False
                continue
            for partition, entry in partitions.items():
                if len(removals) == REST_AT_ONCE_MAX:
                    return removals, False
                if (topic, partition) not in unstable and _is_expired(
                    entry.value, empty_since_ms, wall_ms, retention_ms
                ):
                    removals.append(OffsetRemoved(group_id, topic, partition))
                else:
                    is_all = False
        return removals, is_all and not has_open_transactions

    # --- replay, the only source of changes

    def keep_replaced(self, place: _Place, record_offset: int, committed_end: int) -> None:
        """Save the offset that an uncommitted record replaces, for readers until its commit."""
        before = self._groups.get(place[0], {}).get(place[1], {}).get(place[2])
        self._replaced.keep(place, before, record_offset, committed_end)

    def reveal(self, record: OffsetRemoved, record_offset: int) -> None:
        """Let readers see a removal before its commit. Call it after `keep_replaced`."""
        self._replaced.reveal((record.group_id, record.topic, record.partition), record_offset)

    def replay_stored(self, record: OffsetStored, record_offset: int, producer_id: int) -> None:
        groups = self._groups
        if producer_id != NO_PRODUCER:
            groups = self._pending.setdefault(producer_id, {})
            self._open.setdefault(record.group_id, set()).add(producer_id)
        topics = groups.setdefault(record.group_id, {})
        topics.setdefault(record.topic, {})[record.partition] = _LoggedOffset(
            record.value, record_offset
        )

    def replay_removed(self, record: OffsetRemoved) -> None:
        _remove(self._groups, record)
        for producer_id in self._open.get(record.group_id, ()):
            # The transaction stays known to the group: it must not expire before the marker.
            topics = self._pending[producer_id][record.group_id]
            topics.get(record.topic, {}).pop(record.partition, None)

    def end_transaction(
        self,
        producer_id: int,
        *,
        is_commit: bool,
        marker_offset: int = 0,
        committed_end: int = LATEST,
    ) -> None:
        """Apply or discard a transaction's offsets at its marker.

        Readers see the change once the marker is below `committed_end`.
        """
        groups = self._pending.pop(producer_id, {})
        for group_id in groups:
            producers = self._open[group_id]
            producers.discard(producer_id)
            if not producers:
                del self._open[group_id]
        if not is_commit:
            return
        for group_id, topics in groups.items():
            for topic, partitions in topics.items():
                for partition, entry in partitions.items():
                    known = self._groups.get(group_id, {}).get(topic, {}).get(partition)
                    # Compaction may have moved a later plain commit before this one's marker.
                    if known is None or entry.record_offset > known.record_offset:
                        if marker_offset >= committed_end:
                            place = (group_id, topic, partition)
                            self.keep_replaced(place, marker_offset, committed_end)
                        current = self._groups.setdefault(group_id, {}).setdefault(topic, {})
                        current[partition] = entry


def _remove(groups: dict[str, _GroupOffsets], record: OffsetRemoved) -> None:
    topics = groups.get(record.group_id)
    partitions = None if topics is None else topics.get(record.topic)
    if topics is None or partitions is None:
        return
    partitions.pop(record.partition, None)
    if not partitions:
        del topics[record.topic]
    if not topics:
        del groups[record.group_id]


def _fetched(
    index: int, value: CommittedOffset | None, *, is_unstable: bool
) -> OffsetFetchResponsePartitions:
    if is_unstable or value is None:
        return OffsetFetchResponsePartitions(
            partition_index=index,
            committed_offset=INVALID_OFFSET,
            error_code=ErrorCode.UNSTABLE_OFFSET_COMMIT if is_unstable else ErrorCode.NONE,
        )
    return OffsetFetchResponsePartitions(
        partition_index=index,
        committed_offset=value.offset,
        committed_leader_epoch=value.leader_epoch,
        metadata=value.metadata,
    )


def _fetch_failed(topic: str, index: int, error: Exception) -> OffsetFetchResponsePartitions:
    return OffsetFetchResponsePartitions(
        partition_index=index,
        committed_offset=INVALID_OFFSET,
        error_code=refusal(error, f"OffsetFetch of {topic}-{index}").code,
    )


def utf16_length(text: str) -> int:
    """Return the length in UTF-16 code units, like Java's String.length."""
    return len(text) if text.isascii() else len(text.encode("utf-16-le", "surrogatepass")) // 2


def _is_expired(
    value: CommittedOffset, empty_since_ms: int, wall_ms: int, retention_ms: int
) -> bool:
    if value.expire_timestamp_ms != NO_TIMESTAMP:
        return wall_ms >= value.expire_timestamp_ms
    since_ms = value.commit_timestamp_ms if empty_since_ms == -1 else empty_since_ms
    return wall_ms - since_ms >= retention_ms
