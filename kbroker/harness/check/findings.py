"""A mistake of a client, as data and as text."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, Literal, TypeAlias

Level: TypeAlias = Literal["error", "warning", "note"]
LEVELS: Final[tuple[Level, ...]] = ("error", "warning", "note")


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckFinding:
    """A mistake of a client. The evidence is that of the first of its `count` occurrences."""

    rule: str
    level: Level
    message: str  # what harm was done
    cause: str  # what the client did
    fix: str
    client_id: str
    software: str
    topic: str | None
    partition: int | None
    group: str | None
    offsets: list[int]
    provoked_by: list[str]  # the commands of the fault rules that hit its requests
    count: int = 1

    @property
    def kind(self) -> tuple[str | None, ...]:
        """What the occurrences that are counted as one finding have in common."""
        return self.rule, self.level, self.client_id, self.topic, self.group

    def __str__(self) -> str:
        more = f" ({self.count} times in all)" if self.count > 1 else ""
        lines = [f"{self.rule}: {self.message}{more}", self.cause, f"Fix: {self.fix}"]
        return "\n  ".join(lines + [f"Provoked by: {each}" for each in self.provoked_by])
