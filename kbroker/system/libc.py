"""Calls of Linux's C library that kbroker can do without."""

from __future__ import annotations

import sys


def call_if_present(name: str, *arguments: int) -> None:
    """Call a function and ignore its result. Do nothing if this system or Python lacks it."""
    if sys.platform != "linux":
        return
    try:
        import ctypes  # not at the top: most starts do without it

        function = getattr(ctypes.CDLL(None), name)
    except (ImportError, OSError, AttributeError):  # no ctypes, a static Python, or musl
        return
    function(*arguments)
