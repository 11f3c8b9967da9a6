"""A stop or close between handling a request and sending its response."""

import pytest
import trio.testing

from kbroker.broker.server.connection import Connection
from kbroker.broker.server.connection_state import CLOSED

from .harness import Harness, produce


@pytest.mark.parametrize(("event", "is_answered"), [("stop", True), ("close", False)])
async def test_a_stopped_connection_sends_its_ready_response_and_a_closed_one_drops_it(
    event, is_answered, nursery, monkeypatch
):
    def interrupted(connection, now_s):
        send = read(connection, now_s)
        getattr(connection, event)()
        return send

    read = Connection.read
    monkeypatch.setattr(Connection, "read", interrupted)
    harness = Harness()
    nursery.start_soon(harness.run)
    await harness.send(produce(), 9, 7)
    await trio.testing.wait_all_tasks_blocked()
    assert harness.connection.state is CLOSED
    if is_answered:
        assert await harness.next_correlation_id() == 7
    assert await harness.stream.receive_some(1) == b""
