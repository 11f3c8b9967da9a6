"""The assignor and the combination of state batches, against simple models."""

from collections import Counter
from itertools import pairwise
from random import Random

from kbroker.broker.coordinators.group.share.assignor import assign
from kbroker.broker.coordinators.share.batches import StateBatch, combined


def test_assignments_are_complete_balanced_and_sticky():
    rng, previous = Random(1), {}
    for _ in range(400):
        topics = {b"a": range(rng.randint(1, 5)), b"b": range(rng.randint(0, 4))}
        members = dict.fromkeys(rng.sample("ABCDEFGHIJKL", rng.randint(1, 12)), frozenset(topics))
        previous = assign(members, topics, {each: previous.get(each, []) for each in members})
        sizes = [len(share) for share in previous.values()]
        sharing = Counter(each for share in previous.values() for each in set(share))
        assert len(sharing) == sum(map(len, topics.values()))
        assert sharing.total() == sum(sizes)
        assert 1 <= min(sizes) >= max(sizes) - 1
        assert max(sharing.values()) == -(-len(members) // len(sharing))
        again = assign(members, topics, previous)
        assert all(set(previous[each]) <= set(again[each]) for each in members)


def test_members_get_only_the_topics_that_they_subscribe_to():
    members = {"x": frozenset([b"a"]), "y": frozenset([b"a", b"b"])}
    found = assign(members, {b"a": [0], b"b": [0], b"c": [0]}, {"x": [(b"b", 0)], "y": []})
    assert found == {"x": [(b"a", 0)], "y": [(b"a", 0), (b"b", 0)]}


def test_combining_state_batches_keeps_the_highest_delivery_count_and_then_state():
    def by_offset(batches, start):
        ranked = sorted(batches, key=lambda each: (each.delivery_count, each.delivery_state))
        return {at: each[2:] for each in ranked for at in range(max(start, each[0]), each[1] + 1)}

    rng = Random(1)
    for _ in range(500):
        start = rng.randrange(10)
        batches = [
            StateBatch(first, first + rng.randint(-1, 8), rng.choice((0, 2, 4)), rng.randint(1, 2))
            for first in rng.choices(range(20), k=5)
        ]
        found = combined(batches, start)
        assert by_offset(found, 0) == by_offset(batches, start)
        assert all(a[1] + (a[2:] == b[2:]) < b[0] for a, b in pairwise(found))
