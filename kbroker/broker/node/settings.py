"""Startup settings of a broker beyond its configuration."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kbroker.config import BrokerConfig
    from kbroker.config.parsers.topic_spec import TopicSpec


@dataclass(frozen=True, slots=True)
class BrokerSettings:
    """A broker's startup settings. Without `data_dir` or log.dirs, the data is temporary."""

    config: BrokerConfig
    data_dir: str | None = None
    cluster_id: str | None = None  # for a new directory; None: random
    topics: tuple[TopicSpec, ...] = ()
    # Topics that something else creates once the broker serves, such as those of a seed.
    later_topics: tuple[TopicSpec, ...] = ()
    is_secure: bool = False  # started with --secure
    reserve_bytes: int = 0  # held back in each log directory, unless the data is temporary
    is_disposable: bool = False  # the caller deletes the configured directories at the end
    first_min_isr: int | None = None  # the min.insync.replicas that a new cluster stores
