"""Replication throttles: how many bytes a second replicas may take to catch up (KIP-73).

A broker has one as leader and one as follower. A throttle covers the replicas that a topic names in
`leader.replication.throttled.replicas` or `follower.replication.throttled.replicas`. All bytes that
are copied for them count, but only followers that are not in sync wait.
Source: ReplicationQuotaManager.
"""

from collections import deque
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

import trio

from kbroker.config.keys.quotas import FOLLOWER_RATE, LEADER_RATE
from kbroker.config.topic import TopicConfig

if TYPE_CHECKING:
    from kbroker.config import DynamicConfigs
    from kbroker.config.definition.key import Key, Strings

    from .partition import Partition

ALL: Final = ("*",)


@dataclass(slots=True)
class _Window:
    began_s: float
    last_s: float
    size: int = 0


class ByteRate:
    """A byte rate over the last `windows` windows, and at least one.

    Each window begins with its first bytes. The caller supplies the time. Source: SimpleRate,
    SampledStat.
    """

    def __init__(self, windows: int, window_s: float) -> None:
        self._kept_s = windows * window_s
        self._window_s = window_s
        self._windows: deque[_Window] = deque()
        self._size = 0  # total of all windows

    def add(self, size: int, now_s: float) -> None:
        windows = self._windows
        if not windows or now_s - windows[-1].began_s >= self._window_s:
            self._forget(now_s)
            windows.append(_Window(now_s, now_s))
        windows[-1].size += size
        windows[-1].last_s = now_s
        self._size += size

    def excess_s(self, bound: int, now_s: float) -> float:
        """Return the idle time needed for the rate to fall to `bound` bytes per second."""
        self._forget(now_s)
        if not self._windows:
            return 0.0
        elapsed_s = max(now_s - self._windows[0].began_s, self._window_s)
        return max(self._size / bound - elapsed_s, 0.0)

    def _forget(self, now_s: float) -> None:
        windows = self._windows
        while windows and now_s - windows[0].last_s >= self._kept_s:
            self._size -= windows.popleft().size


class Throttle:
    """A broker's leader or follower throttle. Its configuration may change at any time."""

    def __init__(self, configs: DynamicConfigs, rate: str, replicas: Key[Strings]) -> None:
        config = configs.broker
        self._node_id = config.node_id
        self._configs = configs
        self._bound = rate
        self._replicas = replicas
        self._rate = ByteRate(
            config.replication_quota_window_num, config.replication_quota_window_size_seconds
        )
        self._covered: dict[str, frozenset[int] | None] = {}  # by topic; None: all its partitions
        configs.on_topic_change(self._read)

    def covers(self, topic: str, index: int) -> bool:
        """Return True if this broker's replica of the partition is throttled."""
        if topic not in self._covered:
            return False
        indexes = self._covered[topic]
        return indexes is None or index in indexes

    def note(self, topic: str, index: int, size: int) -> None:
        """Count `size` replicated bytes if the partition is throttled."""
        if self.covers(topic, index):
            self._rate.add(size, trio.current_time())

    def excess_s(self) -> float:
        """Return how long throttled, out-of-sync replicas must wait."""
        bound = self._configs.throttle(self._bound)
        return 0.0 if bound is None else self._rate.excess_s(bound, trio.current_time())

    def holds_back(self, partition: Partition, follower_id: int) -> bool:
        """Return True if the leader must throttle this follower now."""
        return (
            self.covers(partition.topic, partition.index)
            and follower_id not in partition.isr
            and self.excess_s() > 0
        )

    def _read(self, topic: str | None) -> None:
        """Reload the topic's throttled replicas. They have no broker-level default."""
        if topic is None:
            return
        named = self._configs.topic(topic).resolve(self._replicas)
        if named == ALL:
            self._covered[topic] = None
            return
        pairs = (each.split(":") for each in named)
        indexes = frozenset(int(index) for index, node in pairs if int(node) == self._node_id)
        if indexes:
            self._covered[topic] = indexes
        else:
            self._covered.pop(topic, None)


def leader_throttle(configs: DynamicConfigs) -> Throttle:
    """Create the throttle for data that followers fetch from this broker."""
    return Throttle(configs, LEADER_RATE, TopicConfig.leader_replication_throttled_replicas)


def follower_throttle(configs: DynamicConfigs) -> Throttle:
    """Create the throttle for data that this broker fetches."""
    return Throttle(configs, FOLLOWER_RATE, TopicConfig.follower_replication_throttled_replicas)
