"""Advances the clock, and compacts topics. `agent/ageing.py` does the work on each broker."""

from dataclasses import replace
from typing import Annotated, Final

from kbroker.harness.control.calls import Calls
from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.node import ask_all
from kbroker.harness.control.signatures import About

from .parameters import Topic

STEP_MAX_S: Final = 100 * 365 * 86_400
STEPS_MAX: Final = 10_000  # each step may add an entry for each partition
MOVES_MAX: Final = 100


async def advance(
    hub: Hub,
    seconds: Annotated[float, About("how far to advance", maximum=STEP_MAX_S, is_duration=True)],
) -> Fields:
    """Advance the brokers' clock, and wait until the work that became due is done.

    Returns how far it is `advanced` in all, in seconds.
    """
    by_ms = round(seconds * 1000)
    await hub.wait_for_leaders()
    count_step(hub)
    # Short timeouts first, as they would pass: the retention of a group's offsets begins when its
    # last session ends, and the marker of an aborted transaction ages with its records.
    await ask_all(await hub.running(), Calls.expire_sessions, by_ms=by_ms)
    hub.clock = replace(hub.clock, advanced_ms=hub.clock.advanced_ms + by_ms)
    await expire_state(hub)
    await age_records(hub, by_ms)
    return {"advanced": hub.clock.advanced_ms / 1000}


async def compact(hub: Hub, topic: Topic) -> None:
    """Compact a topic now, whatever its dirty ratio, including the active segments."""
    await hub.wait_for_leaders()
    async with hub.client() as cluster:
        await cluster.topic(topic)
    await hub.spread_metadata()
    await ask_all(await hub.running(), Calls.compact, topic=topic)


def count_step(hub: Hub) -> None:
    """Count one advance of the test clock. Raises ControlError after STEPS_MAX advances."""
    if hub.clock.steps == STEPS_MAX:
        raise ControlError(f"The clock cannot be advanced more than {STEPS_MAX} times. Reset it.")
    hub.clock = replace(hub.clock, steps=hub.clock.steps + 1)


async def age_records(hub: Hub, by_ms: int, topic_id: bytes | None = None) -> None:
    """Make the records of one topic or of all older, and delete or compact those that are due."""
    nodes = list(await hub.running())
    ends: dict[tuple[bytes, int], int] = {}
    for of_node in (await ask_all(nodes, Calls.end_offsets)).values():
        ends |= {key: max(end, ends.get(key, 0)) for key, end in of_node.items()}
    ageing = hub.clock.ageing
    aged = {
        key: _aged(ageing.get(key, []), end, by_ms)
        for key, end in ends.items()
        if topic_id in (None, key[0])
    }
    hub.clock = replace(hub.clock, ageing=ageing | aged)
    await hub.publish()
    await ask_all(nodes, Calls.age_logs)


async def expire_state(hub: Hub) -> None:
    """Send the test clock to all nodes, and have them expire transactions and offsets.

    The expiry is rerun if a coordinator moves meanwhile.
    """
    await hub.publish()
    epochs = await hub.wait_for_leaders()
    for _ in range(MOVES_MAX):
        await ask_all(await hub.running(), Calls.expire_state)
        before, epochs = epochs, await hub.wait_for_leaders()
        if epochs == before:
            return
    raise ControlError("The clock is advanced, but the coordinators keep moving.")


def _aged(ageing: list[tuple[int, int]], end_offset: int, by_ms: int) -> list[tuple[int, int]]:
    by_end = dict(ageing)
    by_end[end_offset] = by_end.get(end_offset, 0) + by_ms
    return list(by_end.items())
