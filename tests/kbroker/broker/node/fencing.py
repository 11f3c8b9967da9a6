"""Fences several busy transactional producers at once, as Kafka Connect does, on any broker."""

from contextlib import AsyncExitStack
from typing import TYPE_CHECKING

import trio

from kbroker.compat.kit import request_for
from kbroker.compat.kit.producers import TransactionalState
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.add_partitions_to_txn import AddPartitionsToTxnResponse
from kbroker.wire.messages.end_txn import EndTxnResponse
from kbroker.wire.messages.find_coordinator import FindCoordinatorResponse
from kbroker.wire.messages.init_producer_id import InitProducerIdResponse
from kbroker.wire.messages.produce import ProduceResponse

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from tests.sim.simulator.broker import Caller

    Connect = Callable[[int], Awaitable[Caller]]  # to the broker with this id

IDS = 5
RETRY_S = 0.002


class Producer(TransactionalState):
    """A producer with its own connections, to its coordinator and to the partition's leader."""

    def __init__(
        self, name: str, topic: str, coordinator: Caller, leader: Caller, *, is_bumping: bool
    ) -> None:
        super().__init__(name)
        self._topic, self._coordinator, self._leader = topic, coordinator, leader
        self._is_bumping = is_bumping  # as under transaction.version 2
        self._sequence = 0

    async def init(self) -> None:
        assert await _settled(self._init) is ErrorCode.NONE
        self._sequence = 0

    async def commits(self) -> bool:
        """Run a transaction, and return whether it has committed. Errors do not end it early."""
        if not self._is_bumping:
            await _settled(self._add)
        await _settled(self._produce)
        return await _settled(self._commit) is ErrorCode.NONE

    async def _init(self) -> int:
        response = await self._coordinator.call(self.init_request(), InitProducerIdResponse, 4)
        self.adopt(response)
        return response.error_code

    async def _add(self) -> int:
        request = self.add_request(3, {self._topic: [0]})
        response = await self._coordinator.call(request, AddPartitionsToTxnResponse, 3)
        (topic,) = response.results_by_topic_v3_and_below
        return topic.results_by_partition[0].partition_error_code

    async def _produce(self) -> int:
        records = self.batch(b"v", sequence=self._sequence)
        request = request_for.produce(self._topic, records, transactional_id=self.name)
        response = await self._leader.call(request, ProduceResponse, 12 if self._is_bumping else 9)
        code = response.responses[0].partition_responses[0].error_code
        self._sequence += not code
        return code

    async def _commit(self) -> int:
        request, version = self.end_request(committed=True), 5 if self._is_bumping else 3
        response = await self._coordinator.call(request, EndTxnResponse, version)
        if self._is_bumping and not response.error_code:
            self.adopt(response)
            self._sequence = 0
        return response.error_code


async def fence_together(
    connect: Connect, leader_id: int, topic: str, *, rounds: int, is_bumping: bool
) -> list[str]:
    """Return the transactions that began after their producer was fenced, and still committed.

    In each round, every producer commits once and goes on, and a new one takes its id meanwhile.
    """
    late: list[str] = []

    async def run(name: str) -> None:
        async with AsyncExitStack() as stack:

            async def opened(node_id: int) -> Caller:
                caller = await connect(node_id)
                stack.push_async_callback(caller.stream.aclose)
                return caller

            coordinator_id = await _coordinator_id(await opened(leader_id), name)
            old, new = [
                Producer(
                    name,
                    topic,
                    await opened(coordinator_id),
                    await opened(leader_id),
                    is_bumping=is_bumping,
                )
                for _ in range(2)
            ]
            for number in range(rounds):
                await old.init()
                assert await old.commits()
                if await _commits_after_fencing(old, new, number * RETRY_S / 4):
                    late.append(f"{name} in round {number}")

    async with trio.open_nursery() as nursery:
        for number in range(IDS):
            nursery.start_soon(run, f"{topic}-{number}")
    return late


async def _commits_after_fencing(old: Producer, new: Producer, delay_s: float) -> bool:
    fenced = trio.Event()

    async def fence() -> None:
        await trio.sleep(delay_s)
        await new.init()
        fenced.set()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(fence)
        while not fenced.is_set() and await old.commits():
            with trio.move_on_after(RETRY_S):
                await fenced.wait()
    return await old.commits()


async def _coordinator_id(caller: Caller, name: str) -> int:
    request = TransactionalState(name).find_request()
    while True:
        (found,) = (await caller.call(request, FindCoordinatorResponse, 4)).coordinators
        if not found.error_code:
            return found.node_id
        await trio.sleep(0.05)


async def _settled(step: Callable[[], Awaitable[int]]) -> ErrorCode:
    """Repeat a request until its error is not retriable."""
    while True:
        code = ErrorCode(await step())
        if not (code.retriable or code is ErrorCode.CONCURRENT_TRANSACTIONS):
            return code
        await trio.sleep(RETRY_S)
