"""Random faults under a share group whose members accept, release, hold and abandon records.

It checks that no accepted record is delivered again, that every record is accepted, rejected or
deleted in the end, that locks last as long as their leader, that rejected records become dead
letters, and that confirmed resets hold. `group_storm` moves replicas and deletes records.

A leader that does not yet know that it was replaced can deliver what its successor has finished, as
in Apache Kafka. Fetches that are sent while there is such a leader are not checked.
"""

from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import trio

from kbroker.compat.kit import request_for
from kbroker.controller.topic_names import SHARE_GROUP_STATE
from kbroker.storage.record import any_format
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.codes import ResourceType
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages import alter_share_group_offsets as alter
from kbroker.wire.messages import describe_share_group_offsets as describe
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.share_group_heartbeat import (
    ShareGroupHeartbeatRequest,
)
from tests.kit.messages import set_configs
from tests.sim.checks.model import Violation
from tests.sim.checks.stored import segments_of
from tests.sim.clients.common import ANSWER_S, MAY_PASS, Context, TryAgain, call
from tests.sim.clients.producer import Producer
from tests.sim.clients.share_session import ACCEPT, REJECT, RELEASE, RENEW, ShareSession
from tests.sim.simulator.cluster import BEGAN_MS

from .group_storm import RETENTION, GroupContext, GroupStorm

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterator
    from random import Random

    from kbroker.broker.share_delivery.partition import SharePartition


GROUP = TOPIC = "queue"
DEAD_LETTERS = "dlq.queue"
PARTITIONS = 2
LOCKS_MAX = 100
HOARDED_S = 8  # at most, for which a member renews the lock of one record
RESET_OFFSET = 7
MEMBERS = 2  # of each partition
PAUSE_S = 0.4
FINISHED_S = 45.0  # within which all records must be accepted after the last fault
# An acknowledgement gets these after its lock has expired, or its leader has reloaded the state.
TOO_LATE = (ErrorCode.INVALID_RECORD_STATE, ErrorCode.INVALID_REQUEST)


@dataclass(frozen=True)
class ShareStorm(GroupStorm):
    OF_GROUPS = (
        "a reset is kept",
        "every record is accepted",
        "an accepted record is not delivered",
        "a rejected record has a dead letter",
        "a leader keeps its locks",
        "finished records leave the window",
    )

    def settings_of(self, node_id: int) -> dict[str, str]:
        return super().settings_of(node_id) | {
            "group.share.assignment.interval.ms": "0",
            "group.share.min.record.lock.duration.ms": "1000",
            "group.share.record.lock.duration.ms": "3000",
            "group.share.max.delivery.count.limit": "25",
            "group.share.partition.max.record.locks": str(LOCKS_MAX),
            "share.coordinator.state.topic.prune.interval.ms": "2000",
            "share.coordinator.state.topic.num.partitions": str(PARTITIONS),
            "share.coordinator.snapshot.update.records.per.snapshot": str(self.seed % 4 * 5),
        }

    async def disturb(self, context: Context, clients: trio.Nursery) -> None:
        values = {
            "share.auto.offset.reset": "earliest",
            "share.delivery.count.limit": "25",
            "errors.deadletterqueue.topic.name": DEAD_LETTERS,
        }
        async with context.any_node() as node:
            response = await call(node, set_configs(ResourceType.GROUP, GROUP, values))
            assert not response.responses[0].error_code
        await self.create(context, TOPIC, PARTITIONS, RETENTION)
        await self.create(context, DEAD_LETTERS, 1, {"errors.deadletterqueue.group.enable": "true"})
        own, indexes = GroupContext(context), range(PARTITIONS)
        await self.disturb_groups(
            context,
            clients,
            own=own,
            work=[Queue(own, index) for index in indexes],
            read=[(TOPIC, index) for index in indexes],
            state=[(SHARE_GROUP_STATE, index) for index in indexes],
        )

    async def during_silence(self, context: GroupContext) -> None:
        async with trio.open_nursery() as nursery:
            for number in range(3):
                nursery.start_soon(_reset_and_join, context, f"new{number}")


async def _ask_coordinator(context: Context, group: str, request: Any) -> Any:
    """Return the response of a group's coordinator. Raises one of MAY_PASS."""
    async with context.any_node() as node:
        found = await call(node, FindCoordinatorRequest(key=group), 3)
    if found.error_code:
        raise TryAgain
    async with context.caller(found.host, found.port) as coordinator:
        return await call(coordinator, request)


async def _join(context: Context, group: str, member: str) -> Any:
    """Return the assigned topic, whose state is then initialized. Raises one of MAY_PASS."""
    request = ShareGroupHeartbeatRequest(
        group_id=group, member_id=member, subscribed_topic_names=[TOPIC]
    )
    assignment = (await _ask_coordinator(context, group, request)).assignment
    if assignment is None or not assignment.topic_partitions:
        raise TryAgain
    return assignment.topic_partitions[0]


async def _reset_and_join(context: Context, group: str) -> None:
    """Set the offsets of a new group, repeat those that fail, and check that a join keeps them."""
    unset = set(range(PARTITIONS))
    wanted = describe.DescribeShareGroupOffsetsRequestGroup(group_id=group, topics=None)
    deadline_s = trio.current_time() + FINISHED_S
    while trio.current_time() < deadline_s:
        await trio.sleep(PAUSE_S)
        with suppress(*MAY_PASS):
            if unset:
                unset -= await _reset(context, group, sorted(unset))
            elif len((await _join(context, group, "member")).partitions) == PARTITIONS:
                request = describe.DescribeShareGroupOffsetsRequest(groups=[wanted])
                topics = (await _ask_coordinator(context, group, request)).groups[0].topics
                found = [each.start_offset for topic in topics for each in topic.partitions]
                context.model.count("a reset is kept")
                if found == [RESET_OFFSET] * PARTITIONS:
                    return
                if 0 in found and not any(e.error_code for e in topics[0].partitions):
                    raise Violation(f"{group} was reset to {RESET_OFFSET}, and starts at {found}")
    raise Violation(f"the offsets of {group} are not reset after {FINISHED_S:g} s")


async def _reset(context: Context, group: str, indexes: list[int]) -> set[int]:
    parts = [
        alter.AlterShareGroupOffsetsRequestPartition(partition_index=e, start_offset=RESET_OFFSET)
        for e in indexes
    ]
    topics = [alter.AlterShareGroupOffsetsRequestTopic(topic_name=TOPIC, partitions=parts)]
    request = alter.AlterShareGroupOffsetsRequest(group_id=group, topics=topics)
    results = (await _ask_coordinator(context, group, request)).responses
    return {e.partition_index for topic in results for e in topic.partitions if not e.error_code}


class Queue:
    """One partition with its producers and members, and what they were told."""

    def __init__(self, context: GroupContext, index: int) -> None:
        self.name = f"{TOPIC}-{index}"
        self.progress_s = 0.0
        self._context = context
        self._where = (TOPIC, index)
        self._processed: set[int] = set()  # an acceptance or a rejection was sent
        self._accepted: set[int] = set()  # an acceptance was confirmed
        self._deleted_end = 0

    async def run(self) -> None:
        context, name = self._context, self.name
        async with trio.open_nursery() as members:
            for slot in range(MEMBERS):
                members.start_soon(self._run_member, f"{name}.{slot}", self._work)
            members.start_soon(self._run_member, f"{name}.hoarder", self._hoard)
            members.start_soon(self._write_bursts)
            rng = context.cluster.world.rng(name)
            await Producer(context, self._where, name, rng, 2 * PAUSE_S).run()
            deadline_s = trio.current_time() + FINISHED_S
            written = set(context.model.acknowledged_offsets(self._where))
            context.model.count("every record is accepted", times=len(written))
            while missing := [e for e in written - self._processed if e >= self._log_start()]:
                if trio.current_time() > deadline_s:
                    raise Violation(f"{name}@{min(missing)} is lost: nobody has accepted it")
                await trio.sleep(PAUSE_S)
            members.cancel_scope.cancel()

    async def _write_bursts(self) -> None:
        """Write enough records to fill the window behind one that a member holds."""
        rng = self._context.cluster.world.rng(f"bursts of {self.name}")
        batch = build_batch([NewRecord(BEGAN_MS, None, b"")] * (LOCKS_MAX // 2))
        while not self._context.finish.is_set():
            with suppress(*MAY_PASS):
                async with self._context.leader(self._where) as leader:
                    await call(
                        leader, request_for.produce(TOPIC, batch, partition=self._where[1]), 12
                    )
            await trio.sleep(rng.uniform(0, 8 * PAUSE_S))

    async def _run_member(self, name: str, work: Callable[..., Awaitable[None]]) -> None:
        rng = self._context.cluster.world.rng(name)
        topic_id = b""
        while True:
            try:
                topic_id = topic_id or (await _join(self._context, GROUP, name)).topic_id
                async with self._context.leader(self._where) as leader:
                    session = ShareSession(leader, GROUP, name, topic_id, self._where[1:])
                    while rng.random() < 0.95:
                        await work(session, rng)
            except MAY_PASS:
                pass
            except RequestError as error:
                if not (error.code.retriable or error.code in TOO_LATE):
                    raise Violation(f"{name} is refused: {error}") from error
            await trio.sleep(PAUSE_S)

    async def _work(self, session: ShareSession, rng: Random) -> None:
        finished = set() if self._has_deposed_leader() else set(self._accepted)
        leadership = self._leadership()
        with trio.fail_after(ANSWER_S):
            ranges = await session.fetch(
                max_wait_ms=2000,
                max_records=rng.randint(1, LOCKS_MAX // 2),
                share_acquire_mode=rng.randrange(2),
            )
        if not ranges:
            self._check_windows()
        verdicts = {}
        for first, last, deliveries in ranges:
            for offset in range(first, last + 1):
                self._context.model.count(
                    "an accepted record is not delivered", times=bool(finished)
                )
                if offset in finished:
                    raise Violation(
                        f"{TOPIC}-{self._where[1]}@{offset} is delivered after its acceptance"
                    )
                is_calm = deliveries > 2 or self._context.finish.is_set()
                if kind := ACCEPT if is_calm else rng.choice([ACCEPT] * 60 + [RELEASE, 0]):
                    verdicts[offset] = kind
        await trio.sleep(rng.uniform(0, PAUSE_S))
        if verdicts:
            accepted = [offset for offset, kind in verdicts.items() if kind == ACCEPT]
            self._processed.update(accepted)
            runs = [(each, each, kind) for each, kind in verdicts.items()]
            await self._acknowledge(session, leadership, *runs)
            self._accepted.update(accepted)

    async def _hoard(self, session: ShareSession, rng: Random) -> None:
        """Hold one record until it is deleted or for some seconds, and then reject it."""
        leadership = self._leadership()
        with trio.fail_after(ANSWER_S):
            ranges = await session.fetch(max_wait_ms=2000, max_records=1, share_acquire_mode=1)
        for offset, _, _ in ranges:
            is_held = self._context.is_calm  # or a delay may have let the lock expire unnoticed
            for _ in range(rng.randint(0, HOARDED_S)):
                is_deleted = offset < self._log_start()
                await trio.sleep(1)
                await self._acknowledge(session, leadership, (offset, offset, RENEW))
                if (is_deleted and rng.random() < 0.5) or self._context.finish.is_set():
                    break
            self._processed.add(offset)
            await self._acknowledge(session, leadership, (offset, offset, REJECT))
            is_checked = is_held and self._has_led(leadership)
            self._context.model.count("a rejected record has a dead letter", times=is_checked)
            while is_held and self._has_led(leadership) and not self._has_dead_letter(offset):
                if all(each.is_settled for each in self._share_partitions()):
                    raise Violation(f"{self.name}@{offset} was rejected, and has no dead letter")
                await trio.sleep(PAUSE_S)

    async def _acknowledge(
        self, session: ShareSession, leadership: object, *runs: tuple[int, int, int]
    ) -> None:
        try:
            with trio.fail_after(ANSWER_S):
                await session.acknowledge(*runs)
        except RequestError as error:
            if error.code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION and self._has_led(leadership):
                raise Violation(f"the leader of {self.name} has forgotten its locks") from error
            raise
        self._context.model.count("a leader keeps its locks", times=self._has_led(leadership))
        if runs[0][2] == ACCEPT and runs[0][0] >= self._log_start():
            self.progress_s = trio.current_time()

    def _check_windows(self) -> None:
        """Look for a window that finished records keep full. A later deletion would hide it."""
        for each in self._share_partitions():
            window = each.window
            self._context.model.count("finished records leave the window", times=each.is_settled)
            is_stale = each.is_settled and window.first_unfinished() > window.start_offset
            if is_stale and window.room(each.settings) <= 0:
                raise Violation(f"{self.name} delivers nothing behind finished records")

    def _share_partitions(self) -> Iterator[SharePartition]:
        for node in self._context.cluster.nodes:
            service = node._parts and node._parts.services.shares.started
            for each in service.delivery.partitions() if service else ():
                if (each.key.group_id, each.key.partition) == (GROUP, self._where[1]):
                    yield each

    def _log_start(self) -> int:
        """Return the highest log start offset that a replica has had."""
        for each in self._context.replicas_of(self._where):
            self._deleted_end = max(self._deleted_end, each.log_start_offset)
        return self._deleted_end

    def _has_dead_letter(self, offset: int) -> bool:
        wanted = {"__dlq.errors.partition": self._where[1], "__dlq.errors.offset": offset}
        return any(
            all(dict(record.headers)[name] == b"%d" % value for name, value in wanted.items())
            for node in self._context.cluster.nodes
            for replica in node.partitions
            if replica.topic == DEAD_LETTERS
            for content in segments_of(node, replica)
            for _, batch in any_format.batches(memoryview(bytes(content)), partial_tail=True)
            for record in any_format.records(batch)
        )

    def _leadership(self) -> object:
        """Return the leadership of the only leader, or None."""
        leaders = [each for each in self._context.replicas_of(self._where) if each.is_leader]
        is_clear = len(leaders) == 1 and not leaders[0].offline and not self._has_deposed_leader()
        return leaders[0].leadership if is_clear else None

    def _has_led(self, leadership: object) -> bool:
        return leadership is not None and leadership is self._leadership()

    def _has_deposed_leader(self) -> bool:
        replicas = self._context.replicas_of(self._where)
        latest = max(
            [self._context.epoch_of(self._where), *(each.leader_epoch for each in replicas)]
        )
        return any(each.is_leader and each.leader_epoch < latest for each in replicas)
