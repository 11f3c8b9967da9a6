"""A topic that the settings of a broker ask for."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping


@dataclass(frozen=True, slots=True)
class TopicSpec:
    """A topic to create before the broker serves. An existing topic is left unchanged."""

    name: str
    partitions: int | None = None  # None: num.partitions
    configs: Mapping[str, str] = field(default_factory=dict)
    # If set, the broker serves even if it cannot create the topic yet. -1: the default.
    replicas: int | None = None
