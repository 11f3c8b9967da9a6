"""A server on a network in memory, and its clients."""

from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING

import trio

from kbroker.broker.server.binding import BoundListeners, ListenerSettings
from kbroker.broker.server.heap import HeapTrimmer
from kbroker.broker.server.limits import ConnectionLimits
from kbroker.broker.server.server import Server
from kbroker.config import BrokerConfig
from tests.sim.simulator.network import MemoryNetwork

from .harness import Harness, framed, produce

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from tests.sim.simulator.network import MemoryStream


class Service:
    """A server that serves the harness's handlers on each listener, the first of them by default.

    Settings have _ for the dots of their keys.
    """

    def __init__(self, *listeners: str, **settings: object) -> None:
        names = {name.replace("_", "."): str(value) for name, value in settings.items()}
        self.network = MemoryNetwork()
        self.config = BrokerConfig(names)
        self.harness = Harness(queued_bytes_max=self.config.queued_max_request_bytes)
        self.trims = 0
        bound = BoundListeners(self.network)
        self.addresses = {
            name: bound.bind(ListenerSettings(name, "broker", 0, None))
            for name in listeners or ("PLAINTEXT",)
        }
        self.server = Server(
            bound,
            self.harness.dispatcher,
            ConnectionLimits(self.config, self.network.look_up),
            grace_s=1.0,
            heap=HeapTrimmer(self._trim),
        )

    async def _trim(self) -> None:
        await trio.lowlevel.checkpoint()
        self.trims += 1

    def change(self, **settings: object) -> None:
        """Replace the cluster-wide dynamic configs."""
        names = {name.replace("_", "."): str(value) for name, value in settings.items()}
        self.server.limits_changed(self.config.update_dynamic(names, {}))

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        async with trio.open_nursery() as nursery:
            await nursery.start(self.server.run, 10)
            yield
            self.server.stop()

    async def connect(self, listener: str = "", client: str = "client") -> MemoryStream:
        address = self.addresses[listener or next(iter(self.addresses))]
        return await self.network.connect(*address, client)

    async def served(self, *streams: MemoryStream) -> int:
        """Return how many of the streams get a response at once."""
        count = 0
        for stream in streams:
            with suppress(trio.BrokenResourceError), trio.move_on_after(0.001):
                await stream.send_all(framed(produce(), 9, 1))
                count += await stream.receive_some() != b""
        return count
