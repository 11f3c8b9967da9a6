"""What happens to the service's processes or to the cluster at the moment of a cell.

Each function takes a round from its moment until the trouble is over. It may leave instances
stopped or a second one running, which `restore` puts right.
"""

from __future__ import annotations

import signal
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from kbroker.client.transactional_producer import fence_producer
from kbroker.harness.check.rules.producers_fence_each_other import TURNS
from kbroker.harness.control.drills.drilling import arguments_of
from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.link import plain_nursery
from kbroker.harness.control.operations import perform
from kbroker.harness.control.polling import SETTLE_S
from kbroker.harness.control.rules import MOVED_BY
from kbroker.testing.drills.service.events.habits import TIMER_S
from kbroker.testing.drills.service.plan.waiting import (
    AUTO_COMMIT_S,
    GAPS,
    HEARTBEAT_S,
    SUSPECT_LOST_S,
    has_paused,
)
from kbroker.testing.drills.service.troubles.cells import (
    LONG_OUTAGE_S,
    OUTAGE_S,
    CallFault,
    Incident,
    Phase,
    Site,
)

from .instances import FIRST, SECOND
from .moments import POLL_S, Unreached
from .surroundings import INSTANCE_VARIABLE

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.harness.control.chaos.facts import Facts
    from kbroker.testing.drills.service.plan.waiting import State

    from .moments import Trouble

SIGNAL_S: Final = 0.1  # for a runtime to call its handler; nothing tells when it has
JOIN_S: Final = 15.0  # for a second instance, beyond a multiple of the first one's start
_OWN_THINGS: Final = (
    "If instances need a port, a directory or an id of their own, derive it from {port} or "
    f"{INSTANCE_VARIABLE}"
)


async def make(trouble: Trouble) -> None:
    """Make the trouble of a round. Raises Unreached, ClientError or ControlError."""
    await _INCIDENTS[trouble.cell.incident](trouble)


async def restore(trouble: Trouble) -> None:
    """Leave the first instance running alone. Input comes while it is down."""
    session, instances = trouble.session, trouble.session.instances
    trouble.keep_back(0)  # if the moment never came
    if SECOND in instances.running:
        await instances.terminate(SECOND)
        await trouble.finish_stop(SECOND)
    instances.members.clear()
    if FIRST not in instances.running:
        if instances.is_terminating(FIRST):
            await trouble.finish_stop(FIRST)
        else:
            await instances.supervisor.wait_stopped(FIRST)
            await instances.clear_away(FIRST)
        await trouble.feed_meanwhile()
        await instances.start(FIRST)
    instances.supervisor.set_restarted(FIRST, True)
    session.progress.renew()
    await trouble.feed_meanwhile()


async def _nothing(trouble: Trouble) -> None:
    await trouble.reach()
    await trouble.feed_meanwhile()
    await trouble.release()


async def _sigterm(trouble: Trouble) -> None:
    await trouble.reach()
    await trouble.session.instances.terminate(FIRST)
    trouble.is_reached = True
    await trio.sleep(SIGNAL_S if trouble.call else 0)
    await trouble.release()


async def _sigkill(trouble: Trouble) -> None:
    session = trouble.session
    await trouble.reach()
    await session.instances.kill(FIRST)
    await session.stage.catch_up()
    commits, call = session.signs.commits, trouble.call
    await trouble.release()
    is_kept = trouble.cell.fault in (CallFault.NONE, CallFault.LOST_RESPONSE)
    if call is not None and call.callee in (Site.COMMIT, Site.END) and is_kept:
        # The commit is in the broker, and must be stored before its member is removed.
        deadline = trio.current_time() + TIMER_S
        while session.signs.commits == commits and trio.current_time() < deadline:
            await trio.sleep(POLL_S)
            await session.stage.catch_up()
    trouble.is_reached = True


async def _eviction(trouble: Trouble) -> None:
    session = trouble.session
    await trouble.reach()
    request = trouble.call and trouble.call.request
    owners = [each.group_id for each in session.reading.groups if each.members]
    has_evicted = False
    for group in (request.groups if request else ()) or owners:
        with suppress(InvalidArgument):  # its member has exited meanwhile
            await perform(session.stage.hub, "evict", {"group": group})
            trouble.note(f"the members of {group} were evicted")
            has_evicted = True
    if not has_evicted:
        raise Unreached("no member was there to be evicted")
    await trouble.feed_meanwhile(0.5)
    # Without a commit, input is skipped only if it comes between the last fetch and the rejoin.
    is_first = trouble.cell.moment.phase is Phase.FIRST
    with session.board.trap(lambda call: is_first and call.callee is Site.JOIN) as rejoin:
        await trouble.release()
        with trio.move_on_after(HEARTBEAT_S + TIMER_S if is_first else 0):
            await rejoin.sprung.wait()
        await trouble.feed_meanwhile()
    await _wait_settled(trouble)


async def _fencing(trouble: Trouble) -> None:
    await trouble.reach()
    name = _request(trouble).transactional_id
    assert name is not None, "only the end of a transaction is fenced"
    async with trouble.session.stage.hub.client() as cluster:
        await fence_producer(cluster, name)
    trouble.note(f"the producer {name} was fenced")
    await trouble.release()


async def _rejection(trouble: Trouble) -> None:
    """Let the rejection last that `Trouble.reach` begins."""
    await trouble.reach()
    await trouble.release()
    await trouble.feed_meanwhile()
    await trio.sleep(0 if trouble.cell.fault else OUTAGE_S)


async def _blackout(trouble: Trouble) -> None:
    session, hub = trouble.session, trouble.session.stage.hub
    await trouble.reach()
    await session.stage.catch_up()
    trouble.note(f"all brokers were gone for {LONG_OUTAGE_S:.0f} s")
    for node_id in hub.nodes:
        await perform(hub, "kill", {"node": node_id})
    await trouble.release()
    if session.service.habits.is_fed:
        await trouble.feed_meanwhile()
    await trio.sleep(LONG_OUTAGE_S)
    async with plain_nursery() as nursery:  # no node is ready before a majority runs
        for node_id in hub.nodes:
            nursery.start_soon(perform, hub, "start", {"node": node_id})
    await hub.wait_for_leaders()


async def _move(trouble: Trouble) -> None:
    await trouble.reach()
    request = _request(trouble)
    arguments = {name: arguments_of(request)[name] for name in MOVED_BY[request.api]}
    is_leader = "topic" in arguments
    if is_leader and arguments["topic"] is None:  # a fetch session need not name its partitions
        arguments["topic"], arguments["partition"] = trouble.session.reading.inputs[0]
    operation = "move_leader" if is_leader else "move_coordinator"
    moved = await perform(trouble.session.stage.hub, operation, arguments)
    trouble.note(f"the {'leader' if is_leader else 'coordinator'} moved to node {moved['node']}")
    await trouble.feed_meanwhile()
    await trouble.release()


async def _node_crash(trouble: Trouble) -> None:
    hub = trouble.session.stage.hub
    await trouble.reach()
    node = {"node": _request(trouble).node}
    trouble.note(f"node {node['node']} crashed")
    await perform(hub, "kill", node)
    back_s = trio.current_time() + OUTAGE_S
    await trouble.release()
    await hub.wait_for_leaders()
    await trouble.feed_meanwhile()
    await trio.sleep_until(back_s)
    await perform(hub, "start", node)
    await perform(hub, "wait.isr", {"timeout": SETTLE_S})


async def _rolling_restart(trouble: Trouble) -> None:
    session, hub = trouble.session, trouble.session.stage.hub
    pace = session.service.habits.pace
    await trouble.reach()
    # A coordinator that goes first may return to its node, and then a repeat would end otherwise.
    coordinators = {each.coordinator for each in session.reading.groups}
    in_turn = sorted(hub.nodes, key=lambda node_id: node_id in coordinators)
    for left, node_id in zip(range(len(in_turn), 0, -1), in_turn, strict=True):
        await trouble.feed_meanwhile(1 / (2 * left))
        trouble.note(f"node {node_id} was restarted")
        await perform(hub, "stop", {"node": node_id})
        if await hub.lost_majority() is None and len(hub.nodes) > 1:
            await hub.wait_for_leaders()
            await trouble.feed_meanwhile(1 / (2 * left - 1))
        await session.progress.allow(lambda state: has_paused(state, pace), TIMER_S)
        await perform(hub, "start", {"node": node_id})
        await perform(hub, "wait.isr", {"timeout": SETTLE_S})
    await trouble.release()


async def _second_instance(trouble: Trouble) -> None:
    session = trouble.session
    trouble.keep_back(len(trouble.during) // 2 or 1)
    is_timed = trouble.cell.moment.is_timed
    if not is_timed:
        await trouble.reach()
    await _join(trouble)
    # A member learns of the rebalance from its next heartbeat. With KIP-848 that is not held, since
    # librdkafka would give up on the response after one interval, and miss its assignment.
    may_hold = not session.service.habits.has_consumer_protocol
    counts = session.board.counts
    heartbeats = counts[Site.HEARTBEAT]
    with session.board.trap(lambda call: may_hold and call.callee is Site.HEARTBEAT):
        await session.progress.allow(
            lambda state: counts[Site.HEARTBEAT] > heartbeats or not state.is_rebalancing,
            HEARTBEAT_S + TIMER_S,
        )
        if is_timed:  # some clients fetch nothing while a heartbeat is unanswered
            await trouble.reach(needs_fetch=False)
    await trio.sleep(0 if is_timed else SIGNAL_S)
    await trouble.release()
    await _wait_settled(trouble)
    await _feed_while_fencing(trouble)
    inputs, trouble.meanwhile = trouble.meanwhile, []
    if inputs:  # so that the second instance gets SIGTERM within its work
        await trouble.feed_and_wait_served(inputs, SUSPECT_LOST_S)


async def _join(trouble: Trouble) -> None:
    session, reading = trouble.session, trouble.session.reading
    if not reading.is_owned:  # a rolling deployment runs two instances in any case
        known = set(session.signs.connections)
        pace = session.service.habits.pace
        up_s = trio.current_time() + 2 * pace.start_s + TIMER_S

        def is_up() -> bool:
            is_late = not reading.inputs and trio.current_time() >= up_s
            return is_late or not session.signs.connections <= known

        await _start_second(trouble, is_up)
        trouble.shares_no_group = bool(reading.inputs)
        trouble.note(f"instance {SECOND} worked beside the first")
        return
    first = {each.member_id: each.instance_id for each in reading.members}
    session.instances.members[FIRST] = set(first)

    def newcomers() -> dict[str, str | None]:
        return {e.member_id: e.instance_id for e in reading.members if e.member_id not in first}

    await _start_second(trouble, lambda: bool(newcomers()))
    session.instances.members[SECOND] = set(newcomers())
    if shared := {*newcomers().values()} & {*first.values()} - {None}:
        await session.instances.kill(SECOND)
        await session.instances.kill(FIRST)  # it was fenced, through no fault of its own
        raise Unreached(f"both instances have the group.instance.id {shared.pop()}. {_OWN_THINGS}")
    trouble.note(f"instance {SECOND} joined the group")


async def _feed_while_fencing(trouble: Trouble) -> None:
    """Keep both instances at work if one has fenced the other, to see whether that goes on."""
    session = trouble.session
    limit_s = JOIN_S + GAPS * session.service.habits.pace.start_s

    def are_both_back(state: State) -> bool:
        return len(session.reading.members) > 1 and not state.is_rebalancing

    for left in range(TURNS + 1, 0, -1):
        await trouble.feed_meanwhile(1 / left)
        await session.wait_paused()
        if not (0 < session.signs.fencings < TURNS and trouble.meanwhile):
            return
        await session.progress.allow(are_both_back, limit_s)


async def _freeze(trouble: Trouble) -> None:
    """Let the second instance do all the work, and then let the first go on as a zombie."""
    session, reading, instances = (
        trouble.session,
        trouble.session.reading,
        trouble.session.instances,
    )
    pace = session.service.habits.pace
    await trouble.reach()
    await instances.send(FIRST, signal.SIGSTOP)
    try:
        await instances.clear_away(FIRST)
        await _start_second(trouble, lambda: reading.is_reading)
        trouble.note(f"instance {SECOND} took over")
        await trouble.feed_meanwhile()
        # It may be unable to finish, because the zombie holds a lock in a database.
        await session.progress.allow(
            lambda state: has_paused(state, pace) or state.quiet_s >= SUSPECT_LOST_S,
            session.limits.stuck_s,
        )
        instances.members[SECOND] = second = {each.member_id for each in reading.members}
        instances.supervisor.set_restarted(FIRST, False)  # it could fence the second
    finally:
        with trio.CancelScope(shield=True):
            await instances.send(FIRST, signal.SIGCONT)
    await trouble.release()

    def has_noticed(_: State) -> bool:
        has_joined = any(each.member_id not in second for each in reading.members)
        return has_joined or FIRST not in instances.running

    await session.progress.allow(has_noticed, AUTO_COMMIT_S + pace.work_s)


async def _start_second(trouble: Trouble, has_joined: Callable[[], bool]) -> None:
    """Start the second instance, and wait until it has joined."""
    session, instances = trouble.session, trouble.session.instances
    if not instances.supervisor.tells_instances_apart:
        raise Unreached("a second instance needs {instance} in --signal-command")
    await instances.start(SECOND, is_restarted=False)
    limit_s = JOIN_S + GAPS * session.service.habits.pace.start_s
    await session.progress.allow(lambda _: has_joined() or SECOND not in instances.running, limit_s)
    if SECOND not in instances.running:
        await instances.supervisor.wait_stopped(SECOND)
        how = "ended" if instances.last_exit is None else instances.last_exit.text
        raise Unreached(f"the second instance {how}. {_OWN_THINGS}")
    if not has_joined():
        await instances.kill(SECOND)
        await instances.clear_away(SECOND)
        raise Unreached(f"the second instance did not join in {limit_s:.0f} s. {_OWN_THINGS}")
    instances.supervisor.set_restarted(SECOND, True)


async def _wait_settled(trouble: Trouble) -> None:
    await trouble.session.progress.wait(lambda state: not state.is_rebalancing, lines=False)
    await trouble.session.wait_paused()


def _request(trouble: Trouble) -> Facts:
    assert trouble.call is not None
    assert trouble.call.request is not None, "the plan allows this only for requests to Kafka"
    return trouble.call.request


_INCIDENTS: Final[dict[Incident, Callable[[Trouble], Awaitable[None]]]] = {
    Incident.NONE: _nothing,
    Incident.SIGTERM: _sigterm,
    Incident.SIGKILL: _sigkill,
    Incident.FREEZE: _freeze,
    Incident.EVICTION: _eviction,
    Incident.SECOND_INSTANCE: _second_instance,
    Incident.FENCING: _fencing,
    Incident.REJECTION: _rejection,
    Incident.BLACKOUT: _blackout,
    Incident.ROLLING_RESTART: _rolling_restart,
    Incident.MOVE: _move,
    Incident.NODE_CRASH: _node_crash,
}
