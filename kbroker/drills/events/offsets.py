"""Tracks where each partition ends, and how far a service has fetched it."""

from typing import TYPE_CHECKING

from kbroker.drills.faults.events import AllInstancesEnded, Event, Fetched
from kbroker.harness.check.events import Fetching, Listed, Resumed, ShareStarts

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.client.cluster import TopicPartition


class Offsets:
    def __init__(self) -> None:
        # The offset after each partition's last committed record. Transaction markers and aborted
        # records beyond it need no commit.
        self.ends: dict[TopicPartition, int] = {}
        # The offset after the last record that kbroker has written. The service may write to the
        # same partition.
        self.seeded_ends: dict[TopicPartition, int] = {}
        self.positions: dict[TopicPartition, int] = {}  # the next offset that it will fetch
        self.served: dict[TopicPartition, int] = {}  # the end of its present owner's last fetch
        self._restarting: set[TopicPartition] = set()  # no commit, and no new position yet

    def feed(self, event: Event) -> None:
        match event:
            case Fetching():
                self.positions[event.place[:2]] = event.offset
                self._restarting.discard(event.place[:2])
            case Listed(is_latest=True) if event.place[:2] in self._restarting:
                # The former owner's last fetch may have got its response only now.
                self.served.pop(event.place[:2], None)
                self._restarting.remove(event.place[:2])
            case ShareStarts():
                for where, offset in event.offsets.items():
                    self.positions[where] = max(self.positions.get(where, 0), offset)
            case Fetched() if event.delivery_count:  # a share group delivers in no order
                for offsets in (self.positions, self.served):
                    offsets[event.where] = max(offsets.get(event.where, 0), event.offsets.stop)
            case Fetched():
                self.positions[event.where] = self.served[event.where] = event.offsets.stop
            case Resumed() if event.offset < 0:
                self.served.pop(event.place[:2], None)
                self._restarting.add(event.place[:2])
            case AllInstancesEnded():
                self.positions.clear()
                self.served.clear()

    def truncate(self, ends: Mapping[TopicPartition, int]) -> None:
        """Lower the tracked offsets to the new `ends` of partitions that were truncated."""
        for offsets in (self.ends, self.seeded_ends, self.served, self.positions):
            offsets.update({at: min(offsets[at], ends[at]) for at in ends.keys() & offsets.keys()})

    def is_fetched(self, where: TopicPartition) -> bool:
        return self.positions.get(where, 0) >= self.ends.get(where, 0)

    def is_passed_over(self, where: TopicPartition) -> bool:
        """Return True if a partition's owner is at its end without having got any record."""
        is_unread = where not in self.served and where not in self._restarting
        return is_unread and self.is_fetched(where)
