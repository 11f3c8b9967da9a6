"""Folders that are filled once, for all processes that need them."""

from typing import TYPE_CHECKING

from kbroker.system.files import lock_for_descriptor

from .waiting import until

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

FILL_S_MAX = 1800.0


def fill_once(folder: Path, fill: Callable[[], object]) -> Path:
    """Call `fill` unless the folder is complete, and return the folder.

    Other processes wait meanwhile, and raise WaitTimeout after FILL_S_MAX. The lock is beside the
    folder, so `fill` may replace it.
    """
    complete = folder / "complete"  # written last, so that an interrupted fill starts again
    if complete.exists():
        return folder
    folder.parent.mkdir(parents=True, exist_ok=True)
    with folder.with_name(f"{folder.name}.lock").open("wb") as lock:
        until(
            lambda: lock_for_descriptor(lock.fileno()),
            f"another process is filling {folder}",
            timeout_s=FILL_S_MAX,
            interval_s=0.2,
        )
        if not complete.exists():
            folder.mkdir(exist_ok=True)
            fill()
            complete.touch()
    return folder
