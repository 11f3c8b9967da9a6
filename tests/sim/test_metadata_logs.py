"""The last comparison of the metadata logs waits for an election, but excuses no lost record."""

from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.client.admin.topics import create_topic

from .checks.model import Violation
from .checks.quorum import LOG, Quorum
from .simulator.cluster import simulate
from .storms.record_storm import RecordStorm, compare_metadata_logs

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from .simulator.cluster import Node, SimCluster

TOPIC = b"only-on-the-others"
ELECTION_S = 15


def without_node(
    story: Callable[[SimCluster, list[Node]], Awaitable[None]], *, is_leader: bool
) -> None:
    """Cut off one voter, let the others create a topic, and run `story` with them."""

    async def whole(cluster: SimCluster) -> None:
        await cluster.ready()
        leader = Quorum(cluster).leader
        alone = next(each for each in cluster.nodes if (each.raft is leader) == is_leader)
        others = [each for each in cluster.nodes if each is not alone]
        cluster.network.cut([alone.id], [each.id for each in others])
        await trio.sleep(ELECTION_S)
        async with cluster.client(others[0].id) as client:
            await create_topic(client, TOPIC.decode(), 1, 1, {})
        await trio.sleep(1)
        await story(cluster, others)

    simulate(whole, nodes=3, settings=RecordStorm(1, nodes=3).settings_of)


def flip_bit(node: Node) -> None:
    """Change the topic's committed record on a node's disk, or change it back."""
    content = node.disk.seen(f"{LOG}/{0:020}.log")
    content[content.index(TOPIC[1:]) - 1] ^= 1


@pytest.mark.parametrize(
    ("is_leader", "message"), [(True, "end in the epochs"), (False, "has not applied")]
)
def test_a_log_that_never_catches_up_is_a_violation(is_leader, message):
    async def story(cluster, _others):
        with pytest.raises(Violation, match=message):
            await compare_metadata_logs(cluster)

    without_node(story, is_leader=is_leader)


def test_a_committed_record_that_is_replaced_during_the_wait_is_a_violation():
    async def story(cluster, others):
        async def replace_and_heal():
            await trio.sleep(1)
            for node in others:
                flip_bit(node)
            cluster.network.heal()

        for node in others:
            flip_bit(node)
        with pytest.RaisesGroup(pytest.RaisesExc(Violation, match="another batch of metadata")):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(replace_and_heal)
                await compare_metadata_logs(cluster)

    without_node(story, is_leader=True)
