"""Keeps the brokers' warnings about the drills' own troubles out of the user's log."""

from __future__ import annotations

import logging
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


@contextmanager
def silencer() -> Iterator[Callable[[], None]]:
    """Yield a function after whose call only errors are logged, until the block ends.

    Call it after the calm run, which shows the warnings about the settings.
    """
    log = logging.getLogger("kbroker")
    level = log.level
    try:
        yield lambda: log.setLevel(max(log.getEffectiveLevel(), logging.ERROR))
    finally:
        log.setLevel(level)
