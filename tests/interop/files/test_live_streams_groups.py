"""Apache Kafka and kbroker take over each other's streams groups in the middle of a rebalance."""

import pytest

from kbroker.broker.coordinators.group.streams.tasks import Tasks, by_subtopology
from kbroker.compat.apache import chosen
from kbroker.compat.behaviour.groups import commit, coordinate, fetch_offsets
from kbroker.compat.behaviour.topic_requests import assert_none, make_topic
from kbroker.compat.brokers import ApacheKafka, Kbroker
from kbroker.compat.kit.waiting import comes_to
from kbroker.wire.messages import streams_group_heartbeat as wire
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse
from kbroker.wire.messages.streams_group_describe import (
    StreamsGroupDescribeRequest,
    StreamsGroupDescribeResponse,
)
from tests.kit.unguarded import connect_unguarded

pytestmark = pytest.mark.full

SETTINGS = {
    "group.streams.initial.rebalance.delay.ms": "0",
    "group.streams.assignment.interval.ms": "0",
    "group.streams.num.standby.replicas": "1",
    "offsets.topic.num.partitions": "1",
}


class Thread:
    def __init__(self, topic, group, name, instance_id=None):
        self.identity = {"group_id": topic + group, "member_id": name, "instance_id": instance_id}
        logs = [wire.TopicInfo(name=f"{topic}log")]
        self.parts = [wire.Subtopology(source_topics=[topic], state_changelog_topics=logs)]
        self.epoch, self.tasks = 0, Tasks()

    def beat(self, raw, epoch=None):
        """Send a heartbeat, and return the numbers of active and standby tasks."""
        entry_class = wire.StreamsGroupHeartbeatRequestTaskIds
        request = wire.StreamsGroupHeartbeatRequest(
            **self.identity,
            member_epoch=epoch or self.epoch,
            process_id=self.identity["member_id"],
            rebalance_timeout_ms=60_000,
            topology=None if self.epoch else wire.Topology(subtopologies=self.parts),
            active_tasks=by_subtopology(self.tasks.active, entry_class),
            standby_tasks=by_subtopology(self.tasks.standby, entry_class),
            warmup_tasks=[],
            user_endpoint=wire.StreamsGroupHeartbeatRequestEndpoint(host="h", port=65_000),
        )
        response = raw.ask(request, 0, wire.StreamsGroupHeartbeatResponse)
        assert_none(response.error_code)
        self.epoch = response.member_epoch
        if response.active_tasks is not None:
            self.tasks = Tasks.of(response)
        return len(self.tasks.active), len(self.tasks.standby)


class Groups:
    """Groups in every state that has its own records. One broker creates, the next continues."""

    def __init__(self, raw, topic):
        self.topic = topic
        self.instance_id = "i" if chosen().behaviour.has_static_streams_members else None
        make_topic(raw, topic, 4)
        self.one, self.two = Thread(topic, "live", "one"), Thread(topic, "live", "two")
        comes_to(lambda: self.one.beat(raw), (4, 0))
        assert (self.two.beat(raw)[0], self.one.beat(raw)[0]) == (0, 2)
        assert_none(
            commit(raw, f"{topic}live", topic, 7, generation=self.one.epoch, member_id="one")
        )
        for name, instance_id in (("static", self.instance_id), ("deleted", None)):
            leaving = Thread(topic, name, "leaving", instance_id)
            leaving.beat(raw)
            leaving.beat(raw, -2 if instance_id else -1)
        raw.ask(DeleteGroupsRequest(groups_names=[f"{topic}deleted"]), 2, DeleteGroupsResponse)
        self.described = self._describe(raw)

    def go_on(self, raw):
        topic, one, two, kept = self.topic, self.one, self.two, self.one.tasks.active
        assert self._describe(raw) == self.described
        assert fetch_offsets(raw, f"{topic}live").topics[0].partitions[0].committed_offset == 7
        assert two.beat(raw)[0] == 0
        comes_to(lambda: (one.beat(raw), two.beat(raw)), ((2, 2), (2, 2)))
        assert one.tasks.active == two.tasks.standby == kept
        assert Thread(topic, "static", "back", self.instance_id).beat(raw) == (4, 0)

    def _describe(self, raw):
        ids = [self.topic + name for name in ("live", "static", "deleted")]
        request = StreamsGroupDescribeRequest(group_ids=ids)
        groups = raw.ask(request, 0, StreamsGroupDescribeResponse).groups
        groups[0].members.sort(key=lambda member: member.member_id)
        # Both brokers show the derived size only after a heartbeat.
        groups[0].topology.subtopologies[0].state_changelog_topics[0].partitions = 0
        return groups


def test_streams_group_members_continue_when_kbroker_and_apache_kafka_swap(tmp_path):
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
