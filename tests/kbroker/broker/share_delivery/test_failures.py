"""Failures of the share coordinator and of single partitions."""

import pytest
import trio

from kbroker.broker.coordinators.runtime.driver import CoordinatorRuntime
from kbroker.broker.coordinators.share.apis import INITIALIZE
from kbroker.broker.coordinators.share.shard import StateShard
from kbroker.broker.share_delivery.partition import SharePartition
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.initialize_share_group_state import PartitionData
from tests.sim.clients.share_session import ACCEPT, REJECT, RENEW

from .share_group import running


async def test_an_acknowledgement_fails_while_it_cannot_be_stored(autojump_clock, monkeypatch):
    async with running() as rig:
        session = await rig.session()
        await rig.produce(2)
        await session.fetch()
        with monkeypatch.context() as patch:
            patch.setattr(CoordinatorRuntime, "partition", lambda *_: ErrorCode.NOT_COORDINATOR)
            with pytest.raises(RequestError, match="COORDINATOR_NOT_AVAILABLE"):
                await session.acknowledge((1, 1, ACCEPT))
        await trio.sleep(1)
        assert await rig.lag() == 1
        await session.acknowledge((0, 0, ACCEPT))  # its lock has survived


@pytest.mark.parametrize(
    ("offset", "kind"), [(1, RENEW), (0, REJECT)], ids=["renewal", "finished record"]
)
async def test_an_acknowledgement_with_nothing_to_store_does_not_wait_for_other_writes(
    autojump_clock, monkeypatch, offset, kind
):
    async with running() as rig:
        session, other = await rig.session(), await rig.session("other")
        await rig.produce(2)
        await session.fetch()
        await session.acknowledge((0, 0, ACCEPT))
        await rig.produce(2)
        assert await other.fetch() == [(2, 3, 1)]
        with monkeypatch.context() as patch:
            patch.setattr(CoordinatorRuntime, "partition", lambda *_: ErrorCode.NOT_COORDINATOR)
            with pytest.raises(RequestError, match="COORDINATOR_NOT_AVAILABLE"):
                await other.acknowledge((2, 2, ACCEPT))
            # The leader is retrying that write, and the next one is queued behind it.
            async with trio.open_nursery() as nursery:
                nursery.start_soon(other.acknowledge, (3, 3, ACCEPT))
                await trio.sleep(0.1)
                with trio.fail_after(1):
                    await session.acknowledge((offset, offset, kind))
                patch.undo()
        await session.acknowledge((1, 1, ACCEPT))
        assert await rig.lag() == 0


async def test_reinitializing_share_state_fences_the_leader_which_then_loads_the_new_state(
    autojump_clock,
):
    async with running() as rig:
        session = await rig.session()
        await rig.produce(3)
        await session.fetch()
        await rig.call(
            INITIALIZE.request(
                "g", {(rig.topic_id, 0): PartitionData(state_epoch=9, start_offset=2)}
            )
        )
        with pytest.raises(RequestError, match="NOT_LEADER_OR_FOLLOWER"):
            await session.acknowledge((0, 2, ACCEPT))
        assert await session.fetch() == [(2, 2, 1)]


@pytest.mark.parametrize(
    ("owner", "method"),
    [(SharePartition, "acquire"), (SharePartition, "_reset_offset"), (StateShard, "_check_exists")],
)
async def test_an_unexpected_exception_fails_only_one_partition_of_a_share_fetch(
    autojump_clock, monkeypatch, owner, method
):
    original = getattr(owner, method)

    def failing(self, *arguments, **options):
        if (self.key if owner is SharePartition else arguments[0]).partition == 0:
            raise ZeroDivisionError
        return original(self, *arguments, **options)

    async with running() as rig:
        session = await rig.session(indexes=(0, 1))
        for index in (0, 1):
            await rig.produce(1, index)
        monkeypatch.setattr(owner, method, failing)
        found = await session.fetch_partitions() + await session.fetch_partitions()
        assert {each.partition_index for each in found if each.error_code} == {0}
        assert {each.partition_index for each in found if each.acquired_records} == {1}
        monkeypatch.setattr(owner, method, original)
        assert await session.fetch() == [(0, 0, 1)]
