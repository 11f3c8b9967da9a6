"""Faults of the brokers: rejected writes, outages, restarts, crashes and leadership moves."""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.events import FaultInjected
from kbroker.drills.faults.fault import (
    LONG_OUTAGE_S,
    OUTAGE_S,
    Does,
    Exemption,
    Fault,
    HeldRequest,
    InSuites,
    Nodes,
    Pairing,
    Spread,
    Timing,
    performed,
    proof,
)
from kbroker.drills.faults.moments import ANY_LINK, ANYWHERE, Site
from kbroker.drills.faults.profile import TIMER_S
from kbroker.drills.faults.sizes import lasting
from kbroker.harness.control.chaos.repertoire import Kind
from kbroker.harness.control.polling import SETTLE_S
from kbroker.harness.control.rules import MOVED_BY, Effect
from kbroker.harness.control.triggers.steps import Do, Sleep, arguments_of

from . import calls
from .changes import ALL_ACKS, WAS_KILLED, all_acks_unless_at, has_no_call_fault, reach_request

if TYPE_CHECKING:
    from kbroker.drills.faults.context import Context
    from kbroker.drills.faults.fault import ScenarioView
    from kbroker.drills.faults.moments import CallMoment
    from kbroker.harness.control.chaos.facts import Facts
    from kbroker.harness.control.triggers.steps import Trigger

_SERVED_BY_ONE_NODE: Final = (Site.FETCH, Site.WRITE, Site.COMMIT, Site.END)
_OF_LOST_NODES: Final = Exemption.DUPLICATES | Exemption.COMMITS_GOING_BACK
_WAS_STARTED: Final = performed("no node was started again", "start")
_REJECTING: Final = lasting(OUTAGE_S, (0.3, 1, 8, 16, 32))  # no client's timeout applies to it


def _at_writes_and_commits(moment: CallMoment) -> bool:
    return calls.at_work(moment) and moment.callee in (Site.WRITE, Site.COMMIT)


def _rejected(request: Facts, _: float) -> Effect:
    # It stands for any error that reaches the application, such as the end of delivery.timeout.ms.
    is_hit = request.api == "Produce" and request.acks != 0
    return Effect("TOPIC_AUTHORIZATION_FAILED") if is_hit else Effect()


def _has_writes_to_reject(scenario: ScenarioView) -> bool:
    """Return True if the scenario leaves Kafka writes for the `rejection` fault to refuse.

    These are the normal output, or the dead letters during a database or HTTP server's outage.
    """
    call_fault = scenario.call_fault
    if not scenario.moment.is_on_link:
        return call_fault is None
    if scenario.size(_REJECTING) != _REJECTING.default:
        return False  # it lasts as long as the link's outage
    extent = call_fault and (call_fault.timing, call_fault.spread)
    return extent == (Timing.OUTAGE, Spread.ALL)


async def _reject(context: Context) -> None:
    await context.reach()
    await context.release()
    await context.feed.write()
    await context.sleep(0 if context.moment.is_on_link else context.size(_REJECTING))


REJECTION: Final = Fault(
    name="rejection",
    clause="writes get an error that no client retries",
    past="Kafka began to reject writes",
    manual=f"For {OUTAGE_S:g} s, writes get an error that no client retries, as when "
    "`delivery.timeout.ms` expires.",
    at=(Site.WRITE, ANY_LINK),
    goes_with=_has_writes_to_reject,
    request_filter=lambda _: _rejected,
    action=_reject,
    sizes=(_REJECTING,),
    does=Does.FAIL_WRITES_FOR_GOOD,
    evidence=(proof("no write came while Kafka rejected them", FaultInjected),),
    # Any write can fail for good, so it must not be lost. But the error that stands for all others
    # may be taken for a fatal one, and no client keeps the order behind a failed write.
    exemptions=Exemption.DUPLICATES | Exemption.RESTARTS | Exemption.STOPS | Exemption.DISORDER,
    pairing=Pairing(lambda moment, _: calls.at_work(moment), leads_with=(calls.DOWN,)),
    promise=8,
)


async def _black_out(context: Context) -> None:
    await context.reach()
    lasts_s = context.size(calls.LONG_OUTAGE)
    context.remark(f"all brokers were gone for {lasts_s:g} s")
    for node in context.brokers.nodes:
        await context.brokers.perform("kill", node=node)
    await context.release()
    if context.profile.is_fed:
        await context.feed.write()
    await context.sleep(lasts_s)
    await context.brokers.start_all()


BLACKOUT: Final = Fault(
    name="blackout",
    clause=f"all brokers are gone for {LONG_OUTAGE_S:g} seconds",
    manual=f"All brokers are unavailable for {LONG_OUTAGE_S:g} s.",
    at=ANYWHERE - {Site.BUSY},
    goes_with=has_no_call_fault,
    action=_black_out,
    sizes=(calls.LONG_OUTAGE,),
    evidence=(WAS_KILLED, _WAS_STARTED),
    exemptions=_OF_LOST_NODES,
    planned=_at_writes_and_commits,
    promise=20,
)


async def _restart_in_turn(context: Context) -> None:
    await context.reach()
    # A coordinator that went first could return to its node, and then a rerun would end otherwise.
    nodes = context.brokers.nodes
    for left, node in zip(range(len(nodes), 0, -1), nodes, strict=True):
        await context.feed.write(1 / (2 * left))
        context.remark(f"node {node} was restarted")
        await context.brokers.perform("stop", node=node)
        if len(nodes) > 1 and await context.brokers.wait_for_leaders():
            await context.feed.write(1 / (2 * left - 1))
        await context.wait_paused(TIMER_S)
        await context.brokers.perform("start", node=node)
        await context.brokers.perform("wait.isr", timeout=SETTLE_S)
    await context.release()


ROLLING_RESTART: Final = Fault(
    name="rolling-restart",
    clause="the brokers restart in turn",
    manual="The brokers restart in turn.",
    at=ANYWHERE - {Site.BUSY},
    nodes=Nodes.CLUSTER_PREFERRED,
    action=_restart_in_turn,
    evidence=(performed("no node was stopped", "stop"), _WAS_STARTED),
    exemptions=_OF_LOST_NODES,
    planned=lambda moment: moment.callee is Site.IDLE,
    pairing=Pairing(
        lambda moment, other: calls.at_work(moment) and moment.is_on_link and other is calls.DOWN
    ),
    promise=20,
    is_absorbed=True,
)


def _role_of(api: str) -> str:
    return "leader" if "topic" in MOVED_BY[api] else "coordinator"


async def _move(context: Context) -> None:
    request = await reach_request(context)
    arguments = {name: arguments_of(request)[name] for name in MOVED_BY[request.api]}
    if arguments.get("topic", "") is None:  # a fetch session need not name its partitions
        arguments["topic"], arguments["partition"] = context.feed.partitions[0]
    role = _role_of(request.api)
    moved = await context.brokers.perform(f"move_{role}", **arguments)
    context.remark(f"the {role} moved to node {moved['node']}")
    await context.feed.write()
    await context.release()


def _arm_move(trigger: Trigger) -> list[Trigger]:
    (api,) = trigger.apis
    move = Do(f"move_{_role_of(api)}", of_request=MOVED_BY[api])
    return [replace(trigger, before=(move,))]


MOVE: Final = Fault(
    name="move",
    clause="its leader or coordinator moves to another node",
    manual="The leader or coordinator that serves the call moves.",
    at=_SERVED_BY_ONE_NODE,
    needs=(all_acks_unless_at(Site.COMMIT),),
    nodes=Nodes.CLUSTER_NEEDED,
    held=HeldRequest(caution=Kind.MOVED),
    action=_move,
    in_suites=InSuites(arm=_arm_move),
    evidence=(performed("nothing was moved", "move_leader", "move_coordinator"),),
    promise=3,
    is_absorbed=True,
)


async def _crash(context: Context) -> None:
    node = (await reach_request(context)).node
    context.remark(f"node {node} crashed")
    await context.brokers.perform("kill", node=node)
    await context.release()
    await context.brokers.wait_for_leaders()
    await context.feed.write()
    await context.sleep(context.size(calls.OUTAGE), since_moment=True)
    await context.brokers.perform("start", node=node)
    await context.brokers.perform("wait.isr", timeout=SETTLE_S)


def _arm_crash(trigger: Trigger) -> list[Trigger]:
    kill, start = (Do(each, of_request=("node",)) for each in ("kill", "start"))
    # The next crash waits until the replicas have caught up.
    after = (Sleep(OUTAGE_S), start, Do("wait.isr", {"timeout": SETTLE_S}))
    return [replace(trigger, before=(kill,), after=after)]


NODE_CRASH: Final = Fault(
    name="node-crash",
    clause="its node crashes",
    manual=f"The node that serves the call crashes for {OUTAGE_S:g} s.",
    at=_SERVED_BY_ONE_NODE,
    needs=(ALL_ACKS,),
    nodes=Nodes.CLUSTER_NEEDED,
    held=HeldRequest(caution=Kind.CRASHED),
    action=_crash,
    sizes=(calls.OUTAGE,),
    in_suites=InSuites(arm=_arm_crash),
    evidence=(WAS_KILLED, _WAS_STARTED),
    exemptions=_OF_LOST_NODES,
    planned=_at_writes_and_commits,
    is_absorbed=True,
)
