"""Apache Kafka and kbroker take over each other's consumer groups in the middle of a rebalance."""

import pytest

from kbroker.compat.behaviour.classic_members import (
    PARTITIONS,
    classic_assignment,
    classic_join,
    classic_request,
    group_type,
)
from kbroker.compat.behaviour.consumer_groups import (
    LEAVING_FOR_NOW,
    VERSION,
    Member,
    assigned_by,
    describe,
    settle,
)
from kbroker.compat.behaviour.groups import commit, coordinate, fetch_offsets, sync
from kbroker.compat.behaviour.topic_requests import assert_none, make_topic
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.kit.waiting import comes_to
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse
from tests.kit.unguarded import connect_unguarded

pytestmark = pytest.mark.full

HAS_REGEXES = VERSION >= 1
SETTINGS = {
    "group.initial.rebalance.delay.ms": "0",
    "group.consumer.assignment.interval.ms": "0",
    "group.consumer.migration.policy": "bidirectional",
    "group.coordinator.rebalance.protocols": "classic,consumer",
    "offsets.topic.num.partitions": "1",
}


class Groups:
    """Groups in every state that has its own records. One broker creates, the next continues."""

    def __init__(self, raw, topic):
        self.topic = topic
        make_topic(raw, topic, PARTITIONS)
        self.one, self.two = self._join(raw, "revoking", "one"), self._join(raw, "revoking", "two")
        self.kept = assigned_by(self.one.ask(self.one.epoch))
        assert_none(
            commit(raw, self.one.group, topic, 7, generation=self.one.epoch, member_id="one")
        )
        self._join(raw, "static", "away", "i").leave(LEAVING_FOR_NOW)
        for name in ("mixed", "downgraded"):
            classic = classic_join(raw, classic_request(topic + name, topic))
            sync(raw, topic + name, classic, {classic.member_id: classic_assignment(topic)})
        self.mixed = self._join(raw, "mixed", "new")
        self._join(raw, "downgraded", "new").leave()
        self._join(raw, "deleted", "gone").leave()
        raw.ask(DeleteGroupsRequest(groups_names=[topic + "deleted"]), 2, DeleteGroupsResponse)
        by_regex = ConsumerGroupHeartbeatRequest(
            group_id=topic + "regex",
            member_id="m",
            rebalance_timeout_ms=30_000,
            subscribed_topic_regex=topic + ".*",
            topic_partitions=[],
        )
        if HAS_REGEXES:
            raw.ask(by_regex, 1, ConsumerGroupHeartbeatResponse)
            comes_to(lambda: describe(raw, topic + "regex").group_epoch, 2)
        self.described = self._describe(raw)

    def go_on(self, raw):
        topic, one, two = self.topic, self.one, self.two
        assert self._describe(raw) == self.described
        one.raw = two.raw = self.mixed.raw = raw
        assert fetch_offsets(raw, one.group).topics[0].partitions[0].committed_offset == 7
        two.beat()
        assert not two.owned
        one.own(self.kept)
        settle(lambda: len(one.owned | two.owned) == PARTITIONS, one, two)
        assert one.owned == self.kept
        assert len(self._join(raw, "static", "back", "i").owned) == PARTITIONS
        if HAS_REGEXES:
            by_regex = Member(raw, topic + "regex", [], "m", epoch=1)
            settle(lambda: len(by_regex.owned) == PARTITIONS, by_regex)
        self.mixed.leave()
        assert {group_type(raw, topic + name) for name in ("mixed", "downgraded")} == {"classic"}

    def _join(self, raw, name, member_id, instance=None):
        member = Member(raw, self.topic + name, [self.topic], member_id, instance)
        member.join()
        return member

    def _describe(self, raw):
        names = ("revoking", "static", "mixed", "downgraded", "deleted", "regex")
        groups = [describe(raw, self.topic + name) for name in names]
        for group in groups:
            group.members.sort(key=lambda member: member.member_id)
        return groups


def test_group_members_continue_when_kbroker_and_apache_kafka_swap(tmp_path):
    groups = None
    for turn, kind in enumerate((Kbroker, ApacheKafka, Kbroker)):
        broker = kind(tmp_path, SETTINGS)
        try:
            broker.start()
            with connect_unguarded(broker.host, broker.port) as raw:
                coordinate(raw, "any")
                if groups is not None:
                    groups.go_on(raw)
                groups = Groups(raw, f"turn{turn}-")
        finally:
            broker.kill()
