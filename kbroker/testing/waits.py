"""`kafka.wait`, which blocks, and `kafka.async_wait`, which asyncio and Trio tests await."""

import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from kbroker.harness.control.messages import Fields

from .arguments import Duration, given, suggesting
from .faults import Rule
from .remote import Remote


class Waits[ResultT, NodeT]:
    """Each wait raises WaitTimeout after `timeout`, with a message that says what is missing."""

    def __init__(self, wait: Callable[[str, Fields], Any]) -> None:
        self._wait: Callable[[str, Fields], ResultT] = wait
        self._wait_for_node: Callable[[str, Fields], NodeT] = wait

    @suggesting
    def topic(self, topic: str, *, partitions: int = 1, timeout: Duration = 30) -> ResultT:
        """Wait until a topic has at least so many partitions, each with a leader that runs."""
        return self._wait("wait.topic", given(locals()))

    @suggesting
    def leader(
        self, topic: str, partition: int = 0, *, node: int | None = None, timeout: Duration = 30
    ) -> NodeT:
        """Wait until a running node, or this `node`, leads a partition, and return its id."""
        return self._wait_for_node("wait.leader", given(locals()))

    @suggesting
    def isr(
        self,
        topic: str | None = None,
        partition: int | None = None,
        *,
        replicas: int | None = None,
        timeout: Duration = 30,
    ) -> ResultT:
        """Wait until all replicas, or exactly so many, are in sync and running.

        Without `topic`, this applies to all topics, including those of the coordinators.
        """
        return self._wait("wait.isr", given(locals()))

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

        A group is stable when each partition of its topics has an owner. With only `lag`, the
        group need not be stable or have members. Markers, and open or aborted transactions, do not
        count as lag.
        """
        return self._wait("wait.group", given(locals()))

    @suggesting
    def reading(self, group: str, *, members: int | None = None, timeout: Duration = 30) -> ResultT:
        """Wait until a group is stable and will read every record that is written from now on.

        A Fetch names no group, so members are recognized by their client ids. If consumers of a
        topic share one, this also waits for their groups, and can mistake a consumer outside any
        group for the member.
        """
        return self._wait("wait.reading", given(locals()))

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


def wait_blocking(remote: Remote, name: str, arguments: Fields) -> int | None:
    """Wait, and return the node if the result names one."""
    node: int | None = remote.call(name, arguments).get("node")
    return node


async def wait_in_thread(remote: Remote, name: str, arguments: Fields) -> int | None:
    """Wait without blocking the event loop, in which the test's clients may run."""
    if _is_in_trio():
        import trio

        return await trio.to_thread.run_sync(
            wait_blocking, remote, name, arguments, abandon_on_cancel=True
        )
    import asyncio
    from concurrent.futures import Future

    # Not asyncio.to_thread: the loop would not close before a cancelled wait has timed out.
    future: Future[int | None] = Future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(wait_blocking(remote, name, arguments))
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return await asyncio.wrap_future(future)


def _is_in_trio() -> bool:
    with suppress(KeyError, RuntimeError):  # Trio is not imported, or does not run here
        return sys.modules["trio"].lowlevel.current_task() is not None
    return False
