"""A fake leader with scripted responses, for real fetchers."""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.compat.kit.frames import sized
from kbroker.wire import codec, frame
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.messages.fetch import (
    FetchableTopicResponse,
    FetchRequest,
    FetchResponse,
    PartitionData,
)
from kbroker.wire.messages.list_offsets import (
    ListOffsetsPartitionResponse,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopicResponse,
)
from tests.kbroker.broker.cluster_image import topic_id
from tests.kbroker.client.peer import api_versions

if TYPE_CHECKING:
    from kbroker.common.network.transport import Stream
    from kbroker.wire.message import Message

VERSIONS: Final[dict[int, tuple[int, int]]] = {ApiKey.FETCH: (4, 18), ApiKey.LIST_OFFSETS: (1, 11)}
REQUESTS: Final[dict[int, type[Message]]] = {
    ApiKey.FETCH: FetchRequest,
    ApiKey.LIST_OFFSETS: ListOffsetsRequest,
}
TOPIC_ID: Final = topic_id("t")
SESSION: Final = 77


class Asked:
    """A request that waits for the test to respond."""

    def __init__(self, line: Line, header: frame.RequestHeader, request: Message) -> None:
        self._line = line
        self._header = header
        self.request = request

    @property
    def positions(self) -> dict[int, tuple[int, int]]:
        """Return the fetch offset and last fetched epoch of each partition in the Fetch."""
        assert isinstance(self.request, FetchRequest)
        return {
            each.partition: (each.fetch_offset, each.last_fetched_epoch)
            for topic in self.request.topics
            for each in topic.partitions
        }

    @property
    def starts(self) -> dict[int, int]:
        """Return the log start offset of each partition in the Fetch."""
        assert isinstance(self.request, FetchRequest)
        return {
            each.partition: each.log_start_offset
            for topic in self.request.topics
            for each in topic.partitions
        }

    @property
    def forgotten(self) -> list[int]:
        assert isinstance(self.request, FetchRequest)
        return [i for topic in self.request.forgotten_topics_data for i in topic.partitions]

    def respond(self, response: Message, *, cut_after: int | None = None) -> None:
        """Send a response. With `cut_after`, close the connection after that many bytes."""
        key, version = self._header.api_key, self._header.api_version
        header = frame.response_header(key, version, self._header.correlation_id)
        content = sized(header + codec.encode(response, version))
        self._line.say(content[:cut_after])
        if cut_after is not None:
            self._line.end()

    def answer(self, *partitions: PartitionData, cut_after: int | None = None) -> None:
        """Respond to a Fetch with these partitions."""
        assert isinstance(self.request, FetchRequest)
        topic = FetchableTopicResponse(topic_id=TOPIC_ID, partitions=list(partitions))
        response = FetchResponse(session_id=SESSION, responses=[topic] if partitions else [])
        self.respond(response, cut_after=cut_after)

    def tell_offset(self, offset: int) -> None:
        """Respond to a ListOffsets with this offset."""
        answer = ListOffsetsPartitionResponse(partition_index=0, offset=offset, timestamp=-1)
        topic = ListOffsetsTopicResponse(name="t", partitions=[answer])
        self.respond(ListOffsetsResponse(topics=[topic]))


class Line:
    """The leader's end of a connection (a Stream of the fetcher's)."""

    def __init__(self, leader: Leader) -> None:
        self._leader = leader
        self._said = bytearray()
        self._is_over = False
        self._news = trio.Event()

    def say(self, content: bytes) -> None:
        self._said += content
        self._news.set()

    def end(self) -> None:
        self._is_over = True
        self._news.set()

    async def send_all(self, data: bytes) -> None:
        await trio.lowlevel.checkpoint()
        view = memoryview(data)[4:]
        header = frame.parse_request_header(view)
        if header.api_key == ApiKey.API_VERSIONS:
            self.say(api_versions(header.correlation_id, header.api_version, VERSIONS))
            return
        request = codec.decode(
            REQUESTS[header.api_key], header.api_version, view, header.body_position
        )
        self._leader.put(Asked(self, header, request))

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        while not (self._said or self._is_over):
            self._news = trio.Event()
            await self._news.wait()
        await trio.lowlevel.checkpoint()
        content, self._said = bytes(self._said), bytearray()
        return content

    async def aclose(self) -> None:
        await trio.lowlevel.checkpoint()


class Leader:
    """A fake leader whose `asked` returns the requests in order."""

    def __init__(self) -> None:
        self._put, self._take = trio.open_memory_channel[Asked](100)
        self.connections = 0

    async def connect(self, host: str, port: int) -> Stream:
        await trio.lowlevel.checkpoint()
        self.connections += 1
        return Line(self)

    def put(self, asked: Asked) -> None:
        self._put.send_nowait(asked)

    async def asked(self) -> Asked:
        return await self._take.receive()
