"""The framing of messages between tests, brokers and hubs."""

import io

import pytest

from kbroker.harness.control.messages import encode, receive

MESSAGE = {"topics": ["orders:3"], "hub": (1234, "secret")}


class SlowSocket:
    """A socket that delivers at most `piece` bytes for each read."""

    def __init__(self, content, piece):
        self._content = io.BytesIO(content)
        self._piece = piece

    def recv(self, count):
        return self._content.read(min(count, self._piece))


@pytest.mark.parametrize("piece", [1, 3, 1000])
def test_control_messages_that_arrive_in_pieces_are_received_whole_and_in_order(piece):
    socket = SlowSocket(encode(MESSAGE) + encode({}), piece)
    assert [receive(socket) for _ in range(3)] == [MESSAGE, {}, None]


def test_a_connection_that_ends_inside_a_control_message_is_reported_as_closed():
    frame = encode(MESSAGE)
    for size in range(len(frame)):
        assert receive(SlowSocket(frame[:size], 1000)) is None
