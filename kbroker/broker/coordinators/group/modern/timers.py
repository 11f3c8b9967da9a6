"""The timers of the modern groups of one shard. They are not in the log, and restart on a load."""

from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.group.deadlines import SessionDue, TimerDue
from kbroker.broker.coordinators.runtime.deadlines import Deadline

if TYPE_CHECKING:
    from kbroker.broker.coordinators.group.deadlines import GroupEvent
    from kbroker.broker.coordinators.runtime.deadlines import DeadlineOwner, Deadlines

SESSION: Final = "session"
REBALANCE: Final = "rebalance"


class Timers:
    """Named timers by group and member. A group's own timers have the member id WHOLE_GROUP."""

    def __init__(self, owner: DeadlineOwner, deadlines: Deadlines[GroupEvent]) -> None:
        self._owner = owner
        self._deadlines = deadlines
        self._timers: dict[tuple[str, str], dict[str, Deadline[GroupEvent]]] = {}

    def set(self, group_id: str, member_id: str, name: str, due_ms: int) -> None:
        """Start or move a timer."""
        timers = self._timers.setdefault((group_id, member_id), {})
        deadline = timers.get(name)
        if deadline is None:
            member = (group_id, member_id)
            event = SessionDue(*member) if name == SESSION else TimerDue(*member, name)
            deadline = timers[name] = Deadline(self._owner, event)
        self._deadlines.set(deadline, due_ms)

    def is_set(self, group_id: str, member_id: str, name: str) -> bool:
        return name in self._timers.get((group_id, member_id), ())

    def cancel(self, group_id: str, member_id: str, name: str) -> None:
        timers = self._timers.get((group_id, member_id))
        if timers is not None and name in timers:
            self._deadlines.cancel(timers.pop(name))
            if not timers:
                del self._timers[group_id, member_id]

    def cancel_member(self, group_id: str, member_id: str) -> None:
        for deadline in self._timers.pop((group_id, member_id), {}).values():
            self._deadlines.cancel(deadline)

    def cancel_all(self) -> None:
        for group_id, member_id in list(self._timers):
            self.cancel_member(group_id, member_id)
