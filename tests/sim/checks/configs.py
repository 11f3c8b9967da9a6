"""The configs that each topic may have, as its clients know them.

Retention, compaction and rolls are judged by these, never by what a node believes. A config counts
from the moment at which a controller decides on its request. Once a later request is acknowledged,
it counts only for the nodes that have yet to apply that one.
"""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.controller.topic_names import CONSUMER_OFFSETS, SHARE_GROUP_STATE, TRANSACTION_STATE
from kbroker.storage.log_config import LogConfig

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from tests.sim.simulator.cluster import Node

GRACE_S = 5.0  # in which a node with a slow disk finishes the work that it began under a config
# The topic keys that the checks use, each with the broker key that gives its default.
SYNONYMS = {
    "delete.retention.ms": "log.cleaner.delete.retention.ms",
    "flush.messages": "log.flush.interval.messages",
    "min.insync.replicas": "min.insync.replicas",
    "retention.bytes": "log.retention.bytes",
    "retention.ms": "log.retention.ms",
    "segment.bytes": "log.segment.bytes",
    "segment.ms": "log.roll.ms",
}
INTERNAL = {
    CONSUMER_OFFSETS: {"cleanup.policy": "compact"},
    TRANSACTION_STATE: {"cleanup.policy": "compact", "min.insync.replicas": "2"},
    SHARE_GROUP_STATE: {"retention.ms": "-1", "min.insync.replicas": "2"},
}


@dataclass(eq=False)
class Version:
    """One state of a topic's configs."""

    config: LogConfig
    replaced_at: int | None = None  # an offset of the metadata log
    applied_s: dict[Node, float] = field(default_factory=dict)  # since when each is past it
    dropped_by: set[Node] = field(default_factory=set)


class Configs:
    """The configs of all topics. `settings` are those of the brokers, if the model knows them."""

    def __init__(self, settings: Mapping[str, str] | None = None) -> None:
        self.compacted_at_times: set[str] = set()  # topics whose policy may change to compact
        self._settings = settings
        self._versions: dict[str, list[Version]] = {}
        self._replaced: list[Version] = []

    def request(self, topic: str, values: Mapping[str, str]) -> None:
        """Record that a topic is about to be created with these configs, or changed to them."""
        settings = self._settings or {}
        values = {key: settings[each] for key, each in SYNONYMS.items() if each in settings} | {
            key.removeprefix("internal."): value for key, value in values.items()
        }
        numbers = {key.replace(".", "_"): int(values[key]) for key in SYNONYMS if key in values}
        if settings.get("kbroker.log.sync") != "false":
            numbers.setdefault("flush_messages", 1)
        policy = frozenset(values.get("cleanup.policy", "delete").split(","))
        version = Version(LogConfig(cleanup_policy=policy, **numbers))
        self._versions.setdefault(topic, []).append(version)

    def versions_of(self, topic: str) -> list[Version]:
        """Return a topic's configs so far. Call it before a change is sent."""
        return list(self._versions[topic])

    def replace(self, versions: list[Version], metadata_offset: int) -> None:
        """Record that a later request has taken effect, no later than at this offset."""
        for each in versions:
            if each.replaced_at is None:
                each.replaced_at = metadata_offset
                self._replaced.append(each)

    def first(self, topic: str, believed: LogConfig) -> LogConfig:
        """Return the config with which a topic was created.

        A directed test may tell the model nothing. Only then does `believed` count.
        """
        if topic not in self._versions:
            if self._settings is None:
                self._versions[topic] = [Version(believed)]
            else:
                self.request(topic, INTERNAL.get(topic, {}))
        return self._versions[topic][0].config

    def on(self, node: Node, topic: str) -> list[LogConfig]:
        """Return the configs by which a node may treat a topic now."""
        return [each.config for each in self._versions[topic] if node not in each.dropped_by]

    def look(self, nodes: Iterable[Node], now_s: float) -> None:
        """Note which nodes have had the time to apply the successors of replaced configs."""
        for node in nodes if self._replaced else ():
            is_working = node.is_ready and not node.process.is_paused
            for version in self._replaced:
                if not is_working or node.image is None or node.image.offset < version.replaced_at:
                    version.applied_s.pop(node, None)
                elif now_s - version.applied_s.setdefault(node, now_s) > GRACE_S:
                    version.dropped_by.add(node)
