"""The server-side assignors `uniform` and `range`, as pure functions.

Both take the members by id and the partition counts by topic id. They give each partition of a
subscribed topic to exactly one of its subscribers. Racks play no part, as in Kafka.
"""

from heapq import heapify, heappop, heapreplace
from itertools import islice
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.java_order import hash_map_order, string_hash

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    Members = Mapping[str, "Subscriber"]
    Assignor = Callable[[Members, Mapping[bytes, int]], dict[str, "Assignment"]]

Assignment = dict[bytes, list[int]]  # topic id -> partitions

# Long chains of overlapping subscriptions even out slowly. The next assignment continues.
BALANCING_PASSES_MAX: Final = 16


class Subscriber(NamedTuple):
    """A member as an assignor sees it."""

    topic_ids: frozenset[bytes]
    previous: Assignment
    instance_id: str | None = None


def assign_range(members: Members, counts: Mapping[bytes, int]) -> dict[str, Assignment]:
    """Split each topic into consecutive ranges, so that topics of one size are co-partitioned."""

    def rank(member_id: str) -> tuple[bool, str]:
        # A static member keeps its ranges when it returns with another member id.
        instance_id = members[member_id].instance_id
        return instance_id is None, instance_id or member_id

    assignments: dict[str, Assignment] = {member_id: {} for member_id in members}
    indexes = list(range(max(counts.values(), default=0)))  # all topics share these objects
    for topic_id, member_ids in _subscribers(members, sorted(members, key=rank)).items():
        share, extra = divmod(counts[topic_id], len(member_ids))
        start = 0
        for position, member_id in enumerate(member_ids[: counts[topic_id]]):
            end = start + share + (position < extra)
            assignments[member_id][topic_id] = indexes[start:end]
            start = end
    return assignments


def assign_uniform(
    members: Members, counts: Mapping[bytes, int], *, favours_first: bool = False
) -> dict[str, Assignment]:
    """Even out the number of partitions per member, and move few partitions to do so.

    With `favours_first`, the first members get the extra partitions, even if those have to move.
    """
    subscriptions = {member.topic_ids for member in members.values()}
    subscribed = frozenset[bytes]().union(*subscriptions)
    plan = _Plan(members, {key: size for key, size in counts.items() if key in subscribed})
    if len(subscriptions) == 1:
        plan.fill_quotas(favours_first=favours_first)
    else:
        plan.spread(_subscribers(members, plan.loads))
    return {
        member_id: {topic_id: sorted(indexes) for topic_id, indexes in held.items() if indexes}
        for member_id, held in plan.held.items()
    }


ASSIGNORS: Final[Mapping[str, Assignor]] = {"uniform": assign_uniform, "range": assign_range}


def _subscribers(members: Members, order: Iterable[str]) -> dict[bytes, list[str]]:
    subscribers: dict[bytes, list[str]] = {}
    for member_id in order:
        for topic_id in sorted(members[member_id].topic_ids):
            subscribers.setdefault(topic_id, []).append(member_id)
    return subscribers


class _Plan:
    """A uniform assignment in progress. It starts with what is still valid of the previous one."""

    def __init__(self, members: Members, counts: Mapping[bytes, int]) -> None:
        self.free = {topic_id: set(range(size)) for topic_id, size in counts.items()}
        self.held: dict[str, Assignment] = {}
        self.loads: dict[str, int] = {}
        # In Kafka's order, which decides the members that get an extra partition.
        for member_id in hash_map_order(members, string_hash):
            member = members[member_id]
            held = self.held[member_id] = {}
            for topic_id, indexes in member.previous.items():
                if topic_id in member.topic_ids:
                    held[topic_id] = sorted(self.free[topic_id].intersection(indexes))
                    self.free[topic_id].difference_update(indexes)
            self.loads[member_id] = sum(map(len, held.values()))

    def fill_quotas(self, *, favours_first: bool) -> None:
        """Balance members that all have the same subscription, with the fewest possible moves."""
        pool = [(topic_id, i) for topic_id, free in self.free.items() for i in sorted(free)]
        share, extra = divmod(len(pool) + sum(self.loads.values()), len(self.loads))
        missing = {}
        for position, (member_id, load) in enumerate(self.loads.items()):
            quota = share
            if extra and (favours_first or load > share or len(self.loads) - position <= extra):
                quota, extra = share + 1, extra - 1
            if load < quota:
                missing[member_id] = quota - load
            elif load > quota:
                for topic_id, indexes in self.held[member_id].items():
                    pool += [(topic_id, index) for index in indexes[quota:]]
                    del indexes[quota:]
                    quota -= len(indexes)
        remaining = iter(pool)
        for member_id, size in missing.items():
            for topic_id, index in islice(remaining, size):
                self.held[member_id].setdefault(topic_id, []).append(index)

    def spread(self, subscribers: dict[bytes, list[str]]) -> None:
        """Balance members with different subscriptions."""
        # Topics with few subscribers leave the least choice, so they go first.
        topics = sorted(subscribers.items(), key=lambda each: len(each[1]))
        for topic_id, member_ids in topics:
            if self.free[topic_id]:
                lightest = self._by_load(member_ids, 1)
                for index in sorted(self.free[topic_id]):
                    self._give(lightest, topic_id, index)
        for _ in range(BALANCING_PASSES_MAX):
            if not sum(self._balance(topic_id, member_ids) for topic_id, member_ids in topics):
                return

    def _balance(self, topic_id: bytes, member_ids: list[str]) -> int:
        """Move partitions of a topic from the most to the least loaded. Return how many moved."""
        held, loads = self.held, self.loads
        fair_max = min(map(loads.__getitem__, member_ids)) + 1
        donors = [
            each for each in member_ids if loads[each] > fair_max and held[each].get(topic_id)
        ]
        if not donors:
            return 0
        lightest, heaviest = self._by_load(member_ids, 1), self._by_load(donors, -1)
        moved = 0
        while heaviest and loads[heaviest[0][1]] - loads[lightest[0][1]] > 1:
            donor = heaviest[0][1]
            loads[donor] -= 1
            self._give(lightest, topic_id, held[donor][topic_id].pop())
            moved += 1
            if held[donor][topic_id]:
                heapreplace(heaviest, (-loads[donor], donor))
            else:
                heappop(heaviest)
        return moved

    def _by_load(self, member_ids: list[str], sign: int) -> list[tuple[int, str]]:
        heap = [(sign * self.loads[each], each) for each in member_ids]
        heapify(heap)
        return heap

    def _give(self, lightest: list[tuple[int, str]], topic_id: bytes, index: int) -> None:
        member_id = lightest[0][1]
        self.held[member_id].setdefault(topic_id, []).append(index)
        self.loads[member_id] += 1
        heapreplace(lightest, (self.loads[member_id], member_id))
