"""Describes, lists and deletes groups: the requests that span several partitions."""

from functools import partial
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple

from kbroker.broker.coordinators.runtime.coordinator import Coordinator
from kbroker.broker.errors import refusal
from kbroker.common.java_order import hash_map_order, string_hash, topic_partition_hash
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.turns.driver import Turns
from kbroker.turns.steps import ENTRIES_A_STEP, LARGE_ENTRIES, converted
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.describe_groups import DescribedGroup
from kbroker.wire.messages.list_groups import ListedGroup, ListGroupsResponse

from .errors import (
    deletion_errors,
)
from .shard import GroupShard

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.broker.coordinators.runtime.partition import CoordinatedPartition
    from kbroker.broker.partitions.commit_queue import CommitFuture
    from kbroker.turns.steps import Steps
    from kbroker.wire.messages.delete_groups import DeletableGroupResult

    from .modern.rules import ModernRules
    from .types import GroupType

    GroupPartition = CoordinatedPartition[GroupShard]

type Describe[T] = Callable[[GroupShard, str, int], T]  # with group id and committed end


class GroupAdministration(Coordinator[GroupShard]):
    """The part of GroupCoordinator that admin clients use."""

    # Whether every request that may write waits until all writes of its partition are committed.
    # Otherwise only offset commits and rebalances wait.
    waits_for_all_writes: ClassVar[bool] = True

    async def describe_groups(
        self, group_ids: list[str], api_version: int, turns: Turns | None = None
    ) -> list[DescribedGroup]:
        def describe(shard: GroupShard, group_id: str, committed_end: int) -> DescribedGroup:
            return shard.describe(group_id, api_version, committed_end=committed_end)

        return await self._describe_all(group_ids, describe, DescribedGroup, turns)

    async def describe_modern[RulesT: ModernRules[Any], T](
        self,
        group_type: GroupType[RulesT],
        group_ids: list[str],
        describe: Callable[[RulesT, str, int], T],
        entry_class: Callable[..., T],
        turns: Turns | None = None,
    ) -> list[T]:
        """Call `describe(rules, group_id, committed_end)` for each group.

        Errors become `entry_class(group_id=..., error_code=..., error_message=...)`.
        """

        def describe_one(shard: GroupShard, group_id: str, committed_end: int) -> T:
            try:
                return describe(shard.dispatch.rules(group_type), group_id, committed_end)
            except RequestError as error:
                return entry_class(
                    group_id=group_id, error_code=error.code, error_message=error.message
                )

        unnamed = [
            entry_class(error_code=ErrorCode.INVALID_GROUP_ID) for each in group_ids if not each
        ]
        named = [each for each in group_ids if each]
        return unnamed + await self._describe_all(named, describe_one, entry_class, turns)

    async def _describe_all[T](
        self,
        group_ids: list[str],
        describe: Describe[T],
        entry_class: Callable[..., T],
        turns: Turns | None,
    ) -> list[T]:
        """Describe groups partition by partition, which is the order of Kafka's response."""
        turns = turns or Turns()
        await self._runtime.wait_synced()
        by_partition, failed = await turns.run(self._by_partition(group_ids))
        described = []
        for index, ids in by_partition:
            try:
                read = await turns.run(self._describe_in(index, ids, describe, entry_class))
            except Exception as failure:
                read = refusal(failure, f"DescribeGroups in {CONSUMER_OFFSETS}-{index}").code
            if isinstance(read, ErrorCode):
                read = await turns.run(_failed(ids, read, entry_class))
            described += read
        described += [entry_class(group_id=id_, error_code=code) for id_, code in failed.items()]
        return described

    def _describe_in[T](
        self, index: int, ids: list[str], describe: Describe[T], entry_class: Callable[..., T]
    ) -> Steps[list[T] | ErrorCode]:
        """Describe one partition's groups from committed state, each within one step."""
        partition = self._runtime.partition(index)
        if isinstance(partition, ErrorCode):
            return partition
        described: list[Any] = []
        for group_id in ids:
            described.append(_describe(partition, group_id, describe, entry_class))
            yield 1 + len(described[-1].members)
            if not partition.is_coordinated:
                return ErrorCode.NOT_COORDINATOR
        return described

    async def list_groups(
        self, states: list[str], types: list[str], turns: Turns | None = None
    ) -> ListGroupsResponse:
        """List this broker's groups. Filters are case-insensitive, and empty ones match all."""
        await self._runtime.wait_synced()
        if self._runtime.is_loading:
            return ListGroupsResponse(error_code=ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        return await self._list_loaded(
            {state.strip().lower() for state in states},
            {type_.strip().lower() for type_ in types},
            turns or Turns(),
        )

    async def _list_loaded(
        self, states: set[str], types: set[str], turns: Turns
    ) -> ListGroupsResponse:
        groups: list[ListedGroup] = []
        for partition in self._runtime.loaded_partitions():
            listed = await turns.run(_list_in(partition, states, types))
            if partition.is_coordinated:  # otherwise another broker lists them now
                groups += listed
        return ListGroupsResponse(groups=groups)

    def of_type(self, group_type: GroupType[Any], group_ids: list[str]) -> list[str]:
        """Return those of the groups that this broker coordinates and that have the type."""
        wanted = set(group_ids)
        return [
            group.group_id
            for partition in self._runtime.loaded_partitions()
            for group in partition.shard.modern.groups.values()
            if group_type.name == group.TYPE_NAME and group.group_id in wanted
        ]

    async def delete_groups(self, group_ids: list[str]) -> list[DeletableGroupResult]:
        """Delete each group once. Results are in Kafka's order: by partition, then HashSet."""
        decided: list[_Deletions] = []
        turns = Turns()
        by_partition, failed = await turns.run(self._by_partition(list(dict.fromkeys(group_ids))))
        for index, unordered in by_partition:
            ids = hash_map_order(unordered, string_hash)
            await turns.step(len(ids))  # one partition's are one batch
            try:
                decided.append(self._delete_in(index, ids))
            except Exception as failure:
                code = refusal(failure, f"DeleteGroups in {CONSUMER_OFFSETS}-{index}").code
                decided.append(_Deletions(deletion_errors(ids, code)))
        for group_id, code in failed.items():
            decided.append(_Deletions(deletion_errors([group_id], code)))
        return await self._answer_deletions(decided)

    def _delete_in(self, index: int, ids: list[str]) -> _Deletions:
        partition = self._runtime.partition(index)
        if isinstance(partition, ErrorCode):
            return _Deletions(deletion_errors(ids, partition))
        result = partition.shard.decide_delete_groups(ids, self._runtime.now())
        error = self._runtime.apply(partition, result)
        if error is not ErrorCode.NONE or result.response is None:
            return _Deletions(deletion_errors(ids, error))
        wait = partition.last_written if self.waits_for_all_writes else None
        return _Deletions(result.response, partition, wait)

    async def _answer_deletions(self, decided: list[_Deletions]) -> list[DeletableGroupResult]:
        results = []
        deadline_s = self._runtime.commit_deadline_s()
        for deletions, partition, last_written in decided:
            error = ErrorCode.NONE
            if partition is not None and last_written is not None:
                try:
                    error = await self._runtime.wait_committed(partition, last_written, deadline_s)
                except Exception as failure:
                    what = f"DeleteGroups in {CONSUMER_OFFSETS}-{partition.index}"
                    error = refusal(failure, what).code
            if error is ErrorCode.NONE:
                results += deletions
            else:
                results += deletion_errors([each.group_id for each in deletions], error)
        return results

    def _by_partition(
        self, group_ids: list[str]
    ) -> Steps[tuple[list[tuple[int, list[str]]], dict[str, ErrorCode]]]:
        """Group ids by partition, in the order of Kafka's TopicPartition map.

        Also returns an error for each id whose partition cannot be determined.
        """
        ids: dict[int, list[str]] = {}
        failed: dict[str, ErrorCode] = {}

        def add(group_id: str) -> None:
            try:
                ids.setdefault(self._finder.partition_for(group_id), []).append(group_id)
            except Exception as error:
                failed[group_id] = refusal(error, f"the partition of group {group_id!r}").code

        yield from converted(group_ids, add)
        order = hash_map_order(ids, partial(topic_partition_hash, CONSUMER_OFFSETS))
        return [(index, ids[index]) for index in order], failed


class _Deletions(NamedTuple):
    """One partition's deletion results, and the offset whose commit they wait for."""

    results: list[DeletableGroupResult]
    partition: GroupPartition | None = None
    last_written: CommitFuture | None = None


def _list_in(
    partition: GroupPartition, states: set[str], types: set[str]
) -> Steps[list[ListedGroup]]:
    """List a partition's groups, each in the state that is committed when its step runs."""
    shard, replica = partition.shard, partition.replica
    if shard.group_count > LARGE_ENTRIES:
        yield shard.group_count  # before the ids are copied
    listed: list[ListedGroup] = []
    ids = shard.group_ids(replica.high_watermark) if partition.is_coordinated else []
    for start in range(0, len(ids), ENTRIES_A_STEP):
        part = ids[start : start + ENTRIES_A_STEP]
        listed += shard.list_groups(states, types, committed_end=replica.high_watermark, ids=part)
        yield len(part)
        if not partition.is_coordinated:
            break
    return listed


def _failed[T](ids: list[str], error: ErrorCode, entry_class: Callable[..., T]) -> Steps[list[T]]:
    return converted(ids, lambda group_id: entry_class(group_id=group_id, error_code=error))


def _describe[T](
    partition: GroupPartition, group_id: str, describe: Describe[T], entry_class: Callable[..., T]
) -> T:
    try:
        return describe(partition.shard, group_id, partition.replica.high_watermark)
    except Exception as error:
        code = refusal(error, f"DescribeGroups of {group_id!r}").code
        return entry_class(group_id=group_id, error_code=code)
