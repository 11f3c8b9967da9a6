"""Faults that stop, pause, add, evict or fence instances of the service."""

import signal
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.fault import (
    Does,
    Exemption,
    Fault,
    HeldRequest,
    InSuites,
    Need,
    Pairing,
    performed,
    signalled,
)
from kbroker.drills.faults.moments import ANY_LINK, ANY_PHASE, ANYWHERE, Phase, Site
from kbroker.drills.faults.profile import HEARTBEAT_S, TIMER_S
from kbroker.drills.faults.sizes import DURATIONS_S, lasting
from kbroker.harness.control.chaos.repertoire import Kind, Provocation
from kbroker.harness.control.rules import Effect
from kbroker.harness.control.triggers.steps import Fence
from kbroker.system import processes as system

from . import calls
from .changes import EVICTABLE, IN_GROUP, SECOND_JOINED, has_no_call_fault
from .inputs import LEADING_INPUTS, with_unusual_input

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.drills.faults.context import Context
    from kbroker.drills.faults.fault import ScenarioView
    from kbroker.drills.faults.moments import Callee, CallMoment
    from kbroker.drills.faults.profile import Profile

SIGNAL_S: Final = 0.1  # for a runtime to call its handler; nothing tells when it has
_NOBODY_EVICTED: Final = "no member was there to be evicted"
# By default, a fault with a second instance ends as soon as that has done its work.
_AT_LEAST: Final = lasting(0, [each for each in DURATIONS_S if each > HEARTBEAT_S])


def _at_results_and(*sites: Site) -> Callable[[CallMoment], bool]:
    """Return a predicate that selects the calls at which the drill injects a fault by default.

    It accepts writes, commits, database and HTTP calls, and the request kinds in `sites`, during
    the service's normal work.
    """
    wanted: tuple[Callee, ...] = (Site.WRITE, Site.COMMIT, Site.END, ANY_LINK, *sites)
    return lambda moment: calls.at_work(moment) and moment.is_among(wanted)


def _with_common_call_faults(moment: CallMoment, other: Fault) -> bool:
    return calls.at_work(moment) and other in calls.COMMON


def _has_no_failed_transaction(scenario: ScenarioView, profile: Profile) -> bool:
    # librdkafka's abort hangs until the transaction times out if a batch waits for its retry.
    return not (
        scenario.call_fault and scenario.moment.callee is Site.WRITE and profile.has_transactions
    )


def _lets_heartbeats_pass(scenario: ScenarioView, profile: Profile) -> bool:
    # librdkafka gives up on a heartbeat that waits behind the held call. If its response had the
    # new assignment, the member never learns of that, and the rebalance does not end.
    if profile.has_share_group:  # its acknowledgements go to the leaders
        return scenario.moment.callee is not Site.HEARTBEAT
    is_of_member = scenario.moment.callee in (Site.HEARTBEAT, Site.DUE_COMMIT) or (
        scenario.moment.callee is Site.COMMIT and not profile.has_transactional_offsets
    )
    return not (profile.has_consumer_protocol and is_of_member)


_SAFE_REBALANCE: Final = Need(
    "a rebalance is not combined with a failed write in a transaction", _has_no_failed_transaction
)


async def _terminate(context: Context) -> None:
    await context.reach()
    await context.processes.stop(signal.SIGTERM)
    await context.sleep(SIGNAL_S if context.request or context.moment.is_on_link else 0)
    await context.release()


SIGTERM: Final = Fault(
    name="sigterm",
    clause="the service gets SIGTERM and is started again",
    manual="The service is stopped and started again. If SIGTERM has not stopped it in 30 s, it "
    "gets SIGKILL.",
    at=ANYWHERE,
    action=_terminate,
    does=Does.RESTART | Does.STOP_GRACEFULLY,
    evidence=(signalled(signal.SIGTERM),),
    exemptions=Exemption.NOTHING,
    planned=_at_results_and(Site.IDLE, Site.BUSY),
    pairing=Pairing(
        lambda *pair: _with_common_call_faults(*pair) or with_unusual_input(*pair),
        leads_with=(calls.DOWN, calls.RECORD_DOWN, calls.FLAKY, *LEADING_INPUTS),
    ),
    promise=8,
)


async def _kill(context: Context) -> None:
    await context.reach()
    await context.processes.stop(system.SIGKILL)
    await context.release()


def _is_kill_planned(moment: CallMoment) -> bool:
    if moment.is_in_restart:
        # Requests that only lead up to the first fetch change nothing that outlasts a kill.
        return moment.callee not in (Site.JOIN, Site.SYNC, Site.OFFSETS)
    return _at_results_and(Site.IDLE, Site.BUSY)(moment)


SIGKILL: Final = Fault(
    name="sigkill",
    clause="the service is killed and started again",
    manual="The service is killed and started again.",
    at=ANYWHERE,
    phases=ANY_PHASE,
    held=HeldRequest(needs_acks=False),
    action=_kill,
    does=Does.RESTART | Does.KILL,
    evidence=(signalled(system.SIGKILL),),
    exemptions=Exemption.DUPLICATES | Exemption.ABANDONED_WRITES,
    planned=_is_kill_planned,
    pairing=Pairing(
        lambda moment, other: (
            other is calls.RESET
            if moment.phase is Phase.FIRST
            else _with_common_call_faults(moment, other)
        ),
        leads_with=(calls.RECORD_DOWN,),
    ),
    promise=8,
)


async def _freeze(context: Context) -> None:
    """Pause the first instance while a second does the work, then resume it as a zombie."""
    await context.reach()
    await context.processes.send(system.SIGSTOP)
    try:
        await context.processes.replace_first()
        await context.sleep(context.size(_AT_LEAST), since_moment=True)
    finally:
        await context.processes.send(system.SIGCONT)
    await context.release()
    await context.processes.wait_first_back()


FREEZE: Final = Fault(
    name="freeze",
    clause="the service is frozen until a second instance has taken over",
    manual="The service is paused with SIGSTOP until a second instance has taken over, and then "
    "resumes.",
    at=ANYWHERE - {Site.BUSY},
    needs=(IN_GROUP, _SAFE_REBALANCE),
    action=_freeze,
    sizes=(_AT_LEAST,),
    does=Does.START_SECOND | Does.TAKE_OVER,
    evidence=(signalled(system.SIGSTOP), SECOND_JOINED, signalled(system.SIGCONT)),
    planned=_at_results_and(),
    pairing=Pairing(_with_common_call_faults),
    promise=2,
)


async def _stand_still(context: Context) -> None:
    await context.reach()
    await context.processes.send(system.SIGSTOP)
    try:
        await context.release()
        await context.feed.write(0.5)
        await context.sleep(context.size(calls.OUTAGE), since_moment=True)
    finally:
        await context.processes.send(system.SIGCONT)
    await context.wait_settled()


# Unlike in a freeze, no session is cut short: the timers of the client and the broker expire.
STANDSTILL: Final = Fault(
    name="standstill",
    clause="the service stands still for a while",
    manual=f"The service is paused with SIGSTOP for {calls.OUTAGE.default:g} s, and nothing takes "
    "its place.",
    in_production="a garbage collector, a throttled CPU or a migration stops the process",
    at=ANYWHERE - {Site.DUE_COMMIT},
    goes_with=has_no_call_fault,
    singles_out=True,
    action=_stand_still,
    sizes=(calls.OUTAGE,),
    evidence=(signalled(system.SIGSTOP), signalled(system.SIGCONT)),
    planned=_at_results_and(),
    promise=2,
)


async def _evict(context: Context) -> None:
    await context.reach()
    groups = (context.request.groups if context.request else ()) or context.brokers.groups
    if not await context.brokers.evict(groups, context.remark):
        raise Unreached(_NOBODY_EVICTED)
    await context.feed.write(0.5)
    # Without a commit, input is skipped only if it comes between the last fetch and the rejoin.
    is_first = context.moment.phase is Phase.FIRST
    with context.holding(Site.JOIN if is_first else None) as rejoin:
        await context.release()
        await rejoin.wait(HEARTBEAT_S + TIMER_S if is_first else 0)
        await context.feed.write()
    await context.wait_settled()


def _evicting(_: str, moment: CallMoment) -> list[Provocation]:
    # Chaos's cautions forbid an eviction before the first commit, since it can skip records.
    kind = Kind.HARSH if moment.phase is Phase.FIRST else Kind.EVICTED
    return [Provocation(kind, Effect(evict=True))]


EVICTION: Final = Fault(
    name="eviction",
    clause="the service is evicted from its group",
    manual="The service's consumers are removed from their group.",
    at=ANYWHERE,
    needs=(IN_GROUP, EVICTABLE, _SAFE_REBALANCE),
    singles_out=True,
    action=_evict,
    in_suites=InSuites(provocations=_evicting, evidence={Site.COMMIT: "evicted"}),
    evidence=(performed(_NOBODY_EVICTED, "evict"),),
    planned=_at_results_and(Site.BUSY, Site.WORK, Site.SYNC, Site.OFFSETS),
    pairing=Pairing(_with_common_call_faults),
    promise=4,
)


async def _add_instance(context: Context) -> None:
    context.feed.keep_back_half()
    is_timed = context.moment.is_timed
    if not is_timed:
        await context.reach()
    await context.processes.add_second()
    # A member learns of the rebalance from its next heartbeat. With KIP-848 that is not held, since
    # librdkafka would give up on the response after one interval, and miss its assignment.
    with context.holding(None if context.profile.is_assigned_by_heartbeats else Site.HEARTBEAT):
        await context.processes.wait_heartbeat()
        if is_timed:  # some clients fetch nothing while a heartbeat is unanswered
            await context.reach(needs_fetch=False)
    await context.sleep(0 if is_timed else SIGNAL_S)
    await context.release()
    await context.wait_settled()
    if lasts_s := context.size(_AT_LEAST):
        # Both work, then both are idle while their timers run, and then both work again.
        await context.feed.write(0.5)
        await context.sleep(lasts_s)
    await context.processes.keep_both_busy()


SECOND_INSTANCE: Final = Fault(
    name="second-instance",
    clause="a second instance joins and leaves again",
    manual="A second instance joins, and then gets SIGTERM.",
    at=ANYWHERE,
    needs=(
        Need(
            "the call would hold up the heartbeats that bring the new assignment",
            _lets_heartbeats_pass,
        ),
        _SAFE_REBALANCE,
    ),
    action=_add_instance,
    sizes=(_AT_LEAST,),
    does=Does.STOP_GRACEFULLY | Does.START_SECOND,
    evidence=(SECOND_JOINED,),
    planned=_at_results_and(Site.BUSY),
    pairing=Pairing(_with_common_call_faults, leads_with=(calls.DOWN, calls.FLAKY)),
    promise=6,
)


async def _fence(context: Context) -> None:
    await context.reach()
    name = context.request and context.request.transactional_id
    assert name, "it fits only the requests of a transaction"
    await context.brokers.fence(name)
    context.remark(f"the producer {name} was fenced")
    await context.release()


def _is_in_transaction(scenario: ScenarioView, profile: Profile) -> bool:
    by_callee: dict[Callee, bool] = {
        Site.WRITE: profile.has_transactions,
        Site.COMMIT: profile.has_transactional_offsets,
    }
    return by_callee.get(scenario.moment.callee, True)


FENCING: Final = Fault(
    name="fencing",
    clause="the producer is fenced",
    manual="The service's producer is fenced.",
    at=(Site.WRITE, Site.COMMIT, Site.ENLIST, Site.END),
    needs=(Need("no transaction has such a call", _is_in_transaction),),
    held=HeldRequest(fits=lambda request: request.transactional_id),
    action=_fence,
    in_suites=InSuites(arm=lambda trigger: [replace(trigger, before=(Fence(),))]),
    evidence=(performed("no producer was fenced", "fence"),),
)
