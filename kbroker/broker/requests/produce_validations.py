"""Limits how many large batches are validated at a time, since each holds a decompressor.

A batch keeps a slot until it is done. So that huge batches do not delay all others, there is also
a spare slot, which a batch may use only for a short time. A batch that gets neither frees its
memory, waits, and begins again.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import trio

from kbroker.turns.driver import Turns

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.storage.log.validator import ValidatedBatch
    from kbroker.turns.steps import Steps

    Validation = Steps[ValidatedBatch]

SLOTS: Final = 4
SPARE_SLOT_S: Final = 0.5


def advance(validation: Validation) -> ValidatedBatch | None:
    """Run one step, and return the batch if that was the last."""
    try:
        next(validation)
    except StopIteration as end:
        batch: ValidatedBatch = end.value
        return batch
    return None


def finished(batch: ValidatedBatch) -> Validation:
    """Return a validation that has nothing left to do."""
    yield from ()
    return batch


class Validations:
    """The slots of one broker."""

    def __init__(self) -> None:
        self.slots = trio.CapacityLimiter(SLOTS)
        self.spare_slot = trio.CapacityLimiter(1)

    async def finish(
        self, validation: Validation, begin_again: Callable[[], Validation]
    ) -> ValidatedBatch:
        """Run a validation to its end. A batch of ordinary size needs no slot, and never waits."""
        if batch := advance(validation):
            return batch
        if not self.slots.available_tokens:
            if not self.spare_slot.available_tokens:
                validation.close()
                validation = begin_again()
            async with self.spare_slot:
                with trio.move_on_after(SPARE_SLOT_S):
                    if batch := await Turns(0).run(self._until_a_slot_is_free(validation)):
                        return batch
        if not self.slots.available_tokens:
            validation.close()
            validation = begin_again()
        async with self.slots:
            return await Turns(0).run(validation)

    def _until_a_slot_is_free(self, validation: Validation) -> Steps[ValidatedBatch | None]:
        while not self.slots.available_tokens:
            if batch := advance(validation):
                return batch
            yield
        return None
