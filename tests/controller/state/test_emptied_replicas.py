"""Elections after the log directory of a replica was replaced by an empty one."""

import pytest

from kbroker.compat.kit import request_for
from kbroker.controller.features import ELIGIBLE_LEADER_REPLICAS
from kbroker.controller.image.parts import (
    DAMAGED_DIRECTORY,
    LOST_DIRECTORY,
    NO_LEADER,
    LeaderRecovery,
)
from kbroker.controller.state.brokers import decide_unregister_broker
from kbroker.controller.state.elect_leaders import elect
from kbroker.controller.state.elections import Election
from kbroker.controller.state.reassignments import decide_alter_partition_reassignments
from kbroker.turns.steps import at_once
from kbroker.wire.messages.unregister_broker import UnregisterBrokerRequest
from tests.controller.parts import LEVELS, SCHEMA, Cluster, change, topic

from .assigning import assign


def stopped(elr=1):
    """Return a cluster whose brokers left the ISR in the order 2, 3, 1, and its partition."""
    cluster = Cluster(brokers=3, levels={**LEVELS.fresh, ELIGIBLE_LEADER_REPLICAS: elr})
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2, 3])]))
    for broker_id in (2, 3, 1):
        cluster.heartbeat(broker_id, want_fence=True)
    return cluster, cluster.image.topics["t"].partitions[0]


def restart_empty(cluster, broker_id, previous_epoch=-1):
    directory = b"new directory %2d" % broker_id
    cluster.register(
        broker_id, incarnation=2, directories=[directory], previous_epoch=previous_epoch
    )
    cluster.heartbeat(broker_id)
    assign(cluster, directory, 0, broker=broker_id)


@pytest.mark.parametrize("elr", [0, 1])
@pytest.mark.parametrize(("emptied", "leader"), [([1], 3), ([1, 3], 2), ([3, 1], 2)])
def test_a_partition_stays_leaderless_until_the_best_replica_with_data_returns(
    elr, emptied, leader
):
    cluster, partition = stopped(elr)
    for broker_id in emptied:
        restart_empty(cluster, broker_id)
    assert partition.leader == NO_LEADER
    cluster.heartbeat(2)
    cluster.heartbeat(3)
    assert (partition.leader, partition.isr) == (leader, [leader])


@pytest.mark.parametrize("elr", [0, 1])
@pytest.mark.parametrize("lost", [LOST_DIRECTORY, DAMAGED_DIRECTORY], ids=["lost", "damaged"])
def test_a_last_leader_whose_replica_was_lost_does_not_lead_after_one_disk_is_replaced(elr, lost):
    cluster, partition = stopped(elr)
    kept, new = b"kept directory 1", b"new directory  1"
    cluster.register(1, incarnation=2, directories=[partition.directory_of(1), kept])
    cluster.heartbeat(1)
    assign(cluster, lost, 0)
    cluster.heartbeat(1, want_fence=True)
    cluster.register(1, incarnation=2, directories=[new, kept])
    cluster.heartbeat(1)
    assign(cluster, new, 0)
    assert partition.leader == NO_LEADER
    cluster.heartbeat(3)
    assert (partition.leader, partition.isr) == (3, [3])


@pytest.mark.parametrize("elr", [0, 1])
@pytest.mark.parametrize("lost", [LOST_DIRECTORY, DAMAGED_DIRECTORY], ids=["lost", "damaged"])
def test_a_last_leader_whose_replica_was_lost_leads_again_if_its_disk_returns(elr, lost):
    cluster, partition = stopped(elr)
    own, other = partition.directory_of(1), b"kept directory 1"
    cluster.register(1, incarnation=2, directories=[other])
    cluster.heartbeat(1)
    assign(cluster, lost, 0)
    cluster.heartbeat(1, want_fence=True)
    cluster.register(1, incarnation=2, directories=[own, other])
    cluster.heartbeat(1)
    assign(cluster, own, 0)
    assert (partition.leader, partition.emptied, partition.lost_from) == (1, (), ())


@pytest.mark.parametrize("is_clean", [False, True])
@pytest.mark.parametrize("was_lost", [False, True])
def test_the_successor_of_a_leader_that_lost_its_data_is_elected_uncleanly(is_clean, was_lost):
    cluster, partition = stopped()
    if was_lost:
        assign(cluster, LOST_DIRECTORY, 0)
    cluster.heartbeat(3)
    restart_empty(cluster, 1, cluster.image.brokers[1].epoch if is_clean else -1)
    assert (partition.leader, partition.leader_recovery_state) == (3, LeaderRecovery.RECOVERING)


@pytest.mark.parametrize("elr", [0, 1])
def test_a_replica_with_an_empty_disk_is_elected_once_all_replicas_are_empty(elr):
    cluster, partition = stopped(elr)
    for broker_id in (1, 2, 3):
        restart_empty(cluster, broker_id)
    assert partition.leader == 3


def unregister(cluster, broker_id):
    request = UnregisterBrokerRequest(broker_id=broker_id)
    cluster.commit(decide_unregister_broker(cluster.context(), request).records)


def reassign(cluster, replicas):
    request = request_for.reassign("t", {0: replicas})
    decided = at_once(decide_alter_partition_reassignments(cluster.context(), request))
    assert not decided.response.responses[0].partitions[0].error_code
    cluster.commit(decided.records)


def come_back(cluster, broker_id):
    cluster.register(broker_id, incarnation=2)
    cluster.heartbeat(broker_id)


@pytest.mark.parametrize("elr", [0, 1])
@pytest.mark.parametrize("min_isr", ["1", "2"])
@pytest.mark.parametrize("was_in_sync", [False, True])
def test_a_partition_waits_for_the_best_replica_even_if_it_is_unregistered(
    elr, min_isr, was_in_sync
):
    cluster = Cluster(brokers=3, levels={**LEVELS.fresh, ELIGIBLE_LEADER_REPLICAS: elr})
    cluster.heartbeat(2, want_fence=not was_in_sync)
    configs = {"min.insync.replicas": min_isr}
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2, 3])], configs=configs))
    for broker_id in (2, 3, 1):
        cluster.heartbeat(broker_id, want_fence=True)
    unregister(cluster, 3)
    restart_empty(cluster, 1)
    cluster.heartbeat(2)
    partition = cluster.image.topics["t"].partitions[0]
    assert partition.leader == NO_LEADER
    come_back(cluster, 3)
    assert partition.leader == 3


@pytest.mark.parametrize("elr", [0, 1])
def test_of_two_replicas_that_left_the_isr_together_the_registered_one_is_awaited(elr):
    cluster = Cluster(brokers=3, levels={**LEVELS.fresh, ELIGIBLE_LEADER_REPLICAS: elr})
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2, 3])]))
    change(cluster, 0, 1, [1])
    for broker_id in (2, 3, 1):
        cluster.heartbeat(broker_id, want_fence=True)
    unregister(cluster, 2)
    restart_empty(cluster, 1)
    cluster.heartbeat(3)
    assert cluster.image.topics["t"].partitions[0].leader == 3


@pytest.mark.parametrize("elr", [0, 1])
def test_the_manuals_steps_elect_the_second_best_replica_if_the_best_is_gone_for_good(elr):
    cluster, partition = stopped(elr)
    unregister(cluster, 3)
    restart_empty(cluster, 1)
    reassign(cluster, [2, 1])
    cluster.heartbeat(2)
    assert partition.leader == NO_LEADER
    image = cluster.image
    cluster.commit([elect(image, SCHEMA, image.topics["t"], 0, Election.UNCLEAN)])
    assert partition.leader == 2


@pytest.mark.parametrize("elr", [0, 1])
def test_after_a_snapshot_a_registered_replica_is_not_guessed_to_have_records(elr):
    cluster, partition = stopped(elr)
    unregister(cluster, 3)
    restart_empty(cluster, 2)
    forget_history(partition)
    restart_empty(cluster, 1)
    assert partition.leader == NO_LEADER


def test_after_a_snapshot_a_member_of_the_elr_is_the_successor():
    cluster = Cluster(brokers=3)
    configs = {"min.insync.replicas": "2"}
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2, 3])], configs=configs))
    for broker_id in (2, 3, 1):
        cluster.heartbeat(broker_id, want_fence=True)
    partition = cluster.image.topics["t"].partitions[0]
    forget_history(partition)
    restart_empty(cluster, 1)
    assert partition.last_known_elr == [3]


@pytest.mark.parametrize("elr", [0, 1])
@pytest.mark.parametrize("returns", [False, True])
def test_an_empty_replica_waits_for_an_unregistered_one_until_an_unclean_election(elr, returns):
    cluster, partition = stopped(elr)
    for broker_id in (2, 3):
        unregister(cluster, broker_id)
    restart_empty(cluster, 1)
    assert partition.leader == NO_LEADER
    if returns:
        come_back(cluster, 3)
    else:
        image = cluster.image
        cluster.commit([elect(image, SCHEMA, image.topics["t"], 0, Election.UNCLEAN)])
    assert partition.leader == (3 if returns else 1)


@pytest.mark.parametrize("elr", [0, 1])
def test_after_a_snapshot_none_of_several_unregistered_replicas_is_guessed(elr):
    cluster, partition = stopped(elr)
    for broker_id in (2, 3):
        unregister(cluster, broker_id)
    forget_history(partition)
    restart_empty(cluster, 1)
    for broker_id in (2, 3):
        come_back(cluster, broker_id)
    assert partition.leader == NO_LEADER


@pytest.mark.parametrize("elr", [0, 1])
def test_a_registered_empty_replica_is_not_preferred_to_an_unregistered_one(elr):
    cluster, partition = stopped(elr)
    unregister(cluster, 3)
    for broker_id in (2, 1):
        restart_empty(cluster, broker_id)
    assert partition.leader == NO_LEADER
    come_back(cluster, 3)
    assert partition.leader == 3


@pytest.mark.parametrize("elr", [0, 1])
@pytest.mark.parametrize("targets", [[[1, 3]], [[1, 3], [1, 3, 4]]])
def test_a_replica_that_is_being_added_is_not_preferred_to_an_unregistered_one(elr, targets):
    cluster = Cluster(brokers=4, levels={**LEVELS.fresh, ELIGIBLE_LEADER_REPLICAS: elr})
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2])]))
    for broker_id in (2, 1):
        cluster.heartbeat(broker_id, want_fence=True)
    unregister(cluster, 2)
    for replicas in targets:
        reassign(cluster, replicas)
    restart_empty(cluster, 1)
    partition = cluster.image.topics["t"].partitions[0]
    assert (partition.leader, partition.adding_replicas) == (NO_LEADER, targets[-1][-1:])
    come_back(cluster, 2)
    assert partition.leader == 2


@pytest.mark.parametrize("leader", [1, 2])
def test_an_unclean_election_takes_an_empty_replica_last(leader):
    cluster, partition = stopped()
    restart_empty(cluster, 1)
    cluster.heartbeat(leader)
    cluster.commit([elect(cluster.image, SCHEMA, cluster.image.topics["t"], 0, Election.UNCLEAN)])
    assert partition.leader == leader


def forget_history(partition):
    """Drop what a snapshot does not store."""
    partition.left_isr = partition.emptied = ()


@pytest.mark.parametrize("elr", [0, 1])
def test_after_a_snapshot_no_replica_is_elected_while_the_best_is_unknown(elr, caplog):
    cluster, partition = stopped(elr)
    forget_history(partition)
    restart_empty(cluster, 1)
    cluster.heartbeat(2)
    cluster.heartbeat(3)
    assert (partition.leader, partition.isr) == (NO_LEADER, [])
    assert "which of the brokers 2, 3 has the most records" in caplog.text


@pytest.mark.parametrize(("elr", "snapshots"), [(0, 1), (1, 1), (1, 2)])
def test_after_a_snapshot_the_only_replica_that_can_have_records_is_elected(elr, snapshots):
    cluster, partition = stopped(elr)
    forget_history(partition)
    restart_empty(cluster, 1)
    if snapshots == 2:
        forget_history(partition)
    restart_empty(cluster, 2)
    cluster.heartbeat(3)
    assert partition.leader == 3


def test_a_replica_that_left_the_isr_after_the_snapshot_is_elected_before_an_earlier_one():
    cluster = Cluster(brokers=3)
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2, 3])]))
    partition = cluster.image.topics["t"].partitions[0]
    cluster.heartbeat(2, want_fence=True)
    forget_history(partition)
    for broker_id in (3, 1):
        cluster.heartbeat(broker_id, want_fence=True)
    cluster.heartbeat(2)
    restart_empty(cluster, 1)
    assert partition.leader == NO_LEADER
    cluster.heartbeat(3)
    assert partition.leader == 3
