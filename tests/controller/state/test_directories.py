"""AssignReplicasToDirs: the log directory of each replica, and its effect on leaders and ISRs."""

from typing import TYPE_CHECKING, Any

import pytest

from kbroker.controller.features import DIRECTORY_ASSIGNMENT_SINCE, METADATA_VERSION
from kbroker.controller.image.parts import LOST_DIRECTORY, UNASSIGNED_DIRECTORY
from kbroker.controller.state import directories
from kbroker.controller.state.directories import decide_assign_replicas_to_dirs
from kbroker.controller.state.elections import change_partition
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsRequest,
)
from kbroker.wire.messages.update_features import FeatureUpdateKey
from tests.controller.parts import Cluster, directory_of, topic

from .assigning import assign

if TYPE_CHECKING:
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.wire.records.partition_change_record import PartitionChangeRecord

ONE, TWO = b"directory one...", b"directory two..."


def cluster_of_two() -> Cluster:
    """Create broker 1 with two directories and broker 2 with one. Both host t-0 and t-1."""
    cluster = Cluster(brokers=0)
    cluster.register(1, directories=[ONE, TWO])
    cluster.heartbeat(1)
    cluster.register(2)
    cluster.heartbeat(2)
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2]), (1, [1, 2])]))
    return cluster


def test_assigning_a_replica_to_a_directory_updates_the_partition_once() -> None:
    cluster = cluster_of_two()
    partitions = cluster.image.topics["t"].partitions
    assert partitions[0].directories == [UNASSIGNED_DIRECTORY, directory_of(2)]
    assert assign(cluster, TWO, 0) == [ErrorCode.NONE]
    assert partitions[0].directories == [TWO, directory_of(2)]
    assert partitions[1].directories == [UNASSIGNED_DIRECTORY, directory_of(2)]
    assert (partitions[0].leader, partitions[0].leader_epoch) == (1, 0)
    length = len(cluster.log)
    assert assign(cluster, TWO, 0) == [ErrorCode.NONE]
    assert len(cluster.log) == length, "no news, no record"


def test_unknown_topics_partitions_and_replicas_get_per_partition_errors() -> None:
    cluster = cluster_of_two()
    assert assign(cluster, ONE, 0, 7) == [ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]
    assert assign(cluster, ONE, 0, topic_id=b"i" * 16) == [ErrorCode.UNKNOWN_TOPIC_ID]
    cluster.register(3)
    assert assign(cluster, directory_of(3), 0, broker=3) == [ErrorCode.NOT_LEADER_OR_FOLLOWER]


def test_an_unexpected_exception_fails_only_its_own_partition(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    cluster = cluster_of_two()
    cluster.create(topic("u", -1, -1, assignments=[(i, [1, 2]) for i in range(3)]))
    topic_id = cluster.image.topics["u"].topic_id

    def fail_once(
        image: MetadataImage, topic_id: bytes, index: int, *rest: Any
    ) -> PartitionChangeRecord | None:
        if index == 1:
            raise KeyError("planted")
        return change_partition(image, topic_id, index, *rest)

    monkeypatch.setattr(directories, "change_partition", fail_once)
    assert assign(cluster, TWO, 0, 1, 2, topic_id=topic_id) == [
        ErrorCode.NONE,
        ErrorCode.UNKNOWN_SERVER_ERROR,
        ErrorCode.NONE,
    ]
    partitions = cluster.image.topics["u"].partitions
    assert [partitions[i].directory_of(1) for i in range(3)] == [TWO, UNASSIGNED_DIRECTORY, TWO]
    assert "planted" in caplog.text


@pytest.mark.parametrize("directory", [LOST_DIRECTORY, b"directory none.."])
def test_a_replica_assigned_to_an_offline_directory_leaves_the_isr(directory: bytes) -> None:
    cluster = cluster_of_two()
    assert assign(cluster, directory, 0) == [ErrorCode.NONE]
    partition = cluster.image.topics["t"].partitions[0]
    assert (partition.leader, partition.isr) == (2, [2])
    assert partition.directories == [directory, directory_of(2)]


def test_a_replica_stays_in_the_isr_if_its_broker_has_registered_no_directories_yet() -> None:
    """The cluster was just upgraded to the metadata.version that supports directories."""
    cluster = Cluster(levels={METADATA_VERSION: DIRECTORY_ASSIGNMENT_SINCE - 1})
    level = FeatureUpdateKey(
        feature=METADATA_VERSION, max_version_level=DIRECTORY_ASSIGNMENT_SINCE, upgrade_type=1
    )
    cluster.update_features(level)
    cluster.create(topic("t"))
    assert assign(cluster, ONE, 0) == [ErrorCode.NONE]
    partition = cluster.image.topics["t"].partitions[0]
    assert (partition.leader, partition.isr, partition.directories) == (1, [1], [ONE])


def test_the_last_in_sync_replica_leads_again_when_its_directory_is_back() -> None:
    cluster = cluster_of_two()
    partition = cluster.image.topics["t"].partitions[0]
    for broker in (2, 1):
        assert assign(cluster, LOST_DIRECTORY, 0, broker=broker) == [ErrorCode.NONE]
    assert partition.leader == -1
    assert assign(cluster, directory_of(2), 0, broker=2) == [ErrorCode.NONE]
    assert partition.leader == -1, "who has left first may lack records"
    assert assign(cluster, ONE, 0) == [ErrorCode.NONE]
    assert (partition.leader, partition.isr) == (1, [1])


def test_a_directory_assignment_with_a_wrong_broker_epoch_is_refused() -> None:
    cluster = cluster_of_two()
    request = AssignReplicasToDirsRequest(
        broker_id=1, broker_epoch=cluster.image.brokers[1].epoch + 1
    )
    with pytest.raises(RequestError) as refusal:
        decide_assign_replicas_to_dirs(cluster.context(), request)
    assert refusal.value.code == ErrorCode.STALE_BROKER_EPOCH


def test_directory_assignment_is_unsupported_at_older_metadata_versions() -> None:
    cluster = cluster_of_two()
    cluster.image.features["metadata.version"] = 16
    with pytest.raises(RequestError) as refusal:
        assign(cluster, ONE, 0)
    assert refusal.value.code == ErrorCode.UNSUPPORTED_VERSION
