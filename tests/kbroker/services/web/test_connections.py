"""No HTTP connection ends the broker or harms another connection."""

import random
import socket
from contextlib import AsyncExitStack, closing, suppress
from itertools import pairwise
from urllib.parse import urlsplit

import h2.connection
import h2.events
import h2.settings
import pytest
import trio
import trio.testing
from priority import TooManyStreamsError
from starlette.responses import Response

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.services.web import connection_quota
from kbroker.services.web.connection import KEEP_ALIVE_S, SEND_TIMEOUT_S, STREAMS_GUARANTEED
from kbroker.services.web.guards import PENDING_MAX, REQUESTS_MAX, Guarded
from kbroker.services.web.send_order import RoundRobin
from kbroker.services.web.server import WebServer
from tests.kit.trio_waiting import until_async

from .odd_requests import SERVE, TOKENS, send_round
from .serving import started

UPGRADE = (
    b"GET /%s HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade, HTTP2-Settings\r\n"
    b"Upgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n\r\n" % (b"long" * 100)
)
MALFORMED_UPGRADE = UPGRADE.replace(b"AAMAAABk", b"AAMA")  # half of a setting


class Http2:
    """A connection to the registry."""

    def __init__(self, variables):
        port = urlsplit(variables["SCHEMA_REGISTRY_URL"]).port
        self._socket = socket.create_connection(("127.0.0.1", port), TIMEOUT_S)
        self.close = self._socket.close
        self.state = h2.connection.H2Connection()
        self.state.initiate_connection()

    def status_of(self, path):
        """Return the status of a GET, or None if the connection ends."""
        headers = {":method": "GET", ":scheme": "http", ":authority": "localhost", ":path": path}
        stream = self.state.get_next_available_stream_id()
        self.state.send_headers(stream, list(headers.items()), end_stream=True)
        self._socket.sendall(self.state.data_to_send())
        while received := self._socket.recv(1 << 16):
            for event in self.state.receive_data(received):
                if isinstance(event, h2.events.ResponseReceived):
                    return int(dict(event.headers)[b":status"])
                if isinstance(event, h2.events.ConnectionTerminated):
                    return None
        return None


@pytest.fixture(scope="module")
def variables():
    with started(*SERVE, **TOKENS) as announced:
        yield announced


def test_a_malformed_upgrade_ends_only_its_connection(variables):
    port = urlsplit(variables["SCHEMA_REGISTRY_URL"]).port
    with (
        closing(Http2(variables)) as other,
        socket.create_connection(("127.0.0.1", port), TIMEOUT_S) as failing,
    ):
        assert other.status_of("/subjects") == 200
        failing.sendall(MALFORMED_UPGRADE)
        with failing.makefile("rb") as response:
            assert response.read().endswith(b"upgrade: h2c\r\n\r\n")
        assert other.status_of("/subjects") == 200


def test_an_http2_path_need_not_be_escaped(variables):
    with closing(Http2(variables)) as connection:
        assert connection.status_of("/subjects/café-value/versions") == 404


@pytest.mark.slow
def test_an_http2_connection_serves_more_than_a_thousand_requests(variables):
    with closing(Http2(variables)) as connection:
        for call in range(1, 1201):
            assert connection.status_of("/subjects") == 200, call


def test_http2_clients_that_leave_during_a_response_do_not_lock_out_others(variables):
    for _ in range(REQUESTS_MAX + 1):
        with closing(Http2(variables)) as connection:
            connection.state.update_settings({h2.settings.SettingCodes.INITIAL_WINDOW_SIZE: 0})
            assert connection.status_of("/subjects") == 200


@pytest.mark.slow
def test_every_service_survives_malformed_requests():
    with started(*SERVE, **TOKENS) as variables:
        send_round(random.Random(1), variables)


HTTP1_GET = b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"


def http2_get():
    state = h2.connection.H2Connection()
    state.initiate_connection()
    headers = {":method": "GET", ":scheme": "http", ":authority": "localhost", ":path": "/"}
    state.send_headers(1, list(headers.items()), end_stream=True)
    return state.data_to_send()


async def send_request(nursery, app, sent=HTTP1_GET):
    server = WebServer("127.0.0.1", 0)
    await nursery.start(server.serve, app)
    client = await trio.open_tcp_stream("127.0.0.1", urlsplit(server.url).port)
    await client.send_all(sent)
    return client


async def test_the_limit_on_pending_requests_holds_for_one_http2_connection(nursery, monkeypatch):
    async def app(*call):
        await refused.wait()
        await Response(b"done")(*call)

    pending_max = 1010  # Hypercorn's own limits are 100 and 1,000
    monkeypatch.setattr("kbroker.services.web.guards.PENDING_MAX", pending_max)
    refused, statuses, ended = trio.Event(), [], 0
    state = h2.connection.H2Connection()
    state.initiate_connection()
    headers = {":method": "GET", ":scheme": "http", ":authority": "localhost", ":path": "/"}
    for _ in range(pending_max + 1):
        state.send_headers(state.get_next_available_stream_id(), headers.items(), end_stream=True)

    async with await send_request(nursery, Guarded(app, None), state.data_to_send()) as client:
        while ended <= pending_max and (received := await client.receive_some()):
            for event in state.receive_data(received):
                ended += isinstance(event, h2.events.StreamEnded)
                if isinstance(event, h2.events.ResponseReceived):
                    statuses.append(int(dict(event.headers)[b":status"]))
                    refused.set()

    assert statuses == [503] + [200] * pending_max
    assert state.remote_settings.max_concurrent_streams > PENDING_MAX


async def test_open_requests_beyond_the_memory_limit_close_only_their_connection(
    nursery, monkeypatch, caplog
):
    async def open_requests(count, padding=""):
        """Return a new connection and its state, with requests whose bodies have not ended."""
        state = h2.connection.H2Connection()
        state.initiate_connection()
        headers = {":method": "PUT", ":scheme": "http", ":authority": "localhost", ":path": "/"}
        for _ in range(count):
            padded = [*headers.items(), *[("x", padding)] * 10]
            state.send_headers(state.get_next_available_stream_id(), padded)
        state.end_stream(state.highest_outbound_stream_id)
        return await send_request(nursery, Guarded(Response(), None), state.data_to_send()), state

    async def is_last_served(client, state):
        with suppress(trio.BrokenResourceError):
            while received := await client.receive_some():
                if h2.events.StreamEnded in map(type, state.receive_data(received)):
                    return True
        return False

    monkeypatch.setattr(connection_quota, "REQUEST_MEMORY_BYTES_MAX", 3 << 20)
    async with AsyncExitStack() as stack:
        served = []
        for arguments in [(150, "x" * 3000), (150,), (150,), (STREAMS_GUARANTEED,)]:
            client, state = await open_requests(*arguments)
            served.append(await is_last_served(await stack.enter_async_context(client), state))
            await trio.testing.wait_all_tasks_blocked()

    assert served == [False, True, False, True]
    assert caplog.text.count("take too much memory") == len(caplog.messages) == 2


@pytest.fixture
def parsed(monkeypatch):
    """List the events of each call of the server's HTTP/2 parser."""

    def recording(state, received):
        events = receive_data(state, received)
        if not state.config.client_side:
            calls.append(events)
        return events

    receive_data, calls = h2.connection.H2Connection.receive_data, []
    monkeypatch.setattr(h2.connection.H2Connection, "receive_data", recording)
    return calls


def count_of(kind, calls):
    return sum(isinstance(event, kind) for events in calls for event in events)


HTTP2_PUT = {":method": "PUT", ":scheme": "http", ":authority": "localhost", ":path": "/"}


@pytest.mark.parametrize(
    ("upgrade", "first_bytes"),
    [(b"", 0), (b"", 3), (b"", 25), (UPGRADE, 0)],
    ids=["at once", "split preface", "split frame header", "upgrade"],
)
async def test_http2_requests_are_parsed_a_few_at_a_time_however_the_connection_begins(
    nursery, parsed, monkeypatch, upgrade, first_bytes
):
    monkeypatch.setattr("kbroker.turns.driver.TURN_S", 0)
    state = h2.connection.H2Connection()
    state.initiate_upgrade_connection() if upgrade else state.initiate_connection()
    for _ in range(100):
        state.send_headers(state.get_next_available_stream_id(), HTTP2_PUT.items())
    sent = upgrade + state.data_to_send()

    async with await send_request(nursery, Guarded(Response(), None), sent[:first_bytes]) as client:
        await trio.testing.wait_all_tasks_blocked(0.01)
        await client.send_all(sent[first_bytes:])
        counts = [0]
        with trio.fail_after(TIMEOUT_S):
            while counts[-1] < 100:
                await trio.lowlevel.checkpoint()
                counts.append(count_of(h2.events.RequestReceived, parsed))

    # With indexed headers, a request can take over a millisecond. A step has up to 10 requests,
    # and Trio may run the connection twice between two turns of this task.
    assert max(after - before for before, after in pairwise(counts)) <= 20


async def test_a_frame_of_an_http2_body_is_not_split_into_steps(nursery, parsed):
    state = h2.connection.H2Connection()
    state.initiate_connection()
    state.send_headers(1, HTTP2_PUT.items())
    state.send_data(1, bytes(16_000), end_stream=True)

    async with await send_request(nursery, Guarded(Response(), None), state.data_to_send()):
        await until_async(lambda: count_of(h2.events.StreamEnded, parsed))

    assert len(parsed) <= 4


def test_the_send_order_counts_only_open_streams():
    order = RoundRobin(2)
    for stream in (1, 3):
        order.insert_stream(stream)
        order.unblock(stream)
    assert [next(order) for _ in range(3)] == [1, 3, 1]
    with pytest.raises(TooManyStreamsError):
        order.insert_stream(5)

    order.remove_stream(3)
    order.insert_stream(5)
    assert next(order) == 1


async def test_a_request_that_hypercorn_cannot_parse_is_logged_as_malformed(nursery, caplog):
    async with await send_request(nursery, Response(), MALFORMED_UPGRADE):
        await until_async(lambda: caplog.messages)

    assert caplog.messages == [
        "closed an HTTP connection whose request is malformed (InvalidFrameError)"
    ]


@pytest.mark.logs_tracebacks
@pytest.mark.parametrize("method", ["_become_idle", "_write"])
async def test_a_bug_in_a_connection_is_not_blamed_on_the_request(
    nursery, caplog, monkeypatch, method
):
    monkeypatch.setattr(f"kbroker.services.web.connection._Connection.{method}", None)
    async with await send_request(nursery, Response(), b"secret\r\n\r\n"):
        await until_async(lambda: caplog.messages)

    assert caplog.messages == ["an HTTP connection failed"]
    assert "TypeError" in caplog.text
    assert "secret" not in caplog.text


async def test_a_client_that_reads_nothing_does_not_prevent_a_stop():
    size = 32 << 20  # more than the sockets buffer
    async with trio.open_nursery() as nursery:
        client = await send_request(nursery, Response(bytes(size)))
        await trio.testing.wait_all_tasks_blocked(0.05)
        nursery.cancel_scope.cancel()

    async with client:
        assert 0 < sum([len(chunk) async for chunk in client]) < size


@pytest.mark.parametrize("sent", [HTTP1_GET, http2_get()], ids=["HTTP/1", "HTTP/2"])
async def test_a_client_that_reads_nothing_loses_its_turn_and_its_connection(
    nursery, mock_clock, caplog, sent
):
    async def app(*call):
        await Response(bytes(size))(*call)
        ended.set()

    size, ended = 32 << 20, trio.Event()
    async with await send_request(nursery, app, sent) as client:
        await trio.testing.wait_all_tasks_blocked(0.05)
        assert not ended.is_set()
        mock_clock.jump(SEND_TIMEOUT_S)
        await trio.testing.wait_all_tasks_blocked(0.05)

        assert ended.is_set()
        assert 0 < sum([len(chunk) async for chunk in client]) < size
    assert not caplog.messages


async def test_a_client_that_closes_its_sending_side_gets_a_slow_response(nursery):
    async def app(*call):
        await trio.sleep(0.2)
        await Response(b"done")(*call)

    async with await send_request(nursery, app) as client:
        await client.send_eof()

        assert b"".join([chunk async for chunk in client]).endswith(b"done")


async def test_an_application_learns_that_its_http1_client_has_left(nursery):
    async def app(scope, receive, send):
        while True:
            kinds.append((await receive())["type"])

    kinds = []
    await (await send_request(nursery, app)).aclose()

    await until_async(lambda: kinds == ["http.request", "http.disconnect"])


@pytest.mark.logs_tracebacks
async def test_a_failure_within_an_http1_response_closes_the_connection(nursery):
    async def app(scope, receive, send):
        await send({"type": "http.response.start", "status": 200})
        raise ZeroDivisionError

    async with await send_request(nursery, app) as client:
        with trio.fail_after(KEEP_ALIVE_S / 4):
            assert b"".join([chunk async for chunk in client]).startswith(b"HTTP/1.1 200")


async def test_only_idle_time_counts_towards_the_close_of_a_connection(nursery, mock_clock):
    async def app(*call):
        mock_clock.jump(2 * KEEP_ALIVE_S)
        await Response(b"done")(*call)
        responded.set()

    responded = trio.Event()
    async with await send_request(nursery, app) as client:
        await responded.wait()
        mock_clock.jump(KEEP_ALIVE_S)

        assert b"".join([chunk async for chunk in client]).endswith(b"done")


async def test_a_stop_at_the_start_of_a_response_logs_nothing(caplog):
    async def app(*call):
        nursery.cancel_scope.cancel()
        await Response(b"done")(*call)

    server = WebServer("127.0.0.1", 0)
    with socket.create_connection(("127.0.0.1", urlsplit(server.url).port)) as client:
        client.sendall(HTTP1_GET)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(server.serve, app)

    assert not caplog.messages


async def test_data_before_a_websockets_refusal_is_no_error_of_the_service(nursery, caplog):
    server = WebServer("127.0.0.1", 0)
    await nursery.start(server.serve, Guarded(Response(), None))
    for _ in range(20):  # the refusal races with Hypercorn's own
        async with await trio.open_tcp_stream("127.0.0.1", urlsplit(server.url).port) as client:
            await client.send_all(
                b"GET / HTTP/1.1\r\nHost: localhost\r\nConnection: upgrade\r\n"
                b"Upgrade: websocket\r\nSec-WebSocket-Key: secret\r\n"
                b"Sec-WebSocket-Version: 13\r\n\r\nearly"
            )
            await client.receive_some()

    assert "ERROR" not in caplog.text
    assert "secret" not in caplog.text


async def test_a_full_quota_closes_a_busy_connection_only_after_its_response(
    nursery, mock_clock, monkeypatch
):
    async def app(*call):
        await gate.wait()
        await Response(b"done")(*call)

    monkeypatch.setattr(connection_quota, "CONNECTIONS_MAX", 1)
    gate = trio.Event()
    async with await send_request(nursery, app) as busy:
        await trio.testing.wait_all_tasks_blocked(0.05)
        mock_clock.jump(2 * connection_quota.IDLE_MIN_S)
        async with await trio.open_tcp_stream(*busy.socket.getpeername()) as waiting:
            await waiting.send_all(HTTP1_GET)
            await trio.testing.wait_all_tasks_blocked(0.05)
            assert gate.statistics().tasks_waiting == 1
            gate.set()

            assert b"connection: close" in await busy.receive_some()
            assert (await waiting.receive_some()).startswith(b"HTTP/1.1 200")
