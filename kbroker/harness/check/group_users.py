"""Tracks which services use each consumer group, since a Fetch request names no group."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .events import Committed, Origin, Resumed
    from .rule import CheckRule, Table


class GroupUsers:
    def __init__(self, rule: CheckRule) -> None:
        self._users: Table[tuple[str, str], None] = rule.table("groups of services")

    def add(self, event: Committed | Resumed) -> None:
        if event.by.service:
            self._users.put((event.group, event.by.service), None)

    def may_read_for(self, group: str, by: Origin) -> bool:
        """Return False if the request `by` is from a service that has never used `group`."""
        return not by.service or (group, by.service) in self._users or self._users.has_overflowed
