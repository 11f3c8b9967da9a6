"""Changes of groups: their offsets are set and deleted, and their protocol is converted."""

from itertools import count
from typing import TYPE_CHECKING, Any

from kbroker.broker.coordinators.runtime.finder import partition_for
from kbroker.client.admin.groups import committed_offsets, describe_group, find_group, list_groups
from kbroker.client.group_member import joined
from kbroker.client.records.reading import BEGINNING
from kbroker.compat.kit import request_for
from kbroker.controller.topic_names import CONSUMER_OFFSETS
from kbroker.wire.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest
from kbroker.wire.messages.delete_groups import DeleteGroupsRequest
from tests.sim.checks.decisions import OffsetChange
from tests.sim.checks.model import Violation
from tests.sim.clients.common import TryAgain

from .facts import Fact, demand
from .topics import TOPIC

if TYPE_CHECKING:
    from kbroker.client.cluster import Cluster
    from tests.sim.checks.replicas import Replicas
    from tests.sim.clients.common import Context

GROUP = "operated"
WHERE = (TOPIC, 0)
JOIN, LEAVE = 0, -1  # member epochs


class Groups:
    """The operator's own groups."""

    def __init__(self, context: Context, replicas: Replicas) -> None:
        self._context = context
        self._replicas = replicas
        self._numbers = count(1)
        self._offset = Fact(context.model, f"the offset of the group {GROUP}", None)
        partitions = int(context.cluster.node(1).settings["offsets.topic.num.partitions"])
        self._stored_in = (CONSUMER_OFFSETS, partition_for(GROUP, partitions))
        # As 3.9, the leader epoch of the coordinator and the possible offsets, at each deletion.
        self._deleted: list[tuple[int, list[object]]] = []
        self.actions = {
            "resets a group's offset": self._reset,
            "deletes a group's offset": self._delete_offset,
            "deletes a group": self._delete,
            "reads a group's offset": self._read,
            "describes all groups": self._describe_all,
        }
        if "group.version" in context.release.features:
            self.actions["converts a group's protocol"] = self._convert

    async def _demand(self, group: str, request: Any, version: int | None = None) -> Any:
        async with self._context.coordinator(group) as coordinator:
            return await demand(coordinator, request, version)

    async def _set(self, offset: int | None, request: Any, version: int | None = None) -> None:
        context = self._context
        async with context.coordinator(GROUP) as coordinator:
            if offset is None and "group.version" not in context.release.features:
                (node,) = (each for each in context.cluster.nodes if each.name == coordinator.host)
                epochs = {(each.topic, each.index): each.leader_epoch for each in node.partitions}
                self._deleted.append((epochs.get(self._stored_in, -1), self._offset.possible))
            response = demand(coordinator, request, version)
            await self._offset.change(offset, OffsetChange(GROUP, offset), response)
        if offset is not None:
            self._deleted.clear()

    def _allow_lost_deletions(self) -> None:
        """Let an offset come back if its coordinator was replaced after the deletion.

        Kafka's old coordinator acknowledges a deletion before it is committed.
        """
        latest = {each.where: each.elections.epoch for each in self._replicas.histories.values()}
        for epoch, offsets in self._deleted:
            for offset in offsets if epoch != latest.get(self._stored_in) else ():
                self._offset.doubt(offset)

    async def _reset(self) -> None:
        offset = next(self._numbers)
        request = request_for.commit(GROUP, TOPIC, {0: offset})
        await self._set(offset, request, 9)

    async def _delete_offset(self) -> None:
        request = request_for.delete_offsets(GROUP, {TOPIC: [0]})
        await self._remove(request)

    async def _delete(self) -> None:
        request = DeleteGroupsRequest(groups_names=[GROUP])
        await self._remove(request)

    async def _remove(self, request: Any) -> None:
        """Delete an offset, which is first set if there is none, and check that it is gone."""
        if self._offset.acknowledged is None:
            await self._reset()
        await self._set(None, request)
        await self._read()

    async def _read(self) -> None:
        async with self._context.client() as client:
            await self._check_offset(client, GROUP, self._offset)

    async def _check_offset(self, client: Cluster, group: str, offset: Fact) -> None:
        await client.refresh([TOPIC])
        found = (await committed_offsets(client, group)).get(WHERE)
        self._replicas.look()
        if self._replicas.has_lost:
            raise TryAgain
        self._allow_lost_deletions()
        offset.check(found)

    async def _describe_all(self) -> None:
        """Check that no partition has two owners in a stable group, unless it is a share group."""
        async with self._context.client() as client:
            for listing in await list_groups(client):
                group = await describe_group(client, listing)
                owned = [where for member in group.members for where in set(member.partitions)]
                if group.state == "Stable" and group.type.lower() != "share":
                    owners = sum(bool(member.partitions) for member in group.members)
                    self._context.model.count(
                        "a stable group has one owner for each partition", times=owners > 1
                    )
                    if len(owned) > len(set(owned)):
                        raise Violation(f"a partition has two owners in {group}")

    async def _convert(self) -> None:
        """Let a member of KIP-848 join a classic group and leave it. The offsets must stay."""
        number = next(self._numbers)
        group = f"converted{number}"
        offset = Fact(self._context.model, f"the offset of the group {group}", number)
        await self._demand(group, request_for.commit(group, TOPIC, {0: number}), 9)
        async with (
            self._context.client() as client,
            joined(client, group, TOPIC, BEGINNING) as classic,
        ):
            await client.topic(TOPIC)
            owned = {index for _, index in await classic.join()}
            assigned = await self._heartbeat(group, JOIN)
            members = (await describe_group(client, await find_group(client, group))).members
            if len(members) == 2 and owned & assigned:
                raise Violation(f"{group}: the partitions {owned & assigned} have two owners")
            await classic.join()
            await self._heartbeat(group, LEAVE)
            await classic.join()
            await self._check_offset(client, group, offset)

    async def _heartbeat(self, group: str, epoch: int) -> set[int]:
        """Return the partitions that the member of KIP-848 is given."""
        request = ConsumerGroupHeartbeatRequest(
            group_id=group,
            member_id="modern",
            member_epoch=epoch,
            rebalance_timeout_ms=5000,
            subscribed_topic_names=[TOPIC],
            topic_partitions=[],
        )
        assignment = (await self._demand(group, request, 1)).assignment
        topics = assignment.topic_partitions if assignment else ()
        return {index for topic in topics for index in topic.partitions}
