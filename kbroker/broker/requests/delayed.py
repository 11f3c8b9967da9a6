"""A response that must wait: Kafka's DelayedOperation.

A Produce waits for replicas, and a Fetch for records. Their handlers return a subclass that watches
the partitions, so the wait needs no task. Any other handler that waits is a coroutine, which the
server wraps in a `DelayedCoroutine`. The purgatory (`server/purgatory.py`) completes both.
"""

from abc import abstractmethod
from math import inf
from typing import TYPE_CHECKING, Any

import trio

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Generator

    Callback = Callable[[Any], Any] | None


def _nothing() -> None:
    pass


class DelayedOperation[T]:
    """Watches for an event or a deadline, and then produces `result`.

    Its owner is the purgatory, or a task that awaits it. The owner calls `try_complete` when
    `is_due` is set or `deadline_s` has come, and learns of a change to either through `on_change`.
    That is called in the middle of appends and elections, so it must only take a note.
    """

    __slots__ = ("_callbacks", "deadline_s", "is_due", "on_change", "result")

    result: T  # set once `try_complete` has returned True

    def __init__(self, deadline_s: float) -> None:
        self.deadline_s = deadline_s  # on Trio's clock
        self.is_due = False
        self.on_change: Callable[[], None] = _nothing
        self._callbacks: list[tuple[Callback, Callback]] = []  # for a result, and for an error

    # A subclass implements these three.

    @abstractmethod
    def try_end_wait(self, *, is_expired: bool) -> bool:
        """Stop watching and return True if the wait is over.

        Otherwise clear `is_due` and go on watching. With `is_expired`, that needs a later deadline.
        """

    @abstractmethod
    def on_complete(self) -> T:
        """Build the result, once `try_end_wait` has returned True."""

    @abstractmethod
    def stop_watching(self) -> None:
        """Unregister from all that could call `wake`. Idempotent."""

    # A subclass calls these two.

    def wake(self) -> None:
        """Ask the owner to call `try_complete`."""
        if not self.is_due:
            self.is_due = True
            self.on_change()

    def expire_by(self, deadline_s: float) -> None:
        """Move the deadline, unless it is earlier already."""
        if deadline_s < self.deadline_s:
            self.deadline_s = deadline_s
            self.on_change()

    # Code around a handler chains callbacks, as on a promise. Both return this same operation.

    def then[U](self, convert: Callable[[T], U]) -> DelayedOperation[U]:
        """Replace the result with `convert(result)` on completion."""
        self._callbacks.append((convert, None))
        return self  # type: ignore[return-value]

    def catch(self, recover: Callable[[Exception], T]) -> DelayedOperation[T]:
        """Use `recover(error)` as the result if the operation or an earlier callback raises."""
        self._callbacks.append((None, recover))
        return self

    # The owner uses one of these two.

    def try_complete(self, *, is_expired: bool) -> bool:
        """Set `result` and return True, unless the wait goes on. Raises an uncaught error."""
        outcome: Any  # a result or an error, which each callback may replace
        try:
            if not self.try_end_wait(is_expired=is_expired):
                return False
            outcome = self.on_complete()
        except Exception as error:
            self.stop_watching()
            outcome = error
        for convert, recover in self._callbacks:
            callback = recover if isinstance(outcome, Exception) else convert
            if callback is not None:
                try:
                    outcome = callback(outcome)
                except Exception as error:
                    outcome = error
        if isinstance(outcome, Exception):
            raise outcome
        self.result = outcome
        return True

    def __await__(self) -> Generator[Any, Any, T]:
        return self._wait().__await__()

    async def _wait(self) -> T:
        try:
            while True:
                is_expired = trio.current_time() >= self.deadline_s
                if not (self.is_due or is_expired):
                    await self._wait_for_change()
                elif self.try_complete(is_expired=is_expired):
                    result = self.result
                    del self.result  # the caller may want to free a large response in turns
                    return result
        finally:
            self.stop_watching()

    async def _wait_for_change(self) -> None:
        changed = trio.Event()
        self.on_change = changed.set
        with trio.CancelScope(deadline=self.deadline_s):
            await changed.wait()


class DelayedCoroutine[T](DelayedOperation[T]):
    """Waits for a coroutine. Its owner must await `run` in a task, even if only to cancel it."""

    __slots__ = ("_coroutine",)

    def __init__(self, coroutine: Awaitable[T]) -> None:
        super().__init__(inf)
        self._coroutine = coroutine

    async def run(self) -> None:
        """Run the coroutine. Its errors are raised here, so `catch` does not see them."""
        self.result = await self._coroutine

    def try_end_wait(self, *, is_expired: bool) -> bool:
        return True

    def on_complete(self) -> T:
        return self.result

    def stop_watching(self) -> None:
        """Do nothing, because the owner cancels the task."""

    async def _wait_for_change(self) -> None:
        await self.run()
        self.wake()
