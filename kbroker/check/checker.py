"""Passes events to all rules, and collects their findings."""

from __future__ import annotations

import re
from collections import deque
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from .events import Event
from .findings import LEVELS, Finding
from .logs import Question
from .rules import RULES

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from kbroker.config.allowances import Allowance

    from .rule import Claim, Rule

FINDINGS_MAX: Final = 1000  # of each level, so that notes cannot push out errors
QUESTIONS_MAX: Final = 1000
_HANDLERS: Final = {
    kind: "on" + re.sub("([A-Z])", r"_\1", kind.__name__).lower() for kind in Event.__subclasses__()
}


class Outcome(NamedTuple):
    findings: list[Finding]  # errors first
    unchecked: list[str]
    allowed: int


class _Tally:
    """Findings, of which those of one kind are counted as one."""

    def __init__(self, allowances: Sequence[Allowance]) -> None:
        self.by_level: dict[str, dict[object, Finding]] = {level: {} for level in LEVELS}
        self.allowed = 0
        self.has_overflowed = False
        self._allowances = allowances

    def add(self, finding: Finding) -> bool:
        """Return True if it is the first of its kind, and is kept."""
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

    def findings(self) -> list[Finding]:
        return [each for of_level in self.by_level.values() for each in of_level.values()]


class Checker:
    """Its driver feeds it events, and answers its `questions` with calls of `add`."""

    def __init__(
        self,
        allowances: Sequence[Allowance] = (),
        on_new: Callable[[Finding], None] = lambda _: None,
    ) -> None:
        self.questions: deque[Question] = deque()
        self._allowances = allowances
        self._on_new = on_new
        self._tally = _Tally(allowances)
        self._unchecked: dict[str, None] = {}
        self._use([kind() for kind in RULES])

    def feed(self, event: Event) -> None:
        for handle in self._handlers[type(event)]:
            handle(event)

    def pass_time(self, now_s: float) -> None:
        """Collect what the rules have claimed up to now."""
        for rule in self._rules:
            rule.pass_time(now_s)
            self._unchecked |= rule.unchecked
            claims, rule.claims = rule.claims, []
            for claim in claims:
                self.add(claim)

    def add(self, claim: Claim) -> None:
        if not isinstance(claim, Question):
            if self._tally.add(claim):
                self._on_new(claim)
        elif len(self.questions) < QUESTIONS_MAX:
            self.questions.append(claim)
        else:
            self.note_unchecked(f"Only {QUESTIONS_MAX:,} suspicions at a time are looked up.")

    def final_claims(self) -> list[Claim]:
        """Return what would be added if the clients had finished now."""
        return [claim for rule in self._rules for claim in rule.final_claims()]

    def note_unchecked(self, sentence: str) -> None:
        self._unchecked[sentence] = None

    def forget(self) -> None:
        """Start afresh, because the data was replaced. The findings stay."""
        self._use([rule.successor() for rule in self._rules])

    def note_gap(self) -> None:
        """Restart the rules that would take a request that was not seen for one not made."""
        self._use([rule.successor() if rule.NEEDS_ALL_BROKERS else rule for rule in self._rules])

    def limit_to_one_broker(self) -> None:
        """Switch off the rules that would be wrong without the requests to other brokers."""
        if names := [rule.NAME for rule in self._rules if rule.NEEDS_ALL_BROKERS]:
            self._use([rule for rule in self._rules if not rule.NEEDS_ALL_BROKERS])
            self.note_unchecked(
                f"The cluster has brokers that were started separately, so these rules are off: "
                f"{', '.join(names)}."
            )

    def clear(self) -> None:
        """Drop the findings, and whatever could become one."""
        self.forget()
        self.questions.clear()
        self._tally = _Tally(self._allowances)
        self._unchecked.clear()

    def outcome(self, final: Iterable[Finding] = ()) -> Outcome:
        """Return the findings so far, together with those of `final_claims`."""
        tally = _Tally(self._allowances)
        for each in (*self._tally.findings(), *final):
            tally.add(each)
        unchecked = list(self._unchecked)
        if tally.has_overflowed or self._tally.has_overflowed:
            unchecked.append(f"Only the first {FINDINGS_MAX:,} findings of each level are listed.")
        return Outcome(tally.findings(), unchecked, self._tally.allowed + tally.allowed)

    def _use(self, rules: list[Rule]) -> None:
        self._rules = rules
        self._handlers: dict[type[Event], list[Callable[[Any], None]]] = {
            kind: [getattr(rule, name) for rule in rules if hasattr(rule, name)]
            for kind, name in _HANDLERS.items()
        }
