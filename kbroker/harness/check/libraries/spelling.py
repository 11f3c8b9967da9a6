"""Spells a change for a framework or a library."""

from __future__ import annotations

from typing import TYPE_CHECKING

from .changes import GENERAL
from .client_libraries import LIBRARIES
from .frameworks import FRAMEWORKS

if TYPE_CHECKING:
    from .changes import Change


def spelled(change: Change, *names: str) -> str:
    """Return the clause of the first named row that spells a change, or else the general one.

    Empty and unknown names are skipped.
    """
    for name in names:
        row = FRAMEWORKS.get(name) or LIBRARIES.get(name)
        if row is not None and change in row.spellings:
            return row.spellings[change]
    return GENERAL[change]
