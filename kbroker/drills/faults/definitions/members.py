"""Faults caused by other members of the service's group, or by changes to the group's configs."""

from contextlib import AsyncExitStack, suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.fault import (
    AFTER_FATAL,
    MAY_STOP,
    OUTAGE_S,
    Does,
    Fault,
    HeldRequest,
    Need,
    performed,
)
from kbroker.drills.faults.moments import Phase, Site, apis_at
from kbroker.drills.faults.profile import Trait
from kbroker.drills.faults.sizes import around, lasting
from kbroker.harness.control.errors import InvalidArgument

from .changes import (
    EVICTABLE,
    IN_CLASSIC_GROUP,
    IN_GROUP,
    SECOND_JOINED,
    WAS_MET,
    configured,
    groups_of,
    has_trait,
    idle_fault,
    is_alone,
    reach_request,
)

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.drills.faults.context import Context

OCCUPIED: Final = lasting(OUTAGE_S, (*around(10, 30), 43))  # the occupant's session lasts 45 s
INTERVAL: Final = lasting(7, (15,))  # brokers allow from 5 to 15 s by default
OTHER_ASSIGNOR: Final = "kbroker-drill"
# With KIP-848, a member need not repeat its instance id. It is then unknown, and joins again.
_OF_TAKEN_IDS: Final = ("FENCED_INSTANCE_ID", "UNRELEASED_INSTANCE_ID")
_STATIC: Final = has_trait(Trait.STATIC_MEMBERS, "its consumers have no group.instance.id")
_HEARTBEATS: Final = apis_at(Site.HEARTBEAT)
_WAS_CONFIGURED: Final = performed("no group was changed", "configs.set")


async def _occupy(assignor: str | None, errors: Sequence[str], context: Context) -> None:
    """Replace the members of the service's group with a conflicting member for a while.

    That member uses `assignor` if one is given, and otherwise the service's `group.instance.id`.
    """
    request, perform = await reach_request(context), context.brokers.perform
    group, name = request.groups[0], None if assignor else request.instance_id
    joined = await perform("occupy_group", group=group, instance_id=name, assignor=assignor)
    has = "another assignor" if assignor else f"the group.instance.id {name}"
    context.remark(f"the only member of {group} was another one, with {has}")
    await context.release()
    await context.feed.write(0.5)
    await context.brokers.wait_met(errors=errors)
    await context.sleep(context.size(OCCUPIED), since_moment=True)
    with suppress(InvalidArgument):  # it was cleared away at an exit, or has been fenced in turn
        await perform("evict", group=group, member=joined["member"])
        context.remark("that member left")
    await context.wait_settled()


# ClassicGroup.validateMember, and GroupMetadataManager.throwIfInstanceIdIsFenced
FENCED_INSTANCE: Final = Fault(
    name="fenced-instance",
    clause="another process takes its group.instance.id for a while",
    manual=f"For {OUTAGE_S:g} s, another member has the `group.instance.id` of the service, which "
    "is fenced.",
    in_production="two processes have one group.instance.id for a while, as when a machine comes "
    "back after it has been replaced",
    at=(Site.COMMIT, Site.HEARTBEAT),
    phases=(Phase.WORKING,),
    goes_with=is_alone,
    needs=(
        IN_GROUP,
        _STATIC,
        EVICTABLE,
        Need(
            "with KIP-848, a heartbeat need not name its instance",
            lambda scenario, p: (
                scenario.moment.callee is Site.COMMIT or not p.has_consumer_protocol
            ),
        ),
    ),
    held=HeldRequest(fits=lambda request: request.instance_id and not request.is_leaving),
    action=partial(_occupy, None, _OF_TAKEN_IDS),
    sizes=(OCCUPIED,),
    evidence=(performed("no other member joined", "occupy_group"), WAS_MET),
    exemptions=AFTER_FATAL,
    promise=4,
)
# GroupMetadataManager.throwIfInstanceIdIsUnreleased. In a classic group, the newcomer wins.
UNRELEASED_INSTANCE: Final = replace(
    FENCED_INSTANCE,
    name="unreleased-instance",
    clause="its predecessor keeps the group.instance.id for a while",
    manual=f"With KIP-848, the service's `group.instance.id` is not released for {OUTAGE_S:g} s.",
    in_production="a static member is killed, and starts again before its session has expired",
    at=(Site.HEARTBEAT,),
    phases=(Phase.START,),
    needs=(
        Need("the service does not use KIP-848", lambda _, p: p.has_consumer_protocol),
        _STATIC,
    ),
    held=HeldRequest(fits=lambda request: request.instance_id and request.is_new_member),
    promise=8,
)
# ClassicGroup.supportsProtocols. With KIP-848, the broker chooses among the members' assignors.
INCONSISTENT_ASSIGNOR: Final = replace(
    FENCED_INSTANCE,
    name="other-assignor",
    clause="the group has a member with another assignor for a while",
    manual=f"For {OUTAGE_S:g} s, the group has a member with none of the service's assignors.",
    in_production="a deployment replaces partition.assignment.strategy in one step",
    at=(Site.JOIN,),
    phases=(Phase.START,),
    needs=(IN_GROUP, IN_CLASSIC_GROUP),
    held=HeldRequest(fits=lambda _: True),
    action=partial(_occupy, OTHER_ASSIGNOR, ("INCONSISTENT_GROUP_PROTOCOL",)),
    exemptions=MAY_STOP,
    promise=0.5,
)


async def _slow_heartbeats(context: Context) -> None:
    await context.reach()
    interval_s = context.size(INTERVAL)
    kind = "share" if context.profile.has_share_group else "consumer"
    kind = "streams" if context.profile.has_streams_group else kind
    wanted = {f"{kind}.heartbeat.interval.ms": f"{interval_s * 1000:.0f}"}
    async with configured(context, groups_of(context), wanted, kind="group"):
        context.remark(f"the group's heartbeat interval became {interval_s:g} s")
        await context.brokers.wait_met(*_HEARTBEATS)
        await context.feed.write(0.5)
    # Only that one brings back the usual interval, on which later rounds rely.
    await context.brokers.wait_met(*_HEARTBEATS, limit_s=2 * interval_s)


# kafka-configs.sh --entity-type groups: GroupConfigManager. Each response has the interval.
HEARTBEAT_INTERVAL: Final = idle_fault(
    name="heartbeat-interval",
    clause="the group's heartbeat interval becomes 7 seconds",
    manual="One heartbeat gets a longer interval, unless the group is a classic one.",
    in_production="an operator changes the heartbeat interval of a group",
    needs=(
        Need(
            "the members of a classic group choose their own interval",
            lambda scenario, profile: not IN_CLASSIC_GROUP.is_met(scenario, profile),
        ),
    ),
    singles_out=True,
    action=_slow_heartbeats,
    sizes=(INTERVAL,),
    evidence=(_WAS_CONFIGURED, WAS_MET),
    promise=0.3,
    is_absorbed=True,
)
STANDBYS: Final = {"streams.num.standby.replicas": "1"}
OF_STANDBYS: Final = {
    "streams.num.warmup.replicas": "1",
    "streams.acceptable.recovery.lag": "0",
    "streams.task.offset.interval.ms": "15000",
    "streams.rack.aware.assignment.tags": "zone",
}


async def _add_standbys(context: Context) -> None:
    await context.reach()
    async with AsyncExitStack() as stack:
        groups = groups_of(context)
        await stack.enter_async_context(configured(context, groups, STANDBYS, kind="group"))
        with suppress(InvalidArgument):  # older releases lack these
            await stack.enter_async_context(configured(context, groups, OF_STANDBYS, kind="group"))
        context.remark("the group got standby tasks")
        await context.processes.add_second()  # no process is its own standby
        await context.wait_settled()
        await context.feed.write(0.5)
        context.brokers.note_change()
        await context.brokers.wait_met("StreamsGroupHeartbeat")
    context.remark("the group lost its standby tasks")
    await context.brokers.wait_met("StreamsGroupHeartbeat")
    await context.wait_settled()
    await context.processes.keep_both_busy()


# KIP-1071: a change of these configs raises the group's epoch, and so brings a new assignment.
STANDBY_TASKS: Final = replace(
    HEARTBEAT_INTERVAL,
    name="standby-tasks",
    clause="a second instance gets standby tasks, and loses them again",
    manual="A streams group gets other settings for its standby tasks while a second instance "
    "runs, and then its old ones.",
    in_production="an operator changes streams.num.standby.replicas of a group",
    needs=(Need("the service has no streams group", lambda _, p: p.has_streams_group),),
    action=_add_standbys,
    sizes=(),
    lasts_s=0.0,
    does=Does.STOP_GRACEFULLY | Does.START_SECOND,
    evidence=(_WAS_CONFIGURED, SECOND_JOINED, WAS_MET),
    promise=2,
)
