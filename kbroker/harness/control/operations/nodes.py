"""Stops, kills, pauses and starts brokers inside their processes."""

from typing import Annotated

from kbroker.common.inputs import address_text
from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.node import ask_all
from kbroker.harness.control.signatures import About

from .parameters import OnlyNode


async def status(hub: Hub) -> Fields:
    """Show the `nodes`, the `snapshots`, and how far the clock is `advanced`, in seconds."""
    nodes = [
        {
            "id": node.id,
            "state": each["state"],
            "address": address_text(*each["listening"]) if "listening" in each else None,
        }
        for node, each in (await hub.statuses()).items()
    ]
    advanced = hub.clock.advanced_ms / 1000
    return {"nodes": nodes, "snapshots": list(hub.snapshots), "advanced": advanced}


async def stop(hub: Hub, node: OnlyNode = None) -> None:
    """Shut brokers down cleanly. Their data and addresses stay."""
    await resume(hub, node)
    # If a whole cluster stops, no node is left to hand partitions to.
    await ask_all(hub.select(node), Calls.halt if len(hub.select(node)) > 1 else Calls.stop)


async def kill(hub: Hub, node: OnlyNode = None) -> None:
    """Crash brokers: connections break, and the next start has to recover the logs."""
    await ask_all(hub.select(node), Calls.kill)
    for each in hub.select(node):
        each.is_killed = True
    await resume(hub, node)


async def start(hub: Hub, node: OnlyNode = None) -> None:
    """Start brokers that were stopped or killed.

    Waits until they serve clients, unless they cannot reach a majority of the nodes.
    """
    await ask_all(hub.select(node), Calls.begin)
    for each in hub.select(node):
        each.is_killed = False
    reachable = [
        each
        for each, found in (await hub.statuses()).items()
        if found["state"] in ("running", "starting") and each not in hub.cut_off()
    ]
    if 2 * len(reachable) > len(hub.nodes):
        await ask_all(reachable, Calls.start)


async def pause(hub: Hub, node: OnlyNode = None) -> None:
    """Make brokers hang: they keep their connections, and respond to neither clients nor nodes."""
    await hub.statuses()  # which tell the hub all ports
    for each in hub.select(node):
        each.is_paused = True
    await hub.publish()


async def resume(hub: Hub, node: OnlyNode = None) -> None:
    """Let paused brokers continue."""
    for each in hub.select(node):
        each.is_paused = False
    await hub.publish()


async def change_address(hub: Hub, node: Annotated[int, About("the id of the node")]) -> Fields:
    """Restart a node of a cluster at another port, with its id and its data.

    Clients must learn of it from the other nodes. Returns the new `address`.
    """
    (chosen,) = hub.select(node)
    if len(hub.nodes) == 1:
        raise InvalidArgument("No other node could tell clients the new address. Use a cluster.")
    await stop(hub, node)
    await chosen.ask(Calls.change_ports, ports=None)
    await start(hub, node)
    await hub.wait_for_leaders()
    await hub.spread_metadata()
    return {"address": address_text(*(await hub.statuses())[chosen]["listening"])}


async def swap_addresses(
    hub: Hub,
    node: Annotated[int, About("the id of a node")],
    other: Annotated[int, About("the id of another node")],
) -> None:
    """Restart two nodes together, each at the other's address, with its own id and data."""
    pair = one, two = [*hub.select(node), *hub.select(other)]
    if one is two:
        raise InvalidArgument("Give two different nodes of a cluster.")
    await hub.check_all_running("A swap of addresses")
    await ask_all(pair, Calls.halt)
    try:
        of_one = await one.ask(Calls.change_ports, ports=None)
        of_two = await two.ask(Calls.change_ports, ports=of_one)
        await one.ask(Calls.change_ports, ports=of_two)
    finally:
        await ask_all(pair, Calls.start)
    await hub.wait_for_leaders()
    await hub.spread_metadata()
