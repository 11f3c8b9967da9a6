"""Binding, connecting and the words for their errors are the same on every system."""

import socket

import pytest

from kbroker.compat.kit.ports import free_ports
from kbroker.system import sockets


def listening(port=0):
    sock = socket.socket()
    try:
        sockets.bind_for_listening(sock, ("127.0.0.1", port))
        sock.listen()
    except OSError:
        sock.close()
        raise
    return sock


def test_a_port_on_which_a_socket_listens_is_refused_to_a_second_one():
    with listening() as first, pytest.raises(OSError) as raised:  # noqa: PT011
        listening(first.getsockname()[1])
    assert sockets.error_text(raised.value) == "Address already in use"


def test_a_port_can_be_bound_again_while_a_connection_of_its_last_listener_is_open():
    with listening() as first, socket.create_connection(first.getsockname()):
        accepted, (_, port) = first.accept()[0], first.getsockname()
        first.close()
        with accepted, listening(port) as second:
            assert second.getsockname()[1] == port


async def test_a_name_is_connected_at_the_address_that_listens():
    with listening() as listener:
        sock = await sockets.connect("localhost", listener.getsockname()[1])
        with sock:
            assert sock.getpeername() == listener.getsockname()


async def test_a_closed_port_is_reported_as_refused():
    with pytest.raises(OSError) as raised:  # noqa: PT011
        await sockets.connect("127.0.0.1", *free_ports(1))
    cause = raised.value.__cause__.exceptions[0] if raised.value.__cause__ else raised.value
    assert isinstance(cause, ConnectionRefusedError)
    assert sockets.error_text(cause) == "Connection refused"
