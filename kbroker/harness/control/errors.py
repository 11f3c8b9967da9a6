"""The errors of operations. The test's process imports this module, so it must not import Trio."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError

if TYPE_CHECKING:
    from collections.abc import Collection

LISTED_MAX = 20


class ControlError(UserError):
    """An operation could not be carried out."""


class InvalidArgument(ControlError, ValueError):
    """An operation was refused because of its arguments. Nothing has changed."""


class WaitTimeout(ControlError, TimeoutError):
    """A condition was not met in time. The message says what is missing."""


class ControlWarning(UserWarning):
    """An operation was carried out, but its arguments look like a mistake."""


BY_NAME = {each.__name__: each for each in (ControlError, InvalidArgument, WaitTimeout)}


def unknown(kind: str, name: str, known: Collection[str]) -> InvalidArgument:
    """Build the error for a name that is not among `known`, with a suggestion if one is close."""
    return InvalidArgument(f"Unknown {kind} {name[:200]!r}.{suggestion(name, known)}")


def suggestion(name: str, known: Collection[str]) -> str:
    """Return a suggestion from `known` to append to an error message, or an empty string."""
    from difflib import get_close_matches

    by_letters = {_letters(each): each for each in known}
    for close in get_close_matches(_letters(name[:200]), by_letters, n=1):
        return f" Did you mean {by_letters[close]}?"
    if 0 < len(known) <= LISTED_MAX:
        return f" Use one of: {', '.join(known)}."
    return ""


def _letters(name: str) -> str:
    return name.lower().replace("_", "")
