"""A whole controller on a simulated disk: startup, restarts, response order and snapshots."""

import time
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.metadata_log.log import MetadataLogConfig
from kbroker.broker.metadata_log.snapshots import SnapshotFile, snapshot_name
from kbroker.common.releases.release import RELEASES
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.config import BrokerConfig, DynamicConfigs
from kbroker.config.schema import ConfigSchema
from kbroker.controller import controller as controller_module
from kbroker.controller.bootstrap import BOOTSTRAP_SNAPSHOT
from kbroker.controller.controller import Controller
from kbroker.controller.features import levels_of
from kbroker.controller.loader import load
from kbroker.controller.raft.control import quorum_records
from kbroker.controller.raft.log import SnapshotId
from kbroker.controller.raft.voters import Endpoint, Membership, ReplicaKey, Voter, VoterSet
from kbroker.controller.snapshot import snapshot_batches
from kbroker.storage.errors import DiskError
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.broker_heartbeat import BrokerHeartbeatRequest, BrokerHeartbeatResponse
from kbroker.wire.messages.broker_registration import BrokerRegistrationResponse
from kbroker.wire.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest
from kbroker.wire.messages.unregister_broker import UnregisterBrokerRequest
from kbroker.wire.records.quorum_state_data import QuorumStateData
from tests.kit.messages import set_configs

from . import parts
from .parts import DATA, LEVELS, Machine, registration, topic

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.common.releases.release import Release
    from kbroker.controller.image.delta import ImageDelta
    from kbroker.wire.messages.incremental_alter_configs import (
        IncrementalAlterConfigsRequest,
    )

METADATA = f"{DATA}/__cluster_metadata-0"


async def create(controller: Controller, *names: str, partitions: int = 1) -> None:
    response = await controller.channel.send(
        CreateTopicsRequest(topics=[topic(name, partitions) for name in names])
    )
    assert isinstance(response, CreateTopicsResponse)
    assert [each.error_code for each in response.topics] == [ErrorCode.NONE] * len(names)


async def delete(controller: Controller, name: str) -> None:
    await controller.channel.send(DeleteTopicsRequest(topic_names=[name], timeout_ms=1_000))


def snapshots(machine: Machine) -> list[str]:
    """List the snapshot files, without the bootstrap snapshot."""
    first = snapshot_name(BOOTSTRAP_SNAPSHOT)
    names = machine.disk.list_dir(METADATA)
    return [name for name in names if name.endswith(".checkpoint") and name != first]


@pytest.mark.parametrize(
    ("release", "bootstrap"),
    [
        (RELEASES["4.3"], "bootstrap.checkpoint"),
        (RELEASES["4.4"], f"__cluster_metadata-0/{snapshot_name(BOOTSTRAP_SNAPSHOT)}"),
    ],
    ids=str,
)
async def test_an_empty_directory_becomes_a_fresh_cluster(release: Release, bootstrap: str) -> None:
    machine = Machine(levels=levels_of(release).fresh, release=release)
    async with machine.running() as controller:
        assert controller.is_active
        assert controller.leader_id == 1
        assert controller.epoch == 1
        assert controller.image.features == levels_of(release).fresh
        assert controller.image.configs == {(4, ""): {"min.insync.replicas": "1"}}
        assert list(controller.image.controllers) == [1]
        assert not controller.image.controllers[1].zk_migration_ready
        assert controller.image.is_active(1)
    assert machine.disk.exists(f"{DATA}/{bootstrap}")
    assert machine.disk.exists(f"{DATA}/bootstrap.checkpoint") is (release.name == "4.3")
    assert machine.disk.exists(f"{DATA}/meta.properties")


async def test_metadata_survives_a_restart_and_the_epoch_increases() -> None:
    machine = Machine()
    async with machine.running() as controller:
        await create(controller, "a", "b", partitions=3)
        await controller.channel.send(DeleteTopicsRequest(topic_names=["a"], timeout_ms=1_000))
        ids = controller.image.topics["b"].topic_id
        epoch, offset = controller.epoch, controller.image.offset
        assert controller.applied_offset == offset
    async with machine.running() as controller:
        assert list(controller.image.topics) == ["b"]
        assert controller.image.topics["b"].topic_id == ids
        assert [p.leader for p in controller.image.topics["b"].partitions.values()] == [1, 1, 1]
        assert controller.epoch > epoch
        assert controller.image.offset > offset


async def test_listeners_get_the_existing_metadata_and_then_each_change() -> None:
    machine = Machine()
    async with machine.running() as controller:
        await create(controller, "old")
    heard: list[tuple[list[str], int]] = []

    def listen(delta: ImageDelta, offset: int, epoch: int) -> None:
        heard.append(([each.name for each in delta.topics_created.values()], offset))

    async with machine.running(listen) as controller:
        assert heard[0][0] == ["old"]
        await create(controller, "new")
        assert heard[-1] == (["new"], controller.image.offset)
    offsets = [offset for _, offset in heard]
    assert offsets == sorted(set(offsets))


MANY = [f"t{number}" for number in range(640)]  # a decision on them takes five turns


async def begin_long_decision(nursery: trio.Nursery, controller: Controller) -> None:
    nursery.start_soon(create, controller, *MANY)
    await until_paused(controller)


async def until_paused(controller: Controller) -> None:
    for _ in range(5):
        await trio.lowlevel.checkpoint()
        if controller._active._is_decision_paused:
            return
    pytest.fail("the decision did not pause")


async def test_a_long_decision_is_one_batch_and_the_next_request_sees_all_of_it() -> None:
    machine = Machine()
    async with machine.running() as controller, trio.open_nursery() as nursery:
        start = machine.log.end_offset
        await begin_long_decision(nursery, controller)
        response = await controller.handle(CreateTopicsRequest(topics=[topic(MANY[0])]))
        assert response.topics[0].error_code == ErrorCode.TOPIC_ALREADY_EXISTS
        (batch,) = machine.log.read(start, machine.log.end_offset)
        assert len(batch.values) == 2 * len(MANY)


async def test_a_heartbeat_does_not_wait_for_a_long_decision() -> None:
    async with Machine().running() as controller, trio.open_nursery() as nursery:
        image = controller.image
        await begin_long_decision(nursery, controller)
        response = await controller.handle(
            BrokerHeartbeatRequest(
                broker_id=1,
                broker_epoch=image.brokers[1].epoch,
                current_metadata_offset=image.offset,
            )
        )
        assert not response.is_fenced
        assert not controller._active.image.topics


async def test_a_broker_that_dies_during_a_long_decision_is_fenced_before_the_next() -> None:
    async with Machine().running() as controller, trio.open_nursery() as nursery:
        await begin_long_decision(nursery, controller)
        controller._active.sessions.touch(1, controller.image.brokers[1].epoch, 0, -(10**9))
        controller._driver.wake()
        response = await controller.handle(CreateTopicsRequest(topics=[topic("late")]))
        assert response.topics[0].error_code == ErrorCode.INVALID_REPLICATION_FACTOR
        assert len(controller.image.leaderless) == len(MANY)


async def test_a_cancelled_long_decision_writes_nothing() -> None:
    async with Machine().running() as controller:
        async with trio.open_nursery() as nursery:
            await begin_long_decision(nursery, controller)
            nursery.cancel_scope.cancel()
        await create(controller, "next")
        assert list(controller.image.topics) == ["next"]


async def test_a_long_decision_and_a_queued_one_write_nothing_after_their_epoch() -> None:
    async def depose() -> None:
        await until_paused(controller)
        nursery.start_soon(refused, "queued")
        while not controller._active._deciding.statistics().tasks_waiting:
            assert controller._active._is_decision_paused
            await trio.lowlevel.checkpoint()
        controller._active.epoch -= 1

    async def refused(*names: str) -> None:
        with pytest.raises(RequestError) as raised:
            await create(controller, *names)
        assert raised.value.code is ErrorCode.NOT_CONTROLLER
        assert machine.log.end_offset == end_offset

    machine = Machine()
    async with machine.running() as controller, trio.open_nursery() as nursery:
        end_offset = machine.log.end_offset
        nursery.start_soon(depose)
        await refused(*MANY, *map(str.upper, MANY))


async def test_the_response_is_sent_after_listeners_have_applied_the_change() -> None:
    machine = Machine()
    order: list[str] = []

    async def slow(delta: ImageDelta, offset: int, epoch: int) -> None:
        await trio.lowlevel.checkpoint()
        order.extend(f"applied {each.name}" for each in delta.topics_created.values())

    async with machine.running(slow) as controller:
        for name in ("a", "b"):
            await create(controller, name)
            order.append(f"answered {name}")
    assert order == ["applied a", "answered a", "applied b", "answered b"]


async def test_a_refusal_waits_until_the_state_that_caused_it_is_committed() -> None:
    machine = Machine()
    order: list[str] = []
    async with machine.running() as controller, trio.open_nursery() as nursery:

        async def ask(label: str) -> None:
            response = await controller.channel.send(CreateTopicsRequest(topics=[topic("t")]))
            assert isinstance(response, CreateTopicsResponse)
            order.append(f"{label} {response.topics[0].error_code} {len(controller.image.topics)}")

        nursery.start_soon(ask, "one")
        nursery.start_soon(ask, "other")
    assert sorted(each.split(maxsplit=1)[1] for each in order) == ["0 1", "36 1"]


async def test_concurrent_requests_share_an_fsync() -> None:
    machine = Machine()
    async with machine.running() as controller:
        machine.disk.trace.clear()
        async with trio.open_nursery() as nursery:
            for number in range(50):
                nursery.start_soon(create, controller, f"t{number}")
        syncs = [each for each in machine.disk.trace if " fsync " in each and ".log" in each]
        assert len(controller.image.topics) == 50
        assert len(syncs) <= 3


class Steps(trio.abc.Instrument):
    """Counts the steps of all Trio tasks."""

    count = 0

    def before_task_step(self, task: trio.lowlevel.Task) -> None:
        self.count += 1


async def test_a_request_sees_a_min_isr_change_that_is_not_committed_yet(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    config = BrokerConfig({})
    monkeypatch.setattr(parts, "SCHEMA", ConfigSchema(config))

    def follow(controller: Controller) -> None:
        configs = DynamicConfigs(config, lambda: controller.image.configs)
        controller.add_listener(lambda delta, *_: configs.apply(delta.configs_changed))

    def set_min_isr(value: str) -> IncrementalAlterConfigsRequest:
        return set_configs(4, "", {"min.insync.replicas": value})

    async with Machine().running(on_open=follow) as controller, trio.open_nursery() as nursery:
        registered = await controller.handle(registration(2))
        beat = BrokerHeartbeatRequest(
            broker_id=2,
            broker_epoch=registered.broker_epoch,
            current_metadata_offset=registered.broker_epoch,
        )
        await controller.handle(beat)
        shared = topic("t", -1, -1, assignments=[(0, [1, 2])])
        await controller.handle(CreateTopicsRequest(topics=[shared]))
        await controller.handle(set_min_isr("2"))
        offset = controller.applied_offset
        nursery.start_soon(controller.handle, set_min_isr("1"))
        await trio.lowlevel.checkpoint()
        await trio.lowlevel.checkpoint()
        assert controller.applied_offset == offset
        beat.want_fence = True
        await controller.handle(beat)
        partition = controller.image.topics["t"].partitions[0]
        # Broker 1 may commit alone from now on, so broker 2 is not eligible.
        assert (partition.isr, partition.elr) == ([1], [])


async def test_an_idle_controller_does_not_busy_loop(mock_clock: trio.testing.MockClock) -> None:
    machine = Machine()
    async with machine.running() as controller:
        await create(controller, "t")
        steps = Steps()
        trio.lowlevel.add_instrument(steps)
        own_steps = 200
        for _ in range(own_steps):
            mock_clock.jump(0.0005)
            await trio.lowlevel.checkpoint()
        trio.lowlevel.remove_instrument(steps)
        assert steps.count - own_steps < 20


async def test_a_failed_fsync_stops_the_node_without_a_response() -> None:
    machine = Machine()
    controller = machine.open()
    answered = False

    async def ask() -> None:
        nonlocal answered
        await create(controller, "t")
        answered = True

    async def run() -> None:
        async with trio.open_nursery() as nursery:
            await nursery.start(controller.run)
            await machine.join(controller)
            machine.disk.fail_next("fsync", path_part=".log")
            nursery.start_soon(ask)

    with pytest.raises(ExceptionGroup) as stopped:
        await run()
    assert stopped.group_contains(DiskError)
    assert not answered


async def test_a_failed_write_stops_the_node() -> None:
    machine = Machine()
    controller = machine.open()
    refused: list[DiskError] = []

    async def ask() -> None:
        with pytest.raises(DiskError) as failure:
            await machine.join(controller)
        refused.append(failure.value)

    async def run() -> None:
        with trio.fail_after(TIMEOUT_S):
            async with trio.open_nursery() as nursery:
                await nursery.start(controller.run)
                machine.disk.fail_next("append", path_part="__cluster_metadata")
                nursery.start_soon(ask)

    with pytest.raises(ExceptionGroup) as stopped:
        await run()
    assert stopped.group_contains(DiskError)
    assert len(refused) == 1


async def test_startup_completes_after_the_first_records_of_the_new_epoch_are_applied() -> None:
    machine = Machine()
    incarnations = []
    for _ in range(2):
        controller = machine.open()
        async with trio.open_nursery() as nursery:
            await nursery.start(controller.run)
            incarnations.append(controller.image.controllers[1].incarnation_id)
            nursery.cancel_scope.cancel()
        machine.directory.close()
    assert incarnations[0] != incarnations[1]


async def test_an_exception_in_a_listener_stops_the_node() -> None:
    machine = Machine()

    def refuse(delta: ImageDelta, offset: int, epoch: int) -> None:
        assert not delta.topics_created, "this broker cannot hold topics"

    with pytest.raises(ExceptionGroup) as stopped:
        async with machine.running(refuse) as controller:
            await create(controller, "t")
    assert stopped.group_contains(AssertionError)


async def test_records_that_exceed_a_batch_are_refused_or_split_into_several_batches() -> None:
    machine = Machine()
    machine.log_config = MetadataLogConfig(segment_bytes=4_096)
    async with machine.running() as controller:
        with pytest.raises(RequestError) as refusal:
            await create(controller, "large", partitions=100)
        assert refusal.value.code == ErrorCode.RECORD_LIST_TOO_LARGE
        assert "large" not in controller.image.topics
        for number in range(10):
            await create(controller, f"t{number}", partitions=10)
        epoch, offset = controller.image.brokers[1].epoch, controller.image.offset
        await controller.channel.send(
            BrokerHeartbeatRequest(broker_id=1, broker_epoch=epoch, want_shut_down=True)
        )
        assert len(controller.image.leaderless) == 100
        written = list(machine.log.read(offset + 1, controller.image.offset + 1))
        assert sum(len(batch.values) for batch in written) >= 100
        assert 1 < len(written) < 10


async def test_before_it_leads_a_node_refuses_requests() -> None:
    controller = Machine().open()
    with pytest.raises(RequestError) as refusal:
        await controller.handle(CreateTopicsRequest())
    assert refusal.value.code == ErrorCode.NOT_CONTROLLER


async def test_a_stale_broker_epoch_or_wrong_cluster_id_is_returned_as_an_error_code() -> None:
    machine = Machine()
    async with machine.running() as controller:
        heard = await controller.channel.send(BrokerHeartbeatRequest(broker_id=1, broker_epoch=0))
        assert isinstance(heard, BrokerHeartbeatResponse)
        assert heard.error_code == ErrorCode.STALE_BROKER_EPOCH
        registered = await controller.channel.send(registration(cluster_id="other"))
        assert isinstance(registered, BrokerRegistrationResponse)
        assert registered.error_code == ErrorCode.INCONSISTENT_CLUSTER_ID


async def test_a_silent_broker_is_fenced_when_its_session_ends(
    mock_clock: trio.testing.MockClock,
) -> None:
    machine = Machine()
    async with machine.running() as controller:
        await create(controller, "t")
        await pass_time(mock_clock, 20)
        await await_fenced(controller)
        assert controller.image.topics["t"].partitions[0].leader == -1


async def test_a_paused_controller_does_not_fence_brokers_as_soon_as_it_resumes(
    mock_clock: trio.testing.MockClock,
) -> None:
    """A paused node would otherwise fence its own broker before that can send a heartbeat."""
    machine = Machine()
    async with machine.running() as controller:
        await create(controller, "t")
        mock_clock.jump(60)
        await pass_time(mock_clock, 8)
        assert not controller.image.brokers[1].fenced
        await pass_time(mock_clock, 2)  # without heartbeats
        await await_fenced(controller)


async def test_a_controller_that_is_always_busy_still_fences_a_silent_broker(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with Machine().running() as controller:
        for _ in range(60):
            autojump_clock.jump(10)
            await trio.sleep(0.001)
        assert controller.image.brokers[1].fenced


async def test_a_controller_with_a_full_disk_fences_an_expired_broker_once_space_is_free(
    autojump_clock: trio.testing.MockClock, caplog: pytest.LogCaptureFixture
) -> None:
    machine = Machine()
    async with machine.running() as controller:
        machine.disk.limit(DATA, machine.disk.used(DATA))
        await trio.sleep(60)
        assert controller.is_active
        assert not controller.image.brokers[1].fenced
        machine.disk.limit(DATA, None)
        await trio.sleep(2)
        assert controller.image.brokers[1].fenced
    assert len([each for each in caplog.records if "cannot write" in each.message]) == 1


async def test_a_broker_whose_unregistration_failed_is_still_fenced_when_its_session_expires(
    autojump_clock: trio.testing.MockClock,
) -> None:
    machine = Machine()
    async with machine.running() as controller:
        machine.disk.limit(DATA, machine.disk.used(DATA))
        with pytest.raises(RequestError) as refusal:
            await controller.handle(UnregisterBrokerRequest(broker_id=1))
        assert refusal.value.code == ErrorCode.KAFKA_STORAGE_ERROR
        machine.disk.limit(DATA, None)
        await trio.sleep(20)
        assert controller.image.brokers[1].fenced


async def await_fenced(controller: Controller) -> None:
    while not controller.image.brokers[1].fenced:
        await trio.to_thread.run_sync(int)


async def pass_time(clock: trio.testing.MockClock, seconds: int) -> None:
    """Advance the clock in steps too short for a stall, and let the timers that expire run."""
    for _ in range(16 * seconds):
        clock.jump(1 / 16)
        await trio.testing.wait_all_tasks_blocked()
        with trio.move_on_after(0):
            await trio.to_thread.run_sync(int)


async def test_a_node_configured_as_a_single_voter_refuses_a_quorum_of_several() -> None:
    machine = Machine()
    with pytest.raises(ValueError, match=r"node 1 .* is configured as a quorum of its own"):
        machine.open(voters=VoterSet.of(*(ReplicaKey(i) for i in (1, 2, 3))))


async def test_a_snapshot_is_written_by_size_and_loaded_at_the_next_start() -> None:
    machine = Machine()
    machine.settings = {"metadata_log_max_record_bytes_between_snapshots": 2_000}
    async with machine.running() as controller:
        while not snapshots(machine):
            await create(controller, f"t{len(controller.image.topics)}")
        names = set(controller.image.topics)
    seen: list[int] = []

    def listen(delta: ImageDelta, offset: int, epoch: int) -> None:
        seen.append(len(delta.topics_created))

    loaded: list[int] = []
    async with machine.running(
        listen, on_open=lambda controller: loaded.append(len(controller.image.topics))
    ) as controller:
        assert loaded[0] > 0, "the snapshot is loaded before anything else"
        assert set(controller.image.topics) == names
        assert seen[0] == len(names), "the first delta tells of the snapshot too"


async def test_a_snapshot_is_written_when_the_last_one_is_old(
    mock_clock: trio.testing.MockClock,
) -> None:
    machine = Machine()
    async with machine.running() as controller:
        await create(controller, "t")
        assert snapshots(machine) == []
        mock_clock.jump(3_601)
        while not snapshots(machine):
            await trio.to_thread.run_sync(int)
        end = int(snapshots(machine)[0].partition("-")[0])
        assert end <= controller.image.offset + 1


async def test_the_snapshot_interval_starts_at_the_first_record_after_the_last_snapshot(
    mock_clock: trio.testing.MockClock,
) -> None:
    machine = Machine()
    machine.settings = {"metadata_log_max_snapshot_interval_ms": 500}
    async with machine.running() as controller:
        for number in range(3):
            before = snapshots(machine)
            await create(controller, f"t{number}")
            await trio.testing.wait_all_tasks_blocked()
            mock_clock.jump(0.5)
            for _ in range(400):  # work in threads takes no virtual time
                if snapshots(machine) != before:
                    break
                await trio.to_thread.run_sync(time.sleep, 0.005)
            assert snapshots(machine) != before


async def test_old_snapshots_and_the_log_before_them_are_dropped() -> None:
    machine = Machine()
    machine.log_config = MetadataLogConfig(segment_bytes=4_096, retention_bytes=12_000)
    machine.settings = {"metadata_log_max_record_bytes_between_snapshots": 1 << 20}
    for number in range(6):
        async with machine.running() as controller:
            for each in range(6):
                await create(controller, f"t{number}.{each}", partitions=5)
            await controller.write_snapshot()
            assert len(controller.image.topics) == 6 * (number + 1)
    assert 1 <= len(snapshots(machine)) < 6
    controller = machine.open()
    assert machine.log.start.offset == int(snapshots(machine)[0].partition("-")[0])
    assert machine.log.start.offset > 0
    assert len(controller.image.topics) == 36
    machine.directory.close()


async def test_concurrent_snapshot_writes_leave_one_valid_snapshot(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A shutdown may write a snapshot during another write. Both then delete old files."""
    machine = Machine()
    call = machine.disk.call

    def slow(operation: str, path: str, part: Callable[[], object] | None = None) -> None:
        # Written by formatting, not in a thread.
        is_first = snapshot_name(BOOTSTRAP_SNAPSHOT) in path
        if operation == "fsync" and ".checkpoint" in path and not is_first:
            trio.from_thread.run(trio.sleep, 0.01)
        call(operation, path, part)

    monkeypatch.setattr(machine.disk, "call", slow)
    machine.log_config = MetadataLogConfig(segment_bytes=4_096, retention_bytes=3_000)
    machine.settings = {"metadata_log_max_record_bytes_between_snapshots": 1 << 20}
    async with machine.running() as controller:
        for number in range(4):
            await create(controller, f"t{number}", partitions=20)
            async with trio.open_nursery() as nursery:
                for _ in range(2):
                    nursery.start_soon(controller.write_snapshot)
        assert len(controller.image.topics) == 4
    assert snapshots(machine) == snapshots(machine)[:1]
    assert len(machine.open().image.topics) == 4
    machine.directory.close()


async def test_shutdown_writes_a_snapshot_if_the_next_start_would_replay_many_records(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(controller_module, "REPLAYED_RECORDS_MAX", 40)
    machine = Machine()
    async with machine.running() as controller:
        await create(controller, "t", partitions=30)
        await controller.condense()
        assert snapshots(machine) == []  # a snapshot would hold as many records
        for number in range(8):
            await create(controller, f"deleted-{number}", partitions=10)
            await delete(controller, f"deleted-{number}")
        await controller.condense()
        assert len(snapshots(machine)) == 1
        await controller.condense()
        assert len(snapshots(machine)) == 1


async def test_a_start_that_replays_many_records_is_followed_by_a_snapshot(
    autojump_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine = Machine()
    async with machine.running() as controller:
        for number in range(8):
            await create(controller, f"deleted-{number}", partitions=10)
            await delete(controller, f"deleted-{number}")
    monkeypatch.setattr(controller_module, "SNAPSHOT_AFTER_START_MS", 0)
    async with machine.running():
        await trio.sleep(0.01)
        assert snapshots(machine) == []
    monkeypatch.setattr(controller_module, "REPLAYED_RECORDS_MAX", 40)
    written = trio.Event()
    write_snapshot = Controller.write_snapshot

    async def write_and_tell(controller: Controller) -> None:
        await write_snapshot(controller)
        written.set()

    monkeypatch.setattr(Controller, "write_snapshot", write_and_tell)
    async with machine.running():
        with trio.fail_after(10):
            await written.wait()
    assert len(snapshots(machine)) == 1


async def test_the_voter_set_from_the_log_is_kept_in_snapshots() -> None:
    """The directory is as `kafka-storage format --standalone` leaves it, with one dynamic voter."""
    machine = Machine()
    machine.open()
    me = Voter(ReplicaKey(1, machine.directory_id), (("CONTROLLER", Endpoint("h", 9093)),))
    quorum = quorum_records(Membership(1, VoterSet({1: me})))
    first = SnapshotFile(machine.disk, METADATA, SnapshotId(0, 0), 0)
    for batch in snapshot_batches(
        [], metadata_version=30, epoch=0, last_contained_timestamp_ms=0, control=quorum
    ):
        first.append(batch)
    first.freeze()
    machine.directory.close()
    async with machine.running() as controller:
        await create(controller, "t")
        await controller.write_snapshot()
        state = machine.disk.read_file(f"{METADATA}/quorum-state").decode()
        assert state.endswith('"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}')
    machine.disk.unlink(f"{METADATA}/{snapshot_name(SnapshotId(0, 0))}")
    loaded = load(machine.reopened_log(), VoterSet.of(ReplicaKey(7)), LEVELS)
    assert loaded.history.latest == Membership(1, VoterSet({1: me}))


async def test_the_quorum_state_file_has_kafkas_format() -> None:
    machine = Machine()
    async with machine.running():
        pass
    text = machine.disk.read_file(f"{METADATA}/quorum-state").decode()
    assert text == (
        '{"clusterId":"","leaderId":1,"leaderEpoch":1,"votedId":-1,"appliedOffset":0,'
        '"currentVoters":[{"voterId":1}],"data_version":0}'
    )
    assert QuorumStateData.MAX_VERSION == 1
