"""Resets, snapshots and restores the state of all brokers.

All three close every broker's logs, read or replace the files, and start the brokers again inside
their processes. So whatever a broker stores is included, without code for each kind of state.
"""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Annotated, Final

from kbroker.client.admin.cluster_state import ElectionType, elect_leaders
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import ControlError, unknown
from kbroker.harness.control.history import History
from kbroker.harness.control.hub import Hub, Snapshot
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.node import ask_all
from kbroker.harness.control.polling import SETTLE_S
from kbroker.harness.control.signatures import About

from .planting import plant_seed
from .waits import for_isr

SNAPSHOTS_MAX: Final = 1000
SNAPSHOT_BYTES_MAX: Final = 1 << 30  # of all together: they are kept in memory

Name = Annotated[str, About("the name of the snapshot")]


async def reset(hub: Hub) -> None:
    """Delete all data, and create the topics and records of the start again.

    Also removes all fault rules, forgets all requests and sets the clock back.
    """
    if hub.empty is None:
        raise ControlError(
            "The data directory was in use before this start, and a reset would delete that data. "
            "Use snapshot and restore, or start with an empty directory."
        )
    await _replace(hub, hub.empty)
    await plant_seed(hub)


async def take_snapshot(
    hub: Hub, name: Annotated[str | None, About("a name; replaces a snapshot that has it")] = None
) -> Fields:
    """Save all data and the clock. Clients see a short restart.

    Returns its name as `snapshot`.
    """
    await hub.check_all_running("A snapshot")
    others = [each for key, each in hub.snapshots.items() if key != name]
    if len(others) == SNAPSHOTS_MAX:
        raise ControlError(f"There are {SNAPSHOTS_MAX} snapshots already. Delete some.")
    left = SNAPSHOT_BYTES_MAX - sum(each.size_bytes for each in others)
    async with halted(hub):
        files = await ask_all(hub.select(None), Calls.read_files, bytes_max=left // len(hub.nodes))
    size = sum(len(content or b"") for of_node in files.values() for content in of_node.values())
    name = name or _new_name(hub)
    releases = {each.id: each.release for each in hub.select(None)}
    hub.snapshots[name] = Snapshot(files, hub.clock, size, releases)
    return {"snapshot": name}


async def restore(hub: Hub, snapshot: Name) -> None:
    """Go back to the data and the clock of a snapshot.

    Also removes all fault rules and forgets all requests.
    """
    await _replace(hub, _find(hub, snapshot))


async def delete_snapshot(hub: Hub, snapshot: Name) -> None:
    """Free the memory of a snapshot."""
    _find(hub, snapshot)
    del hub.snapshots[snapshot]


def _new_name(hub: Hub) -> str:
    while True:
        hub.snapshots_taken += 1
        if (name := f"snapshot-{hub.snapshots_taken}") not in hub.snapshots:
            return name


def _find(hub: Hub, name: str) -> Snapshot:
    if name not in hub.snapshots:
        raise unknown("snapshot", name, hub.snapshots)
    return hub.snapshots[name]


async def _replace(hub: Hub, snapshot: Snapshot) -> None:
    await ask_all(hub.select(None), Calls.status)  # fails, before any change, if a process is gone
    if hub.checking is not None:
        await hub.checking.conclude()
    async with halted(hub, Calls.kill):
        if hub.interceptor is not None:
            await hub.interceptor.before_reset()
        if hub.checking is not None:
            await hub.checking.start_afresh()
        hub.rules.clear()
        hub.begin_chaos()
        hub.strict_refusals.clear()
        hub.journal.clear()
        hub.history = History()
        hub.clock = snapshot.clock
        hub.resets += 1
        for node in hub.select(None):
            node.is_killed = False
            node.is_paused, node.release = False, snapshot.releases.get(node.id)
            await node.ask(Calls.write_files, files=snapshot.files[node.id])
        if hub.interceptor is not None:
            await hub.interceptor.after_reset()
        await hub.publish()


@asynccontextmanager
async def halted(
    hub: Hub, how: Callable[[Calls], Awaitable[None]] = Calls.halt
) -> AsyncIterator[None]:
    """Keep all brokers stopped during the block, then restart them and wait for full ISRs."""
    nodes = hub.select(None)
    try:
        await ask_all(nodes, how)
        yield
    finally:
        await ask_all(nodes, Calls.start)
    if len(nodes) > 1:
        await _settle(hub)


async def _settle(hub: Hub) -> None:
    """Wait until all replicas are in sync again, and give partitions their preferred leaders."""
    await for_isr(hub, timeout=SETTLE_S)
    async with hub.client() as cluster:
        await elect_leaders(cluster, ElectionType.PREFERRED)
    await hub.spread_metadata()
