"""Startup settings of a broker beyond its configuration."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.config import BrokerConfig


@dataclass(frozen=True, slots=True)
class TopicSpec:
    """A topic to create before the broker serves. An existing topic is left unchanged."""

    name: str
    partitions: int | None = None  # None: num.partitions
    configs: Mapping[str, str] = field(default_factory=dict)
    # If set, the broker serves even if it cannot create the topic yet. -1: the default.
    replicas: int | None = None


@dataclass(frozen=True, slots=True)
class BrokerSettings:
    """A broker's startup settings. Without `data_dir` or log.dirs, the data is temporary."""

    config: BrokerConfig
    data_dir: str | None = None
    cluster_id: str | None = None  # for a new directory; None: random
    topics: tuple[TopicSpec, ...] = ()
    is_secure: bool = False  # started with --secure
