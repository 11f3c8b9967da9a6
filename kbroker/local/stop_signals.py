"""Receives the signals that stop a command, which a repeated one must not cut short."""

import signal
from collections.abc import AsyncIterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

import trio

if TYPE_CHECKING:
    from collections.abc import Iterator


class _Signals(AsyncIterator[int]):
    def __init__(self, receiver: AsyncIterator[int]) -> None:
        self.has_received = False
        self._receiver = receiver

    async def __anext__(self) -> int:
        number = await anext(self._receiver)
        self.has_received = True
        return number


@contextmanager
def receiving_stop_signals(*numbers: signal.Signals) -> Iterator[AsyncIterator[int]]:
    """Yield these signals as they arrive. Once one has, the process ignores them after the block.

    Trio alone would restore the former handlers, so that another signal could end the process
    before it has removed its files, and with another status.
    """
    missed: list[int] = []  # just before Trio's receiver is open, or just after it has closed
    former = [signal.signal(each, lambda number, _: missed.append(number)) for each in numbers]
    signals = None

    def raise_missed() -> None:
        while missed:
            signal.raise_signal(missed.pop(0))

    try:
        with trio.open_signal_receiver(*numbers) as receiver:
            raise_missed()
            yield (signals := _Signals(receiver))
    finally:
        is_stopping = signals is not None and signals.has_received
        for number, handler in zip(numbers, former, strict=True):
            signal.signal(number, signal.SIG_IGN if is_stopping else handler)
        raise_missed()
