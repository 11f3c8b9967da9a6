"""Says why an `[[accept]]` entry that nearly matches a failure does not cover it. No I/O."""

from typing import TYPE_CHECKING

from kbroker.drills.wording import names_text

from .ids import is_mistake
from .matching import has_scenario_of, is_named

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from kbroker.drills.report_types import Accepted


def near_misses(entries: Sequence[Accepted], needed: Accepted) -> Iterator[str]:
    """Yield why each of the user's `[[accept]]` entries that almost covers a failure does not.

    `needed` is an entry that would cover the failure.
    """
    for number, each in enumerate(entries, 1):
        if clause := _difference(each, needed):
            yield f"[[accept]] number {number} does not cover this: {clause}."


def _difference(entry: Accepted, needed: Accepted) -> str:
    """Say how an `[[accept]]` entry differs from `needed`, or "" if it is about another failure."""
    is_in_scenario = has_scenario_of(entry, needed)
    is_same = entry.id == needed.id
    if entry.harm != needed.harm:
        is_meant = is_same and is_in_scenario and bool(needed.id)
        return f"its harm is {entry.harm}, and this one is {needed.harm}" if is_meant else ""
    if entry.service not in ("", needed.service):
        blamed = (
            f"this failure is in {needed.service}" if needed.service else "this failure has none"
        )
        is_meant = is_in_scenario or (is_same and is_named(entry))
        return f"its service is {entry.service}, and {blamed}" if is_meant else ""
    if not is_same and (is_named(entry) or is_mistake(needed.id)):
        right = f"the id {needed.id}" if needed.id else "no id"
        return (
            f"it has this harm and scenario, but this failure has {right}" if is_in_scenario else ""
        )
    if missing := [each for each in needed.where if entry.where and each not in entry.where]:
        return f"its where lacks {names_text(missing)}"
    if is_named(entry):
        return ""
    if is_in_scenario:
        return "without an id, it covers only rounds whose fault has happened"
    return f"without an id, it covers only {names_text(entry.scenarios)}"
