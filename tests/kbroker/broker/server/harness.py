"""One server connection with handlers that a test can block and release."""

from typing import TYPE_CHECKING

import trio

from kbroker.broker.handlers import api_versions
from kbroker.broker.requests.api import OPEN, Api, serve
from kbroker.broker.server.buffers import BufferPool
from kbroker.broker.server.connection import Connection, Shared
from kbroker.broker.server.dispatch import Dispatcher
from kbroker.broker.server.purgatory import Purgatory
from kbroker.broker.server.readiness import Readiness
from kbroker.compat.kit.frames import request_frame, sized
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.api_versions import ApiVersionsRequest
from kbroker.wire.messages.fetch import (
    FetchableTopicResponse,
    FetchRequest,
    FetchResponse,
    PartitionData,
)
from kbroker.wire.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from kbroker.wire.messages.produce import ProduceRequest, ProduceResponse, TopicProduceResponse
from kbroker.wire.records.feature_level_record import FeatureLevelRecord
from tests.kbroker.broker.broker_parts import connection, new_services
from tests.kbroker.broker.cluster_image import ClusterImage
from tests.kit.streams import next_frame, receive_up_to
from tests.sim.simulator.network import MemoryStream, link

if TYPE_CHECKING:
    from collections.abc import Coroutine

    from kbroker.broker.requests.services import RequestContext
    from kbroker.storage.disk.interface import FileRange
    from kbroker.wire.message import Message

REQUEST_BYTES_MAX = 1 << 20
IMAGE_OFFSET = 7


class Harness:
    """One connection with handlers that a test can block and release."""

    def __init__(self, buffers: BufferPool | None = None, queued_bytes_max: int = -1) -> None:
        self.seen: list[object] = []
        self.gates: dict[str, trio.Event] = {}
        self.left: list[str] = []  # the delayed responses that were abandoned
        self.fetch_records: FileRange | None = None
        self.fetch_partitions = 1  # each has these records
        self.produced_topic = ""  # sets the size of Produce responses
        cluster = ClusterImage()
        level = FeatureLevelRecord(name="group.version", feature_level=1)
        cluster.image.apply([level], IMAGE_OFFSET, 1)
        services = new_services(image=cluster.image)
        services.api_versions = api_versions.rows([(18, 0, 4)])
        services.supported_features = {"group.version": (0, 1), "metadata.version": (7, 30)}
        self.dispatcher = Dispatcher(
            self.apis(), REQUEST_BYTES_MAX, services, queued_request_bytes_max=queued_bytes_max
        )
        client, server = link()
        self.stream = MemoryStream(client)
        self._transport = server
        self._buffers = buffers or BufferPool()
        self.connection: Connection  # set by run()

    async def run(self) -> None:
        """Serve the connection until it ends."""
        ended = trio.Event()
        async with trio.open_nursery() as nursery:
            shared = new_shared(self.dispatcher, nursery, self._buffers, lambda _: ended.set())
            self.connection = Connection(self._transport, connection(), shared)
            try:
                await ended.wait()
            finally:
                self.connection.close()
            nursery.cancel_scope.cancel()

    def apis(self) -> tuple[Api, ...]:
        return (
            serve(ApiVersionsRequest, 0, 4, api_versions.handle, rule=OPEN),
            serve(HeartbeatRequest, 0, 4, self.heartbeat, rule=OPEN),
            serve(ProduceRequest, 3, 13, self.produce, rule=OPEN),
            serve(FetchRequest, 4, 18, self.fetch, rule=OPEN),
        )

    def gate(self, name: str) -> trio.Event:
        return self.gates.setdefault(name, trio.Event())

    async def heartbeat(self, request: HeartbeatRequest, ctx: RequestContext) -> HeartbeatResponse:
        self.seen.append(request.group_id)
        await self.gate(request.group_id).wait()
        if request.member_id == "fail":
            raise ZeroDivisionError("a bug")
        return HeartbeatResponse(error_code=ErrorCode.REBALANCE_IN_PROGRESS)

    def produce(
        self, request: ProduceRequest, ctx: RequestContext
    ) -> ProduceResponse | Coroutine[object, object, ProduceResponse] | None:
        name = request.transactional_id or ""
        self.seen.append(name)
        if request.acks == 0:
            return None
        response = ProduceResponse(
            throttle_time_ms=request.timeout_ms,
            responses=[TopicProduceResponse(name=self.produced_topic)],
        )
        return response if not name else self._held(name, response)

    async def _held(self, name: str, response: ProduceResponse) -> ProduceResponse:
        try:
            await self.gate(name).wait()
        except trio.Cancelled:
            self.left.append(name)
            raise
        return response

    def fetch(self, request: FetchRequest, ctx: RequestContext) -> FetchResponse:
        partitions = [PartitionData(records=self.fetch_records)] * self.fetch_partitions
        return FetchResponse(responses=[FetchableTopicResponse(topic="t", partitions=partitions)])

    async def send(self, request: Message, version: int, correlation_id: int) -> None:
        await self.stream.send_all(framed(request, version, correlation_id))

    async def receive(self) -> bytes:
        """Return the next response, without its size prefix."""
        frame = await next_frame(self.stream)
        assert frame is not None, "the connection is closed"
        return frame

    async def receive_exactly(self, size: int) -> bytes:
        content = await receive_up_to(self.stream, size)
        assert len(content) == size, f"connection closed after {len(content)} of {size} bytes"
        return content

    async def next_correlation_id(self) -> int:
        return int.from_bytes((await self.receive())[:4], "big")


def new_shared(dispatcher, nursery, buffers=None, closed=lambda _: None) -> Shared:
    purgatory = Purgatory(nursery)
    return Shared(
        dispatcher=dispatcher,
        buffers=buffers or BufferPool(),
        memory=dispatcher.memory,
        disk_threads=trio.CapacityLimiter(1),
        readiness=Readiness(nursery, purgatory),
        purgatory=purgatory,
        unsent=dispatcher.unsent,
        closed=closed,
    )


def framed(request: Message, version: int, correlation_id: int) -> bytes:
    return sized(request_frame(request, version, correlation_id, "test"))


def produce(name: str | None = None, *, acks: int = 1, tag: int = 0) -> ProduceRequest:
    return ProduceRequest(transactional_id=name, acks=acks, timeout_ms=tag)
