"""The findings in which the checker reports the mistakes of Kafka clients."""

from dataclasses import dataclass, fields
from typing import TYPE_CHECKING, Final, Literal

if TYPE_CHECKING:
    from .events import Origin

type Level = Literal["error", "warning", "note"]
LEVELS: Final[tuple[Level, ...]] = ("error", "warning", "note")


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckFinding:
    """A client's mistake that occurred `count` times. The details describe the first time."""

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
    provoked_by: list[str]  # the commands of the fault rules applied to its requests
    count: int = 1

    @property
    def kind(self) -> tuple[str | None, ...]:
        """The key by which occurrences of the same mistake are merged into one finding."""
        return self.rule, self.level, self.client_id, self.topic, self.group

    def __str__(self) -> str:
        more = f" ({self.count} times in all)" if self.count > 1 else ""
        lines = [f"{self.rule}: {self.message}{more}", self.cause, f"Fix: {self.fix}"]
        return "\n  ".join(lines + [f"Provoked by: {each}" for each in self.provoked_by])


@dataclass(frozen=True, slots=True, kw_only=True)
class TracedFinding(CheckFinding):
    """A finding plus the request that revealed it, which is left out of reports."""

    by: Origin

    @property
    def kind(self) -> tuple[str | None, ...]:
        return self.rule, self.level, *self.by.client, self.topic, self.group


def untraced(finding: CheckFinding) -> CheckFinding:
    """Return a copy of a finding without the request that revealed it, for use in reports."""
    return CheckFinding(**{each.name: getattr(finding, each.name) for each in fields(CheckFinding)})
