"""Makes random variants of scenarios, with other fault parameters or with added load.

Each choice is a hash of the random seed (--order) and the scenario's name. So one more planned
scenario does not change the choices for the other scenarios.
"""

import math
from collections import Counter
from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.fault import Target
from kbroker.drills.faults.scenarios import Scenario, why_illegal

from .hashing import hash_of
from .ranking import is_long_wait

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

    from kbroker.drills.faults.fault import Fault

VALUES_MIN: Final = 8  # of each size in one search, even if its fault has only one moment
# One in this many pairs gets a size or a load, and one in this many loads a size too.
PAIRS_A_DRAW: Final = 3


def drawn_scenarios(
    scenarios: Collection[Scenario],
    loads: Sequence[Fault],
    number: int,
    fits: Callable[[Scenario], bool],
) -> list[Scenario]:
    """Return random variants of `scenarios`, with another fault parameter or one of `loads`.

    `number` is the random seed. Only variants that are legal and that `fits` accepts are returned.
    """

    def some(candidates: Iterable[Scenario], count: int = 1) -> list[Scenario]:
        shuffled = sorted(candidates, key=lambda each: hash_of(f"{number} size {each}"))
        usable = (each for each in shuffled if why_illegal(each) is None and fits(each))
        return [each for _, each in zip(range(count), usable, strict=False)]

    def is_chosen(scenario: Scenario, purpose: str) -> bool:
        return not scenario.parts or not hash_of(f"{number} {purpose} {scenario}") % PAIRS_A_DRAW

    usual = [each for each in scenarios if not each.is_drawn]
    moments = Counter(each.faults for each in usual)
    found: list[Scenario] = []
    for scenario in usual:
        groups = list(_resized(scenario)) if is_chosen(scenario, "size") else []
        count = 1 if scenario.parts else math.ceil(VALUES_MIN / moments[scenario.faults])
        sized = [each for group in groups for each in some(group, count)]
        found += sized
        if is_chosen(scenario, "load") and not scenario.of(Target.LOAD):
            short = some(each for each in sized if not is_long_wait(each))
            is_both = short and not hash_of(f"{number} both {scenario}") % PAIRS_A_DRAW
            # First the kind, so that one with many values is not drawn more often.
            for kind in some(_with(short[0] if is_both else scenario, each) for each in loads):
                found += some([kind, *(e for group in _resized(kind, Target.LOAD) for e in group)])
    return list(dict.fromkeys(found))


def _with(scenario: Scenario, load: Fault) -> Scenario:
    return Scenario(scenario.moment, (*scenario.faults, load), scenario.service)


def _resized(scenario: Scenario, target: Target | None = None) -> Iterator[list[Scenario]]:
    """Yield, for each numeric fault parameter, the scenario's variants with non-default values.

    With `target`, only faults that act on that target are varied.
    """
    for fault in scenario.faults:
        # A kill ends the fault of a call, however long that would last.
        if target in (None, fault.target) and not (scenario.kills and fault.call_fault):
            for size in fault.sizes:
                yield [scenario.resized(fault, size, e) for e in size.steps if e != size.default]
