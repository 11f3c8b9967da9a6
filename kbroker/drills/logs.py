"""Keeps the brokers' warnings about the drills' own faults out of the user's log."""

from __future__ import annotations

import logging
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


@contextmanager
def silencer() -> Iterator[Callable[[], None]]:
    """Yield a function after whose call only errors are logged, until the block ends.

    Call it after the baseline run, which shows the warnings about the settings. The errors of a
    disk that is only said to be full are left out too.
    """
    log, of_disks = logging.getLogger("kbroker"), logging.getLogger("kbroker.logs")
    level = log.level

    def silence() -> None:
        log.setLevel(max(log.getEffectiveLevel(), logging.ERROR))
        of_disks.addFilter(_is_real)

    try:
        yield silence
    finally:
        log.setLevel(level)
        of_disks.removeFilter(_is_real)


def _is_real(record: logging.LogRecord) -> bool:
    return "(simulated by faults.fill_disk)" not in record.getMessage()
