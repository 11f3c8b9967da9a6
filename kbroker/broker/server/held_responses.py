"""Sends the responses of several connections in groups, within a turn of the event loop.

A group's responses are held until its last request is handled. Alternating between the interpreter
and the kernel's TCP code for each request costs a quarter more CPU.
"""

from typing import TYPE_CHECKING

from kbroker.turns.driver import TURN_S

if TYPE_CHECKING:
    from collections.abc import Callable

    # Sends a connection's held response, and then serves the requests that it has buffered.
    Send = Callable[[], None]

# How long connections are served in a row. Requests get twice the time of other long work.
SERVING_S = 2 * TURN_S
# How many connections may hold their responses back, within a turn.
HELD_MAX = 16


def send_all(held: list[Send]) -> None:
    """Send the held responses, and empty the list."""
    for send in held:
        send()
    held.clear()
