"""The steps of a round that the poller leaves to the fetcher's task."""

import pytest
import trio

from kbroker.broker.replication import applier
from kbroker.broker.server.held_responses import TURN_S
from kbroker.harness.control.agent.network import ControlledNetwork

from .follower import diverging, following, some
from .leader import Leader


@pytest.fixture
def network(monkeypatch):
    """Put the harness's network between the follower and its leader."""
    connect = Leader.connect

    class ToLeader:
        async def open_stream(self, host, port, receive_buffer):
            return await connect(self.leader, host, port)

    async def connect_under_control(leader, host, port):
        inner.leader = leader
        return await controlled.open_stream(host, port)

    inner = ToLeader()
    controlled = ControlledNetwork(inner)
    monkeypatch.setattr(Leader, "connect", connect_under_control)
    return controlled


async def test_a_response_is_applied_only_after_a_network_cut_ends(network, autojump_clock):
    async with following() as rig:
        asked = await rig.leader.asked()
        network.cut([9092])
        asked.answer(some((0, 1, 7)))
        await trio.sleep(5)  # would never end if the poller spun
        assert rig.partition.log_end_offset == 0
        network.cut([])
        assert (await rig.leader.asked()).positions == {0: (1, 7)}
        assert rig.leader.connections == 1


@pytest.mark.parametrize(("full_s", "connections"), [(5, 1), (35, 2)])
async def test_a_fetch_waits_for_a_full_socket_until_its_timeout(
    full_s, connections, autojump_clock
):
    async with following() as rig:
        asked = await rig.leader.asked()
        rig.leader.is_full = True
        asked.answer(some((0, 1, 7)))
        await trio.sleep(full_s)
        rig.leader.is_full = False
        assert (await rig.leader.asked()).positions == {0: (1, 7)}
        assert rig.leader.connections == connections


async def test_other_tasks_run_while_a_long_response_is_applied(autojump_clock, monkeypatch):
    def append_slowly(*arguments):
        append(*arguments)
        autojump_clock.jump(TURN_S)

    append = applier.append_fetched
    monkeypatch.setattr(applier, "append_fetched", append_slowly)
    async with following(3) as rig:
        (await rig.leader.asked()).answer(*(some((0, 1, 7), index=i) for i in range(3)))
        while not rig.of(0).log_end_offset:
            await trio.lowlevel.checkpoint()
        assert rig.of(2).log_end_offset == 0
        assert (await rig.leader.asked()).positions == dict.fromkeys(range(3), (1, 7))


async def test_a_replica_that_is_removed_before_the_task_runs_is_not_truncated(
    autojump_clock, monkeypatch
):
    def apply_and_remove(self, replica, *arguments):
        wait = apply(self, replica, *arguments)
        self._fetcher.remove(replica.partition)
        return wait

    apply = applier.Applier.apply
    async with following() as rig:
        (await rig.leader.asked()).answer(some((0, 1, 3), (1, 1, 3)))
        asked = await rig.leader.asked()
        monkeypatch.setattr(applier.Applier, "apply", apply_and_remove)
        asked.answer(diverging(3, 1))
        await trio.sleep(5)
        assert rig.partition.log_end_offset == 2
