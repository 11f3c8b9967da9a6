"""The `sticky` assignor. Its rules, in order of priority:

1. Each task is active on one member, and no process has two copies of a task.
2. The numbers of active tasks of two members differ by at most one.
3. A task stays where it is, or else goes to a member that has its state.
"""

from collections import Counter, defaultdict
from heapq import heapify, heappop, heappush
from typing import TYPE_CHECKING, Final, NamedTuple

from .tasks import Tasks

if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Mapping

    from .tasks import Task

NAME: Final = "sticky"


class Candidate(NamedTuple):
    """A member as the assignor sees it."""

    process_id: str
    tasks: Tasks
    offsets: Mapping[Task, int]  # how much of each task's state it has on disk


def assign(
    members: Mapping[str, Candidate],
    task_counts: Mapping[str, int],
    stateful: Container[str],
    standby_count: int,
) -> dict[str, Tasks]:
    """Return each member's tasks. Tasks of `stateful` subtopologies get standby copies."""
    if not members:
        return {}
    # Partition by partition, so that an overloaded member gives up a part of every subtopology.
    tasks = sorted(
        ((name, index) for name, count in task_counts.items() for index in range(count)),
        key=lambda task: task[::-1],
    )
    owners = {task: [name] for name in members for task in sorted(members[name].tasks.active)}
    preferences = (owners, _state_holders(members))
    placement = _Placement({name: member.process_id for name, member in members.items()})
    active = placement.place(tasks, preferences)
    copies = min(standby_count, len({each.process_id for each in members.values()}) - 1)
    standbys = [task for task in reversed(tasks) if task[0] in stateful for _ in range(copies)]
    standby = placement.place(standbys, preferences)
    return {name: Tasks(frozenset(active[name]), frozenset(standby[name])) for name in members}


def _state_holders(members: Mapping[str, Candidate]) -> dict[Task, list[str]]:
    """Return the members with state of each task: standbys first, then by falling offset."""
    ranked = sorted(
        (task not in member.tasks.standby, -member.offsets.get(task, 0), name, task)
        for name, member in members.items()
        for task in sorted(member.tasks.standby.union(member.offsets))
    )
    holders: dict[Task, list[str]] = {}
    for *_, name, task in ranked:
        holders.setdefault(task, []).append(name)
    return holders


class _Placement:
    """The load of each member and the tasks of each process, as copies of tasks are placed."""

    def __init__(self, processes: Mapping[str, str]) -> None:
        self._processes = processes  # by member id
        self._loads = dict.fromkeys(processes, 0)
        self._taken: set[tuple[str, Task]] = set()

    def place(
        self, tasks: list[Task], preferences: Iterable[Mapping[Task, list[str]]]
    ) -> Mapping[str, list[Task]]:
        """Place one copy for each entry: on a preferred member with room, else the least loaded."""
        loads = self._loads
        placed: dict[str, list[Task]] = defaultdict(list)
        # In an even distribution, `spare` more members have one task above the `share`.
        share, spare = divmod(sum(loads.values()) + len(tasks), len(loads))
        spare -= sum(load > share for load in loads.values())
        for preferred in preferences:
            remaining = []
            for task in tasks:
                for name in preferred.get(task, ()):
                    if loads[name] < share + (spare > 0) and self._take(name, task):
                        placed[name].append(task)
                        spare -= loads[name] > share
                        break
                else:
                    remaining.append(task)
            tasks = remaining
        self._deal(sorted(tasks), placed)
        return placed

    def _deal(self, tasks: list[Task], placed: Mapping[str, list[Task]]) -> None:
        # Ties go to the first thread of each process, then to the second, to use all machines.
        threads: Counter[str] = Counter()
        queue = []
        for name in sorted(self._loads, key=lambda each: (-self._loads[each], each)):
            threads[self._processes[name]] += 1
            queue.append((self._loads[name], threads[self._processes[name]], name))
        heapify(queue)
        for task in tasks:
            tried = [heappop(queue)]
            while not self._take(tried[-1][2], task):  # there are no more copies than processes
                tried.append(heappop(queue))
            placed[tried[-1][2]].append(task)
            for _, thread, name in tried:
                heappush(queue, (self._loads[name], thread, name))

    def _take(self, name: str, task: Task) -> bool:
        """Count a task for a member. Return False if its process has the task already."""
        copy = (self._processes[name], task)
        if copy in self._taken:
            return False
        self._taken.add(copy)
        self._loads[name] += 1
        return True
