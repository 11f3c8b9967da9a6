"""The only controller is restored from a backup. Its brokers keep what they have, and say so."""

from random import Random

import pytest
import trio

from kbroker.broker.node.errors import BrokerStopped
from tests.sim.simulator.cluster import DATA, simulate

from .dynamic_quorum import dynamic, format_dynamic
from .replicated import (
    TOPIC,
    create,
    create_on,
    fetch,
    in_sync,
    led,
    produce,
    produce_in_the_end,
    records_in,
    values_of,
)
from .several import brokers_of, settings, start

BROKER, CONTROLLER, NEWCOMER = 1, 2, 3
METADATA = f"{DATA}/__cluster_metadata-0"
CURE = f"replace its __cluster_metadata-0 with a copy of {METADATA}"
SMALL_LOG = {
    "metadata.log.max.snapshot.interval.ms": "500",
    "metadata.log.max.record.bytes.between.snapshots": "100",
    "metadata.max.retention.bytes": "1",
}


def run(story, nodes=2):
    simulate(story, nodes=nodes, settings=brokers_of(CONTROLLER))


async def stop(node):
    node.stop()
    await node.ended()


def replace(node, directory, files):
    node.disk.put(directory, None)
    node.disk.make_dir(directory)
    for name, content in files.items():
        node.disk.put(f"{directory}/{name}", content)


async def back_up_and_write(cluster, restarts):
    """Return a backup of the controller, which then restarts that often, and learns of a topic."""
    controller = cluster.node(CONTROLLER)
    await cluster.ready()
    backup = controller.disk.files(DATA)
    for _ in range(restarts):
        await stop(controller)
        await start(cluster, CONTROLLER)
    await trio.sleep(5)
    await create_on(cluster, [BROKER])
    assert not (await produce(cluster, BROKER, b"kept")).error_code
    return backup


def kept_files(broker):
    return {
        name: content
        for name, content in broker.disk.files(DATA).items()
        if name.endswith((".log", "quorum-state", ".kafka_cleanshutdown"))
    }


async def assert_refused(broker):
    await broker.ended()
    error = broker.errors.pop()
    assert isinstance(error, BrokerStopped)
    assert CURE in str(error)


async def assert_served(cluster):
    await start(cluster, CONTROLLER, BROKER)
    await led(cluster, BROKER, by=BROKER)
    assert records_in((await fetch(cluster, BROKER)).records) == {0: b"kept"}


@pytest.mark.parametrize("absence", ["stop", "kill", "pause", "none"])
@pytest.mark.parametrize(
    ("restarts", "head_start_s"),
    [
        pytest.param(0, 0, id="higher epoch"),
        pytest.param(0, 30, id="higher epoch and longer log"),
        pytest.param(1, 0, id="same epoch"),
        pytest.param(1, 30, id="same epoch and longer log"),
        pytest.param(2, 0, id="lower epoch"),
    ],
)
def test_a_broker_refuses_a_restored_controller_and_the_printed_cure_loses_nothing(
    restarts, head_start_s, absence
):
    async def story(cluster):
        broker, controller = cluster.node(BROKER), cluster.node(CONTROLLER)
        backup = await back_up_and_write(cluster, restarts)
        await stop(cluster.node(NEWCOMER))
        cluster.node(NEWCOMER).replace_disk()
        end_offset = broker.raft.log.end_offset
        if absence == "stop":
            await stop(broker)
        elif absence != "none":
            getattr(broker, absence)()
        await trio.sleep(1)  # a paused broker then has a response, and misses the broken connection
        controller.kill()
        await trio.sleep(0.1)
        before = kept_files(broker)
        replace(controller, DATA, backup)
        await start(cluster, CONTROLLER)
        if head_start_s:  # a controller writes no-ops only while a broker follows it
            cluster.node(NEWCOMER).start()
            await trio.sleep(head_start_s)
            assert controller.raft.log.end_offset > end_offset
            await stop(cluster.node(NEWCOMER))
        if absence == "pause":
            broker.resume()
        elif absence != "none":
            broker.start()
        await assert_refused(broker)
        after = kept_files(broker)
        if absence == "pause":  # it has appended that response
            assert all(after[name].startswith(before[name]) for name in before)
        else:
            assert before.items() <= after.items()

        await stop(controller)
        replace(controller, DATA, backup)
        replace(controller, METADATA, broker.disk.files(METADATA))
        await assert_served(cluster)

    run(story, NEWCOMER)


@pytest.mark.parametrize("snapshots_on", [(), (CONTROLLER,), (BROKER, CONTROLLER)])
def test_the_cure_keeps_the_records_that_a_restored_combined_node_had_led(snapshots_on):
    """The quorum is dynamic, and the backup is of a node that had stopped cleanly."""

    def settings(node_id):
        found = dynamic(node_id) | (SMALL_LOG if node_id in snapshots_on else {})
        if node_id == CONTROLLER:
            listeners = f"PLAINTEXT://node2:9092,{found['listeners']}"
            found |= {"process.roles": "broker,controller", "listeners": listeners}
        return found

    async def story(cluster):
        broker, combined = cluster.node(BROKER), cluster.node(CONTROLLER)
        await cluster.ready()
        await create_on(cluster, [CONTROLLER, BROKER])
        await trio.sleep(3)
        await stop(combined)
        backup = combined.disk.files(DATA)
        await start(cluster, CONTROLLER)
        await in_sync(cluster, BROKER, 2)
        await stop(broker)
        await start(cluster, BROKER)
        await in_sync(cluster, BROKER, 2)
        assert not (await produce(cluster, CONTROLLER, b"kept")).error_code
        await stop(combined)
        await stop(broker)
        replace(combined, DATA, backup)
        combined.start()
        broker.start()
        await assert_refused(broker)

        await stop(combined)
        replace(combined, DATA, backup)
        replace(combined, METADATA, broker.disk.files(METADATA))
        await start(cluster, CONTROLLER, BROKER)
        await in_sync(cluster, BROKER, 2)
        assert values_of(broker) == values_of(combined) == [b"kept"]

    simulate(story, nodes=2, settings=settings, prepare=format_dynamic)


def test_a_broker_that_lost_power_refuses_a_restored_controller():
    async def story(cluster):
        broker, controller = cluster.node(BROKER), cluster.node(CONTROLLER)
        backup = await back_up_and_write(cluster, 0)
        await trio.sleep(1)
        broker.lose_power(Random(1))
        controller.kill()
        replace(controller, DATA, backup)
        await start(cluster, CONTROLLER)
        broker.start()
        await assert_refused(broker)

    run(story)


def test_a_refused_broker_follows_the_controller_once_that_has_its_latest_data_again():
    """Meanwhile the restored controller has reached a higher epoch than the real one will."""

    async def story(cluster):
        broker, controller = cluster.node(BROKER), cluster.node(CONTROLLER)
        backup = await back_up_and_write(cluster, 0)
        await stop(broker)
        await stop(controller)
        latest = controller.disk.files(DATA)
        replace(controller, DATA, backup)
        for _ in range(3):
            await stop(controller)
            await start(cluster, CONTROLLER)
        for _ in range(2):
            broker.start()
            await assert_refused(broker)
        await stop(controller)
        replace(controller, DATA, latest)
        await assert_served(cluster)

    run(story)


@pytest.mark.parametrize("head_start_s", [3, 60])
def test_a_broker_refuses_the_snapshot_of_a_restored_controller(head_start_s):
    async def story(cluster):
        broker, controller = cluster.node(BROKER), cluster.node(CONTROLLER)
        backup = await back_up_and_write(cluster, 0)
        await stop(broker)
        await start(cluster, BROKER)
        await stop(broker)
        controller.kill()
        replace(controller, DATA, backup)
        controller.start(SMALL_LOG)
        await trio.sleep(head_start_s)
        assert controller.raft.log.start_offset > 0
        broker.start()
        await assert_refused(broker)
        assert broker.disk.is_dir(f"{DATA}/{TOPIC}-0")

    run(story)


@pytest.mark.parametrize("restarts_broker", [False, True])
def test_a_broker_drops_metadata_that_the_controller_lost_before_committing_them(restarts_broker):
    async def story(cluster):
        broker, controller = cluster.node(BROKER), cluster.node(CONTROLLER)
        await back_up_and_write(cluster, 0)
        usual_s, controller.disk.sync_s = controller.disk.sync_s, (60, 60)
        synced = controller.disk.files(DATA)
        await trio.sleep(3)
        assert broker.raft.log.end_offset > controller.raft.high_watermark
        if restarts_broker:
            broker.kill()
        controller.kill()
        controller.disk.sync_s = usual_s
        replace(controller, DATA, synced)
        await start(cluster, CONTROLLER, *[BROKER] * restarts_broker)
        await create_on(cluster, [BROKER], name="later")
        assert "later" in broker.image.topics

    run(story)


@pytest.mark.parametrize("leads", ["away", "survivor"])
@pytest.mark.parametrize("is_killed", [False, True])
def test_a_voter_refuses_a_quorum_of_one_that_was_away_and_one_with_a_new_disk(leads, is_killed):
    async def story(cluster):
        await cluster.ready()
        nodes = sorted(cluster.nodes, key=lambda each: each.raft.is_leader)
        nodes.insert(["away", "survivor"].index(leads), nodes.pop())
        away, survivor, emptied = nodes
        if is_killed:
            away.kill()
        else:
            await stop(away)
        await trio.sleep(15)
        await create(cluster, through=survivor.id, replicas=2)
        await produce_in_the_end(cluster, survivor.id, b"kept")
        await stop(survivor)
        emptied.kill()
        emptied.replace_disk()
        await start(cluster, away.id, emptied.id)
        await trio.sleep(30)  # until their log is the longer one

        survivor.start()
        await survivor.ended()
        assert "delete the recovery-point-offset-checkpoint" in str(survivor.errors[-1])
        await assert_refused(survivor)

        for each in (away, emptied):
            await stop(each)
            replace(each, METADATA, survivor.disk.files(METADATA))
            each.disk.put(f"{DATA}/recovery-point-offset-checkpoint", None)  # of the longer log
        await start(cluster, 1, 2, 3)
        await in_sync(cluster, survivor.id, 2)
        assert values_of(survivor) == [b"kept"]

    simulate(story, nodes=3, settings=settings, limit_s=200)
