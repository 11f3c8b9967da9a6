"""Detects that an application has read input again, which can explain duplicate output."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .events import ClientKey, Origin, Place, Served, ShareAcquired
    from .rule import CheckRule, Table


class Rereads:
    def __init__(self, rule: CheckRule) -> None:
        self._end_offsets: Table[tuple[Place, ClientKey | str], int] = rule.table(
            "partitions of consumers"
        )
        # Of the last reread, by service and topic.
        self._times_s: Table[tuple[str, str], float] = rule.table("topics")

    def add(self, served: Served) -> None:
        key = (served.place, served.by.client)
        end_offset = self._end_offsets.get(key, 0)
        if served.offset < end_offset:
            self._times_s.put((served.by.service, served.place.topic), served.by.time_s)
        self._end_offsets.put(key, max(end_offset, served.next_offset))

    def add_acquired(self, acquired: ShareAcquired) -> None:
        """Note a reread if a share group was given records that it has had before.

        Offsets are compared as well as the delivery count, which a new leader may reset.
        """
        key = (acquired.place, acquired.group)
        end_offset = self._end_offsets.get(key, 0)
        if acquired.delivery_count > 1 or acquired.offset < end_offset:
            self._times_s.put((acquired.by.service, acquired.place.topic), acquired.by.time_s)
        self._end_offsets.put(key, max(end_offset, acquired.end_offset))

    def may_explain(self, writer: Origin, output_topic: str, since_s: float) -> bool:
        """Return True if the writer's service has reread input after `since_s`.

        Any topic other than `output_topic` counts as input.
        """
        for service, topic in reversed(self._times_s):
            if service == writer.service and topic != output_topic:
                return self._times_s[service, topic] > since_s
        return False
