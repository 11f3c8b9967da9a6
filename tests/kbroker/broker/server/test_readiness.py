"""Notification of readers when their sockets are readable, on real sockets."""

import select
import selectors
from contextlib import ExitStack, closing
from socket import create_connection, socket
from typing import TYPE_CHECKING

import pytest
import trio
import trio.testing

from kbroker.broker.server.held_responses import HELD_MAX, SERVING_S
from kbroker.broker.server.purgatory import Purgatory
from kbroker.broker.server.readiness import Readiness
from kbroker.common.network.transport import SocketNetwork
from kbroker.compat.kit.waiting import TIMEOUT_S
from tests.kit.signals import needs_posix

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable

    from kbroker.common.network.transport import Transport


class Reader:
    """Records the bytes that it reads, and unregisters itself at EOF, which is b""."""

    def __init__(
        self, transport: Transport, readiness: Readiness, told: Callable[[], None]
    ) -> None:
        self.transport = transport
        self.read_bytes: list[bytes] = []
        self._readiness = readiness
        self._told = told

    def read(self, now_s: float) -> None:
        buffer = bytearray(100)
        received = self.transport.receive_nowait(memoryview(buffer))
        self.read_bytes.append(bytes(buffer[:received]))
        if not received:
            self._readiness.remove(self.transport)
        self._told()


class Links:
    """Connections to this process."""

    def __init__(self, nursery: trio.Nursery) -> None:
        self.purgatory = Purgatory(nursery)
        self.readiness = Readiness(nursery, self.purgatory)
        (self._listener,) = SocketNetwork().bind("127.0.0.1", 0)
        self._listener.start(10)
        self._stack = ExitStack()
        self._stack.enter_context(closing(self._listener))

    async def link(self, told: Callable[[], None] = lambda: None) -> tuple[socket, Reader]:
        """Return a client socket and an unregistered reader for the server's end."""
        client = self._stack.enter_context(create_connection(self._listener.address))
        transport = self._stack.enter_context(closing(await self._listener.accept()))
        return client, Reader(transport, self.readiness, told)

    def close(self) -> None:
        self._stack.close()


@pytest.fixture(params=["epoll", "kqueue", "a task each"])
async def links(
    request: pytest.FixtureRequest, nursery: trio.Nursery, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Links]:
    if request.param == "a task each":
        monkeypatch.delattr(select, "epoll", raising=False)
        monkeypatch.delattr(selectors, "KqueueSelector", raising=False)
    elif request.param == "kqueue":
        monkeypatch.delattr(select, "epoll", raising=False)
        # On Linux the selector of epoll stands in: it has the same interface.
        monkeypatch.setattr(selectors, "KqueueSelector", selectors.DefaultSelector, raising=False)
    elif not hasattr(select, "epoll"):
        pytest.skip("there is no epoll here")
    with closing(Links(nursery)) as made:
        yield made
        nursery.cancel_scope.cancel()


async def test_a_reader_is_notified_of_data_and_of_eof(links: Links) -> None:
    client, reader = await links.link()
    client.send(b"before")
    links.readiness.add(reader.transport, reader)
    await trio.testing.wait_all_tasks_blocked(0.01)
    client.send(b"after")
    await trio.testing.wait_all_tasks_blocked(0.01)
    assert reader.read_bytes == [b"before", b"after"]
    client.close()
    await trio.testing.wait_all_tasks_blocked(0.01)
    assert reader.read_bytes[2:] == [b""]


async def test_connections_that_are_closed_do_not_disturb_the_others(links: Links) -> None:
    leaving, closed_in_read = await links.link(lambda: closed_in_read.transport.close())
    _, closed_at_once = await links.link()
    staying, reader = await links.link()
    for each in (closed_in_read, closed_at_once, reader):
        links.readiness.add(each.transport, each)
    links.readiness.remove(closed_at_once.transport)
    closed_at_once.transport.close()
    leaving.close()
    await trio.testing.wait_all_tasks_blocked(0.01)
    staying.send(b"still here")
    await trio.testing.wait_all_tasks_blocked(0.01)
    assert (closed_in_read.read_bytes, reader.read_bytes) == ([b""], [b"still here"])


async def test_a_removed_reader_is_not_notified_until_it_is_added_again(links: Links) -> None:
    client, reader = await links.link()
    links.readiness.add(reader.transport, reader)
    await trio.testing.wait_all_tasks_blocked(0.01)
    links.readiness.remove(reader.transport)
    client.send(b"late")
    client.close()
    with trio.fail_after(TIMEOUT_S):  # repeated EOF notifications would never let the tasks block
        await trio.testing.wait_all_tasks_blocked(0.01)
    assert not reader.read_bytes
    links.readiness.add(reader.transport, reader)
    await trio.testing.wait_all_tasks_blocked(0.01)
    assert reader.read_bytes == [b"late", b""]


async def test_a_reader_removed_by_another_is_not_notified_in_the_same_poll(links: Links) -> None:
    readers: list[Reader] = []

    def remove_others() -> None:
        for each in readers:
            if not each.read_bytes:
                links.readiness.remove(each.transport)

    for _ in range(3):
        client, reader = await links.link(remove_others)
        readers.append(reader)
        client.send(b"x")
    for reader in readers:
        links.readiness.add(reader.transport, reader)
    await trio.testing.wait_all_tasks_blocked(0.01)
    assert sum(len(each.read_bytes) for each in readers) == 1


@pytest.mark.skipif(not hasattr(select, "epoll"), reason="there is no epoll here")
async def test_slow_readers_yield_to_other_tasks(
    nursery: trio.Nursery, mock_clock: trio.testing.MockClock
) -> None:
    events: list[str] = []

    def take_long() -> None:
        events.append("read")
        assert links.purgatory._is_serving
        mock_clock.jump(2 * SERVING_S)

    async def other() -> None:
        while True:
            await trio.lowlevel.checkpoint()
            events.append("other")
            assert not links.purgatory._is_serving, "a response that is due now would not be sent"

    with closing(Links(nursery)) as links:
        for _ in range(4):
            client, reader = await links.link(take_long)
            client.send(b"x")
            links.readiness.add(reader.transport, reader)
        nursery.start_soon(other)
        while events.count("read") < 4:
            await trio.lowlevel.checkpoint()
    between = events[events.index("read") :]
    assert between.count("other") >= 2
    nursery.cancel_scope.cancel()


@pytest.mark.parametrize(
    ("read_s", "groups"), [(0, [HELD_MAX, 2]), (0.4 * SERVING_S, [3] * (HELD_MAX // 3 + 1))]
)
@needs_posix("epoll or kqueue")
async def test_responses_to_many_ready_connections_are_sent_in_groups_of_bounded_size(
    read_s, groups, nursery, mock_clock
):
    events = []

    class Holding(Reader):
        def read(self, now_s):
            super().read(now_s)
            events.append("r")
            return lambda: events.append("s")

    with closing(Links(nursery)) as links:
        linked = [await links.link() for _ in range(sum(groups))]
        for client, reader in linked:
            client.send(b"x")
            await reader.transport.wait_readable()
        for _, reader in linked:
            holding = Holding(reader.transport, links.readiness, lambda: mock_clock.jump(read_s))
            links.readiness.add(reader.transport, holding)
        while events.count("r") < len(linked):
            await trio.lowlevel.checkpoint()
        nursery.cancel_scope.cancel()
    assert "".join(events) == "".join("r" * size + "s" * size for size in groups)
