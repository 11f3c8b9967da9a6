"""The relay reads HTTP however it is split, and passes all other bytes on unchanged."""

from contextlib import asynccontextmanager

import pytest
import trio
import trio.testing

from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.links import relay
from kbroker.drills.links.http_messages import CONTINUE
from kbroker.drills.run.services.interceptor import Call
from tests.kbroker.drills.samples import DB

from .relays import HANG_S, read_all, relayed

GET = b"GET / HTTP/1.1\r\nHost: a\r\nId: 7\r\n\r\n"
PUT = b"PUT / HTTP/1.1\r\nHost: a\r\nId: 7\r\nExpect: 100-continue\r\nContent-Length:2\r\n\r\n"
OK = b"HTTP/1.1 200 OK\r\ncontent-LENGTH:0\r\n\r\n"
BUSY = b"HTTP/1.1 503 Busy\r\nContent-Length: 0\r\n\r\n"
HINTS = b"HTTP/1.1 103 Early Hints\r\n\r\n"
UPGRADE = b"Connection: upgrade\r\nUpgrade: websocket\r\n\r\n"


@pytest.fixture
def endless_waits(monkeypatch):
    """Make a needless wait of the relay fail the test, and a needed one outlast a busy machine."""
    monkeypatch.setattr(relay, "BODY_S", 2 * HANG_S)
    monkeypatch.setattr(relay, "HEAD_S", 2 * HANG_S)


@asynccontextmanager
async def both_ends():
    """Yield a context with the ids that have `succeeded`, and the two ends of a connection."""

    async def hand_over(_, stream):
        await sender.send(stream)
        await trio.sleep_forever()

    sender, receiver = trio.open_memory_channel(0)
    async with relayed(hand_over) as (context, client):
        context.succeeded = []
        context.relay.on_success = context.succeeded.append
        yield context, client, await receiver.receive()


async def send_apart(stream, *chunks):
    for each in chunks:
        await stream.send_all(each)
        await trio.testing.wait_all_tasks_blocked(0.001)


async def assert_passes(source, sink, *chunks):
    await send_apart(source, *chunks)
    sent, received = b"".join(chunks), b""
    while len(received) < len(sent):
        received += await sink.receive_some()
    assert received == sent


@pytest.mark.parametrize("interim", [b"", CONTINUE, CONTINUE + HINTS])
@pytest.mark.parametrize(("final", "succeeded"), [(OK, [{7}]), (BUSY, [])])
async def test_the_final_status_decides_wherever_a_response_is_split(
    endless_waits, interim, final, succeeded
):
    response = interim + final
    async with both_ends() as (context, client, server):
        for cut in range(len(response)):
            await assert_passes(client, server, GET)
            await assert_passes(server, client, response[:cut], response[cut:])
        assert context.relay.call_count == len(response)
    assert context.succeeded == succeeded * len(response)


async def test_a_request_that_comes_byte_by_byte_can_be_refused(endless_waits):
    async with both_ends() as (context, client, _):
        context.interceptor.begin_fault(Call(DB, method="GET"), FAULTS["status-500"])
        await send_apart(client, *(bytes([each]) for each in GET))
        assert (await read_all(client)).startswith(b"HTTP/1.1 500 ")


@pytest.mark.parametrize(("final", "succeeded"), [(OK, [{7, 17}]), (BUSY, [])])
async def test_a_call_that_has_got_a_100_is_neither_idle_nor_a_success(final, succeeded):
    async with both_ends() as (context, client, server):
        await assert_passes(client, server, PUT)
        await assert_passes(server, client, CONTINUE)
        assert (context.relay.close_idle(), context.succeeded) == (0, [])
        await assert_passes(client, server, b"17")
        await assert_passes(server, client, final)
        await assert_passes(client, server, GET)
    assert context.succeeded == succeeded


async def test_the_call_after_a_100_without_a_body_has_only_its_own_ids():
    async with both_ends() as (context, client, server):
        for request in (GET, GET.replace(b"7", b"17")):
            await assert_passes(client, server, request)
            await assert_passes(server, client, CONTINUE + OK)
    assert context.succeeded == [{7}, {17}]


async def test_the_outage_of_a_record_hits_a_body_that_follows_a_100():
    async with both_ends() as (context, client, server):
        context.interceptor.begin_fault(Call(DB, ids={17}, method="PUT"), FAULTS["record-down"])
        await assert_passes(client, server, PUT)
        await assert_passes(server, client, CONTINUE)
        await client.send_all(b"17")
        assert (await read_all(client)).startswith(b"HTTP/1.1 503 ")


@pytest.mark.parametrize(
    "parts",
    [
        [b"Content-Length: 2\r\n\r\n", b"17"],
        [b"Transfer-Encoding: chunked\r\n\r\n", b"2\r\n17\r\n"],
        [b"Transfer-Encoding: chunked\r\n\r\n2\r\n", b"17\r\n"],
    ],
)
async def test_the_outage_of_a_record_hits_a_body_that_follows_its_head(endless_waits, parts):
    async with both_ends() as (context, client, _):
        context.interceptor.begin_fault(Call(DB, ids={17}, method="PUT"), FAULTS["record-down"])
        await send_apart(client, b"PUT / HTTP/1.1\r\nHost: a\r\n", *parts)
        assert (await read_all(client)).startswith(b"HTTP/1.1 503 ")


async def test_a_fault_changes_the_final_response_and_not_the_100_in_its_chunk():
    async with both_ends() as (context, client, server):
        await context.fail(client, FAULTS["connection-close"], GET)
        await server.receive_some()
        await send_apart(server, CONTINUE + BUSY[:20], BUSY[20:])
        await server.send_eof()
        assert await read_all(client) == CONTINUE + BUSY[:-2] + b"Connection: close\r\n\r\n"


async def test_the_response_to_head_passes_without_the_body_that_it_announces(endless_waits):
    async with both_ends() as (context, client, server):
        await assert_passes(client, server, GET.replace(b"GET", b"HEAD"))
        await assert_passes(server, client, OK.replace(b":0", b":9"))
        await assert_passes(client, server, GET)
        await assert_passes(server, client, BUSY)
    assert context.succeeded == [{7}]


@pytest.mark.parametrize("fault", ["delayed", "connection-close", "reframed-response"])
async def test_an_upgrade_ends_its_call_and_passes_unchanged(endless_waits, fault):
    async with both_ends() as (context, client, server):
        await context.fail(client, FAULTS[fault], GET[:-2] + UPGRADE)
        await server.receive_some()
        await assert_passes(server, client, b"HTTP/1.1 101 Switching\r\n" + UPGRADE)
        await assert_passes(client, server, b"\x81\x01a")
        await assert_passes(server, client, b"\x81\x01b")
        assert context.relay.call_count == 2


@pytest.mark.parametrize(
    "text",
    [
        b"GET key\r\n",
        b"Q\x00\x00\x00\x0dselect 1\x00",
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        b"GET / HTTP/1.1\r\nno field\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Length: %b\r\n\r\n" % (b"9" * 30),
        b"GET / HTTP/1.1\r\nEndless: " + b"x" * 70_000,
        b"X" * 70_000,
    ],
    ids=len,
)
async def test_other_protocols_and_invalid_http_pass_at_once_and_unchanged(endless_waits, text):
    async with both_ends() as (context, client, server):
        await assert_passes(client, server, text)
        await assert_passes(server, client, text)
    assert not context.interceptor.http_links


@pytest.mark.parametrize("text", [b"PING", GET[:20]])
async def test_a_head_that_never_ends_passes_after_a_while(monkeypatch, text):
    monkeypatch.setattr(relay, "HEAD_S", 0.01)
    async with both_ends() as (_, client, server):
        await assert_passes(client, server, text)


async def test_half_a_head_passes_before_a_close_and_is_no_success(endless_waits):
    async with both_ends() as (context, client, server):
        await assert_passes(client, server, GET)
        await server.send_all(OK[:20])
        await server.send_eof()
        assert (await read_all(client), context.succeeded) == (OK[:20], [])
