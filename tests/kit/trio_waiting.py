"""Wait for a condition under Trio."""

import inspect
from typing import TYPE_CHECKING, Any

import trio

from kbroker.compat.kit.waiting import INTERVAL_S, TIMEOUT_S, WaitTimeout

if TYPE_CHECKING:
    from collections.abc import Callable


async def until_async(
    condition: Callable[[], Any],
    explain: object = None,
    *,
    timeout_s: float = TIMEOUT_S,
    interval_s: float = INTERVAL_S,
) -> Any:
    """Do as `until` on Trio's clock, which may be virtual. `condition` may be async."""
    deadline = trio.current_time() + timeout_s
    while True:
        found = condition()
        if found := await found if inspect.isawaitable(found) else found:
            return found
        if trio.current_time() > deadline:
            raise WaitTimeout(timeout_s, explain or getattr(condition, "__qualname__", condition))
        await trio.sleep(interval_s)
