"""Decides which requests get a fault in chaos mode. It reads no clock: it only counts requests.

Requests are counted per API and topic or group. Each counter has its own random numbers, so its
faults depend on the random seed and its own requests, not on how clients interleave. In some APIs
the very first requests get faults, so that short tests meet them. Then faults become rarer.
"""

import random
from typing import TYPE_CHECKING, Any, Final

from kbroker.harness.control.rules import REQUEST, RULES_MAX, FaultRule
from kbroker.harness.control.targets import Filter

from .cautions import Cautions
from .facts import Facts
from .repertoire import REPERTOIRES

if TYPE_CHECKING:
    from kbroker.harness.control.rules import CountedRule, Rules

    from .repertoire import Provocation

SERIES_MAX: Final = 10_000  # later topics and groups are left alone
IN_A_ROW_MAX: Final = 2  # hits on one client's requests of an API; sarama retries only three times
# A series gives up an opening provocation that none of its first requests has allowed.
OPENING_REQUESTS_MAX: Final = 20
# The most requests that pass before the next hit. At least half as many do.
GAP_FIRST: Final = 12
GAP_GROWTH: Final = 2
GAP_MAX: Final = 500


class _Series:
    def __init__(self, seed: int, api: str, name: str | None) -> None:
        repertoire = REPERTOIRES[api]
        self.filter = Filter(
            api,
            topic=name if repertoire.counted_by == "topic" else None,
            group=name if repertoire.counted_by == "group" else None,
        )
        self.passed = 0  # the requests that a rule with this filter would have to skip
        self._rng = random.Random(f"{seed} {api} {name}")
        self._opening = self._rng.sample(repertoire.opening, len(repertoire.opening))
        self._due = 0 if self._opening else self._rng.randrange(GAP_FIRST)
        self._gap = GAP_FIRST

    @property
    def is_due(self) -> bool:
        return self.passed >= self._due

    def draw(self, allowed: list[Provocation]) -> Provocation | None:
        """Choose one of the `allowed` faults at random, or return None to let this request pass."""
        if self.passed >= OPENING_REQUESTS_MAX:
            self._opening.clear()
        for kind in self._opening:
            if of_kind := [each for each in allowed if each.kind is kind]:
                self._opening.remove(kind)
                return self._choose(of_kind)
        return self._choose(allowed) if allowed and not self._opening else None

    def _choose(self, provocations: list[Provocation]) -> Provocation:
        if not self._opening:
            self._due = self.passed + 1 + self._rng.randint(self._gap // 2, self._gap)
            self._gap = min(self._gap * GAP_GROWTH, GAP_MAX)
        return self._rng.choice(provocations)


class Director:
    """Injects random faults into a cluster's requests, until the cluster is reset or restored."""

    def __init__(self, seed: int, rules: Rules) -> None:
        self.seed = seed
        self.done: list[CountedRule] = []  # the first hits, as many as can be rules at once
        self.hits = 0
        self._rules = rules
        self._cautions = Cautions()
        self._series: dict[tuple[str, str | None], _Series] = {}
        self._in_a_row: dict[tuple[str, str], int] = {}  # by API and client id

    def provoke(self, described: tuple[Any, ...], *, is_whole: bool) -> CountedRule | None:
        """Return the fault rule to apply to a request, or None.

        `described` is the request's summary (`Facts`) as a plain tuple. `is_whole` is True if the
        cluster has several nodes and none is isolated or paused.
        """
        facts = Facts(*described)
        if facts.api not in REPERTOIRES:  # only the hub's interceptor wants to see it
            return None
        return self.decide(facts if is_whole else facts._replace(has_other_nodes=False))

    def decide(self, facts: Facts) -> CountedRule | None:
        """Add and return a one-shot fault rule for this request, or return None to let it pass.

        Raises what `Rules.add` raises.
        """
        self._cautions.note(facts)
        series = self._series_of(facts)
        in_a_row = self._in_a_row.pop((facts.api, facts.client_id), 0)
        for each in series if in_a_row < IN_A_ROW_MAX else ():
            if each.is_due and (drawn := each.draw(self._allowed(facts))):
                if len(self._in_a_row) == SERIES_MAX:
                    del self._in_a_row[next(iter(self._in_a_row))]
                self._in_a_row[facts.api, facts.client_id] = in_a_row + 1
                return self._hit(each, drawn, series, facts)
        for each in series:
            each.passed += 1
        return None

    def _series_of(self, facts: Facts) -> list[_Series]:
        counted_by = REPERTOIRES[facts.api].counted_by
        names = [None] if counted_by is None else getattr(facts, f"{counted_by}s")
        for name in names:
            if (facts.api, name) not in self._series and len(self._series) < SERIES_MAX:
                self._series[facts.api, name] = _Series(self.seed, facts.api, name)
        return [found for name in names if (found := self._series.get((facts.api, name)))]

    def _allowed(self, facts: Facts) -> list[Provocation]:
        provocations = REPERTOIRES[facts.api].provocations
        return [each for each in provocations if self._cautions.allows(each, facts)]

    def _hit(
        self, chosen: _Series, provocation: Provocation, series: list[_Series], facts: Facts
    ) -> CountedRule:
        effect = provocation.effect
        rule = self._rules.add(
            FaultRule(REQUEST, chosen.filter, effect), count=1, skip=chosen.passed
        )
        rule.hit_now()
        # When the rules are replayed, later ones do not see a request whose connection this one
        # closes, nor the parts that it refuses.
        for each in series:
            if not (effect.disconnect or (effect.error and each is chosen)):
                each.passed += 1
        self._cautions.note_hit(provocation, facts)
        self.hits += 1
        if len(self.done) < RULES_MAX:
            self.done.append(rule)
        return rule
