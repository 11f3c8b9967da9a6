"""The responses that a connection owes while it goes on to later requests, which share their sync.

The requests of such a run have one API, and take effect in the order of their arrival. Their waits
may end in any order, as on different partitions, so a response stays here until all earlier ones
have been taken.

Limits: OWED_MAX, OWED_BYTES_MAX and OWED_S_MAX. They also bound what a producer without idempotence
stores twice if it loses the responses.
"""

from collections import deque
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

import trio

from kbroker.broker.requests.delayed import DelayedOperation

if TYPE_CHECKING:
    from collections.abc import Callable

    from .encoding import ResponseFrame
    from .held_responses import Send
    from .purgatory import Purgatory
    from .route import Dispatched

# No further request is taken once one of these is reached.
OWED_MAX: Final = 1024
OWED_BYTES_MAX: Final = 4 << 20  # of the requests
OWED_S_MAX: Final = 1.0  # the wait of the oldest
_API_KEY: Final = slice(0, 2)  # in the frame of a request


@dataclass(slots=True, eq=False)
class _Owed:
    """One request of a run. Implements Owner."""

    on_outcome: Callable[[float], Send]
    request_bytes: int
    since_s: float
    ticket: int = 0  # in the purgatory
    outcome: ResponseFrame | Exception | None = None

    def resume(self, result: Any, now_s: float) -> Send:
        self.outcome = result
        return self.on_outcome(now_s)

    def fail(self, error: Exception) -> None:
        self.resume(error, trio.current_time())()


class OwedResponses:
    """The responses of one run of requests, oldest first."""

    __slots__ = ("_api_key", "_on_outcome", "_purgatory", "_queue", "_request_bytes")

    def __init__(self, purgatory: Purgatory, on_outcome: Callable[[float], Send]) -> None:
        """Begin a run. `on_outcome` gets the time when a wait ends, and returns how to send."""
        self._purgatory = purgatory
        self._on_outcome = on_outcome
        self._queue: deque[_Owed] = deque()
        self._request_bytes = 0
        self._api_key: bytes | None = None  # None if no further request may join

    def __len__(self) -> int:
        return len(self._queue)

    def has_room_for(self, frame: memoryview) -> bool:
        """Return whether this request has the API of the run, and is within the limits."""
        return (
            bytes(frame[_API_KEY]) == self._api_key
            and len(self._queue) < OWED_MAX
            and self._request_bytes + len(frame) <= OWED_BYTES_MAX
            and trio.current_time() < self._queue[0].since_s + OWED_S_MAX
        )

    def add(self, frame: memoryview, response: Dispatched, *, is_last: bool) -> None:
        """Queue the response to a request, or the operation that will produce it."""
        owed = _Owed(self._on_outcome, len(frame), trio.current_time())
        self._queue.append(owed)
        self._request_bytes += len(frame)
        self._api_key = None if is_last else bytes(frame[_API_KEY])
        if isinstance(response, DelayedOperation):
            owed.ticket = self._purgatory.add(response, owed)
        else:
            owed.outcome = response

    def take(self) -> ResponseFrame | None:
        """Remove the oldest responses and return them as one, or None if the oldest still waits.

        Raises the error of the oldest request, if it has failed in place of a response.
        """
        first = self._queue[0].outcome
        if first is None:
            return None
        if isinstance(first, Exception):
            raise first
        self._drop_first()
        if not isinstance(first, bytes):
            return first
        frames = [first]
        while self._queue and isinstance(later := self._queue[0].outcome, bytes):
            frames.append(later)
            self._drop_first()
        return b"".join(frames)

    def cancel(self) -> None:
        """Give up all responses."""
        while self._queue:
            self._purgatory.cancel(self._queue[0].ticket)
            self._drop_first()

    def _drop_first(self) -> None:
        self._request_bytes -= self._queue.popleft().request_bytes
