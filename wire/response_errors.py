"""Finds the error codes in a response of any API."""

from functools import cache
from itertools import chain
from operator import attrgetter
from typing import Any, Final

# A longer list is first searched without a loop in Python, since most lists have no error.
_SHORT_LIST_MAX: Final = 32


def error_codes(response: Any) -> list[int]:
    """Return every error code other than NONE in a response, as often as it occurs."""
    found: list[int] = []
    _collect([response], found)
    return found


def _collect(structs: list[Any], found: list[int]) -> None:
    if len(structs) > _SHORT_LIST_MAX and not _has_error(structs):
        return
    codes, lists = error_fields(structs[0].__class__)
    for struct in structs:
        for field in codes:
            if code := getattr(struct, field):
                found.append(code)
        for field in lists:
            if items := getattr(struct, field):
                _collect(items, found)


def _has_error(structs: list[Any]) -> bool:
    codes, lists = error_fields(structs[0].__class__)
    if any(any(map(attrgetter(field), structs)) for field in codes):
        return True
    for field in lists:
        items = list(chain.from_iterable(filter(None, map(attrgetter(field), structs))))
        if items and _has_error(items):
            return True
    return False


@cache
def error_fields(kind: Any) -> tuple[list[str], list[str]]:
    """Return the fields that are error codes, and the lists whose items contain some."""
    codes = [name for name, *_ in kind.FIELDS if name.endswith("error_code")]
    lists = [
        name
        for name, of_type, *_ in kind.FIELDS
        if isinstance(of_type, tuple)
        and isinstance(of_type[0], type)
        and any(error_fields(of_type[0]))
    ]
    return codes, lists
