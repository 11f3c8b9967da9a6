"""Makes each kind of task raise, and checks what that costs."""

import inspect
from pkgutil import resolve_name

import pytest
import trio

from kbroker.common.containment import contained
from kbroker.common.jobs import keep_running
from kbroker.compat.kit import request_for
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.create_topics import CreateTopicsResponse
from kbroker.wire.messages.fetch import FetchResponse
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.offset_commit import OffsetCommitResponse
from kbroker.wire.messages.offset_fetch import OffsetFetchResponse
from tests.kbroker.security.authentication import secured_broker
from tests.sim.simulator.broker import Client, ConnectionEnded, Machine
from tests.sim.simulator.cluster import simulate

from .broker_requests import one
from .context import TrioClock, pass_time
from .log_dirs.two_dirs import TwoDirs, elsewhere
from .node import spread_transactions as transactions
from .node.replicated import LEADER, create_on, in_sync, produce, produce_in_the_end, values_of
from .node.several import NODES, settings
from .share_delivery import share_group
from .transactional import Producer, read_committed

OFTEN = dict.fromkeys(
    [
        "broker.heartbeat.interval.ms",
        "log.cleaner.backoff.ms",
        "log.flush.offset.checkpoint.interval.ms",
        "log.flush.scheduler.interval.ms",
        "log.initial.task.delay.ms",
        "log.retention.check.interval.ms",
        "producer.id.expiration.check.interval.ms",
        "replica.high.watermark.checkpoint.interval.ms",
        "replica.lag.time.max.ms",
    ],
    "1000",
)


class Planted(AssertionError):
    """An assertion, so that each test also shows that its place is not a fatal one."""


@pytest.fixture
def plant(monkeypatch):
    """Return a function that makes `module:name` raise once, and returns the list of its calls."""

    def plant(place, error=Planted):
        module, _, path = place.partition(":")
        holder, _, name = path.rpartition(".")
        owner = resolve_name(f"kbroker.{module}:{holder}")
        assert hasattr(owner, name), f"{place} was renamed or moved. Update its name in this test."
        original, calls = getattr(owner, name), []

        def fail_once(*arguments, **options):
            calls.append(arguments)
            if len(calls) == 1:
                raise error(place)
            return original(*arguments, **options)

        async def fail_once_later(*arguments, **options):
            return await fail_once(*arguments, **options)

        is_async = inspect.iscoroutinefunction(original)
        monkeypatch.setattr(owner, name, fail_once_later if is_async else fail_once)
        return calls

    return plant


def logged(caplog):
    return [str(each.exc_info[1]) for each in caplog.records if each.exc_info]


@pytest.mark.parametrize(
    "place",
    [
        "broker.log_dirs.maintenance:retention",
        "broker.log_dirs.maintenance:Maintenance._flush_overdue",
        "broker.log_dirs.maintenance:Maintenance._expire_producers",
        "broker.log_dirs.maintenance:Maintenance._checkpoint",
        "broker.log_dirs.store:LogStore.take_expired_deletions",
        "broker.log_dirs.cleaner:LogCleaner._dirtiest",
        "broker.log_dirs.failures:FailureWatch._is_suspect",
        "broker.log_dirs.withdrawals:Withdrawals._reassign",
        "broker.log_dirs.moves:Moves._sync_names",
        "broker.replication.isr_changes:check_followers",
        "broker.server.limits:ConnectionLimits.close_idle",
        "broker.server.heap:HeapTrimmer.run",
    ],
)
async def test_a_job_runs_again_after_a_failed_pass(place, plant, caplog, autojump_clock):
    calls = plant(place)
    async with Machine().broker(TopicSpec("t", 1), settings=OFTEN) as client:
        await pass_time(4)
        assert await client.produce("t", one(b"a")) == (ErrorCode.NONE, 0)
        assert len(calls) > 1
    assert logged(caplog) == [place]


@pytest.mark.parametrize(
    "place",
    [
        "broker.server.limits:ConnectionLimits.admit",
        "broker.server.server:Server._add",
        "broker.server.receiving:ReceiveBuffer.receive",
        "broker.server.connection:Connection._wait_for",
        "broker.server.connection:Connection._send_response",
        "broker.server.connection:Connection.resume",
        "broker.requests.delayed:DelayedOperation.try_complete",
    ],
)
async def test_a_failure_in_a_connection_closes_only_that_one(place, plant, caplog, autojump_clock):
    async def use(client):
        await client.call(request_for.fetch("t", 1, min_bytes=1, max_wait_ms=9), FetchResponse, 12)
        await client.call(request_for.create_topic("u", 1), CreateTopicsResponse)

    machine = Machine()
    async with machine.broker(TopicSpec("t", 1), settings={"max.connections": "2"}) as other:
        address = machine.running.addresses[0]
        await other.produce("t", one(b"a"))
        plant(place)
        with pytest.raises(ConnectionEnded):
            await use(Client(await machine.network.connect(*address)))
        with trio.fail_after(10):  # the failed connection does not count toward the limit
            await use(Client(await machine.network.connect(*address)))
        assert await other.produce("t", one(b"b")) == (ErrorCode.NONE, 1)
    assert logged(caplog) == [place]


@pytest.mark.parametrize(
    "place", ["broker.log_dirs.moves:append_assigned", "broker.log_dirs.store:LogStore.exchange"]
)
async def test_a_failed_move_is_cancelled_and_can_be_repeated(place, plant, caplog, autojump_clock):
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1)) as admin:
        await admin.produce("t", b"a")
        (home,), target = machine.holders("t"), elsewhere(machine, "t")
        plant(place)
        await admin.move(target, "t")
        await admin.moved(home, "t")
        await admin.move(target, "t")
        await admin.moved(target, "t")
        assert await admin.values("t") == [b"a"]
    assert logged(caplog) == [place]


async def test_a_move_that_fails_between_its_renames_loses_no_record(plant, autojump_clock):
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1)) as admin:
        await admin.produce("t", b"a")
        plant("storage.log_dir.log_dir:LogDir.promote_future")
        await admin.move(elsewhere(machine, "t"), "t")
        await pass_time(2)
        assert await admin.produce("t", b"b") is not ErrorCode.NONE
    async with machine.two() as admin:
        assert await admin.values("t") == [b"a"]


async def test_a_coordinator_whose_replay_fails_loads_its_log_again(plant, caplog, autojump_clock):
    place = "broker.coordinators.group.shard:GroupShard.replay_written"
    async with Machine().broker(TopicSpec("t", 1)) as client:
        await client.call(FindCoordinatorRequest(coordinator_keys=["g"]), FindCoordinatorResponse)
        plant(place)
        await client.call(request_for.commit("g", "t", {0: 7}), OffsetCommitResponse, 8)
        await pass_time(1)
        response = await client.call(request_for.committed_offsets("g"), OffsetFetchResponse, 8)
    assert response.groups[0].topics[0].partitions[0].committed_offset == 7
    assert logged(caplog) == [place]


@pytest.mark.parametrize(
    "place",
    [
        "broker.replication.fetcher:position",
        "broker.replication.isr_changes:isr_request",
        "broker.node.registration:Registration._send_heartbeat",
        "broker.node.channels.peers:Peers._asked",
    ],
)
def test_a_cluster_recovers_from_a_failed_request_between_nodes(place, plant, caplog):
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2, 3])
        cluster.node(3).kill()
        await in_sync(cluster, 1, 2)
        plant(place)
        await produce_in_the_end(cluster, 1, b"a")
        await trio.sleep(5)
        cluster.node(3).start()
        await in_sync(cluster, 1, NODES)
        assert values_of(cluster.node(3)) == values_of(cluster.node(1))

    simulate(story, nodes=NODES, settings=settings, seed=1, limit_s=100)
    assert logged(caplog) == [place]


def test_a_failed_append_of_a_follower_costs_only_that_replica(plant):
    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2], [1, 2])
        await trio.sleep(2)
        plant("broker.replication.fetcher:append_fetched")
        await produce_in_the_end(cluster, 1, b"a")
        assert (await produce(cluster, 1, b"b", index=1)).error_code == ErrorCode.NONE
        replicas = {each.index: each for each in cluster.node(2).partitions}
        assert replicas[0].offline
        assert replicas[1].log_end_offset == 1

    simulate(story, nodes=NODES, settings=settings, seed=1, limit_s=100)


async def test_a_failed_assertion_of_a_log_in_a_job_ends_the_broker(plant, autojump_clock):
    plant("storage.log.retention:_rules")
    with pytest.raises(ExceptionGroup) as stopped:
        async with Machine().broker(TopicSpec("t", 1), settings=OFTEN):
            await pass_time(4)
    assert stopped.group_contains(Planted)


async def test_a_failure_during_a_cancellation_is_contained_and_the_cancellation_is_not(caplog):
    with trio.CancelScope() as scope, contained("a job"):
        scope.cancel()
        try:
            await trio.lowlevel.checkpoint()
        except trio.Cancelled as cancelled:
            raise BaseExceptionGroup("", [cancelled, Planted()]) from None
    assert scope.cancelled_caught
    assert caplog.messages == ["a job failed"]


async def test_a_failed_flush_costs_only_its_replica(plant, autojump_clock):
    async with Machine().broker(TopicSpec("t", 2, {"flush.messages": "1"})) as client:
        plant("broker.partitions.flusher:finish_flush", KeyError)
        assert (await client.produce("t", one(b"a")))[0] is ErrorCode.KAFKA_STORAGE_ERROR
        assert await client.produce("t", one(b"a"), index=1) == (ErrorCode.NONE, 0)


@pytest.mark.parametrize(
    "place",
    [
        "broker.coordinators.transaction.marker_sender:_writable",
        "broker.coordinators.transaction.marker_writer:MarkerWriter.write",
        "broker.coordinators.transaction.marker_writer:Written.wait",
    ],
)
def test_a_transaction_completes_after_a_failed_marker(place, plant, caplog):
    plant(place)
    is_repeated = place.endswith(".wait")  # that marker was written before the failure
    transactions.assert_markers_arrive(12, is_commit=True, markers_max=1 + is_repeated)
    assert logged(caplog) == [place]


@pytest.mark.parametrize(
    "place",
    [
        "broker.coordinators.transaction.shard:TransactionShard.on_deadline",
        "broker.coordinators.transaction.shard:TransactionShard.decide_fence",
        "broker.coordinators.transaction.shard:TransactionShard.committed",
        "broker.coordinators.transaction.shard:TransactionShard.decide_completion",
        "broker.coordinators.transaction.marker_sender:MarkerSender.send",
    ],
)
async def test_a_timed_out_transaction_ends_after_a_failure(place, plant, caplog, autojump_clock):
    async with Machine().broker(TopicSpec("t", 1), clock=TrioClock()) as client:
        producer = Producer(client, "slow", timeout_ms=1000)
        await producer.init()
        await producer.send("t", b"a")
        plant(place)
        await trio.sleep(25)
        assert (await producer.state()).transaction_state == "CompleteAbort"
        assert (await read_committed(client, "t")).last_stable_offset == 2
    assert logged(caplog) == [place]


async def test_a_job_that_keeps_failing_pauses_between_its_attempts(autojump_clock):
    times = []

    async def job():
        times.append(trio.current_time())
        if len(times) < 3:
            raise Planted

    await keep_running("a job", job)
    assert times == [0, 1, 2]


def test_a_failed_truncation_costs_only_that_replica(plant, caplog):
    place = "broker.replication.truncator:truncate"

    async def story(cluster):
        await cluster.ready()
        await create_on(cluster, [1, 2, 3], [2, 1, 3])
        await produce_in_the_end(cluster, 1, b"a")
        cluster.network.cut([1], [2, 3])
        await produce(cluster, 1, b"lost", acks=LEADER)
        await trio.sleep(15)  # until broker 2 leads
        await produce_in_the_end(cluster, 2, b"b")
        await produce(cluster, 2, b"c", index=1, acks=LEADER)
        replicas = {each.index: each for each in cluster.node(1).partitions}
        plant(place)
        cluster.network.heal()
        await trio.sleep(8)
        assert replicas[0].offline
        assert replicas[1].log_end_offset == 1

    simulate(story, nodes=NODES, settings=settings, seed=1, limit_s=100)
    assert logged(caplog) == [place]


async def test_a_move_finishes_after_a_failed_directory_assignment(plant, caplog, autojump_clock):
    machine, place = TwoDirs(), "broker.log_dirs.assignments:send_assignments"
    async with machine.two(TopicSpec("t", 1)) as admin:
        target = elsewhere(machine, "t")
        calls = plant(place)
        await admin.move(target, "t")
        await pass_time(2)
        await admin.moved(target, "t")
    assert (len(calls), logged(caplog)) == (2, [place])


def test_a_produce_can_be_retried_after_a_failed_verification(plant, caplog):
    place = "broker.coordinators.transaction.gate:TransactionGate._answer_of"

    async def story(cluster):
        producer = await transactions.begin(cluster, 12)
        where = await transactions.end(cluster, producer, 12, is_commit=True)
        index, leader = (await transactions.led_by_others(cluster, where)).popitem()
        await trio.sleep(1)
        plant(place)
        async with transactions.calling(cluster, leader) as producer.caller:
            for code in (ErrorCode.NOT_ENOUGH_REPLICAS, ErrorCode.NONE):
                response = await producer.send(transactions.TOPIC, b"a", index=index)
                assert response.error_code == code

    simulate(story, nodes=transactions.CONTROLLER, settings=transactions.settings, limit_s=100)
    assert logged(caplog) == [place]


async def test_a_share_partition_is_loaded_again_after_a_failure(plant, caplog, autojump_clock):
    place = "broker.share_delivery.partition:SharePartition._expire_locks"
    async with share_group.running() as rig:
        session = await rig.session()
        await rig.produce(2)
        await session.fetch()
        plant(place)
        await trio.sleep(31)
        assert [each[:2] for each in await session.fetch()] == [(0, 1)]
    assert logged(caplog) == [place]


async def test_a_failure_while_securing_closes_only_that_connection(plant, caplog, autojump_clock):
    place = "broker.server.securing:Securing.secure"
    async with secured_broker.running("SASL_PLAINTEXT", {"max.connections": "1"}) as rig:

        async def ask_versions():
            stream = await rig.machine.network.connect(*rig.machine.running.addresses[0])
            await Client(stream).call(ApiVersionsRequest(), ApiVersionsResponse, 0)

        await pass_time(1)
        plant(place)
        with pytest.raises(ConnectionEnded):
            await ask_versions()
        with trio.fail_after(10):
            await ask_versions()
    assert logged(caplog) == [place]
