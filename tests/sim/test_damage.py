"""The simulated operator copes with what the cluster has done meanwhile."""

from random import Random

import pytest
import trio

from kbroker.client.admin.topics import create_topic
from kbroker.client.records.producer import Producer

from .checks.model import Model
from .checks.replicas import Replicas
from .checks.stored import HEADER_BYTES
from .faults.damage import Damages
from .simulator.cluster import DATA, SimCluster, simulate
from .simulator.world import World
from .storms.long_storm import _Life

FIRST_SEGMENT = f"{DATA}/t-0/{0:020}.log"
COMPACTED = {"cleanup.policy": "compact", "internal.segment.bytes": "100"}  # a batch per segment


class AtFirstSegment(Random):
    """Makes `Damages.inflict` choose the first segment, and cut it within its last batch."""

    def choice(self, seq):
        return seq[1 % len(seq)]

    def randrange(self, *bounds):
        return range(*bounds)[0]


def test_deleting_a_replica_that_a_reassignment_has_removed_changes_nothing() -> None:
    cluster, model = SimCluster(World(1), 1, lambda _: {}), Model(str)
    Damages(Replicas(cluster, model), model).remove_invalid(cluster.node(1), f"{DATA}/t-0")
    assert not cluster.node(1).disk.names(DATA)


@pytest.mark.parametrize("damage", ["flipped bit", "shortened segment", None])
def test_a_replica_with_an_invalid_empty_batch_is_deleted_only_if_the_damage_was_injected(
    damage: str | None,
) -> None:
    async def story(cluster: SimCluster) -> None:
        node, replicas, remarks = cluster.node(1), Replicas(cluster), []
        life = _Life(cluster, replicas, Model(remarks.append))
        await cluster.ready()
        async with cluster.client() as client:
            await create_topic(client, "t", 1, 1, COMPACTED)
            for _ in range(3):  # compaction keeps the header of each producer's last batch
                producer = Producer(client, "t", cluster.world.rng("producer"))
                await producer.start()
                producer.send(node.clock.wall_ms(), b"key", b"value", partition=0)
                await producer.flush()
        await trio.sleep(1)
        batch = bytes(node.disk.seen(FIRST_SEGMENT))
        assert len(batch) == HEADER_BYTES
        replicas.look()
        node.stop()
        await node.ended()
        if damage is None:  # as if the broker had written it
            node.disk.put(FIRST_SEGMENT, batch[:-1] + b"x")
        else:
            life.damages.inflict(node, damage, AtFirstSegment())
        replica = replicas.history_of(("t", 0)).replicas[1]
        assert replica.files.invalid_from == 0
        assert not replica.destroyed
        await life.recover()
        assert (f"an operator deletes {DATA}/t-0 on node1" in remarks) == bool(damage)

    simulate(story, settings={"log.cleaner.backoff.ms": "500"}, limit_s=60)
