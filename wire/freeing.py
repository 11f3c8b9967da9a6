"""Frees a large message in steps. Dropping its last reference would free all of it at once."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, Any, Final

from .schema import fields_of

if TYPE_CHECKING:
    from collections.abc import Generator

_STRUCTS_A_STEP: Final = 256


def free_in_steps(structs: list[Any], struct_cost: int) -> Generator[int, None, None]:
    """Empty a list of structs, and yield `struct_cost` for each struct in them.

    A struct's elements take its place in the list, and so outlive it. No struct is changed, because
    something else may still refer to it.
    """
    while structs:
        for _ in range(_STRUCTS_A_STEP):
            if not structs:
                return
            struct = structs.pop()
            for name in struct_arrays(struct.__class__):
                structs += getattr(struct, name) or ()
        yield _STRUCTS_A_STEP * struct_cost


@cache
def struct_arrays(kind: Any) -> list[str]:
    """Return the names of the fields that are arrays of structs."""
    return [
        each.name for each in fields_of(kind) if each.is_array and not isinstance(each.element, str)
    ]
