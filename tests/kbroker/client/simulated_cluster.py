"""The client against a whole broker, on a network and a disk in memory."""

from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

from kbroker.client.cluster import Cluster, connect
from tests.sim.simulator.broker import Machine

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Mapping

    from kbroker.config.parsers.topic_spec import TopicSpec
    from tests.sim.simulator.network import MemoryStream

ADDRESS = ("broker", 9092)


class Links:
    """Opens connections and keeps them, so that a test can close them."""

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        self.streams: list[MemoryStream] = []
        self.sent_count = 0  # of requests

    async def connect(self, host: str, port: int) -> MemoryStream:
        stream = await self._machine.network.connect(host, port)
        self.streams.append(stream)
        send_all = stream.send_all

        async def send_counted(request: bytes) -> None:
            self.sent_count += 1
            await send_all(request)

        stream.send_all = send_counted
        return stream

    def cut(self) -> None:
        for stream in self.streams:
            stream.transport.close()
        self.streams.clear()


@asynccontextmanager
async def cluster_of(
    *topics: TopicSpec, settings: Mapping[str, str] | None = None
) -> AsyncIterator[tuple[Cluster, Links]]:
    machine = Machine()
    # Without syncs, a transaction's records can be read as soon as it is committed.
    keys = {"listeners": f"PLAINTEXT://{ADDRESS[0]}:{ADDRESS[1]}", "kbroker.log.sync": "false"}
    keys |= settings or {}
    async with machine.broker(*topics, settings=keys):
        links = Links(machine)
        async with connect([ADDRESS], links.connect) as cluster:
            yield cluster, links
