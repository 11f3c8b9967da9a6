"""A connection takes every transition of its table, and no other."""

from itertools import pairwise, product

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from kbroker.broker.server.connection import Connection
from kbroker.broker.server.connection_state import (
    CLOSED,
    DELAYED,
    OUT_OF_MEMORY,
    PAUSED,
    READING,
    RESPONDING,
    SENDING,
    State,
)
from kbroker.wire.messages.fetch import FetchRequest
from tests.kit.streams import next_frame
from tests.sim.simulator.network import WINDOW_BYTES

from .harness import Harness, framed, produce

QUEUED_BYTES_MAX = 1000
FRAME = framed(produce(), 9, 1)

# Each situation yields while the connection waits, and then ends that wait.


async def a_slow_handler(harness):
    await harness.send(produce("slow"), 9, 1)
    yield
    harness.gate("slow").set()


async def a_slow_reader(harness):
    harness.fetch_records = bytes(2 * WINDOW_BYTES)
    await harness.send(FetchRequest(), 12, 1)
    yield


async def a_throttled_client(harness):
    harness.connection.info.throttled_until_s = 5
    await harness.stream.send_all(FRAME)
    yield


async def no_memory_for_a_partial_request(harness):
    harness.dispatcher.memory.hold(QUEUED_BYTES_MAX)
    await harness.stream.send_all(FRAME[:6])
    await wait_all_tasks_blocked()
    await harness.stream.send_all(FRAME[6:])
    yield
    harness.dispatcher.memory.give_back(QUEUED_BYTES_MAX)


# The states up to the wait, and after it.
PATHS = {
    a_slow_handler: ([READING, DELAYED], [RESPONDING, READING]),
    a_slow_reader: ([READING, RESPONDING, SENDING], [READING]),
    a_throttled_client: ([READING, PAUSED], [READING, RESPONDING, READING]),
    no_memory_for_a_partial_request: ([READING, OUT_OF_MEMORY], [READING, RESPONDING, READING]),
}


@pytest.fixture
async def watched(nursery, monkeypatch):
    """Give a harness whose `states` are all that its connection has been in."""
    harness, enter = Harness(queued_bytes_max=QUEUED_BYTES_MAX), Connection._enter
    harness.states = [READING]

    def enter_and_note(connection, state):
        enter(connection, state)
        harness.states.append(connection.state)

    monkeypatch.setattr(Connection, "_enter", enter_and_note)
    nursery.start_soon(harness.run)
    await wait_all_tasks_blocked()
    return harness


@pytest.mark.parametrize("situation", PATHS)
async def test_a_connection_responds_and_reads_on_after_a_wait(situation, watched, autojump_clock):
    before, after = PATHS[situation]
    async for _ in situation(watched):
        await wait_all_tasks_blocked()
        assert watched.states == before
    assert await watched.next_correlation_id() == 1
    await trio.sleep(10)
    assert watched.states == before + after


@pytest.mark.parametrize("situation", PATHS)
async def test_a_connection_that_is_closed_in_a_wait_stays_closed(
    situation, watched, autojump_clock
):
    async for _ in situation(watched):
        await wait_all_tasks_blocked()
        watched.connection.close()
        assert not len(watched.connection._shared.purgatory)
    await trio.sleep(10)
    assert watched.states == [*PATHS[situation][0], CLOSED]
    assert not watched._buffers.lent


@pytest.mark.parametrize("situation", PATHS)
async def test_a_stop_waits_only_for_a_request_that_has_begun(situation, watched, autojump_clock):
    async for _ in situation(watched):
        await wait_all_tasks_blocked()
        watched.connection.stop()
    if situation in (a_slow_handler, a_slow_reader):
        assert await watched.next_correlation_id() == 1
    assert await next_frame(watched.stream) is None
    assert trio.current_time() == 0


async def test_any_other_transition_is_an_error_unless_the_connection_is_closed(watched):
    taken = {pair for before, after in PATHS.values() for pair in pairwise(before + after)}
    connection = watched.connection
    for old, new in product(State, State):
        connection.state = old
        if CLOSED in (old, new):
            connection._enter(new)
            assert connection.state is CLOSED
        elif (old, new) not in taken:
            with pytest.raises(AssertionError, match=f"from {old.name} to {new.name}"):
                connection._enter(new)
