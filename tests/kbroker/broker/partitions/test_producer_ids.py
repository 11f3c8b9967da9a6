"""Producer ids from the controller's blocks."""

from typing import TYPE_CHECKING, Any

import pytest
import trio
import trio.testing

from kbroker.broker.partitions.producer_ids import ProducerIdPool
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.allocate_producer_ids import (
    AllocateProducerIdsRequest,
    AllocateProducerIdsResponse,
)
from tests.kbroker.broker.broker_parts import new_controller_requests

if TYPE_CHECKING:
    from kbroker.wire.message import Request


class Channel:
    """A fake controller that returns blocks of three ids, or an error."""

    def __init__(self, *starts: int, code: ErrorCode = ErrorCode.NONE) -> None:
        self.asked: list[tuple[int, int]] = []
        self._starts = list(starts)
        self._code = code

    async def send(self, request: Request[Any]) -> Any:
        assert isinstance(request, AllocateProducerIdsRequest)
        self.asked.append((request.broker_id, request.broker_epoch))
        await trio.sleep(0.1)
        if self._code:
            return AllocateProducerIdsResponse(error_code=self._code)
        return AllocateProducerIdsResponse(producer_id_start=self._starts.pop(0), producer_id_len=3)


async def test_the_next_block_is_fetched_before_one_runs_out(
    autojump_clock: trio.testing.MockClock,
) -> None:
    channel = Channel(10, 50)
    pool = ProducerIdPool(channel, new_controller_requests(), 4, lambda: 9)
    assert [await pool.next_id() for _ in range(2)] == [10, 11]
    await trio.sleep(1)
    assert channel.asked == [(4, 9)]
    assert await pool.next_id() == 12
    await trio.sleep(1)
    assert channel.asked == [(4, 9)] * 2
    began_s = trio.current_time()
    assert [await pool.next_id() for _ in range(2)] == [50, 51]
    assert trio.current_time() == began_s


async def test_concurrent_producer_id_requests_share_a_block(
    autojump_clock: trio.testing.MockClock,
) -> None:
    channel = Channel(0, 50)
    pool = ProducerIdPool(channel, new_controller_requests(), 4, lambda: 1)
    given: list[int] = []

    async def take() -> None:
        given.append(await pool.next_id())

    async with trio.open_nursery() as nursery:
        for _ in range(5):
            nursery.start_soon(take)
    assert sorted(given) == [0, 1, 2, 50, 51]
    assert len(channel.asked) == 2


async def test_a_refused_producer_id_block_is_returned_as_coordinator_load_in_progress(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """Producers would give up on the controller's own error code."""
    pool = ProducerIdPool(
        Channel(code=ErrorCode.STALE_BROKER_EPOCH), new_controller_requests(), 4, lambda: 1
    )
    with pytest.raises(RequestError) as refused:
        await pool.next_id()
    assert refused.value.code == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS


async def test_a_controller_timeout_is_returned_to_producers_as_coordinator_load_in_progress() -> (
    None
):
    """Java producers before Kafka 3.4 give up on REQUEST_TIMED_OUT."""

    class Nobody:
        async def send(self, request: Request[Any]) -> Any:
            raise RequestError(ErrorCode.REQUEST_TIMED_OUT)

    with pytest.raises(RequestError) as refused:
        await ProducerIdPool(Nobody(), new_controller_requests(), 4, lambda: 1).next_id()
    assert refused.value.code == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
