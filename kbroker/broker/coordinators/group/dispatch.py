"""Passes the requests, records and timers of one shard's modern groups to the code of their types.

The rules of a type are created, and their package is imported, at their first use.
"""

from functools import cached_property
from typing import TYPE_CHECKING, Any

from kbroker.broker.coordinators.runtime.result import Result

from .records import WHOLE_GROUP
from .types import CONSUMER, TYPE_OF_NAME, TYPE_OF_RECORD

if TYPE_CHECKING:
    from kbroker.broker.coordinators.runtime.result import Now

    from .classic.result import GroupResult
    from .consumer.classic_members import ClassicMembers
    from .deadlines import TimerDue
    from .modern.group import AnyGroup
    from .modern.groups import ModernGroups
    from .modern.rules import ModernRules
    from .records import ModernRecord
    from .types import GroupType


class ModernDispatch:
    """Holds one shard's rules for each type of modern group."""

    def __init__(self, modern: ModernGroups) -> None:
        self._modern = modern
        self._rules: dict[GroupType[Any], Any] = {}

    def rules[RulesT: ModernRules[Any]](self, group_type: GroupType[RulesT]) -> RulesT:
        """Return this shard's rules for a group type."""
        rules: RulesT | None = self._rules.get(group_type)
        if rules is None:
            rules_class = group_type.rules_class_of(self._modern.config.release)
            rules = self._rules[group_type] = rules_class(self._modern)
        return rules

    def rules_of(self, group: AnyGroup) -> ModernRules[Any]:
        rules: ModernRules[Any] = self.rules(TYPE_OF_NAME[group.TYPE_NAME])
        return rules

    @cached_property
    def classic_members(self) -> ClassicMembers:
        """The rules for classic requests to consumer groups."""
        from .consumer.classic_members import ClassicMembers  # loaded with the rules: `types.py`

        return ClassicMembers(self.rules(CONSUMER))

    def replay(self, record: ModernRecord) -> None:
        group_type = TYPE_OF_RECORD[record.kind.record_type]
        self._modern.replay(record, group_type.rules_class.group_class)

    def update_timers(self, record: ModernRecord, now: Now) -> None:
        """Start or cancel the timers that a record concerns, after its whole batch is replayed."""
        kind, group_id, name, _ = record
        group = self._modern.group_of(record)
        if group is None or (kind is group.KINDS.member and name not in group.members):
            self._modern.timers.cancel_member(group_id, name)
        elif kind is group.KINDS.current and name in group.members:
            self.rules_of(group).watch_revocation(group, name, now)

    def on_timer(self, due: TimerDue, now: Now) -> GroupResult[None]:
        self._modern.timers.cancel(due.group_id, due.member_id, due.name)
        group = self._modern.groups.get(due.group_id)
        if group is None or not (due.member_id == WHOLE_GROUP or due.member_id in group.members):
            return Result(now)  # the records of its join could not be written
        return self.rules_of(group).on_timer(group, due, now)

    def on_loaded(self, now: Now) -> None:
        for group in self._modern.groups.values():
            self.rules_of(group).on_loaded(group, now)
