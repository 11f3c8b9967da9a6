"""Shrinks the parameters of a failed scenario, such as an outage's length, while it fails."""

from typing import TYPE_CHECKING

from kbroker.drills.faults.fault import Target
from kbroker.drills.faults.sizes import Unit

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.drills.faults.fault import Fault
    from kbroker.drills.faults.scenarios import Scenario
    from kbroker.drills.faults.sizes import Size


def smaller_backlogs(scenario: Scenario) -> list[Scenario]:
    """Return variants of a scenario with smaller backlogs of input, smallest first.

    Each is smaller than both the scenario's backlog and the default one. Run time grows with the
    backlog, so all variants together take less time than the original.
    """
    return [
        scenario.resized(fault, size, value)
        for fault in scenario.faults
        for size in fault.sizes
        for value in size.steps
        if size.unit is Unit.COPIES and value < min(fault.size(size), size.default)
    ]


async def smallest(scenario: Scenario, fails: Callable[[Scenario], Awaitable[bool]]) -> Scenario:
    """Return the simplest form of a failed scenario for which `fails` is still True.

    If the scenario combines faults with a load, such as a backlog, each is first tried alone. Then
    each numeric parameter is reduced in turn. The scenario is returned unchanged if nothing simpler
    fails.
    """
    for part in scenario.parts if scenario.of(Target.LOAD) else ():
        if await fails(part):
            scenario = part
            break
    for fault in scenario.faults:
        for size in fault.chosen:
            scenario = await _smallest_value(scenario, fault, size, fails)
    return scenario


async def _smallest_value(
    scenario: Scenario, fault: Fault, size: Size, fails: Callable[[Scenario], Awaitable[bool]]
) -> Scenario:
    """Return the scenario with the smallest value of the fault parameter `size` that still fails.

    The default value is preferred if it fails, since every search tries it anyway. A scenario whose
    input backlog is already below the default is returned unchanged.
    """
    value = fault.size(size)
    if size.unit is Unit.COPIES and value < size.default:
        return scenario
    if await fails(usual := scenario.resized(fault, size, size.default)):
        return usual
    # Values on the other side of the default would fail for another reason.
    left = [e for e in size.steps if e < value and (e > size.default or value < size.default)]
    while left:
        at = (len(left) - 1) // 2
        if await fails(scenario.resized(fault, size, left[at])):
            value, left = left[at], left[:at]
        else:
            left = left[at + 1 :]
    return scenario.resized(fault, size, value)
