"""The terms in which a broker is told what to do to a test suite."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Final, Literal, TypeAlias

from kbroker.harness.control.chaos.repertoire import Provocation

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from kbroker.harness.control.chaos.facts import Facts
    from kbroker.harness.control.chaos.repertoire import Kind
    from kbroker.harness.control.messages import Fields
    from kbroker.harness.control.rules import Effect

CLUSTER_NODES_MIN: Final = 3  # fewer have no majority without one of them

Question: TypeAlias = Literal["availability", "duplicates", "loss", "order", "backlog", "speed"]
# The calm run shows whether these are met.
Need: TypeAlias = Literal[
    "cluster", "writes", "refusable-writes", "fetches", "commits", "transactions"
]


@dataclass(frozen=True, slots=True)
class Do:
    """Carry out a test operation."""

    operation: str
    arguments: Fields = field(default_factory=dict)
    # More arguments, from the request that was hit: node, topic, partition, group, transactional_id
    of_request: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Fence:
    """Fence the producer of the request, as another one with its transactional id does."""


@dataclass(frozen=True, slots=True)
class Sleep:
    seconds: float


Step: TypeAlias = Do | Fence | Sleep


@dataclass(frozen=True, slots=True, kw_only=True)
class Trigger:
    """Chooses requests of the application, and says what happens at them.

    The requests that match are counted in a series for each topic or group, or in a single one.
    While the steps of one hit are in progress, no other request is hit.
    """

    apis: tuple[str, ...]  # of those that chaos watches
    when: Callable[[Facts], bool] = lambda _: True
    per: Literal["topic", "group"] | None = None
    skip: int = 0  # the requests that pass before the first hit of a series
    times: int = 1  # the most hits in a series
    # The requests that pass before the second hit. Each later gap is twice as long. A client that
    # connects after the series has recovered, as the next test's does, is hit without a gap.
    gap: int = 3
    # Hits take these in turn, leaving out those that chaos's cautions forbid. If they forbid all,
    # the request is not hit. Without any, a request is hit regardless, and only by the steps.
    provocations: tuple[Provocation, ...] = ()
    lasts_s: float = 0.0  # for so long after a hit, all requests that match are refused as well
    before: tuple[Step, ...] = ()  # while the request waits; if one fails, there is no hit
    after: tuple[Step, ...] = ()  # in the background, from the moment that the request goes on

    def with_effects(self, kind: Kind, *effects: Effect) -> Trigger:
        return replace(self, provocations=tuple(Provocation(kind, each) for each in effects))


@dataclass(frozen=True, slots=True, kw_only=True)
class Drill:
    """A named drill as the brokers of a test suite carry it out."""

    name: str
    trouble: str  # a sentence
    questions: tuple[Question, ...]
    needs: tuple[Need, ...] = ()
    unreached: str  # a clause: why the trouble has not happened, although the needs were met
    settings: Mapping[str, str] = field(default_factory=dict)  # of the brokers
    opening: tuple[Do, ...] = ()  # at the broker's start, and after each reset
    triggers: tuple[Trigger, ...] = ()
    # A drill is reached by a hit. With `evidence`, the checker must also have seen one of these
    # kinds of trouble, or "strict" for a refusal of strict mode. Without triggers, that is enough.
    evidence: tuple[str, ...] = ()


def arguments_of(request: Facts) -> Fields:
    """Return the arguments of test operations that `Do.of_request` can name."""
    return {
        "node": request.node,
        "topic": next(iter(request.topics), None),
        "partition": request.partition,
        "group": next(iter(request.groups), None),
        "transactional_id": request.transactional_id,
    }
