"""Random faults under a streams group (KIP-1071), with the checks of `consumer_storm`.

Each task reads one partition, so "no partition has two owners" means that no task is active twice.
The group has tasks only once the broker has created its changelog topic, despite the faults.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING

from kbroker.broker.coordinators.group.streams.tasks import Tasks, by_subtopology
from kbroker.wire.messages.streams_group_heartbeat import (
    StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatRequestTaskIds,
    Subtopology,
    TopicInfo,
    Topology,
)

from .consumer_storm import GROUP, SESSION_MS, TOPIC, ConsumerStorm, Group, Member

if TYPE_CHECKING:
    from tests.sim.clients.common import Context
    from tests.sim.simulator.broker import Caller

COUNTING = Subtopology(
    subtopology_id="0",
    source_topics=[TOPIC],
    state_changelog_topics=[TopicInfo(name="changelog", replication_factor=3)],
)


@dataclass(frozen=True)
class StreamsStorm(ConsumerStorm):
    PROTOCOL = "streams"

    def settings_of(self, node_id: int) -> dict[str, str]:
        shared = super().settings_of(node_id)
        return {
            **shared,
            **{k.replace("consumer", "streams"): v for k, v in shared.items() if k.endswith(".ms")},
            "group.streams.num.standby.replicas": str(self.seed % 3),
            "group.streams.initial.rebalance.delay.ms": str(self.seed % 2 * 500),
        }

    def new_group(self, context: Context) -> Group:
        return Group(context, Thread)


class Thread(Member):
    """A stream thread. The first and the last of the three share a process."""

    _assigned = Tasks()

    async def _heartbeat(self, coordinator: Caller) -> list[int]:
        active = [("0", index) for index in self.owned]
        request = StreamsGroupHeartbeatRequest(
            group_id=GROUP,
            member_id=self.name,
            member_epoch=self._epoch,
            rebalance_timeout_ms=SESSION_MS,
            topology=None if self._epoch else Topology(subtopologies=[COUNTING]),
            active_tasks=by_subtopology(active, StreamsGroupHeartbeatRequestTaskIds),
            standby_tasks=by_subtopology(
                self._assigned.standby, StreamsGroupHeartbeatRequestTaskIds
            ),
            warmup_tasks=[],
            process_id="small" if self.name.startswith("m1") else "large",
        )
        response = await self._exchange(coordinator, request)
        if response.active_tasks is not None:
            self._assigned = Tasks.of(response)
        return [index for _, index in sorted(self._assigned.active)]
