"""Forwarding of requests to a controller that dies or is replaced."""

from contextlib import nullcontext
from functools import partial
from typing import TYPE_CHECKING, cast

import pytest
import trio

from kbroker.broker.node.channels.controller_channel import QuorumChannel
from kbroker.common.security.principal import ANONYMOUS
from kbroker.compat.kit import request_for
from kbroker.compat.kit.frames import sized
from kbroker.controller.channel import Caller
from kbroker.controller.raft.voters import Endpoint
from kbroker.wire import codec, frame
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.create_topics import (
    CreatableTopicResult,
    CreateTopicsResponse,
)
from kbroker.wire.messages.describe_quorum import (
    DescribeQuorumResponse,
    DescribeQuorumResponsePartitionData,
    DescribeQuorumResponseTopicData,
)
from kbroker.wire.messages.envelope import EnvelopeResponse
from tests.kbroker.client.peer import Peer, api_versions

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.controller.controller import Controller
    from kbroker.wire.message import Message

VERSION = 7
SERVED: dict[int, tuple[int, int]] = {
    ApiKey.CREATE_TOPICS: (2, VERSION),
    ApiKey.DESCRIBE_QUORUM: (0, 2),
    ApiKey.ENVELOPE: (0, 0),
}


class Follower:
    """A node of the quorum that knows its leader."""

    is_active = has_outdated_leader = False
    applied_offset = 0

    def __init__(self) -> None:
        self.epoch = 1
        self.leader_endpoint = Endpoint("controller", 9093)
        self._listeners: list[Callable[[], object]] = []

    def add_listener(self, listener: Callable[[], object]) -> None:
        self._listeners.append(listener)

    def elect(self) -> None:
        self.epoch += 1
        for listener in self._listeners:
            listener()


class Leader:
    """The active controller, which creates a topic once."""

    def __init__(self, on_describe: Callable[[], object] = lambda: None) -> None:
        self.lives = 0  # connections from before the last restart are dead
        self._on_describe = on_describe
        self._has_created = False

    async def connect(self, host: str, port: int) -> Peer:
        await trio.lowlevel.checkpoint()
        return Peer(partial(self._answer, self.lives))

    def _answer(self, life: int, key: int, version: int, correlation_id: int) -> bytes:
        if life != self.lives:
            raise trio.BrokenResourceError
        if key == ApiKey.API_VERSIONS:
            return api_versions(correlation_id, version, SERVED)
        response: Message
        if key == ApiKey.DESCRIBE_QUORUM:
            self._on_describe()
            partition = DescribeQuorumResponsePartitionData(high_watermark=0)
            topic = DescribeQuorumResponseTopicData(partitions=[partition])
            response = DescribeQuorumResponse(topics=[topic])
        else:
            response = EnvelopeResponse(response_data=self._create())
        header = frame.response_header(key, version, correlation_id)
        return sized(header + codec.encode(response, version))

    def _create(self) -> bytes:
        code = ErrorCode.TOPIC_ALREADY_EXISTS if self._has_created else ErrorCode.NONE
        self._has_created = True
        response = CreateTopicsResponse(topics=[CreatableTopicResult(name="t", error_code=code)])
        header = frame.response_header(ApiKey.CREATE_TOPICS, VERSION, 0)
        return header + codec.encode(response, VERSION)


async def create(channel: QuorumChannel) -> int:
    """Create a topic through the channel and return the error code."""
    request = request_for.create_topic("t", 1, 0)
    return (
        (await channel.forward(request, Caller(ANONYMOUS, "10.0.0.1", "test", VERSION)))
        .topics[0]
        .error_code
    )


def channel_of(follower: Follower, leader: Leader) -> QuorumChannel:
    return QuorumChannel(cast("Controller", follower), leader.connect, request_timeout_ms=30_000)


@pytest.mark.parametrize("is_succeeded", [False, True], ids=["it dies", "another is elected"])
async def test_a_forwarded_request_keeps_its_response_if_the_controller_then_fails(
    is_succeeded: bool, autojump_clock: trio.testing.MockClock
) -> None:
    """If it were retried, the next controller would respond that the topic exists."""
    follower = Follower()

    def go() -> None:
        if is_succeeded:
            follower.elect()
        raise trio.BrokenResourceError

    channel = channel_of(follower, Leader(go))
    assert await create(channel) == ErrorCode.NONE
    await channel.close()


async def test_a_controller_restart_discards_all_pooled_connections_at_once(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """Heartbeats use the same connections, and a long delay would get the broker fenced."""
    leader = Leader()
    channel = channel_of(Follower(), leader)
    async with trio.open_nursery() as clients:
        for _ in range(100):
            clients.start_soon(create, channel)
    leader.lives += 1
    began_s = trio.current_time()
    await create(channel)
    assert trio.current_time() - began_s < 1
    await channel.close()


@pytest.mark.parametrize(("elected_s", "is_created"), [(59, True), (61, False)])
async def test_forwarding_goes_on_for_a_minute_whatever_the_socket_timeout_is(
    elected_s: int, is_created: bool, autojump_clock: trio.testing.MockClock
) -> None:
    leader, began_s = Leader(), trio.current_time()

    async def connect(host: str, port: int) -> Peer:
        if trio.current_time() < began_s + elected_s:
            await trio.sleep_forever()
        return await leader.connect(host, port)

    channel = QuorumChannel(cast("Controller", Follower()), connect, request_timeout_ms=500)
    with nullcontext() if is_created else pytest.raises(RequestError):
        assert await create(channel) == ErrorCode.NONE
    assert trio.current_time() - began_s == pytest.approx(min(elected_s, 60), abs=0.6)
    await channel.close()
