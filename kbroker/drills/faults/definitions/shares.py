"""Faults that apply only to a service in a share group (KIP-932).

Most other faults apply to such a service too: its acknowledgements count as commits, and its
ShareFetch requests as fetches.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.context import Unreached
from kbroker.drills.faults.fault import (
    AFTER_FATAL,
    CALL_WAS_HIT,
    OUTAGE_S,
    Exemption,
    Fault,
    HeldRequest,
    Need,
    Target,
    performed,
)
from kbroker.drills.faults.moments import ANY_LINK, Phase, Site
from kbroker.drills.faults.sizes import lasting
from kbroker.harness.control.acknowledgements import SHARE_APIS

from .changes import has_no_call_fault
from .responses import refusing, refusing_once

if TYPE_CHECKING:
    from kbroker.drills.faults.context import Context
    from kbroker.harness.control.chaos.facts import Facts

_IN_SHARE_GROUP: Final = Need("the service has no share group", lambda _, p: p.has_share_group)
_NOTHING_LOCKED: Final = "no record was locked"


async def _expire_locks(context: Context) -> None:
    await context.reach()
    groups = context.brokers.share_groups
    found = [await context.brokers.perform("expire.locks", group=each) for each in groups]
    if not any(each["count"] for each in found):
        raise Unreached(_NOTHING_LOCKED)
    context.remark("the locks of the records in hand expired")
    await context.release()
    await context.feed.write()
    await context.wait_settled()


# share.record.lock.duration.ms: SharePartition.releaseAcquisitionLockOnTimeout. The late
# acknowledgement gets INVALID_RECORD_STATE, and the records come with a higher delivery count.
EXPIRED_LOCKS: Final = Fault(
    name="expired-locks",
    clause="the locks of the records in hand expire",
    manual="The locks of a share group expire, so the records in hand cannot be acknowledged, and "
    "come again.",
    in_production="the records of one poll take longer than share.record.lock.duration.ms",
    at=(Site.WRITE, Site.COMMIT, Site.WORK, ANY_LINK),
    goes_with=has_no_call_fault,
    needs=(_IN_SHARE_GROUP,),
    action=_expire_locks,
    evidence=(performed(_NOTHING_LOCKED, "expire.locks"),),
    exemptions=Exemption.DUPLICATES | Exemption.RESTARTS,
    promise=12,
)


def _of_lost_session(request: Facts) -> str | None:
    return None if request.is_new_member else "SHARE_SESSION_NOT_FOUND"


# SharePartitionManager.newContext and acknowledgeSessionUpdate. The agent ends the session that it
# says is not found, which releases its records.
LOST_SHARE_SESSION: Final = Fault(
    name="lost-share-session",
    target=Target.CALL,
    clause="finds its share session gone",
    past="found its share session gone",
    manual="The broker has ended the share session, and has released its records.",
    in_production="a connection closes between two requests, which ends its share session",
    at=(Site.FETCH, Site.COMMIT),
    goes_with=lambda scenario: not scenario.has_action,
    needs=(_IN_SHARE_GROUP,),
    held=HeldRequest(fits=lambda request: request.api in SHARE_APIS),
    call_fault=refusing_once(dict.fromkeys(SHARE_APIS, _of_lost_session)),
    evidence=(CALL_WAS_HIT,),
    exemptions=Exemption.DUPLICATES | Exemption.RESTARTS,
    promise=4,
)

# group.share.max.share.sessions: SharePartitionManager.newContext
FULL_SHARE_SESSIONS: Final = replace(
    LOST_SHARE_SESSION,
    name="full-share-sessions",
    clause="finds no room for a share session for a while",
    past="found no room for a share session for a while",
    manual=f"For {OUTAGE_S:g} s, the brokers open no share session.",
    in_production="a broker has more share consumers than group.share.max.share.sessions",
    at=(Site.FETCH,),
    phases=(Phase.START,),
    call_fault=refusing(
        {"ShareFetch": lambda e: "SHARE_SESSION_LIMIT_REACHED" if e.is_new_member else None}
    ),
    sizes=(lasting(OUTAGE_S),),
    exemptions=AFTER_FATAL,
    promise=1.0,
)
