"""A whole broker on a simulated disk and network, and a plain client that speaks the wire to it."""

import random
import struct
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

import trio

from kbroker.broker.apis import apis_of
from kbroker.broker.node.broker import Broker
from kbroker.broker.node.settings import BrokerSettings
from kbroker.client.connection import node_versions
from kbroker.common.releases.release import DEFAULT
from kbroker.compat.kit import request_for
from kbroker.compat.kit.frames import body_position, request_frame, sized
from kbroker.config import BrokerConfig
from kbroker.wire import codec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import FetchResponse
from kbroker.wire.messages.produce import (
    ProduceResponse,
)

from .disk import SimDisk
from .network import MemoryNetwork

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Mapping

    from kbroker.common.clock import Clock
    from kbroker.common.network.transport import Stream
    from kbroker.common.releases.release import Release
    from kbroker.config.parsers.topic_spec import TopicSpec
    from kbroker.wire.message import Message

    from .network import MemoryStream

DATA = "/data"


NEWEST_SERVED: dict[int, int] = {api.key: api.max_version for api in apis_of(DEFAULT)}


class ConnectionEnded(Exception):
    """The broker closed the connection, or has gone."""


class Caller:
    """One connection; requests one after the other, at the newest version that is served."""

    def __init__(self, stream: Stream, release: Release = DEFAULT, host: str | None = None) -> None:
        self._release = release
        self.stream = stream
        self.host = host
        self._correlation_id = 0
        self._answered_id = 0
        self._received = bytearray()

    async def call[T: Message](
        self, request: Message, response: type[T], version: int | None = None
    ) -> T:
        """Send a request and return its response. Raises ConnectionEnded."""
        assert request.API_KEY is not None
        version = NEWEST_SERVED.get(request.API_KEY, 0) if version is None else version
        await self.send(request, version)
        return await self.receive(request.API_KEY, response, version)

    def _served(self, api_key: int, version: int) -> int:
        """Lower a version to the highest that an older release has."""
        if self._release is DEFAULT:
            return version
        return min(version, node_versions(self._release)[api_key][1])

    async def receive[T: Message](self, api_key: int, response: type[T], version: int) -> T:
        """Read the response to the oldest outstanding request. Raises ConnectionEnded."""
        version = self._served(api_key, version)
        (size,) = struct.unpack(">i", await self._read(4))
        answer = memoryview(await self._read(size))
        self._answered_id += 1
        position = body_position(api_key, version, answer, self._answered_id)
        return codec.decode(response, version, answer, position)

    async def send(self, request: Message, version: int) -> None:
        """Send a request without waiting for its response. Raises ConnectionEnded."""
        assert request.API_KEY is not None
        version = self._served(request.API_KEY, version)
        self._correlation_id += 1
        frame = request_frame(request, version, self._correlation_id, "sim")
        try:
            await self.stream.send_all(sized(frame))
        except trio.BrokenResourceError as error:
            raise ConnectionEnded from error

    async def _read(self, size: int) -> bytes:
        received = self._received
        while len(received) < size:
            try:
                chunk = await self.stream.receive_some()
            except trio.BrokenResourceError as error:
                raise ConnectionEnded from error
            if not chunk:
                raise ConnectionEnded
            received += chunk
        content = bytes(received[:size])
        del received[:size]
        return content

    async def produce(
        self, topic: str, batch: bytes, *, index: int = 0, acks: int = -1
    ) -> tuple[ErrorCode, int]:
        """Produce one batch and return (error code, base offset)."""
        request = request_for.produce(topic, batch, partition=index, acks=acks)
        response = await self.call(request, ProduceResponse, 12)
        answer = response.responses[0].partition_responses[0]
        return ErrorCode(answer.error_code), answer.base_offset

    async def fetch(self, topic: str, offset: int, *, index: int = 0) -> memoryview:
        """Fetch the raw batches from an offset on."""
        request = request_for.fetch(
            topic,
            offset,
            partition=index,
            partition_max_bytes=50 << 20,
            min_bytes=1,
            max_bytes=50 << 20,
        )
        response = await self.call(request, FetchResponse, 12)
        answer = response.responses[0].partitions[0]
        assert answer.error_code == 0, ErrorCode(answer.error_code)
        assert isinstance(answer.records, memoryview)
        return answer.records


class Client(Caller):
    """A client in the broker's own event loop."""

    stream: MemoryStream


class Machine:
    """A disk and a network that outlive the brokers that run on them."""

    def __init__(self, seed: int = 1) -> None:
        self.rng = random.Random(seed)
        self.disk = SimDisk(self.rng)
        self.disk.make_dir(DATA)
        self.disk.fsync_dir("/")
        self.network = MemoryNetwork()
        self.reserve_bytes = 0

    @asynccontextmanager
    async def broker(
        self,
        *topics: TopicSpec,
        settings: Mapping[str, str] | None = None,
        clock: Clock | None = None,
    ) -> AsyncIterator[Client]:
        """Start a broker on this machine's data and yield a client connected to it."""
        config = BrokerConfig(
            {
                "listeners": "PLAINTEXT://broker:0",
                "group.initial.rebalance.delay.ms": "0",
                "offsets.topic.num.partitions": "3",
                "log.index.size.max.bytes": "4096",
                **(settings or {}),
            },
        )
        broker = self.running = Broker(
            BrokerSettings(config, DATA, topics=topics, reserve_bytes=self.reserve_bytes),
            disk=self.disk,
            network=self.network,
            rng=self.rng,
            clock=clock,
        )
        async with broker:
            yield Client(await self.network.connect(*broker.addresses[0]))
