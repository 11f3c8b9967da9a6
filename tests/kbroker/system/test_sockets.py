"""Binding, connecting and the words for their errors are the same on every system."""

import socket
from contextlib import suppress
from random import Random

import pytest

from kbroker.compat.kit.ports import free_ports
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.system import sockets


class Choked(socket.socket):
    """A socket that takes only a part of a large send, which Windows seldom does by itself."""

    def send(self, data):
        return super().send(data[:50_000])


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


@pytest.mark.parametrize(("first", "second"), [("0.0.0.0", "127.0.0.1"), ("127.0.0.1", "0.0.0.0")])
def test_a_port_is_refused_if_another_program_has_it_on_an_overlapping_address(first, second):
    with socket.socket() as theirs, socket.socket() as ours:
        theirs.bind((first, 0))
        with pytest.raises(OSError) as raised:  # noqa: PT011
            sockets.bind_for_listening(ours, (second, theirs.getsockname()[1]))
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


def test_a_file_arrives_whole_if_the_socket_takes_only_a_part_of_each_send(tmp_path):
    content, received = Random(1).randbytes(1 << 20), bytearray()
    file = OsDisk().open(f"{tmp_path}/segment", create=True)
    file.append(content)
    with (
        listening() as listener,
        socket.create_connection(listener.getsockname(), TIMEOUT_S) as reader,
        Choked(fileno=listener.accept()[0].detach()) as writer,
    ):
        writer.setblocking(False)
        writer.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 16)
        sent = 0
        while len(received) < len(content):
            with suppress(BlockingIOError):
                if sent < len(content):
                    sent += sockets.send_file(writer, file, sent, len(content) - sent)
            received += reader.recv(1 << 20)
            assert content.startswith(received)
    file.close()
