"""Divides the cells among the jobs of a CI matrix, which know nothing of each other."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from .hashing import hash_of

if TYPE_CHECKING:
    from kbroker.drills.options.values import Shard
    from kbroker.drills.troubles.cells import Cell


def is_in_shard(cell: Cell, shard: Shard | None) -> bool:
    """Decide by the cell's name alone, since each job has its own calm run and its own order.

    The number of the moment is left out. Otherwise two jobs whose calm runs have counted a link's
    calls differently could each leave the outage of that link to the other.
    """
    if shard is None:
        return True
    name = str(replace(cell, moment=replace(cell.moment, number=1)))
    return hash_of(name) % shard.total == shard.number - 1
