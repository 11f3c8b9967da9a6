"""Decides which requests a simulated outage refuses. It does no I/O and reads no clock."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from kbroker.harness.check.rule import Table

if TYPE_CHECKING:
    from kbroker.harness.control.chaos.facts import Facts

WAITING_MAX: Final = 10_000  # the oldest entry is forgotten
# After an outage, the most batches of a producer in a partition that are refused because an earlier
# one has yet to be sent again. Idempotent producers have at most five in flight.
STRAGGLERS_MAX: Final = 10


@dataclass(slots=True)
class Outage:
    """A simulated outage, which refuses requests until the time `until_s`."""

    until_s: float = float("-inf")
    # By producer and partition: the lowest sequence refused, and the batches refused after the end.
    waiting: Table[tuple[object, ...], tuple[int, int]] = field(
        default_factory=lambda: Table(WAITING_MAX)
    )

    def end(self) -> None:
        self.until_s = float("-inf")

    def refuses(self, facts: Facts, now_s: float) -> bool:
        """Return True during the outage, and afterwards if a batch would overtake a refused one.

        Such reordering would be a second fault, which idempotent producers do not always survive.
        """
        is_over = now_s >= self.until_s
        known = {each[:-1]: (each[-1], self.waiting.get(each[:-1])) for each in facts.batches}
        if is_over and not any(
            found is not None and sequence > found[0] and found[1] < STRAGGLERS_MAX
            for sequence, found in known.values()
        ):
            for key in known:
                self.waiting.pop(key, None)
            return False
        for key, (sequence, found) in known.items():
            lowest, late = found or (sequence, 0)
            self.waiting.put(key, (min(lowest, sequence), late + is_over))
        return True
