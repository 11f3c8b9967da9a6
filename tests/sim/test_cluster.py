"""The simulator itself: runs repeat from a seed, and faults have the documented effect."""

from functools import partial
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.node.errors import BrokerStopped
from kbroker.client.admin.topics import create_topic
from kbroker.client.errors import ClientError
from kbroker.client.records.producer import Producer
from kbroker.client.records.reading import (
    MAX_TIMESTAMP,
    list_offsets,
)
from kbroker.storage.log.flush import begin_flush
from kbroker.turns.driver import Turns
from tests.kit.reading import read_to_end

from .simulator.cluster import NODE_WAIT_S, PORT, simulate
from .simulator.hosts import WINDOW_BYTES
from .simulator.process import Process
from .simulator.trace import Trace
from .twice import difference

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.client.cluster import Cluster

    from .simulator.cluster import SimCluster

SYNCED = {"log.flush.interval.messages": "1"}
UNSYNCED = {"kbroker.log.sync": "false"}


async def write(cluster: SimCluster, client: Cluster, *values: bytes) -> None:
    """Produce the values and wait for their acknowledgement."""
    producer = Producer(client, "t", cluster.world.rng("producer"))
    await producer.start()
    for value in values:
        producer.send(0, None, value, partition=0)
    await producer.flush()


async def written(client: Cluster) -> list[bytes | None]:
    return [record.value for record in await read_to_end(client, "t")]


def run(story: Callable[[SimCluster], Awaitable[None]], *, nodes: int = 1, seed: int = 1) -> str:
    """Run a simulation and return the hash of its trace."""
    trace = Trace()
    simulate(story, nodes=nodes, seed=seed, settings=SYNCED, trace=trace)
    assert trace.count > 100
    return trace.digest


@pytest.mark.slow
@pytest.mark.parametrize(
    ("seed", "storm"), [(6, "--nodes=1"), (3004, "--nodes=3"), (2, "--quorum")]
)
def test_a_seed_gives_the_same_run_in_another_process(seed: int, storm: str) -> None:
    """The runs include producers, groups, topic changes, a power loss and a restart."""
    assert difference(seed, storm) is None


def test_a_sync_on_the_event_loop_of_a_serving_broker_ends_the_simulation(monkeypatch) -> None:
    def sync_without_a_thread(log):
        plan = begin_flush(log)
        plan.run()
        return plan

    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        async with cluster.client() as client:
            await create_topic(client, "t", 1, 1, {})
            await write(cluster, client, b"a")

    monkeypatch.setattr("kbroker.broker.partitions.flusher.begin_flush", sync_without_a_thread)
    with pytest.raises(AssertionError, match=r"node1 syncs /data/t-0\b.* event loop: .*Flusher"):
        run(story)


def test_another_seed_gives_another_run() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        async with cluster.client() as client:
            await write(cluster, client, b"x")

    assert run(story, seed=1) == run(story, seed=1) != run(story, seed=2)


@pytest.mark.parametrize("end", ["kill", "stop", "power loss"])
def test_acknowledged_records_survive_a_kill_a_stop_and_a_power_loss(end: str) -> None:
    async def story(cluster: SimCluster) -> None:
        node = cluster.node(1)
        await cluster.ready()
        async with cluster.client() as client:
            await write(cluster, client, b"x", b"y")
        if end == "power loss":
            node.lose_power(cluster.world.rng("power"))
        elif end == "kill":
            node.kill()
        else:
            node.stop()
        await node.ended()
        with pytest.raises(ClientError):
            async with cluster.client():
                pass
        node.start()
        await cluster.ready()
        async with cluster.client() as client:
            assert await written(client) == [b"x", b"y"]

    run(story)


def test_unsynced_records_survive_a_kill_but_may_be_lost_in_a_power_loss() -> None:
    left = []

    async def story(cluster: SimCluster, has_power: bool) -> None:
        node = cluster.node(1)
        await cluster.ready()
        async with cluster.client() as client:
            await write(cluster, client, *[b"x" * 1000] * 20)
        if has_power:
            node.kill()
        else:
            node.lose_power(cluster.world.rng("power"))
        node.start()
        await cluster.ready()
        async with cluster.client() as client:
            left.append(len(await written(client)))

    for seed in range(1, 6):
        simulate(partial(story, has_power=False), seed=seed, settings=UNSYNCED)
    assert min(left) < 20
    left.clear()
    simulate(partial(story, has_power=True), settings=UNSYNCED)
    assert left == [20]


def test_a_paused_node_does_no_work_and_responds_after_it_resumes() -> None:
    async def story(cluster: SimCluster) -> None:
        node = cluster.node(2)
        await cluster.ready()
        async with cluster.client(2) as client, trio.open_nursery() as nursery:
            await write(cluster, client, b"x")
            assert node.process is not None
            node.pause()
            turns = node.process.turns
            nursery.start_soon(write, cluster, client, b"y")
            async with cluster.client(1) as other:  # other nodes keep running
                await write(cluster, other, b"z")
            await trio.sleep(20)
            assert node.process.turns == turns
            assert len(nursery.child_tasks) == 1
            node.resume()
        async with cluster.client(2) as client:
            assert await written(client) == [b"x", b"y"]

    run(story, nodes=2)


def test_sending_to_a_paused_node_blocks_once_the_buffers_are_full() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        cluster.node(1).pause()
        # The kernel accepts for a paused process.
        stream = await cluster.here.open_stream("node1", PORT)
        with trio.move_on_after(10) as scope:
            await stream.send_all(bytes(10 * WINDOW_BYTES))
        assert scope.cancelled_caught

    run(story)


@pytest.mark.parametrize("is_one_way", [True, False])
def test_a_network_partition_delays_traffic_until_it_is_healed(is_one_way: bool) -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        async with cluster.client(1) as client, trio.open_nursery() as nursery:
            await write(cluster, client, b"x")
            cluster.network.cut({1}, {"client"}, one_way=is_one_way)
            sent = cluster.network.sent_bytes
            nursery.start_soon(write, cluster, client, b"y")
            await trio.sleep(5)
            # Only the request gets through.
            assert (cluster.network.sent_bytes > sent) is is_one_way
            assert len(nursery.child_tasks) == 1
            async with cluster.client(2) as other:
                await write(cluster, other, b"z")
            cluster.network.heal()
        async with cluster.client(1) as client:
            assert await written(client) == [b"x", b"y"]

    run(story, nodes=2)


def test_a_lost_connection_is_noticed_at_both_ends() -> None:
    async def story(cluster: SimCluster) -> None:
        await cluster.ready()
        stream = await cluster.here.open_stream("node1", PORT)
        await trio.sleep(1)
        assert len(cluster.network.host("node1").sockets) == 1
        cluster.network.reset(1)
        with pytest.raises(trio.BrokenResourceError):
            await stream.receive_some()
        await trio.sleep(1)
        assert not cluster.network.host("node1").sockets

    run(story)


def test_clock_skew_on_one_node_shifts_only_its_timestamps() -> None:
    async def story(cluster: SimCluster) -> None:
        cluster.node(2).clock.skew_ms = 600_000
        await cluster.ready()
        times = []
        for node_id in (1, 2):
            async with cluster.client(node_id) as client:
                await create_topic(client, "t", 1, 1, {"message.timestamp.type": "LogAppendTime"})
                await write(cluster, client, b"x")
                found = await list_offsets(client, {("t", 0): MAX_TIMESTAMP})
                times.append(found["t", 0].timestamp_ms)
        assert 590_000 < times[1] - times[0] < 610_000

    run(story, nodes=2)


def test_an_exception_that_stops_a_node_is_kept_as_its_outcome() -> None:
    async def story(cluster: SimCluster) -> None:
        node = cluster.node(1)
        await cluster.ready()
        node.disk.break_down("/data")
        await node.ended()
        assert node.outcome is not None
        with pytest.raises(BrokerStopped):
            node.outcome.unwrap()
        assert not cluster.network.host("node1").listeners

    run(story)


def test_a_process_that_the_story_kills_can_wake_the_story_in_its_last_turns() -> None:
    """A node does so if it becomes ready while it is killed."""

    async def story(cluster: SimCluster) -> None:
        told = trio.Event()

        async def tell_at_the_end() -> None:
            try:
                await trio.sleep_forever()
            finally:
                cluster.here.call(told.set)

        process = Process(cluster.world, "other", tell_at_the_end)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(told.wait)
            await trio.sleep(1)
            process.kill()

    simulate(story, started=())


@pytest.mark.parametrize(("wait", "what"), [("settled", "start"), ("ended", "end")])
def test_an_endless_wait_for_a_node_times_out_early_and_names_it(wait: str, what: str) -> None:
    async def story(cluster: SimCluster) -> None:
        cluster.node(1).pause()
        await getattr(cluster.node(1), wait)()

    with pytest.raises(TimeoutError, match=f"node1 does not {what} within {NODE_WAIT_S:g} s"):
        simulate(story, limit_s=NODE_WAIT_S + 1)


def test_a_cancelled_wait_for_a_node_does_not_time_out_later() -> None:
    async def story(cluster: SimCluster) -> None:
        cluster.node(1).pause()
        with trio.move_on_after(1):
            await cluster.ready()
        await trio.sleep(2 * NODE_WAIT_S)

    simulate(story)


def test_a_simulation_that_never_finishes_times_out_and_says_where_it_waits() -> None:
    async def wait_in_vain() -> None:
        await trio.sleep_forever()

    async def story(cluster: SimCluster) -> None:
        await wait_in_vain()

    with pytest.raises(TimeoutError, match=r"after 100 s; .* story:\d+ > wait_in_vain:\d+$"):
        simulate(story, limit_s=100)


def test_a_simulation_that_never_sleeps_also_times_out() -> None:
    async def story(_cluster: SimCluster) -> None:
        while True:
            await trio.lowlevel.checkpoint()

    with pytest.raises(TimeoutError):
        simulate(story, started=(), limit_s=0.01)


def test_the_seed_decides_which_steps_of_ordinary_work_pause():
    def pauses(seed):
        found = []

        async def story(_):
            found.extend(Turns().is_over() for _ in range(40))

        simulate(story, seed=seed, started=(), has_random_turns=True)
        return found

    runs = [pauses(seed) for seed in range(20)]
    assert min(map(sum, runs)) < 10
    assert max(map(sum, runs)) == 40
    assert runs == [pauses(seed) for seed in range(20)]
