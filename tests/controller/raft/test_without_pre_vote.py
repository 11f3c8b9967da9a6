"""Elections and static voters in a release without pre-votes, such as 3.9."""

import pytest

from kbroker.broker.node.quorum_config import raft_config
from kbroker.config import BrokerConfig
from kbroker.controller.raft.effects import Flushed
from kbroker.controller.raft.log import LogPosition
from kbroker.controller.raft.messages import Fetch, FetchReply, Known, Refusal, UpdateVoter, Vote
from kbroker.controller.raft.roles import Candidate, ElectionState, Follower

from .lone_node import ONE, TWO, LoneNode, log_of
from .network import endpoints_of

OLD = raft_config(BrokerConfig({"kbroker.release": "3.9"}))
NEW = raft_config(BrokerConfig({}))


def test_a_voter_becomes_a_candidate_without_asking_for_pre_votes():
    lone = LoneNode(config=OLD)
    effects = lone.time_out()
    assert effects.persist == ElectionState(epoch=1, voted=ONE)
    assert [(each.message.epoch, each.message.pre_vote) for each in effects.ask] == [(1, False)] * 2
    lone.vote(2)
    assert lone.node.is_leader


def test_a_starting_voter_looks_for_the_leader_before_it_stands():
    lone = LoneNode(config=OLD)
    assert lone.node.role.deadline_ms == 250
    reply = FetchReply(Known(4, 2, endpoints_of(2)), Refusal.FENCED_LEADER_EPOCH)
    lone.hear(Fetch, lone.last_asked(Fetch), reply)
    assert isinstance(lone.node.role, Follower)
    assert not any(kind is Vote for kind, _ in lone.asked)


@pytest.mark.parametrize(
    ("config", "end_offset", "stands_soon"), [(OLD, 4, True), (OLD, 5, False), (NEW, 4, False)]
)
def test_a_voter_stands_soon_after_a_candidate_with_a_shorter_log(config, end_offset, stands_soon):
    lone = LoneNode(stored=ElectionState(epoch=1, leader_id=3), log=log_of((1, 5)), config=config)
    reply = lone.ask(Vote(2, TWO, ONE, LogPosition(1, end_offset), pre_vote=False))
    assert reply.granted is (end_offset == 5)
    assert (lone.node.role.deadline_ms <= 250) is stands_soon


def test_a_rejected_candidate_lets_the_other_voters_stand_first():
    lone = LoneNode(config=OLD)
    lone.time_out()
    lone.vote(2, granted=False)
    lone.hear_nothing(Vote, 3)
    assert isinstance(lone.node.role, Candidate)
    assert 250 <= lone.node.role.deadline_ms - lone.now_ms <= 500


def pauses_after_split_votes(lone, count):
    """Let both other voters reject each candidacy, and return the pauses that follow."""
    pauses = []
    for _ in range(count):
        lone.time_out()
        for voter in (2, 3):
            lone.vote(voter, granted=False)
        pauses.append(lone.node.role.deadline_ms - lone.now_ms)
    return pauses


def test_repeated_split_votes_lengthen_the_pause_until_a_record_is_committed():
    lone = LoneNode(config=OLD)
    pauses = pauses_after_split_votes(lone, 40)
    assert max(pauses[:2]) <= 500
    assert 3000 < max(pauses) <= 4500
    lone.time_out()
    lone.vote(2)
    lone.node._log_state.set_high_watermark(1)
    assert max(lone.node._timeouts.election_deadline(0) for _ in range(20)) <= 2000


def test_a_follower_stands_only_after_two_fetches_in_a_row_have_failed():
    lone = LoneNode(stored=ElectionState(epoch=1, leader_id=2), config=OLD)
    for _ in range(2):
        lone.hear(Fetch, 2, FetchReply(lone.known(2)))
        lone.hear_nothing(Fetch, 2)
        lone.wait_for(Fetch)
        assert isinstance(lone.node.role, Follower)
    lone.hear_nothing(Fetch, 2)
    lone.time_out()
    assert isinstance(lone.node.role, Candidate)
    assert lone.now_ms == 2 * OLD.retry_backoff_ms


def test_a_follower_that_waits_for_its_own_flush_does_not_stand():
    log = log_of((1, 5))
    lone = LoneNode(stored=ElectionState(epoch=1, leader_id=2), log=log, config=OLD)
    lone.hear(Fetch, 2, FetchReply(lone.known(2)))
    log.flushed_offset = 4
    while lone.now_ms < 5000:
        lone.wait()
        assert isinstance(lone.node.role, Follower)
    flushed_ms = lone.now_ms = lone.now_ms + 500
    lone.step(Flushed(5))
    lone.time_out()
    assert isinstance(lone.node.role, Candidate)
    assert lone.now_ms == flushed_ms + OLD.fetch_timeout_ms


@pytest.mark.parametrize(("config", "is_told"), [(OLD, False), (NEW, True)])
def test_a_static_voter_describes_itself_only_if_the_quorum_can_be_upgraded(config, is_told):
    lone = LoneNode(stored=ElectionState(epoch=1, leader_id=2), config=config)
    lone.hear(Fetch, 2, FetchReply(lone.known(2)))
    assert ((UpdateVoter, 2) in lone.asked) is is_told
