"""Faults in which an operator changes the service's quotas, ACLs or consumer groups."""

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.config.parsers.authorizer import STANDARD_AUTHORIZER
from kbroker.drills.faults.aims import names_in
from kbroker.drills.faults.fault import (
    AFTER_FATAL,
    AFTER_LOST_OFFSETS,
    MAY_REPLAY,
    MAY_STOP,
    OUTAGE_S,
    Does,
    Fault,
    Hints,
    Start,
    performed,
)
from kbroker.drills.faults.moments import Phase, Site
from kbroker.drills.faults.sizes import around, lasting

from .changes import (
    COMMITS,
    IN_GROUP,
    WAS_MET,
    groups_of,
    has_no_call_fault,
    idle_fault,
    inputs_of,
    is_alone,
    outputs_of,
)
from .inputs import FROM_A_TOPIC

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.drills.faults.context import Context

THROTTLED: Final = lasting(OUTAGE_S, around(10, 45))
REVOKED: Final = lasting(OUTAGE_S, (0.3, 1, *around(10, 30, 45)))  # up to a member's session
REWOUND_RECORDS: Final = 2
_EACH_CLIENT: Final = "<default>"
_WITH_ACLS: Final = {
    "authorizer.class.name": STANDARD_AUTHORIZER,
    "allow.everyone.if.no.acl.found": "true",
    "kbroker.authorizer.wait.for.acls": "false",  # nodes without logins could elect no controller
}


async def _throttle(context: Context) -> None:
    await context.reach()
    # Any request exceeds it, and is throttled for one window. A byte rate has no such bound.
    limits = {"request_percentage": 1e-6}
    await context.brokers.perform("quotas.set", quotas=limits, client_id=_EACH_CLIENT)
    context.remark("a quota began to throttle each request")
    await context.feed.write()
    await context.brokers.wait_met("Fetch", "Produce")
    await context.sleep(context.size(THROTTLED), since_moment=True)
    await context.brokers.perform("quotas.remove", client_id=_EACH_CLIENT)


# "Setting quotas" in Kafka's guide: ClientRequestQuotaManager
QUOTA: Final = idle_fault(
    name="request-quota",
    clause="a quota throttles each request for a while",
    manual=f"For {OUTAGE_S:g} s, a quota throttles each request by a second.",
    in_production="a client exceeds its quota",
    hints=Hints(questions=("availability", "loss", "duplicates", "order", "speed")),
    goes_with=has_no_call_fault,
    action=_throttle,
    sizes=(THROTTLED,),
    evidence=(performed("no quota was set", "quotas.set"), WAS_MET),
    exemptions=AFTER_FATAL,  # its requests queue up, and so may time out
    promise=3,
    is_absorbed=True,
)


async def _revoke(
    kind: str, right: str, names_of: Callable[[Context], Sequence[str]], context: Context
) -> None:
    await context.reach()
    perform, names = context.brokers.perform, names_of(context)
    for name in names:
        await perform("acls.add", principal="*", operations=["all"], **{kind: name})
        await perform("acls.add", principal="*", operations=[right], deny=True, **{kind: name})
    context.remark(f"the right to {right} {', '.join(names)} was revoked")
    await context.release()
    await context.feed.write(0.5)
    await context.sleep(context.size(REVOKED))
    for name in names:
        await perform("acls.remove", principal="*", **{kind: name})
    context.remark("the right was restored")
    await context.brokers.wait_met(errors=(f"{kind.upper()}_AUTHORIZATION_FAILED",))


def _named_at(site: Site) -> Callable[[Context], Sequence[str]]:
    return lambda context: names_in(site, context.request) if context.request else []


# kafka-acls.sh: StandardAuthorizer
REVOKED_READ: Final = Fault(
    name="revoked-read",
    clause=f"the right to read the input is revoked for {OUTAGE_S:g} seconds",
    past="the brokers began with an authorizer",
    manual=f"For {OUTAGE_S:g} s, an ACL denies reading the input.",
    in_production="ACLs are replaced",
    at=(Site.FETCH,),
    phases=(Phase.WORKING,),
    goes_with=is_alone,
    needs=(FROM_A_TOPIC,),
    broker_settings=_WITH_ACLS,
    action=partial(_revoke, "topic", "read", inputs_of),
    sizes=(REVOKED,),
    evidence=(performed("no right was revoked", "acls.add"), WAS_MET),
    exemptions=MAY_STOP,
)
REVOKED_WRITE: Final = replace(
    REVOKED_READ,
    name="revoked-write",
    clause=f"the right to write the results is revoked for {OUTAGE_S:g} seconds",
    manual=f"For {OUTAGE_S:g} s, an ACL denies writing the results.",
    at=(Site.WRITE,),
    needs=(),
    action=partial(_revoke, "topic", "write", outputs_of),
    does=Does.FAIL_WRITES_FOR_GOOD,
)
REVOKED_GROUP: Final = replace(
    REVOKED_READ,
    name="revoked-group",
    clause=f"the right to use the group is revoked for {OUTAGE_S:g} seconds",
    manual=f"For {OUTAGE_S:g} s, an ACL denies commits, heartbeats and joins.",
    at=(Site.COMMIT,),
    needs=(),
    action=partial(_revoke, "group", "read", _named_at(Site.COMMIT)),
)
REVOKED_TRANSACTIONAL_ID: Final = replace(
    REVOKED_GROUP,
    name="revoked-transactional-id",
    clause=f"the right to make transactions is revoked for {OUTAGE_S:g} seconds",
    manual=f"For {OUTAGE_S:g} s, an ACL denies the use of the transactional id.",
    at=(Site.END,),
    action=partial(_revoke, "transactional_id", "write", _named_at(Site.END)),
)


async def _change_groups(operation: str, done: str, context: Context, **arguments: object) -> None:
    await context.reach()
    await context.brokers.wait_consumed()
    for group in groups_of(context):
        await context.brokers.perform(operation, group=group, **arguments)
        context.remark(f"the group {group} {done}")
    await context.feed.write(0.5)
    await context.brokers.wait_met("OffsetFetch")
    await context.wait_settled()


# "Managing Consumer Groups": kafka-consumer-groups.sh --reset-offsets
REWOUND_OFFSETS: Final = idle_fault(
    name="rewound-offsets",
    clause="the group's offsets are set back",
    manual=f"The members are removed, and each offset is set back by {REWOUND_RECORDS} records.",
    in_production="an operator resets or deletes the offsets of a group",
    needs=(IN_GROUP, COMMITS),
    singles_out=True,
    action=partial(_change_groups, "redeliver", "was set back", records=REWOUND_RECORDS),
    start=Start.OWN,
    evidence=(performed("no offset was set back", "redeliver"), WAS_MET),
    exemptions=MAY_STOP | MAY_REPLAY,
)
# kafka-consumer-groups.sh --delete and --delete-offsets
DELETED_GROUP: Final = replace(
    REWOUND_OFFSETS,
    name="deleted-group",
    clause="the group is deleted with its offsets",
    manual="The members are removed, and the group is deleted with its offsets.",
    needs=(IN_GROUP,),
    action=partial(_change_groups, "delete_group", "was deleted"),
    evidence=(performed("no group was deleted", "delete_group"), WAS_MET),
    exemptions=AFTER_LOST_OFFSETS,  # the operator asks for auto.offset.reset
)
