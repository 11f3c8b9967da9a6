"""Random faults under a share group whose members accept, release, hold and abandon records.

It checks that no accepted record is delivered again, and that every record is accepted in the end.
Both the faults and a client move the partitions' leaders and the share coordinators.

A leader that does not yet know that it was replaced can deliver what its successor has finished, as
in Apache Kafka. Fetches that are sent while there is such a leader are not checked.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

import trio

from kbroker.controller.topic_names import SHARE_GROUP_STATE
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages import alter_partition_reassignments as moves
from kbroker.wire.messages import elect_leaders
from kbroker.wire.messages import incremental_alter_configs as configs
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.share_group_heartbeat import (
    ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
)
from tests.kit import request_for

from .clients import ANSWER_S, MAY_PASS, Producer, Scene, TryAgain
from .model import Violation
from .record_storm import RecordStorm
from .share_session import ACCEPT, RELEASE, ShareSession

if TYPE_CHECKING:
    from random import Random

    from .faults import Losses

GROUP = TOPIC = "queue"
PARTITIONS = 2
MEMBERS = 2  # of each partition
PAUSE_S = 0.4
FINISHED_S = 90.0  # within which all records must be accepted after the last fault
# An acknowledgement gets these after its lock has expired, or its leader has reloaded the state.
TOO_LATE = (ErrorCode.INVALID_RECORD_STATE, ErrorCode.INVALID_REQUEST)


@dataclass(frozen=True)
class ShareStorm(RecordStorm):
    nodes: int = 3
    clients: tuple[str, ...] = ()

    def settings_of(self, node_id: int) -> dict[str, str]:
        return super().settings_of(node_id) | {
            "group.share.assignment.interval.ms": "0",
            "group.share.min.record.lock.duration.ms": "1000",
            "group.share.record.lock.duration.ms": "3000",
            "group.share.max.delivery.count.limit": "25",
            "share.coordinator.state.topic.num.partitions": str(PARTITIONS),
            "share.coordinator.snapshot.update.records.per.snapshot": str(self.seed % 4 * 5),
        }

    async def disturb(self, scene: Scene, clients: trio.Nursery, losses: Losses) -> None:
        values = {"share.auto.offset.reset": "earliest", "share.delivery.count.limit": "25"}
        resource = configs.AlterConfigsResource(
            resource_type=ResourceType.GROUP,
            resource_name=GROUP,
            configs=[configs.AlterableConfig(name=key, value=text) for key, text in values.items()],
        )
        async with scene.any_node() as node:
            request = configs.IncrementalAlterConfigsRequest(resources=[resource])
            response = await node.call(request, configs.IncrementalAlterConfigsResponse)
            assert not response.responses[0].error_code
        await self.create(scene, TOPIC, PARTITIONS, {})
        for index in range(PARTITIONS):
            clients.start_soon(Queue(scene, index).run)
        clients.start_soon(_move_leaders, scene)
        await super().disturb(scene, clients, losses)


async def _move_leaders(scene: Scene) -> None:
    """Reorder the replicas of a partition and elect the first. Either step may be refused."""
    rng = scene.cluster.world.rng("share leaders")
    node_ids = [node.id for node in scene.cluster.nodes]
    while not scene.finish.is_set():
        await trio.sleep(rng.uniform(0, 4 * PAUSE_S))
        name, index = rng.choice((TOPIC, TOPIC, SHARE_GROUP_STATE)), rng.randrange(PARTITIONS)
        move = request_for.reassign(name, {index: rng.sample(node_ids, len(node_ids))})
        election = elect_leaders.ElectLeadersRequest(
            topic_partitions=[elect_leaders.TopicPartitions(topic=name, partitions=[index])]
        )
        with suppress(*MAY_PASS), trio.fail_after(ANSWER_S):
            async with scene.any_node() as node:
                await node.call(move, moves.AlterPartitionReassignmentsResponse)
                await node.call(election, elect_leaders.ElectLeadersResponse)


class Queue:
    """One partition with its producer and members, and the records that they received."""

    def __init__(self, scene: Scene, index: int) -> None:
        self._scene = scene
        self._where = (TOPIC, index)
        self._processed: set[int] = set()  # an acceptance was sent
        self._accepted: set[int] = set()  # and confirmed

    async def run(self) -> None:
        scene, name = self._scene, f"{TOPIC}-{self._where[1]}"
        async with trio.open_nursery() as members:
            for slot in range(MEMBERS):
                members.start_soon(self._run_member, f"{name}.{slot}")
            await Producer(
                scene, self._where, name, scene.cluster.world.rng(name), 2 * PAUSE_S
            ).run()
            deadline_s = trio.current_time() + FINISHED_S
            while missing := set(scene.model.acknowledged_offsets(self._where)) - self._processed:
                if trio.current_time() > deadline_s:
                    raise Violation(f"{name}@{min(missing)} is lost: nobody has accepted it")
                await trio.sleep(PAUSE_S)
            members.cancel_scope.cancel()

    async def _run_member(self, name: str) -> None:
        rng = self._scene.cluster.world.rng(name)
        topic_id = b""
        while True:
            try:
                topic_id = topic_id or await self._join(name)
                async with self._scene.leader(self._where) as leader:
                    session = ShareSession(leader, GROUP, name, topic_id, self._where[1:])
                    while rng.random() < 0.95:
                        with trio.fail_after(ANSWER_S):
                            await self._work(session, rng)
            except MAY_PASS:
                pass
            except RequestError as error:
                if not (error.code.retriable or error.code in TOO_LATE):
                    raise Violation(f"{name} is refused: {error}") from error
            await trio.sleep(PAUSE_S)

    async def _join(self, name: str) -> bytes:
        """Return the topic's id once it is assigned, which means that its state is initialized."""
        with trio.fail_after(ANSWER_S):
            async with self._scene.any_node() as node:
                found = await node.call(
                    FindCoordinatorRequest(key=GROUP), FindCoordinatorResponse, 3
                )
            if found.error_code:
                raise TryAgain
            request = ShareGroupHeartbeatRequest(
                group_id=GROUP, member_id=name, subscribed_topic_names=[TOPIC]
            )
            async with self._scene.caller(found.host, found.port) as coordinator:
                assignment = (
                    await coordinator.call(request, ShareGroupHeartbeatResponse)
                ).assignment
        if assignment is None or not assignment.topic_partitions:
            raise TryAgain
        return assignment.topic_partitions[0].topic_id

    async def _work(self, session: ShareSession, rng: Random) -> None:
        finished = set() if self._has_deposed_leader() else set(self._accepted)
        ranges = await session.fetch(
            max_wait_ms=2000, max_records=rng.randint(1, 20), share_acquire_mode=rng.randrange(2)
        )
        verdicts = {}
        for first, last, deliveries in ranges:
            for offset in range(first, last + 1):
                if offset in finished:
                    raise Violation(
                        f"{TOPIC}-{self._where[1]}@{offset} is delivered after its acceptance"
                    )
                is_calm = deliveries > 2 or self._scene.finish.is_set()
                if kind := ACCEPT if is_calm else rng.choice([ACCEPT] * 6 + [RELEASE, 0]):
                    verdicts[offset] = kind
        await trio.sleep(rng.uniform(0, PAUSE_S))
        if verdicts:
            accepted = [offset for offset, kind in verdicts.items() if kind == ACCEPT]
            self._processed.update(accepted)
            await session.acknowledge(*((each, each, kind) for each, kind in verdicts.items()))
            self._accepted.update(accepted)

    def _has_deposed_leader(self) -> bool:
        replicas = [
            each
            for node in self._scene.cluster.nodes
            for each in node.partitions
            if (each.topic, each.index) == self._where
        ]
        latest = max([self._scene.epoch_of(self._where), *(each.leader_epoch for each in replicas)])
        return any(each.is_leader and each.leader_epoch < latest for each in replicas)
