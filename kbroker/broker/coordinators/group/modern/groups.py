"""The modern groups of one shard: replays their records and finds the rules of their types."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from kbroker.broker.coordinators.group.records import WHOLE_GROUP
from kbroker.broker.coordinators.runtime.replaced import Replaced
from kbroker.broker.coordinators.runtime.result import Result

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.broker.coordinators.group.classic.groups import ClassicGroups
    from kbroker.broker.coordinators.group.classic.result import GroupResult
    from kbroker.broker.coordinators.group.deadlines import TimerDue
    from kbroker.broker.coordinators.group.records import ModernRecord, RecordKind
    from kbroker.broker.coordinators.group.types import GroupType, RulesT
    from kbroker.broker.coordinators.runtime.result import Now
    from kbroker.config import BrokerConfig
    from kbroker.controller.image import MetadataImage
    from kbroker.wire.message import Message

    from .group import ModernGroup
    from .rules import ModernRules
    from .timers import Timers

    AnyGroup = ModernGroup[Any, Any, Any]


class ModernGroups:
    """Groups by id. An id is either here or in `classic`, never in both."""

    def __init__(
        self, config: BrokerConfig, image: MetadataImage, classic: ClassicGroups, timers: Timers
    ) -> None:
        self.config = config
        self.image = image
        self.classic = classic
        self.timers = timers
        self.groups: dict[str, AnyGroup] = {}
        self._rules: dict[GroupType[Any], Any] = {}
        self._replaced: Replaced[tuple[str, RecordKind[Any], str], Message] = Replaced()

    def rules(self, group_type: GroupType[RulesT]) -> RulesT:
        """Return this shard's rules for a group type."""
        rules: RulesT | None = self._rules.get(group_type)
        if rules is None:
            rules = self._rules[group_type] = group_type.rules_class_of(self.config.release)(self)
        return rules

    def rules_of(self, group: AnyGroup) -> ModernRules[Any]:
        rules: ModernRules[Any] = self.rules(group.TYPE)
        return rules

    def committed_group(self, group_id: str, committed_end: int) -> AnyGroup | None:
        """Return a group as the records below `committed_end` describe it."""
        latest = self.groups.get(group_id)
        earlier = {
            (kind, name): value
            for (changed_id, kind, name), value in self._replaced.since(committed_end)
            if changed_id == group_id
        }
        if not earlier:
            return latest
        values = {(each.kind, each.name): each.value for each in latest.records()} if latest else {}
        group = None
        for (kind, name), value in (values | earlier).items():
            if value is not None:
                group = group or _new_group(kind, group_id)
                group.put(kind, name, value)
        return group

    def committed_groups(self, committed_end: int) -> Iterator[AnyGroup]:
        """Yield all groups as the records below `committed_end` describe them."""
        changed = {key[0]: None for key, _ in self._replaced.since(committed_end)}
        yield from (group for group in self.groups.values() if group.group_id not in changed)
        for group_id in changed:
            if (group := self.committed_group(group_id, committed_end)) is not None:
                yield group

    def keep_replaced(self, record: ModernRecord, offset: int, committed_end: int) -> None:
        """Remember the value that an uncommitted record is about to replace."""
        group = self._group_of(record)
        before = None if group is None else group.table(record.kind).get(record.name)
        key = (record.group_id, record.kind, record.name)
        self._replaced.keep(key, before, offset, committed_end)

    def replay(self, record: ModernRecord) -> None:
        kind, group_id, name, value = record
        group = self._group_of(record)
        if group is None:
            if value is None:
                return
            # After compaction, offsets may come first and have created a classic group.
            self.classic.forget(group_id)
            group = self.groups[group_id] = _new_group(kind, group_id)
        group.put(kind, name, value)
        if value is not None:
            return
        # Kafka deletes a topology after the epoch, and a load replays it just before its tombstone.
        is_last = kind in group.KINDS.others and not any(group.records())
        if kind is group.KINDS.epoch or is_last:
            del self.groups[group_id]

    def update_timers(self, record: ModernRecord, now: Now) -> None:
        """Start or cancel the timers that a record concerns, after its whole batch is replayed."""
        kind, group_id, name, _ = record
        group = self._group_of(record)
        if group is None or (kind is group.KINDS.member and name not in group.members):
            self.timers.cancel_member(group_id, name)
        elif kind is group.KINDS.current and name in group.members:
            self.rules_of(group).watch_revocation(group, name, now)

    def on_timer(self, due: TimerDue, now: Now) -> GroupResult[None]:
        self.timers.cancel(due.group_id, due.member_id, due.name)
        group = self.groups.get(due.group_id)
        if group is None or not (due.member_id == WHOLE_GROUP or due.member_id in group.members):
            return Result(now)  # the records of its join could not be written
        return self.rules_of(group).on_timer(group, due, now)

    def on_loaded(self, now: Now) -> None:
        for group in self.groups.values():
            self.rules_of(group).on_loaded(group, now)

    def _group_of(self, record: ModernRecord) -> AnyGroup | None:
        group = self.groups.get(record.group_id)
        return group if group is not None and group.TYPE is record.kind.group_type else None


def _new_group(kind: RecordKind[Any], group_id: str) -> AnyGroup:
    group: AnyGroup = kind.group_type.rules_class.group_class(group_id)
    return group
