"""The states of a client connection, and the transitions between them.

A Produce goes from READING to RESPONDING and back. If it must wait for followers or for a flush, it
is DELAYED in between. Only READING takes a request, so requests take effect one at a time.

In a run of requests that share a sync, each goes to RESPONDING with nothing to send, and so back to
READING. The responses that are owed take the same way later, from READING or DELAYED.
"""

from enum import IntEnum, auto
from typing import Final


class State(IntEnum):
    """What a connection waits for."""

    READING = auto()  # a whole request
    DELAYED = auto()  # its request's DelayedOperation, or the responses that it owes
    RESPONDING = auto()  # its turn to send the response that it holds (`held_responses.py`)
    SENDING = auto()  # a task, which sends what the socket could not take at once
    PAUSED = auto()  # the end of a quota's throttle time, or of other connections' turns
    OUT_OF_MEMORY = auto()  # room for the rest of a request (`queued.max.request.bytes`)
    CLOSED = auto()


# A member is several times slower to read from its class.
READING: Final = State.READING
DELAYED: Final = State.DELAYED
RESPONDING: Final = State.RESPONDING
SENDING: Final = State.SENDING
PAUSED: Final = State.PAUSED
OUT_OF_MEMORY: Final = State.OUT_OF_MEMORY
CLOSED: Final = State.CLOSED

TRANSITIONS: Final[dict[State, set[State]]] = {
    READING: {RESPONDING, DELAYED, PAUSED, OUT_OF_MEMORY, CLOSED},
    DELAYED: {RESPONDING, CLOSED},
    RESPONDING: {READING, SENDING, CLOSED},
    SENDING: {READING, CLOSED},
    PAUSED: {READING, CLOSED},
    OUT_OF_MEMORY: {READING, CLOSED},
    CLOSED: set(),
}

# In these states a request has taken effect, and its client is owed the response.
OWES_RESPONSE: Final = frozenset({DELAYED, RESPONDING, SENDING})
