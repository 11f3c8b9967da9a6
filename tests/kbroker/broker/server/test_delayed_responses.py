"""Real Produce and Fetch requests that wait in a server's purgatory."""

from dataclasses import replace

import pytest
import trio
import trio.testing

from kbroker.broker.access_rules.call import guarded
from kbroker.broker.apis import apis_of
from kbroker.broker.handlers import fetch
from kbroker.broker.metrics.requests import meter_for
from kbroker.broker.requests.fetch_reader import FetchReader
from kbroker.broker.server.connection import Connection
from kbroker.broker.server.dispatch import Dispatcher
from kbroker.common.network.transport import SocketNetwork
from kbroker.common.releases.release import find_release
from kbroker.config.parsers.authorizer import AuthorizerSettings
from kbroker.security.authorization.authorizer import Authorizer
from kbroker.storage.log_config import LogConfig
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import FetchResponse
from kbroker.wire.messages.produce import ProduceResponse
from tests.kbroker.broker.broker_parts import connection
from tests.kbroker.broker.handlers.data_path import partition_state
from tests.kbroker.broker.handlers.fetching import fill, only, request, wanted

from .harness import REQUEST_BYTES_MAX
from .leader import REPLICAS, TIMEOUT_S, VERSION, Client, Leader, poll, replicate, write

PRODUCE_VERSION_OF_3_9 = 11


@pytest.fixture
async def leader(tmp_path, nursery):
    return Leader(tmp_path, nursery)


@pytest.mark.parametrize("is_together", [True, False])
async def test_the_next_produce_has_no_effect_until_the_delayed_response_is_sent(
    leader, is_together
):
    client = leader.connect()
    for requests in [[write()] * 3] if is_together else [[write()]] * 3:
        await client.send(*requests)
    for offset in range(3):
        assert leader.partition.log_end_offset == offset + 1
        await replicate(leader.partition, offset + 1)
        assert await client.produced() == [(0, offset)]
    assert len(leader.shared.purgatory) == 0


async def test_the_next_produce_has_no_effect_while_the_client_does_not_read_the_response(
    leader, monkeypatch
):
    client = leader.connect()
    await client.send(write(), write())
    transport, is_writable = client.served._transport, trio.Event()
    send_nowait = type(transport).send_nowait

    def send_unless_full(self, data, more):
        if not is_writable.is_set():
            raise BlockingIOError
        return send_nowait(self, data, more)

    monkeypatch.setattr(type(transport), "send_nowait", send_unless_full)
    monkeypatch.setattr(type(transport), "wait_writable", lambda _: is_writable.wait())
    await replicate(leader.partition, 1)
    assert leader.partition.log_end_offset == 1
    is_writable.set()
    assert await client.produced() == [(0, 0)]
    await trio.testing.wait_all_tasks_blocked()
    await replicate(leader.partition, 2)
    assert await client.produced() == [(0, 1)]


async def test_a_produce_waits_for_all_its_partitions_in_any_order(leader, autojump_clock):
    partitions = [leader.partition, *(leader.add("t", i, replicas=REPLICAS) for i in (1, 2))]
    client = leader.connect()
    await client.send(write(0, 1, 2))
    for index in (2, 0, 1):
        assert len(leader.shared.purgatory) == 1
        await replicate(partitions[index], 1)
    assert await client.produced() == [(0, 0)] * 3
    assert trio.current_time() == 0


async def test_only_the_uncommitted_partitions_of_a_produce_time_out(leader, autojump_clock):
    other = leader.add("t", 1, replicas=REPLICAS)
    client = leader.connect()
    await client.send(write(0, 1))
    await replicate(other, 1)
    assert await client.produced() == [(ErrorCode.REQUEST_TIMED_OUT, -1), (0, 0)]
    assert trio.current_time() == client.served.waits_since == TIMEOUT_S
    assert len(leader.partition._commits) == 0


async def test_a_delayed_produce_fails_at_once_when_the_leader_changes(leader, autojump_clock):
    client = leader.connect()
    await client.send(write())
    leader.partition.apply(partition_state(2, REPLICAS, 6))
    assert await client.produced() == [(ErrorCode.NOT_LEADER_OR_FOLLOWER, -1)]
    assert trio.current_time() == 0


async def test_a_delayed_produce_with_acks_0_sends_nothing_and_closes_after_a_failure(leader):
    partition = leader.add("u", config=LogConfig(flush_messages=1))
    client = leader.connect()
    await client.send(write(acks=0, topic="u"), write(acks=0, topic="u"))
    assert partition.log_end_offset == 1
    partition.flushing.advance(1)
    await trio.testing.wait_all_tasks_blocked()
    assert partition.log_end_offset == 2
    partition.remove()
    assert await client.receive(ProduceResponse) is None
    assert len(leader.shared.purgatory) == 0


async def test_a_stopped_connection_sends_its_delayed_response_and_takes_no_other_request(leader):
    client = leader.connect()
    await client.send(write(), write())
    client.served.stop()
    await replicate(leader.partition, 1)
    assert await client.produced() == [(0, 0)]
    assert await client.receive(ProduceResponse) is None
    assert leader.partition.log_end_offset == 1


async def test_a_bad_frame_behind_a_delayed_response_closes_the_connection_after_it(leader):
    client = leader.connect()
    await client.send(write(), then=b"\xff" * 4)
    await replicate(leader.partition, 1)
    assert await client.produced() == [(0, 0)]
    assert await client.receive(ProduceResponse) is None


async def test_closed_connections_leave_nothing_in_the_purgatory_or_the_partition(leader):
    producer, consumer = leader.connect(), leader.connect()
    await producer.send(write())
    await consumer.send(poll())
    partition = leader.partition
    assert (len(leader.shared.purgatory), len(partition._commits)) == (2, 1)
    producer.served.close()
    consumer.served.close()
    assert (len(leader.shared.purgatory), len(partition._commits)) == (0, 0)
    assert not partition._listeners


async def test_a_fetch_that_is_woken_with_too_few_bytes_goes_on_waiting(leader, autojump_clock):
    fill(leader.partition, 1, 1)
    client = leader.connect()
    await client.send(poll(min_bytes=leader.partition.log_size))
    await replicate(leader.partition, 1)
    assert len(leader.shared.purgatory) == 1
    await replicate(leader.partition, 2)
    assert len(only(await client.receive(FetchResponse)).records) == leader.partition.log_size
    assert trio.current_time() == 0
    assert not leader.partition._listeners


@pytest.mark.parametrize("has_metrics", [False, True])
async def test_a_bug_in_a_delayed_response_becomes_an_error_code(
    leader, monkeypatch, caplog, has_metrics
):
    meter = meter_for(leader.dispatcher.plain_route(ApiKey.FETCH, VERSION).api, {})
    if has_metrics:
        leader.dispatcher.add_metrics = lambda api, version, handle: meter.around(handle)
    client = leader.connect()
    await client.send(poll())
    monkeypatch.setattr(FetchReader, "respond", lambda _: 1 / 0)
    leader.partition.wake()
    assert (await client.receive(FetchResponse)).error_code == ErrorCode.UNKNOWN_SERVER_ERROR
    assert "ZeroDivisionError" in caplog.text
    assert meter.requests == int(has_metrics)


async def test_a_fetch_whose_task_is_cancelled_stops_watching_its_partition(leader, autojump_clock):
    with trio.move_on_after(1):
        await fetch.handle(poll(), leader.context(1, VERSION))
    assert not leader.partition._listeners


async def test_a_produce_that_is_committed_before_its_handler_returns_does_not_wait(
    leader, autojump_clock, monkeypatch
):
    other = leader.add("t", 1)

    def append_and_commit(*arguments, **options):
        if leader.partition.log_end_offset:
            leader.partition.advance_high_watermark(1)
        return append(*arguments, **options)

    append = type(other).append_validated
    monkeypatch.setattr(type(other), "append_validated", append_and_commit)
    client = leader.connect()
    await client.send(write(0, 1))
    assert await client.produced() == [(0, 0), (0, 0)]
    assert trio.current_time() == 0


async def test_a_connection_closed_during_its_fetch_leaves_no_waiter(leader, monkeypatch):
    client = leader.connect()

    def read_and_close(reader):
        read(reader)
        client.served.close()

    read = FetchReader.read
    monkeypatch.setattr(FetchReader, "read", read_and_close)
    await client.send(poll())
    assert (len(leader.shared.purgatory), leader.partition._listeners) == (0, {})


async def test_an_overtaken_fetch_that_ends_leaves_its_successor_waiting(leader, autojump_clock):
    first, second = leader.connect(), leader.connect()
    await first.send(request(wanted(), session=(0, 0)))
    session_id = (await first.receive(FetchResponse)).session_id
    await first.send(poll(session=(session_id, 1)))
    await second.send(poll(session=(session_id, 2)))
    first.served.close()
    fill(leader.partition, 1)
    await replicate(leader.partition, 1)
    assert only(await second.receive(FetchResponse)).records
    assert trio.current_time() == 0


async def test_a_follower_that_finds_fewer_batches_than_usual_waits_only_briefly(
    leader, autojump_clock
):
    client = leader.connect()
    await client.send(poll(session=(0, 0), replica_id=2))
    session_id = (await client.receive(FetchResponse)).session_id
    started_s = trio.current_time()
    for epoch, offset, batches in ((1, 0, 1), (2, 1, 3), (3, 4, 1)):
        fill(leader.partition, *[1] * batches)
        await client.send(poll(offset, session=(session_id, epoch), replica_id=2))
        assert only(await client.receive(FetchResponse)).records
    assert trio.current_time() - started_s == pytest.approx(fetch.GATHER_S)


def serve_produce(leader, release, is_allowed):
    """Serve Produce as a release does, behind an authorizer unless `is_allowed` is None."""
    (row,) = [api for api in apis_of(find_release(release)) if api.key is ApiKey.PRODUCE]
    if is_allowed is not None:
        settings = AuthorizerSettings(frozenset(), allows_without_acl=is_allowed)
        row = guarded(row, Authorizer(leader.services.image, settings, lambda: True))
    leader.dispatcher = Dispatcher([row], REQUEST_BYTES_MAX, leader.services)
    leader.shared = replace(leader.shared, dispatcher=leader.dispatcher)


@pytest.mark.parametrize("release", ["4.4", "3.9"])
@pytest.mark.parametrize("is_allowed", [None, True])
async def test_a_hook_can_wait_for_a_delayed_response_in_a_task(leader, release, is_allowed):
    async def hook(asked, ctx, begin):
        response = await begin(asked, ctx)
        response.throttle_time_ms = 7
        return response

    serve_produce(leader, release, is_allowed)
    leader.dispatcher.intercept(ApiKey.PRODUCE, hook)
    client = leader.connect(PRODUCE_VERSION_OF_3_9)
    await client.send(write())
    await replicate(leader.partition, 1)
    assert (await client.receive(ProduceResponse)).throttle_time_ms == 7


@pytest.mark.parametrize("release", ["4.4", "3.9"])
@pytest.mark.parametrize("is_allowed", [None, True, False])
async def test_a_produce_waits_in_the_purgatory_unless_its_access_rule_refuses_it(
    leader, release, is_allowed
):
    serve_produce(leader, release, is_allowed)
    client = leader.connect(PRODUCE_VERSION_OF_3_9)
    await client.send(write())
    is_denied = is_allowed is False
    assert len(leader.shared.purgatory) == leader.partition.log_end_offset == int(not is_denied)
    await replicate(leader.partition, leader.partition.log_end_offset)
    denied = (ErrorCode.TOPIC_AUTHORIZATION_FAILED, -1)
    assert await client.produced() == [denied if is_denied else (0, 0)]


class Steps(trio.abc.Instrument):
    def __init__(self):
        self.names = set()

    def before_task_step(self, task):
        self.names.add(task.name)


@pytest.mark.parametrize("has_sockets", [True, False])
async def test_a_round_of_replication_runs_only_the_tasks_that_read_sockets(
    leader, mock_clock, has_sockets
):
    (listener,) = SocketNetwork().bind("127.0.0.1", 0)
    listener.start(2)

    async def connect():
        if not has_sockets:
            return leader.connect()
        near = await trio.open_tcp_stream(*listener.address)
        served = Connection(await listener.accept(), connection(), leader.shared)
        return Client(near, served)

    producer, follower = await connect(), await connect()
    await follower.send(poll(0, replica_id=2))
    steps = Steps()
    trio.lowlevel.add_instrument(steps)
    await producer.send(write(), write(), write())
    for offset in range(3):
        assert only(await follower.receive(FetchResponse)).high_watermark == offset
        await follower.send(poll(offset + 1, replica_id=2))
        assert await producer.produced() == [(0, offset)]
    trio.lowlevel.remove_instrument(steps)
    for client in (producer, follower):
        client.served.close()
        await client.stream.aclose()
    listener.close()
    ours = {name.split(".")[-2] for name in steps.names if name.startswith("kbroker.")}
    assert ours == {"Readiness"}
