"""Wait for a condition, and fail with an explanation if it does not come true in time.

`explain` is the text of the failure, or a function that returns what to show at that moment.
"""

import asyncio
import time
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterator


# Tests are not about time: a wait that succeeds ends early, so the limit suits a busy machine.
# Pass it also to a call that takes a limit of its own, such as a client's `flush`.
TIMEOUT_S = 120
INTERVAL_S = 0.02


class Limit:
    """The limit of a blocking wait that is given none. `kbroker compat` lowers it."""

    default_s: float = TIMEOUT_S


class WaitTimeout(AssertionError):
    """A condition did not come true in time."""

    compared: tuple[object, ...] = ()  # the expected value and the last result, from `comes_to`

    def __init__(self, timeout_s: float, explain: object, *results: object) -> None:
        detail = explain() if callable(explain) else explain
        detail = "; last result: ".join([str(detail), *map(repr, results)])
        super().__init__(f"still waiting after {timeout_s:g} s: {detail}")


class Attempt:
    """Holds the `result` that the body of a loop last set."""

    result: object


def attempts(
    explain: object, *, timeout_s: float | None = None, interval_s: float = INTERVAL_S
) -> Iterator[Attempt]:
    """Repeat the body of a `for` loop until it breaks or returns. Raises WaitTimeout.

    Use it where one attempt takes several statements, and `until` otherwise. If the body sets
    `attempt.result`, the failure shows the last one.
    """
    timeout_s = Limit.default_s if timeout_s is None else timeout_s
    deadline = time.monotonic() + timeout_s
    attempt = Attempt()
    while True:
        yield attempt
        if time.monotonic() > deadline:
            raise WaitTimeout(timeout_s, explain, *vars(attempt).values())
        time.sleep(interval_s)


def until[T](
    condition: Callable[..., T | None],
    explain: object = None,
    *,
    timeout_s: float | None = None,
    interval_s: float = INTERVAL_S,
) -> T:
    """Call `condition` until it returns a true value, and return that. Raises WaitTimeout."""
    explain = explain or _name_of(condition)
    for _ in attempts(explain, timeout_s=timeout_s, interval_s=interval_s):
        if found := condition():
            break
    assert found  # the attempts end only by raising
    return found


def read_until[T](
    read: Callable[[], T],
    holds: Callable[[T], object],
    *,
    timeout_s: float | None = None,
    interval_s: float = INTERVAL_S,
) -> T:
    """Call `read` until its result satisfies `holds`, and return that result.

    Raises WaitTimeout with the last result.
    """
    for attempt in attempts(_name_of(holds), timeout_s=timeout_s, interval_s=interval_s):
        attempt.result = result = read()
        if holds(result):
            break
    return result


def comes_to(
    read: Callable[..., object],
    expected: object,
    *,
    timeout_s: float | None = None,
    interval_s: float = INTERVAL_S,
) -> None:
    """Call `read` until it returns `expected`. Raises WaitTimeout with both values."""
    for attempt in _attempts_for(expected, timeout_s, interval_s):
        attempt.result = read()
        if attempt.result == expected:
            return


async def comes_to_asyncio(read: Callable[[], Awaitable[object]], expected: object) -> None:
    """Do as `comes_to` with an async `read`, under asyncio."""
    for attempt in _attempts_for(expected, None, 0):
        attempt.result = await read()
        if attempt.result == expected:
            return
        await asyncio.sleep(INTERVAL_S)


def _attempts_for(expected: object, timeout_s: float | None, pause_s: float) -> Iterator[Attempt]:
    """Do as `attempts`, and add both values to its timeout, but not to one of the loop's body."""
    try:
        for attempt in attempts(f"expected {expected!r}", timeout_s=timeout_s, interval_s=pause_s):
            yield attempt
    except WaitTimeout as timeout:
        timeout.compared = expected, attempt.result
        raise


def _name_of(condition: object) -> str:
    return getattr(condition, "__qualname__", repr(condition))
