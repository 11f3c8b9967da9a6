"""Diverged logs converge after any history of elections (KIP-101, KIP-279)."""

import random
from itertools import takewhile

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kbroker.broker.replication.divergence import Cut, truncation_offset
from kbroker.storage.checkpoint.leader_epoch_cache import LeaderEpochCache
from tests.kbroker.broker.partitions.topic_logs import new_topic_logs
from tests.sim.simulator.disk import SimDisk

REPLICAS = 3
ROUNDS_MAX = 10  # one round per election is more than enough

Log = list[tuple[int, int]]  # each record's epoch, and its number within that epoch


def epochs_of(log: Log, *others: tuple[int, int]) -> LeaderEpochCache:
    """Build the epoch cache of this log. `others` are further (epoch, start offset) pairs."""
    epochs = LeaderEpochCache(SimDisk(random.Random(1)), "/", is_new=True)
    for offset, (epoch, _) in enumerate(log):
        epochs.assign(epoch, offset, write=False)
    for epoch, start_offset in others:
        epochs.assign(epoch, start_offset, write=False)
    return epochs


def common(one: Log, other: Log) -> int:
    """Return the length of the common prefix."""
    return sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], zip(one, other, strict=False)))


@st.composite
def histories(draw: st.DrawFn) -> list[Log]:
    """Generate the logs of the replicas after some elections.

    In each epoch a leader writes, and each other replica copies part of its log, or nothing.
    """
    logs: list[Log] = [[] for _ in range(REPLICAS)]
    for epoch in range(draw(st.integers(1, ROUNDS_MAX - 2))):
        leader = draw(st.integers(0, REPLICAS - 1))
        logs[leader] = logs[leader] + [(epoch, i) for i in range(draw(st.integers(0, 3)))]
        for i, log in enumerate(logs):
            if i != leader and draw(st.booleans()):
                shared = common(log, logs[leader])
                got = draw(st.integers(shared, len(logs[leader])))
                logs[i] = logs[leader][:got]
    return logs


@pytest.mark.slow
@given(histories())
def test_a_follower_truncates_to_exactly_its_common_prefix_with_the_leader(logs: list[Log]) -> None:
    leader, follower = logs[0], logs[1]
    epoch = ROUNDS_MAX  # in which the first of them leads from now on
    of_leader = epochs_of(leader, (epoch, len(leader)))
    shared = common(leader, follower)
    for _ in range(ROUNDS_MAX):
        last = follower[-1][0] if follower else -1
        found = of_leader.end_offset_for(last, len(leader))
        if not follower or (found.leader_epoch == last and found.end_offset >= len(follower)):
            break  # nothing diverges
        end_offset = truncation_offset(epochs_of(follower), len(follower), *found)
        assert end_offset < len(follower), "it would ask the same again"
        follower = follower[:end_offset]
    assert follower == leader[:shared]


@pytest.mark.parametrize(
    ("starts", "end", "answer", "expected"),
    [
        ([(1, 0), (3, 5)], 9, (3, 7), 7),  # it has more of that epoch than the leader
        ([(1, 0), (3, 5)], 9, (3, 12), 9),  # it has less of that epoch
        ([(1, 0), (3, 5), (4, 7)], 9, (3, 12), 7),  # it has less, followed by a later epoch
        ([(1, 0), (3, 5)], 9, (2, 4), 5),  # it lacks that epoch, so older ones stay
        ([(3, 5)], 9, (2, 4), 4),  # it has no epoch that old
        ([(3, 5)], 9, (2, 7), 5),
        ([], 9, (2, 7), 7),  # it knows no epochs
        ([], 9, (2, 12), 9),
    ],
)
def test_the_truncation_offset_is_the_lower_of_the_two_epoch_end_offsets(
    starts: list[tuple[int, int]], end: int, answer: tuple[int, int], expected: int
) -> None:
    assert truncation_offset(epochs_of([], *starts), end, *answer) == expected


async def test_an_unexpected_error_in_a_truncation_wakes_waiters_and_takes_the_log_offline() -> (
    None
):
    def step() -> None:
        raise MemoryError

    partition = (await new_topic_logs({})).partition
    cut = Cut(partition, iter([step]))
    with pytest.raises(MemoryError):
        await cut.go_on()
    assert cut.ended.is_set()
    assert partition.offline
