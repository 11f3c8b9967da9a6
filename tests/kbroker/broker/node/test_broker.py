"""A whole broker: restarts, crashes, disk errors, and shutdown."""

import gc
import os
import random
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.apis import apis_of
from kbroker.broker.node.broker import Broker
from kbroker.broker.node.errors import BrokerStopped, StartupError
from kbroker.broker.node.settings import BrokerSettings
from kbroker.common.releases.release import RELEASES
from kbroker.compat.kit import request_for
from kbroker.config import BrokerConfig
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.controller.features import levels_of
from kbroker.system import files
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.delete_topics import (
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    DeleteTopicState,
)
from kbroker.wire.messages.fetch import FetchResponse
from kbroker.wire.messages.find_coordinator import (
    FindCoordinatorRequest,
    FindCoordinatorResponse,
)
from kbroker.wire.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from kbroker.wire.messages.offset_commit import (
    OffsetCommitResponse,
)
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchResponse,
)
from tests.kbroker.broker.broker_requests import metadata, metadata_end, one, values
from tests.kit.private import is_private
from tests.kit.seeds import slow_after_first
from tests.sim.simulator.broker import DATA, Client, ConnectionEnded, Machine
from tests.sim.simulator.disk import PowerLoss
from tests.storage.kills import lose_all_unsynced

if TYPE_CHECKING:
    from pathlib import Path

    from kbroker.common.releases.release import Release

BOOTSTRAP = f"__cluster_metadata-0/{0:020}-{0:010}.checkpoint"

CRASH_SEEDS = int(os.environ.get("KBROKER_CRASH_SEEDS", "25"))


@pytest.mark.parametrize("release", RELEASES.values(), ids=str)
def test_every_api_is_served_at_the_versions_of_the_release(release: Release) -> None:
    apis = apis_of(release)
    assert len(apis) > 40
    for api in apis:
        assert (api.min_version, api.max_version) == release.api_versions(api.key), api.name
        assert api.advertised_min_version in (api.min_version, 0)


@pytest.mark.parametrize("release", RELEASES.values(), ids=str)
async def test_api_versions_advertises_the_apis_and_feature_levels_of_the_release(
    release: Release,
) -> None:
    async with Machine().broker(settings={"kbroker.release": release.name}) as client:
        response = await client.call(
            ApiVersionsRequest(client_software_name="t", client_software_version="1"),
            ApiVersionsResponse,
            4,
        )
    assert [(a.api_key, a.min_version, a.max_version) for a in response.api_keys] == [
        (a.key, a.advertised_min_version, a.max_version)
        for a in apis_of(release)
        if a.is_advertised
    ]
    levels = {each.name: each.max_version_level for each in response.finalized_features}
    assert levels == levels_of(release).fresh


async def test_records_topics_and_cluster_and_topic_ids_survive_a_restart() -> None:
    machine = Machine()
    async with machine.broker(TopicSpec("t", 2, {"retention.ms": "-1"})) as client:
        for i in range(20):
            assert await client.produce("t", one(b"%d" % i)) == (ErrorCode.NONE, i)
        before = await metadata(client, "t")
    async with machine.broker() as client:
        after = await metadata(client, "t")
        assert await values(client, "t") == [b"%d" % i for i in range(20)]
        assert await client.produce("t", one(b"20")) == (ErrorCode.NONE, 20)
    assert before.cluster_id == after.cluster_id
    assert before.topics[0].topic_id == after.topics[0].topic_id
    assert [p.partition_index for p in after.topics[0].partitions] == [0, 1]


async def test_a_restart_after_a_clean_stop_writes_no_crash_related_partition_changes() -> None:
    """After a crash, each partition would get one more metadata record."""
    machine = Machine()
    partitions = 50
    ends = []
    async with machine.broker(TopicSpec("t", partitions)) as client:
        ends.append(await metadata_end(client))
    for _ in range(2):
        async with machine.broker() as client:
            ends.append(await metadata_end(client))
    assert ends[1] - ends[0] < 3 * partitions  # one to resign and one to lead, for each
    assert ends[2] - ends[1] < 3 * partitions


async def test_an_advertised_port_0_is_replaced_by_the_bound_port() -> None:
    advertised = {"advertised.listeners": "PLAINTEXT://gateway:0"}
    async with Machine().broker(settings=advertised) as client:
        (broker,) = (await metadata(client, "t")).brokers
        assert (broker.host, broker.port) == ("gateway", client.stream.transport.peer_address[1])


async def test_an_auto_created_topic_accepts_records_as_soon_as_metadata_lists_it() -> None:
    async with Machine().broker() as client:
        response = await metadata(client, "auto", create=True)
        assert response.topics[0].error_code == 0
        assert response.topics[0].partitions[0].leader_id == response.brokers[0].node_id
        assert await client.produce("auto", one(b"x")) == (ErrorCode.NONE, 0)


async def test_a_deleted_and_recreated_topic_is_empty() -> None:
    machine = Machine()
    async with machine.broker(TopicSpec("t", 1)) as client:
        await client.produce("t", one(b"old"))
        response = await client.call(
            DeleteTopicsRequest(topics=[DeleteTopicState(name="t")], timeout_ms=1000),
            DeleteTopicsResponse,
        )
        assert response.responses[0].error_code == 0
        assert (await client.produce("t", one(b"x")))[0] is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        await metadata(client, "t", create=True)
        assert await client.produce("t", one(b"new")) == (ErrorCode.NONE, 0)
    async with machine.broker() as client:
        assert await values(client, "t") == [b"new"]


async def test_committed_offsets_survive_a_restart() -> None:
    machine = Machine()
    async with machine.broker(TopicSpec("t", 1)) as client:
        await find_coordinator(client)
        commit = request_for.commit("g", "t", {0: 42}, metadata="note", leader_epoch=0)
        response = await client.call(commit, OffsetCommitResponse, 9)
        assert response.topics[0].partitions[0].error_code == 0
    async with machine.broker() as client:
        fetched = await client.call(
            request_for.committed_offsets("g"),
            OffsetFetchResponse,
            9,
        )
    partition = fetched.groups[0].topics[0].partitions[0]
    assert (partition.committed_offset, partition.metadata, partition.committed_leader_epoch) == (
        42,
        "note",
        0,
    )


async def init_producer(client: Client) -> InitProducerIdResponse:
    request = InitProducerIdRequest(transactional_id=None)
    return await client.call(request, InitProducerIdResponse, 5)


async def find_coordinator(client: Client) -> None:
    response = await client.call(
        FindCoordinatorRequest(key_type=0, coordinator_keys=["g"]), FindCoordinatorResponse
    )
    assert response.coordinators[0].error_code == 0


@pytest.mark.parametrize("clean", [True, False], ids=["stopped", "killed"])
async def test_an_idempotent_producers_sequence_state_survives_a_restart(clean: bool) -> None:
    machine = Machine()
    async with machine.broker(TopicSpec("t", 1)) as client:
        given = await client.call(
            InitProducerIdRequest(transactional_id=None), InitProducerIdResponse, 5
        )
        producer = (given.producer_id, given.producer_epoch)
        for i in range(3):
            await client.produce("t", one(b"%d" % i, (*producer, i)))
        if not clean:
            with trio.CancelScope() as killed:
                killed.cancel()
                await trio.lowlevel.checkpoint()
    async with machine.broker() as client:
        assert await client.produce("t", one(b"2", (*producer, 2))) == (ErrorCode.NONE, 2)
        assert await client.produce("t", one(b"3", (*producer, 3))) == (ErrorCode.NONE, 3)
        gap = await client.produce("t", one(b"5", (*producer, 5)))
        assert gap[0] is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER
        again = await client.call(
            InitProducerIdRequest(transactional_id=None), InitProducerIdResponse, 5
        )
        assert again.producer_id != given.producer_id
        assert await values(client, "t") == [b"0", b"1", b"2", b"3"]


async def test_a_flush_across_a_roll_keeps_the_records_of_both_segments_in_a_power_loss() -> None:
    machine = Machine()
    spec = TopicSpec("t", 1, {"flush.messages": "2", "internal.segment.bytes": "2000"})
    written = [b"a" * 1500, b"b" * 1500]
    try:
        async with machine.broker(spec) as client:
            for offset, value in enumerate(written):
                assert await client.produce("t", one(value)) == (ErrorCode.NONE, offset)
            machine.disk.crash_at = machine.disk.calls + 1
    except* PowerLoss:
        pass
    assert machine.disk.has_no_power
    lose_all_unsynced(machine.disk)
    async with machine.broker() as client:
        assert await values(client, "t") == written


@pytest.mark.parametrize("seed", slow_after_first(range(CRASH_SEEDS)))
async def test_with_flush_messages_1_a_power_loss_loses_no_acknowledged_record(seed: int) -> None:
    """Every acknowledged record must be there exactly once and in order."""
    machine = Machine(seed)
    rng = random.Random(seed)
    acknowledged: list[bytes] = []
    producer: tuple[int, int] | None = None
    spec = TopicSpec("t", 1, {"flush.messages": "1", "internal.segment.bytes": "2000"})
    for life in range(3):
        ends: list[BaseException] = []
        try:
            async with machine.broker(spec) as client:
                if producer is None:
                    given = await client.call(
                        InitProducerIdRequest(transactional_id=None), InitProducerIdResponse, 5
                    )
                    producer = (given.producer_id, given.producer_epoch)
                for number in range(40):
                    if number == (life == 0):  # at least one record is written
                        machine.disk.crash_at = machine.disk.calls + rng.randrange(5, 120)
                    sequence = len(acknowledged)
                    value = b"%d" % sequence
                    code, offset = await client.produce("t", one(value, (*producer, sequence)))
                    if code is not ErrorCode.NONE and machine.disk.has_no_power:
                        break
                    assert (code, offset) == (ErrorCode.NONE, sequence)
                    acknowledged.append(value)
        except* (PowerLoss, ConnectionEnded, StartupError) as ended:
            ends.append(ended)
        assert machine.disk.has_no_power, ends
        machine.disk.power_loss(rng)
    async with machine.broker() as client:
        found = await values(client, "t")
    assert acknowledged
    assert found[: len(acknowledged)] == acknowledged
    assert len(found) <= len(acknowledged) + 1


async def test_a_log_that_cannot_be_opened_takes_only_its_partition_offline() -> None:
    machine = Machine()
    async with machine.broker(TopicSpec("t", 2)):
        pass
    for _ in range(5):  # it is tried again whenever the partition's state changes
        machine.disk.fail_next("list_dir", path_part="/t-0")
    async with machine.broker() as client:
        assert (await client.produce("t", one(b"x")))[0] is ErrorCode.KAFKA_STORAGE_ERROR
        assert await client.produce("t", one(b"x"), index=1) == (ErrorCode.NONE, 0)


@pytest.mark.parametrize(
    ("failures", "expected"),
    [(0, (ErrorCode.NONE, 1)), (5, (ErrorCode.KAFKA_STORAGE_ERROR, -1))],
    ids=["damaged", "unreadable"],
)
async def test_a_corrupt_or_unreadable_leader_epoch_checkpoint_does_not_fail_the_start(
    failures: int, expected: tuple[ErrorCode, int]
) -> None:
    machine = Machine()
    async with machine.broker(TopicSpec("t", 2)) as client:
        await client.produce("t", one(b"x"))
    epochs = f"{DATA}/t-0/leader-epoch-checkpoint"
    machine.disk.write_file_atomic(epochs, b"garbage")
    for _ in range(failures):
        machine.disk.fail_next("open", path_part=epochs)
    async with machine.broker() as client:
        assert await client.produce("t", one(b"y")) == expected
        assert await client.produce("t", one(b"y"), index=1) == (ErrorCode.NONE, 0)


async def test_an_address_or_data_directory_in_use_fails_the_start(tmp_path: Path) -> None:
    config = BrokerConfig({"listeners": "PLAINTEXT://127.0.0.1:0"})
    async with Broker(BrokerSettings(config=config, data_dir=str(tmp_path / "a"))) as broker:
        taken = BrokerConfig({"listeners": f"PLAINTEXT://127.0.0.1:{broker.addresses[0][1]}"})
        with pytest.raises(StartupError, match=r"cannot listen on 127\.0\.0\.1"):
            async with Broker(BrokerSettings(config=taken, data_dir=str(tmp_path / "b"))):
                pass
        again = BrokerConfig({"listeners": "PLAINTEXT://127.0.0.1:0"})
        with pytest.raises(StartupError, match="in use by another process"):
            async with Broker(BrokerSettings(config=again, data_dir=str(tmp_path / "a"))):
                pass


async def test_a_data_directory_with_an_unrelated_subdirectory_is_refused_and_left_unchanged(
    tmp_path: Path,
) -> None:
    (tmp_path / "thesis").mkdir()
    config = BrokerConfig({"listeners": "PLAINTEXT://127.0.0.1:0"})
    with pytest.raises(StartupError, match="thesis"):
        async with Broker(BrokerSettings(config=config, data_dir=str(tmp_path))):
            pass
    assert sorted(os.listdir(tmp_path)) == ["thesis"]


@pytest.mark.parametrize("times", [1, 2])
@pytest.mark.parametrize("at", [0, 100, 400])
async def test_a_corrupt_metadata_log_fails_the_start_without_losing_data(
    at: int, times: int
) -> None:
    """If it were replaced by an empty log, every partition would be treated as a stray."""
    machine = Machine()
    async with machine.broker(TopicSpec("t", 1)) as client:
        await client.produce("t", one(b"x"))
    log = machine.disk.open(f"{DATA}/__cluster_metadata-0/00000000000000000000.log")
    content = log.read_at(0, log.size)
    log.write_at(at, b"damage" * 5)
    for _ in range(times):
        with pytest.raises(StartupError):
            async with machine.broker():
                pass
    assert machine.disk.is_dir(f"{DATA}/t-0")
    log.write_at(0, content)
    async with machine.broker() as client:
        assert await values(client, "t") == [b"x"]


@pytest.mark.parametrize("name", ["meta.properties", BOOTSTRAP])
async def test_a_start_that_fails_leaves_the_directory_as_it_was(name: str) -> None:
    machine = Machine()
    async with machine.broker(TopicSpec("t", 1)):
        pass
    content = machine.disk.read_file(f"{DATA}/{name}")
    machine.disk.write_file_atomic(f"{DATA}/{name}", b"garbage")
    before = machine.disk.list_dir(DATA)
    with pytest.raises(StartupError, match=name):
        async with machine.broker():
            pass
    assert machine.disk.list_dir(DATA) == before
    # The failed start has an index mapped until it is collected. The simulated disk cannot resize
    # a mapped file.
    await trio.to_thread.run_sync(gc.collect)
    machine.disk.write_file_atomic(f"{DATA}/{name}", content)
    async with machine.broker():
        pass


async def test_a_broker_stops_with_an_error_when_its_metadata_log_fails() -> None:
    machine = Machine()

    async def live() -> None:
        async with machine.broker() as client:
            machine.disk.fail_next("fsync", path_part="__cluster_metadata-0")
            await metadata(client, "t", create=True)

    with pytest.raises(BrokerStopped, match="__cluster_metadata-0"):
        await live()


async def test_a_shutdown_that_cannot_sync_a_log_fails_and_writes_no_clean_shutdown_file() -> None:
    machine = Machine()

    async def live() -> None:
        async with machine.broker(TopicSpec("t", 1)) as client:
            await client.produce("t", one(b"x"))
            machine.disk.fail_next("fsync", path_part="/t-0/")

    with pytest.raises(BrokerStopped, match="t-0"):
        await live()
    assert ".kafka_cleanshutdown" not in machine.disk.list_dir(DATA)


async def test_a_full_disk_rejects_produces_but_serves_fetches_until_space_is_freed(
    caplog: pytest.LogCaptureFixture,
) -> None:
    machine = Machine()
    acknowledged: list[bytes | None] = []
    async with machine.broker(TopicSpec("t", 1, {"internal.segment.bytes": "5000"})) as client:
        machine.disk.capacity = machine.disk.used() + 30_000
        for i in range(60):
            value = b"%d" % i + bytes(1000)
            code, _ = await client.produce("t", one(value))
            if code is ErrorCode.NONE:
                acknowledged.append(value)
            else:
                assert code is ErrorCode.KAFKA_STORAGE_ERROR
        assert 5 < len(acknowledged) < 60
        assert len([r for r in caplog.records if "No space left" in r.message]) == 1
        assert await values(client, "t") == acknowledged
        machine.disk.capacity = None
        offset = len(acknowledged)
        assert await client.produce("t", one(b"room")) == (ErrorCode.NONE, offset)
        acknowledged.append(b"room")
        assert await values(client, "t") == acknowledged
    async with machine.broker() as client:
        assert await values(client, "t") == acknowledged


async def test_with_flush_messages_1_a_failed_fsync_fails_the_produce_and_later_ones() -> None:
    machine = Machine()
    async with machine.broker(TopicSpec("t", 1, {"flush.messages": "1"})) as client:
        assert await client.produce("t", one(b"0")) == (ErrorCode.NONE, 0)
        machine.disk.fail_next("fsync", path_part="/t-0/")
        for _ in range(2):
            code, offset = await client.produce("t", one(b"1"))
            assert (code, offset) == (ErrorCode.KAFKA_STORAGE_ERROR, -1)
        assert (await metadata(client, "t")).topics[0].error_code == 0
        client.stream.transport.close()
    async with machine.broker() as client:
        found = await values(client, "t")
        assert found in ([b"0"], [b"0", b"1"])
        assert await client.produce("t", one(b"2")) == (ErrorCode.NONE, len(found))


async def test_a_partition_with_a_corrupt_partition_metadata_file_keeps_its_data() -> None:
    """It is not set aside as a stray, so its records are back once the file is fixed."""
    machine = Machine()
    async with machine.broker(TopicSpec("t", 2)) as client:
        await client.produce("t", one(b"x"))
    path = f"{DATA}/t-0/partition.metadata"
    content = machine.disk.read_file(path)
    machine.disk.write_file_atomic(path, b"garbage")
    async with machine.broker() as client:
        assert (await client.produce("t", one(b"y")))[0] is ErrorCode.KAFKA_STORAGE_ERROR
        assert await client.produce("t", one(b"y"), index=1) == (ErrorCode.NONE, 0)
    machine.disk.write_file_atomic(path, content)
    async with machine.broker() as client:
        assert await values(client, "t") == [b"x"]


async def test_a_long_poll_gets_its_response_when_the_broker_stops(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """It must not be dropped at the end of the grace period for requests in flight."""
    machine = Machine()
    responses: list[FetchResponse] = []

    async def poll(client: Client) -> None:
        request = request_for.fetch(
            "t", 0, partition_max_bytes=1000, max_wait_ms=60_000, min_bytes=1, max_bytes=1000
        )
        responses.append(await client.call(request, FetchResponse, 12))

    async with trio.open_nursery() as nursery, machine.broker(TopicSpec("t", 1)) as client:
        nursery.start_soon(poll, client)
        await trio.sleep(1)
    assert responses[0].responses[0].partitions[0].error_code == 0


async def test_a_data_directory_of_another_node_id_is_refused() -> None:
    machine = Machine()
    async with machine.broker():
        pass
    with pytest.raises(StartupError, match="node"):
        async with machine.broker(settings={"node.id": "7"}):
            pass


async def test_the_temporary_data_directory_is_private_and_removed_at_shutdown(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))  # other brokers have theirs elsewhere
    config = BrokerConfig({"listeners": "PLAINTEXT://127.0.0.1:0"})
    async with Broker(BrokerSettings(config=config)):
        (name,) = os.listdir(tmp_path)
        assert name.startswith("kbroker-")
        assert is_private(tmp_path / name)
    assert not os.listdir(tmp_path)


@pytest.mark.parametrize("key", [None, "data_dir", "log.dir", "log.dirs", "metadata.log.dir"])
async def test_only_a_broker_whose_data_is_all_temporary_skips_syncs_but_it_creates_every_log(
    key: str | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    synced: list[object] = []
    monkeypatch.setattr(files, "sync", synced.append)
    monkeypatch.setattr(files, "sync_directory", synced.append)
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    keys = {"listeners": "PLAINTEXT://127.0.0.1:0"} | ({key: str(tmp_path / "kept")} if key else {})
    data_dir = keys.pop("data_dir", None)
    topics = (TopicSpec("__consumer_offsets", 2),)
    async with Broker(BrokerSettings(config=BrokerConfig(keys), data_dir=data_dir, topics=topics)):
        assert len(list(await trio.Path(tmp_path).glob("*/__consumer_offsets-*/*.log"))) == 2
    assert bool(synced) == bool(key)


async def test_the_pid_file_exists_only_while_the_broker_runs(tmp_path: Path) -> None:
    machine, path = Machine(), "/pid"
    settings = {"kbroker.pid.file": path}
    async with machine.broker(settings=settings):
        assert machine.disk.read_file(path) == f"{os.getpid()}\n".encode()
        machine.disk.unlink(path)
        # A second broker that fails to start must not write the file.
        with pytest.raises(StartupError, match="in use"):
            async with machine.broker(settings=settings):
                pass
        assert not machine.disk.exists(path)
    async with machine.broker(settings=settings):
        pass
    assert not machine.disk.exists(path)
    with pytest.raises(StartupError, match="cannot write the process id: /no/such"):
        async with machine.broker(settings={"kbroker.pid.file": "/no/such/pid"}):
            pass


async def test_two_brokers_in_one_process_share_no_state() -> None:
    first, second = Machine(1), Machine(2)
    async with first.broker(TopicSpec("t", 1)) as one_client, second.broker() as other_client:
        await one_client.produce("t", one(b"x"))
        code, _ = await other_client.produce("t", one(b"y"))
    assert code is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert first.disk.is_dir(f"{DATA}/t-0")
    assert not second.disk.is_dir(f"{DATA}/t-0")


async def test_an_invalid_initial_topic_name_fails_the_start() -> None:
    with pytest.raises(StartupError, match=r"topic a/b:.*invalid"):
        async with Machine().broker(TopicSpec("a/b", 1)):
            pass
