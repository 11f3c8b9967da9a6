"""Frees a large message in steps. Dropping its last reference would free all of it at once."""

from functools import cache
from typing import Any

from kbroker.turns.steps import ENTRIES_A_STEP, Steps

from .schema import fields_of


def free_in_steps(structs: list[Any]) -> Steps[None]:
    """Empty a list of structs.

    A struct's elements take its place in the list, and so outlive it. No struct is changed, because
    something else may still refer to it.
    """
    while structs:
        for _ in range(ENTRIES_A_STEP):
            if not structs:
                return
            struct = structs.pop()
            for name in struct_arrays(struct.__class__):
                structs += getattr(struct, name) or ()
        yield ENTRIES_A_STEP


@cache
def struct_arrays(kind: Any) -> list[str]:
    """Return the names of the fields that are arrays of structs."""
    return [
        each.name for each in fields_of(kind) if each.is_array and not isinstance(each.element, str)
    ]
