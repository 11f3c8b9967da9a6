"""Passes contained exceptions to the test, command or drill that runs the broker.

The listener is a context variable, which tasks inherit. So brokers that share a process or an event
loop stay apart, and no log level hides a failure. A test's process imports this module, so it must
not import Trio.
"""

from contextlib import contextmanager
from contextvars import ContextVar
from traceback import format_exception_only, walk_tb
from typing import TYPE_CHECKING, Final, NamedTuple

from .text import printable

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

FAILURES_MAX: Final = 20
CHARACTERS_MAX: Final = 300  # of the name of the work, and of the exception's message


class Failure(NamedTuple):
    """A contained exception. Its `origin` is its class and the line that raised it."""

    origin: str
    text: str


_listener: ContextVar[Callable[[Failure], None]] = ContextVar("listener", default=lambda _: None)


class Failures:
    """Keeps the first failure of each origin, up to FAILURES_MAX, and passes it to `listeners`."""

    def __init__(self, *listeners: Callable[[Failure], None]) -> None:
        self.listeners = list(listeners)
        self._texts: dict[str, str] = {}  # by origin

    @property
    def texts(self) -> list[str]:
        return list(self._texts.values())

    def add(self, failure: Failure) -> None:
        if failure.origin not in self._texts and len(self._texts) < FAILURES_MAX:
            self._texts[failure.origin] = failure.text
            for listener in self.listeners:
                listener(failure)

    @contextmanager
    def collecting(self) -> Iterator[Failures]:
        """Receive the failures of the block and of its tasks, in place of the current listener."""
        token = _listener.set(self.add)
        try:
            yield self
        finally:
            _listener.reset(token)


def current_listener() -> Callable[[Failure], None]:
    return _listener.get()


def report_failure(error: BaseException, what: str) -> None:
    """Tell the current listener that an unexpected exception has ended `what`."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    place = ""
    for frame, line in walk_tb(error.__traceback__):
        place = f" ({frame.f_globals.get('__name__')}, line {line})"
    message = "".join(format_exception_only(error)).strip()
    text = f"{what[:CHARACTERS_MAX]} raised {message[:CHARACTERS_MAX]}{place}"
    current_listener()(Failure(type(error).__name__ + place, printable(text)))


def failures_text(texts: Iterable[str]) -> str:
    """Describe failures for a user. Return "" if there are none."""
    lines = "".join(f"\n  {each}" for each in dict.fromkeys(texts))
    return lines and f"kbroker failed. This is a bug in kbroker, not in your code:{lines}"
