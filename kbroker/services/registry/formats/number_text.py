"""Reads the numbers in a JSON value, which may also be given as strings."""

import re
from decimal import Decimal
from typing import Final

NOT_FINITE: Final = ("NaN", "Infinity", "-Infinity")
_NUMBER: Final = re.compile(r"[-+]?([0-9]++\.?[0-9]*+|\.[0-9]++)([eE][-+]?[0-9]{1,9})?")


def exact_number(value: object) -> Decimal | None:
    """Return a finite number, or the one that a string spells, with all its digits, or None."""
    if type(value) is Decimal and value.is_finite() and abs(value.adjusted()) < 10**8:
        return value
    is_number = type(value) in (str, int, float, Decimal) and _NUMBER.fullmatch(str(value))
    return Decimal(str(value)) if is_number else None
