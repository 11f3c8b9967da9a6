"""Decisions about which partitions of a share group have state at the share coordinator.

Each change has three steps: record the intention here, ask the share coordinator, record the
outcome here. After a crash in between, the intention shows what may need to be repeated or deleted.
"""

from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.broker.coordinators.group.records import WHOLE_GROUP
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.records.share_group_state_partition_metadata_value import (
    TopicInfo,
    TopicPartitionsInfo,
)

from .group import STATE_TOPICS, StateTopics, by_topic, flattened

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from kbroker.broker.coordinators.group.modern.change import Change

    from .group import PartitionId, ShareGroup
    from .rules import ShareRules

UNSET_OFFSET: Final = -1  # the partition's leader applies share.auto.offset.reset


class Initialization(NamedTuple):
    """What to ask of the share coordinator."""

    state_epoch: int
    start_offsets: dict[PartitionId, int]


class StateTopicsEditor:
    """Edits a group's record within a change. Each method is one decision."""

    def __init__(self, rules: ShareRules, change: Change[ShareGroup]) -> None:
        self._rules = rules
        self._change = change
        self.group = change.group
        value = self._before = self.group.state_topics or StateTopics()
        self._initializing = dict.fromkeys(flattened(value.initializing_topics))
        self._initialized = dict.fromkeys(flattened(value.initialized_topics))
        self._deleting = {each.topic_id: each.topic_name for each in value.deleting_topics}
        self._names = self._deleting | {
            each.topic_id: each.topic_name
            for each in value.initializing_topics + value.initialized_topics
        }

    def begin_subscribed(self) -> Initialization:
        """Begin to initialize the subscribed partitions that have no state."""
        reads_added = self._rules.config.release.behaviour.shares_added_partitions_from_start
        offsets = {}
        for topic in self._rules.uninitialized_topics(self.group):
            is_added = reads_added and topic.topic_id in self.group.initialized
            for index in topic.partitions:
                if (topic.topic_id, index) not in self._initialized:
                    offsets[topic.topic_id, index] = 0 if is_added else UNSET_OFFSET
        return self._begin(offsets)

    def begin_reset(
        self, topic_ids: Collection[bytes], offsets: dict[PartitionId, int]
    ) -> Initialization:
        """Begin to set start offsets. Raises RequestError if the group has members."""
        self._check_empty()
        if topic_ids and not offsets and self.group.state_topics is None:
            # Kafka creates the group for a known topic, even if none of the partitions exists.
            self._change.write(STATE_TOPICS, WHOLE_GROUP, StateTopics())
        return self._begin(offsets)

    def _begin(self, offsets: dict[PartitionId, int]) -> Initialization:
        if any(each in self._initializing for each in offsets):
            # The request of the earlier attempt may still arrive. Unless a higher state epoch
            # fences it, it erases later acknowledgements and resets.
            self._rules.bump_epoch(self._change)
        for topic_id, index in offsets:
            if topic := self._rules.image.topics_by_id.get(topic_id):
                self._names[topic_id] = topic.name
                self._initializing[topic_id, index] = None
                self._deleting.pop(topic_id, None)
        self._write()
        return Initialization(self.group.epoch, offsets)

    def finish_initialization(self, partitions: Iterable[PartitionId]) -> None:
        for partition in partitions:
            if partition in self._initializing:
                self._initialized[partition] = self._initializing.pop(partition)
        self._write()

    def begin_deletion(self, topic_ids: Collection[bytes] | None) -> list[PartitionId] | None:
        """Begin to delete the state of some topics, or of all. Return the partitions to delete.

        Returns None if the group never had state. Raises RequestError if it has members.
        """
        self._check_empty()
        if self.group.state_topics is None:
            return None
        chosen = {
            each: name
            for each, name in self._names.items()
            if topic_ids is None or each in topic_ids
        }
        self._remove(chosen)
        self._deleting |= chosen
        self._write()
        topics = self._rules.image.topics_by_id
        return [
            (each, index) for each in chosen if each in topics for index in topics[each].partitions
        ]

    def finish_deletion(self, topic_ids: Iterable[bytes]) -> None:
        for topic_id in topic_ids:
            self._deleting.pop(topic_id, None)
        self._write()

    def forget(self, topic_ids: Collection[bytes]) -> None:
        """Forget deleted topics. The share coordinator deletes their state by itself."""
        self._remove(topic_ids)
        self.finish_deletion(topic_ids)

    def _check_empty(self) -> None:
        if not self.group.is_empty:
            raise RequestError(ErrorCode.NON_EMPTY_GROUP)

    def _remove(self, topic_ids: Collection[bytes]) -> None:
        self._initializing = {each: None for each in self._initializing if each[0] not in topic_ids}
        self._initialized = {each: None for each in self._initialized if each[0] not in topic_ids}

    def _write(self) -> None:
        def listed(partitions: Iterable[PartitionId]) -> list[TopicPartitionsInfo]:
            return [
                TopicPartitionsInfo(topic_id=each, topic_name=self._names[each], partitions=indexes)
                for each, indexes in by_topic(partitions)
            ]

        value = StateTopics(
            initializing_topics=listed(self._initializing),
            initialized_topics=listed(self._initialized),
            deleting_topics=[
                TopicInfo(topic_id=each, topic_name=name) for each, name in self._deleting.items()
            ],
        )
        if value != self._before:
            self._change.write(STATE_TOPICS, WHOLE_GROUP, value)
