"""The format of the catalogue's entries. README.md explains how to add one."""

from dataclasses import dataclass
from typing import Literal

Family = Literal[
    "java", "kafka-python", "franz-go", "librdkafka", "kafkajs", "aiokafka", "sarama", "kafka-go"
]


@dataclass(frozen=True, kw_only=True)
class Mistake:
    id: str
    family: Family
    bug: str
    sources: str  # GitHub issues and pull requests, as OWNER/REPOSITORY#NUMBER with spaces between
    evidence: str  # that it is common; model-labelled
    # A "service" works through the seeded topic. A "listener" is a service whose test sends the
    # orders after its start. A "job" publishes the orders of its standard input, and exits.
    kind: Literal["service", "listener", "job"] = "service"
    output: Literal["file", "folder", "sqlite", "topic"] = "file"
    expect: Literal["at-least-once", "exactly-once"] = "at-least-once"
    ordered: bool = False  # whether the team promises the order of each customer's results
