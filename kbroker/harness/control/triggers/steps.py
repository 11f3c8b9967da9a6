"""Defines `Trigger`, which selects client requests for faults, and the actions that it can run."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, Literal

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.harness.control.chaos.facts import Facts
    from kbroker.harness.control.chaos.repertoire import Provocation
    from kbroker.harness.control.messages import Fields

CLUSTER_NODES_MIN: Final = 3  # fewer have no majority without one of them


@dataclass(frozen=True, slots=True)
class Do:
    """An action that runs a test operation by name, as `kbroker control` does."""

    operation: str
    arguments: Fields = field(default_factory=dict)
    # More arguments, from the request that was hit: node, topic, partition, group, transactional_id
    of_request: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Fence:
    """An action that fences the request's producer, by taking over its transactional id."""


@dataclass(frozen=True, slots=True)
class Sleep:
    seconds: float


type Step = Do | Fence | Sleep


@dataclass(frozen=True, slots=True, kw_only=True)
class Trigger:
    """Selects requests of the application, and says which faults and actions they set off.

    Matching requests are counted per topic, per group, or all together. While one trigger's actions
    run, no trigger fires.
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


def arguments_of(request: Facts) -> Fields:
    """Return a request's node, topic, partition, group and transactional id, for `Do` actions."""
    return {
        "node": request.node,
        "topic": next(iter(request.topics), None),
        "partition": request.partition,
        "group": next(iter(request.groups), None),
        "transactional_id": request.transactional_id,
    }
