"""A shard with one streams group, and members that follow their heartbeat responses."""

from kbroker.broker.coordinators.group.streams.tasks import Tasks, by_subtopology
from kbroker.broker.coordinators.group.types import STREAMS
from kbroker.wire.messages.streams_group_heartbeat import (
    StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatRequestTaskIds,
    Subtopology,
    TopicInfo,
    Topology,
)
from tests.kbroker.broker.coordinators.group.modern_shard import CLIENT, ModernRig

REBALANCE_MS = 10_000


def stateful(epoch=0, **changelog):
    """Return a topology that reads the topic "in" and has the changelog "log"."""
    topics = [TopicInfo(name="log", **changelog)]
    part = Subtopology(subtopology_id="0", source_topics=["in"], state_changelog_topics=topics)
    return Topology(epoch=epoch, subtopologies=[part])


def tasks(active=(), standby=()):
    return Tasks(*(frozenset(("0", index) for index in role) for role in (active, standby)))


def owning(owned):
    """Return the fields of a heartbeat that report these tasks."""
    return {
        "active_tasks": by_subtopology(owned.active, StreamsGroupHeartbeatRequestTaskIds),
        "standby_tasks": by_subtopology(owned.standby, StreamsGroupHeartbeatRequestTaskIds),
        "warmup_tasks": [],
    }


def join_request(member_id, **fields):
    defaults = {
        "group_id": "g",
        "process_id": member_id,
        "rebalance_timeout_ms": REBALANCE_MS,
        "topology": stateful(),
    }
    return StreamsGroupHeartbeatRequest(member_id=member_id, **defaults | owning(Tasks()) | fields)


class StreamsRig(ModernRig):
    """`settings` are broker keys without the prefix "group_streams_", and `keys` any others."""

    def __init__(self, partitions=4, keys=None, **settings):
        settings = {"initial_rebalance_delay_ms": 0, "assignment_interval_ms": 0} | settings
        own = {f"group_streams_{key}": value for key, value in settings.items()}
        super().__init__(**own | (keys or {}))
        self.missing = []
        for name in ("in", "log") if partitions else ():
            self.set_topic(name, partitions)

    @property
    def rules(self):
        return self.shard.dispatch.rules(STREAMS)

    def send(self, request):
        self.rules.check_heartbeat(request, self.config.release.behaviour)
        change = self.rules.decide_heartbeat(request, CLIENT, self.missing.extend, self.now)
        self.apply(change)
        return change.response

    def start(self, member_id, **fields):
        member = Thread(self, member_id, fields.get("instance_id"))
        member.take(self.send(join_request(member_id, **fields)))
        return member

    def described(self):
        return self.rules.describe("g", self.committed_end)

    def settle(self, *members):
        for member in members * 5:
            member.beat()
        assert self.listed() == [("streams", "Stable")]


class Thread:
    def __init__(self, rig, member_id, instance_id):
        self.rig, self.id, self.instance_id = rig, member_id, instance_id
        self.epoch, self.tasks, self.status = 0, Tasks(), []

    def send(self, **fields):
        """Send a heartbeat and ignore its response."""
        own = {"member_id": self.id, "member_epoch": self.epoch, "instance_id": self.instance_id}
        return self.rig.send(StreamsGroupHeartbeatRequest(group_id="g", **own | fields))

    def beat(self, **fields):
        self.take(self.send(**owning(self.tasks) | fields))
        return self

    def take(self, response):
        self.epoch = response.member_epoch
        self.status = [each.status_code for each in response.status]
        if response.active_tasks is not None:
            self.tasks = Tasks.of(response)
