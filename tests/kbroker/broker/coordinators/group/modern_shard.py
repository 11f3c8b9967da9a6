"""A shard for tests of modern groups: it replays as the runtime does, and has real topics."""

from kbroker.broker.coordinators.group.classic.join_rules import Client
from kbroker.broker.coordinators.group.encoding import encode
from kbroker.broker.coordinators.group.replay import GroupReplay
from kbroker.broker.coordinators.group.shard import GroupShard
from kbroker.broker.coordinators.runtime.replaced import LATEST
from kbroker.wire.errors import ErrorCode
from kbroker.wire.records.partition_record import PartitionRecord
from kbroker.wire.records.remove_topic_record import RemoveTopicRecord
from kbroker.wire.records.topic_record import TopicRecord
from tests.kbroker.broker.coordinators.shards import ShardRig, Stored

CLIENT = Client("app", "/127.0.0.1", 1)


class ModernRig(ShardRig):
    committed_end = LATEST  # the high watermark

    def apply(self, result):
        if result.records and self.append_error is ErrorCode.NONE:
            first_offset = len(self.log)
            self.log += [Stored(*encode(record)) for record in result.records]
            self.shard.replay_written(result, first_offset, self.committed_end)
            result.records = []
        return super().apply(result)

    def is_awaited(self, event):
        return True

    def set_topic(self, name, partition_count):
        """Create or grow a topic, and return its id."""
        if name not in self.image.topics:
            self._publish(TopicRecord(name=name, topic_id=(self.image.offset + 9).to_bytes(16)))
        topic = self.image.topics[name]
        for index in range(len(topic.partitions), partition_count):
            self._publish(
                PartitionRecord(
                    partition_id=index, topic_id=topic.topic_id, replicas=[1], isr=[1], leader=1
                )
            )
        return topic.topic_id

    def delete_topic(self, name):
        self._publish(RemoveTopicRecord(topic_id=self.image.topics[name].topic_id))

    def _publish(self, record):
        self.image.replay(record, self.image.offset + 1)

    def restart(self, *, is_compacted=False):
        """Continue with a shard that is loaded from the log."""
        self.apply(self.shard.on_unloaded(self.now))
        records = [(offset, each.key, each.value) for offset, each in enumerate(self.log)]
        if is_compacted:
            latest = {record[1]: record for record in records}
            records = sorted(record for record in latest.values() if record[2] is not None)
        self.shard = GroupShard(0, self.config, self.deadlines, self.image)
        replay = GroupReplay(self.shard)
        replay.take(records)
        list(replay.flush())
        assert not replay.skipped
        self.apply(self.shard.on_loaded(self.now))

    def listed(self):
        found = self.shard.list_groups(set(), set(), committed_end=self.committed_end)
        return [(each.group_type, each.group_state) for each in found]
