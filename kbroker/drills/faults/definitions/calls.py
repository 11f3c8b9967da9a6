"""Faults that hit a Kafka request, or a call to a database or an HTTP server.

Each effect is one that Apache Kafka can have on that request. chaos/repertoire.py cites Kafka's
code for them.
"""

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.events import Held, LinkEffect
from kbroker.drills.faults.fault import (
    CALL_WAS_HIT,
    LONG_OUTAGE_S,
    MAY_STOP,
    OUTAGE_S,
    CallFault,
    Does,
    Exemption,
    Fault,
    HeldRequest,
    Hints,
    InSuites,
    Need,
    Spread,
    Target,
    Timing,
    applied,
    proof,
)
from kbroker.drills.faults.flakiness import Flakiness
from kbroker.drills.faults.moments import ANY_LINK, ANY_PHASE, Phase, Site
from kbroker.drills.faults.sizes import DURATIONS_S, lasting
from kbroker.harness.control.acknowledgements import SHARE_APIS
from kbroker.harness.control.chaos.repertoire import REFUSAL_DELAY_S, REPERTOIRES, Kind, Provocation
from kbroker.harness.control.rules import Effect
from kbroker.harness.control.triggers.steps import Do

from .changes import IN_TRANSACTIONS

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.drills.faults.fault import ScenarioView
    from kbroker.drills.faults.moments import CallMoment
    from kbroker.drills.faults.profile import Profile
    from kbroker.harness.control.chaos.facts import Facts
    from kbroker.harness.control.triggers.steps import Trigger

FLAKY_S: Final = 4.0  # in which each kind of request gets each of its faults
ABORTABLE_VERSION: Final = 11  # of Produce, from which it can return TRANSACTION_ABORTABLE
_MOVED: Final = "NOT_LEADER_OR_FOLLOWER"
_OF_LEADERS: Final = ("Produce", "Fetch", *SHARE_APIS)
_UPDATES: Final = (Site.WRITE, Site.COMMIT, Site.END)
_RESET: Final = LinkEffect(resets=True)
_DOWN: Final = LinkEffect(resets=True, is_down=True)
_UNAVAILABLE: Final = LinkEffect(status=503)
_OF_OUTAGES: Final = Exemption.DUPLICATES | Exemption.RESTARTS


def _outlasting_timeouts(fault: Fault, lasts_s: float) -> Fault:
    """Return `fault`, with client retries excused if `lasts_s` exceeds the default outage.

    By then a client may have timed out and resent a request, so duplicates, restarts and commits
    that go backwards are allowed.
    """
    more = _OF_OUTAGES | Exemption.COMMITS_GOING_BACK if lasts_s > OUTAGE_S else Exemption.NOTHING
    return replace(fault, exemptions=fault.exemptions | more)


OUTAGE: Final = applied(lasting(OUTAGE_S), _outlasting_timeouts)
LONG_OUTAGE: Final = applied(
    lasting(LONG_OUTAGE_S, [each for each in DURATIONS_S if each > OUTAGE_S], "a long while"),
    _outlasting_timeouts,
)


def at_work(moment: CallMoment) -> bool:
    return moment.phase is Phase.WORKING


def _is_write(scenario: ScenarioView) -> bool:
    return scenario.moment.callee is Site.WRITE


def _may_disconnect(scenario: ScenarioView, profile: Profile) -> bool:
    # See `Cautions` for librdkafka's hang after it has lost its last connection.
    is_in_transaction = (_is_write(scenario) and profile.has_transactions) or (
        scenario.moment.callee is Site.COMMIT and profile.has_transactional_offsets
    )
    return scenario.does(Does.KILL) or not is_in_transaction


_OUTSIDE_TRANSACTIONS: Final = Need(
    "a producer's connection is not closed within a transaction", _may_disconnect
)
_TWO_PARTITIONS: Final = Need(
    "the service writes to only one partition", lambda _, profile: profile.written_partitions > 1
)


def _refusal(request: Facts) -> Effect:
    if request.api in _OF_LEADERS:
        return Effect(_MOVED, REFUSAL_DELAY_S if request.api == "Produce" else None)
    is_of_offsets = request.api == "OffsetFetch"
    return Effect("COORDINATOR_LOAD_IN_PROGRESS" if is_of_offsets else "NOT_COORDINATOR")


def _unavailable(request: Facts) -> Effect:
    if request.api in _OF_LEADERS:
        return Effect("NOT_ENOUGH_REPLICAS" if request.acks == -1 else _MOVED)
    return Effect("COORDINATOR_LOAD_IN_PROGRESS")


def _late_error(request: Facts) -> Effect:
    is_write = request.api == "Produce"
    return Effect("REQUEST_TIMED_OUT" if is_write else "COORDINATOR_NOT_AVAILABLE", after=True)


def _replicas_lost(request: Facts) -> Effect:
    """Return the error for a produce request that is in flight when replicas go down."""
    if request.acks == -1:
        return Effect("NOT_ENOUGH_REPLICAS_AFTER_APPEND", after=True)
    return Effect(_MOVED)


def _abortable(version: int) -> Effect:
    return Effect("TRANSACTION_ABORTABLE" if version >= ABORTABLE_VERSION else "INVALID_TXN_STATE")


def _as_chaos(is_wanted: Callable[[Provocation], object], evidence: str | None = None) -> InSuites:
    """Return settings that inject chaos mode's errors, in rotation, into a user's test suite.

    `is_wanted` selects the errors. `evidence` names the incident that the checker must see for a
    fault on a write to count as injected.
    """
    return InSuites(
        provocations=lambda api, _: [e for e in REPERTOIRES[api].provocations if is_wanted(e)],
        evidence={Site.WRITE: evidence} if evidence else {},
    )


def _both_outages(*_: object) -> list[Provocation]:
    """Return the not-enough-replicas and not-leader errors, for outages to use in turn."""
    return [Provocation(Kind.HARSH, Effect(each)) for each in ("NOT_ENOUGH_REPLICAS", _MOVED)]


def _arm_abort(trigger: Trigger) -> list[Trigger]:
    """Return triggers that abort a transaction without consumer offsets at its first write.

    Evicting a consumer cannot abort such a transaction, and Kafka has no abortable error for
    EndTxn. The write gets the error of a leader that cannot verify that its partition is in the
    transaction.
    """

    def with_effect(effect: Effect) -> Trigger:
        def when(facts: Facts) -> bool:
            return facts.begins_without_offsets and _abortable(facts.version) == effect

        return replace(trigger, provocations=(Provocation(Kind.HARSH, effect),), when=when)

    return [with_effect(_abortable(each)) for each in (ABORTABLE_VERSION, 0)]


# Defines a fault that can hit a call in any phase.
fault_at_call: Final = partial(
    Fault, target=Target.CALL, phases=ANY_PHASE, evidence=(CALL_WAS_HIT,)
)
_planned_at_work: Final = partial(fault_at_call, planned=at_work)

RESET: Final = fault_at_call(
    name="reset",
    clause="loses its connection and has no effect",
    past="was reset",
    manual="The call has no effect, and its connection breaks.",
    at=(*_UPDATES, ANY_LINK),
    needs=(_OUTSIDE_TRANSACTIONS,),
    # With acks=0, that setting is to blame for a write that is lost this way.
    held=HeldRequest(needs_acks=False, caution=Kind.UNACKNOWLEDGED),
    call_fault=CallFault(effect=lambda _: Effect(disconnect="before"), on_link=_RESET),
    planned=lambda moment: at_work(moment) or moment.is_on_link,
    promise=4,
)
LOST_RESPONSE: Final = _planned_at_work(
    name="lost-response",
    clause="is carried out, but its response is lost",
    past="was carried out, but its response was lost",
    manual="The call takes effect, but its connection breaks.",
    at=(*_UPDATES, Site.FETCH, ANY_LINK),
    needs=(_OUTSIDE_TRANSACTIONS,),
    held=HeldRequest(caution=Kind.UNACKNOWLEDGED),
    call_fault=CallFault(
        effect=lambda _: Effect(disconnect="after"), on_link=LinkEffect(loses_response=True)
    ),
    in_suites=InSuites(evidence={Site.WRITE: "unacknowledged"}),
    promise=3,
)
TIMED_OUT: Final = _planned_at_work(
    name="timed-out",
    clause="is carried out, but gets an error",
    past="was carried out, but got an error",
    manual="The call takes effect, but Kafka returns an error.",
    at=_UPDATES,
    needs=(
        Need(
            "no write waited for replicas",
            lambda scenario, p: not _is_write(scenario) or -1 in p.acks,
        ),
        Need(
            "an acknowledgement that gets an error has no effect",
            lambda scenario, p: scenario.moment.callee is not Site.COMMIT or not p.has_share_group,
        ),
    ),
    held=HeldRequest(fits=lambda request: request.api not in SHARE_APIS),
    call_fault=CallFault(effect=_late_error),
    in_suites=_as_chaos(lambda each: each.effect.after, "unacknowledged"),
)
REFUSED: Final = fault_at_call(
    name="refused",
    clause="is refused",
    past="was refused",
    manual="The call has no effect, and gets an error. On a `--link`, only plain HTTP/1 calls can "
    "be refused, with the status 503.",
    at=(
        *_UPDATES,
        Site.FETCH,
        Site.ENLIST,
        Site.INIT,
        Site.JOIN,
        Site.OFFSETS,
        Site.HEARTBEAT,
        ANY_LINK,
    ),
    needs=(
        Need(
            "every write was idempotent, or had acks=0",
            lambda scenario, profile: not _is_write(scenario) or profile.has_refusable_writes,
        ),
    ),
    held=HeldRequest(caution=Kind.REFUSED),
    call_fault=CallFault(effect=_refusal, on_http=_UNAVAILABLE),
    in_suites=_as_chaos(lambda each: each.kind is Kind.REFUSED),
)
DELAYED: Final = _planned_at_work(
    name="delayed",
    clause="hangs",
    manual=f"The call hangs for {OUTAGE_S:g} s, or until the service is killed.",
    hints=Hints(questions=("availability", "loss", "duplicates", "order", "speed")),
    at=(*_UPDATES, Site.FETCH, ANY_LINK),
    call_fault=CallFault(on_link=LinkEffect(), timing=Timing.HANG),
    sizes=(OUTAGE,),
    in_suites=InSuites(),
    evidence=(proof("no call was held", Held),),
    promise=2,
)
DOWN: Final = fault_at_call(
    name="down",
    clause="fails, as do all like it for a while",
    past="failed, as did all like it for a while",
    manual=f"All calls of that kind fail for {OUTAGE_S:g} s.",
    at=(*_UPDATES, Site.FETCH, ANY_LINK),
    call_fault=CallFault(effect=_unavailable, on_link=_DOWN, timing=Timing.OUTAGE),
    sizes=(OUTAGE,),
    in_suites=InSuites(provocations=_both_outages),
    exemptions=_OF_OUTAGES,
    promise=8,
)
LONG_DOWN: Final = _planned_at_work(
    name="long-down",
    clause=f"fails, as do all like it for {LONG_OUTAGE_S:g} seconds",
    past="failed, as did all like it for a long while",
    manual=f"All calls of that kind fail for {LONG_OUTAGE_S:g} s, or until the service exits. "
    "Calls over plain HTTP/1 get the status 503.",
    at=(Site.WRITE, ANY_LINK),
    call_fault=CallFault(
        effect=_replicas_lost,
        later_effect=_unavailable,
        on_link=_DOWN,
        on_http=_UNAVAILABLE,
        timing=Timing.OUTAGE,
    ),
    sizes=(LONG_OUTAGE,),
    exemptions=_OF_OUTAGES,
    promise=12,
)
PARTITION_DOWN: Final = _planned_at_work(
    name="partition-down",
    clause="is refused in one partition, as are all there for a while",
    past="was refused, as were all to its partition for a while",
    manual=f"The writes to one partition fail for {OUTAGE_S:g} s.",
    at=(Site.WRITE,),
    needs=(_TWO_PARTITIONS,),
    call_fault=CallFault(effect=_unavailable, timing=Timing.OUTAGE, spread=Spread.PARTITION),
    sizes=(OUTAGE,),
    exemptions=_OF_OUTAGES,
    promise=2,
)
RECORD_DOWN: Final = _planned_at_work(
    name="record-down",
    clause="fails, as do all for the same record for a while",
    manual=f"For {OUTAGE_S:g} s, the calls that contain one record's `{{{{id}}}}` fail. Those over "
    "plain HTTP/1 get the status 503.",
    at=(ANY_LINK,),
    call_fault=CallFault(
        on_link=_RESET, on_http=_UNAVAILABLE, timing=Timing.OUTAGE, spread=Spread.RECORD
    ),
    sizes=(OUTAGE,),
    exemptions=_OF_OUTAGES,
    promise=6,
)
SPLIT: Final = _planned_at_work(
    name="split",
    clause="is stored by a partition that then fails, while each other refuses one",
    past="was stored but got an error, and one to each other partition was refused",
    manual="One partition stores a write and then fails, while every other partition refuses one "
    "write.",
    at=(Site.WRITE,),
    needs=(_TWO_PARTITIONS,),
    call_fault=CallFault(
        effect=lambda _: Effect(_MOVED, after=True),
        later_effect=_unavailable,
        other_partitions=_refusal,
        timing=Timing.UNTIL_COMMIT,
        spread=Spread.PARTITION,
    ),
    promise=2,
)
SHORT: Final = _planned_at_work(
    name="short",
    clause="returns only one batch, as do those after it",
    past="returned only one batch, as did those after it",
    manual="Fetches return one batch each.",
    at=(Site.FETCH,),
    call_fault=CallFault(effect=lambda _: Effect(max_bytes=1), timing=Timing.UNTIL_COMMIT),
    # A trigger hits only some requests, and a suite's fetches are all to be short.
    in_suites=InSuites(
        opening=(Do("faults.add", {"api": "Fetch", "max_bytes": 1}),),
        evidence={Site.FETCH: "short-fetch"},
    ),
    exemptions=Exemption.NOTHING,
    is_absorbed=True,
)
DENIED: Final = _planned_at_work(
    name="denied",
    clause="is not authorized",
    past="was not authorized",
    manual="A fetch is not authorized.",
    in_production="ACLs are replaced",
    at=(Site.FETCH,),
    call_fault=CallFault(effect=lambda _: Effect("TOPIC_AUTHORIZATION_FAILED")),
    exemptions=MAY_STOP,
)
ABORTABLE: Final = _planned_at_work(
    name="abortable",
    clause="gets an error that aborts its transaction",
    past="got an error that aborts its transaction",
    manual="A write fails, so its transaction must abort.",
    at=(Site.WRITE,),
    needs=(
        IN_TRANSACTIONS,
        Need(
            "its transactions have offsets, so that an eviction aborts them",
            lambda _, profile: not profile.has_transactional_offsets,
        ),
    ),
    call_fault=CallFault(effect=lambda request: _abortable(request.version)),
    in_suites=InSuites(arm=_arm_abort, evidence={Site.WRITE: "refused"}),
)
FLAKY: Final = Fault(
    name="flaky",
    target=Target.CALL,
    clause="requests to Kafka fail now and then",
    past="requests to Kafka began to fail now and then",
    manual="Kafka requests of all kinds occasionally get [the errors of chaos](chaos.md), or are "
    "slow.",
    at=(Site.BUSY,),
    # Beside an action it lasts as long as that does.
    goes_with=lambda scenario: not (scenario.has_action and scenario.faults[0].chosen),
    request_filter=lambda cautions: Flakiness(cautions).effect_for,
    sizes=(lasting(FLAKY_S, (1, 16)),),  # the input at its moment ends after 20 s
    evidence=(CALL_WAS_HIT,),
    promise=8,
)
# A default run pairs these with the faults of processes.
COMMON: Final = (RESET, LOST_RESPONSE, DELAYED, DOWN, PARTITION_DOWN, RECORD_DOWN, FLAKY)
