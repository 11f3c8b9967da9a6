"""A connection goes on to its next Produce while earlier ones wait for a default sync."""

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from kbroker.broker.requests.memory import RequestMemory
from kbroker.broker.requests.results import completed
from kbroker.broker.requests.services import CloseConnection
from kbroker.broker.server import owed_responses
from kbroker.broker.server.connection_state import CLOSED
from kbroker.broker.server.encoding import ChunkedFrame
from kbroker.broker.server.owed_responses import OwedResponses
from kbroker.compat.kit import request_for
from kbroker.storage.log.flush import begin_flush, finish_flush
from kbroker.storage.log_config import LogConfig
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import FetchResponse
from kbroker.wire.messages.produce import ProduceResponse
from tests.kbroker.broker.handlers.data_path import batch, partition_state

from .harness import framed
from .leader import TIMEOUT_S, VERSION, Leader, poll, write

DEFAULT_SYNC = LogConfig(flush_messages=1, syncs_by_default=True)


@pytest.fixture
async def leader(tmp_path, nursery):
    made = Leader(tmp_path, nursery)
    made.first, made.second = (made.add("s", index, config=DEFAULT_SYNC) for index in (0, 1))
    return made


def to(index=0, value=b"x", acks=-1, **options):
    records = batch(value, **options)
    return request_for.produce(
        "s", records, partition=index, acks=acks, timeout_ms=TIMEOUT_S * 1000
    )


async def sync(*partitions):
    for partition in partitions:
        plan = begin_flush(partition.log)
        plan.run()
        finish_flush(partition.log, plan)
        partition.flushed(plan.end_offset)
    await wait_all_tasks_blocked()


async def offsets(client, count):
    """Return the base offsets of the next responses, none of which may have an error."""
    results = [each for _ in range(count) for each in await client.produced()]
    assert {code for code, _ in results} == {0}
    return [offset for _, offset in results]


def has_response(client):
    return bool(client.stream.transport._incoming.content)


@pytest.mark.parametrize("is_together", [True, False])
async def test_pipelined_batches_share_one_sync_and_none_is_acknowledged_before_it(
    leader, is_together
):
    client = leader.connect()
    for requests in [[to()] * 200] if is_together else [[to()]] * 200:
        await client.send(*requests)
    assert leader.first.log_end_offset == 200
    assert not client.served.is_idle
    assert not has_response(client)
    await sync(leader.first)
    assert await offsets(client, 200) == list(range(200))
    assert client.served.is_idle
    assert not len(leader.shared.purgatory)


async def test_a_response_waits_for_the_earlier_one_of_a_slower_partition(leader):
    client = leader.connect()
    await client.send(to(0), to(1), to(1), to(0))
    await sync(leader.second)
    assert not has_response(client)
    await sync(leader.first)
    assert await offsets(client, 4) == [0, 0, 1, 1]


async def test_an_error_keeps_its_place_and_the_run_goes_on(leader):
    client, damaged = leader.connect(), to()
    damaged.topic_data[0].partition_data[0].records[-1] ^= 1
    await client.send(to(), damaged, to())
    assert (leader.first.log_end_offset, has_response(client)) == (2, False)
    await sync(leader.first)
    expected = [(0, 0)], [(ErrorCode.CORRUPT_MESSAGE, -1)], [(0, 1)]
    assert tuple([await client.produced() for _ in range(3)]) == expected


async def test_all_owed_batches_fail_in_order_if_another_broker_becomes_the_leader(leader):
    client = leader.connect()
    await client.send(to(0), to(1), to(0))
    leader.first.apply(partition_state(2, leader_epoch=6))
    await sync(leader.second)
    codes = [(await client.produced())[0][0] for _ in range(3)]
    assert codes == [ErrorCode.NOT_LEADER_OR_FOLLOWER, 0, ErrorCode.NOT_LEADER_OR_FOLLOWER]


def with_a_second_partition_of_a_producer():
    both = to(0)
    both.topic_data += to(1, producer=(7, 0, 0)).topic_data
    return both


@pytest.mark.parametrize(
    "make",
    [
        lambda: to(producer=(7, 0, 0)),
        with_a_second_partition_of_a_producer,
        lambda: to(acks=1),
        lambda: to(acks=0),
        lambda: to(value=bytes(200_000)),
    ],
    ids=["producer id", "producer id in a later batch", "acks=1", "acks=0", "large"],
)
async def test_another_kind_of_produce_has_no_effect_until_nothing_is_owed(leader, make, nursery):
    client = leader.connect()
    await client.send(to(0), to(1))
    nursery.start_soon(client.send, make())
    await wait_all_tasks_blocked()
    await sync(leader.first)
    assert (leader.first.log_end_offset, leader.second.log_end_offset) == (1, 1)
    await sync(leader.second)
    assert await offsets(client, 2) == [0, 0]
    assert leader.first.log_end_offset == 2


async def test_no_batch_is_stored_behind_an_unacknowledged_one_with_a_producer_id(leader):
    client = leader.connect()
    await client.send(to(producer=(7, 0, 0)), to(producer=(7, 0, 1)), to(), to())
    for end_offset in (1, 2, 4):
        assert leader.first.log_end_offset == end_offset
        await sync(leader.first)
    assert await offsets(client, 4) == [0, 1, 2, 3]


async def test_requests_do_not_overlap_under_an_explicit_flush_setting(leader):
    explicit = leader.add("e", config=LogConfig(flush_messages=1))
    client = leader.connect()
    await client.send(to(), write(topic="e"), write(topic="e"))
    assert explicit.log_end_offset == 0
    await sync(leader.first)
    assert explicit.log_end_offset == 1


async def test_a_request_of_another_api_sees_all_earlier_writes_committed(leader):
    client, fetch = leader.connect(), poll()
    fetch.topics[0].topic, fetch.max_wait_ms = "s", 0
    await client.send(to(), to(), fetch, to())
    assert leader.first.log_end_offset == 2
    await sync(leader.first)
    assert await offsets(client, 2) == [0, 1]
    (topic,) = (await client.receive(FetchResponse)).responses
    assert topic.partitions[0].high_watermark == 2


@pytest.mark.parametrize("limit", ["OWED_MAX", "OWED_BYTES_MAX"])
async def test_a_full_queue_takes_further_requests_as_responses_leave_it(
    leader, monkeypatch, limit
):
    size = len(framed(to(), VERSION, 1)) - 4
    monkeypatch.setattr(owed_responses, limit, 3 if limit == "OWED_MAX" else 3 * size)
    client = leader.connect()
    await client.send(to(1), *[to()] * 6)
    assert leader.first.log_end_offset == 2
    await sync(leader.second)
    assert leader.first.log_end_offset == 3
    await sync(leader.first)
    await sync(leader.first)
    assert await offsets(client, 7) == [0, *range(6)]


async def test_no_further_request_is_taken_once_the_oldest_has_waited_for_a_second(
    leader, autojump_clock
):
    client = leader.connect()
    for _ in range(4):
        await client.send(to())
        await trio.sleep(0.4)
    assert leader.first.log_end_offset == 3
    await sync(leader.first)
    assert leader.first.log_end_offset == 4


async def test_batches_beyond_the_bytes_of_one_turn_still_share_a_sync(leader, monkeypatch):
    for module in ("server.connection", "handlers.produce"):
        monkeypatch.setattr(f"kbroker.broker.{module}.ORDINARY_BYTES", 1000)
    client = leader.connect()
    await client.send(*[to(value=bytes(600))] * 10)
    assert leader.first.log_end_offset == 10


async def test_no_batch_overtakes_one_that_a_fault_rule_delays(leader):
    released, seen = trio.Event(), []

    async def later(request, ctx, handle):
        await released.wait()
        return await completed(handle(to(value=b"late"), ctx))

    def delay_second(request, ctx, handle):
        seen.append(request)
        return later(request, ctx, handle) if len(seen) == 2 else handle(request, ctx)

    leader.dispatcher.intercept(ApiKey.PRODUCE, delay_second)
    client = leader.connect()
    await client.send(to(), to(), to())
    await sync(leader.first)
    assert (len(seen), leader.first.log_end_offset) == (2, 1)
    released.set()
    await wait_all_tasks_blocked()
    for _ in range(2):
        await sync(leader.first)
    assert await offsets(client, 3) == [0, 1, 2]


async def test_a_fault_rule_that_disconnects_takes_no_response_from_earlier_requests(leader):
    seen = []

    async def disconnect():
        await trio.lowlevel.checkpoint()
        raise CloseConnection("a fault rule says so")

    def drop_third(request, ctx, handle):
        seen.append(request)
        return disconnect() if len(seen) == 3 else handle(request, ctx)

    leader.dispatcher.intercept(ApiKey.PRODUCE, drop_third)
    client = leader.connect()
    await client.send(*[to()] * 4)
    await sync(leader.first)
    assert await offsets(client, 2) == [0, 1]
    assert await client.receive(ProduceResponse) is None
    assert leader.first.log_end_offset == 2


@pytest.mark.parametrize(
    "bad", [b"\xff\xff\xff\xff", b"\0\0\0\3\0\0\0"], ids=["bad size", "truncated header"]
)
async def test_a_malformed_request_ends_the_connection_after_the_owed_responses(leader, bad):
    client = leader.connect()
    await client.send(to(), to(), then=bad)
    await sync(leader.first)
    assert await offsets(client, 2) == [0, 1]
    assert await client.receive(ProduceResponse) is None


@pytest.mark.logs_tracebacks
async def test_a_request_only_waits_if_the_check_for_an_overlap_fails(leader, monkeypatch, caplog):
    client = leader.connect()
    await client.send(to())
    with monkeypatch.context() as patch:
        patch.setattr("kbroker.broker.handlers.produce.has_producer_id", lambda _: 1 / 0)
        await client.send(to())
    assert "ZeroDivisionError" in caplog.text
    for end_offset in (1, 2):
        assert leader.first.log_end_offset == end_offset
        await sync(leader.first)
    assert await offsets(client, 2) == [0, 1]


async def test_a_throttled_client_gets_its_responses_at_once_and_then_waits(leader, autojump_clock):
    client = leader.connect()
    await client.send(to(), to())
    client.served.info.throttled_until_s = 3
    await client.send(to())
    await sync(leader.first)
    assert await offsets(client, 2) == [0, 1]
    assert (trio.current_time(), leader.first.log_end_offset) == (0, 2)
    await trio.sleep(3.1)
    assert leader.first.log_end_offset == 3


async def test_owed_responses_are_sent_while_there_is_no_memory_for_the_next_request(leader):
    memory = RequestMemory(10)
    object.__setattr__(leader.shared, "memory", memory)
    memory.hold(10)
    client, third = leader.connect(), framed(to(), VERSION, 1)
    await client.send(to(), to(), then=third[:10])
    await sync(leader.first)
    assert await offsets(client, 2) == [0, 1]
    memory.give_back(10)
    await client.send(then=third[10:])
    assert leader.first.log_end_offset == 3


async def test_responses_keep_their_order_while_the_socket_is_full(leader, monkeypatch):
    client = leader.connect()
    await client.send(to(0), to(1), to(1))
    transport, is_writable = client.served._transport, trio.Event()
    send_nowait = type(transport).send_nowait

    def send_unless_full(self, data, more):
        if self is transport and not is_writable.is_set():
            raise BlockingIOError
        return send_nowait(self, data, more)

    monkeypatch.setattr(type(transport), "send_nowait", send_unless_full)
    monkeypatch.setattr(type(transport), "wait_writable", lambda _: is_writable.wait())
    await sync(leader.first)
    await sync(leader.second)
    await client.send(to(0))
    assert leader.first.log_end_offset == 1
    is_writable.set()
    assert await offsets(client, 3) == [0, 0, 1]
    await wait_all_tasks_blocked()
    assert leader.first.log_end_offset == 2


async def test_a_stop_sends_what_is_owed_and_takes_no_further_request(leader):
    client = leader.connect()
    await client.send(to(0), to(1))
    client.served.stop()
    await client.send(to(0))
    await sync(leader.first)
    await sync(leader.second)
    assert await offsets(client, 2) == [0, 0]
    assert await client.receive(ProduceResponse) is None
    assert leader.first.log_end_offset == 1


async def test_a_client_that_only_stops_sending_gets_what_is_owed(leader, monkeypatch):
    client = leader.connect()
    await client.send(to(), to())
    served = client.served
    with monkeypatch.context() as patch:
        patch.setattr(type(served._transport), "receive_nowait", lambda *_: 0)
        served.read(trio.current_time())
    await sync(leader.first)
    assert await offsets(client, 2) == [0, 1]
    assert served.state is CLOSED


async def test_a_closed_connection_leaves_nothing_in_the_purgatory(leader):
    client = leader.connect()
    await client.send(*[to()] * 3)
    assert len(leader.shared.purgatory) == 3
    client.served.close()
    assert not len(leader.shared.purgatory)


async def test_a_response_in_chunks_is_taken_alone(leader):
    owed, chunked = OwedResponses(leader.shared.purgatory, print), ChunkedFrame([b"c"])
    for response in (b"a", b"b", chunked, b"d"):
        owed.add(memoryview(b"\0\0"), response, is_last=False)
    assert [owed.take() for _ in range(3)] == [b"ab", chunked, b"d"]
    assert not owed
