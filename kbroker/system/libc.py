"""Calls of Linux's C library that kbroker can do without."""

import sys
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ctypes import _NamedFuncPointer


def function(name: str) -> _NamedFuncPointer | None:
    """Return a function that sets `ctypes.get_errno`, or None if this system or Python lacks it."""
    if sys.platform != "linux":
        return None
    try:
        import ctypes  # not at the top: most starts do without it

        return ctypes.CDLL(None, use_errno=True)[name]
    except ImportError, OSError, AttributeError:  # no ctypes, a static Python, or musl
        return None


def call_if_present(name: str, *arguments: int) -> None:
    """Call a function and ignore its result. Do nothing if this system or Python lacks it."""
    if (found := function(name)) is not None:
        found(*arguments)
