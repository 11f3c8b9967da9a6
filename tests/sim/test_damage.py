"""The simulated operator copes with what the cluster has done meanwhile."""

from __future__ import annotations

from .cluster import DATA, SimCluster
from .damage import Damages
from .model import Model
from .replicas import Replicas
from .world import World


def test_deleting_a_replica_that_a_reassignment_has_removed_changes_nothing() -> None:
    cluster, model = SimCluster(World(1), 1, lambda _: {}), Model(str)
    Damages(Replicas(cluster, model), model).remove_invalid(cluster.node(1), f"{DATA}/t-0")
    assert not cluster.node(1).disk.names(DATA)
