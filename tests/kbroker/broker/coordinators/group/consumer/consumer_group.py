"""One consumer group on the topic `t`, and members that follow the protocol."""

import pytest

from kbroker.broker.coordinators.group.types import CONSUMER
from kbroker.compat.kit import request_for
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatRequestTopicPartitions,
)
from tests.kbroker.broker.coordinators.group.modern_shard import CLIENT, ModernRig
from tests.kbroker.broker.coordinators.shards import GROUP

SESSION_MS = 45_000
REBALANCE_MS = 20_000


class ConsumerRig(ModernRig):
    def __init__(self, **settings):
        super().__init__(**{"group_consumer_assignment_interval_ms": 0, **settings})
        self.topic_id = self.set_topic("t", 4)
        self.hidden = set()  # topics that members may not describe

    @property
    def rules(self):
        return self.shard.dispatch.rules(CONSUMER)

    def described(self):
        found = self.rules.describe(GROUP, self.committed_end)
        found.members.sort(key=lambda member: member.member_id)
        return found

    def member_ids(self):
        return sorted(self.shard.group(GROUP).members)

    def consumer(self, member_id, **fields):
        """Return a member that has joined."""
        member = Consumer(self, member_id, **fields)
        member.beat()
        return member

    def settle(self, *members):
        for _ in range(4):
            for member in members:
                member.beat()

    def refusal(self, action):
        """Return the error of an action, after checking that it has changed nothing."""
        before = self.snapshot()
        with pytest.raises(RequestError) as raised:
            action()
        assert self.snapshot() == before
        return raised.value

    def snapshot(self):
        groups = self.shard.modern.groups.values()
        return self.listed(), {each[:3]: each.value for group in groups for each in group.records()}

    def commit_as(self, member_id, epoch, index=0, version=9, writer=None):
        request = request_for.commit(
            GROUP, "t", {index: 7}, topic_id=self.topic_id, generation=epoch, member_id=member_id
        )
        result = self.shard.decide_commit(request, version, self.now, writer)
        return result if isinstance(result, ErrorCode) else self.apply(result)


class Consumer:
    def __init__(self, rig, member_id, **fields):
        self.rig, self.member_id = rig, member_id
        self.fields = {
            "subscribed_topic_names": ["t"],
            "rebalance_timeout_ms": REBALANCE_MS,
        } | fields
        self.epoch = 0
        self.owned = set()

    @property
    def indexes(self):
        return sorted(index for _, index in self.owned)

    def send(self, **fields):
        """Send a full heartbeat. Return the response, or None if the append fails."""
        rig = self.rig
        owned = [
            ConsumerGroupHeartbeatRequestTopicPartitions(topic_id=topic_id, partitions=[index])
            for topic_id, index in sorted(self.owned)
        ]
        fields = {"member_epoch": self.epoch, "topic_partitions": owned} | self.fields | fields
        request = ConsumerGroupHeartbeatRequest(group_id=GROUP, member_id=self.member_id, **fields)
        rig.rules.check_heartbeat(request, 1, rig.config)
        result = rig.rules.decide_heartbeat(
            request, CLIENT, lambda name: name not in rig.hidden, rig.now
        )
        return result.response if rig.apply(result) is ErrorCode.NONE else None

    def beat(self, **fields):
        """Send a heartbeat, and take the epoch and the assignment of its response."""
        self.fields |= fields
        if response := self.send():
            self.take(response)

    def take(self, response):
        self.epoch = response.member_epoch
        if response.assignment is not None:
            topics = response.assignment.topic_partitions
            self.owned = {(each.topic_id, index) for each in topics for index in each.partitions}

    def leave(self, epoch=-1):
        self.owned, self.epoch = set(), 0
        self.send(member_epoch=epoch)
