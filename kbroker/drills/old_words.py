"""Translates between the drills' words and those of releases up to 0.20, which programs still use.

The values and field names in `report_types.py` never change, because they are the JSON report and
the result of `kbroker.testing.drill`. Text for people goes through `printed`, and a user may type
either word. Code uses the constants below, and the properties that `report_types.py` has for its
older fields.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from kbroker.harness.control.errors import InvalidArgument

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

BASELINE: Final = "calm"  # the name of the baseline run
DUPLICATED: Final = "repeated"  # a finding's rule, and a bug's harm
FAULT: Final = "trouble"  # a kind of moment in a timeline

_PRINTED: Final = {BASELINE: "baseline", DUPLICATED: "duplicated", FAULT: "fault"}


def printed(value: str) -> str:
    """Return the word to print for a value of the JSON report, such as "baseline" for "calm"."""
    return _PRINTED.get(value, value)


def drill_names(words: Iterable[str]) -> list[str]:
    """Return the drill names that a user typed, with "baseline" as the JSON report's "calm"."""
    return [BASELINE if each == _PRINTED[BASELINE] else each for each in words]


def harm_named(word: str) -> str:
    """Return a kind of failure as the JSON report spells it: "duplicated" becomes "repeated"."""
    return DUPLICATED if word == _PRINTED[DUPLICATED] else word


def with_new_keys(table: Mapping[str, object]) -> dict[str, object]:
    """Return a copy of an options table with the old key `cells` renamed to `scenarios`.

    Raises InvalidArgument if the table has both.
    """
    if "cells" in table and "scenarios" in table:
        raise InvalidArgument("The key cells is an older name of scenarios. Give only one of them.")
    return {"scenarios" if key == "cells" else key: value for key, value in table.items()}
