"""Starts the services of a system, and waits until they can get input.

The input is written only once a service reads all input partitions, so that a consumer that starts
at `latest` gets it too.
"""

from typing import TYPE_CHECKING, Final

import trio

from kbroker.drills.faults.moments import Site
from kbroker.drills.plan.waiting import AUTO_COMMIT_S, EXITS_MAX
from kbroker.drills.run.services.instances import FIRST
from kbroker.drills.seed.inputs import visible
from kbroker.harness.check.libraries import framework_of

from .addresses import FirstStart
from .progress import ResultCount

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.plan.waiting import State
    from kbroker.drills.run.services.live_service import LiveService
    from kbroker.harness.control.entries import Entry

    from .live_system import LiveSystem

POSITIONS_S: Final = 1.0  # for a member to fetch all its partitions, after the first
_OF_CONSUMERS: Final = (Site.JOIN, Site.HEARTBEAT, Site.OFFSETS, Site.FETCH)


async def begin(live: LiveSystem, *, has_fault: bool = False) -> None:
    """Fill the compacted input topics, start the services, and wait until they read input.

    A service that cannot use a list of bootstrap servers is restarted with one address, unless a
    fault is injected into the startup itself (`has_fault`).
    """
    tables = live.system.template.tables(live.partition_counts)
    for topic, entries in tables.items():
        await live.writer.write(topic, entries)
    await live.lines.begin()
    live.progress.begin(ResultCount, live.limits.stuck_s, live.system.options.timeout_s)
    began_s = await _start_all(live)
    for each in () if has_fault else live.services:
        first = FirstStart(live.system, each, live.progress)
        if await first.refuses_list():
            began_s[each] = trio.current_time()
            live.sandbox.monitor.begin_timeline()
            await first.repeat_with_one_address()
    ready_s = await _wait_until_up(live) if live.system.options.named_services else {}
    live.has_read = await live.wait_reading()
    for each in live.services:
        framework = framework_of((), each.instances.supervisor.first_output)
        live.sandbox.checking.name_framework(framework, each.listener or "")
        each.start_s = ready_s.get(each, trio.current_time()) - began_s[each]
        each.start_calls = live.round.of(each.name).calls.copy()
    live.start_s = trio.current_time() - min(began_s.values())
    if live.has_read and tables:
        await live.progress.allow(
            lambda _: all(each.has_all_positions for each in live.readings), POSITIONS_S
        )
        for topic, entries in tables.items():
            await _write_if_skipped(live, topic, entries)


async def _start_all(live: LiveSystem) -> dict[LiveService, float]:
    """Start the services in order, so that each one's dependencies are listening.

    A service depends on those whose ports appear in its settings. Returns the time at which each
    was started.
    """
    began_s: dict[LiveService, float] = {}
    while left := {each.name: each for each in live.services if each not in began_s}:
        free = [e for e in left.values() if left.keys().isdisjoint(e.surroundings.neighbours)]
        for each in free or left.values():  # services that depend on each other start together
            if each.name in live.system.takes_one_address:
                each.surroundings.give_one_address()
            began_s[each] = trio.current_time()
            await each.instances.start(FIRST)
        needed = {
            name for e in left.values() if e not in began_s for name in e.surroundings.neighbours
        }
        for each in (e for e in began_s if e.name in needed):
            await live.wait_listening(each)
    return began_s


async def _wait_until_up(live: LiveSystem) -> dict[LiveService, float]:
    """Wait until each service of a system is ready, and return the time at which each was.

    At the first start, it is unknown which services have a consumer. A service that shows none for
    some time after its first request, or after opening its port, is taken to have none.
    """
    system, progress = live.system, live.progress
    is_known = bool(system.profile.pace.start_s)
    alive_s: dict[LiveService, float] = {}
    ready_s: dict[LiveService, float] = {}

    def is_up(service: LiveService) -> bool:
        reading, now_s = service.reading, trio.current_time()
        if is_known:
            return reading.is_reading
        if reading.offsets.positions:
            return reading.has_all_positions and not reading.is_rebalancing
        if service not in alive_s and (service.has_used_kafka or service.is_listening()):
            alive_s[service] = now_s
        calls = live.round.of(service.name).calls
        is_joining = any(calls[each] for each in _OF_CONSUMERS) and not reading.is_settled
        return now_s >= alive_s.get(service, float("inf")) + AUTO_COMMIT_S and not is_joining

    def are_up(state: State) -> bool:
        for each in live.services:
            if each not in ready_s and is_up(each):
                is_idle = not each.reading.offsets.positions and each in alive_s
                ready_s[each] = alive_s[each] if is_idle else trio.current_time()
        return len(ready_s) == len(live.services) or state.exits >= EXITS_MAX

    if is_known:
        await progress.wait(are_up, lines=False)
        return ready_s
    # A service may stay silent until it gets work, so only the readers of the seed are a must.
    await progress.wait(lambda state: are_up(state) or _is_late(live), lines=False)
    if progress.state.exits >= EXITS_MAX:
        progress.end = "exits"
    await progress.wait(lambda _: live.is_seed_read, lines=False)
    return ready_s


def _is_late(live: LiveSystem) -> bool:
    """Return True if all input topics are read, and the wait for other services is nearly over."""
    return live.is_seed_read and live.progress.state.stalled_s >= live.limits.stuck_s - POSITIONS_S


async def _write_if_skipped(live: LiveSystem, topic: str, entries: Sequence[Entry]) -> None:
    """Write a compacted topic's records again where a consumer skipped them by using `latest`."""
    skipped = {
        where[1]
        for reading in live.readings
        for where, position in reading.offsets.positions.items()
        if where[0] == topic and position > 0 and where not in reading.offsets.served
    }
    await live.writer.write(topic, [e for e in visible(entries) if e.partition in skipped])
