"""Ends a run early, in a way that leaves it time to report what is known."""

import signal
from contextlib import contextmanager
from typing import TYPE_CHECKING

import trio

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence


class Interruption:
    def __init__(self) -> None:
        self._scope: trio.CancelScope | None = None
        self.by: str | None = None  # the name of a signal

    def interrupt(self, by: str) -> None:
        self.by = by
        if self._scope is not None:
            self._scope.cancel()

    @contextmanager
    def by_signals(self, numbers: Sequence[signal.Signals]) -> Iterator[None]:
        """Make these signals interrupt the run during the block, instead of killing the process.

        This covers the time when no event loop receives signals, as while reports are written. Once
        one signal has arrived, the process goes on ignoring them after the block.
        """

        def note(number: int, _: object) -> None:
            self.interrupt(self.by or signal.Signals(number).name)

        former = [signal.signal(each, note) for each in numbers]
        try:
            yield
        finally:
            for number, handler in zip(numbers, former, strict=True):
                signal.signal(number, handler if self.by is None else signal.SIG_IGN)

    def scope(self) -> trio.CancelScope:
        """Return the scope for the next stage of the run, which an interruption cancels."""
        self._scope = trio.CancelScope()
        if self.by is not None:
            self._scope.cancel()
        return self._scope

    @property
    def reason(self) -> str:
        """The text "the run was interrupted by SIGNAL", or "" if there was no interruption."""
        return "" if self.by is None else f"the run was interrupted by {self.by}"
