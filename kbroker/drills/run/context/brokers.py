"""Performs the broker operations that faults ask for, and logs each one that succeeds."""

from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.admin.group_offsets import commit_offsets
from kbroker.client.admin.groups import committed_offsets
from kbroker.client.connection import CLIENT_ID
from kbroker.client.records.reading import END, offsets_for
from kbroker.client.transactional_producer import fence_producer
from kbroker.drills.clock import unix_time_s
from kbroker.drills.faults import aims
from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.events import ChangeMet, Performed, Truncated
from kbroker.drills.faults.profile import TIMER_S
from kbroker.drills.judge.compare.outputs import is_of_lines
from kbroker.drills.plan.waiting import AUTO_COMMIT_S, GAPS, is_consumed
from kbroker.drills.run.results.kafka_errors import is_of
from kbroker.drills.run.services import leftovers
from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.link import plain_nursery
from kbroker.harness.control.operations import perform
from kbroker.harness.control.operations.records import partitions_of
from kbroker.harness.control.polling import SETTLE_S
from kbroker.harness.control.triggers.steps import CLUSTER_NODES_MIN

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Sequence

    from kbroker.client.cluster import TopicPartition
    from kbroker.drills.run.system.live_system import LiveSystem
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.messages import Fields

MEETING_S: Final = 12.0  # longer than a stock client lets a fetch wait; kafka-go has 10 s
QUIET_S: Final = 0.3  # for results to appear behind their commit
LOOK_S_MIN: Final = 0.05  # between two looks at the journal, which become rarer in a long wait
_IN_SHARE_GROUPS: Final = {
    "Fetch": "ShareFetch",
    "OffsetFetch": "ShareGroupHeartbeat",  # with which a member that has joined again goes on
}


class RoundBrokers:
    def __init__(self, live: LiveSystem) -> None:
        self._live, self._hub = live, live.sandbox.hub
        self._began = self._changed = unix_time_s()  # the journal of requests uses this clock

    @property
    def nodes(self) -> list[int]:
        coordinators = {each.coordinator for each in self._live.reading.groups.all}
        return sorted(self._hub.nodes, key=lambda node_id: node_id in coordinators)

    @property
    def groups(self) -> list[str]:
        live = self._live
        names = [each.group_id for each in live.reading.groups.all if each.members]
        aim, known = live.round.aim, live.reading.group_ids
        return aims.fitting(aim, names, live.profile.groups, known) if aim else names

    @property
    def share_groups(self) -> list[str]:
        return list(self._live.reading.groups.shared)

    @property
    def outputs(self) -> list[str]:
        unread = self._live.expected_results.sources - self._live.readings.read_topics
        return sorted(each for each in unread if not is_of_lines(each))

    @property
    def release(self) -> str:
        return self._hub.modes.release

    async def perform(self, operation: str, **arguments: object) -> Fields:
        await self._live.sandbox.catch_up()  # a node that is killed takes its events with it
        self.note_change()
        result = await perform(self._hub, operation, arguments)
        self._live.log.add(Performed(trio.current_time(), operation))
        return result

    def note_change(self) -> None:
        self._changed = unix_time_s()

    async def start_all(self) -> None:
        async with plain_nursery() as nursery:
            for node_id in self.nodes:
                nursery.start_soon(partial(self.perform, "start", node=node_id))
        await self._hub.wait_for_leaders()

    async def evict(self, groups: Sequence[str], remark: Callable[[str], None]) -> bool:
        has_evicted = False
        for group in groups:
            with suppress(InvalidArgument):  # its member has exited, and its successor will join
                await self.perform("evict", group=group)
                remark(f"the members of {group} were evicted")
                has_evicted = True
        return has_evicted

    async def fence(self, transactional_id: str) -> None:
        async with self._hub.client() as cluster:
            await fence_producer(cluster, transactional_id)
        self._live.log.add(Performed(trio.current_time(), "fence"))

    async def advance_commits(
        self, groups: Sequence[str], partitions: Sequence[TopicPartition], offsets: int
    ) -> None:
        own = self._live.reading.group_ids if self._live.target.is_in_system else None
        await leftovers.evict(self._hub, lambda _: True, own)  # only an empty group accepts them
        async with self._hub.client() as cluster:
            for group in groups:
                old = await committed_offsets(cluster, group)
                if new := {at: old[at] + offsets for at in partitions if at in old}:
                    await commit_offsets(cluster, group, new)
                    self._live.log.add(Performed(trio.current_time(), "advance"))

    async def wait_for_leaders(self) -> bool:
        if has_majority := await self._hub.lost_majority() is None:
            await self._hub.wait_for_leaders()
        return has_majority

    async def check_dispensable(self, node: int) -> None:
        has_one = any(each.surroundings.has_one_address for each in self._live.services)
        if node == min(self.nodes) and has_one:
            raise Unreached("the service has only the address of that node")
        if await fewest_replicas(self._hub) < CLUSTER_NODES_MIN:
            raise Unreached(f"not all partitions have {CLUSTER_NODES_MIN} replicas")
        await perform(self._hub, "wait.isr", {"timeout": SETTLE_S})

    async def wait_consumed(self) -> None:
        live, pace = self._live, self._live.pace
        # Without a commit, only silence shows that the results are written.
        quiet_s = TIMER_S + pace.work_s if pace.commit_s is None else QUIET_S
        if not await live.progress.allow(
            lambda state: is_consumed(state, pace) and state.quiet_s >= quiet_s,
            AUTO_COMMIT_S + 2 * pace.commit_lag_s + GAPS * pace.work_s,
        ):
            raise Unreached("the service did not commit its input without getting more")
        await live.watch.look_at_brokers()

    async def wait_met(
        self,
        *apis: str,
        errors: Collection[str] = (),
        has_failed: bool = False,
        node: int | None = None,
        where: TopicPartition | None = None,
        limit_s: float | None = None,
    ) -> bool:
        failed = bool(errors) or has_failed or None
        apis = (*apis, *(_IN_SHARE_GROUPS[each] for each in apis if each in _IN_SHARE_GROUPS))
        since = self._began if failed or where else self._changed
        topic, partition = where or (None, None)
        wanted = {"node": node, "topic": topic, "partition": partition, "failed": failed}
        listener = None if self._live.round.hits_all else self._live.target.listener

        async def is_met() -> bool:
            if where is not None:
                await self._live.watch.look(lines=False)
                if self._live.unaware_of(where):
                    return False
            return await has_request(self._hub, wanted, since, apis, errors, listener)

        return await self._wait_change_met(is_met, limit_s)

    async def wait_hit(self, rule_id: int) -> bool:
        return await self._wait_change_met(partial(has_hit, self._hub, rule_id))

    async def _wait_change_met(
        self, is_met: Callable[[], Awaitable[bool]], limit_s: float | None = None
    ) -> bool:
        live, pace = self._live, self._live.pace
        usual_s = MEETING_S + GAPS * (pace.start_s + pace.work_s)
        began_s = trio.current_time()
        while not await is_met():
            waited_s = trio.current_time() - began_s
            if waited_s >= (limit_s or usual_s) or live.progress.end is not None:
                live.progress.renew()
                return False
            await trio.sleep(max(LOOK_S_MIN, waited_s / 20))
        live.log.add(ChangeMet(trio.current_time()))
        live.progress.renew()
        return True

    @asynccontextmanager
    async def holding_fetches(self) -> AsyncIterator[None]:
        api = self._live.profile.fetch_api
        rule = await self.perform("faults.add", api=api, hold=True)
        try:
            deadline = trio.current_time() + MEETING_S
            while await has_waiting_fetch(self._hub, api, rule["id"]):
                if trio.current_time() >= deadline:
                    raise Unreached(f"a fetch waited for more than {MEETING_S:g} s")
                await trio.sleep(LOOK_S_MIN)
            yield
        finally:
            await self.perform("faults.remove", rule=rule["id"])
            self._live.progress.renew()

    async def note_truncation(self, topic: str) -> None:
        ends = await end_offsets(self._hub, topic)
        self._live.watch.note_truncation(ends)
        for service in self._live.services:
            for where, end in ends.items():
                service.log.add(Truncated(trio.current_time(), where, end))


async def has_request(
    hub: Hub,
    wanted: Fields,
    since: float,
    apis: Collection[str],
    errors: Collection[str],
    listener: str | None = None,
) -> bool:
    """Return True if the brokers have logged a matching request of the service since `since`.

    An empty `apis` or `errors` matches any request.
    """
    return any(
        each["time"] >= since
        and is_of(each, listener)
        and (not apis or each["api"] in apis)
        and (not errors or any(name in errors for name in each["errors"]))
        for each in (await perform(hub, "requests", wanted))["requests"]
    )


async def has_hit(hub: Hub, rule_id: int) -> bool:
    return bool((await perform(hub, "faults.get", {"rule": rule_id}))["hits"])


async def has_waiting_fetch(hub: Hub, api: str, rule_id: int) -> bool:
    """Return True if a service has a pending fetch that the fault rule `rule_id` does not hold."""
    found = (await perform(hub, "requests", {"api": api}))["requests"]
    return any(
        each["outcome"] == "pending" and rule_id not in each["faults"]
        for each in found
        if each["client_id"] != CLIENT_ID
    )


async def end_offsets(hub: Hub, topic: str) -> dict[TopicPartition, int]:
    async with hub.client() as cluster:
        partitions = await partitions_of(cluster, topic, None)
        return await offsets_for(cluster, dict.fromkeys(partitions, END))


async def fewest_replicas(hub: Hub) -> int:
    async with hub.client() as cluster:
        await cluster.refresh(None)
    return min(len(each.replicas) for topic in cluster.topics.values() for each in topic.partitions)
