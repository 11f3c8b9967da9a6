"""Listeners and connections on real sockets."""

import errno
import gc
import socket
import struct
import sys
from contextlib import closing, suppress
from ipaddress import IPv6Address
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.server.binding import BoundListeners, ListenerSettings
from kbroker.common.network.binding import PORT_ATTEMPTS
from kbroker.common.network.transport import (
    SocketNetwork,
    SocketTransport,
    TransportStream,
    open_stream,
)
from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import TIMEOUT_S
from tests.kit.signals import needs_posix

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

HERE, HERE_TOO = "127.0.0.1", "127.0.0.2"
ELSEWHERE = "192.0.2.1"  # reserved for documentation, so no machine has it


@pytest.fixture
def means(monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    """Return a function that sets the addresses to which the name "several" resolves."""
    genuine = socket.getaddrinfo

    def mean(*addresses: str) -> None:
        if HERE_TOO in addresses and sys.platform == "darwin":
            pytest.skip("macOS has only one IPv4 loopback address")

        def look_up(host: str | None, *args: object, **kwargs: object) -> list[object]:
            hosts = addresses if host == "several" else (host,)
            return [one for each in hosts for one in genuine(each, *args, **kwargs)]  # type: ignore[arg-type]

        monkeypatch.setattr(socket, "getaddrinfo", look_up)

    return mean


async def test_a_listener_with_several_addresses_reports_the_first_as_its_host(
    means: Callable[..., None],
) -> None:
    means(HERE, HERE_TOO)
    bound = BoundListeners(SocketNetwork())
    try:
        host, port = bound.bind(ListenerSettings("PLAINTEXT", "several", 0, None))
        assert [listener.address for _, listener in bound] == [(HERE, port), (HERE_TOO, port)]
        assert host == HERE
    finally:
        bound.close()


async def test_a_host_name_is_bound_on_each_of_its_local_addresses(
    means: Callable[..., None],
) -> None:
    means(HERE, ELSEWHERE, HERE_TOO, HERE)
    listeners = SocketNetwork().bind("several", 0)
    port = listeners[0].address[1]
    assert [listener.address for listener in listeners] == [(HERE, port), (HERE_TOO, port)]
    for listener in listeners:
        with closing(listener):
            listener.start(1)
            with trio.fail_after(TIMEOUT_S), socket.create_connection(listener.address):
                (await listener.accept()).close()


async def test_binding_a_host_name_without_a_local_address_fails(
    means: Callable[..., None],
) -> None:
    means(ELSEWHERE)
    with pytest.raises(OSError, match="assign") as caught:
        SocketNetwork().bind("several", 0)
    assert caught.value.errno == errno.EADDRNOTAVAIL


@pytest.mark.parametrize("name", ["a..b", "x" * 64])
async def test_an_invalid_host_name_raises_a_lookup_error(name: str) -> None:
    network = SocketNetwork()
    with pytest.raises(socket.gaierror):
        network.look_up(name)
    with pytest.raises(socket.gaierror):
        network.bind(name, 0)
    with pytest.raises(socket.gaierror):
        await network.open_stream(name, 9092)


async def test_a_port_in_use_on_one_address_fails_the_bind_and_releases_the_others(
    means: Callable[..., None],
) -> None:
    means(HERE, HERE_TOO)
    (port,) = free_ports(1)  # one that the system picks for HERE_TOO may be in use on HERE
    with socket.create_server((HERE_TOO, port)):
        with pytest.raises(OSError, match=str(errno.EADDRINUSE)):
            SocketNetwork().bind("several", port)
        with socket.create_server((HERE, port)):
            pass  # the port was released


def link_local() -> str:
    """Return a link-local address of this machine, with its interface."""
    with suppress(FileNotFoundError):
        for line in Path("/proc/net/if_inet6").read_text("utf-8").splitlines():
            digits, _, _, scope, _, interface = line.split()
            if scope == "20":
                return f"{IPv6Address(bytes.fromhex(digits))}%{interface}"
    pytest.skip("no interface here has a link-local address")


async def test_a_link_local_address_can_be_bound_with_its_interface() -> None:
    (listener,) = SocketNetwork().bind(link_local(), 0)
    with closing(listener):
        listener.start(1)
        host, port = listener.address
        assert host.startswith("fe80::")
        assert port > 0


@pytest.fixture
def racing(monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[int], None]]:
    """Return a function that makes the next `times` binds on HERE_TOO find their port in use."""
    genuine = socket.socket
    times_left = 0

    class Raced(genuine):  # type: ignore[valid-type, misc]
        def bind(self, address: tuple[str, int]) -> None:
            nonlocal times_left
            if address[0] == HERE_TOO and times_left:
                times_left -= 1
                # Only for this attempt, since a later one may get the same port from the system.
                with genuine(socket.AF_INET, socket.SOCK_STREAM) as other:
                    other.bind(address)
                    other.listen()
                    super().bind(address)
            else:
                super().bind(address)

    def race(times: int) -> None:
        nonlocal times_left
        times_left = times

    monkeypatch.setattr(socket, "socket", Raced)
    yield race
    assert times_left == 0


@pytest.mark.parametrize("times", [1, PORT_ATTEMPTS - 1])
async def test_binding_port_0_retries_if_the_port_is_in_use_on_the_second_address(
    means: Callable[..., None], racing: Callable[[int], None], times: int
) -> None:
    means(HERE, HERE_TOO)
    racing(times)
    listeners = SocketNetwork().bind("several", 0)
    assert [listener.address[0] for listener in listeners] == [HERE, HERE_TOO]
    assert listeners[0].address[1] == listeners[1].address[1]
    for listener in listeners:
        listener.close()


async def test_binding_port_0_fails_after_the_maximum_number_of_attempts(
    means: Callable[..., None], racing: Callable[[int], None]
) -> None:
    means(HERE, HERE_TOO)
    racing(PORT_ATTEMPTS)
    with pytest.raises(OSError, match=str(errno.EADDRINUSE)):
        SocketNetwork().bind("several", 0)


SMALL = 1  # the OS rounds this up to its minimum
SENT_BYTES_MAX = 4 << 20


async def taken_bytes(network: SocketNetwork, *, by_client: bool) -> int:
    """Return how many bytes one side can send before it blocks, while the other reads nothing."""
    (listener,) = network.bind(HERE, 0)
    with closing(listener), socket.socket() as client:
        listener.start(1)
        option = socket.SO_SNDBUF if by_client else socket.SO_RCVBUF
        client.setsockopt(socket.SOL_SOCKET, option, SMALL)
        client.connect(listener.address)
        client.setblocking(False)
        with closing(await listener.accept()) as transport:
            total = 0
            with suppress(BlockingIOError):
                while total < SENT_BYTES_MAX:
                    if by_client:
                        total += client.send(bytes(4096))
                    else:
                        total += transport.send_nowait(bytes(4096), False)
            return total


@pytest.mark.parametrize("name", ["send_buffer", "receive_buffer"])
@needs_posix("a send that blocks as soon as the buffers are full")
async def test_socket_buffers_have_the_configured_size_or_the_os_default(name: str) -> None:
    by_client = name == "receive_buffer"
    theirs = await taken_bytes(SocketNetwork(), by_client=by_client)
    least = await taken_bytes(SocketNetwork(**{name: SMALL}), by_client=by_client)
    assert 0 < least < 16_384
    assert 4 * least < theirs


async def test_an_outgoing_connection_has_the_requested_receive_buffer_size() -> None:
    network = SocketNetwork()
    (listener,) = network.bind(HERE, 0)
    sizes = []
    with closing(listener):
        listener.start(2)
        for asked in (SMALL, -1):
            stream = await network.open_stream(*listener.address, asked)
            assert isinstance(stream, TransportStream)
            with socket.socket(fileno=socket.dup(stream._transport.fileno())) as same:
                sizes.append(same.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF))
            await stream.aclose()
    assert 4 * sizes[0] < sizes[1]


@needs_posix("a getpeername that fails after a reset")
async def test_a_connection_that_is_reset_at_once_does_not_leak_its_socket(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """An unclosed socket would raise a ResourceWarning."""
    connect = trio.open_tcp_stream

    async def connect_and_reset(host: str, port: int) -> trio.SocketStream:
        stream = await connect(host, port)
        peer, _ = listener.accept()
        peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        peer.close()
        await trio.lowlevel.wait_readable(stream.socket)
        return stream

    monkeypatch.setattr(trio, "open_tcp_stream", connect_and_reset)
    with (
        socket.create_server((HERE, 0)) as listener,
        pytest.raises(OSError, match="not connected"),
    ):
        await open_stream(*listener.getsockname())
    gc.collect()


@pytest.mark.parametrize("is_reset", [False, True])
async def test_a_closed_or_reset_connection_is_detected_without_consuming_data(
    is_reset: bool,
) -> None:
    with socket.create_server((HERE, 0)) as listener:
        client = socket.create_connection(listener.getsockname())
        accepted, _ = listener.accept()
    with closing(accepted):
        transport = SocketTransport(accepted)
        assert not transport.is_at_end()
        client.send(b"x")
        await transport.wait_readable()
        assert not transport.is_at_end()
        # the check consumed nothing
        assert transport.receive_nowait(memoryview(bytearray(10))) == 1
        if is_reset:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        client.close()
        await transport.wait_readable()
        assert transport.is_at_end()


async def test_waiting_on_a_closed_transport_raises_an_error() -> None:
    with (
        socket.create_server((HERE, 0)) as listener,
        socket.create_connection(listener.getsockname()) as client,
    ):
        transport = SocketTransport(client)
        transport.close()
        for wait in (transport.wait_readable, transport.wait_writable):
            with pytest.raises(trio.ClosedResourceError):
                await wait()
