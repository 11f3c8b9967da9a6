"""Faults of the admin requests that a broker forwards to the controller.

responses.py has the errors of other admin requests.

For a scenario such as `first.create-topics+no-controller`, the drill deletes the empty topics that
the service has created, so that the service creates them again.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.fault import (
    AFTER_FATAL,
    OUTAGE_S,
    CallFault,
    HeldRequest,
    Target,
    performed,
)
from kbroker.drills.faults.moments import Site, apis_at
from kbroker.drills.faults.profile import TIMER_S, Trait
from kbroker.drills.faults.sizes import around, lasting
from kbroker.harness.control.rules import Effect

from .calls import fault_at_call
from .changes import WAS_MET, has_trait, is_alone, reach_request
from .responses import is_planned, refusing

if TYPE_CHECKING:
    from kbroker.drills.faults.context import Context
    from kbroker.harness.control.chaos.facts import Facts

EXHAUSTED: Final = lasting(OUTAGE_S, around(10, 30, 60))  # admin clients wait for 30 or 60 s
_FORWARDED: Final = (Site.CREATE, Site.ALTER_CONFIGS)

# ForwardingManagerImpl.onTimeout. A broker passes no NOT_CONTROLLER on, but tries again itself
# for 60 s. As with timers, the client gets the outcome without the wait.
NO_CONTROLLER: Final = fault_at_call(
    name="no-controller",
    clause="times out, as after a minute without a controller",
    past="timed out, as after a minute without a controller",
    manual=f"For {OUTAGE_S:g} s, changes of topics and configs have no effect, and get "
    "`REQUEST_TIMED_OUT`. Kafka would first wait a minute for a controller; the drill does not.",
    in_production="the controllers are overloaded or have no leader for a minute",
    at=_FORWARDED,
    goes_with=is_alone,
    call_fault=refusing(dict.fromkeys(apis_at(*_FORWARDED), "REQUEST_TIMED_OUT")),
    sizes=(lasting(OUTAGE_S),),
    exemptions=AFTER_FATAL,
    planned=is_planned,
    promise=3,
)
# The same timeout, while the controller's records are still being committed.
SLOW_CONTROLLER: Final = replace(
    NO_CONTROLLER,
    name="slow-controller",
    clause="is carried out, but times out",
    past="was carried out, but timed out",
    manual="The change takes effect, but gets `REQUEST_TIMED_OUT`.",
    in_production="the controllers are slow, or their leader changes",
    call_fault=CallFault(effect=lambda _: Effect("REQUEST_TIMED_OUT", after=True)),
    sizes=(),
    lasts_s=0.0,
)


def _created_already(request: Facts) -> Effect:
    is_topic = request.api == "CreateTopics"
    return Effect("TOPIC_ALREADY_EXISTS" if is_topic else "INVALID_PARTITIONS", after=True)


# ReplicationControlManager.createTopics and createPartitions. The request is carried out first, as
# that of another instance would have been.
CREATED_MEANWHILE: Final = replace(
    SLOW_CONTROLLER,
    name="created-meanwhile",
    clause="finds that another client has just done the same",
    past="found that another client had just done the same",
    manual="The topics or partitions have just been created, so the call gets "
    "`TOPIC_ALREADY_EXISTS` or `INVALID_PARTITIONS`.",
    in_production="two instances start at once, or a client retries a request",
    at=(Site.CREATE,),
    call_fault=CallFault(effect=_created_already),
)


async def _exhaust_quota(context: Context) -> None:
    request = await reach_request(context)
    client_id, lasts_s = request.client_id, context.size(EXHAUSTED)
    await context.brokers.perform("quotas.exhaust", client_id=client_id, seconds=lasts_s)
    context.remark(f"{client_id} had used up its quota of new partitions")
    await context.release()
    await context.sleep(lasts_s, since_moment=True)
    await context.brokers.perform("quotas.remove", client_id=client_id)
    # A topic that exists is refused before it is charged.
    await context.brokers.wait_met(errors=("THROTTLING_QUOTA_EXCEEDED",), limit_s=TIMER_S)


# KIP-599: StrictControllerMutationQuota
MUTATION_QUOTA: Final = replace(
    NO_CONTROLLER,
    name="mutation-quota",
    target=Target.SYSTEM,
    clause="its quota of new partitions is used up for a while",
    past="",
    manual=f"For {OUTAGE_S:g} s, the service's `controller_mutation_rate` is used up.",
    in_production="the cluster limits how fast partitions are created, as managed services do",
    at=(Site.CREATE,),
    needs=(has_trait(Trait.QUOTA_ERRORS, "its requests are too old to be refused by a quota"),),
    held=HeldRequest(fits=lambda request: request.knows_quota_error),
    call_fault=None,
    action=_exhaust_quota,
    sizes=(EXHAUSTED,),
    evidence=(performed("no quota was used up", "quotas.exhaust"), WAS_MET),
    promise=1,
)
