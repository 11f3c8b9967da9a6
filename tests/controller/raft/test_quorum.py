"""Majorities and high watermarks against the definition, and the epoch log against a list."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kbroker.controller.raft.log import EpochLog, LogPosition
from kbroker.controller.raft.quorum import (
    OBSERVER_SESSION_TIMEOUT_MS,
    Tracker,
    is_lost,
    is_won,
    majority,
    replicated_offset,
)
from kbroker.controller.raft.voters import ReplicaKey, VoterSet


@given(st.lists(st.integers(-1, 50), min_size=1, max_size=9))
def test_the_replicated_offset_is_the_largest_that_a_majority_has_reached(ends: list[int]) -> None:
    best = max(
        offset for offset in ends if sum(end >= offset for end in ends) >= len(ends) // 2 + 1
    )
    assert replicated_offset(ends) == best


@given(st.integers(1, 15))
def test_any_two_majorities_share_a_voter(voters: int) -> None:
    assert 2 * majority(voters) > voters
    assert 2 * (majority(voters) - 1) <= voters


@given(st.integers(1, 9), st.data())
def test_an_election_is_never_both_won_and_lost(voters: int, data: st.DataObject) -> None:
    answers = data.draw(
        st.lists(st.sampled_from(["yes", "no", None]), min_size=voters, max_size=voters)
    )
    granted = {i for i, answer in enumerate(answers) if answer == "yes"}
    rejected = {i for i, answer in enumerate(answers) if answer == "no"}
    assert not (is_won(granted, voters) and is_lost(rejected, voters))
    if None not in answers:
        assert is_won(granted, voters) or is_lost(rejected, voters)


@st.composite
def epochs_and_log(draw: st.DrawFn) -> tuple[list[int], EpochLog]:
    """Draw a log, both as the epoch of every offset and as an EpochLog."""
    epochs: list[int] = []
    log = EpochLog()
    epoch = 1  # no quorum has a leader in epoch 0
    for _ in range(draw(st.integers(0, 8))):
        epoch += draw(st.integers(0, 3))
        size = draw(st.integers(1, 4))
        log.append(epoch, len(epochs), len(epochs) + size)
        epochs += [epoch] * size
    return epochs, log


@given(epochs_and_log(), st.integers(0, 30))
def test_the_end_of_an_epoch_is_where_a_larger_one_starts(
    both: tuple[list[int], EpochLog], epoch: int
) -> None:
    epochs, log = both
    below = [e for e in epochs if e <= epoch]
    expected = LogPosition(below[-1], len(below)) if below else LogPosition(0, 0)
    assert log.end_of_epoch(epoch) == expected


@given(epochs_and_log(), st.data())
def test_the_epoch_log_stays_correct_after_truncating_its_end_and_its_start(
    both: tuple[list[int], EpochLog], data: st.DataObject
) -> None:
    epochs, log = both
    end = data.draw(st.integers(0, len(epochs)))
    start = data.draw(st.integers(0, end))
    log.truncate_to(end)
    log.advance_start(LogPosition(epochs[start - 1] if start else 0, start))
    assert (log.start_offset, log.end_offset) == (start, end)
    for offset in range(start + 1, end + 1):
        assert log.epoch_at(offset) == epochs[offset - 1]
    assert log.last_epoch == (epochs[end - 1] if end else 0)


@st.composite
def two_histories(draw: st.DrawFn) -> tuple[list[int], list[int]]:
    """Draw two logs that Raft could produce, as the epoch of every offset."""
    logs: tuple[list[int], list[int]] = ([], [])
    for epoch in range(1, draw(st.integers(1, 8))):
        leads = draw(st.integers(0, 1))
        logs[leads].extend([epoch] * draw(st.integers(1, 3)))
        if draw(st.booleans()):
            logs[1 - leads][:] = logs[leads][: draw(st.integers(0, len(logs[leads])))]
    return logs


@given(two_histories())
def test_truncating_at_divergence_leads_to_a_common_prefix(
    histories: tuple[list[int], list[int]],
) -> None:
    leader_epochs, follower_epochs = histories
    leader, follower = log_with(leader_epochs), log_with(follower_epochs)
    for _ in range(len(follower_epochs) + 1):
        diverging = leader.divergence(follower.end_offset, follower.last_epoch)
        if follower.end_offset == 0 or diverging is None:
            break
        follower.truncate_to(follower.truncation_point(diverging))
    common = 0
    while common < min(len(leader_epochs), len(follower_epochs)) and (
        leader_epochs[common] == follower_epochs[common]
    ):
        common += 1
    assert follower.end_offset == common


def log_with(epochs: list[int]) -> EpochLog:
    log = EpochLog()
    for offset, epoch in enumerate(epochs):
        log.append(epoch, offset, offset + 1)
    return log


def test_the_leaders_quorum_deadline_and_replicated_offset_follow_a_majority_of_fetches() -> None:
    keys = [ReplicaKey(i) for i in (1, 2, 3)]
    tracker = Tracker(keys[0], VoterSet.of(*keys), 0, 300)
    assert tracker.quorum_deadline_ms == 300
    tracker.note_fetch(keys[1], 5, 9, 100)
    assert tracker.quorum_deadline_ms == 400
    tracker.note_local(9)
    assert tracker.replicated_offset() == 5
    assert tracker.successors() == keys[1:]


@pytest.mark.parametrize(
    ("known_directory", "replicated"),
    [(b"current", 9), (None, 9), (b"lost", -1)],
    ids=["same disk", "disk was not known", "new disk"],
)
def test_a_voter_keeps_its_progress_in_a_new_voter_set_unless_it_has_a_new_disk(
    known_directory: bytes | None, replicated: int
) -> None:
    leader, known = ReplicaKey(1, b"leader"), ReplicaKey(2, known_directory)
    tracker = Tracker(leader, VoterSet.of(leader, known), 0, 300)
    tracker.note_local(9)
    tracker.note_fetch(known, 9, 9, 100)
    tracker.change_voters(VoterSet.of(leader, ReplicaKey(2, b"current")), 200)
    assert tracker.replicated_offset() == replicated


def test_the_fetch_of_a_removed_voter_does_not_keep_a_leader_from_stepping_down() -> None:
    keys = [ReplicaKey(i) for i in (1, 2, 3, 4, 5)]
    tracker = Tracker(keys[0], VoterSet.of(*keys), 0, 300)
    tracker.note_fetch(keys[4], 9, 9, 50)
    tracker.change_voters(VoterSet.of(*keys[:4]), 100)
    tracker.note_fetch(keys[1], 9, 9, 200)
    assert tracker.quorum_deadline_ms == 400
    tracker.note_fetch(keys[2], 9, 9, 250)
    assert tracker.quorum_deadline_ms == 550


def test_a_leaders_own_log_counts_again_when_it_returns_to_the_voter_set() -> None:
    one, two = ReplicaKey(1), ReplicaKey(2)
    tracker = Tracker(one, VoterSet.of(two), 0, 300)
    tracker.note_local(9)
    tracker.note_fetch(two, 9, 9, 100)
    tracker.change_voters(VoterSet.of(one, two), 200)
    assert tracker.replicated_offset() == 9


def test_observers_do_not_count_and_are_forgotten_when_silent() -> None:
    one = ReplicaKey(1)
    tracker = Tracker(one, VoterSet.of(one), 0, 300)
    tracker.note_local(9)
    tracker.note_fetch(ReplicaKey(7), 3, 9, 100)
    assert tracker.replicated_offset() == 9
    assert tracker.quorum_deadline_ms is None
    assert tracker.follows_others
    tracker.forget_silent_observers(100 + OBSERVER_SESSION_TIMEOUT_MS - 1)
    assert [each.key for each in tracker.replicas()[1]] == [ReplicaKey(7)]
    tracker.forget_silent_observers(100 + OBSERVER_SESSION_TIMEOUT_MS)
    assert tracker.replicas()[1] == []
    assert not tracker.follows_others


@pytest.mark.parametrize(
    ("local", "voters", "expected"),
    [(1, (1,), False), (1, (1, 2), True), (1, (1, 2, 3), True), (1, (2,), True), (1, (2, 3), True)],
)
def test_a_leader_has_followers_whenever_the_voter_set_contains_another_node(
    local: int, voters: tuple[int, ...], expected: bool
) -> None:
    voter_set = VoterSet.of(*map(ReplicaKey, voters))
    assert Tracker(ReplicaKey(local), voter_set, 0, 300).follows_others is expected


def test_a_voter_that_never_fetched_has_no_last_fetch_or_caught_up_time() -> None:
    keys = [ReplicaKey(i) for i in (1, 2, 3)]
    tracker = Tracker(keys[0], VoterSet.of(*keys), 0, 300)
    tracker.note_fetch(keys[1], 0, 9, 0)
    seen = [(p.last_fetch_ms, p.last_caught_up_ms) for p in tracker.replicas()[0]]
    assert seen == [(-1, -1), (0, -1), (-1, -1)]


@pytest.mark.parametrize(
    ("fetches", "caught_up_ms"),
    [
        ([(9, 9, 100)], 100),  # (fetch offset, leader's end offset, time)
        ([(8, 9, 100)], -1),
        ([(8, 9, 100), (9, 12, 200)], 100),  # at 200 it reaches the end as of 100
        ([(8, 9, 100), (8, 12, 200)], -1),
        ([(8, 9, 100), (10, 12, 200), (12, 12, 300), (12, 15, 400)], 300),
        ([(9, 9, 100), (5, 9, 200)], 100),
    ],
)
def test_the_caught_up_time_is_when_the_leader_last_had_the_offset_that_is_fetched(
    fetches: list[tuple[int, int, int]], caught_up_ms: int
) -> None:
    keys = [ReplicaKey(i) for i in (1, 2, 3)]
    tracker = Tracker(keys[0], VoterSet.of(*keys), 0, 300)
    for offset, leader_end, now_ms in fetches:
        tracker.note_fetch(keys[1], offset, leader_end, now_ms)
    progress = tracker.replicas()[0][1]
    assert progress.last_caught_up_ms == caught_up_ms
    assert (progress.match_offset, progress.last_fetch_ms) == (fetches[-1][0], fetches[-1][2])
