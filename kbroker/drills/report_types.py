"""The outcome of drills, from which all reports are made.

Users rely on these fields, which the JSON report and the result of `kbroker.testing.drill` have.
Raise `FORMAT` in `reports/files.py` if one is renamed, removed or given another meaning.
"""

from dataclasses import dataclass, field, replace
from typing import Literal

from kbroker.testing.results import Finding

type Question = Literal["availability", "duplicates", "loss", "order", "backlog", "speed"]
type ScenarioOutcome = Literal[
    "ok", "warning", "accepted", "inconclusive", "failed", "not reached", "untried"
]
# The worst first. "other" is for tests that fail, a service without results, and the like.
Harm = Literal["lost", "wrong", "stuck", "duplicated", "reordered", "other"]
PromiseName = Literal["at-least-once", "exactly-once", "ordered"]
type EssentialState = Literal[
    "happened",  # whatever harm it did
    "not applicable",  # the run has shown that it cannot happen to this service
    "other shard",  # another job of --shard runs it
    "skipped",  # by --only or --skip
    "not reached",  # it was tried, but failed to happen
    "untried",  # the run was interrupted first
]


@dataclass(frozen=True, slots=True, kw_only=True)
class StoryLine:
    """One line in a finding's log of what happened to an input record, such as a fetch."""

    time: float | None  # in seconds since its round began; None for a remark on what followed
    text: str  # such as "fetched from orders-2, offset 17"
    is_fault: bool = False


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """The likely cause of some of the lost, duplicated or wrong output in a finding."""

    id: str = ""  # of the mistake or the library's bug; empty if only the symptom is known


@dataclass(frozen=True, slots=True, kw_only=True)
class DrillFinding(Finding):
    """A problem found by the checker of Kafka requests, or by the drill itself.

    The drill's own rules are `command-failed`, `lost`, `wrong`, `duplicated`,
    `reordered`, `stuck`, `uncommitted`, `set-aside` and `no-result`. For them, `results` has the
    first of the `count` affected results, and `cause` is the likely mistake, if events show one.

    `is_of_setup` marks a service that exits before it has done any work, a test suite that fails
    before any client has produced, fetched or committed, a --results that fails in the baseline
    run, an --invariant whose program or module is missing, and an option that cannot be checked.
    """

    results: list[str] = field(default_factory=list)
    headline: str = ""  # the sentence that opens the story, such as "o17 was lost."
    story: list[StoryLine] = field(default_factory=list)
    id: str = ""  # of the likely mistake or the library's bug, or else of the symptom
    diagnoses: list[Diagnosis] = field(default_factory=list)  # of all its results
    # Where its results are: topics, "--results", "NAME:results" or "--invariant".
    sources: list[str] = field(default_factory=list)
    # The numbers of the accepted failures that cover it, from 1. Its level is then "note".
    accepted_by: list[int] = field(default_factory=list)
    library_bug: str = ""  # a sentence, if this is a library's known bug; `fix` is then that bug's
    service: str = ""  # in a system, the service that is to blame
    # The topics between two services in which its record was duplicated, as it may be.
    duplicated_in: list[str] = field(default_factory=list)
    is_of_setup: bool = False  # a command or an option has failed the baseline run; it is no bug
    sightings: str = ""  # the end of `message` that says why an unconfirmed error is a warning
    doubt: str = ""  # why this warning's harm may not be the service's own, and how to find out


@dataclass(frozen=True, slots=True, kw_only=True)
class Accepted:
    """An `[[accept]]` entry of the options file: a known failure that must not fail the run."""

    reason: str
    harm: str  # a finding's rule
    service: str = ""  # of a system; empty for any
    # Of a mistake, a symptom or a library's bug. A rule of the checker needs none, and another harm
    # without one is covered only in its `scenarios`.
    id: str = ""
    also: list[str] = field(default_factory=list)  # its further ids, and rules of the checker
    where: list[str] = field(default_factory=list)  # topics, or "--results"; empty for any
    scenarios: list[str]  # in which it was found; commas join the scenarios of a history
    frequency: str = ""  # among the reruns of the first scenario, such as "2 of 3"


@dataclass(frozen=True, slots=True, kw_only=True)
class AcceptedResult(Accepted):
    """An `[[accept]]` entry, and whether its failure still happened in this run."""

    state: Literal["still fails", "no longer fails", "not checked"]
    seen_in: list[str]  # scenarios
    unlisted: list[str] = field(default_factory=list)  # those of `seen_in` that `scenarios` lacks
    passed_in: list[str]  # those of its own `scenarios` that were tried without its harm
    passes: int = 0  # the rounds of its first scenario without its harm


@dataclass(frozen=True, slots=True, kw_only=True)
class Moment:
    """One event on a drill's timeline, such as a fetch, a commit or an injected fault."""

    time: float  # in seconds since the drill began
    kind: Literal["fetch", "write", "commit", "transaction", "group", "fault", "process"]
    actor: str  # a client id, a group, or an instance of the service
    text: str  # such as "offsets 5 to 9 of orders-0", or "SIGKILL"
    failure: str | None = None  # such as "a lost response"


@dataclass(frozen=True, slots=True, kw_only=True)
class ScenarioResult:
    """The outcome of one fault scenario.

    `fault` hits a single request or call, and `incident` a process or the cluster. Either may be
    empty.
    """

    name: str  # which --only takes
    moment: str  # such as "db.2"
    fault: str  # of the call, such as "reset"
    incident: str  # of the process or the cluster, such as "sigkill"
    service: str = ""  # of a system, unless the faults hit all
    result: ScenarioOutcome
    is_essential: bool = False  # it runs whatever the budget is, as a kept scenario does too


@dataclass(frozen=True, slots=True, kw_only=True)
class EssentialResult:
    """Whether a fault that every run must try, such as a crash, was injected, or why not."""

    name: str  # a noun, such as "a deployment", or the entry of a kept failure
    scenarios: list[str]  # those of this shard; empty if it is not applicable
    state: EssentialState
    reason: str = ""  # a clause, unless it has happened
    is_kept: bool = False  # a failure that the team has kept
    to_skip: str = ""  # if it is "not reached", the value of --skip that leaves out those scenarios

    @property
    def is_missing(self) -> bool:
        """True if this run should have injected the fault, but has not."""
        is_ruled_out = self.is_kept and self.state == "not applicable"
        return is_ruled_out or self.state in ("skipped", "not reached", "untried")


@dataclass(frozen=True, slots=True, kw_only=True)
class PartResult:
    """How many faults and scenarios were planned, and how many tried, in one of two groups.

    The groups are the faults that the application must handle, and those left to its client
    library.
    """

    name: Literal["application", "library"]
    faults: int
    faults_tried: int  # in at least one scenario
    scenarios: int
    scenarios_tried: int


@dataclass(frozen=True, slots=True, kw_only=True)
class PromiseResult:
    """How often a delivery guarantee, such as at-least-once, held, broke or was not checked.

    An input record counts once for each topic or `--results` command in which it has results.
    """

    name: PromiseName
    held: int
    broken: int  # also by a failure that is accepted, or that was not confirmed
    not_checked: dict[str, int]  # by the reason, which is a clause
    # The user has stated it, and --invariant has kept it from being checked in a whole place.
    is_unverified: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceResult:
    """One service of a multi-service system, with the topics and servers that it uses."""

    name: str
    reads: list[str]  # topics
    writes: list[str]
    calls: list[str]  # the services to which it has a link
    links: list[str]  # the names of its other links
    has_results: bool  # it has a command that prints them, whose source is "NAME:results"
    takes_input: bool  # of the seed


@dataclass(frozen=True, slots=True, kw_only=True)
class DrillResult:
    """The result of one drill: one run of a test suite, or one or more rounds of a service.

    The first in a report is the baseline run, whose `name` is "baseline".
    """

    name: str
    result: Literal["ok", "inconclusive", "failed", "not reached"]
    reason: str  # one clause: why it failed or was not reached, or a remark on a result "ok"
    fault: str  # a sentence on what the drill does
    questions: list[Question]  # those that this drill can answer
    findings: list[DrillFinding]  # errors first; a drill has failed if it has one
    faults: list[str]  # the faults that were injected, as clauses
    unchecked: list[str]
    repeat: str  # the shell command that runs this drill alone
    seconds: float
    records_per_second: float | None = None  # of a service, in the baseline run and the backlog
    output: str = ""  # the end of what the application has printed
    timeline: list[Moment] = field(default_factory=list)
    moments_left_out: int = 0
    # The rest is only for a service.
    has_warning: bool = False  # it is "ok", but has a warning that the baseline run had not
    scenarios: list[ScenarioResult] = field(default_factory=list)
    failures: int = 0  # among the `repeats`, which are reruns on a fresh service
    repeats: int = 0
    confirmed_in: str | None = None  # the scenario that was rerun, with the fewest faults
    same_as: str | None = None  # the scenario of another drill, in which this harm was confirmed
    is_essential: bool = False  # one of its scenarios is
    # After a failure, the lines to append to the options file, if it can be accepted or kept.
    to_accept: str = ""
    to_keep: str = ""
    # Sentences on entries that nearly accept it, and on what no entry can accept.
    on_accepting: list[str] = field(default_factory=list)
    # Of the baseline run: all fields that differ between its rounds, such as "the field at of out".
    masked: list[str] = field(default_factory=list)

    @property
    def is_untried(self) -> bool:
        """True if time ran out before any of its scenarios ran. `result` is then "not reached"."""
        return {each.result for each in self.scenarios} == {"untried"}

    @property
    def outcome(self) -> ScenarioOutcome:
        """Like `result`, but with the further values "warning", "accepted" and "untried"."""
        is_accepted = any(each.accepted_by for each in self.findings)
        if is_accepted and self.result == "ok" and not self.has_warning:
            return "accepted"
        return "untried" if self.is_untried else "warning" if self.has_warning else self.result


@dataclass(frozen=True, slots=True, kw_only=True)
class DrillBug:
    """One bug of the application, or like harm without a diagnosis, in one or more drills."""

    harm: Harm
    scenarios: list[str]  # of a service; commas join the scenarios of a history
    drills: list[str]  # the names of those that it has failed
    repeat: str  # the shell command that shows it again
    # The lines to append to the options file, if it can be accepted or kept.
    to_accept: str = ""
    to_keep: str = ""
    # The one run or round that tells its story. `findings` has only the errors of this bug.
    example: DrillResult


@dataclass(frozen=True, slots=True, kw_only=True)
class DrillReport:
    """The results of a whole run: the baseline run, then the drills in the order of definition."""

    # Those of the baseline run come first, and then the worst harm.
    bugs: list[DrillBug] = field(default_factory=list)
    command: list[str]  # empty for a system, whose `services` have one each
    is_service: bool
    drills: list[DrillResult]
    untried: list[str] = field(default_factory=list)  # scenarios for which the budget had no time
    promised: list[PromiseName] = field(default_factory=list)  # by the options of a service
    # The rest is only for a service whose baseline run has passed.
    essential: list[EssentialResult] = field(default_factory=list)
    accepted: list[AcceptedResult] = field(default_factory=list)
    parts: list[PartResult] = field(default_factory=list)
    promises: list[PromiseResult] = field(default_factory=list)  # in all rounds with faults
    services: list[ServiceResult] = field(default_factory=list)  # empty without [services]
    # The groups and transactional producers that no fault has hit, such as "the group audit".
    never_hit: list[str] = field(default_factory=list)
    # Harms that are only warnings, such as "duplicates at a clean restart".
    tolerated: list[str] = field(default_factory=list)
    order: int | None = None  # the number for --order, if the run has a search
    shard: str | None = None  # such as "2/8"; `untried` then has only scenarios of this shard
    interrupted_by: str | None = None  # such as "SIGINT"; also for a test suite

    @property
    def missing_essentials(self) -> list[EssentialResult]:
        """The faults that this run was required to inject, but did not."""
        return [each for each in self.essential if each.is_missing]

    @property
    def failed_essentials(self) -> list[EssentialResult]:
        """The required faults that were tried but could not be injected. Empty if interrupted."""
        missed = (e for e in self.essential if e.state == "not reached" and not e.is_kept)
        return [] if self.interrupted_by else list(missed)

    @property
    def unverified_promises(self) -> list[PromiseName]:
        """The user's delivery guarantees that could not be checked. Empty if interrupted."""
        found = (each.name for each in self.promises if each.is_unverified)
        return [] if self.interrupted_by else list(found)

    @property
    def has_failed(self) -> bool:
        """True if the run has not passed. That includes an inconclusive run."""
        is_unproven = bool(self.failed_essentials or self.unverified_promises)
        return is_unproven or any(e.result in ("failed", "inconclusive") for e in self.drills)

    @property
    def is_inconclusive(self) -> bool:
        """True if the run has failed only for harm that may not be the service's own."""
        others = [each for each in self.drills if each.result != "inconclusive"]
        return self.has_failed and not replace(self, drills=others).has_failed

    @property
    def has_shown_nothing(self) -> bool:
        """True if no drill has injected its fault, for lack of time or as no broker was used."""
        if any(each.result != "not reached" for each in self.drills[1:]):
            return False
        if not self.is_service and self.drills[1:] and self.drills[0].result == "not reached":
            return True
        if not self.untried:
            return False
        # Without a search, a shard may have no essential fault that the service can meet.
        return self.order is not None or self.shard is None
