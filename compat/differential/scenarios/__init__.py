"""The scenarios: a module for each family of APIs, a function for each scenario.

A scenario talks to one broker through a `Peer`, and runs once for each broker. Its preparations use
`quietly`. Everything else is a step that is compared.
"""

from dataclasses import dataclass
from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping

    from kbroker.compat.differential.peer import Peer
    from kbroker.compat.marks import Mark
    from kbroker.wire.message import Message


@dataclass(frozen=True)
class Scenario:
    """A scenario, and the APIs that it needs (`requests`).

    `in_turn` runs it on one side at a time, for state that a broker compared with itself would
    share. `alone` runs it after all others, which would otherwise see its effects. `since`
    has the lowest useful version of some APIs: a broker without it lacks the scenario's subject.
    Each of its steps has its `marks`.
    """

    name: str
    requests: tuple[type[Message], ...]
    run: Callable[[Peer], None]
    in_turn: bool = False
    alone: bool = False
    since: tuple[tuple[type[Message], int], ...] = ()
    marks: frozenset[Mark] = frozenset()

    def is_runnable(self, versions: Mapping[int, range]) -> bool:
        """Return whether these versions, by API key, include all that the scenario needs."""
        needed = dict.fromkeys(self.requests, 0) | dict(self.since)
        return all(
            max(versions.get(request.API_KEY or 0, ()), default=-1) >= lowest
            for request, lowest in needed.items()
        )


def scenario(
    *requests: type[Message],
    in_turn: bool = False,
    alone: bool = False,
    since: Mapping[type[Message], int] | None = None,
    marks: Collection[Mark] = (),
) -> Callable[[Callable[[Peer], None]], Scenario]:
    """Mark a function as a scenario that needs these APIs, named `module.function`."""

    def made(run: Callable[[Peer], None]) -> Scenario:
        module = run.__module__.rpartition(".")[2]
        lowest = tuple((since or {}).items())
        own = frozenset((*marks, *getattr(import_module(run.__module__), "MARKS", ())))
        return Scenario(f"{module}.{run.__name__}", requests, run, in_turn, alone, lowest, own)

    return made


def all_scenarios() -> list[Scenario]:
    """Return the scenarios of every module in this package, in order."""
    return scenarios_of(__name__)


def secured_scenarios() -> list[Scenario]:
    """Return the scenarios that need a broker from `secured.secured_broker`."""
    return scenarios_of(f"{__name__}.secured")


def scenarios_of(package: str) -> list[Scenario]:
    import pkgutil

    found: list[Scenario] = []
    for module in pkgutil.iter_modules(import_module(package).__path__):
        members = vars(import_module(f"{package}.{module.name}")).values()
        found += (member for member in members if isinstance(member, Scenario))
    return found
