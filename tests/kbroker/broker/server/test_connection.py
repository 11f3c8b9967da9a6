"""A server connection: whole frames, responses in request order, bounds, and a clean close."""

import struct
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import pytest
import trio
import trio.testing

from kbroker.broker.requests.services import CloseConnection, RequestContext
from kbroker.broker.server.buffers import (
    LENT_BUFFERS_MAX,
    POOLED_BUFFER_BYTES,
    BufferPool,
)
from kbroker.broker.server.connection import (
    REQUESTS_A_TURN_MAX,
)
from kbroker.compat.kit import request_for
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.wire import codec
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from kbroker.wire.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from tests.kbroker.broker.broker_parts import connection
from tests.sim.simulator.network import WINDOW_BYTES

from .harness import REQUEST_BYTES_MAX, Harness, framed, produce

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.wire.message import Message


async def test_requests_that_arrive_byte_by_byte_get_responses(harness: Harness) -> None:
    for byte in framed(produce(), 9, 1) + framed(produce(), 9, 2):
        await harness.stream.send_all(bytes([byte]))
        await trio.testing.wait_all_tasks_blocked()
    assert [await harness.next_correlation_id(), await harness.next_correlation_id()] == [1, 2]


async def test_many_requests_in_one_packet_are_answered_in_order(harness: Harness) -> None:
    await harness.stream.send_all(b"".join(framed(produce(), 9, i) for i in range(50)))
    assert [await harness.next_correlation_id() for _ in range(50)] == list(range(50))


async def test_requests_that_span_pooled_buffers_are_received_whole(harness: Harness) -> None:
    request = produce("x" * 30_000)
    harness.gate("x" * 30_000).set()
    big = HeartbeatRequest(group_id="g", member_id="m" * 32_000)
    harness.gate("g").set()
    for i in range(30):  # more than one pooled buffer in flight at once, and frames across its end
        await harness.send(request, 9, 2 * i)
        await harness.send(big, 4, 2 * i + 1)
    assert [await harness.next_correlation_id() for _ in range(60)] == list(range(60))


async def test_a_waiting_request_mutes_the_connection(harness: Harness) -> None:
    await harness.send(HeartbeatRequest(group_id="slow"), 4, 1)
    await harness.send(produce(), 9, 2)
    await trio.testing.wait_all_tasks_blocked()
    assert harness.seen == ["slow"]
    harness.gate("slow").set()
    assert [await harness.next_correlation_id(), await harness.next_correlation_id()] == [1, 2]


@pytest.mark.parametrize("packets", [1, 3])
@pytest.mark.parametrize("acks", [0, 1])
async def test_a_produce_has_no_effect_until_the_one_before_it_has_its_response(
    harness: Harness, acks: int, packets: int
) -> None:
    requests = (produce("first"), produce("second"), produce(acks=acks))
    frames = [framed(request, 9, i) for i, request in enumerate(requests)]
    for packet in frames if packets == 3 else [b"".join(frames)]:
        await harness.stream.send_all(packet)
        await trio.testing.wait_all_tasks_blocked()
    assert harness.seen == ["first"]
    harness.gate("first").set()
    assert await harness.next_correlation_id() == 0
    await trio.testing.wait_all_tasks_blocked()
    assert harness.seen == ["first", "second"]
    harness.gate("second").set()
    assert await harness.next_correlation_id() == 1
    await trio.testing.wait_all_tasks_blocked()
    assert harness.seen == ["first", "second", ""]


async def test_each_response_is_written_before_the_next_request_of_the_packet_is_handled(
    harness: Harness,
) -> None:
    written = []

    def note(request: Message, ctx: RequestContext, proceed: Callable[..., Any]) -> Any:
        with suppress(BlockingIOError):
            harness.stream.transport.receive_nowait(memoryview(bytearray(1000)))
            written.append(ctx.correlation_id - 1)
        return proceed(request, ctx)

    harness.dispatcher.intercept(ApiKey.PRODUCE, note)
    await harness.stream.send_all(b"".join(framed(produce(), 9, i) for i in range(4)))
    await trio.testing.wait_all_tasks_blocked()
    assert written == [0, 1, 2]


async def test_only_requests_of_the_same_turn_share_a_budget(harness: Harness) -> None:
    spent = []

    def spend(request: Message, ctx: RequestContext, proceed: Callable[..., Any]) -> Any:
        spent.append(ctx.connection.validated_bytes)
        ctx.connection.validated_bytes += 1
        return proceed(request, ctx)

    harness.dispatcher.intercept(ApiKey.PRODUCE, spend)
    for first in (produce(), produce("slow")):
        await harness.stream.send_all(framed(first, 9, 1) + framed(produce(), 9, 2))
        await trio.testing.wait_all_tasks_blocked()
    harness.gate("slow").set()
    await trio.testing.wait_all_tasks_blocked()
    assert spent == [0, 1, 0, 0]


async def test_a_produce_held_by_an_interceptor_blocks_the_next_request(harness: Harness) -> None:
    async def delay(request: Message, ctx: RequestContext, proceed: Callable[..., Any]) -> Message:
        await harness.gate("delay").wait()
        response: Message = await proceed(request, ctx)
        return response

    harness.dispatcher.intercept(ApiKey.PRODUCE, delay)
    await harness.send(produce("held"), 9, 1)
    await trio.testing.wait_all_tasks_blocked()
    harness.dispatcher.intercept(ApiKey.PRODUCE, None)
    await harness.send(produce(), 9, 2)
    await trio.testing.wait_all_tasks_blocked()
    assert harness.seen == []
    harness.gate("delay").set()
    await trio.testing.wait_all_tasks_blocked()
    assert harness.seen == ["held"]
    harness.gate("held").set()
    assert [await harness.next_correlation_id() for _ in range(2)] == [1, 2]
    assert harness.seen == ["held", ""]


async def test_a_produce_with_acks_0_gets_no_response(harness: Harness) -> None:
    await harness.send(produce(acks=0), 9, 1)
    await harness.send(produce(), 9, 2)
    assert await harness.next_correlation_id() == 2


@pytest.mark.parametrize(
    "frame_bytes",
    [
        struct.pack(">i", -1),
        struct.pack(">i", REQUEST_BYTES_MAX + 1),
        struct.pack(">i", 0x7FFFFFFF),
        struct.pack(">i", 0),
        struct.pack(">ihhih", 10, 9999, 0, 1, -1),
        struct.pack(">ihhih", 10, 12, 99, 1, -1),
        struct.pack(">ihhih", 10, 0, 2, 1, -1),
        struct.pack(">ihhih", 10, 12, 0, 1, -1),
        struct.pack(">ihhih", 10, 12, 0, 1, 30_000),
        b"GET / HTTP/1.1\r\n\r\n",
    ],
    ids=[
        "negative size",
        "over socket.request.max.bytes",
        "the largest size",
        "an empty frame",
        "an unknown key",
        "an unknown version",
        "a removed version that is advertised",
        "a body that is missing",
        "a client id beyond the frame",
        "not Kafka",
    ],
)
async def test_a_malformed_frame_closes_the_connection(
    harness: Harness, frame_bytes: bytes
) -> None:
    await harness.send(produce(), 9, 1)
    await harness.stream.send_all(frame_bytes)
    assert await harness.next_correlation_id() == 1
    assert await harness.stream.receive_some(1) == b""


@pytest.mark.parametrize(
    "frame_bytes",
    [struct.pack(">i", REQUEST_BYTES_MAX + 1), framed(produce(), 9, 2)[:-1] + b"\xff"],
    ids=["too large", "malformed"],
)
async def test_a_malformed_frame_does_not_drop_the_pending_responses_before_it(
    harness: Harness, frame_bytes: bytes
) -> None:
    """Otherwise a producer would resend records that were already written."""
    await harness.send(produce("held"), 9, 1)
    await harness.stream.send_all(frame_bytes)
    await trio.testing.wait_all_tasks_blocked()
    harness.gate("held").set()
    assert await harness.next_correlation_id() == 1
    assert await harness.stream.receive_some(1) == b""


async def test_a_removed_version_is_warned_about_once_and_an_unknown_one_never(
    harness: Harness, caplog: pytest.LogCaptureFixture
) -> None:
    for version in (99, -1, 1, 1, 2):
        header = struct.pack(">hhihb", ApiKey.FETCH, version, 77, -1, 0)
        with pytest.raises(CloseConnection, match=f"not {version}"):
            harness.dispatcher.dispatch(memoryview(header), connection())
    [warning] = caplog.messages
    assert "Fetch in version 1, which Kafka has removed" in warning


async def test_an_unsupported_api_versions_version_gets_a_v0_error_response(
    harness: Harness,
) -> None:
    body = struct.pack(">hhihb", ApiKey.API_VERSIONS, 99, 77, -1, 0)
    await harness.stream.send_all(struct.pack(">i", len(body)) + body)
    answer = await harness.receive()
    response = codec.decode(ApiVersionsResponse, 0, memoryview(answer), 4)
    assert int.from_bytes(answer[:4], "big") == 77
    assert response.error_code == ErrorCode.UNSUPPORTED_VERSION
    assert [(a.api_key, a.min_version, a.max_version) for a in response.api_keys] == [(18, 0, 4)]
    await harness.send(ApiVersionsRequest(), 0, 78)
    assert await harness.next_correlation_id() == 78


@pytest.mark.parametrize(
    ("version", "supported"),
    [(3, ["metadata.version"]), (4, ["group.version", "metadata.version"])],
)
async def test_api_versions_v3_omits_features_with_minimum_level_0(
    harness: Harness, version: int, supported: list[str]
) -> None:
    request = ApiVersionsRequest(client_software_name="test", client_software_version="1.0")
    await harness.send(request, version, 1)
    answer = await harness.receive()
    response = codec.decode(ApiVersionsResponse, version, memoryview(answer), 4)
    assert [f.name for f in response.supported_features] == supported
    assert [(f.name, f.max_version_level) for f in response.finalized_features] == [
        ("group.version", 1)
    ]
    assert response.finalized_features_epoch == 7


@pytest.mark.logs_tracebacks
async def test_a_handler_exception_returns_unknown_server_error_and_keeps_the_connection(
    harness: Harness, caplog: pytest.LogCaptureFixture
) -> None:
    harness.gate("g").set()
    await harness.send(HeartbeatRequest(group_id="g", member_id="fail"), 4, 1)
    response = codec.decode(HeartbeatResponse, 4, memoryview(await harness.receive()), 5)
    assert response.error_code == ErrorCode.UNKNOWN_SERVER_ERROR
    assert "a bug" in caplog.text
    await harness.send(produce(), 9, 2)
    assert await harness.next_correlation_id() == 2


async def test_an_interceptor_can_replace_the_response_or_close_the_connection(
    harness: Harness,
) -> None:
    def drop(request: Message, ctx: RequestContext, proceed: Callable[..., Any]) -> None:
        raise CloseConnection("on purpose")

    def refuse(request: Message, ctx: RequestContext, proceed: Callable[..., Any]) -> Message:
        return HeartbeatResponse(error_code=ErrorCode.NOT_COORDINATOR)

    harness.dispatcher.intercept(ApiKey.HEARTBEAT, refuse)
    await harness.send(HeartbeatRequest(), 4, 1)
    response = codec.decode(HeartbeatResponse, 4, memoryview(await harness.receive()), 5)
    assert response.error_code == ErrorCode.NOT_COORDINATOR
    harness.dispatcher.intercept(ApiKey.HEARTBEAT, drop)
    await harness.send(HeartbeatRequest(), 4, 2)
    assert await harness.stream.receive_some(1) == b""


async def test_the_server_stops_reading_from_a_client_that_does_not_read_its_responses(
    harness: Harness, autojump_clock: trio.testing.MockClock
) -> None:
    harness.fetch_records = None
    packet = b"".join(framed(produce(), 9, i) for i in range(20_000))
    with trio.move_on_after(0.2) as stuck:
        await harness.stream.send_all(packet)
    assert stuck.cancelled_caught
    assert len(harness.seen) < 20_000


async def test_stopping_a_connection_completes_the_current_request_and_reads_no_more() -> None:
    harness = Harness()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(harness.run)
        await harness.send(produce("held"), 9, 1)
        await trio.testing.wait_all_tasks_blocked()
        harness.connection.stop()
        await harness.send(produce(), 9, 2)
        await trio.testing.wait_all_tasks_blocked()
        harness.gate("held").set()
        assert await harness.next_correlation_id() == 1
        assert await harness.stream.receive_some(1) == b""
    assert harness.seen == ["held"]


async def test_a_stopped_connection_does_not_serve_the_requests_that_it_has_buffered() -> None:
    harness = Harness()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(harness.run)
        await harness.stream.send_all(framed(produce("held"), 9, 1) + framed(produce(), 9, 2))
        await trio.testing.wait_all_tasks_blocked()
        harness.connection.stop()
        harness.gate("held").set()
        assert await harness.next_correlation_id() == 1
        assert await harness.stream.receive_some(1) == b""
    assert harness.seen == ["held"]


@pytest.mark.parametrize("count", [1, 2])
async def test_requests_that_arrive_while_a_connection_is_throttled_wait(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock, count: int
) -> None:
    """Another connection reads meanwhile, and must not overwrite them."""
    buffers = BufferPool()
    harness, other = Harness(buffers), Harness(buffers)
    nursery.start_soon(harness.run)
    nursery.start_soon(other.run)
    await trio.testing.wait_all_tasks_blocked()
    until_s = harness.connection.info.throttled_until_s = trio.current_time() + 5
    await harness.stream.send_all(b"".join(framed(produce(), 9, i) for i in range(count)))
    await trio.sleep(4)
    await other.send(produce(), 9, 77)
    assert await other.next_correlation_id() == 77
    assert harness.seen == []
    assert [await harness.next_correlation_id() for _ in range(count)] == list(range(count))
    assert trio.current_time() == until_s


async def test_closing_a_connection_cancels_its_waiting_request() -> None:
    harness = Harness()
    with trio.fail_after(TIMEOUT_S):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(harness.run)
            await harness.send(produce("held"), 9, 1)
            await trio.testing.wait_all_tasks_blocked()
            harness.connection.close()
    assert harness.left == ["held"]


async def test_a_request_is_not_handled_if_the_response_before_it_cannot_be_sent() -> None:
    harness = Harness()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(harness.run)
        await harness.stream.send_all(
            framed(produce(), 9, 1) + framed(HeartbeatRequest(group_id="slow"), 4, 2)
        )
        await harness.stream.aclose()
    assert harness.seen == [""]


async def test_connections_with_partial_requests_hold_a_bounded_number_of_buffers(
    nursery: trio.Nursery,
) -> None:
    """The first few keep their buffers, because the rest of the request usually follows at once."""
    buffers = BufferPool()
    harnesses = [Harness(buffers) for _ in range(LENT_BUFFERS_MAX * 3)]
    request = framed(produce("x" * 500), 9, 1)
    for harness in harnesses:
        harness.gate("x" * 500).set()
        nursery.start_soon(harness.run)
    for start, stop in ((0, 1), (1, 2), (2, 300), (300, 301), (301, len(request))):
        for harness in harnesses:
            await harness.stream.send_all(request[start:stop])
        await trio.testing.wait_all_tasks_blocked()
        assert buffers.lent <= LENT_BUFFERS_MAX
    for harness in harnesses:
        assert await harness.next_correlation_id() == 1
    assert buffers.lent == 0


async def test_connections_waiting_for_a_response_hold_a_bounded_number_of_buffers(
    nursery: trio.Nursery,
) -> None:
    """Think of many consumers in a long poll. The bytes that they sent ahead must be kept."""
    buffers = BufferPool()
    harnesses = [Harness(buffers) for _ in range(LENT_BUFFERS_MAX * 3)]
    packet = framed(HeartbeatRequest(group_id="slow"), 4, 1) + framed(produce(), 9, 2)
    for harness in harnesses:
        nursery.start_soon(harness.run)
        await harness.stream.send_all(packet + packet[:5])
    await trio.testing.wait_all_tasks_blocked()
    assert buffers.lent <= LENT_BUFFERS_MAX
    for harness in harnesses:
        harness.gate("slow").set()
        await harness.stream.send_all(packet[5:])
    for harness in harnesses:
        assert [await harness.next_correlation_id() for _ in range(4)] == [1, 2, 1, 2]
    assert buffers.lent == 0


async def test_connections_that_do_not_read_hold_a_bounded_number_of_buffers(
    nursery: trio.Nursery,
) -> None:
    buffers = BufferPool()
    harnesses = [Harness(buffers) for _ in range(LENT_BUFFERS_MAX * 2)]
    for harness in harnesses:
        harness.produced_topic = "x" * 30_000
        nursery.start_soon(harness.run)
        await harness.stream.send_all(b"".join(framed(produce(), 9, i) for i in range(5)))
    await trio.testing.wait_all_tasks_blocked()
    assert buffers.lent <= LENT_BUFFERS_MAX
    for harness in harnesses:
        assert [await harness.next_correlation_id() for _ in range(5)] == list(range(5))


@pytest.mark.parametrize("lent", [0, LENT_BUFFERS_MAX], ids=["alone", "among many"])
@pytest.mark.parametrize("more", [-1, 0, 1, 2 * POOLED_BUFFER_BYTES])
async def test_a_request_around_the_buffer_size_is_received_whole(
    more: int, lent: int, nursery: trio.Nursery
) -> None:
    buffers = BufferPool()
    for _ in range(lent):
        buffers.take()
    harness = Harness(buffers)
    nursery.start_soon(harness.run)
    sent = 3  # the next frame starts arriving before this one is handled
    for i in range(sent):
        await harness.stream.send_all(_framed_to(POOLED_BUFFER_BYTES + more, i))
    assert [await harness.next_correlation_id() for _ in range(sent)] == list(range(sent))
    await trio.testing.wait_all_tasks_blocked()
    assert buffers.lent == lent


def _framed_to(size: int, correlation_id: int) -> bytes:
    """Build a request whose frame has `size` bytes."""

    def of(records: int) -> bytes:
        request = request_for.produce("", bytes(records), acks=1, timeout_ms=0)
        return framed(request, 3, correlation_id)

    return of(size - len(of(0)))


async def test_only_a_few_large_responses_are_built_ahead_for_pipelined_requests(
    harness: Harness,
) -> None:
    """A request of a few bytes can have a response of megabytes."""
    harness.produced_topic = "x" * 30_000
    packet = b"".join(framed(produce(), 9, i) for i in range(100))
    await harness.stream.send_all(packet)
    await trio.testing.wait_all_tasks_blocked()
    assert len(harness.seen) < 10
    for i in range(100):
        assert await harness.next_correlation_id() == i


async def test_a_packet_of_many_requests_yields_to_other_tasks(
    harness: Harness, nursery: trio.Nursery
) -> None:
    turns = 0

    async def other() -> None:
        nonlocal turns
        while True:
            await trio.lowlevel.checkpoint()
            turns += 1

    packet = b"".join(framed(produce(acks=0), 9, i) for i in range(1000)) + framed(produce(), 9, 1)
    await harness.stream.send_all(packet)
    nursery.start_soon(other)
    assert await harness.next_correlation_id() == 1
    assert len(harness.seen) == 1001
    assert turns >= 1000 // REQUESTS_A_TURN_MAX - 1
    nursery.cancel_scope.cancel()


async def test_a_response_waits_while_the_socket_buffer_is_completely_full(
    harness: Harness,
) -> None:
    harness.produced_topic = "x" * 30_000
    await harness.send(produce(), 9, 0)
    missing = WINDOW_BYTES // 2 - 4 - len(await harness.receive())
    harness.produced_topic += "x" * missing
    for correlation_id in (1, 2, 3):  # two fill the window to the last byte
        await harness.send(produce(), 9, correlation_id)
        await trio.testing.wait_all_tasks_blocked()
    for correlation_id in (1, 2, 3):
        answer = await harness.receive()
        assert len(answer) == WINDOW_BYTES // 2 - 4
        assert int.from_bytes(answer[:4], "big") == correlation_id
