"""Defines the drills for test suites, and the requests at which their faults are injected.

Like the --chaos option, these drills avoid faults that would break a correct application, with two
exceptions: `early-eviction` can make a consumer skip records, and `short-outage` also refuses the
writes of idempotent producers.
"""

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final, Literal

from kbroker.drills import catalogue
from kbroker.drills.faults.fault import Timing
from kbroker.drills.faults.moments import SITE_OF_API
from kbroker.harness.control.chaos.facts import Facts
from kbroker.harness.control.chaos.repertoire import REPERTOIRES, Kind, Provocation
from kbroker.harness.control.errors import unknown
from kbroker.harness.control.rules import Effect
from kbroker.harness.control.triggers.steps import Trigger

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.drills.faults.fault import Fault
    from kbroker.drills.faults.moments import CallMoment
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.report_types import Question
    from kbroker.harness.control.triggers.steps import Do

# The baseline run shows whether these are met.
type SuiteNeed = Literal[
    "cluster", "writes", "refusable-writes", "fetches", "commits", "transactions"
]

# The most hits in one series, for faults that cost the application little time, and seconds.
OFTEN: Final = 100
SELDOM: Final = 20
LONG_GAP: Final = 20
_UNACKNOWLEDGED: Final = "no write waited for its acknowledgement"
_COMMITS: Final = ("OffsetCommit", "TxnOffsetCommit")
_WITH_COORDINATOR: Final = tuple(
    api for api in REPERTOIRES if api not in ("Produce", "Fetch", "ListOffsets")
)
SLOW_COMMIT_S: Final = 1.5  # shorter than for a service, since a test suite may make many


@dataclass(frozen=True, slots=True, kw_only=True)
class SuiteDrill:
    """A drill for a test suite: its broker settings, and the requests that trigger its faults."""

    name: str
    fault: str  # a sentence
    questions: tuple[Question, ...]
    needs: tuple[SuiteNeed, ...] = ()
    unreached: str  # a clause: why the fault has not happened, although the needs were met
    settings: Mapping[str, str] = field(default_factory=dict)  # of the brokers
    opening: tuple[Do, ...] = ()  # at the broker's start, and after each reset
    triggers: tuple[Trigger, ...] = ()
    # A drill is reached by a hit. With `evidence`, the checker must also have seen one of these
    # kinds of incident, or "strict" for a refusal of strict mode. Without triggers, that is enough.
    evidence: tuple[str, ...] = ()


def find_drill(name: str) -> SuiteDrill:
    """Return the drill with this name, or the baseline run. Raises InvalidArgument."""
    if name != BASELINE.name and name not in DRILLS:
        raise unknown("drill", name, [BASELINE.name, *DRILLS])
    return DRILLS.get(name, BASELINE)


def _drill(
    name: str,
    needs: tuple[SuiteNeed, ...],
    unreached: str,
    triggers: tuple[Trigger, ...] = (),
    fault: str = "",
    questions: tuple[Question, ...] = (),
    lasts_s: float = 0.0,
) -> SuiteDrill:
    """Define how the built-in drill `name` runs on a test suite, with its faults at `triggers`.

    It runs only if the tests do all of `needs`, and `unreached` is reported if no fault happens.
    The last three arguments, if given, override the built-in drill's values.
    """
    named = catalogue.NAMED[name]
    ways = [
        (scenario, t.in_suites)
        for scenario in named.scenarios
        for t in scenario.faults
        if t.in_suites
    ]
    evidence = (way.evidence.get(scenario.moment.callee) for scenario, way in ways)
    return SuiteDrill(
        name=name,
        fault=fault or named.fault,
        questions=questions or named.questions,
        needs=needs,
        unreached=unreached,
        settings={
            key: text for each in named.scenarios for key, text in each.broker_settings.items()
        },
        opening=tuple(step for _, way in ways for step in way.opening),
        triggers=tuple(
            armed for each in triggers for armed in _armed(each, named.scenarios, lasts_s)
        ),
        evidence=tuple(dict.fromkeys(filter(None, evidence))),
    )


def _armed(trigger: Trigger, scenarios: Sequence[Scenario], lasts_s: float) -> list[Trigger]:
    """Return copies of `trigger` that inject the faults of the scenarios for its request type.

    If no scenario is for that type, the faults of the first scenario are used.
    """
    site, found = SITE_OF_API.get(trigger.apis[0]), [trigger]
    for scenario in [each for each in scenarios if each.moment.callee is site] or scenarios[:1]:
        for fault in scenario.faults:
            found = [new for each in found for new in _with(each, fault, scenario.moment, lasts_s)]
    return found


def _with(trigger: Trigger, fault: Fault, moment: CallMoment, lasts_s: float) -> Sequence[Trigger]:
    """Return the triggers that inject `fault` in addition to what `trigger` already injects."""
    way, call_fault, api = fault.in_suites, fault.call_fault, trigger.apis[0]
    assert way is not None, f"{fault} is only for services"
    lasts_s = lasts_s or fault.lasts_s
    effect = Effect() if call_fault is None else call_fault.effect(Facts(api, "", [], []))
    if call_fault is not None and call_fault.timing is Timing.HANG:
        effect = Effect(delay=lasts_s)
    elif call_fault is not None and call_fault.timing is Timing.OUTAGE:
        trigger = replace(trigger, lasts_s=lasts_s)
    own = [Provocation(fault.held.caution or Kind.HARSH, effect)]
    added = own if way.provocations is None else way.provocations(api, moment)
    return way.arm(replace(trigger, provocations=(*trigger.provocations, *added)))


def _often(*apis: str) -> Trigger:
    return Trigger(apis=apis, per=REPERTOIRES[apis[0]].counted_by, times=OFTEN)


def _seldom(*apis: str, gap: int = LONG_GAP) -> Trigger:
    return replace(_often(*apis), times=SELDOM, gap=gap)


def _ending(trigger: Trigger) -> Trigger:
    return replace(trigger, when=lambda facts: facts.commits_transaction)


def _is_first_commit(facts: Facts) -> bool:
    return facts.committed == {} and any((facts.offered or {}).values())


BASELINE: Final = SuiteDrill(
    name=catalogue.BASELINE.name, fault=catalogue.BASELINE.fault, questions=(), unreached=""
)
_DRILLS: Final = (
    _drill("lost-response", ("writes",), _UNACKNOWLEDGED, (_often("Produce"),)),
    _drill(
        "refused-write",
        ("writes", "refusable-writes"),
        "it needs a producer that waits for acknowledgements and is not idempotent",
        (_often("Produce"),),
    ),
    _drill("short-outage", ("writes",), _UNACKNOWLEDGED, (_seldom("Produce"),)),
    _drill("slow-write", ("writes",), _UNACKNOWLEDGED, (_seldom("Produce"),)),
    _drill("short-fetch", ("fetches",), "no fetch had more than one batch to return"),
    _drill("failed-fetch", ("fetches",), "no consumer sent a Fetch", (_often("Fetch"),)),
    _drill(
        "lost-commit",
        ("commits",),
        "nothing was committed",
        (*map(_often, _COMMITS), _ending(_often("EndTxn"))),
    ),
    _drill(
        "slow-commit",
        ("commits",),
        "nothing was committed",
        (_seldom(*_COMMITS), _ending(_seldom("EndTxn"))),
        f"A commit takes {SLOW_COMMIT_S:g} seconds.",
        ("speed", "duplicates"),
        lasts_s=SLOW_COMMIT_S,
    ),
    _drill(
        "eviction",
        ("commits",),
        "it needs a consumer that commits in a group, which is no streams group",
        (*(_seldom(api, gap=3) for api in _COMMITS), _seldom("Heartbeat")),
    ),
    _drill(
        "early-eviction",
        ("commits",),
        "it needs a new group that commits, and is no streams group",
        (replace(_seldom(*_COMMITS), when=_is_first_commit, times=1),),
    ),
    _drill(
        "busy-coordinator",
        (),
        "no group or transaction was used",
        tuple(map(_seldom, _WITH_COORDINATOR)),
    ),
    _drill("cold-start", (), "no request needed a new topic or a coordinator"),
    _drill(
        "aborted",
        ("transactions",),
        "no transaction could be made to abort; if the application also uses a group, "
        "a producer must make at least two",
        (_seldom("TxnOffsetCommit", gap=3), replace(_seldom("Produce"), per=None)),
    ),
    _drill(
        "fenced",
        ("transactions",),
        "no transaction was about to commit",
        (_ending(_seldom("EndTxn")),),
    ),
    _drill(
        "moved-leader",
        ("cluster",),
        "no leader or coordinator could be moved; for a leader, writes need acks=all",
        tuple(map(_seldom, ("Produce", "Fetch", *_COMMITS, "EndTxn"))),
    ),
    _drill(
        "lost-node",
        ("cluster",),
        "nothing was written or committed, or something was written without acks=all",
        (replace(_seldom("Produce", "OffsetCommit"), per=None),),
    ),
)
DRILLS: Final = {each.name: each for each in _DRILLS}
