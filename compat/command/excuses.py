"""Takes the differences that kbroker shows too, with the broker's settings, out of a check."""

import re
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from kbroker.compat.reports.baseline import keyed_fields, read_baseline
from kbroker.compat.reports.circumstances import errors_met
from kbroker.compat.reports.impact import WORDING, leaf
from kbroker.compat.reports.results import BROKER_FAILS, WORKLOAD

if TYPE_CHECKING:
    from kbroker.compat.reports.baseline import Baseline
    from kbroker.compat.reports.results import Check, Difference, Field
    from kbroker.compat.tree import Tree

EXCUSED = "with the broker's settings, kbroker differs in the same way"
# What two runs cannot have in common: names, readings of a clock, and addresses of objects.
OF_ONE_RUN = re.compile(r"-[0-9a-f]+r-[0-9a-f]+n\d+|NOW[+-]\d+|\b\d{13}\b|\bat 0x[0-9a-f]+")
NUMBERED = re.compile(r"\S*\d\S*")  # in the text of an exception, such as an id or a duration


def may_be_excused(check: Check) -> bool:
    """Return whether a check has a difference that a setting could cause."""
    return any(_open_parts(check.id, one) for one in check.differences)


def without_shared(check: Check, on_kbroker: Check) -> Check:
    """Return a check without the failures and fields that have the same value on kbroker."""
    shared = {key for one in on_kbroker.differences for key in _open_parts(check.id, one).values()}
    kept, steps = [], []
    for one in check.differences:
        excused = [path for path, key in _open_parts(check.id, one).items() if key in shared]
        fields = tuple(field for field in one.fields if field.path not in excused)
        if not excused:
            kept.append(one)
        elif fields and not one.failure:
            kept.append(replace(one, fields=fields))
        else:
            steps.append(one.step)
    check = replace(check, differences=kept, not_compared=check.not_compared + steps)
    return check.excused(EXCUSED) if steps and all(one.is_preparation for one in kept) else check


def _open_parts(check_id: str, difference: Difference) -> dict[str, tuple[object, ...]]:
    """Return what must be equal on kbroker, for a failure or for each path of a step.

    No setting excuses a crash, or a field in which kbroker differs from Kafka with any settings.
    Nor does one excuse the workload, which fits itself to the settings.
    """
    if difference.place == BROKER_FAILS or check_id == WORKLOAD:
        return {}
    if difference.failure:
        return {"": _outcome_of_failure(difference)}
    return {
        field.path: (difference.step, field.path, _value_of(difference.api, field))
        for key, field in keyed_fields(check_id, difference)
        if field and not _is_kbrokers_own(difference.api, field, key)
    }


def _is_kbrokers_own(api: str, field: Field, key: tuple[str, str]) -> bool:
    # The baseline has no values for messages, and a missing one is more than other words.
    lacks_a_message = field.actual is None and WORDING.search(leaf(api, field.path))
    return not lacks_a_message and bool(_kbrokers_baseline().accepting(*key))


def _value_of(api: str, field: Field) -> str:
    return _timeless(_without_wording(field.actual, leaf(api, field.path)))


def _outcome_of_failure(difference: Difference) -> tuple[object, ...]:
    """Return where a test or preparation failed, and the value or the error that it got."""
    errors = sorted(errors_met(difference))
    values: object = difference.wrong_values or [one.actual for one in difference.fields]
    text = difference.failure.splitlines()[0]
    if difference.is_preparation and difference.raised == "AssertionError":
        # Tests share a preparation, and only the one that runs it first sees the compared values.
        values = [] if errors else text
    elif not (values or errors):
        values = NUMBERED.sub("*", text)
    return difference.place, difference.function, _timeless(values), *errors


def _without_wording(value: Tree, name: str) -> Tree:
    """Return a value without its messages for people, since kbroker has its own words for some."""
    if isinstance(value, dict):
        return {key: _without_wording(one, key) for key, one in value.items()}
    if isinstance(value, list):
        return [_without_wording(one, name) for one in value]
    return "*" if value and WORDING.search(name) else value


@cache
def _kbrokers_baseline() -> Baseline:
    return read_baseline(Path(__file__).parents[1] / "kbroker-baseline.toml")


def _timeless(value: object) -> str:
    return OF_ONE_RUN.sub("*", repr(value))
