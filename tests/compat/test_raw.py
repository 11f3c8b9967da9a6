"""A raw client can wait for a response to begin."""

import socket

from kbroker.compat.raw import Connector


def test_a_response_is_read_whole_and_with_the_usual_timeout_after_a_wait_for_it():
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        Connector(None, None, 5).connect(*listener.getsockname()) as raw,
        listener.accept()[0] as served,
    ):
        assert not raw.has_response(0.01)
        served.sendall(b"\0\0\0\2ab")
        assert raw.has_response(4)
        assert raw.has_response(4)
        assert raw._socket.gettimeout() == 5
        assert raw.read_frame() == b"ab"
