"""Shortens the wait of a preparation that only ever times out, since every test would repeat it."""

from contextlib import contextmanager
from typing import TYPE_CHECKING

from kbroker.compat.kit.waiting import TIMEOUT_S, WaitTimeout

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.raw import Connector

HOPELESS_SHARE = 0.1  # of the usual wait


@contextmanager
def patience(connector: Connector, name: str, usual_s: float = TIMEOUT_S) -> Iterator[float]:
    """Yield the seconds that a preparation may wait, and note whether it times out."""
    if not (folder := connector.waits):
        yield usual_s
        return
    worked, timed_out = folder / f"{name}.worked.wait", folder / f"{name}.timed-out.wait"
    is_hopeless = timed_out.exists() and not worked.exists()
    try:
        yield connector.capped(usual_s) * (HOPELESS_SHARE if is_hopeless else 1)
    except TimeoutError, WaitTimeout:
        timed_out.touch()
        raise
    worked.touch()


def forget_waits(connector: Connector) -> None:
    """Forget how the waits have ended, since the broker has restarted."""
    if folder := connector.waits:
        for path in folder.glob("*.wait"):
            path.unlink()
