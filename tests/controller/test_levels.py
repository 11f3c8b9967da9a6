"""The records that a controller writes at each metadata.version, and across an upgrade."""

from typing import TYPE_CHECKING

import pytest

from kbroker.common.releases.release import RELEASES
from kbroker.controller.features import UnsupportedLevel, levels_of
from kbroker.controller.image.metadata_image import MetadataImage
from kbroker.controller.image.parts import MIGRATING_DIRECTORY
from kbroker.controller.loader import load
from kbroker.controller.raft.voters import ReplicaKey, VoterSet
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from kbroker.wire.messages.update_features import (
    FeatureUpdateKey,
    UpdateFeaturesRequest,
    UpdateFeaturesResponse,
)
from kbroker.wire.records.begin_transaction_record import BeginTransactionRecord
from kbroker.wire.records.feature_level_record import FeatureLevelRecord
from kbroker.wire.records.topic_record import TopicRecord

from .parts import DATA, LEVELS, Cluster, Machine, registration, topic

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.controller.controller import Controller
    from kbroker.controller.raft.log import LogBatch

MV, ELR = "metadata.version", "eligible.leader.replicas.version"
METADATA_LEVELS = range(7, 34)

REGISTER_BROKER, PARTITION, PARTITION_CHANGE, REGISTRATION_CHANGE = 0, 3, 5, 17
BEGIN_TRANSACTION, REGISTER_CONTROLLER = 23, 27


def written(machine: Machine) -> list[tuple[int, int]]:
    """Return the type and version of each record in a stopped node's log."""
    log = machine.reopened_log()
    found = record_versions(log.read(0, log.end_offset))
    machine.directory.close()
    return found


def record_versions(batches: Iterable[LogBatch]) -> list[tuple[int, int]]:
    return [
        (value[1], value[2]) for batch in batches if not batch.is_control for value in batch.values
    ]


async def update(controller: Controller, **levels: int) -> UpdateFeaturesResponse:
    """Send UpdateFeatures. Keyword names stand for feature names, with _ for dots."""
    response = await controller.channel.send(
        UpdateFeaturesRequest(
            feature_updates=[
                FeatureUpdateKey(feature=name.replace("_", "."), max_version_level=level)
                for name, level in levels.items()
            ]
        )
    )
    assert isinstance(response, UpdateFeaturesResponse)
    return response


async def create(controller: Controller, name: str) -> None:
    response = await controller.channel.send(CreateTopicsRequest(topics=[topic(name)]))
    assert isinstance(response, CreateTopicsResponse)
    assert response.topics[0].error_code == ErrorCode.NONE


@pytest.mark.parametrize("level", METADATA_LEVELS)
async def test_a_node_writes_only_record_versions_that_its_metadata_version_supports(
    level: int,
) -> None:
    machine = Machine(levels={MV: level})
    for name in ("a", "b"):  # the second start finds a live registration, and partitions to fence
        async with machine.running() as controller:
            await create(controller, name)
            before = controller.image.topics[name].partitions[0]
            at_home = [machine.directory_id] if level >= 17 else [MIGRATING_DIRECTORY]
            assert before.directories == at_home
            assert controller.image.brokers[1].log_dirs == (at_home if level >= 17 else [])
            assert list(controller.image.controllers) == ([1] if level >= 15 else [])
    log = written(machine)
    async with machine.running() as controller:
        await controller.write_snapshot()
    reopened = machine.reopened_log()
    snapshot = reopened.latest_snapshot()
    assert snapshot is not None
    versions: dict[int, set[int]] = {}
    for record_type, version in [*log, *record_versions(reopened.read_snapshot(snapshot))]:
        versions.setdefault(record_type, set()).add(version)
    machine.directory.close()
    registered = 4 if level >= 30 else 3 if level >= 17 else 2 if level >= 8 else 1
    partition = 2 if level >= 23 else 1 if level >= 17 else 0
    assert versions[REGISTER_BROKER] == {registered}
    assert versions[PARTITION] == {partition}
    assert versions[PARTITION_CHANGE] == {partition}
    assert versions[REGISTRATION_CHANGE] == {0}
    assert (REGISTER_CONTROLLER in versions) == (level >= 15)
    assert (BEGIN_TRANSACTION in versions) == (level >= 13)
    loaded = load(machine.reopened_log(), VoterSet.of(ReplicaKey(1)), LEVELS)
    assert loaded.image.features == {MV: level}
    assert list(loaded.image.topics) == ["a", "b"]
    machine.directory.close()


@pytest.mark.parametrize("level", METADATA_LEVELS)
async def test_metadata_version_can_be_upgraded_on_a_running_node(level: int) -> None:
    machine = Machine(levels={MV: 7})
    async with machine.running() as controller:
        await create(controller, "old")
        assert (await update(controller, metadata_version=level)).error_code == 0
        assert controller.image.features == {MV: level}
        # The response comes after the controller's registration, if the level supports it.
        assert list(controller.image.controllers) == ([1] if level >= 15 else [])
        again = registration(incarnation=1, directories=[machine.directory_id])
        again.incarnation_id = controller.image.brokers[1].incarnation_id
        epoch = controller.image.brokers[1].epoch
        await controller.channel.send(again)
        broker = controller.image.brokers[1]
        assert (broker.epoch, broker.fenced) == (epoch, False)
        assert broker.log_dirs == ([machine.directory_id] if level >= 17 else [])
        await create(controller, "new")
        image = controller.image.copy()
    assert image.topics["old"].partitions[0].directories == [MIGRATING_DIRECTORY]
    assert image.topics["new"].partitions[0].directories == (
        [machine.directory_id] if level >= 17 else [MIGRATING_DIRECTORY]
    )
    partitions = [version for kind, version in written(machine) if kind == PARTITION]
    assert partitions == [0, 2 if level >= 23 else 1 if level >= 17 else 0]


async def test_enabling_elr_persists_the_feature_and_the_cluster_min_isr_across_a_restart() -> None:
    machine = Machine(levels={MV: 25})
    machine.settings["min_insync_replicas"] = 2
    async with machine.running() as controller:
        assert controller.image.configs == {}
        assert (await update(controller, eligible_leader_replicas_version=1)).error_code == 0
        assert controller.image.configs == {(4, ""): {"min.insync.replicas": "2"}}
    async with machine.running() as controller:
        assert controller.image.features == {MV: 25, ELR: 1}
        assert controller.image.configs == {(4, ""): {"min.insync.replicas": "2"}}


@pytest.mark.parametrize("enabled", [False, True])
def test_the_last_isr_member_moves_to_the_elr_only_if_elr_is_enabled(enabled: bool) -> None:
    cluster = Cluster(levels={MV: 25, ELR: int(enabled)})
    cluster.create(topic("t"))
    cluster.heartbeat(want_shut_down=True)
    cluster.heartbeat(want_shut_down=True)
    partition = cluster.image.topics["t"].partitions[0]
    assert partition.leader == -1
    assert (partition.isr, partition.elr) == (([], [1]) if enabled else ([1], []))


@pytest.mark.parametrize("level", [7, 11, 12, 30])
def test_an_isr_shrink_bumps_the_leader_epoch_only_below_metadata_version_3_6(level: int) -> None:
    cluster = Cluster(brokers=2, levels={MV: level})
    cluster.create(topic("t", -1, -1, assignments=[(0, [1, 2])]))
    cluster.heartbeat(2, want_fence=True)
    partition = cluster.image.topics["t"].partitions[0]
    assert (partition.leader, partition.isr) == (1, [1])
    assert partition.leader_epoch == (1 if level < 12 else 0)


@pytest.mark.parametrize(
    ("release", "levels", "problem"),
    [
        (
            "4.4",
            {MV: 34},
            "metadata.version is at level 34, from a later Kafka, but this broker, which answers "
            "as Apache Kafka 4.4, supports 7 to 33",
        ),
        (
            "4.3",
            {MV: 31},
            "metadata.version is at level 31, from a later Kafka, but this broker, which answers "
            "as Apache Kafka 4.3, supports 7 to 30",
        ),
        (
            "4.3",
            {MV: 30, "share.version": 2},
            "share.version is at level 2, from a later Kafka, but this broker, which answers as "
            "Apache Kafka 4.3, supports 0 to 1",
        ),
        (
            "4.4",
            {MV: 6},
            "metadata.version is at level 6, from an earlier Kafka, but this broker, which answers "
            "as Apache Kafka 4.4, supports 7 to",
        ),
        (
            "4.4",
            {MV: 30, "of.the.future": 1},
            "of.the.future is at level 1, but this broker does not know this feature",
        ),
    ],
)
def test_a_cluster_with_unsupported_feature_levels_is_refused_and_left_unchanged(
    release: str, levels: dict[str, int], problem: str
) -> None:
    machine = Machine(levels=levels, release=RELEASES[release])
    with pytest.raises(UnsupportedLevel, match=problem):
        machine.open()
    machine.directory.abandon()
    assert written_nothing(machine)
    # The same holds for a level in the log: no record after it can be trusted.
    name, level = list(levels.items())[-1]
    with pytest.raises(UnsupportedLevel, match=problem):
        MetadataImage(levels_of(RELEASES[release])).apply(
            [FeatureLevelRecord(name=name, feature_level=level)], 0, 1
        )


def written_nothing(machine: Machine) -> bool:
    names = machine.disk.list_dir(f"{DATA}/__cluster_metadata-0")
    return not any(
        machine.disk.read_file(f"{DATA}/__cluster_metadata-0/{name}")
        for name in names
        if name.endswith(".log")
    )


async def test_an_unfinished_metadata_transaction_is_aborted_on_restart() -> None:
    machine = Machine(levels={MV: 30})
    async with machine.running() as controller:
        active = controller._active
        assert active is not None
        active.write(
            [
                BeginTransactionRecord(name="of one who died"),
                TopicRecord(name="half-made", topic_id=b"t" * 16),
            ]
        )
        await controller._applier.wait_applied(controller._driver.end_offset - 1)
        assert controller.image.in_transaction
    async with machine.running() as controller:
        assert not controller.image.in_transaction
        assert not controller.image.topics
        await create(controller, "t")
