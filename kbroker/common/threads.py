"""Runs a blocking call in a worker thread, with no task that waits for it.

`trio.to_thread.run_sync` takes a pass of the event loop before the call and another after it, which
together cost more than a fast disk's sync. Simulations replace `start`, so call it through the
module.
"""

from contextlib import suppress
from contextvars import copy_context
from typing import TYPE_CHECKING

import trio

if TYPE_CHECKING:
    from collections.abc import Callable

    from outcome import Outcome


def start[T](function: Callable[[], T], done: Callable[[Outcome[T]], None]) -> None:
    """Call `function` in a thread, and then `done` on the event loop, in the caller's context.

    The caller bounds the number of threads, and `done` must not raise. Raises RuntimeError if the
    system refuses another thread.
    """
    token, context = trio.lowlevel.current_trio_token(), copy_context()

    def deliver(result: Outcome[T]) -> None:
        with suppress(trio.RunFinishedError):
            token.run_sync_soon(context.run, done, result)

    trio.lowlevel.start_thread_soon(function, deliver)
