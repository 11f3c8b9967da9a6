"""Broker registration, heartbeats, fencing and shutdown, and their effect on partitions."""

from typing import TYPE_CHECKING

import pytest

from kbroker.controller.features import ELIGIBLE_LEADER_REPLICAS, KRAFT_VERSION
from kbroker.controller.image.metadata_image import MetadataImage
from kbroker.controller.snapshot import snapshot_records
from kbroker.controller.state.brokers import (
    broker_with_epoch,
    decide_broker_heartbeat,
    decide_fence_silent_brokers,
    decide_unregister_broker,
    note_heartbeat,
)
from kbroker.controller.state.producer_ids import decide_allocate_producer_ids
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.allocate_producer_ids import AllocateProducerIdsRequest
from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatRequest
from kbroker.wire.messages.unregister_broker import UnregisterBrokerRequest
from kbroker.wire.messages.update_features import FeatureUpdateKey
from kbroker.wire.records.config_record import ConfigRecord
from tests.controller.parts import LEVELS, Cluster, directory_of, registration, topic

if TYPE_CHECKING:
    from kbroker.wire.messages.broker_registration import BrokerRegistrationRequest


def test_a_registered_broker_is_fenced_until_it_has_caught_up() -> None:
    cluster = Cluster(brokers=0)
    epoch = cluster.register(1).broker_epoch
    assert cluster.image.brokers[1].fenced
    assert epoch == cluster.image.offset, "the epoch is the offset of the registration"
    behind = cluster.heartbeat(1, offset=epoch - 1)
    assert (behind.is_caught_up, behind.is_fenced) == (False, True)
    level = cluster.heartbeat(1, offset=epoch)
    assert (level.is_caught_up, level.is_fenced) == (True, False)
    assert cluster.image.is_active(1)


def test_a_heartbeat_that_changes_nothing_writes_no_record() -> None:
    cluster = Cluster()
    length = len(cluster.log)
    cluster.heartbeat(1)
    assert len(cluster.log) == length


REFUSED = [
    (
        registration(cluster_id="other"),
        ErrorCode.INCONSISTENT_CLUSTER_ID,
        "Expected cluster ID a cluster, but got cluster ID other",
    ),
    (
        registration(directories=[]),
        ErrorCode.INVALID_REGISTRATION,
        "No directories specified in request",
    ),
    (
        registration(directories=[bytes(16)]),
        ErrorCode.INVALID_REGISTRATION,
        "Reserved directory ID in request",
    ),
    (
        registration(directories=[b"d" * 16] * 2),
        ErrorCode.INVALID_REGISTRATION,
        "Duplicate directory ID in request",
    ),
    (
        registration(directories=[directory_of(2)]),
        ErrorCode.INVALID_REGISTRATION,
        "Broker 2 is already registered with directory ZGlyZWN0b3J5IG5vICAgMg",
    ),
    (
        registration(features={}),
        ErrorCode.INVALID_REGISTRATION,
        "Request features do not contain 'metadata.version'",
    ),
    (
        registration(features={**LEVELS.supported, "metadata.version": (7, 29)}),
        ErrorCode.UNSUPPORTED_VERSION,
        "Unable to register because the broker does not support finalized version 33 of "
        "metadata.version. The broker wants a version between 7 and 29, inclusive.",
    ),
    (
        registration(features={"metadata.version": (7, 33)}),
        ErrorCode.UNSUPPORTED_VERSION,
        "Unable to register because the broker does not support finalized version 1 of "
        "eligible.leader.replicas.version. The broker wants a version between 0 and 0, inclusive.",
    ),
]


@pytest.mark.parametrize(("request_", "code", "message"), REFUSED, ids=lambda v: str(v)[:40])
def test_an_invalid_registration_is_refused_with_kafkas_error_and_message(
    request_: BrokerRegistrationRequest, code: ErrorCode, message: str
) -> None:
    cluster = Cluster(brokers=2)
    with pytest.raises(RequestError) as refusal:
        cluster.send(request_)
    assert (refusal.value.code, refusal.value.message) == (code, message)


def test_a_broker_that_does_not_support_kraft_version_1_cannot_register_at_that_level() -> None:
    cluster = Cluster(brokers=2)
    features = {name: levels for name, levels in LEVELS.supported.items() if name != KRAFT_VERSION}
    cluster.register(1, features=features)
    cluster.kraft_version = 1
    with pytest.raises(RequestError) as refusal:
        cluster.register(1, features=features)
    assert refusal.value.code == ErrorCode.UNSUPPORTED_VERSION
    assert refusal.value.message == (
        "Unable to register because the broker does not support finalized version 1 of "
        "kraft.version. The broker wants a version between 0 and 0, inclusive."
    )
    cluster.register(1)


def test_a_second_process_cannot_register_the_id_of_a_live_broker() -> None:
    cluster = Cluster()
    intruder = registration(1, incarnation=2, directories=[b"another disk id."])
    with pytest.raises(RequestError) as refusal:
        cluster.send(intruder)
    assert refusal.value.code == ErrorCode.DUPLICATE_BROKER_REGISTRATION
    cluster.now_ms += 9_000
    assert cluster.send(intruder).error_code == ErrorCode.NONE


def test_a_duplicate_registration_is_refused_even_with_the_same_directory_id() -> None:
    cluster = Cluster()
    with pytest.raises(RequestError) as refusal:
        cluster.send(registration(1, incarnation=2))
    assert refusal.value.code == ErrorCode.DUPLICATE_BROKER_REGISTRATION


def test_a_broker_in_controlled_shutdown_can_register_again_immediately() -> None:
    cluster = Cluster(brokers=2)
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2])]))
    cluster.heartbeat(1, want_shut_down=True)
    old = cluster.image.brokers[1].epoch
    assert cluster.send(registration(1, incarnation=2)).broker_epoch > old
    assert cluster.image.brokers[1].fenced


def test_the_same_incarnation_can_register_again_and_keeps_its_broker_epoch() -> None:
    cluster = Cluster()
    old = cluster.image.brokers[1].epoch
    assert cluster.register(1, rack="r").broker_epoch == old
    assert not cluster.image.brokers[1].fenced
    assert cluster.image.brokers[1].rack == "r"


def test_a_killed_broker_regains_its_unreplicated_partitions_by_unclean_election() -> None:
    cluster = Cluster()
    cluster.create(topic("t"))
    cluster.register(1, incarnation=2)
    partition = cluster.image.topics["t"].partitions[0]
    assert (partition.leader, partition.isr, partition.elr) == (-1, [], [])
    assert partition.last_known_elr == [1]
    cluster.heartbeat(1)
    assert (partition.leader, partition.isr, partition.leader_epoch) == (1, [1], 2)
    assert partition.leader_recovery_state == 1
    assert partition.last_known_elr == []


@pytest.mark.parametrize("log_dirs", [[directory_of(1)], []], ids=["told", "not told yet"])
def test_a_broker_that_stopped_cleanly_comes_back_without_an_unclean_election(
    log_dirs: list[bytes],
) -> None:
    cluster = Cluster()
    cluster.create(topic("t"))
    cluster.image.brokers[1].log_dirs = log_dirs
    epoch = cluster.image.brokers[1].epoch
    cluster.heartbeat(1, want_shut_down=True)
    assert cluster.heartbeat(1, want_shut_down=True).should_shut_down
    partition = cluster.image.topics["t"].partitions[0]
    assert (partition.leader, partition.isr, partition.elr) == (-1, [], [1])
    cluster.register(1, incarnation=2, previous_epoch=epoch)
    cluster.heartbeat(1)
    assert (partition.leader, partition.isr, partition.elr) == (1, [1], [])
    assert partition.leader_recovery_state == 0


def test_a_broker_without_heartbeats_is_fenced_and_its_partitions_get_new_leaders() -> None:
    cluster = Cluster(brokers=3)
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2, 3]), (1, [2, 3, 1])]))
    cluster.now_ms = 8_999
    for broker_id in (2, 3):
        cluster.heartbeat(broker_id)
    cluster.now_ms = 9_000
    result = decide_fence_silent_brokers(cluster.context())
    assert result.response == 1
    cluster.commit(result.records)
    assert cluster.image.brokers[1].fenced
    first, second = cluster.image.topics["t"].partitions.values()
    assert (first.leader, first.isr, first.leader_epoch) == (2, [2, 3], 1)
    assert (second.leader, second.isr, second.leader_epoch) == (2, [2, 3], 0)
    again = decide_fence_silent_brokers(cluster.context())
    assert again.response is None
    assert cluster.sessions.next_expiry_ms(cluster.image) == 8_999 + 9_000


def test_controlled_shutdown_ends_only_after_all_brokers_have_seen_the_new_leaders() -> None:
    cluster = Cluster(brokers=2)
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2])]))
    going = cluster.heartbeat(1, want_shut_down=True)
    assert (going.should_shut_down, going.is_fenced) == (False, False)
    assert cluster.image.brokers[1].in_controlled_shutdown
    assert cluster.image.topics["t"].partitions[0].leader == 2
    cluster.sessions.note_shutdown(1, cluster.image.offset)
    assert not cluster.heartbeat(1, want_shut_down=True).should_shut_down
    cluster.heartbeat(2)
    gone = cluster.heartbeat(1, want_shut_down=True)
    assert (gone.should_shut_down, gone.is_fenced) == (True, True)


def test_controlled_shutdown_waits_for_a_broker_that_lacks_only_its_last_record() -> None:
    cluster = Cluster(brokers=2)
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2])]))
    request = BrokerHeartbeatRequest(
        broker_id=1,
        broker_epoch=cluster.image.brokers[1].epoch,
        current_metadata_offset=cluster.image.offset,
        want_shut_down=True,
    )
    result = decide_broker_heartbeat(cluster.context(), request)
    note_heartbeat(cluster.context(), request, result)
    cluster.commit(result.records)
    cluster.heartbeat(2, offset=cluster.image.offset - 1)
    assert not cluster.heartbeat(1, want_shut_down=True).should_shut_down
    cluster.heartbeat(2)
    assert cluster.heartbeat(1, want_shut_down=True).should_shut_down


def test_a_broker_that_shuts_down_gets_no_new_replicas() -> None:
    cluster = Cluster(brokers=2)
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2])]))
    cluster.heartbeat(1, want_shut_down=True)
    (result,) = cluster.create(topic("u", 1, 2)).topics
    assert result.error_code == ErrorCode.INVALID_REPLICATION_FACTOR


def test_a_broker_that_has_finished_shutting_down_is_assigned_replicas_outside_the_isr() -> None:
    cluster = Cluster(brokers=2)
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2])]))
    cluster.heartbeat(1, want_shut_down=True)
    cluster.heartbeat(2)
    assert cluster.heartbeat(1, want_shut_down=True).should_shut_down
    (result,) = cluster.create(topic("u", 1, 2)).topics
    assert result.error_code == ErrorCode.NONE
    partition = cluster.image.topics["u"].partitions[0]
    assert (partition.replicas, partition.isr) == ([2, 1], [2])


def test_a_fenced_broker_may_shut_down_immediately() -> None:
    cluster = Cluster()
    cluster.heartbeat(1, want_fence=True)
    assert cluster.heartbeat(1, want_shut_down=True).should_shut_down


def test_a_heartbeat_with_an_old_broker_epoch_is_refused_as_stale() -> None:
    cluster = Cluster()
    cluster.register(1, incarnation=2)
    epoch = cluster.image.brokers[1].epoch
    with pytest.raises(RequestError) as refusal:
        broker_with_epoch(cluster.image, 1, epoch - 1)
    assert refusal.value.code == ErrorCode.STALE_BROKER_EPOCH


def test_replicas_in_a_failed_log_directory_leave_the_isr() -> None:
    cluster = Cluster(brokers=0)
    both = [b"directory one...", b"directory two..."]
    cluster.register(1, directories=both)
    cluster.heartbeat(1)
    cluster.register(2)
    cluster.heartbeat(2)
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2]), (1, [1, 2])]))
    partitions = cluster.image.topics["t"].partitions
    partitions[0].directories = [both[0], directory_of(2)]
    partitions[1].directories = [both[1], directory_of(2)]
    cluster.heartbeat(1, offline_log_dirs=[both[0]])
    assert (partitions[0].leader, partitions[0].isr) == (2, [2])
    assert (partitions[1].leader, partitions[1].isr) == (1, [1, 2])
    assert cluster.image.brokers[1].log_dirs == [both[1]]


def test_an_unfenced_broker_does_not_lead_partitions_in_its_offline_directory() -> None:
    cluster = Cluster(brokers=0)
    both = [b"directory one...", b"directory two..."]
    cluster.register(1, directories=both)
    cluster.heartbeat(1)
    cluster.create(topic("t", 2))
    partitions = cluster.image.topics["t"].partitions
    partitions[0].directories, partitions[1].directories = [both[0]], [both[1]]
    cluster.heartbeat(1, want_fence=True)
    for _ in range(2):
        cluster.heartbeat(1, offline_log_dirs=[both[0]])
    assert not cluster.image.brokers[1].fenced
    assert [each.leader for each in partitions.values()] == [-1, 1]


def test_a_replica_whose_directory_was_removed_is_not_elected_with_an_empty_log() -> None:
    """One disk has failed, and the broker restarts cleanly with only the other."""
    cluster = Cluster(brokers=0)
    failed, left = b"directory one...", b"directory two..."
    cluster.register(1, directories=[failed, left])
    cluster.heartbeat(1)
    cluster.register(2)
    cluster.heartbeat(2)
    cluster.create(
        topic("t", -1, -1, assignments=[(0, [1, 2])], configs={"min.insync.replicas": "2"})
    )
    partition = cluster.image.topics["t"].partitions[0]
    partition.directories = [failed, directory_of(2)]
    cluster.heartbeat(1, offline_log_dirs=[failed])
    epoch = cluster.image.brokers[1].epoch
    assert cluster.heartbeat(1, want_shut_down=True).should_shut_down
    cluster.register(1, incarnation=2, previous_epoch=epoch, directories=[left])
    cluster.heartbeat(1)
    partition.directories = [left, directory_of(2)]
    cluster.heartbeat(2, want_fence=True)
    assert (partition.leader, partition.elr) == (-1, [2])
    cluster.heartbeat(2)
    assert (partition.leader, partition.leader_recovery_state) == (2, 0)


def test_a_cordoned_broker_gets_no_new_replicas_but_keeps_its_own() -> None:
    cluster = Cluster(brokers=2)
    cluster.create(topic("t", 1, 2))
    cluster.heartbeat(1, cordoned_log_dirs=[directory_of(1)])
    assert cluster.image.brokers[1].cordoned_log_dirs == [directory_of(1)]
    cluster.create(topic("u", 4, 1))
    assert all(each.replicas == [2] for each in cluster.image.topics["u"].partitions.values())
    assert len(cluster.image.topics["t"].partitions[0].isr) == 2


def test_an_out_of_sync_replica_is_elected_only_if_the_topic_allows_unclean_elections() -> None:
    cluster = Cluster(brokers=2)
    cluster.commit(
        [ConfigRecord(resource_type=4, resource_name="", name="min.insync.replicas", value="1")]
    )
    for name, value in (("safe", "false"), ("loose", "true")):
        cluster.create(
            topic(
                name,
                -1,
                -1,
                assignments=[(0, [1, 2])],
                configs={"unclean.leader.election.enable": value},
            )
        )
    cluster.heartbeat(2, want_fence=True)
    cluster.heartbeat(2)
    cluster.heartbeat(1, want_fence=True)
    assert cluster.image.topics["safe"].partitions[0].leader == -1
    loose = cluster.image.topics["loose"].partitions[0]
    assert (loose.leader, loose.isr, loose.leader_recovery_state) == (2, [2], 1)


def test_producer_id_blocks_go_only_to_registered_brokers_with_a_current_epoch() -> None:
    cluster = Cluster()
    epoch = cluster.image.brokers[1].epoch
    starts = []
    for _ in range(3):
        result = decide_allocate_producer_ids(
            cluster.context(), AllocateProducerIdsRequest(broker_id=1, broker_epoch=epoch)
        )
        cluster.commit(result.records)
        starts.append((result.response.producer_id_start, result.response.producer_id_len))
    assert starts == [(0, 1000), (1000, 1000), (2000, 1000)]
    for broker_id, broker_epoch in ((1, epoch - 1), (2, epoch)):
        request = AllocateProducerIdsRequest(broker_id=broker_id, broker_epoch=broker_epoch)
        result = decide_allocate_producer_ids(cluster.context(), request)
        assert result.response.error_code == ErrorCode.STALE_BROKER_EPOCH
        assert result.records == ()


def test_an_unregistered_broker_that_registers_again_is_no_longer_an_eligible_leader() -> None:
    cluster = Cluster(brokers=2)
    cluster.create(
        topic("t", -1, -1, assignments=[(0, [1, 2])], configs={"min.insync.replicas": "2"})
    )
    cluster.heartbeat(1, want_fence=True)
    cluster.heartbeat(2, want_fence=True)
    partition = cluster.image.topics["t"].partitions[0]
    assert (partition.leader, partition.isr, partition.elr) == (-1, [], [1, 2])
    cluster.commit(
        decide_unregister_broker(cluster.context(), UnregisterBrokerRequest(broker_id=1)).records
    )
    cluster.register(1, incarnation=2)
    cluster.heartbeat(1)
    assert (partition.leader, partition.isr, partition.elr) == (-1, [], [2])
    cluster.heartbeat(2)
    assert (partition.leader, partition.isr, partition.leader_recovery_state) == (2, [2], 0)


def test_a_leaderless_partition_records_no_last_known_leader_after_an_unclean_restart() -> None:
    cluster = Cluster(levels={**LEVELS.fresh, ELIGIBLE_LEADER_REPLICAS: 0})
    cluster.create(topic("t"))
    cluster.heartbeat(1, want_fence=True)
    partition = cluster.image.topics["t"].partitions[0]
    assert (partition.leader, partition.isr) == (-1, [1])
    cluster.update_features(FeatureUpdateKey(feature=ELIGIBLE_LEADER_REPLICAS, max_version_level=1))
    assert cluster.image.elr_enabled
    cluster.register(1, incarnation=2)
    assert (partition.leader, partition.isr, partition.last_known_elr) == (-1, [], [])


def test_an_elr_member_that_restarted_uncleanly_after_elr_was_disabled_is_not_elected() -> None:
    cluster = Cluster(brokers=2)
    cluster.create(
        topic("t", -1, -1, assignments=[(0, [1, 2])], configs={"min.insync.replicas": "2"})
    )
    cluster.heartbeat(2, want_fence=True)
    partition = cluster.image.topics["t"].partitions[0]
    assert (partition.isr, partition.elr) == ([1], [2])
    off = FeatureUpdateKey(feature=ELIGIBLE_LEADER_REPLICAS, max_version_level=0, upgrade_type=2)
    cluster.update_features(off)
    assert not cluster.image.elr_enabled
    cluster.commit(
        [ConfigRecord(resource_type=2, resource_name="t", name="min.insync.replicas", value="1")]
    )
    cluster.register(2, incarnation=2)
    cluster.heartbeat(2)
    cluster.heartbeat(1, want_fence=True)
    assert (partition.leader, partition.isr) == (-1, [1])


def test_an_elr_member_is_still_elected_after_elr_is_disabled() -> None:
    cluster = Cluster(brokers=2)
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2])]))
    cluster.heartbeat(1, want_fence=True)
    cluster.heartbeat(2, want_fence=True)
    partition = cluster.image.topics["t"].partitions[0]
    assert (partition.leader, partition.isr, partition.elr) == (-1, [], [2])
    off = FeatureUpdateKey(feature=ELIGIBLE_LEADER_REPLICAS, max_version_level=0, upgrade_type=2)
    cluster.update_features(off)
    cluster.heartbeat(1)
    assert partition.leader == -1
    cluster.heartbeat(2)
    assert (partition.leader, partition.isr, partition.elr) == (2, [2], [])
    assert partition.leader_recovery_state == 0


def test_the_elr_stays_in_snapshots_after_the_feature_is_disabled() -> None:
    cluster = Cluster(brokers=2)
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2])]))
    cluster.heartbeat(1, want_fence=True)
    cluster.heartbeat(2, want_fence=True)
    off = FeatureUpdateKey(feature=ELIGIBLE_LEADER_REPLICAS, max_version_level=0, upgrade_type=2)
    cluster.update_features(off)
    loaded = MetadataImage()
    loaded.apply(snapshot_records(cluster.image), 0, cluster.image.epoch)
    loaded.offset = cluster.image.offset
    assert loaded.topics["t"].partitions[0].elr == [2]
    assert loaded == cluster.image


def test_enabling_elr_again_clears_the_stale_elr() -> None:
    """The leader may have committed records alone while ELR was disabled."""
    cluster = Cluster(brokers=2)
    cluster.create(
        topic("t", -1, -1, assignments=[(0, [1, 2])], configs={"min.insync.replicas": "2"})
    )
    cluster.heartbeat(2, want_fence=True)
    off = FeatureUpdateKey(feature=ELIGIBLE_LEADER_REPLICAS, max_version_level=0, upgrade_type=2)
    cluster.update_features(off)
    cluster.commit(
        [ConfigRecord(resource_type=2, resource_name="t", name="min.insync.replicas", value="1")]
    )
    cluster.update_features(FeatureUpdateKey(feature=ELIGIBLE_LEADER_REPLICAS, max_version_level=1))
    cluster.heartbeat(1, want_fence=True)
    cluster.heartbeat(2)
    partition = cluster.image.topics["t"].partitions[0]
    assert (partition.leader, partition.isr, partition.elr) == (-1, [], [1])
