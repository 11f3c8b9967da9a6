"""The work that one connection has caused in the current turn of the event loop."""

from __future__ import annotations


class TurnBudget:
    """The validator charges it, and the connection clears `spent_bytes` in each new turn."""

    __slots__ = ("expects_large_batch", "spent_bytes")

    def __init__(self) -> None:
        self.spent_bytes = 0  # of decompressed records
        # A batch's size is known only after decompression. If the last one was too large for a
        # turn, trying the next at once would probably waste that work.
        self.expects_large_batch = False
