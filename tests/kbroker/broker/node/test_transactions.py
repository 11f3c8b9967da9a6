"""Transactions on a whole broker: timeouts, expiry, and restarts."""

import errno
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage import file_names
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.list_transactions import (
    ListTransactionsRequest,
    ListTransactionsResponse,
)
from tests.kbroker.broker.context import TrioClock
from tests.kbroker.broker.transactional import EXPLICIT, Producer, read_committed
from tests.sim.simulator.broker import Machine

if TYPE_CHECKING:
    from tests.sim.simulator.broker import Client

TOPIC = TopicSpec("t", partitions=2)
MINUTE_S = 60


async def stable_end(client: Client, index: int = 0) -> int:
    """Return the last stable offset, once the markers that are on their way are synced."""
    await trio.sleep(0.001)  # virtual time waits for threads
    return (await read_committed(client, "t", index=index)).last_stable_offset


async def test_a_transaction_that_takes_too_long_is_aborted_and_its_producer_fenced(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with Machine().broker(TOPIC, clock=TrioClock()) as client:
        slow = Producer(client, "slow", timeout_ms=5_000)
        assert await slow.init() is ErrorCode.NONE
        assert (await slow.send("t", b"1")).error_code == 0
        await trio.sleep(4.9)
        assert (await slow.state()).transaction_state == "Ongoing"
        assert await stable_end(client) == 0
        await trio.sleep(10.2)  # Kafka checks every ten seconds
        assert (await slow.state()).transaction_state == "CompleteAbort"
        assert await stable_end(client) == 2
        late = await slow.send("t", b"2", sequence=1)
        assert late.error_code == ErrorCode.INVALID_PRODUCER_EPOCH
        assert await slow.end() is ErrorCode.INVALID_TXN_STATE
        assert await slow.init() is ErrorCode.NONE
        assert (await slow.send("t", b"2")).base_offset == 2
        assert await slow.end() is ErrorCode.NONE
        assert await stable_end(client) == 4


async def test_without_verification_a_retry_after_its_marker_does_not_block_later_batches() -> None:
    settings = {"transaction.partition.verification.enable": "false"}
    async with Machine().broker(TOPIC, settings=settings) as client:
        producer = Producer(client, "late")
        await producer.init()
        await producer.add("t", 0)
        await producer.send("t", b"1", version=11)
        assert await producer.end(version=EXPLICIT) is ErrorCode.NONE
        assert (await producer.send("t", b"1", version=11)).base_offset == 0
        await producer.add("t", 0)
        following = await producer.send("t", b"2", sequence=1, version=11)
        assert (following.error_code, following.base_offset) == (0, 2)


async def test_an_open_transaction_can_be_continued_and_committed_after_a_restart(
    autojump_clock: trio.testing.MockClock,
) -> None:
    machine = Machine()
    async with machine.broker(TOPIC) as client:
        producer = Producer(client, "on and on")
        await producer.init()
        assert (await producer.send("t", b"1")).base_offset == 0
    async with machine.broker() as client:
        producer.caller = client
        assert (await producer.state()).transaction_state == "Ongoing"
        assert await stable_end(client) == 0
        assert (await producer.send("t", b"2", sequence=1)).base_offset == 1
        assert (await producer.send("t", b"3", index=1)).base_offset == 0
        assert await producer.end() is ErrorCode.NONE
        assert [await stable_end(client, index) for index in (0, 1)] == [3, 2]


async def test_a_transaction_timeout_keeps_running_across_a_restart(
    autojump_clock: trio.testing.MockClock,
) -> None:
    machine = Machine()
    async with machine.broker(TOPIC, clock=TrioClock()) as client:
        producer = Producer(client, "slow", timeout_ms=60_000)
        await producer.init()
        await producer.send("t", b"1")
        await trio.sleep(50)
    async with machine.broker(clock=TrioClock()) as client:
        producer.caller = client
        assert (await producer.state()).transaction_state == "Ongoing"
        await trio.sleep(21)
        assert (await producer.state()).transaction_state == "CompleteAbort"


async def test_an_unused_transactional_id_expires(
    autojump_clock: trio.testing.MockClock,
) -> None:
    settings = {
        "transactional.id.expiration.ms": str(5 * MINUTE_S * 1000),
        "transaction.remove.expired.transaction.cleanup.interval.ms": str(MINUTE_S * 1000),
    }
    async with Machine().broker(TOPIC, settings=settings, clock=TrioClock()) as client:
        idle, busy = Producer(client, "idle"), Producer(client, "busy")
        for producer in (idle, busy):
            await producer.init()
        await trio.sleep(5 * MINUTE_S - 10)
        await busy.init()
        assert (await idle.state()).error_code == 0
        await trio.sleep(MINUTE_S + 11)
        assert (await idle.state()).error_code == ErrorCode.TRANSACTIONAL_ID_NOT_FOUND
        assert (await busy.state()).error_code == 0
        assert await idle.init() is ErrorCode.NONE
        assert idle.epoch == 0


async def test_a_transactional_id_with_a_future_timestamp_does_not_block_the_expiry_of_others(
    autojump_clock: trio.testing.MockClock,
) -> None:
    settings = {
        "transaction.state.log.num.partitions": "1",
        "transactional.id.expiration.ms": str(5 * MINUTE_S * 1000),
        "transaction.remove.expired.transaction.cleanup.interval.ms": str(MINUTE_S * 1000),
    }
    clock = TrioClock()
    clock.ahead_ms = 1_000_000 * MINUTE_S * 1000
    names = ["of the future", "idle"]
    async with Machine().broker(TOPIC, settings=settings, clock=clock) as client:
        for name in names:
            await Producer(client, name).init()
            clock.ahead_ms = 0
        await trio.sleep(7 * MINUTE_S)
        codes = [(await Producer(client, name).state()).error_code for name in names]
        assert codes == [ErrorCode.NONE, ErrorCode.TRANSACTIONAL_ID_NOT_FOUND]


@pytest.mark.parametrize(
    ("request_", "expected"),
    [
        ({}, {"one", "two", "three"}),
        ({"state_filters": ["Ongoing"]}, {"one"}),
        ({"state_filters": ["Ongoing", "Empty", "No"]}, {"one", "two"}),
        ({"duration_filter": 1_000}, {"one", "two", "three"}),
        ({"duration_filter": 60_000, "state_filters": ["Ongoing"]}, set()),
        ({"transactional_id_pattern": "t.*"}, {"two", "three"}),
        ({"transactional_id_pattern": "t"}, set()),
        ({"transactional_id_pattern": ""}, {"one", "two", "three"}),
    ],
)
async def test_list_transactions_filters_by_state_duration_and_id_pattern(
    autojump_clock: trio.testing.MockClock, request_: dict[str, object], expected: set[str]
) -> None:
    async with Machine().broker(TOPIC, clock=TrioClock()) as client:
        producers = [Producer(client, name) for name in ("one", "two", "three")]
        for producer in producers:
            await producer.init()
        await producers[0].send("t", b"1")
        await producers[2].send("t", b"1", index=1)
        await producers[2].end()
        await trio.sleep(5)
        request = ListTransactionsRequest(**request_)  # type: ignore[arg-type]
        found = await client.call(request, ListTransactionsResponse, 2)
        assert found.error_code == 0
        assert {each.transactional_id for each in found.transaction_states} == expected
        unknown = [each for each in request.state_filters if each == "No"]
        assert found.unknown_state_filters == unknown


async def test_an_invalid_transactional_id_pattern_is_rejected() -> None:
    async with Machine().broker() as client:
        request = ListTransactionsRequest(transactional_id_pattern="(")
        found = await client.call(request, ListTransactionsResponse, 2)
        assert found.error_code == ErrorCode.INVALID_REGULAR_EXPRESSION


async def test_a_commit_marker_completes_a_waiting_read_committed_fetch(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """The marker makes the whole transaction count toward min_bytes, not only its own bytes."""
    machine = Machine()
    async with machine.broker(TOPIC) as client:
        producer = Producer(client, "p")
        await producer.init()
        await producer.send("t", b"v" * 1000)
        address = client.stream.transport.peer_address
        reader = type(client)(await machine.network.connect(*address))
        async with trio.open_nursery() as nursery:

            async def read() -> None:
                began = trio.current_time()
                answer = await read_committed(reader, "t", min_bytes=500, max_wait_ms=60_000)
                assert answer.records
                assert trio.current_time() - began == pytest.approx(5)

            nursery.start_soon(read)
            await trio.sleep(5)
            assert await producer.end() is ErrorCode.NONE


async def test_an_abort_that_hits_a_full_disk_completes_on_a_retry(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """The marker itself may still fit into the last block of the log, but not its index entry."""
    machine = Machine()
    async with machine.broker(TOPIC) as client:
        producer = Producer(client, "p")
        await producer.init()
        assert (await producer.send("t", b"1")).error_code == 0
        machine.disk.fail_next("create", errno.ENOSPC, file_names.TXN_INDEX)
        assert await producer.end(is_commit=False) is ErrorCode.NONE
        assert (await producer.state()).transaction_state == "PrepareAbort"
        await trio.sleep(1)
        assert (await producer.state()).transaction_state == "CompleteAbort"
        found = await read_committed(client, "t")
        assert (found.error_code, found.last_stable_offset) == (0, 2)
        assert len(found.aborted_transactions or ()) == 1
        assert (await producer.send("t", b"2")).base_offset == 2


async def test_a_produce_before_v12_needs_add_partitions_to_txn_first(
    autojump_clock: trio.testing.MockClock,
) -> None:
    async with Machine().broker(TOPIC) as client:
        producer = Producer(client, "old")
        await producer.init()
        unknown = await producer.add("t", 0, 7)
        assert unknown == [
            ErrorCode.OPERATION_NOT_ATTEMPTED,
            ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ]
        refused = await producer.send("t", b"1", version=11)
        assert refused.error_code == ErrorCode.TRANSACTION_ABORTABLE
        assert await producer.add("t", 0) == [ErrorCode.NONE]
        assert (await producer.send("t", b"1", version=11)).base_offset == 0
        epoch = producer.epoch
        assert await producer.end(version=EXPLICIT) is ErrorCode.NONE
        assert producer.epoch == epoch
        assert await stable_end(client) == 2
