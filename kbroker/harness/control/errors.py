"""The errors of operations. The test's process imports this module, so it must not import Trio."""

from typing import TYPE_CHECKING

from kbroker.common.inputs import UserError
from kbroker.common.text import suggestion

if TYPE_CHECKING:
    from collections.abc import Collection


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
