"""Keeps the brokers' warnings about injected faults out of the user's log."""

import logging
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator


@contextmanager
def silencer() -> Iterator[Callable[[], None]]:
    """Yield a function that limits kbroker's logging to errors until the block ends.

    Call it after the baseline run, which shows the warnings about the settings. Errors about a
    simulated full disk are dropped too.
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
