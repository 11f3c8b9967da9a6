"""Bounds the work and the memory of parsing, normalizing, comparing, decoding and encoding.

A short text can describe a lot of work: a namespace is copied into every name, and four bytes
announce a million nulls. Code whose cost can grow faster than its input therefore calls `spend`,
if possible before it does the work. Costs are counted and not timed, so the verdict on an input
is the same on every machine, whatever is cached.

A step is about a microsecond. Bytes are those of the strings and objects that are kept.

The input is the record, or the schemas that a request reads and the versions that they are compared
with. Each counts with all its references, even those that it shares with others. An ordinary schema
costs less than its size adds. The branches of a union or a `oneOf` cost little if they stay the
same or keep their order. Using a budget up takes about a second, and up to two more for each MiB of
input, in a thread beside the broker. docs/registry.md#the-budget says what users see then.
"""

from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from .errors import InvalidSchema

if TYPE_CHECKING:
    from collections.abc import Hashable

STEPS_BASE: Final = 600_000
BYTES_BASE: Final = 16 << 20
# Each byte of input adds this much, so that ordinary schemas and records fit at any size.
STEPS_PER_BYTE: Final = 1
BYTES_PER_BYTE: Final = 32

_current: Final[ContextVar[Budget | None]] = ContextVar("budget", default=None)


class TooCostly(InvalidSchema):
    """A budget is used up. It is not a ValueError, after which a parser may try another way."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


@dataclass(slots=True)
class Budget:
    """The cost so far of working on an input of `input_bytes`."""

    input_bytes: int = 0
    steps: int = 0
    kept_bytes: int = 0
    paid: set[Hashable] = field(default_factory=set)

    @property
    def steps_max(self) -> int:
        return STEPS_BASE + STEPS_PER_BYTE * self.input_bytes

    @property
    def kept_bytes_max(self) -> int:
        return BYTES_BASE + BYTES_PER_BYTE * self.input_bytes


def spend(steps: int, kept_bytes: int = 0) -> None:
    """Count a cost against the innermost budget, if there is one. Raises TooCostly."""
    if (budget := _current.get()) is None:
        return
    budget.steps += steps
    budget.kept_bytes += kept_bytes
    if budget.steps > STEPS_BASE and budget.steps > budget.steps_max:
        raise TooCostly(f"it is too complex: it takes more than {budget.steps_max} steps.")
    if budget.kept_bytes > BYTES_BASE and budget.kept_bytes > budget.kept_bytes_max:
        raise TooCostly(f"it is too complex: it expands to over {budget.kept_bytes_max} bytes.")


class within:
    """Counts the costs of a block against `budget` alone, or with None, not at all."""

    def __init__(self, budget: Budget | None) -> None:
        self._budget = budget

    def __enter__(self) -> None:
        self._token = _current.set(self._budget)

    def __exit__(self, *_: object) -> None:
        _current.reset(self._token)


def pay(part: Budget, key: Hashable) -> None:
    """Add a finished part of a request to its budget, once for each key. Raises TooCostly."""
    if (budget := _current.get()) is None:
        return
    if key not in budget.paid:
        budget.paid.add(key)
        budget.input_bytes += part.input_bytes
        # A part that was refused has not done the work that it asked for last.
        budget.steps += min(part.steps, part.steps_max)
        budget.kept_bytes += min(part.kept_bytes, part.kept_bytes_max)
    spend(0)
