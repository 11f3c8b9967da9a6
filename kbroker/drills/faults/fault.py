"""Defines `Fault` and its parts. Other code reads a fault's properties, never its name."""

from dataclasses import dataclass, field, replace
from enum import Enum, Flag, auto
from functools import cache
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from kbroker.harness.control.rules import Effect

from .events import (
    Called,
    FaultInjected,
    LinkEffect,
    Performed,
    ProcessChanged,
    UnusualInputWritten,
)
from .moments import Phase
from .sizes import LASTS, Size

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
    from signal import Signals

    from kbroker.drills.report_types import Question
    from kbroker.harness.control.chaos.cautions import Cautions
    from kbroker.harness.control.chaos.facts import Facts
    from kbroker.harness.control.chaos.repertoire import Kind, Provocation
    from kbroker.harness.control.triggers.steps import Do, Trigger

    from .conditions import Condition
    from .context import Context
    from .events import Event
    from .moments import Callee, CallMoment
    from .profile import Profile

type Action = Callable[[Context], Awaitable[None]]
type EffectOf = Callable[[Facts], Effect]
# Chooses the effect on any request at a time in seconds. `Effect()` leaves the request alone.
type RequestFilter = Callable[[Facts, float], Effect]

OUTAGE_S: Final = 3.0  # longer than the retries of clients that give up soon, such as sarama
# Longer than the retries of most applications, such as four after 1, 2, 4 and 8 seconds.
LONG_OUTAGE_S: Final = 16.0
PACED_PORTIONS: Final = 3  # before the fault, the rest of the work, and the end
PACED_S: Final = 1.5  # of each, unless two gaps are longer


class Target(Enum):
    """What a fault acts on, such as a call or the input. A scenario lists faults in this order."""

    CALL = auto()
    SYSTEM = auto()  # the service's processes, its group, or the cluster
    INPUT = auto()  # or the state in which the brokers begin
    LOAD = auto()  # how much input comes, how fast, and how large its records are


class Nodes(Enum):
    ANY = auto()
    CLUSTER_PREFERRED = auto()
    CLUSTER_NEEDED = auto()


class Start(Enum):
    """Whether a fault can be tested on the same running brokers and services as other faults."""

    SHARED = auto()
    LAST = auto()  # it leaves state that would spoil later rounds
    OWN = auto()  # the service would also read the input of earlier rounds again


class Does(Flag):
    """The effects of a fault that matter to other faults, to waiting, and to the verdict."""

    NOTHING = 0
    RESTART = auto()  # the first instance
    KILL = auto()  # so that the held call has no process to return to
    STOP_GRACEFULLY = auto()  # an instance
    START_SECOND = auto()  # instance
    TAKE_OVER = auto()  # the second instance does, while the first is frozen
    FAIL_WRITES_FOR_GOOD = auto()
    ABORT_INPUT = auto()
    KEEP_TRANSACTION_OPEN = auto()  # of the input, from one write to a later one
    USE_PORTIONS = auto()  # it works on the round's own records, so no backlog can replace them


class Exemption(Flag):
    """Symptoms that even a correct service may show after a fault, and that are thus excused."""

    NOTHING = 0
    DUPLICATES = auto()  # unless it promises exactly-once
    ABANDONED_WRITES = auto()  # it had no chance to retry them
    RESTARTS = auto()  # to exit until the fault is over is a correct way to wait for that
    COMMITS_GOING_BACK = auto()  # librdkafka retries its failed commits after later ones
    # With the rest, that harm is only a warning.
    DISORDER = auto()  # no client keeps the order behind a write that has failed for good
    WRONG_RESULTS = auto()  # the fault changes what is right; a missing result is still lost
    EXITS = auto()  # again and again, since the fault stays; it may commit nothing undone
    STALLS = auto()  # a stock client waits for its own timer, and so for longer than a drill does
    STOPS = auto()  # it stalls, keeps exiting or commits no more, until an operator steps in
    SHIFTS = auto()  # wrong results, if they may depend on other records or on offsets
    # These two hold only for the records that the fault `concerns`.
    LOSS = auto()
    REPLAYS = auto()  # duplicates, even if it promises exactly-once


class Concerns(Enum):
    """Which records a fault may itself lose or duplicate, so that the service is not to blame."""

    DOUBLED = auto()  # those that it has stored twice
    CALL = auto()  # those of the call that it has hit; as GIVEN if that shows no ids
    GIVEN = auto()  # those that the service was given until the fault was over
    ALL = auto()  # also later ones, since the fault has changed their offsets or their meaning
    UNREAD = auto()  # as ALL, but it has not lost a record that the service fetched and committed


# After an error that clients do not retry, a correct service may exit or write a dead letter. It
# may still not commit work that it has not done, or stay up and do nothing.
AFTER_FATAL: Final = (
    Exemption.DUPLICATES
    | Exemption.ABANDONED_WRITES
    | Exemption.RESTARTS
    | Exemption.COMMITS_GOING_BACK
    | Exemption.DISORDER
)
OTHER_RESULTS: Final = Exemption.DISORDER | Exemption.WRONG_RESULTS
# Stock frameworks are documented to stop at some errors. What they have not done must still wait.
MAY_STOP: Final = AFTER_FATAL | Exemption.STOPS
# A record that is left out, or handled again, also changes each total that it is a part of.
MAY_DROP: Final = Exemption.LOSS | Exemption.WRONG_RESULTS
MAY_REPLAY: Final = Exemption.DUPLICATES | Exemption.REPLAYS | OTHER_RESULTS
AFTER_LOST_OFFSETS: Final = MAY_STOP | MAY_DROP | MAY_REPLAY  # they are gone, or are used again


class Spread(Enum):
    """Which later calls of the same kind, or to the same server, a lasting fault affects."""

    ALL = auto()
    PARTITION = auto()
    RECORD = auto()  # those that show the id of the first call's record


class Timing(Enum):
    ONCE = auto()  # the call fails when it is released
    HANG = auto()  # it is held for the fault's time, and is dropped if its process is killed
    OUTAGE = auto()  # it fails at once, and others do for the fault's time
    UNTIL_COMMIT = auto()  # it fails when it is released, and others do until the next commit


class Load(NamedTuple):
    """The volume and pace of the input that the drill produces while it tests a scenario.

    By default, the records of the user's input file are produced once, in a few portions.
    """

    copies: int = 0  # of the seed, which come at once
    batch_bytes: int = 65_536  # at most, in the batches of those copies
    gap_s: float = 0.0  # between two records
    padding_bytes: int = 0  # of a header that each record of the work gets
    is_quiet: bool = False  # each input topic in turn gets no records, while the others go on
    skipped_topics: int = 0  # that get no such turn

    @property
    def paced_records(self) -> int:
        """The number of records sent `gap_s` apart in each portion of the input."""
        return max(2, int(PACED_S / self.gap_s)) if self.gap_s else 0

    @property
    def wait_s(self) -> float:
        """The longest total time spent pausing between input records in one scenario."""
        return PACED_PORTIONS * self.paced_records * self.gap_s


class ScenarioView(Protocol):
    """The members of `Scenario` that a fault's definition may use. They are documented there."""

    @property
    def moment(self) -> CallMoment: ...

    @property
    def faults(self) -> tuple[Fault, ...]: ...

    @property
    def call_fault(self) -> CallFault | None: ...

    @property
    def has_action(self) -> bool: ...

    @property
    def begins_with_backlog(self) -> bool: ...

    def does(self, any_of: Does) -> bool: ...

    def of(self, target: Target) -> Fault | None: ...

    def size(self, which: Size) -> float: ...


class Need(NamedTuple):
    """A precondition of a fault, checked against the service's behaviour in the baseline run."""

    missing: str  # a clause
    is_met: Callable[[ScenarioView, Profile], object]
    is_of_all: bool = False  # services of a system, since the fault would rightly harm any other


class Proof(NamedTuple):
    """A check for an event that must be logged for a fault to count as having happened."""

    missing: str  # a clause
    matches: Callable[[Event], bool]


def proof[E](missing: str, kind: type[E], when: Callable[[E], object] = lambda _: True) -> Proof:
    return Proof(missing, lambda event: isinstance(event, kind) and bool(when(event)))


def performed(missing: str, *operations: str) -> Proof:
    """Return a check that one of the named harness operations, such as "kill", succeeded."""
    return proof(missing, Performed, lambda event: event.operation in operations)


def signalled(which: Signals) -> Proof:
    """Return a check that the service's first instance was sent the signal `which`."""
    wanted = (1, which.name)
    return proof(
        f"no {which.name} was sent", ProcessChanged, lambda e: (e.instance, e.change) == wanted
    )


CALL_WAS_HIT: Final = Proof(
    "no call met the fault",
    lambda e: isinstance(e, FaultInjected) or (isinstance(e, Called) and e.has_failed),
)
INPUT_WAS_WRITTEN: Final = proof("the unusual input was not written", UnusualInputWritten)


@dataclass(frozen=True, slots=True, kw_only=True)
class CallFault:
    """The part of a fault that hits one Kafka request, database call or HTTP call.

    It also says what happens to the calls that follow.
    """

    effect: EffectOf = lambda _: Effect()  # on a request to Kafka
    condition: Condition | None = None  # which has that effect, and chooses what else it hits
    on_link: LinkEffect | None = None
    on_http: LinkEffect | None = None  # in place of `on_link`, for a call in plain HTTP/1
    only_writes: bool = False  # of HTTP, since it would be an ordinary response to other methods
    only_conditional: bool = False  # calls of HTTP, which have a field such as If-Match
    timing: Timing = Timing.ONCE
    spread: Spread = Spread.ALL
    later_effect: EffectOf | None = None  # in place of `effect`, on the requests after the first
    other_partitions: EffectOf | None = None  # on one request for each partition that is spared
    # Harm at some calls, besides what the fault excuses at every call.
    exemptions_at: Mapping[Callee, Exemption] = field(default_factory=dict)

    def link_effect(
        self, *, is_http: bool, is_write: bool = True, is_conditional: bool = True
    ) -> LinkEffect | None:
        """Return the effect on a database or HTTP call of this kind, or None if there is none."""
        if (self.only_writes and not is_write) or (self.only_conditional and not is_conditional):
            return None
        return self.on_http if is_http and self.on_http is not None else self.on_link


@dataclass(frozen=True, slots=True, kw_only=True)
class InSuites:
    """Says how a broker injects a fault by itself when a drill runs a user's test suite.

    Only the part of the fault that hits requests (`call_fault`) is used, where `held.caution`
    allows it. Its `action` is not, since that sends input and a test suite brings its own.
    """

    # For an API, in place of the effect of `call_fault`. Hits take them in turn.
    provocations: Callable[[str, CallMoment], Sequence[Provocation]] | None = None
    arm: Callable[[Trigger], Sequence[Trigger]] = lambda trigger: [trigger]  # adds steps
    opening: tuple[Do, ...] = ()
    evidence: Mapping[Callee, str] = field(default_factory=dict)  # as `SuiteDrill.evidence`


class HeldRequest(NamedTuple):
    """Selects the Kafka requests that a fault may intercept. All others pass unchanged."""

    fits: Callable[[Facts], object] = lambda _: True
    caution: Kind | None = None  # by which chaos's cautions rule out requests
    needs_acks: bool = True  # at a write; otherwise it also happens to one with acks=0


class Hints(NamedTuple):
    """Hints for reports: the properties that a fault tests, and likely causes of a hang."""

    questions: tuple[Question, ...] = ("availability", "loss", "duplicates", "order")
    why_stuck: tuple[str, str, str] | None = None  # a mistake's id, cause and fix, if it stops
    why_never_reads: tuple[str, str, str] | None = None  # the same, if no record reached it


class Pairing(NamedTuple):
    """Says which faults of calls or of input the drill combines with a fault by default."""

    planned: Callable[[CallMoment, Fault], object] = lambda *_: False
    # With these it reaches code that neither does alone, such as a retry that a stop cuts short.
    leads_with: Collection[Fault] = ()


@dataclass(frozen=True, slots=True, kw_only=True, eq=False, repr=False)
class Fault:
    name: str  # in the names of scenarios
    target: Target = Target.SYSTEM

    # Its words
    clause: str  # for a scenario's sentence; that of a `call_fault` has the call as its subject
    manual: str  # its row in the reference
    past: str = ""  # the clause for a story, unless its action makes remarks of its own
    # Its cause, as a clause after "In production, this happens when". A failure is printed with it.
    in_production: str = ""
    bad_record: str | None = None  # what the record has, such as "an empty value"
    hints: Hints = field(default_factory=Hints)

    # Where it applies
    at: Collection[Callee]
    phases: Collection[Phase] = (Phase.WORKING, Phase.FIRST)
    goes_with: Callable[[ScenarioView], object] = lambda _: True  # the scenario's other faults
    is_alone: bool = False  # it goes with no other fault, and not even with a load
    # In a system, it concerns one service's processes, links, groups, producers or results, even
    # between two portions of the input. Leave it out if `hits_one_service` tells that anyway.
    singles_out: bool = False

    # What it needs
    needs: tuple[Need, ...] = ()
    nodes: Nodes = Nodes.ANY
    start: Start = Start.SHARED
    held: HeldRequest = field(default_factory=HeldRequest)

    # Its action, which is made of any of these
    broker_settings: Mapping[str, str] = field(default_factory=dict)  # it gets new brokers
    load: Load = field(default_factory=Load)
    prepare: Action | None = None  # changes the input before the moment
    backlog_copies_max: int = 10  # of a backlog, which `prepare` changes too
    call_fault: CallFault | None = None
    request_filter: Callable[[Cautions], RequestFilter] | None = None  # from the moment on
    action: Action | None = None  # calls `reach` and `release`, and does its work around them
    does: Does = Does.NOTHING
    lasts_s: float = 0.0  # leave it out if one of the `sizes` is `lasting`
    in_suites: InSuites | None = None

    # How large it can be. Only `sized` sets the other two.
    sizes: tuple[Size, ...] = ()
    chosen: Mapping[Size, float] = field(default_factory=dict)  # those that are not the default
    origin: Fault | None = None

    # How a round with it is judged
    evidence: tuple[Proof, ...]  # all are needed
    exemptions: Exemption = Exemption.DUPLICATES
    concerns: Concerns = Concerns.GIVEN

    # Which of its legal scenarios a default run tries, and how early
    planned: Callable[[CallMoment], object] = lambda moment: moment.phase is not Phase.FIRST
    pairing: Pairing = field(default_factory=Pairing)
    # How likely it is to expose a bug, relative to the others. It is only an estimate.
    promise: float = 1.0
    # Client libraries are meant to handle it without the application's code. Such faults come
    # last, since they seldom show a bug that the team can fix.
    is_absorbed: bool = False

    def __post_init__(self) -> None:
        for each in self.sizes:
            if each.name == LASTS:
                object.__setattr__(self, "lasts_s", self.size(each))

    def __str__(self) -> str:
        return self.name + "".join(f":{e.name}={e.spelled(n)}" for e, n in self.chosen.items())

    __repr__ = __str__

    @property
    def hits_one_service(self) -> bool:
        """False for a fault of the brokers or the input, which all services of a system meet."""
        has_process = self.does & (Does.RESTART | Does.STOP_GRACEFULLY | Does.START_SECOND)
        return bool(self.singles_out or has_process or self.call_fault or self.request_filter)

    @property
    def fails_one_record(self) -> bool:
        """True if the calls for one record keep failing, while those for others work."""
        return self.call_fault is not None and self.call_fault.spread is Spread.RECORD

    @property
    def story_clause(self) -> str:
        return self.past or self.clause

    @property
    def plain(self) -> Fault:
        """This fault with its default parameters. Compare it to identify the kind of fault."""
        return self.origin or self

    def size(self, which: Size) -> float:
        return self.chosen.get(which, which.default)

    def sized(self, values: Mapping[Size, float]) -> Fault:
        """Return the fault with some parameters changed. Equal values give the same object."""
        wanted = ((each, values.get(each, self.size(each))) for each in self.sizes)
        return _sized(self.plain, tuple((each, n) for each, n in wanted if n != each.default))

    def is_shown_by(self, needed: Proof, event: Event) -> bool:
        """Return True if `event` passes the check `needed`, and no other fault caused it."""
        return needed.matches(event) and getattr(event, "fault", self) is self


@dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class _AppliedSize(Size):
    apply: Callable[[Fault, float], Fault]


def applied(size: Size, apply: Callable[[Fault, float], Fault]) -> Size:
    """Return a copy of the parameter `size` whose value also changes other fields of its fault.

    `apply` takes the fault and a non-default value, and returns the changed fault.
    """
    return _AppliedSize(size.name, size.unit, size.default, size.values, size.words, apply=apply)


@cache
def _sized(plain: Fault, chosen: tuple[tuple[Size, float], ...]) -> Fault:
    found = replace(plain, chosen=dict(chosen), origin=plain) if chosen else plain
    for size, value in chosen:
        clause, past = (size.reworded(each, value) for each in (found.clause, found.past))
        found = replace(found, clause=clause, past=past)
        if isinstance(size, _AppliedSize):
            found = size.apply(found, value)
    return found
