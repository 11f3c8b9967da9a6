"""Connection limits and idle timeouts."""

import errno
import logging
import os
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.server.heap import CALM_S, FEWER_MIN
from kbroker.wire.messages.heartbeat import HeartbeatRequest
from kbroker.wire.messages.produce import TopicProduceData

from .harness import framed, produce
from .service import Service

if TYPE_CHECKING:
    from kbroker.wire.message import Message
    from tests.sim.simulator.network import MemoryStream


async def is_open(stream: MemoryStream) -> bool:
    """Return False if the server has closed the stream and nothing is left to read."""
    with trio.move_on_after(0.001):
        return await stream.receive_some(1) != b""
    return True


async def test_an_idle_connection_is_closed(autojump_clock: trio.testing.MockClock) -> None:
    service = Service(connections_max_idle_ms=1000)
    async with service.running():
        stream, active = await service.connect(), await service.connect()
        for i in range(4):
            await active.send_all(framed(produce(), 9, i))
            await trio.sleep(0.3)
        assert not await is_open(stream)
        assert await is_open(active)


async def test_the_idle_timeout_also_closes_a_connection_with_a_waiting_request(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """A client may ask to wait for weeks, and vanish without closing its socket."""
    service = Service(connections_max_idle_ms=1000)
    async with service.running():
        waiting = await service.connect()
        await trio.sleep(0.9)
        await waiting.send_all(framed(HeartbeatRequest(group_id="for ever"), 4, 1))
        await trio.sleep(0.9)
        assert await is_open(waiting)
        await trio.sleep(0.3)
        assert not await is_open(waiting)


async def test_a_client_that_does_not_read_is_disconnected_at_the_idle_timeout(
    autojump_clock: trio.testing.MockClock,
) -> None:
    service = Service(connections_max_idle_ms=1000)
    service.harness.produced_topic = "x" * 30_000
    async with service.running():
        stuck = await service.connect()
        await stuck.send_all(b"".join(framed(produce(), 9, i) for i in range(10)))
        await trio.sleep(2.0)
        received = b"".join([chunk async for chunk in stuck])
    assert 0 < len(received) < 10 * 30_000


async def test_a_slow_reader_is_not_disconnected_as_idle(
    autojump_clock: trio.testing.MockClock,
) -> None:
    service = Service(connections_max_idle_ms=1000)
    service.harness.produced_topic = "x" * 30_000
    async with service.running():
        slow = await service.connect()
        await slow.send_all(b"".join(framed(produce(), 9, i) for i in range(10)))
        received = 0
        while received < 10 * 30_000:
            chunk = await slow.receive_some(20_000)
            assert chunk
            received += len(chunk)
            await trio.sleep(0.5)


@pytest.mark.parametrize(
    ("request_", "version"),
    [(HeartbeatRequest(group_id="held"), 4), (produce("held"), 9)],
    ids=["the next waits for it", "others may overtake it"],
)
async def test_the_idle_timeout_counts_from_the_last_response(
    request_: Message, version: int, autojump_clock: trio.testing.MockClock
) -> None:
    service = Service(connections_max_idle_ms=1000)
    async with service.running():
        stream = await service.connect()
        await stream.send_all(framed(request_, version, 1))
        await trio.sleep(0.9)
        service.harness.gate("held").set()
        assert await stream.receive_some()
        await trio.sleep(0.8)
        assert await is_open(stream)
        await trio.sleep(0.5)
        assert not await is_open(stream)


@pytest.mark.parametrize("limit", ["max.connections", "max.connections.per.ip"])
async def test_connections_over_the_connection_limit_are_not_served(
    limit: str, autojump_clock: trio.testing.MockClock
) -> None:
    service = Service(**{limit: 2})
    async with service.running():
        streams = [await service.connect() for _ in range(3)]
        await trio.sleep(1.0)
        for stream in streams:
            with suppress(trio.BrokenResourceError):
                await stream.send_all(framed(produce(), 9, 1))
        await trio.sleep(1.0)
        assert len(service.harness.seen) == 2
        await streams[0].aclose()
        await trio.sleep(1.0)
        assert len(service.harness.seen) == (3 if limit == "max.connections" else 2)


async def test_running_out_of_file_descriptors_does_not_affect_existing_connections(
    autojump_clock: trio.testing.MockClock, caplog: pytest.LogCaptureFixture
) -> None:
    """Accepting resumes when descriptors are free again, and the error is logged only once."""
    service = Service()
    async with service.running():
        known = await service.connect()
        await trio.sleep(1.0)
        service.network.accept_error = OSError(errno.EMFILE, os.strerror(errno.EMFILE))
        late = await service.connect()
        await trio.sleep(300.0)
        await known.send_all(framed(produce(), 9, 1))
        await late.send_all(framed(produce(), 9, 1))
        await trio.sleep(1.0)
        assert len(service.harness.seen) == 1
        service.network.accept_error = None
        await trio.sleep(1.0)
        assert len(service.harness.seen) == 2
    (line,) = (each for each in caplog.messages if "Too many open files" in each)
    assert "cannot accept connections to PLAINTEXT now" in line
    assert "ulimit -n" in line


async def test_a_listener_survives_an_accept_error(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """accept(2) reports errors of the new connection, and EPERM for a firewall rule."""
    service = Service()
    async with service.running():
        for number in (errno.EHOSTUNREACH, errno.EPERM):
            service.network.accept_error = OSError(number, os.strerror(number))
            late = await service.connect()
            assert not await service.served(late)
            service.network.accept_error = None
            await trio.sleep(1.0)
            assert await service.served(late)


async def test_refusals_over_the_per_ip_limit_are_logged_once_per_host(
    autojump_clock: trio.testing.MockClock, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, "kbroker.server")
    service = Service(max_connections_per_ip=1)
    async with service.running():
        streams = [await service.connect(client=host) for host in ("a", "b") for _ in range(20)]
        assert await service.served(*streams) == 2
    lines = [each for each in caplog.messages if "refusing" in each]
    assert lines == [
        f"refusing connections from {host}, which already has 1" for host in ("a", "b")
    ]


async def test_connections_that_are_closed_together_are_logged_in_one_line(
    autojump_clock: trio.testing.MockClock, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, "kbroker.server")
    service = Service(connections_max_idle_ms=1000)
    async with service.running():
        streams = [await service.connect() for _ in range(20)]
        await trio.sleep(2.0)
        assert [await is_open(each) for each in streams] == [False] * 20
        assert caplog.messages == ["closing 20 idle connections"]
        streams = [await service.connect() for _ in range(20)]
        assert await service.served(*streams) == 20
        service.change(max_connections=5)
        assert caplog.messages[1:] == [
            "closing 15 connections above max.connections, the longest idle first"
        ]


async def test_a_listener_connection_limit_applies_in_addition_to_the_broker_limit(
    autojump_clock: trio.testing.MockClock,
) -> None:
    limits = {"listener.name.external.max.connections": 1, "max.connections": 3}
    service = Service("INTERNAL", "EXTERNAL", **limits)
    async with service.running():
        outside = [await service.connect("EXTERNAL") for _ in range(2)]
        assert await service.served(*outside) == 1
        inside = [await service.connect("INTERNAL") for _ in range(3)]
        assert await service.served(*inside) == 2  # with the external one, that makes three
        await outside[0].aclose()
        await trio.sleep(0.1)
        assert await service.served(outside[1], *inside) == 3


async def test_a_freed_connection_slot_also_serves_connections_waiting_on_another_listener(
    autojump_clock: trio.testing.MockClock,
) -> None:
    service = Service("INTERNAL", "EXTERNAL", max_connections=1)
    async with service.running():
        streams = [await service.connect(each) for each in ("INTERNAL", "INTERNAL", "EXTERNAL")]
        while streams:
            served = [each for each in streams if await service.served(each)]
            assert len(served) == 1
            await served[0].aclose()
            streams.remove(served[0])
            await trio.sleep(0.1)


async def test_the_inter_broker_listener_accepts_connections_at_max_connections(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """The longest idle client connection is closed to stay within the limit."""
    limits = {"inter.broker.listener.name": "INTERNAL", "max.connections": 2}
    service = Service("INTERNAL", "EXTERNAL", **limits)
    async with service.running():
        clients = [await service.connect("EXTERNAL") for _ in range(2)]
        for client in clients:
            assert await service.served(client)
            await trio.sleep(0.1)
        broker = await service.connect("INTERNAL")
        assert await service.served(broker)
        assert not await is_open(clients[0])
        assert await is_open(clients[1])


async def test_connection_limits_can_be_changed_at_run_time(
    autojump_clock: trio.testing.MockClock,
) -> None:
    service = Service(max_connections=1)
    async with service.running():
        streams = [await service.connect() for _ in range(3)]
        assert await service.served(*streams) == 1
        service.change(max_connections=3)
        await trio.sleep(0.1)
        for each in streams:  # the last one is the last to be idle
            assert await service.served(each)
            await trio.sleep(0.1)
        service.change(max_connections=1)
        await trio.sleep(0.1)
        assert [await is_open(each) for each in streams] == [False, False, True]
        service.change(max_connections=5, listener_name_plaintext_max_connections=2)
        streams = [await service.connect() for _ in range(2)]
        assert await service.served(*streams) == 1


async def test_a_listener_over_a_lowered_limit_accepts_no_connection_until_it_is_below_it(
    autojump_clock: trio.testing.MockClock,
) -> None:
    service = Service()
    async with service.running():
        streams = [await service.connect() for _ in range(3)]
        assert await service.served(*streams) == 3
        service.change(listener_name_plaintext_max_connections=1)
        late = await service.connect()
        for stream in streams:
            assert await service.served(late) == 0
            await stream.aclose()
            await trio.sleep(0.1)
        assert await service.served(late) == 1


@pytest.mark.parametrize(
    ("settings", "hosts", "served"),
    [
        ({"max.connections.per.ip": 1}, "aab", 2),
        ({"max.connections.per.ip.overrides": "10.0.0.1:1"}, "aab", 2),
        ({"max.connections.per.ip.overrides": " 10.0.0.1 : 2 , 10.0.0.2:0"}, "aaab", 2),
        ({"max.connections.per.ip": 0, "max.connections.per.ip.overrides": "10.0.0.2:2"}, "abb", 2),
        ({"max.connections.per.ip.overrides": "fe80::1:1"}, "6a6", 2),
        ({"max.connections.per.ip.overrides": "fe80:0:0::1:1"}, "6a6", 2),
        ({"max.connections.per.ip.overrides": "::ffff:10.0.0.1:1"}, "aab", 2),
        ({"max.connections.per.ip.overrides": "a.example:0,10.0.0.1:1"}, "aab", 2),
    ],
)
async def test_per_ip_connection_limits_and_their_overrides_are_enforced(
    settings: dict[str, object],
    hosts: str,
    served: int,
    autojump_clock: trio.testing.MockClock,
) -> None:
    addresses = {"a": "10.0.0.1", "b": "10.0.0.2", "6": "fe80::1"}
    service = Service(**settings)
    async with service.running():
        streams = [await service.connect(client=addresses[host]) for host in hosts]
        assert await service.served(*streams) == served


@pytest.mark.parametrize(
    "key", ["max.connection.creation.rate", "listener.name.plaintext.max.connection.creation.rate"]
)
async def test_connections_are_accepted_no_faster_than_the_creation_rate(
    key: str, autojump_clock: trio.testing.MockClock
) -> None:
    """The rate is measured over ten seconds, so a burst of that size is accepted at once."""
    service = Service(**{key: 2})
    async with service.running():
        streams = [await service.connect() for _ in range(24)]
        assert await service.served(*streams) == 20
        await trio.sleep(1.0)
        assert await service.served(*streams) == 22
        await trio.sleep(1.0)
        assert await service.served(*streams) == 23  # the first second still counts


async def test_partly_received_requests_are_bounded_by_queued_max_request_bytes(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """An admitted request can always finish. One that arrives whole needs no reservation."""
    size = 20_000
    service = Service(queued_max_request_bytes=30_000, socket_request_max_bytes=30_000)
    name = "x" * size
    service.harness.gate(name).set()
    request = framed(produce(name), 9, 1)
    async with service.running():
        first, second, third, whole = [await service.connect() for _ in range(4)]
        for stream in (first, second, third):
            await stream.send_all(request[:1000])
            await trio.sleep(0.1)
        await third.send_all(request[1000:])
        await trio.sleep(0.1)
        assert await service.served(whole) == 1
        assert service.harness.seen == [""]
        await second.send_all(request[1000:] + request[:2])
        await trio.sleep(0.1)
        # the second completes and frees memory for the third, although its next request has begun
        assert service.harness.seen == ["", name, name]
        await first.aclose()
        await trio.sleep(0.1)
        await second.send_all(request[2:1000])
        await third.send_all(request[:1000])
        await trio.sleep(0.1)
        for stream in (third, second):
            await stream.send_all(request[1000:])
        await trio.sleep(0.1)
        assert service.harness.seen == ["", name, name, name, name]
        # the same again, on connections that held memory before
        for stream in (second, third, whole):
            await stream.send_all(request[:1000])
            await trio.sleep(0.1)
        await whole.send_all(request[1000:])
        await trio.sleep(0.1)
        assert service.harness.seen == ["", *[name] * 4]
        await second.send_all(request[1000:])
        await trio.sleep(0.1)
        assert service.harness.seen == ["", *[name] * 6]


async def test_a_shutdown_does_not_wait_for_partly_received_requests(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """It waits neither for their remaining bytes nor for memory to hold them."""
    service = Service(queued_max_request_bytes=20_000, socket_request_max_bytes=20_000)
    begun = framed(produce("x" * 10_000), 9, 1)[:1000]
    async with service.running():
        for _ in range(4):
            stream = await service.connect()
            await stream.send_all(begun)
            await trio.sleep(0.1)
        stopped_at = trio.current_time()
    assert trio.current_time() - stopped_at < 0.1


async def test_no_request_is_admitted_while_a_wide_one_that_took_all_memory_is_decoded(
    autojump_clock: trio.testing.MockClock,
) -> None:
    wide = produce("wide")
    wide.topic_data = [TopicProduceData(name="t")] * 40_000
    requests = [framed(wide, 9, 1), framed(produce("narrow"), 9, 1)]
    size = len(requests[0]) - 4
    service = Service(queued_max_request_bytes=size, socket_request_max_bytes=size)
    async with service.running():
        streams = [await service.connect() for _ in requests]
        for stream, request in zip(streams, requests, strict=True):
            await stream.send_all(request[:10])
            await trio.sleep(0.1)
        await streams[1].send_all(requests[1][10:])
        await streams[0].send_all(requests[0][10:])
        await trio.sleep(0.1)
        assert service.harness.seen == ["wide", "narrow"]


async def test_a_burst_of_new_connections_does_not_starve_an_existing_one(
    autojump_clock: trio.testing.MockClock,
) -> None:
    service = Service()
    async with service.running():
        known = await service.connect()
        assert await service.served(known) == 1
        for _ in range(60):
            await service.connect()
        assert await service.served(known) == 1


async def test_a_connection_throttled_by_the_creation_rate_is_closed_at_shutdown(
    autojump_clock: trio.testing.MockClock,
) -> None:
    service = Service(max_connection_creation_rate=2)
    async with service.running():
        streams = [await service.connect() for _ in range(21)]
        assert await service.served(*streams) == 20
    assert [await is_open(each) for each in streams] == [False] * 21


async def test_the_server_trims_the_heap_after_many_connections_have_closed(
    autojump_clock: trio.testing.MockClock,
) -> None:
    service = Service()
    async with service.running():
        streams = [await service.connect() for _ in range(FEWER_MIN)]
        assert await service.served(*streams) == FEWER_MIN
        for each in streams[1:]:
            await each.aclose()
        await trio.sleep(3 * CALM_S)
        assert service.trims == 0
        await streams[0].aclose()
        await trio.sleep(3 * CALM_S)
        assert service.trims == 1
