"""UpdateFeatures on a running broker."""

import itertools

import pytest

from kbroker.broker.metadata_log.format import format_log_dir
from kbroker.broker.metadata_log.log import MetadataLogConfig, open_metadata_log
from kbroker.broker.node.errors import StartupError
from kbroker.common.releases.release import DEFAULT
from kbroker.compat.kit import request_for
from kbroker.controller.features import levels_of
from kbroker.controller.records import decode_record
from kbroker.storage.checkpoint.checkpoint_files import read_meta_properties
from kbroker.storage.log_dir.startup import open_log_dir
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.create_topics import (
    CreateTopicsResponse,
)
from kbroker.wire.messages.update_features import (
    FeatureUpdateKey,
    UpdateFeaturesRequest,
    UpdateFeaturesResponse,
)
from kbroker.wire.records.partition_record import PartitionRecord
from kbroker.wire.records.register_broker_record import RegisterBrokerRecord
from tests.sim.simulator.broker import DATA, Client, Machine

MV = "metadata.version"
LEVELS = levels_of(DEFAULT)
METADATA = f"{DATA}/__cluster_metadata-0/00000000000000000000.log"
BATCH = build_batch([NewRecord(0, b"key", b"value")])


def formatted(levels: dict[str, int]) -> Machine:
    machine = Machine()
    directory = open_log_dir(machine.disk, DATA, rng=machine.rng, now_ms=0)
    format_log_dir(
        machine.disk,
        directory,
        node_id=1,
        cluster_id=None,
        release=DEFAULT,
        rng=machine.rng,
        now_ms=0,
        features=levels,
    )
    directory.abandon()
    return machine


async def features(client: Client) -> dict[str, int]:
    """Return the finalized feature levels."""
    response = await client.call(
        ApiVersionsRequest(client_software_name="test", client_software_version="1"),
        ApiVersionsResponse,
    )
    return {each.name: each.max_version_level for each in response.finalized_features}


async def update(client: Client, name: str, level: int, version: int) -> UpdateFeaturesResponse:
    return await client.call(
        UpdateFeaturesRequest(
            feature_updates=[FeatureUpdateKey(feature=name, max_version_level=level)]
        ),
        UpdateFeaturesResponse,
        version,
    )


async def create(client: Client, name: str) -> None:
    response = await client.call(
        request_for.create_topic(name, timeout_ms=1_000),
        CreateTopicsResponse,
    )
    assert response.topics[0].error_code == ErrorCode.NONE


@pytest.mark.parametrize("version", [0, 1, 2])
async def test_per_feature_results_are_returned_only_on_success_and_before_v2(version: int) -> None:
    async with Machine().broker() as client:
        response = await update(client, "group.version", 1, version)
        assert (response.error_code, response.error_message) == (ErrorCode.NONE, None)
        assert [(e.feature, e.error_code, e.error_message) for e in response.results] == (
            [("group.version", 0, "NONE")] if version < 2 else []
        )
        response = await update(client, "group.version", 2, version)
        assert response.error_code == ErrorCode.INVALID_UPDATE_VERSION
        assert response.error_message is not None
        assert response.error_message.endswith("only supports versions 0-1")
        assert response.results == []


async def test_a_running_broker_upgrades_from_the_lowest_metadata_version_to_the_highest() -> None:
    machine = formatted({MV: 7})
    async with machine.broker() as client:
        assert await features(client) == {MV: 7}
        await create(client, "old")
        assert (await client.produce("old", BATCH))[0] == ErrorCode.NONE
        for name, level in LEVELS.fresh.items():
            assert (await update(client, name, level, 2)).error_code == ErrorCode.NONE
        assert await features(client) == LEVELS.fresh
        await create(client, "new")
        for topic in ("old", "new"):
            assert (await client.produce(topic, BATCH))[0] == ErrorCode.NONE
    async with machine.broker() as client:
        assert await features(client) == LEVELS.fresh
        for topic in ("old", "new"):
            assert (await client.produce(topic, BATCH))[0] == ErrorCode.NONE


async def test_a_broker_registers_its_log_directory_after_the_upgrade_that_supports_it() -> None:
    machine = formatted({MV: 16})
    meta = read_meta_properties(machine.disk, DATA)
    assert meta is not None
    directory_id = meta.directory_id
    assert directory_id is not None
    async with machine.broker() as client:
        assert (await update(client, MV, 17, 2)).error_code == ErrorCode.NONE
        for attempt in itertools.count():
            is_there = directory_id in machine.disk.read_file(METADATA)
            await create(client, f"t{attempt}")
            if is_there:
                break
    directory = open_log_dir(machine.disk, DATA, rng=machine.rng, now_ms=0)
    metadata = open_metadata_log(machine.disk, directory, MetadataLogConfig(), now_ms=0)
    records = [
        decode_record(value)
        for batch in metadata.read(0, metadata.end_offset)
        if not batch.is_control
        for value in batch.values
    ]
    before, after = (each for each in records if isinstance(each, RegisterBrokerRecord))
    assert (before.log_dirs, after.log_dirs) == ([], [directory_id])
    assert (before.broker_epoch, before.fenced) == (after.broker_epoch, True)
    assert not after.fenced
    partitions = [each for each in records if isinstance(each, PartitionRecord)]
    assert partitions[-1].directories == [directory_id]
    directory.abandon()


async def test_a_broker_does_not_start_with_a_metadata_version_from_a_later_kafka() -> None:
    machine = formatted({MV: 34})
    with pytest.raises(StartupError) as refusal:
        async with machine.broker():
            pass
    assert str(refusal.value) == (
        "metadata.version is at level 34, from a later Kafka, but this broker, which answers as "
        "Apache Kafka 4.4, supports 7 to 33."
    )
