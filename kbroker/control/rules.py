"""Fault rules. Agents match them; the hub counts their hits, so a count holds across nodes."""

from __future__ import annotations

import random
from typing import TYPE_CHECKING, Final, NamedTuple

from .errors import ControlError, InvalidArgument
from .targets import Filter

if TYPE_CHECKING:
    from .messages import Fields

RULES_MAX: Final = 1000  # a new rule beyond that replaces the oldest inactive one

REQUEST: Final = "request"
REFUSE_CONNECTIONS: Final = "refuse_connections"
FILL_DISK: Final = "fill_disk"
ISOLATE: Final = "isolate"


class Effect(NamedTuple):
    """What a rule does to a request that it hits."""

    error: str | None = None
    delay: float | None = None
    no_response: bool = False
    disconnect: str | None = None


class Rule(NamedTuple):
    """A fault. Kinds other than REQUEST use only `filter.node`, and last until they are removed."""

    kind: str
    filter: Filter
    effect: Effect = Effect()
    internal: bool = False

    def fields(self) -> Fields:
        own = {"kind": self.kind, "internal": self.internal}
        return own | self.filter._asdict() | self.effect._asdict()

    @classmethod
    def from_fields(cls, fields: Fields) -> Rule:
        matched = Filter(*(fields[name] for name in Filter._fields))
        effect = Effect(*(fields[name] for name in Effect._fields))
        return cls(fields["kind"], matched, effect, fields["internal"])


class CountedRule:
    """A rule with its hits, and the limits on them."""

    def __init__(
        self, rule_id: int, rule: Rule, count: int | None, probability: float, seed: int
    ) -> None:
        self.id = rule_id
        self.rule = rule
        self.hits = 0
        self.is_active = True
        self._count = count
        self._probability = probability
        self._rng = random.Random(seed)

    def take(self) -> bool:
        """Decide whether a matching request is hit, and count it if so."""
        if not self.is_active or self._rng.random() >= self._probability:
            return False
        self.hits += 1
        self.is_active = self.hits != self._count
        return True

    def fields(self) -> Fields:
        state = {"id": self.id, "hits": self.hits, "active": self.is_active}
        return state | self.rule.fields() | {"count": self._count, "probability": self._probability}


class Rules:
    """The rules of one hub. One that is used up or removed stays, so that its hits can be read."""

    def __init__(self) -> None:
        self.by_id: dict[int, CountedRule] = {}
        self._last_id = 0

    def add(
        self, rule: Rule, count: int | None = None, probability: float = 1.0, seed: int = 0
    ) -> CountedRule:
        """Add a rule. Raises ControlError if RULES_MAX rules are active."""
        if len(self.by_id) == RULES_MAX:
            inactive = next((each for each in self.by_id.values() if not each.is_active), None)
            if inactive is None:
                raise ControlError(f"There are {RULES_MAX} active rules already. Remove some.")
            del self.by_id[inactive.id]
        self._last_id += 1
        self.by_id[self._last_id] = CountedRule(self._last_id, rule, count, probability, seed)
        return self.by_id[self._last_id]

    def get(self, rule_id: int) -> CountedRule:
        """Find a rule. Raises InvalidArgument if there is none with this id."""
        if rule_id not in self.by_id:
            raise InvalidArgument(f"There is no rule {rule_id}.")
        return self.by_id[rule_id]

    def active(self) -> list[CountedRule]:
        return [each for each in self.by_id.values() if each.is_active]

    def clear(self) -> None:
        for each in self.by_id.values():
            each.is_active = False
