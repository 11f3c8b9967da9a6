"""Random faults under a consumer group (KIP-848) whose members join, leave and die.

It checks that no partition has two owners, that no commit is lost, and that all partitions are
assigned evenly once the faults end. `group_storm` moves the coordinator, and deletes records.

A member that the coordinator has removed may not know it yet. So two members may believe that they
own a partition, but the earlier owner must never get another commit accepted.
"""

from dataclasses import dataclass
from itertools import count
from typing import TYPE_CHECKING, Any

import trio

from kbroker.client.admin.groups import committed_offsets
from kbroker.client.errors import ClientError
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatRequestTopicPartitions,
)
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from tests.sim.checks.model import Violation
from tests.sim.clients.common import AGAIN_S, MAY_PASS, Context, TryAgain, ask_for_offset, call
from tests.sim.clients.producer import Producer
from tests.sim.faults.features import AGE

from .group_storm import RETENTION, GroupContext, GroupStorm

if TYPE_CHECKING:
    from random import Random

    from tests.sim.simulator.broker import Caller

GROUP = TOPIC = "shared"
PARTITIONS = 6
MEMBERS = 3
HEARTBEAT_S = 0.3
SESSION_MS = 4000
ASSIGNED_S = 60.0  # within which the group must be stable after the last fault


@dataclass(frozen=True)
class ConsumerStorm(GroupStorm):
    PROTOCOL = "consumer"
    OF_GROUPS = (
        "a member has its partitions alone",
        "a member's commit is stored",
        "the final assignment is even",
        "no node returns a stale offset",
    )

    def settings_of(self, node_id: int) -> dict[str, str]:
        return super().settings_of(node_id) | {
            # The operator converts a classic group to a consumer group.
            "group.coordinator.rebalance.protocols": ",".join(
                sorted({"classic", "consumer", self.PROTOCOL})
            ),
            "group.consumer.min.heartbeat.interval.ms": "1",
            "group.consumer.heartbeat.interval.ms": str(round(HEARTBEAT_S * 1000)),
            "group.consumer.min.session.timeout.ms": "1",
            "group.consumer.session.timeout.ms": str(SESSION_MS),
            "group.consumer.assignment.interval.ms": str(self.seed % 3 * 250),
            "group.consumer.assignors": "range" if self.seed % 5 == 0 else "uniform",
        }

    async def disturb(self, context: Context, clients: trio.Nursery) -> None:
        await self.create(context, TOPIC, PARTITIONS, RETENTION)
        own, where = GroupContext(context), (TOPIC, 0)
        clients.start_soon(Producer(own, where, TOPIC, context.cluster.world.rng(TOPIC), 1.0).run)
        for node in context.cluster.nodes:
            clients.start_soon(ask_for_offset, context, GROUP, node.name)
        work = [self.new_group(own)]
        await self.disturb_groups(context, clients, own=own, work=work, read=[where])

    def new_group(self, context: Context) -> Group:
        return Group(context, Member)


class Removed(Exception):
    """The coordinator no longer knows the member."""


class Group:
    """The members that are alive, and the checks across them."""

    def __init__(self, context: Context, member_class: type[Member]) -> None:
        self.context = context
        self.name = f"the group {GROUP!r}"
        self.progress_s = 0.0
        self._member_class = member_class
        self.members: dict[int, Member] = {}
        self.offsets = count(1)

    async def run(self) -> None:
        async with trio.open_nursery() as nursery:
            for slot in range(MEMBERS):
                nursery.start_soon(self._run_members, slot)
            await self.context.finish.wait()
            deadline_s = trio.current_time() + ASSIGNED_S
            while not (self._is_assigned() and await self.check_offsets()):
                if trio.current_time() > deadline_s:
                    owned = [sorted(each.owned) for each in self.members.values()]
                    raise Violation(f"{ASSIGNED_S:g} s after the last fault, members own {owned}")
                await trio.sleep(HEARTBEAT_S)
            self.context.model.count("the final assignment is even")
            nursery.cancel_scope.cancel()

    async def _run_members(self, slot: int) -> None:
        rng = self.context.cluster.world.rng(f"consumer {slot}")
        for life in count():
            member = self.members[slot] = self._member_class(self, f"m{slot}.{life}", rng)
            await member.run()
            member.owned.clear()
            await trio.sleep(rng.uniform(AGAIN_S, 1))

    def _is_assigned(self) -> bool:
        shares = [each.owned for each in self.members.values()]
        is_even = all(len(share) == PARTITIONS // MEMBERS for share in shares)
        return is_even and len({index for share in shares for index in share}) == PARTITIONS

    def note_owner(self, index: int) -> None:
        """Mark all owners of a partition but the one that got it in the latest epoch.

        A group that was deleted counts its epochs anew, so its former members cannot be compared.
        """
        owners = [x for x in self.members.values() if index in x.owned and not x.may_outlive_group]
        if not owners:
            return
        self.context.model.count("a member has its partitions alone")
        *earlier, latest = sorted(owners, key=lambda each: each.owned[index])
        for member in earlier:
            member.conflict = f"partition {index} belongs to {member.name} and {latest.name}"
            if member.owned[index] == latest.owned[index]:
                raise Violation(member.conflict)

    async def check_offsets(self) -> bool:
        """Check that every accepted commit is stored. Return False if it cannot be checked now."""
        least = self.context.model.commits_of(GROUP)
        try:
            async with self.context.client() as client:
                found = await committed_offsets(client, GROUP, is_stable=True)
        except ClientError:
            return False
        for where, offset in least.items():
            self.context.model.count("a member's commit is stored")
            if found.get(where, -1) < offset:
                raise Violation(f"{where} is at {found.get(where)}, and {offset} was committed")
        return True


class Member:
    """One member id, from its join until it leaves, dies or is removed."""

    def __init__(self, group: Group, name: str, rng: Random) -> None:
        self.name = name
        self.owned: dict[int, int] = {}  # partition -> the epoch in which it came
        self.conflict = ""
        self._group, self._context, self._rng = group, group.context, rng
        self._epoch = 0
        self._topic_id = bytes(16)
        self._informed: Caller | None = None  # the connection of its last full heartbeat
        self._heard_s = trio.current_time()  # its session has begun no earlier
        self._had_commits = False  # its group, at that time
        self._ends_s = trio.current_time() + rng.uniform(1, 10)

    async def run(self) -> None:
        while True:
            try:
                async with self._context.any_node() as node:
                    found = await call(node, FindCoordinatorRequest(key=GROUP), 3)
                self._check(found.error_code)
                async with self._context.caller(found.host, found.port) as coordinator:
                    await self._live(coordinator)
                    return
            except Removed:
                return
            except MAY_PASS:
                if self._epoch <= 0:
                    return  # a late copy of its join would tell that it owns nothing
                await trio.sleep(HEARTBEAT_S)

    async def _live(self, coordinator: Caller) -> None:
        if self._epoch:
            await self._group.check_offsets()  # before its next commit hides a loss
        while trio.current_time() < self._ends_s or self._context.finish.is_set():
            assigned = await self._heartbeat(coordinator)
            for index in assigned:
                if index not in self.owned:
                    self.owned[index] = self._epoch
                    self._group.note_owner(index)
            await trio.sleep(HEARTBEAT_S)
            if self.owned and (self.conflict or self._rng.random() < 0.3):
                await self._commit(coordinator)
            self.owned = {index: self.owned[index] for index in assigned}
        # On a slow link, its life can end before it joins, and the group may not exist yet.
        if self._rng.random() < 0.6 and self._epoch > 0:
            self.owned, self._epoch = {}, -1
            await self._heartbeat(coordinator)

    async def _heartbeat(self, coordinator: Caller) -> list[int]:
        owned = ConsumerGroupHeartbeatRequestTopicPartitions(
            topic_id=self._topic_id, partitions=list(self.owned)
        )
        request = ConsumerGroupHeartbeatRequest(
            group_id=GROUP,
            member_id=self.name,
            member_epoch=self._epoch,
            topic_partitions=[owned] if self.owned else [],
        )
        # Like a stock client, it repeats unchanged fields only after an error.
        if self._informed is not coordinator:
            request.rebalance_timeout_ms, request.subscribed_topic_names = SESSION_MS, [TOPIC]
            self._informed = coordinator
        response = await self._exchange(coordinator, request)
        if response.assignment is None:
            return list(self.owned)
        for topic in response.assignment.topic_partitions:
            self._topic_id = topic.topic_id
            return list(topic.partitions)
        return []

    async def _exchange(self, coordinator: Caller, request: Any) -> Any:
        """Send a heartbeat, check its response and take the epoch."""
        sent_s, is_doubtful = trio.current_time(), self._context.has_deposed_coordinator
        had_commits = bool(self._context.model.commits_of(GROUP))
        response = await call(coordinator, request, 1)
        if (
            response.error_code == ErrorCode.FENCED_MEMBER_EPOCH
            and "greater" in response.error_message
            and not self._context.has_deposed_coordinator
        ):
            raise Violation(f"the coordinator has lost epoch {self._epoch} of {self.name}")
        self._check(response.error_code)
        if not (is_doubtful or self._context.has_deposed_coordinator):
            self._heard_s, self._had_commits = sent_s, had_commits
        self._epoch = response.member_epoch
        return response

    async def _commit(self, coordinator: Caller) -> None:
        offset, conflict = next(self._group.offsets), self.conflict
        partitions = [
            OffsetCommitRequestPartition(partition_index=index, committed_offset=offset)
            for index in self.owned
        ]
        request = OffsetCommitRequest(
            group_id=GROUP,
            member_id=self.name,
            generation_id_or_member_epoch=self._epoch,
            topics=[OffsetCommitRequestTopic(name=TOPIC, partitions=partitions)],
        )
        for partition in (await call(coordinator, request, 9)).topics[0].partitions:
            self._check(partition.error_code)
        if conflict:
            raise Violation(conflict)
        self._group.progress_s = trio.current_time()
        self._context.model.committed(GROUP, {(TOPIC, index): offset for index in self.owned})

    @property
    def may_outlive_group(self) -> bool:
        """Return whether expiry may have deleted its group, for lack of members and offsets.

        Apache Kafka does so too. Only in an aged cluster does expiry run soon enough.
        """
        return (
            AGE in self._context.features
            and trio.current_time() - self._heard_s >= SESSION_MS / 1000
            and not self._had_commits
        )

    def _check(self, number: int) -> None:
        code = ErrorCode(number)
        if code in (ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_MEMBER_EPOCH):
            raise Removed
        may_be_deleted = self.may_outlive_group and not self._context.model.commits_of(GROUP)
        if code is ErrorCode.GROUP_ID_NOT_FOUND and may_be_deleted:
            raise Removed
        if code.retriable or code is ErrorCode.STALE_MEMBER_EPOCH:
            raise TryAgain
        if code is not ErrorCode.NONE:
            raise Violation(f"{self.name} is refused: {code.name}")
