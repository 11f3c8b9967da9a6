"""Runs the nodes of a failed test on a copy of their files, all in this process.

Their wall clock goes on from the time of the failure. They run no retention, no compaction and no
timer of a group or a transaction, and they serve only the hub's requests that read.
"""

from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.broker.apis import APIS
from kbroker.broker.node.settings import BrokerSettings
from kbroker.client.errors import ClientError
from kbroker.config import BrokerConfig
from kbroker.harness.control.agent.agent import Agent
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.hub_calls import NodeServer
from kbroker.harness.control.link import plain_nursery
from kbroker.harness.control.operations.waits import for_isr
from kbroker.harness.control.polling import SETTLE_S
from kbroker.local.cluster.layout import fixed_ports, node_keys

from .disk import UnreservedDisk
from .log_ends import ends_on_disk, losses
from .network import PrivateNetwork

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from kbroker.broker.node.assembly import Parts
    from kbroker.harness.control.hub import Hub
    from kbroker.harness.control.messages import Fields

    from .archive import KeptNode, Manifest

_KEYS: Final = {
    "log.initial.task.delay.ms": str(2**62),  # of retention
    "log.cleaner.enable": "false",
    "producer.id.expiration.check.interval.ms": str(2**31 - 1),
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "super.users": "User:ANONYMOUS",  # the other nodes
}
_READING_KEYS: Final = {each.key for each in APIS if each.is_read_only}


@asynccontextmanager
async def opened(hub: Hub, manifest: Manifest, directory: str) -> AsyncIterator[list[str]]:
    """Serve an extracted archive during the block. Raises ConfigError, and `Broker`'s errors.

    Yields a warning for each log that has lost records.
    """
    stored = await trio.to_thread.run_sync(ends_on_disk, directory)
    for name, end in manifest.ends:
        stored[name] = max(stored.get(name, 0), end)
    network, clock = PrivateNetwork(), _EarlierClock(manifest.time_ms)

    async def run(node: KeptNode, task_status: trio.TaskStatus[None]) -> None:
        async def call_hub(name: str, arguments: Fields) -> Any:
            return await getattr(NodeServer(hub, agent.handle), name)(**arguments)

        settings = _settings(manifest, node, directory)
        agent: Agent = _Agent(settings, call_hub, network=network, clock=clock)
        async with agent.running():
            task_status.started()
            await trio.sleep_forever()

    async with plain_nursery() as nodes:
        hub.is_read_only = True
        async with plain_nursery() as starts:  # together, because each needs a majority
            for node in manifest.nodes:
                starts.start_soon(nodes.start, run, node)
        await hub.spread_metadata()
        await for_isr(hub, timeout=SETTLE_S)
        yield losses(stored, await _ends_of_leaders(hub, directory))
        nodes.cancel_scope.cancel()


async def _ends_of_leaders(hub: Hub, directory: str) -> dict[str, int]:
    ends: dict[str, int] = {}
    for node in hub.select(None):
        led = await node.ask(Calls.checkpoint)
        found = await trio.to_thread.run_sync(ends_on_disk, directory, node.id)
        ends |= {name: found.get(name, 0) for name in led}
    return ends


def _settings(manifest: Manifest, node: KeptNode, directory: str) -> BrokerSettings:
    # The console shows the addresses, and nobody must take them for real ones.
    unnamed = fixed_ports(9092, len(manifest.nodes), "The file", "kept.invalid")
    ports = [each._replace(id=kept.id) for each, kept in zip(unnamed, manifest.nodes, strict=True)]
    log_dirs = ",".join(f"{directory}/{node.id}/{each}" for each in node.log_dirs)
    metadata = {"metadata.log.dir": f"{directory}/{node.id}/{node.metadata_dir}"}
    keys = node.keys | _KEYS | node_keys(node.id, ports, log_dirs) | metadata
    return BrokerSettings(BrokerConfig(keys), is_disposable=True)


class _EarlierClock:
    def __init__(self, start_ms: int) -> None:
        self._zero_ms = start_ms - trio.current_time() * 1000
        self._timer_s = trio.lowlevel.current_clock().current_time  # also works in other threads

    def wall_ms(self) -> int:
        return round(self._zero_ms + self._timer_s() * 1000)


class _Agent(Agent):
    _disk_class = UnreservedDisk

    def _on_assembled(self, parts: Parts) -> None:
        parts.groups.get().runtime.has_timers = False
        parts.transactions.get().runtime.has_timers = False
        super()._on_assembled(parts)

    async def exchange(self, *, frame: bytes, address: tuple[str, int]) -> bytes:
        if int.from_bytes(frame[4:6]) not in _READING_KEYS:  # the API key follows the size
            raise ClientError("The data of a failed test cannot be changed.")
        return await super().exchange(frame=frame, address=address)
