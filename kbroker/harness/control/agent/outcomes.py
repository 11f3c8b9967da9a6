"""Records each request's outcome in the journal, and holds responses while a broker is paused."""

from dataclasses import replace
from math import inf
from typing import TYPE_CHECKING, Any

import trio

from kbroker.broker.requests.delayed import DelayedOperation
from kbroker.broker.requests.services import CloseConnection
from kbroker.wire.errors import ErrorCode, RequestError

from .responses import note_response

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.harness.control.journal import Entry
    from kbroker.harness.control.targets import TopicName


def note_failure(entry: Entry, error: BaseException) -> None:
    if isinstance(error, CloseConnection | trio.Cancelled):
        if entry.outcome == "pending":
            entry.outcome = "disconnected"
    elif isinstance(error, Exception):
        code = error.code if isinstance(error, RequestError) else ErrorCode.UNKNOWN_SERVER_ERROR
        entry.outcome = "done"
        entry.errors += (code.name,)


async def discard(response: Awaitable[Any], entry: Entry, topic_name: TopicName) -> None:
    """Wait for a response that a fault keeps from the client, and note what the request did."""
    served = replace(entry, errors=())
    try:
        note_response(served, await response, topic_name)
    except RequestError as error:
        entry.errors += (error.code.name,)
        return
    entry.was_carried_out = not served.errors
    if entry.api == "Produce":  # the other results are what a client has received
        entry.results = served.results


class Pause:
    """Whether a broker is paused, and the requests that wait for it to be resumed."""

    def __init__(self) -> None:
        self.is_on = False
        self.held: dict[DelayedOutcome, None] = {}  # the connections bound their number
        self._resumed = trio.Event()

    def set(self, is_on: bool) -> None:
        was_on, self.is_on = self.is_on, is_on
        if was_on and not is_on:
            self._resumed.set()
            self._resumed = trio.Event()
            for each in self.held:
                each.wake()

    async def wait(self) -> None:
        while self.is_on:
            await self._resumed.wait()


class DelayedOutcome(DelayedOperation[Any]):
    """Wraps a delayed operation, such as a waiting Fetch, to record its outcome in the journal.

    If it completes while the broker is paused, the response is built at once and held, without a
    deadline, until the broker resumes.
    """

    __slots__ = ("_entry", "_inner", "_is_connected", "_pause", "_response", "_topic_name")

    def __init__(
        self,
        inner: DelayedOperation[Any],
        entry: Entry,
        pause: Pause,
        topic_name: TopicName,
        is_connected: Callable[[], bool],
    ) -> None:
        super().__init__(inner.deadline_s)
        self.is_due = inner.is_due
        self._inner: DelayedOperation[Any] | None = inner  # None once it has responded or left
        self._entry = entry
        self._pause = pause
        self._is_connected = is_connected
        self._topic_name = topic_name
        self._response = None
        inner.on_change = self._follow

    def _follow(self) -> None:
        if (inner := self._inner) is not None:
            self.is_due, self.deadline_s = inner.is_due, inner.deadline_s
            self.on_change()

    def try_end_wait(self, *, is_expired: bool) -> bool:
        if (inner := self._inner) is not None:
            try:
                if not inner.try_complete(is_expired=is_expired):
                    self.is_due = inner.is_due
                    return False
                self._response = inner.result
            except Exception as error:
                note_failure(self._entry, error)
                raise
            self._inner = None
        if self._pause.is_on:
            self.is_due, self.deadline_s = False, inf
            self._pause.held[self] = None
            return False
        self._pause.held.pop(self, None)
        return True

    def on_complete(self) -> Any:
        note_response(self._entry, self._response, self._topic_name)
        # A consumer that closes leaves its last Fetch behind, and gets nothing of the response.
        if self._entry.results and self._entry.api == "Fetch" and not self._is_connected():
            self._entry.results = ()
        return self._response

    def stop_watching(self) -> None:
        if self._inner is not None:
            self._inner.stop_watching()
            self._inner = None
        self._pause.held.pop(self, None)
        if self._entry.outcome == "pending":
            self._entry.outcome = "disconnected"
