"""Hosts of a simulated world and the network between them.

Fault model. What a socket sends arrives whole and in order, after a delay; a receiver that does not
read stops its sender at `WINDOW_BYTES`. Between two hosts the way may be cut, in one direction or
both: what is on it waits, as TCP sends again, and comes some time after the way is healed. A
process that ends leaves its peers an end of stream, or a reset where it had not read everything. A
host that loses power says nothing: its peers learn of it when they next send and it is on again.
"""

import errno
import os
from collections import deque
from typing import TYPE_CHECKING
from zlib import crc32

import trio

from kbroker.common.network.transport import TransportStream

from .process import current

if TYPE_CHECKING:
    import re
    from collections.abc import Callable, Iterable

    from kbroker.storage.disk.interface import File

    from .process import Process
    from .world import World

WINDOW_BYTES = 64 * 1024
BACKLOG_AGAIN_S = 1.0  # until a connection is retried after a full backlog
SENT_AGAIN_S_MAX = 0.5  # after a link is healed


class Wires:
    """The network's links and their speed. Hosts are given by name, and nodes also by number."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.delay_s = (0.0001, 0.0005)
        self.bytes_per_s = 100e6
        self.hosts: dict[str, Host] = {}
        self.sent_bytes = 0
        self.tapped: dict[Socket, bytearray] | None = None  # what each has sent, if a test asks
        self._rng = world.rng("wires")
        self._cuts: set[tuple[str, str]] = set()
        self._slow: dict[tuple[str, str], float] = {}
        self._held: dict[Way, None] = {}
        self.flips: dict[tuple[str, str], re.Pattern[bytes]] = {}

    def host(self, name: str) -> Host:
        if name not in self.hosts:
            self.hosts[name] = Host(self, name)
        return self.hosts[name]

    def cut(
        self, some: Iterable[int | str], others: Iterable[int | str], *, one_way: bool = False
    ) -> None:
        """Block traffic from `some` to `others`, and back too unless `one_way`."""
        for source, target in self._pairs(some, others, one_way):
            self.world.note(f"cut {source} {target}")
            self._cuts.add((source, target))

    def slow(self, some: Iterable[int | str], others: Iterable[int | str], delay_s: float) -> None:
        """Delay every message between these hosts by `delay_s`."""
        for pair in self._pairs(some, others, False):
            self._slow[pair] = delay_s

    def reconnect(self, some: Iterable[int | str], others: Iterable[int | str]) -> None:
        """End the cuts between these hosts, and leave all other faults in place."""
        for source, target in self._pairs(some, others, False):
            self.world.note(f"reconnect {source} {target}")
            self._cuts.discard((source, target))
        self.send_held()

    def heal(self) -> None:
        """End all cuts, delays and pending bit flips."""
        self.world.note("heal")
        self._cuts.clear()
        self._slow.clear()
        self.flips.clear()
        self.send_held()

    def send_held(self) -> None:
        held, self._held = self._held, {}
        for way in held:
            self.world.after(self._rng.uniform(0, SENT_AGAIN_S_MAX), way.deliver)

    def reset(self, name: int | str) -> None:
        """Reset all connections of a host, at both ends."""
        for each in list(self.hosts[_name(name)].sockets):
            each.lose()

    def flip_next(
        self, some: int | str, others: Iterable[int | str], what: re.Pattern[bytes]
    ) -> None:
        """Flip a bit in the next bytes that match `what` on their way from `some` to `others`."""
        for pair in self._pairs([some], others, True):
            self.flips[pair] = what

    def carried(self, source: str, target: str, content: bytes) -> bytes:
        """Return the bytes as they arrive, after any pending bit flip."""
        what = self.flips.get((source, target))
        found = None if what is None else what.search(content)
        if found is None:
            return content
        self.world.note(f"a bit is flipped from {source} to {target}")
        del self.flips[source, target]
        last = found.end() - 1
        return content[:last] + bytes([content[last] ^ 1]) + content[last + 1 :]

    def _pairs(
        self, some: Iterable[int | str], others: Iterable[int | str], one_way: bool
    ) -> list[tuple[str, str]]:
        there = [(_name(source), _name(target)) for source in some for target in others]
        return there if one_way else there + [(target, source) for source, target in there]

    def is_open(self, source: Host, target: Host) -> bool:
        return not target.is_off and (source.name, target.name) not in self._cuts

    def hold(self, way: Way) -> None:
        self._held[way] = None

    def arrival_s(self, source: Host, target: Host, size: int) -> float:
        now_s = current[-1].clock.now_s if current else self.world.now_s
        delay_s = self._rng.uniform(*self.delay_s) + size / self.bytes_per_s
        return now_s + delay_s + self._slow.get((source.name, target.name), 0)


def _nothing() -> None:
    pass


def _name(host: int | str) -> str:
    return f"node{host}" if isinstance(host, int) else host


class Way:
    """One direction of a connection, which delivers in order."""

    def __init__(self, source: Host, target: Host) -> None:
        self._source = source
        self._target = target
        self._wires = source.wires
        self._sent: deque[Callable[[], object]] = deque()
        self._due = 0
        self._last_s = 0.0

    def carry(self, size: int, arrive: Callable[[], object]) -> None:
        self._sent.append(arrive)
        arrival_s = self._wires.arrival_s(self._source, self._target, size)
        self._last_s = max(self._last_s, arrival_s)
        self._wires.world.at(self._last_s, self._arrive)

    def _arrive(self) -> None:
        self._due += 1
        self.deliver()

    def deliver(self) -> None:
        while self._due and self._sent:
            if not self._wires.is_open(self._source, self._target):
                self._wires.hold(self)
                return
            self._due -= 1
            self._sent.popleft()()

    def forget(self) -> None:
        """Drop the data in flight, because its sender is gone and will not retransmit."""
        self._sent = deque([_nothing] * len(self._sent))


class _Waiter:
    """The task that waits for one direction of a socket. Like Trio, it allows only one."""

    __slots__ = ("_waiting",)

    def __init__(self) -> None:
        self._waiting: tuple[Process, trio.lowlevel.Task] | None = None

    async def wait(self) -> None:
        if self._waiting is not None:
            raise trio.BusyResourceError
        self._waiting = current[-1], trio.lowlevel.current_task()
        await trio.lowlevel.wait_task_rescheduled(self._give_up)

    def _give_up(self, _: object) -> trio.lowlevel.Abort:
        self._waiting = None
        return trio.lowlevel.Abort.SUCCEEDED

    def wake(self) -> None:
        if self._waiting is not None:
            (process, task), self._waiting = self._waiting, None
            process.wake(task)


class Socket:
    """One end of a connection; has the broker's transport surface."""

    def __init__(self, host: Host, local: tuple[str, int], peer: tuple[str, int]) -> None:
        self.local_address = local
        self.peer_address = peer
        self._host = host
        self._way = Way(host, host.wires.host(peer[0]))
        self._peer: Socket | None = None  # once there is a connection
        self._content = bytearray()
        self._is_ended = False  # the peer sends no more
        self._error: int | None = None
        self._is_closed = False
        self._on_way_bytes = 0  # sent, and not yet known to be read
        self._read_bytes = 0  # read, and not yet reported to the peer
        self._sent_total = self._read_total = 0
        self._readable = _Waiter()
        self._writable = _Waiter()
        host.sockets[self] = None

    @property
    def has_unread_bytes(self) -> bool:
        """Whether the peer has sent bytes that were not read here, even if they never arrive."""
        return self._peer is not None and self._peer._sent_total > self._read_total

    # Transport

    def receive_nowait(self, buffer: memoryview) -> int:
        self._check()
        content = self._content
        if not content:
            if self._is_ended:
                return 0
            raise BlockingIOError
        size = min(len(buffer), len(content))
        buffer[:size] = content[:size]
        del content[:size]
        self._read_bytes += size
        self._read_total += size
        if self._read_bytes >= WINDOW_BYTES // 4:
            room, self._read_bytes = self._read_bytes, 0
            assert self._peer is not None
            peer = self._peer
            self._way.carry(0, lambda: peer._has_room(room))
        return size

    def is_at_end(self) -> bool:
        return self._error is not None or (self._is_ended and not self._content)

    def send_nowait(self, data: bytes | memoryview, more: bool) -> int:
        self._check()
        room = WINDOW_BYTES - self._on_way_bytes
        if room <= 0:
            raise BlockingIOError
        content = bytes(data[:room])
        self._on_way_bytes += len(content)
        self._sent_total += len(content)
        assert self._peer is not None
        peer = self._peer
        if self._host.wires.tapped is not None:
            self._host.wires.tapped.setdefault(self, bytearray()).extend(content)
        if self._host.wires.flips:
            content = self._host.wires.carried(self._host.name, peer._host.name, content)
        self._way.carry(len(content), lambda: peer._take(content))
        return len(content)

    def send_file_nowait(self, file: File, position: int, size: int) -> int:
        assert file.is_resident(position, size), "a sendfile that would wait for the disk"
        return self.send_nowait(file.read_at(position, min(size, WINDOW_BYTES)), False)

    def fileno(self) -> int:
        return -1

    async def wait_readable(self) -> None:
        if self._content or self._is_ended or self._is_closed:
            await trio.lowlevel.checkpoint()
        while not (self._content or self._is_ended):
            self._check()
            await self._readable.wait()

    async def wait_writable(self) -> None:
        await trio.lowlevel.checkpoint()
        while self._on_way_bytes >= WINDOW_BYTES and not self._error:
            self._check()
            await self._writable.wait()

    def close(self) -> None:
        if not self._is_closed:
            self._close()
            self._readable.wake()
            self._writable.wake()

    def _check(self) -> None:
        if self._is_closed:
            raise trio.ClosedResourceError
        if self._error is not None:
            raise OSError(self._error, os.strerror(self._error))

    # The operating system's side

    def _close(self) -> None:
        self._is_closed = True
        del self._host.sockets[self]
        peer = self._peer
        if peer is not None:
            error = errno.ECONNRESET if self._content else None
            self._way.carry(0, lambda: peer._end(error))

    def process_ended(self) -> None:
        self._close()

    def power_lost(self) -> None:
        self._is_closed = True
        self._way.forget()

    def lose(self) -> None:
        """Break the connection. Each end notices on its own."""
        for end in (self, self._peer):
            if end is not None and not end._is_closed:
                end._way.forget()
                end._end(errno.ECONNRESET)

    async def connect(self) -> None:
        """Connect to the peer. Raises OSError if it is refused."""
        host, port = self.peer_address
        self._way.carry(0, lambda: self._host.wires.host(host).asked(port, self))
        try:
            while self._peer is None and self._error is None:
                await self._writable.wait()
            self._check()
        except BaseException:
            self.close()
            raise

    def accept(self, client: Socket) -> None:
        self._peer = client
        self._way.carry(0, lambda: client._connected(self))

    def refuse(self, client: Socket) -> None:
        self._is_closed = True
        del self._host.sockets[self]
        self._way.carry(0, lambda: client._end(errno.ECONNREFUSED))

    def _connected(self, peer: Socket) -> None:
        self._peer = peer
        self._wake(self._writable)

    def _take(self, content: bytes) -> None:
        wires = self._host.wires
        wires.sent_bytes += len(content)
        if wires.world.trace is not None:
            way = f"{self.peer_address[0]} to {self.local_address[0]}"
            wires.world.note(f"{way} {len(content)} {crc32(content):08x}")
        if self._is_closed:
            peer = self._peer
            assert peer is not None
            self._way.carry(0, lambda: peer._end(errno.ECONNRESET))
            return
        self._content += content
        self._wake(self._readable)

    def _has_room(self, size: int) -> None:
        self._on_way_bytes -= size
        self._wake(self._writable)

    def _end(self, error: int | None) -> None:
        self._is_ended = True
        self._error = self._error or error
        self._wake(self._readable)
        self._wake(self._writable)

    def _wake(self, waiter: _Waiter) -> None:
        if not self._is_closed:
            waiter.wake()


class HostListener:
    """A bound port of a host."""

    def __init__(self, host: Host, port: int) -> None:
        self.address = (host.name, port)
        self._host = host
        self._backlog_max: int | None = None  # until it is started
        self._waiting: deque[Socket] = deque()
        self._offered = trio.Event()

    def start(self, backlog: int) -> None:
        self._backlog_max = backlog

    async def accept(self) -> Socket:
        await trio.lowlevel.checkpoint()
        while not self._waiting:
            self._offered = trio.Event()
            await self._offered.wait()
        return self._waiting.popleft()

    def close(self) -> None:
        self._host.listeners.pop(self.address[1], None)
        while self._waiting:
            self._waiting.popleft().close()

    @property
    def is_started(self) -> bool:
        return self._backlog_max is not None

    @property
    def is_full(self) -> bool:
        return len(self._waiting) >= (self._backlog_max or 0)

    def offer(self, socket: Socket) -> None:
        self._waiting.append(socket)
        if not self._offered.is_set():
            self._host.call(self._offered.set)


class Host:
    """One machine on the network, as its process sees it."""

    def __init__(self, wires: Wires, name: str) -> None:
        self.name = name
        self.wires = wires
        self.is_off = False
        self.process: Process | None = None
        self.listeners: dict[int, HostListener] = {}
        self.sockets: dict[Socket, None] = {}
        self.receive_buffers: dict[tuple[str, int], int] = {}  # asked for, by the peer's address
        self._next_port = 40_000

    # Network

    def bind(self, host: str, port: int, *, both_families: bool = False) -> list[HostListener]:
        assert host == self.name, f"{host} is another host"
        port = port or self._free_port()
        if port in self.listeners:
            raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
        self.listeners[port] = HostListener(self, port)
        return [self.listeners[port]]

    @property
    def address(self) -> str:
        """Return the IP address that brokers see for this host."""
        return f"10.0.0.{1 + list(self.wires.hosts).index(self.name)}"

    def look_up(self, host: str) -> list[str]:
        return [self.wires.hosts[host].address]

    async def connect(self, host: str, port: int) -> Socket:
        """Connect to a port. Raises OSError if refused, and hangs if the host is unreachable."""
        socket = Socket(self, (self.name, self._free_port()), (host, port))
        await socket.connect()
        return socket

    async def open_stream(self, host: str, port: int, receive_buffer: int = -1) -> TransportStream:
        """Connect like `connect`, and return a stream for a client."""
        if receive_buffer > 0:
            self.receive_buffers[host, port] = receive_buffer
        return TransportStream(await self.connect(host, port))

    def _free_port(self) -> int:
        self._next_port += 1
        return self._next_port

    # The operating system's side

    def call(self, function: Callable[[], object]) -> None:
        """Call a function that may wake tasks of this host's process."""
        if self.process is not None:
            self.process.call(function)

    def asked(self, port: int, client: Socket) -> None:
        """Handle an incoming connection to a port."""
        listener = self.listeners.get(port)
        if listener is not None and listener.is_started and listener.is_full:
            self.wires.world.after(BACKLOG_AGAIN_S, lambda: self.asked(port, client))
            return
        server = Socket(self, (self.name, port), client.local_address)
        host, client_port = client.local_address
        server.peer_address = (self.wires.hosts[host].address, client_port)
        if listener is None or not listener.is_started:
            server.refuse(client)
            return
        server.accept(client)
        listener.offer(server)

    def process_ended(self) -> None:
        """Close the listeners and sockets that the process had open."""
        self.process = None
        self.listeners.clear()
        for each in list(self.sockets):
            each.process_ended()

    def lose_power(self) -> None:
        self.process = None
        self.is_off = True
        self.listeners.clear()
        for each in self.sockets:
            each.power_lost()
        self.sockets.clear()

    def power_on(self) -> None:
        self.is_off = False
        self.wires.send_held()
