"""Periodic leader elections: when they run, for which partitions, and how many at a time."""

from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.controller.image.parts import NO_LEADER, LeaderRecovery
from kbroker.controller.state import automatic_elections
from kbroker.controller.state.automatic_elections import NEXT_TURN_MS, AutomaticElections
from kbroker.controller.state.delete_topics import decide_delete_topics
from kbroker.controller.state.directories import decide_assign_replicas_to_dirs
from kbroker.turns.steps import at_once
from kbroker.wire.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsRequest,
    AssignReplicasToDirsRequestDirectoryData,
    AssignReplicasToDirsRequestPartitionData,
    AssignReplicasToDirsRequestTopicData,
)
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest
from kbroker.wire.records.config_record import ConfigRecord
from tests.controller.parts import SETTINGS, Cluster, change, topic

if TYPE_CHECKING:
    import pytest

BALANCE_MS = 300_000
UNCLEAN_MS = 60_000
RULES = replace(SETTINGS, unclean_leader_election_interval_ms=UNCLEAN_MS)
NEW_DIRECTORY = b"a new directory."
UNCLEAN = "unclean.leader.election.enable"


def cluster_of(partitions: int) -> Cluster:
    """Create three brokers and a topic whose partitions prefer broker 1."""
    made = Cluster(brokers=3)
    made.create(topic("t", -1, -1, assignments=[(i, [1, 2]) for i in range(partitions)]))
    return made


def hold(cluster: Cluster, elections: AutomaticElections, now_ms: int) -> int:
    """Run the elections that are due and return their number."""
    records = elections.decide(cluster.context(now_ms=now_ms))
    cluster.commit(records)
    return len(records)


def leaders(cluster: Cluster) -> list[int]:
    return [each.leader for each in cluster.image.topics["t"].partitions.values()]


def test_an_in_sync_preferred_replica_is_elected_once_per_check_interval() -> None:
    cluster, elections = cluster_of(3), AutomaticElections(RULES, 0)
    change(cluster, 0, 2, [2, 1])
    change(cluster, 1, 2, [2])
    assert hold(cluster, elections, BALANCE_MS - 1) == 0
    assert hold(cluster, elections, BALANCE_MS) == 1
    assert leaders(cluster) == [1, 2, 1]
    change(cluster, 1, 2, [2, 1])
    assert hold(cluster, elections, 2 * BALANCE_MS - 1) == 0
    assert hold(cluster, elections, 2 * BALANCE_MS) == 1
    assert leaders(cluster) == [1, 1, 1]


def test_leaders_do_not_move_when_auto_leader_rebalance_is_disabled() -> None:
    rules = replace(RULES, auto_leader_rebalance_enable=False)
    cluster, elections = cluster_of(1), AutomaticElections(rules, 0)
    change(cluster, 0, 2, [2, 1])
    assert hold(cluster, elections, 100 * BALANCE_MS) == 0
    assert elections.due_ms < 101 * BALANCE_MS  # for leaderless partitions


def test_leader_rebalancing_handles_many_partitions_in_bounded_steps(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(automatic_elections, "PARTITIONS_A_TURN_MAX", 4)
    cluster, elections = cluster_of(10), AutomaticElections(RULES, 0)
    # The first five cannot be rebalanced, and must not starve the others.
    for index in range(10):
        change(cluster, index, 2, [2] if index < 5 else [2, 1])
    now_ms, held = BALANCE_MS, []
    for _ in range(3):
        held.append(hold(cluster, elections, now_ms))
        assert hold(cluster, elections, now_ms) == 0
        now_ms += NEXT_TURN_MS
    assert held == [0, 3, 2]
    assert leaders(cluster) == [2] * 5 + [1] * 5
    assert elections.due_ms > now_ms


def test_leader_rebalancing_skips_partitions_that_were_fixed_or_deleted_meanwhile(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(automatic_elections, "PARTITIONS_A_TURN_MAX", 1)
    cluster, elections = cluster_of(3), AutomaticElections(RULES, 0)
    for index in range(3):
        change(cluster, index, 2, [2, 1])
    assert hold(cluster, elections, BALANCE_MS) == 1
    change(cluster, 1, 1, [2, 1])
    assert hold(cluster, elections, elections.due_ms) == 0
    request = DeleteTopicsRequest(topic_names=["t"], timeout_ms=1000)
    cluster.commit(at_once(decide_delete_topics(cluster.context(), request)).records)
    assert hold(cluster, elections, elections.due_ms) == 0
    assert not cluster.image.imbalanced


def test_a_periodic_unclean_election_happens_only_where_the_topic_enables_it() -> None:
    cluster, elections = cluster_of(1), AutomaticElections(RULES, 0)
    cluster.heartbeat(1, want_fence=True)
    change(cluster, 0, NO_LEADER, [1])
    assert hold(cluster, elections, UNCLEAN_MS) == 0
    assert leaders(cluster) == [NO_LEADER]
    cluster.commit([ConfigRecord(resource_type=2, resource_name="t", name=UNCLEAN, value="true")])
    assert hold(cluster, elections, 2 * UNCLEAN_MS - 1) == 0
    assert hold(cluster, elections, 2 * UNCLEAN_MS) == 1
    (partition,) = cluster.image.topics["t"].partitions.values()
    assert (partition.leader, partition.isr) == (2, [2])
    assert partition.leader_recovery_state == LeaderRecovery.RECOVERING


def test_a_partition_without_a_live_replica_stays_leaderless() -> None:
    cluster, elections = cluster_of(1), AutomaticElections(RULES, 0)
    cluster.commit([ConfigRecord(resource_type=2, resource_name="t", name=UNCLEAN, value="true")])
    for broker_id in (1, 2):
        cluster.heartbeat(broker_id, want_fence=True)
    assert hold(cluster, elections, UNCLEAN_MS) == 0
    assert leaders(cluster) == [NO_LEADER]


def test_a_replica_whose_directory_id_changed_in_a_restart_is_elected_again() -> None:
    """This happens when a broker's logs are copied to a new disk."""
    cluster, elections = Cluster(), AutomaticElections(RULES, 0)
    cluster.create(topic("t"))
    epoch = cluster.image.brokers[1].epoch
    cluster.heartbeat(1, want_fence=True)
    cluster.register(1, incarnation=2, previous_epoch=epoch, directories=[NEW_DIRECTORY])
    cluster.heartbeat(1)
    request = AssignReplicasToDirsRequest(
        broker_id=1,
        broker_epoch=cluster.image.brokers[1].epoch,
        directories=[
            AssignReplicasToDirsRequestDirectoryData(
                id=NEW_DIRECTORY,
                topics=[
                    AssignReplicasToDirsRequestTopicData(
                        topic_id=cluster.image.topics["t"].topic_id,
                        partitions=[AssignReplicasToDirsRequestPartitionData()],
                    )
                ],
            )
        ],
    )
    cluster.commit(decide_assign_replicas_to_dirs(cluster.context(), request).records)
    assert leaders(cluster) == [NO_LEADER]
    assert hold(cluster, elections, BALANCE_MS) == 1
    (partition,) = cluster.image.topics["t"].partitions.values()
    assert (partition.leader, partition.isr) == (1, [1])
    assert partition.leader_recovery_state == LeaderRecovery.RECOVERED
