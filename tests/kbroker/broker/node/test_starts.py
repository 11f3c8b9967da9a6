"""A broker's start while the cluster goes on: metadata change, and other nodes need this one."""

import pytest
import trio

from kbroker.broker.log_dirs import assignments
from kbroker.broker.log_dirs.store import LogStore
from kbroker.client.admin import topics
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.cluster import DATA, Observer, simulate

from . import several
from .replicated import TOPIC, create_on, fetch, led, produce, records_in
from .several import brokers_of, leader, start


async def stop(node):
    node.stop()
    await node.ended()


class SlowLogs(Observer):
    """Lets every call on the topic's segments take `call_s`, on whichever thread it is made."""

    def __init__(self, call_s):
        self.call_s = call_s
        self.calls = 0

    def before_call(self, node, operation, path):
        if f"/{TOPIC}-" in path and path.endswith(".log"):
            self.calls += 1
            node.disk._take(self.call_s)


def test_a_topic_that_is_deleted_while_a_broker_opens_its_logs_is_deleted_there(monkeypatch):
    forget_predecessor = LogStore.forget_predecessor

    async def take_long(*args):
        await trio.sleep(0.05)
        await forget_predecessor(*args)

    async def story(cluster):
        node = cluster.node(1)
        await cluster.ready()
        await create_on(cluster, *[[1]] * 40)
        await stop(node)
        monkeypatch.setattr(LogStore, "forget_predecessor", take_long)
        node.start()
        await until_async(lambda: list(node.partitions))
        node.observe(Renames())
        async with cluster.client(2) as client:
            await topics.delete_topic(client, TOPIC)
        await cluster.ready(1)
        await trio.sleep(5)
        left = [each for each in node.disk.list_dir(DATA) if each.startswith(f"{TOPIC}-")]
        assert [each.rpartition("-")[2] for each in left] == ["delete"] * 40

    class Renames(Observer):
        """Makes the deletion outlast the rest of the start."""

        def before_call(self, node, operation, path):
            if operation == "rename" and f"/{TOPIC}-" in path:
                node.disk._take(0.01)

    simulate(story, nodes=3, settings=brokers_of(3))


SHORT_TIMEOUTS = {
    "initial.broker.registration.timeout.ms": "5000",
    "controller.socket.timeout.ms": "2000",
}


def test_three_killed_nodes_start_although_one_recovery_outlasts_the_registration_timeout():
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        assert not (await produce(cluster, 1, b"kept")).error_code
        for node in cluster.nodes:
            node.kill()
            node.observe(SlowLogs(20))
        cluster.node(1).start()
        cluster.node(2).start()
        await trio.sleep(4)
        cluster.node(3).start()
        await trio.sleep(15)
        assert not any(node.is_ready for node in cluster.nodes)
        assert all(node.observer.calls for node in cluster.nodes)
        for node in cluster.nodes:
            node.observe(Observer())
        await cluster.ready()
        found = await led(cluster, 1)
        assert records_in((await fetch(cluster, found.leader)).records) == {0: b"kept"}

    simulate(story, nodes=3, settings=lambda node_id: several.settings(node_id) | SHORT_TIMEOUTS)


def test_a_node_votes_and_commits_during_the_recovery_of_one_log():
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        assert not (await produce(cluster, 1, b"kept")).error_code
        recovering = next(each for each in cluster.nodes if not each.raft.is_leader)
        recovering.kill()
        recovering.observe(slow := SlowLogs(30))
        recovering.start()
        await until_async(lambda: slow.calls)
        killed = await leader(cluster, next(i for i in (1, 2, 3) if i != recovering.id))
        (other,) = set(cluster.nodes) - {recovering, killed}
        committed = other.raft.high_watermark
        killed.kill()
        await trio.sleep(10)
        assert other.raft.high_watermark > committed
        assert slow.calls == 1
        killed.start()  # the new leader may be the node that recovers, which decides afterwards
        await trio.sleep(10)
        recovering.observe(Observer())
        await cluster.ready()

    simulate(story, nodes=3, settings=lambda node_id: several.settings(node_id) | SHORT_TIMEOUTS)


@pytest.mark.parametrize("is_killed", [False, True])
def test_an_only_replica_that_was_copied_to_a_new_disk_leads_after_the_start(is_killed):
    def settings(node_id):
        return brokers_of(2)(node_id) | ({"log.dirs": f"{DATA},/second"} if node_id == 1 else {})

    async def story(cluster):
        node = cluster.node(1)
        await cluster.ready()
        await create_on(cluster, [1], name="first")
        await create_on(cluster, [1])
        assert not (await produce(cluster, 1, b"kept")).error_code
        await trio.sleep(1)
        node.kill() if is_killed else await stop(node)
        node.disk.rename("/second", "/old")
        node.disk.make_dir("/second")
        node.format_further("/second")
        for name, content in node.disk.files(f"/old/{TOPIC}-0").items():
            node.disk.put(f"/second/{TOPIC}-0/{name}", content)
        await start(cluster, 1)
        await trio.sleep(1)
        assert node.image.topics[TOPIC].partitions[0].leader == 1
        assert records_in((await fetch(cluster, 1)).records) == {0: b"kept"}

    simulate(story, nodes=2, settings=settings)


def test_an_empty_log_on_a_replaced_disk_is_reported_only_after_the_unfencing(monkeypatch):
    """Apache Kafka's controller would elect it when it unfences the broker."""
    send_assignments = assignments.send_assignments

    def settings(node_id):
        return brokers_of(3)(node_id) | ({"log.dirs": f"{DATA},/second"} if node_id == 1 else {})

    async def story(cluster):
        node = cluster.node(1)
        await cluster.ready()
        await create_on(cluster, [1, 2], name="first")
        await create_on(cluster, [1, 2])
        assert not (await produce(cluster, 1, b"kept")).error_code
        await trio.sleep(1)
        await stop(cluster.node(2))
        await stop(node)
        assert node.disk.files(f"/second/{TOPIC}-0")
        node.disk.rename("/second", "/old")
        node.disk.make_dir("/second")
        node.format_further("/second")
        was_fenced = []

        async def send(controller, node_id, epoch, replicas):
            was_fenced.extend(not cluster.node(3).image.brokers[1].is_active for _ in replicas)
            return await send_assignments(controller, node_id, epoch, replicas)

        monkeypatch.setattr(assignments, "send_assignments", send)
        await start(cluster, 1)
        await trio.sleep(1)
        assert was_fenced == [False]
        assert node.image.topics[TOPIC].partitions[0].leader != 1

    simulate(story, nodes=3, settings=settings)
