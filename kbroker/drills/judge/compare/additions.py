"""Recognizes differences from the baseline run that time or chance may have made.

The baseline run is short, so it can miss a field that is rarely set or rarely changes, and a result
that a timer writes.
"""

from collections import Counter
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from .counting import ExpectedCounts
    from .differences import Differences
    from .outputs import Identity, Output


def only_adds_fields(expected: ExpectedCounts, differences: Differences) -> bool:
    """Return True if the wrong results are right, except for fields that the baseline run lacks."""
    return _agree(expected, differences, lambda values: bool(values))


def only_changes_constants(expected: ExpectedCounts, differences: Differences) -> bool:
    """Return True if the wrong results are right in all fields that depend on the input.

    Those are the fields that had several values in the baseline run.
    """
    return _agree(expected, differences, lambda values: len(values) > 1)


def _agree(
    expected: ExpectedCounts, differences: Differences, is_compared: Callable[[set[str]], bool]
) -> bool:
    """Return True if each missing result has a wrong one with the same compared fields.

    `is_compared` gets the values that a field had in the baseline run.
    """
    values: dict[tuple[str, str], set[str]] = {}
    for source, fields in map(expected.identify, expected.outputs):
        for name, text in fields:
            values.setdefault((source, name), set()).add(text)

    def compared(output: Output) -> Identity:
        source, fields = expected.identify(output)
        return source, tuple(e for e in fields if is_compared(values.get((source, e[0]), set())))

    wrong, missing = (Counter(map(compared, e)) for e in (differences.wrong, differences.missing))
    return wrong.keys() == missing.keys() and missing <= wrong
