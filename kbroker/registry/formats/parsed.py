"""What each format provides."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol, Self, TypeAlias

if TYPE_CHECKING:
    from collections.abc import Iterator

# The name and text of every referenced schema, each after those that it refers to.
Imports: TypeAlias = tuple[tuple[str, str], ...]


class Parsed(Protocol):
    """A valid schema. Constructors take a text and its Imports, and raise ValueError."""

    text: str  # as it is stored
    serialized: str  # as `format=serialized` returns it

    def normalized(self) -> str:
        """Return the text to store with `normalize`."""

    def compare(self, writer: Self) -> Iterator[str]:
        """Yield the reasons why this schema may fail to read the writer's data."""

    def decode(self, payload: bytes) -> object:
        """Convert what follows the schema id to a JSON value. Raises ValueError if it is wrong."""
