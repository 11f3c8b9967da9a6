"""The sticky assignor keeps its rules while members come and go."""

import random
from collections import Counter

import pytest

from kbroker.broker.coordinators.group.streams.assignor import Candidate, assign

from .streams_group import tasks


@pytest.mark.parametrize("seed", range(20))
def test_streams_task_assignments_are_complete_balanced_and_sticky(seed):
    rng = random.Random(seed)
    counts, standbys = {"0": rng.randint(1, 12), "1": rng.randint(1, 12)}, seed % 3
    every = [(name, index) for name in counts for index in range(counts[name])]
    members = {}
    for step in range(15):
        if len(members) > 1 and rng.random() < 0.4:
            del members[rng.choice(list(members))]
        else:
            members[f"m{step}"] = Candidate(rng.choice("abcd"), tasks(), {})
        result = assign(members, counts, {"0"}, standbys)

        assert sorted(task for each in result.values() for task in each.active) == every
        loads = [len(each.active) for each in result.values()]
        assert max(loads) - min(loads) <= 1
        copies = min(standbys, len({each.process_id for each in members.values()}) - 1)
        found = Counter(task for each in result.values() for task in each.standby)
        assert found == Counter({task: copies for task in every if task[0] == "0"})
        placed = [(members[n].process_id, t) for n in result for role in result[n] for t in role]
        assert len(placed) == len(set(placed))
        for name, member in members.items():
            old, new = member.tasks.active, result[name].active
            assert old <= new or new <= old
            members[name] = member._replace(tasks=result[name])


def test_a_task_goes_to_its_standby_or_else_to_the_member_with_the_most_state():
    members = {
        "a": Candidate("a", tasks(), {("0", 0): 99, ("0", 1): 1}),
        "b": Candidate("b", tasks(), {("0", 1): 2}),
        "c": Candidate("c", tasks(standby=[0]), {}),
    }
    assert assign(members, {"0": 2}, {"0"}, 0) == {"a": tasks(), "b": tasks([1]), "c": tasks([0])}


def test_fewer_tasks_than_members_are_spread_over_different_processes():
    members = {name: Candidate(name[0], tasks(), {}) for name in ("a1", "a2", "b1", "b2")}
    result = assign(members, {"0": 2}, (), 0)
    assert [name for name in result if result[name].active] == ["a1", "b1"]
