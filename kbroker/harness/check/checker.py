"""Passes events to all rules, and collects their findings. A rule that raises is switched off."""

import logging
import re
from collections import deque
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kbroker.common.failures import report_failure

from .census import Census
from .events import Event
from .findings import LEVELS, CheckFinding, TracedFinding, untraced
from .incidents import IncidentAccount
from .libraries import Libraries
from .logs import LogQuestion
from .rules import RULES

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Sequence

    from kbroker.config.parsers.allowances import Allowance

    from .census import Seen
    from .incidents import Incident
    from .logs import LogPart
    from .rule import CheckRule, Claim

FINDINGS_MAX: Final = 1000  # of each level, so that notes cannot push out errors
QUESTIONS_MAX: Final = 1000
_HANDLERS: Final = {
    kind: "on" + re.sub("([A-Z])", r"_\1", kind.__name__).lower() for kind in Event.__subclasses__()
}

log = logging.getLogger("kbroker.check")


class CheckOutcome(NamedTuple):
    findings: list[CheckFinding]  # errors first
    unchecked: list[str]
    allowed: int
    seen: Seen
    incidents: list[Incident]
    listeners: Sequence[str] = ()  # of each finding

    def findings_of(self, listener: str) -> list[CheckFinding]:
        """Return the findings that were revealed by requests to the given broker listener."""
        pairs = zip(self.findings, self.listeners, strict=True)
        return [finding for finding, own in pairs if own == listener]


class Tally:
    """Collects findings, and merges those of the same kind into one with a count."""

    def __init__(self, allowances: Sequence[Allowance]) -> None:
        self.by_level: dict[str, dict[object, CheckFinding]] = {level: {} for level in LEVELS}
        self.allowed = 0
        self.has_overflowed = False
        self._allowances = allowances

    def add(self, finding: CheckFinding) -> bool:
        """Count a finding, and return True if it was stored as the first of its kind.

        A finding is not stored if the user has allowed that mistake, or if there are too many.
        """
        if any(a.covers(finding.rule, finding.topic, finding.group) for a in self._allowances):
            self.allowed += finding.count
            return False
        found = self.by_level[finding.level]
        first = found.get(finding.kind)
        if first is not None:
            found[finding.kind] = replace(first, count=first.count + finding.count)
        elif len(found) < FINDINGS_MAX:
            found[finding.kind] = finding
            return True
        else:
            self.has_overflowed = True
        return False

    def findings(self) -> list[CheckFinding]:
        return [each for of_level in self.by_level.values() for each in of_level.values()]


class Checker:
    """Runs the rules that detect client mistakes, and collects their findings.

    The caller passes events to `feed`, runs the log queries in `questions`, and passes the
    resulting findings to `add`.
    """

    def __init__(
        self,
        allowances: Sequence[Allowance] = (),
        on_new: Callable[[CheckFinding], None] = lambda _: None,
    ) -> None:
        self.questions: deque[LogQuestion] = deque()
        self._allowances = allowances
        self._on_new = on_new
        self._tally = Tally(allowances)
        self._unchecked: dict[str, None] = {}
        # Why each rule was switched off. `clear` does not switch them on again.
        self._reasons_off: dict[str, str] = {}
        # If more than the requests is known: by listener, and under "" for all others.
        self.frameworks: dict[str, str] = {}
        self._libraries = Libraries()
        self._census = Census()
        self._account = IncidentAccount()
        self._use([kind() for kind in RULES])

    def feed(self, event: Event) -> None:
        library = self._libraries.identify(event.by)
        framework = self.frameworks.get(event.by.listener, self.frameworks.get("", ""))
        event.by = event.by._replace(library=library, framework=framework)
        self._census.feed(event)
        self._account.feed(event)
        for rule, handle in self._handlers[type(event)]:
            try:
                handle(event)
            except Exception as error:
                self._fail(rule, error)

    def pass_time(self, now_s: float) -> None:
        """Advance the rules to `now_s`, and collect their new findings and log queries."""
        for rule in self._rules:
            try:
                rule.pass_time(now_s)
            except Exception as error:
                self._fail(rule, error)
            if rule.claims or rule.unchecked:
                self._collect(rule)

    def add(self, claim: Claim) -> None:
        if not isinstance(claim, LogQuestion):
            if self._tally.add(claim):
                self._on_new(claim)
        elif len(self.questions) < QUESTIONS_MAX:
            self.questions.append(claim)
        else:
            self.note_unchecked(f"Only {QUESTIONS_MAX:,} suspicions at a time are looked up.")

    def final_claims(self) -> list[Claim]:
        """Return the findings and log queries that would be added if the clients finished now."""
        claims = []
        for rule in self._rules:
            try:
                claims += [self._guarded(rule, claim) for claim in rule.final_claims()]
            except Exception as error:
                self._fail(rule, error)
        return claims

    def note_unchecked(self, sentence: str) -> None:
        self._unchecked[sentence] = None

    def forget(self) -> None:
        """Reset the rules because the broker's data was replaced. Keep the findings so far."""
        for finding in self._provisional():
            self.add(finding)
        self._use([rule.successor() for rule in self._rules])

    def forget_incidents(self) -> None:
        self._account = IncidentAccount()

    def note_gap(self) -> None:
        """Restart the rules that would mistake a lost event for a request that was never sent."""
        self._use([rule.successor() if rule.NEEDS_ALL_BROKERS else rule for rule in self._rules])

    def limit_to_one_broker(self) -> None:
        """Switch off the rules that would be wrong without the requests to other brokers."""
        rules = [rule for rule in self._rules if rule.NEEDS_ALL_BROKERS]
        self._switch_off(rules, "The cluster has brokers that were started separately")

    def do_without(self, kinds: Collection[str], reason: str) -> None:
        """Switch off the rules that handle the named event types, which are now incomplete."""
        needy = [
            rule
            for kind, handlers in self._handlers.items()
            if kind.__name__ in kinds
            for rule, _ in handlers
        ]
        self._switch_off(needy, reason)

    def give_up(self, reason: str) -> None:
        self.questions.clear()
        self._switch_off(self._rules, reason)

    def clear(self) -> None:
        """Drop all findings, including pending ones, and reset the rules."""
        self.forget()
        self.questions.clear()
        self._tally = Tally(self._allowances)
        self._unchecked.clear()

    def outcome(self, final: Iterable[CheckFinding] = ()) -> CheckOutcome:
        """Return a report of the findings so far and those in `final`, without storing `final`."""
        tally = Tally(self._allowances)
        for each in (*self._tally.findings(), *self._provisional(), *final):
            tally.add(each)
        unchecked = list(self._unchecked)
        for reason in dict.fromkeys(self._reasons_off.values()):
            names = [name for name, each in self._reasons_off.items() if each == reason]
            subject = "these rules are" if names[1:] else "this rule is"
            unchecked.append(f"{reason}, so {subject} off: {', '.join(names)}.")
        if tally.has_overflowed or self._tally.has_overflowed:
            unchecked.append(f"Only the first {FINDINGS_MAX:,} findings of each level are listed.")
        allowed = self._tally.allowed + tally.allowed
        seen, incidents = self._census.seen(), self._account.incidents()
        found = tally.findings()
        listeners = [e.by.listener if isinstance(e, TracedFinding) else "" for e in found]
        return CheckOutcome([*map(untraced, found)], unchecked, allowed, seen, incidents, listeners)

    def _provisional(self) -> list[CheckFinding]:
        found: list[CheckFinding] = []
        for rule in self._rules:
            try:
                found += rule.provisional()
            except Exception as error:
                self._fail(rule, error)
        return found

    def _collect(self, rule: CheckRule) -> None:
        self._unchecked |= rule.unchecked
        claims, rule.claims = rule.claims, []
        for claim in claims:
            self.add(self._guarded(rule, claim))

    def _guarded(self, rule: CheckRule, claim: Claim) -> Claim:
        if isinstance(claim, LogQuestion):
            return LogQuestion(claim.spans, partial(self._judge, rule, claim))
        return claim

    def _judge(
        self, rule: CheckRule, question: LogQuestion, parts: list[LogPart]
    ) -> CheckFinding | None:
        try:
            return question.judge(parts)
        except Exception as error:
            self._fail(rule, error)
            return None

    def _fail(self, rule: CheckRule, error: Exception) -> None:
        if rule.NAME not in self._reasons_off:
            log.error("The rule %s has failed, and is switched off.", rule.NAME, exc_info=error)
            report_failure(error, f"the rule {rule.NAME}")
            self._collect(rule)  # what it claimed before is still true
            self._switch_off([rule], f"kbroker has a bug in a rule ({type(error).__name__})")

    def _switch_off(self, rules: list[CheckRule], reason: str) -> None:
        if rules:
            self._reasons_off |= {rule.NAME: reason for rule in rules}
            self._use([rule for rule in self._rules if rule.NAME not in self._reasons_off])

    def _use(self, rules: list[CheckRule]) -> None:
        self._rules = rules
        self._handlers: dict[type[Event], list[tuple[CheckRule, Callable[[Any], None]]]] = {
            kind: [(rule, getattr(rule, name)) for rule in rules if hasattr(rule, name)]
            for kind, name in _HANDLERS.items()
        }
