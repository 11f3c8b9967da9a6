"""Elections, by the rules of Raft and of KIP-996."""

import pytest

from kbroker.controller.raft.control import ControlType
from kbroker.controller.raft.effects import Append, Flushed, Resign
from kbroker.controller.raft.leader_state import LeaderState
from kbroker.controller.raft.log import LogPosition
from kbroker.controller.raft.messages import (
    BeginQuorumEpoch,
    BeginQuorumEpochReply,
    EndQuorumEpoch,
    EndQuorumEpochReply,
    Fetch,
    FetchReply,
    Known,
    Refusal,
    Vote,
    VoteReply,
)
from kbroker.controller.raft.roles import (
    Candidate,
    ElectionState,
    Follower,
    Leader,
    Prospective,
    Resigned,
    Unattached,
)
from kbroker.controller.raft.timeouts import RaftConfig
from kbroker.controller.raft.voters import ReplicaKey, VoterSet

from .lone_node import LONG_MS, ONE, THREE, TWO, LoneNode, log_of
from .network import CONFIG, Quorum, endpoints_of, voter_set

START = LogPosition(0, 0)


def vote(
    epoch: int,
    log_end: LogPosition = START,
    *,
    candidate: ReplicaKey = TWO,
    voter: ReplicaKey = ONE,
    pre_vote: bool = False,
) -> Vote:
    return Vote(epoch, candidate, voter, log_end, pre_vote)


def test_a_lone_voter_leads_at_once_and_commits_when_its_first_record_is_flushed() -> None:
    lone = LoneNode(voters=1)
    effects = lone.effects
    assert isinstance(lone.node.role, Leader)
    assert effects.persist == ElectionState(epoch=1, leader_id=1)
    (batch,) = effects.append
    assert (batch.base_offset, batch.epoch) == (0, 1)
    assert batch.control_types == (ControlType.LEADER_CHANGE,)
    # As Apache Kafka 4.3.0 wrote it, and reads it: always version 0.
    assert batch.values == (bytes.fromhex("00000000000102000000010002000000010000"),)
    assert effects.flush
    assert effects.ask == []
    assert lone.node.high_watermark is None
    assert lone.step(Flushed(1)).commit == 1


@pytest.mark.parametrize("voters", [2, 3, 5])
def test_voters_that_start_together_elect_a_leader_before_the_election_timeout(voters: int) -> None:
    for seed in range(20):
        quorum = Quorum(voters, seed=seed, delay_ms=1)
        while quorum.leader is None:
            quorum.run(5)
            assert quorum.now_ms < CONFIG.election_timeout_ms


def test_a_lone_voter_commits_only_what_is_flushed() -> None:
    lone = LoneNode(voters=1)
    lone.step(Flushed(1))
    effects = lone.step(Append((b"a", b"b")))
    assert effects.append[0].base_offset == 1
    assert effects.commit is None
    assert lone.step(Flushed(3)).commit == 3


def test_a_single_voter_stays_leader_when_asked_to_resign() -> None:
    lone = LoneNode(voters=1)
    lone.step(Resign())
    assert lone.node.is_leader


def test_a_restarted_leader_never_writes_in_its_old_epoch_again() -> None:
    lone = LoneNode(1, ElectionState(epoch=4, leader_id=1), log_of((4, 7)))
    assert lone.node.epoch > 4
    assert lone.effects.append[0].base_offset == 7


def test_a_node_starts_in_its_logs_epoch_if_that_is_newer_than_the_stored_one() -> None:
    assert LoneNode(stored=ElectionState(epoch=2), log=log_of((5, 3))).node.epoch == 5


def test_a_vote_is_persisted_with_the_reply_and_survives_a_restart() -> None:
    voter = LoneNode()
    assert voter.ask(vote(1)) == VoteReply(Known(1), granted=True)
    assert voter.effects.persist == ElectionState(epoch=1, voted=TWO)
    again = LoneNode(stored=voter.effects.persist)
    assert again.ask(vote(1, candidate=THREE)) == VoteReply(Known(1), granted=False)


def test_a_vote_is_remembered_across_role_changes_within_its_epoch() -> None:
    voter = LoneNode()
    voter.ask(vote(1))
    voter.time_out()
    assert isinstance(voter.node.role, Prospective)
    voter.vote(2, granted=False)
    voter.vote(3, granted=False)
    assert isinstance(voter.node.role, Unattached)
    assert voter.ask(vote(1, candidate=THREE)) == VoteReply(Known(1), granted=False)


def test_a_candidate_with_an_older_log_gets_no_vote() -> None:
    voter = LoneNode(log=log_of((3, 5)))
    for end in (LogPosition(2, 9), LogPosition(3, 4)):
        assert voter.ask(vote(9, end)) == VoteReply(Known(9), granted=False)
    assert voter.ask(vote(9, LogPosition(3, 5))) == VoteReply(Known(9), granted=True)


def test_a_vote_request_with_a_stale_epoch_is_fenced_and_gets_the_newer_epoch() -> None:
    voter = LoneNode(stored=ElectionState(epoch=7))
    assert voter.ask(vote(6)) == VoteReply(Known(7), Refusal.FENCED_LEADER_EPOCH)


def test_a_vote_request_for_a_previous_directory_id_is_refused() -> None:
    old = ReplicaKey(1, b"old directory id")
    voter = LoneNode(key=ReplicaKey(1, b"new directory id"), voter_set=voter_set(old, TWO))
    assert not voter.node.is_voter
    assert voter.ask(vote(1, voter=old)) == VoteReply(Known(1), Refusal.INVALID_VOTER_KEY)


def test_a_pre_vote_changes_nothing_in_the_voter() -> None:
    voter = LoneNode()
    before = voter.node.role
    assert voter.ask(vote(0, pre_vote=True)) == VoteReply(Known(0), granted=True)
    assert voter.effects.persist is None
    assert voter.node.role == before


def test_a_timed_out_voter_becomes_a_candidate_only_after_winning_a_pre_vote() -> None:
    stands = LoneNode()
    stands.time_out()
    assert isinstance(stands.node.role, Prospective)
    assert stands.node.epoch == 0
    assert {each.to.host for each in stands.effects.ask} == {"node2", "node3"}
    effects = stands.vote(2)
    assert isinstance(stands.node.role, Candidate)
    assert effects.persist == ElectionState(epoch=1, voted=ONE)
    effects = stands.vote(2)
    assert isinstance(stands.node.role, Leader)
    assert effects.persist == ElectionState(epoch=1, leader_id=1)


@pytest.mark.parametrize("refusal", [Refusal.NONE, Refusal.FENCED_LEADER_EPOCH])
@pytest.mark.parametrize("leader_id", [None, 2])
def test_a_node_adopts_a_newer_epoch_from_a_vote_response(
    refusal: Refusal, leader_id: int | None
) -> None:
    stands = LoneNode()
    stands.time_out()
    effects = stands.hear(Vote, 3, VoteReply(Known(9, leader_id), refusal))
    assert (stands.node.epoch, stands.node.leader_id) == (9, leader_id)
    assert effects.persist == ElectionState(epoch=9, leader_id=leader_id)


@pytest.mark.parametrize("leader_id", [None, 2])
def test_a_prospective_node_follows_a_leader_named_in_a_vote_response_of_its_epoch(
    leader_id: int | None,
) -> None:
    stands = LoneNode(stored=ElectionState(epoch=4))
    stands.time_out()
    stands.hear(Vote, 3, VoteReply(Known(4, leader_id)))
    assert (stands.node.epoch, stands.node.leader_id) == (4, leader_id)
    assert isinstance(stands.node.role, Prospective if leader_id is None else Follower)


def test_a_voter_that_refused_a_pre_vote_is_asked_again_when_it_requests_one_itself() -> None:
    """Two voters lose their leader at almost the same time. The first to notice has the longer log,
    but is refused by the other, which still trusts the leader and can never win.
    """
    stands = LoneNode(log=log_of((1, 1)))
    stands.time_out()
    stands.vote(2, granted=False)
    assert stands.effects.ask == []
    refused = stands.ask(vote(1, candidate=TWO, pre_vote=True))
    assert isinstance(refused, VoteReply)
    assert not refused.granted
    assert [type(each.message) for each in stands.effects.ask] == [Vote]
    stands.vote(2)
    assert isinstance(stands.node.role, Candidate)


def test_a_late_pre_vote_response_does_not_count_as_a_vote() -> None:
    stands = LoneNode()
    stands.time_out()
    pre_vote = stands.asked[Vote, 3]
    stands.vote(2)
    stands.asked[Vote, 3] = pre_vote
    stands.hear(Vote, 3, VoteReply(Known(1), granted=True))
    assert stands.node.role == Candidate(1, stands.node.role.deadline_ms, ONE, frozenset({1}))


@pytest.mark.parametrize("is_there", [True, False])
def test_a_split_vote_that_cannot_be_won_is_retried_after_a_short_backoff(is_there: bool) -> None:
    waits = set()
    for seed in range(100):
        stands = LoneNode(seed=seed)
        stands.time_out()
        stands.vote(2)
        timeout_ms = stands.node.role.deadline_ms
        stands.vote(2, granted=False)
        assert stands.node.role.deadline_ms == timeout_ms  # the third voter may still grant it
        if is_there:
            stands.vote(3, granted=False)
        else:
            stands.hear_nothing(Vote, 3)
        waits.add(stands.node.role.deadline_ms - stands.now_ms)
        stands.time_out()
        assert isinstance(stands.node.role, Prospective)
    assert max(waits) <= RaftConfig().election_timeout_ms // 4
    assert len(waits) > 20  # so that the candidates do not collide again


@pytest.mark.parametrize(
    ("successors", "place"),
    [((1, 2, 4, 5), 0), ((2, 1, 4, 5), 1), ((2, 4, 1, 5), 2), ((2, 4, 5, 1), 3), ((2, 4), 2)],
)
def test_a_voter_later_in_the_successor_list_waits_longer_to_start_an_election(
    successors: tuple[int, ...], place: int
) -> None:
    waits = set()
    bound = RaftConfig().election_backoff_max_ms
    for seed in range(100):
        follows = LoneNode(voters=5, seed=seed)
        follows.ask(BeginQuorumEpoch(epoch=1, leader_id=3, voter=ONE))
        follows.ask(EndQuorumEpoch(1, 3, tuple(map(ReplicaKey, successors))))
        assert isinstance(follows.node.role, Follower)
        waits.add(follows.node.role.deadline_ms)
    if place == 0:
        assert waits == {0}
    else:
        least = min(bound * place // len(successors), bound)
        assert least <= min(waits) < least + bound // 20
        assert least + bound // 2 - bound // 20 < max(waits) <= least + bound // 2


def test_a_lost_pre_vote_does_not_raise_the_epoch() -> None:
    stands = LoneNode()
    stands.time_out()
    stands.vote(2, granted=False)
    stands.vote(3, granted=False)
    assert isinstance(stands.node.role, Unattached)
    assert stands.node.epoch == 0


def test_a_follower_that_cannot_reach_its_leader_starts_a_pre_vote_before_the_timeout() -> None:
    follows = LoneNode(stored=ElectionState(epoch=1, leader_id=2))
    follows.hear(Fetch, 2, FetchReply(follows.known(2)))
    follows.hear_nothing(Fetch, 2)
    follows.time_out()
    assert isinstance(follows.node.role, Prospective)
    assert follows.now_ms <= RaftConfig().election_timeout_ms // 20


def test_a_follower_that_loses_a_pre_vote_waits_a_full_fetch_timeout_before_the_next() -> None:
    follows = LoneNode(stored=ElectionState(epoch=1, leader_id=2))
    follows.hear(Fetch, 2, FetchReply(follows.known(2)))
    follows.hear_nothing(Fetch, 2)
    follows.time_out()
    follows.hear(Vote, 3, VoteReply(follows.known(2)))
    follows.hear(Vote, 2, VoteReply(follows.known(2)))
    assert isinstance(follows.node.role, Follower)
    began_ms = follows.now_ms
    follows.hear_nothing(Fetch, 2)
    follows.time_out()
    assert follows.now_ms == began_ms + RaftConfig().fetch_timeout_ms


def test_a_fetch_response_from_before_a_resignation_does_not_delay_the_election() -> None:
    follows = LoneNode(stored=ElectionState(epoch=1, leader_id=2))
    follows.ask(EndQuorumEpoch(1, 2, (ONE, THREE)))
    follows.hear(Fetch, 2, FetchReply(follows.known(2)))
    assert follows.node.deadline_ms == follows.now_ms
    assert follows.ask(vote(1, candidate=THREE, pre_vote=True)) == VoteReply(
        follows.known(2), granted=True
    )


def test_a_follower_refused_by_a_resigned_leader_starts_a_pre_vote_after_a_short_delay() -> None:
    follows = LoneNode(stored=ElectionState(epoch=1, leader_id=2))
    follows.hear(Fetch, 2, FetchReply(follows.known(2)))
    refused = FetchReply(follows.known(2), Refusal.NOT_LEADER_OR_FOLLOWER)
    follows.hear(Fetch, 2, refused)
    follows.time_out()
    assert isinstance(follows.node.role, Prospective)
    assert follows.now_ms == RaftConfig().election_timeout_ms // 20


def test_three_voters_elect_one_leader_that_all_nodes_follow() -> None:
    quorum = Quorum(3, seed=1, observers=1)
    quorum.run(LONG_MS)
    leader = quorum.leader
    assert leader is not None
    others = [each for each in quorum.nodes.values() if each is not leader]
    assert all(isinstance(each.role, Follower) for each in others)
    assert {each.leader_id for each in others} == {leader.local.id}
    assert {each.high_watermark for each in quorum.nodes.values()} == {leader.log.end_offset}


def test_an_isolated_node_does_not_depose_the_leader_when_it_reconnects() -> None:
    quorum = Quorum(3, seed=2)
    quorum.run(LONG_MS)
    leader = quorum.leader
    assert leader is not None
    lonely = next(i for i in quorum.nodes if i != leader.local.id)
    quorum.isolate(lonely)
    quorum.run(LONG_MS)
    quorum.cut = set()
    epoch = leader.epoch
    quorum.run(LONG_MS)
    assert quorum.leader is leader
    assert leader.epoch == epoch


def test_a_leader_without_a_majority_steps_down() -> None:
    quorum = Quorum(3, seed=3)
    quorum.run(LONG_MS)
    leader = quorum.leader
    assert leader is not None
    quorum.isolate(leader.local.id)
    quorum.run(LONG_MS)
    assert not leader.is_leader
    assert quorum.leader is not None


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.parametrize("is_asked", [True, False])
def test_a_leader_that_resigns_or_crashes_is_replaced_before_the_election_timeout(
    seed: int, is_asked: bool
) -> None:
    quorum = Quorum(3, seed, delay_ms=1)
    quorum.run(LONG_MS)
    leader = quorum.leader
    assert leader is not None
    if is_asked:
        quorum.resign(leader.local.id)
    else:
        quorum.crash(leader.local.id)
    quorum.run(CONFIG.election_timeout_ms // 2)
    assert quorum.leader is not None
    assert quorum.leader is not leader


def test_a_resigning_leader_resends_end_quorum_epoch_until_each_voter_responds() -> None:
    leader = LoneNode()
    leader.lead()
    leader.step(Resign())
    assert isinstance(leader.node.role, Resigned)
    assert leader.sent(EndQuorumEpoch, 2).successors == (TWO, THREE)
    leader.hear(EndQuorumEpoch, 2, EndQuorumEpochReply(leader.known(1)))
    leader.hear_nothing(EndQuorumEpoch, 3)
    effects = leader.wait()
    assert [(type(each.message), each.to.host) for each in effects.ask] == [
        (EndQuorumEpoch, "node3")
    ]


def test_an_observer_finds_the_leader_but_has_no_vote() -> None:
    quorum = Quorum(1, seed=5, observers=1)
    quorum.run(1_000)
    observer = quorum.nodes[2]
    assert isinstance(observer.role, Follower)
    quorum.propose(b"x")
    quorum.run(1_000)
    assert observer.high_watermark == 2
    quorum.crash(1)
    quorum.run(LONG_MS)
    assert isinstance(observer.role, Follower | Unattached)


def test_a_restarted_leader_grants_no_vote_in_its_old_epoch() -> None:
    again = LoneNode(stored=ElectionState(epoch=4, leader_id=1), log=log_of((4, 7)))
    assert isinstance(again.node.role, Unattached)
    assert again.ask(vote(4, LogPosition(3, 9))) == VoteReply(Known(5), Refusal.FENCED_LEADER_EPOCH)


def test_older_records_commit_only_together_with_a_record_of_the_leaders_epoch() -> None:
    """Figure 8 of the Raft paper: a majority has them, and they may yet be overwritten."""
    role = Leader(epoch=4, start_offset=5, granting=frozenset({1, 2}))
    leader_state = LeaderState(role, ONE, VoterSet.of(ONE, TWO, THREE), 0, 300)
    leader_state.tracker.note_local(6)
    leader_state.tracker.note_fetch(TWO, 5, 6, 1)
    assert not leader_state.advance_watermark()
    leader_state.tracker.note_fetch(TWO, 6, 6, 2)
    assert leader_state.advance_watermark()
    assert leader_state.fresh_watermark == 6


@pytest.mark.parametrize(
    ("epoch", "log_epoch", "pre_vote", "refusal"),
    [
        (5, 4, False, Refusal.NONE),
        (5, 5, False, Refusal.INVALID_REQUEST),  # no leader has written in that epoch yet
        (5, 6, False, Refusal.INVALID_REQUEST),
        (5, 5, True, Refusal.NONE),  # a pre-vote carries the current epoch
        (5, 6, True, Refusal.INVALID_REQUEST),
    ],
)
def test_a_vote_request_whose_log_epoch_is_too_new_for_its_own_epoch_is_invalid(
    epoch: int, log_epoch: int, pre_vote: bool, refusal: Refusal
) -> None:
    reply = LoneNode(log=log_of((1, 1))).ask(
        vote(epoch, LogPosition(log_epoch, 9), pre_vote=pre_vote)
    )
    assert isinstance(reply, VoteReply)
    assert (reply.refusal, reply.granted) == (refusal, refusal is Refusal.NONE)


@pytest.mark.parametrize(
    ("voter", "refusal"),
    [
        (ReplicaKey(1, b"new directory id"), Refusal.NONE),
        (ReplicaKey(1), Refusal.NONE),  # old versions do not name the directory
        (ReplicaKey(1, b"old directory id"), Refusal.INVALID_VOTER_KEY),
        (TWO, Refusal.INVALID_VOTER_KEY),
    ],
)
def test_a_new_leader_is_followed_even_if_it_names_the_wrong_voter_key(
    voter: ReplicaKey, refusal: Refusal
) -> None:
    told = LoneNode(key=ReplicaKey(1, b"new directory id"))
    reply = told.ask(BeginQuorumEpoch(epoch=3, leader_id=2, voter=voter))
    assert reply == BeginQuorumEpochReply(Known(3, 2, endpoints_of(2)), refusal)
    assert isinstance(told.node.role, Follower)
    assert (told.node.epoch, told.node.leader_id) == (3, 2)


@pytest.mark.parametrize("is_flushed", [True, False])
def test_a_restarted_follower_fetches_only_after_its_own_log_is_flushed(
    is_flushed: bool,
) -> None:
    log = log_of((4, 7))
    log.flushed_offset = 7 if is_flushed else 0
    again = LoneNode(stored=ElectionState(epoch=4, leader_id=2), log=log)
    assert again.effects.flush is not is_flushed
    if not is_flushed:
        assert again.effects.ask == []
        again.step(Flushed(7))
    asked = again.sent(Fetch, 2)
    assert (asked.epoch, asked.offset, asked.last_epoch) == (4, 7, 4)


def test_a_new_leader_resends_begin_quorum_epoch_until_each_voter_responds() -> None:
    leader = LoneNode()
    leader.lead()

    def told() -> list[str]:
        asks = leader.effects.ask
        return [each.to.host for each in asks if isinstance(each.message, BeginQuorumEpoch)]

    assert told() == ["node2", "node3"]
    leader.now_ms += 1
    leader.hear(BeginQuorumEpoch, 2, BeginQuorumEpochReply(leader.known(1)))
    leader.wait()
    assert told() == ["node3"]
