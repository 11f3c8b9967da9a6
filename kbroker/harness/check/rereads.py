"""Notices input that is read again, which explains why an application repeats its output."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .events import Place, Served, ShareAcquired
    from .rule import CheckRule, Table


class Rereads:
    def __init__(self, rule: CheckRule) -> None:
        self._end_offsets: Table[tuple[Place, str], int] = rule.table("partitions of consumers")
        self._times_s: Table[str, float] = rule.table("topics")  # of the last reread

    def add(self, served: Served) -> None:
        key = (served.place, served.by.client_id)
        end_offset = self._end_offsets.get(key, 0)
        if served.offset < end_offset:
            self._times_s.put(served.place.topic, served.by.time_s)
        self._end_offsets.put(key, max(end_offset, served.next_offset))

    def add_acquired(self, acquired: ShareAcquired) -> None:
        """Note records of a share group. A new leader may count their deliveries anew."""
        key = (acquired.place, acquired.group)
        end_offset = self._end_offsets.get(key, 0)
        if acquired.delivery_count > 1 or acquired.offset < end_offset:
            self._times_s.put(acquired.place.topic, acquired.by.time_s)
        self._end_offsets.put(key, max(end_offset, acquired.end_offset))

    def may_explain(self, output_topic: str, since_s: float) -> bool:
        """Return True if a client id has read records of another topic again since a time."""
        for topic in reversed(self._times_s):
            if topic != output_topic:
                return self._times_s[topic] > since_s
        return False
