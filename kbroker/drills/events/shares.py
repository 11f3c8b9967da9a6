"""Translates share group events into log entries like those of consumer groups."""

from typing import TYPE_CHECKING, Final

from kbroker.drills.faults.events import Archived, Fetched, Joined, Settled, StartMoved
from kbroker.harness.check import events

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.client.cluster import TopicPartition
    from kbroker.drills.faults.events import DrillEvent

LAST_DELIVERIES_MAX: Final = 10_000  # ranges in one partition; Kafka locks at most so many records


class ShareSteps:
    def __init__(self) -> None:
        # By group and partition: the start offset, and unfinished ranges at the delivery limit.
        self._starts: dict[tuple[str, TopicPartition], int] = {}
        self._last: dict[tuple[str, TopicPartition], list[range]] = {}

    def following(self, event: events.Event) -> Iterator[DrillEvent]:
        """Yield the log entries for an event of a share group. Ignore other events."""
        time_s = event.by.time_s
        match event:
            case events.ShareAcquired():
                where, offsets = event.place[:2], range(event.offset, event.end_offset)
                last = self._last.setdefault((event.group, where), [])
                if event.is_last and len(last) < LAST_DELIVERIES_MAX:
                    last.append(offsets)
                count = event.delivery_count
                yield Fetched(time_s, where, offsets, is_repeat=count > 1, delivery_count=count)
            case events.ShareAcknowledged():
                yield from self._settled(event)
            case events.ShareStarts():
                for where, offset in event.offsets.items():
                    yield from self._moved(time_s, event.group, where, offset)
            case events.ShareMemberChanged() if not event.has_left:
                yield Joined(time_s, event.group)

    def _settled(self, event: events.ShareAcknowledged) -> Iterator[Settled]:
        key = (group, where) = event.group, event.place[:2]
        for offset, end_offset, verb in event.ranges:
            offsets = range(offset, end_offset)
            step = Settled(
                event.served_s, where, end_offset, event.failure, False, group, offsets, verb
            )
            if step.passes(offset) and not event.failure and self._last.get(key):
                self._last[key] = _outside(offsets, self._last[key])
            yield step

    def _moved(
        self, time_s: float, group: str, where: TopicPartition, offset: int
    ) -> Iterator[DrillEvent]:
        last = self._last.get((group, where), [])
        for each in last:
            if each.start < offset:
                yield Archived(time_s, where, range(each.start, min(each.stop, offset)))
        last[:] = _outside(range(offset), last)
        if self._starts.get((group, where)) != offset:
            self._starts[group, where] = offset
            yield StartMoved(time_s, group, where, offset)


def _outside(taken: range, ranges: list[range]) -> list[range]:
    before = (range(each.start, min(each.stop, taken.start)) for each in ranges)
    after = (range(max(each.start, taken.stop), each.stop) for each in ranges)
    return [each for each in (*before, *after) if each]
