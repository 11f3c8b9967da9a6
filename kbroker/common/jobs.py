"""Runs background jobs under the rule of `containment.py`."""

from typing import TYPE_CHECKING, Final

import trio

from .containment import contained

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable


RESTART_S: Final = 1.0  # so that a lasting failure neither takes the CPU nor floods the log


async def run_contained[*Arguments](
    what: str, job: Callable[[*Arguments], Awaitable[object]], *arguments: *Arguments
) -> None:
    """Run `job` once, and contain its exception."""
    with contained(what):
        await job(*arguments)


async def keep_running[*Arguments](
    what: str, job: Callable[[*Arguments], Awaitable[object]], *arguments: *Arguments
) -> None:
    """Run `job` until it returns, and start it again after each contained exception."""
    while True:
        with contained(what):
            await job(*arguments)
            return
        await trio.sleep(RESTART_S)
