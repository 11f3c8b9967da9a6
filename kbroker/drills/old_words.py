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
    """Return the word that people read for a drill's name, a rule or a kind of moment."""
    return _PRINTED.get(value, value)


def drill_names(words: Iterable[str]) -> list[str]:
    """Convert the names after --only or --skip to those of the report."""
    return [BASELINE if each == _PRINTED[BASELINE] else each for each in words]


def harm_named(word: str) -> str:
    """Convert the `harm` of `[[accept]]` to that of the report."""
    return DUPLICATED if word == _PRINTED[DUPLICATED] else word


def with_new_keys(table: Mapping[str, object]) -> dict[str, object]:
    """Rename the key `cells` of `[[accept]]` or `[[keep]]`. Raises InvalidArgument."""
    if "cells" in table and "scenarios" in table:
        raise InvalidArgument("The key cells is an older name of scenarios. Give only one of them.")
    return {"scenarios" if key == "cells" else key: value for key, value in table.items()}
