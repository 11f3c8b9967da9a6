"""Moves leaders, and so coordinators, between kbroker's nodes and Apache Kafka's."""

from collections import Counter
from typing import TYPE_CHECKING

from tests.interop.replication import cluster_admin

if TYPE_CHECKING:
    import random
    from collections.abc import Sequence

    from kbroker.client.cluster import Cluster
    from tests.interop.quorum.nodes import Node


class Moves:
    """Makes random moves, and counts those that have changed the kind of a partition's leader."""

    def __init__(self, cluster: Sequence[Node], rng: random.Random) -> None:
        self._cluster = cluster
        self._rng = rng
        self._ours = {node.id for node in cluster if node.is_ours}
        self.handovers: Counter[tuple[str, bool]] = Counter()  # by topic, and "is to kbroker"

    def move_leaders(self) -> None:
        """Give about half of all partitions a random leader, of either kind with equal chance."""
        before = self._leaders()
        ids = [node.id for node in self._cluster]
        for topic, index in sorted(before):
            if self._rng.random() < 0.5:
                is_ours = self._rng.random() < 0.5
                replicas = self._rng.sample(ids, len(ids))
                replicas.sort(key=lambda each: (each in self._ours) != is_ours)
                cluster_admin.reassign(self._cluster, topic, index, replicas)
        cluster_admin.elect_preferred(self._cluster)
        for (topic, index), leader in self._leaders().items():
            former = before.get((topic, index), -1)
            if min(former, leader) >= 0 and (former in self._ours) != (leader in self._ours):
                self.handovers[topic, leader in self._ours] += 1

    def restart_a_node(self) -> None:
        """Stop or kill a node, and start it again. This also moves the active controller."""
        node = self._rng.choice(self._cluster)
        self._rng.choice((node.stop, node.kill))()
        node.start()
        cluster_admin.in_sync(self._cluster)

    def _leaders(self) -> dict[tuple[str, int], int]:
        async def look(client: Cluster) -> dict[tuple[str, int], int]:
            await client.refresh(None)
            return {
                (topic.name, each.index): each.leader
                for topic in client.topics.values()
                for each in topic.partitions
            }

        return cluster_admin.ask(self._cluster, look)
