"""`kafka.wait`, which blocks, and `kafka.async_wait`, which asyncio and Trio tests await."""

from __future__ import annotations

import sys
import threading
from contextlib import suppress
from typing import TYPE_CHECKING, Generic, TypeVar

from .arguments import given, suggesting

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.control.messages import Fields

    from .arguments import Duration
    from .faults import Rule
    from .remote import Remote

ResultT = TypeVar("ResultT")


class Waits(Generic[ResultT]):
    """Each wait raises WaitTimeout after `timeout`, with a message that says what is missing."""

    def __init__(self, wait: Callable[[str, Fields], ResultT]) -> None:
        self._wait = wait

    @suggesting
    def topic(self, topic: str, *, partitions: int = 1, timeout: Duration = 30) -> ResultT:
        """Wait until a topic has at least so many partitions, each with a leader."""
        return self._wait("wait.topic", given(locals()))

    @suggesting
    def group(
        self,
        group: str,
        *,
        members: int | None = None,
        lag: int | None = None,
        timeout: Duration = 30,
    ) -> ResultT:
        """Wait until a group is stable with exactly `members`, and at most `lag` records behind.

        With only `lag`, the group need not be stable or have members.
        """
        return self._wait("wait.group", given(locals()))

    @suggesting
    def offset(
        self,
        topic: str,
        offset: int,
        *,
        partition: int | None = None,
        group: str | None = None,
        timeout: Duration = 30,
    ) -> ResultT:
        """Wait until the end offset, or the committed offset of `group`, reaches `offset`.

        Without `partition`, the offsets of all partitions are added up.
        """
        return self._wait("wait.offset", given(locals()))

    @suggesting
    def hits(self, rule: Rule, hits: int = 1, *, timeout: Duration = 30) -> ResultT:
        """Wait until a rule has hit at least so many requests."""
        return self._wait("wait.hits", given(locals()) | {"rule": rule.id})


def wait_blocking(remote: Remote, name: str, arguments: Fields) -> None:
    remote.call(name, arguments)


async def wait_in_thread(remote: Remote, name: str, arguments: Fields) -> None:
    """Wait without blocking the event loop, in which the test's clients may run."""
    if _is_in_trio():
        import trio

        await trio.to_thread.run_sync(remote.call, name, arguments, abandon_on_cancel=True)
        return
    import asyncio
    from concurrent.futures import Future

    # Not asyncio.to_thread: the loop would not close before a cancelled wait has timed out.
    future: Future[None] = Future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(remote.call(name, arguments))
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    await asyncio.wrap_future(future)


def _is_in_trio() -> bool:
    with suppress(KeyError, RuntimeError):  # Trio is not imported, or does not run here
        return sys.modules["trio"].lowlevel.current_task() is not None
    return False
