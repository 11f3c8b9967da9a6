"""Creates, resets and deletes the state of a share group on behalf of the group coordinator.

These operations span two coordinators. Those of one group run one at a time.
"""

import logging
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any, NamedTuple, cast

import trio

from kbroker.broker.coordinators.group.modern.change import Change
from kbroker.broker.coordinators.group.share.group import ShareGroup
from kbroker.broker.coordinators.group.share.state_topics import StateTopicsEditor
from kbroker.broker.coordinators.group.types import SHARE
from kbroker.broker.coordinators.runtime.result import Result
from kbroker.broker.coordinators.share.apis import DELETE, INITIALIZE
from kbroker.broker.errors import refusal
from kbroker.broker.log_once import LogOnce
from kbroker.turns.driver import Turns
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages import delete_share_group_state as delete
from kbroker.wire.messages import initialize_share_group_state as initialize

from .persister import client_error

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Collection, Iterator

    from kbroker.broker.coordinators.group.records import Record
    from kbroker.broker.coordinators.group.shard import GroupShard
    from kbroker.broker.coordinators.group.share.group import PartitionId
    from kbroker.broker.coordinators.group.share.rules import ShareRules
    from kbroker.broker.coordinators.group.share.state_topics import Initialization
    from kbroker.broker.coordinators.runtime.result import Now

    from .context import ShareContext
    from .persister import Persister


log = logging.getLogger("kbroker.share")


class _Outcome(NamedTuple):
    value: Any = None
    error_code: ErrorCode = ErrorCode.NONE
    error_message: str | None = None


class GroupState:
    """The operations. They raise RequestError if the group coordinator refuses."""

    def __init__(self, context: ShareContext, persister: Persister) -> None:
        self._context = context
        self._persister = persister
        self._busy: dict[str, trio.Event] = {}
        self._log_once = LogOnce(trio.current_time)

    def initialize_soon(self, group_id: str) -> None:
        """Initialize subscribed partitions in the background. A later heartbeat retries."""
        if group_id not in self._busy:
            self._context.spawn(self._initialize_subscribed, group_id)

    async def _initialize_subscribed(self, group_id: str) -> None:
        try:
            async with self._turn(group_id):
                plan = await self._decide(group_id, StateTopicsEditor.begin_subscribed)
                failed = await self._initialize(group_id, plan)
                # A topic succeeds as a whole: its other partitions would later count as added.
                topics = {topic_id for topic_id, _ in failed}
                await self._finish(
                    group_id, [each for each in plan.start_offsets if each[0] not in topics]
                )
                errors = list(failed.values())
        except Exception as error:
            errors = [refusal(error, f"the initialization of share group {group_id!r}").code]
        if errors and self._log_once.is_news(errors[0]):
            log.warning("share group %s cannot be initialized yet: %s", group_id, errors[0].name)

    async def reset(
        self, group_id: str, topic_ids: Collection[bytes], offsets: dict[PartitionId, int]
    ) -> dict[PartitionId, ErrorCode]:
        """Set start offsets, and create the group if necessary. Return the failed partitions."""
        async with self._turn(group_id):
            plan = await self._decide(
                group_id, lambda each: each.begin_reset(topic_ids, offsets), creates=True
            )
            failed = await self._initialize(group_id, plan)
            # Each partition counts by itself, or the next member would initialize it again.
            await self._finish(group_id, [each for each in offsets if each not in failed])
            return failed

    async def _initialize(
        self, group_id: str, plan: Initialization
    ) -> dict[PartitionId, ErrorCode]:
        # Both loops pause, so that they do not lengthen the decisions before and after them.
        turns = Turns()
        parts = {}
        for place, offset in plan.start_offsets.items():
            await turns.step()
            parts[place] = initialize.PartitionData(
                partition=place[1], state_epoch=plan.state_epoch, start_offset=offset
            )
        results = await self._persister.send(INITIALIZE, group_id, parts)
        failed = {}
        for place, each in results.items():
            await turns.step()
            if each.error_code:
                failed[place] = client_error(each.error_code)
        return failed

    async def _finish(self, group_id: str, done: list[PartitionId]) -> None:
        if done:
            await self._decide(group_id, lambda each: each.finish_initialization(done))

    async def delete(
        self, group_id: str, topic_ids: Collection[bytes] | None
    ) -> dict[bytes, ErrorCode] | None:
        """Delete the state of some topics, or of all. Return the outcome of each that had state.

        Returns None if the group never had any.
        """
        async with self._turn(group_id):
            places = await self._decide(group_id, lambda each: each.begin_deletion(topic_ids))
            if places is None:
                return None
            parts = {place: delete.PartitionData(partition=place[1]) for place in places}
            results = await self._persister.send(DELETE, group_id, parts)
            outcomes: dict[bytes, ErrorCode] = {}
            for (topic_id, _), result in results.items():
                outcomes[topic_id] = outcomes.get(topic_id) or client_error(result.error_code)
            done = [topic_id for topic_id, error in outcomes.items() if not error]
            await self._decide(group_id, lambda each: each.finish_deletion(done))
            return outcomes

    async def initialized(self, group_id: str) -> dict[bytes, list[int]]:
        """Return the partitions that have state, by topic id. An unknown group has none."""
        try:
            return await self._decide(group_id, lambda each: each.group.initialized)
        except RequestError as error:
            if error.code is ErrorCode.GROUP_ID_NOT_FOUND:
                return {}
            raise

    def forget_topics(self, topic_ids: Collection[bytes]) -> None:
        """Remove deleted topics from all share groups that this broker coordinates."""

        def records(shard: GroupShard, now: Now) -> Iterator[list[Record]]:
            for group_id in list(shard.modern.groups):
                if isinstance(group := shard.group(group_id), ShareGroup):
                    with Change(group, now) as change:
                        StateTopicsEditor(shard.dispatch.rules(SHARE), change).forget(topic_ids)
                    yield change.records

        self._context.groups.get().runtime.decide_in_all(
            lambda shard, now: Result(now, rest=records(shard, now))
        )

    @asynccontextmanager
    async def _turn(self, group_id: str) -> AsyncIterator[None]:
        while group_id in self._busy:
            await self._busy[group_id].wait()
        self._busy[group_id] = trio.Event()
        try:
            yield
        finally:
            self._busy.pop(group_id).set()

    async def _decide[T](
        self, group_id: str, edit: Callable[[StateTopicsEditor], T], *, creates: bool = False
    ) -> T:
        """Run a decision in the group coordinator, and return its value once it is committed."""

        def decide(rules: ShareRules, now: Now) -> Change[ShareGroup]:
            change = (
                rules.begin_join(group_id, now) if creates else Change(rules.find(group_id), now)
            )
            with change:
                change.response = _Outcome(edit(StateTopicsEditor(rules, change)))
            return change

        pending = self._context.groups.get().decide_modern(SHARE, group_id, decide, _Outcome)
        outcome = pending if isinstance(pending, _Outcome) else await pending
        if outcome.error_code:
            raise RequestError(outcome.error_code, outcome.error_message)
        return cast("T", outcome.value)
