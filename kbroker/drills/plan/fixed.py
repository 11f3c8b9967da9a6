"""Derives the part of a run that no budget limits: essential troubles and kept failures.

It depends on which calls the calm run has made, and not on its times. It does no I/O.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from kbroker.drills.troubles.essentials import EACH_LINK, ESSENTIALS
from kbroker.harness.control.errors import InvalidArgument

from .planning import cell_named, link_moments, why_impossible

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from kbroker.drills.troubles.cells import Cell
    from kbroker.drills.troubles.essentials import Essential
    from kbroker.drills.troubles.profile import Profile


class Fixed(NamedTuple):
    """An essential trouble or a kept failure. If it cannot happen, it has a reason and no cells."""

    name: str
    cells: tuple[Cell, ...]
    reason: str = ""
    is_kept: bool = False  # then its cells are played in order on one start


def kept_cells(entry: str, links: Collection[str]) -> tuple[Cell, ...]:
    """Return the cells of an entry of `Options.kept`. Raises InvalidArgument."""
    cells = [cell_named(each.strip(), links) for each in entry.split(",")]
    if None in cells:
        raise InvalidArgument(
            f"The kept failure {entry} names a drill. Name its cell, such as commit+sigkill."
        )
    return tuple(filter(None, cells))


def fixed_part(
    profile: Profile, kept: Sequence[str], links: Collection[str], *, has_cluster: bool
) -> list[Fixed]:
    """Return the essential troubles, and then the kept failures. Raises InvalidArgument."""
    found = [_derived(each, profile, has_cluster) for each in ESSENTIALS]
    for entry in dict.fromkeys(kept):
        cells = kept_cells(entry, links)
        reason = next(filter(None, (why_impossible(e, profile, has_cluster) for e in cells)), "")
        found.append(Fixed(entry, () if reason else cells, reason, is_kept=True))
    return found


def _derived(essential: Essential, profile: Profile, has_cluster: bool) -> Fixed:
    reasons: list[str | None] = []
    for choice in essential.choices:
        cells = [each for cell in choice for each in _at_each_link(cell, profile)]
        why = {each: why_impossible(each, profile, has_cluster) for each in cells}
        if possible := tuple(each for each in cells if why[each] is None):
            return Fixed(essential.name, possible)
        reasons = [*why.values()] or reasons
    return Fixed(essential.name, (), next(filter(None, reasons), "no call went through a --link"))


def _at_each_link(cell: Cell, profile: Profile) -> list[Cell]:
    if cell.moment.callee != EACH_LINK:
        return [cell]
    return [replace(cell, moment=each) for each in link_moments(profile)]
