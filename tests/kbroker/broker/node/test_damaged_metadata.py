"""A node refuses damaged metadata, and names a cure that keeps the records."""

import pytest

from kbroker.broker.node.errors import StartupError
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.controller import controller
from kbroker.storage.file_names import METADATA_LOG
from tests.kbroker.broker.log_dirs.two_dirs import Admin
from tests.sim.simulator.broker import Machine
from tests.sim.simulator.cluster import DATA, simulate

from . import several
from .replicated import CONTROLLER, apart, create, produce_in_the_end, values_of, whole

LOG = f"{DATA}/{METADATA_LOG}"
SEGMENT = f"{LOG}/{0:020}.log"


def cut_off(disk):
    disk.open(SEGMENT).truncate(disk.size(SEGMENT) // 2)


def flip_a_bit(disk):
    content = bytearray(disk.read_file(SEGMENT))
    content[content.index(b"retention.ms" if b"retention.ms" in content else b"metadata.")] ^= 1
    disk.write_file_atomic(SEGMENT, bytes(content))


@pytest.mark.parametrize("damage", [cut_off, flip_a_bit])
@pytest.mark.parametrize(
    ("nodes", "settings", "condition"),
    [
        (CONTROLLER, apart, "The controllers have the same metadata, so"),
        (several.NODES, several.settings, "other controllers have a leader without this node,"),
    ],
    ids=["a broker", "a voter"],
)
def test_a_node_of_a_cluster_starts_with_its_records_after_the_advised_cure(
    damage, nodes, settings, condition
):
    async def story(cluster):
        await cluster.ready()
        await create(cluster)
        await produce_in_the_end(cluster, 1, b"kept")
        node = cluster.node(2)
        node.stop()
        await node.ended()
        damage(node.disk)
        node.start()
        await node.ended()
        assert f"{condition} move {LOG} out of the log directory" in str(node.errors.pop())
        node.disk.remove_tree(LOG)
        await several.start(cluster, node.id)
        await whole(cluster, 1)
        assert values_of(node) == [b"kept"]

    simulate(story, nodes=nodes, settings=settings, limit_s=200)


@pytest.mark.parametrize("damage", [cut_off, flip_a_bit])
async def test_a_single_node_warns_against_deleting_its_metadata(damage):
    machine = Machine()
    async with machine.broker():
        pass
    damage(machine.disk)
    with pytest.raises(StartupError, match=f"Do not delete {LOG}, .* from one backup"):
        async with machine.broker():
            pass


@pytest.mark.parametrize("name", ["quorum-state", "leader-epoch-checkpoint", "partition.metadata"])
async def test_a_single_node_starts_with_its_records_without_a_damaged_side_file(name):
    machine = Machine()
    async with machine.broker(TopicSpec("t", 1)) as client:
        await Admin(client).produce("t", b"kept")
    machine.disk.write_file_atomic(f"{LOG}/{name}", b"garbage")
    with pytest.raises(StartupError, match=f"{name}: .* Move only that file"):
        async with machine.broker():
            pass
    machine.disk.unlink(f"{LOG}/{name}")
    async with machine.broker() as client:
        assert await Admin(client).values("t") == [b"kept"]


@pytest.mark.parametrize("fault", [KeyError, AssertionError])
async def test_a_fault_of_the_broker_is_not_reported_as_damaged_data(monkeypatch, fault):
    def fail(*_):
        raise fault("a bug")

    monkeypatch.setattr(controller, "check_static_voters", fail)
    with pytest.raises(fault, match="a bug"):
        async with Machine().broker():
            pass
