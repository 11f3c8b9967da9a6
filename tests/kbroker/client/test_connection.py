"""Version negotiation and error messages of a client connection."""

import errno
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.client.connection import Connection
from kbroker.client.errors import (
    BrokerError,
    ClientError,
    Disconnected,
    Unsupported,
    check,
    is_retriable,
)
from kbroker.compat.kit.frames import sized
from kbroker.wire import codec, frame
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse

from .peer import Peer, api_versions

if TYPE_CHECKING:
    from kbroker.common.network.transport import Stream


async def open_to(peer: Peer) -> Connection:
    async def connect(host: str, port: int) -> Stream:
        await trio.lowlevel.checkpoint()
        return peer

    return await Connection.open("broker", 9092, connect)


async def test_the_highest_api_version_that_both_sides_support_is_used() -> None:
    def answer(key: int, version: int, correlation_id: int) -> bytes:
        if key == ApiKey.API_VERSIONS:
            return api_versions(correlation_id, version, {ApiKey.HEARTBEAT: (0, 2)})
        header = frame.response_header(key, version, correlation_id)
        return sized(header + codec.encode(HeartbeatResponse(error_code=27), version))

    peer = Peer(answer)
    connection = await open_to(peer)
    response = await connection.ask(HeartbeatRequest(group_id="g"), HeartbeatResponse)
    assert response.error_code == 27
    assert peer.versions == [(ApiKey.API_VERSIONS, 3), (ApiKey.HEARTBEAT, 2)]


async def test_api_versions_is_retried_with_version_0_on_an_older_broker() -> None:
    def answer(key: int, version: int, correlation_id: int) -> bytes:
        if version:
            return api_versions(correlation_id, 0, {}, ErrorCode.UNSUPPORTED_VERSION)
        return api_versions(correlation_id, 0, {ApiKey.METADATA: (0, 9)})

    connection = await open_to(Peer(answer))
    assert connection.version(ApiKey.METADATA) == 9
    with pytest.raises(Unsupported):
        connection.version(ApiKey.HEARTBEAT)


async def test_a_request_that_the_broker_does_not_support_fails_with_the_api_name() -> None:
    peer = Peer(lambda key, version, id_: api_versions(id_, version, {ApiKey.METADATA: (99, 99)}))
    connection = await open_to(peer)
    with pytest.raises(ClientError, match="does not support Metadata in any version from 4 to 12"):
        await connection.ask(MetadataRequest(), MetadataResponse)


@pytest.mark.parametrize(
    ("bytes_", "error", "sentence"),
    [
        (b"", Disconnected, "closed the connection"),
        (b"\0\0\0\x10\0\0", Disconnected, "closed the connection"),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", ClientError, "does not speak Kafka's protocol"),
        (sized(b"\0\0\0\1\xff"), ClientError, "does not speak Kafka's protocol"),
        (sized(b"\0\0\0\7"), ClientError, "a different request than the one it was sent"),
    ],
)
async def test_a_malformed_response_raises_an_error_and_closes_the_connection(
    bytes_: bytes, error: type[ClientError], sentence: str
) -> None:
    peer = Peer(lambda key, version, correlation_id: bytes_)
    with pytest.raises(error, match=sentence):
        await open_to(peer)
    assert peer.is_closed


async def test_an_api_versions_error_closes_the_connection() -> None:
    peer = Peer(lambda key, version, id_: api_versions(id_, version, {}, ErrorCode.INVALID_REQUEST))
    with pytest.raises(BrokerError, match="refused to negotiate versions"):
        await open_to(peer)
    assert peer.is_closed


async def test_an_unencodable_request_raises_an_error_and_keeps_the_connection_open() -> None:
    peer = Peer(lambda key, version, id_: api_versions(id_, version, {ApiKey.HEARTBEAT: (0, 2)}))
    connection = await open_to(peer)
    with pytest.raises(ClientError, match="The Heartbeat request cannot be encoded: "):
        await connection.ask(HeartbeatRequest(group_id="g" * 40_000), HeartbeatResponse)
    with pytest.raises(ClientError, match="The Heartbeat request cannot be encoded: "):
        await connection.tell(HeartbeatRequest(group_id="g" * 40_000))
    assert connection.is_open
    assert not peer.is_closed


class Stuck(Peer):
    """A Peer that responds to ApiVersions and then stops reading."""

    async def send_all(self, data: bytes) -> None:
        if self.versions:
            await trio.sleep_forever()
        await super().send_all(data)


def serving_heartbeats(key: int, version: int, correlation_id: int) -> bytes:
    return api_versions(correlation_id, version, {ApiKey.HEARTBEAT: (0, 2)})


async def test_a_one_way_request_times_out_if_the_broker_does_not_read_it(
    autojump_clock: object,
) -> None:
    peer = Stuck(serving_heartbeats)
    connection = await open_to(peer)
    with pytest.raises(Disconnected, match="has not taken Heartbeat within 30 s"):
        await connection.tell(HeartbeatRequest(group_id="g"))
    assert not connection.is_open
    assert peer.is_closed


async def test_cancelling_a_partly_sent_one_way_request_closes_the_connection(
    autojump_clock: object,
) -> None:
    peer = Stuck(serving_heartbeats)
    connection = await open_to(peer)
    with trio.move_on_after(1):
        await connection.tell(HeartbeatRequest(group_id="g"))
    assert not connection.is_open
    assert peer.is_closed


async def test_a_request_times_out_if_the_broker_does_not_respond(autojump_clock: object) -> None:
    class Silent(Peer):
        async def receive_some(self, max_bytes: int | None = None) -> bytes:
            await trio.sleep_forever()
            raise AssertionError

    peer = Silent(lambda key, version, correlation_id: b"")
    with pytest.raises(Disconnected, match="has not answered ApiVersions within 30 s"):
        await open_to(peer)
    assert peer.is_closed


@pytest.mark.parametrize(
    ("failure", "sentence"),
    [
        (
            ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused"),
            "broker:9092: Connection refused.",
        ),
        (OSError("all attempts failed"), "broker:9092: all attempts failed."),
    ],
)
async def test_a_failed_connection_attempt_reports_the_address_and_the_cause(
    failure: OSError, sentence: str
) -> None:
    async def connect(host: str, port: int) -> Stream:
        await trio.lowlevel.checkpoint()
        raise failure

    with pytest.raises(Disconnected) as raised:
        await Connection.open("broker", 9092, connect)
    assert str(raised.value) == f"No broker answers at {sentence}"


def test_an_error_code_becomes_a_broker_error_with_a_message() -> None:
    check(0, "x")
    with pytest.raises(BrokerError) as raised:
        check(ErrorCode.NOT_LEADER_OR_FOLLOWER, "Partition t-0")
    assert str(raised.value).startswith("Partition t-0: ")
    assert str(raised.value).endswith("(NOT_LEADER_OR_FOLLOWER).")
    assert is_retriable(raised.value)
    with pytest.raises(BrokerError, match="UNKNOWN_SERVER_ERROR"):
        check(9999, "x")


async def test_correlation_ids_start_over_after_the_largest_int32() -> None:
    sent = []

    def answer(key: int, version: int, correlation_id: int) -> bytes:
        if key == ApiKey.API_VERSIONS:
            return serving_heartbeats(key, version, correlation_id)
        sent.append(correlation_id)
        header = frame.response_header(key, version, correlation_id)
        return sized(header + codec.encode(HeartbeatResponse(), version))

    connection = await open_to(Peer(answer))
    connection._correlation_id = 2**31 - 2
    for _ in range(3):
        await connection.ask(HeartbeatRequest(group_id="g"), HeartbeatResponse)
    assert sent == [2**31 - 1, 0, 1]
