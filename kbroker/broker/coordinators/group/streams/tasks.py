"""Tasks as plain values, and their conversion from and to the lists of messages and records."""

from itertools import groupby
from operator import itemgetter
from typing import TYPE_CHECKING, NamedTuple, Protocol

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence


Task = tuple[str, int]  # subtopology id and partition


class TaskIds(Protocol):
    """The tasks of one subtopology. Each message and record has its own class for this."""

    subtopology_id: str
    partitions: list[int]


class TaskLists(Protocol):
    """A heartbeat, or the record of a current or target assignment."""

    @property
    def active_tasks(self) -> Sequence[TaskIds] | None: ...

    @property
    def standby_tasks(self) -> Sequence[TaskIds] | None: ...


class Tasks(NamedTuple):
    """A member's tasks by role. Kafka assigns no warm-up tasks, so that role is left out."""

    active: frozenset[Task] = frozenset()
    standby: frozenset[Task] = frozenset()

    @classmethod
    def of(cls, lists: TaskLists) -> Tasks:
        return cls(frozenset(flatten(lists.active_tasks)), frozenset(flatten(lists.standby_tasks)))

    def overlaps(self, other: Tasks) -> bool:
        return bool(self.active & other.active or self.standby & other.standby)

    def is_within(self, other: Tasks) -> bool:
        return self.active <= other.active and self.standby <= other.standby


def flatten(entries: Iterable[TaskIds] | None) -> list[Task]:
    return [(each.subtopology_id, index) for each in entries or () for index in each.partitions]


def by_subtopology[T](tasks: Iterable[Task], entry_class: Callable[..., T]) -> list[T]:
    """Return the sorted tasks as one `entry_class` for each subtopology."""
    return [
        entry_class(subtopology_id=name, partitions=[index for _, index in entries])
        for name, entries in groupby(sorted(tasks), itemgetter(0))
    ]
