"""Hostile requests against a whole broker.

Each gets a decodable response with a fitting error code, or its connection is closed. The broker
goes on serving other clients.
"""

import logging
import os
import random
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.apis import apis_of
from kbroker.common.releases.release import DEFAULT
from kbroker.compat.kit.frames import body_position, request_frame, sized
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.wire import codec
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.message import Struct
from kbroker.wire.messages.join_group import JoinGroupRequest
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse
from kbroker.wire.messages.produce import ProduceRequest
from tests.kbroker.broker.hostile_requests import Hostile
from tests.kit.seeds import slow_after_first
from tests.kit.streams import next_frame
from tests.sim.simulator.broker import Caller, Machine
from tests.sim.simulator.clock import patient_clock

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Iterator

    from kbroker.broker.requests.api import Api
    from kbroker.wire.message import Message
    from tests.sim.simulator.clock import BusyThreads
    from tests.sim.simulator.network import MemoryStream

SEEDS = int(os.environ.get("KBROKER_HOSTILE_SEEDS", "10"))
REQUESTS = 300
PIPELINED = 30
SETTINGS = {"group.min.session.timeout.ms": "1000", "num.partitions": "2"}
TOPICS = (
    TopicSpec("t", 3),
    TopicSpec("compacted", 1, {"cleanup.policy": "compact"}),
    TopicSpec("stamped", 1, {"message.timestamp.type": "LogAppendTime"}),
)
# An unregistered broker would refuse nearly every request without examining it.
ASKED = [api for api in apis_of(DEFAULT) if api.key != ApiKey.UNREGISTER_BROKER]
# Virtual time after which a request counts as unanswered. No request here waits that long.
FORGOTTEN_S = 100.0


@pytest.fixture
def clock(busy_threads: BusyThreads) -> trio.testing.MockClock:
    """Provide a clock that jumps only after tasks and worker threads have been idle for a while."""
    return patient_clock(busy_threads, autojump_threshold=0.003)


class World:
    """A broker and the seeded generator of its requests."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self._machine = Machine(seed)
        self._address = ("", 0)
        self.hostile = Hostile(self.rng, ())

    @asynccontextmanager
    async def broker(self) -> AsyncIterator[None]:
        """Run the broker, and check at the end that it still responds."""
        async with self._machine.broker(*TOPICS, settings=SETTINGS) as client:
            self._address = client.stream.transport.peer_address
            metadata = await client.call(MetadataRequest(topics=None), MetadataResponse)
            self.hostile = Hostile(self.rng, [topic.topic_id for topic in metadata.topics])
            yield
            # A request may have lowered max.connections, which closes the first connection.
            client = Caller(await self.connect())
            assert (await client.call(MetadataRequest(topics=[]), MetadataResponse)).brokers

    async def connect(self) -> MemoryStream:
        return await self._machine.network.connect(*self._address)

    def ask(self) -> Asked:
        """Generate a request of a random API and version."""
        api = self.rng.choice(ASKED)
        version = self.rng.randint(api.min_version, api.max_version)
        return Asked(api, version, self.hostile.request(api.request, version))


class Asked:
    """One request, with the checks of its response."""

    def __init__(self, api: Api, version: int, request: Message) -> None:
        self._api = api
        self._version = version
        self._request = request
        self.has_answer = not (isinstance(request, ProduceRequest) and request.acks == 0)

    def __repr__(self) -> str:
        return f"{self._request} v{self._version}"

    def framed(self, correlation_id: int) -> bytes:
        return sized(request_frame(self._request, self._version, correlation_id, "hostile"))

    async def answer(self, stream: MemoryStream, correlation_id: int) -> Message | None:
        """Read and check the next response. Return None if the broker closed the connection."""
        with trio.move_on_after(FORGOTTEN_S) as forgotten:
            answer = await next_frame(stream)
        assert not forgotten.cancelled_caught, f"no answer to {self}"
        if answer is None:
            return None
        view = memoryview(answer)
        key, version = self._api.key, self._version
        position = body_position(key, version, view, correlation_id)
        response = codec.decode(self._api.response, version, view, position)
        assert codec.encode(response, version) == view[position:]
        if not self._fails_in_kafka_too():
            unknown = ErrorCode.UNKNOWN_SERVER_ERROR
            assert unknown not in _error_codes(response), f"{self}: {response}"
        return response

    def _fails_in_kafka_too(self) -> bool:
        """Return whether this is a static join, which may fail unexpectedly in Kafka too."""
        request = self._request
        return isinstance(request, JoinGroupRequest) and request.group_instance_id is not None


def _error_codes(value: object) -> Iterator[int]:
    """Yield all error codes in a response, at any depth."""
    if isinstance(value, list):
        for element in value:
            yield from _error_codes(element)
    elif isinstance(value, Struct):
        for name in value.__slots__:
            if name == "error_code":
                yield getattr(value, name)
            else:
                yield from _error_codes(getattr(value, name))


@pytest.mark.parametrize("seed", slow_after_first(range(SEEDS)))
async def test_any_request_gets_a_response_or_closes_its_connection(
    seed: int, clock: trio.testing.MockClock, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.ERROR)
    world = World(seed)
    answered = 0
    async with world.broker():
        for _ in range(REQUESTS):
            asked = world.ask()
            stream = await world.connect()
            await stream.send_all(asked.framed(7))
            response = await asked.answer(stream, 7) if asked.has_answer else None
            await stream.aclose()
            assert not caplog.records, f"{asked}: {caplog.text}"
            if response is not None:
                answered += 1
                world.hostile.learn(response)
    assert answered > REQUESTS // 2


@pytest.mark.parametrize("seed", slow_after_first(range(SEEDS)))
async def test_pipelined_random_requests_get_their_responses_in_order(
    seed: int, clock: trio.testing.MockClock, caplog: pytest.LogCaptureFixture
) -> None:
    """Responses end at the first request that closes the connection. Some clients leave early."""
    caplog.set_level(logging.ERROR)
    world = World(seed)
    answered = 0

    async def pipeline() -> None:
        nonlocal answered
        stream = await world.connect()
        asked = [world.ask() for _ in range(PIPELINED)]
        packet = b"".join(each.framed(i) for i, each in enumerate(asked))
        answers = [(i, each) for i, each in enumerate(asked) if each.has_answer]
        if world.rng.random() < 0.3:
            answers = answers[: world.rng.randrange(PIPELINED)]
        async with trio.open_nursery() as nursery:
            nursery.start_soon(_send, stream, packet)
            for i, each in answers:
                if await each.answer(stream, i) is None:
                    break
                answered += 1
            nursery.cancel_scope.cancel()
        await stream.aclose()

    async with world.broker():
        for _ in range(3):
            async with trio.open_nursery() as nursery:
                for _ in range(4):
                    nursery.start_soon(pipeline)
    assert not caplog.records, caplog.text
    assert answered > PIPELINED


async def _send(stream: MemoryStream, packet: bytes) -> None:
    with suppress(trio.BrokenResourceError):  # one of the requests may close the connection
        await stream.send_all(packet)


@pytest.mark.parametrize("seed", slow_after_first(range(SEEDS)))
async def test_damaged_requests_cause_no_logged_server_errors(
    seed: int, clock: trio.testing.MockClock, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.ERROR)
    world = World(seed)
    async with world.broker():
        for _ in range(REQUESTS):
            packet = world.hostile.damaged(world.ask().framed(7))
            stream = await world.connect()
            await stream.send_all(packet)
            with trio.move_on_after(1.0):  # it may now wait for weeks, or expect no response
                await next_frame(stream)
            await stream.aclose()
            assert not caplog.records, f"{packet!r}: {caplog.text}"
