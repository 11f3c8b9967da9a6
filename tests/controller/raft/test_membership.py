"""The voter set: its history in log and snapshots, its changes, and leader discovery."""

import pytest

from kbroker.controller.features import KRAFT_VERSION
from kbroker.controller.raft.control import ControlType, read_quorum_records
from kbroker.controller.raft.effects import (
    Append,
    Asked,
    ChangeMembership,
    Flushed,
    Resign,
    Unwritten,
)
from kbroker.controller.raft.log import LogPosition
from kbroker.controller.raft.messages import (
    BeginQuorumEpoch,
    BeginQuorumEpochReply,
    Fetch,
    FetchedBatch,
    FetchReply,
    Known,
    Refusal,
    UpdateVoter,
    UpdateVoterReply,
    Vote,
)
from kbroker.controller.raft.roles import (
    Candidate,
    ElectionState,
    Follower,
    Prospective,
    Resigned,
    Unattached,
)
from kbroker.controller.raft.timeouts import RaftConfig
from kbroker.controller.raft.voters import (
    KRAFT_VERSIONS,
    NO_QUORUM_RECORDS,
    Endpoint,
    Membership,
    MembershipHistory,
    QuorumRecords,
    ReplicaKey,
    Voter,
    VoterSet,
)
from tests.controller.parts import LEVELS

from .lone_node import FOUR, ONE, THREE, TWO, LoneNode, log_of, voters_of
from .network import CONFIG, Quorum, endpoints_of, voter_set

KEYS = {i: ReplicaKey(i, b"directory of %3d" % i) for i in range(1, 8)}


def named(*ids: int) -> VoterSet:
    return voter_set(*(KEYS[i] for i in ids))


def records_of(*ids: int) -> QuorumRecords:
    return QuorumRecords(1, named(*ids))


def dynamic(*ids: int, offset: int = -1) -> MembershipHistory:
    """Build a history with these dynamic voters, from formatting or from the log at `offset`."""
    history = MembershipHistory(VoterSet({}))
    history.start_over_at(offset + 1, records_of(*ids))
    return history


def test_raft_and_the_feature_table_support_the_same_kraft_versions() -> None:
    assert LEVELS.supported[KRAFT_VERSION] == KRAFT_VERSIONS


# History


def test_the_voter_set_is_looked_up_by_offset_and_reverts_on_truncation() -> None:
    history = MembershipHistory(voters_of(3))
    history.note(5, records_of(1, 2, 3))
    history.note(7, NO_QUORUM_RECORDS)
    history.note(9, QuorumRecords(voters=named(1, 2)))
    static = Membership(0, voters_of(3))
    assert [history.at(offset) for offset in (0, 5, 6, 9, 10)] == [
        static,
        static,
        Membership(1, named(1, 2, 3)),
        Membership(1, named(1, 2, 3)),
        Membership(1, named(1, 2)),
    ]
    history.truncate_to(9)
    assert history.latest == Membership(1, named(1, 2, 3))
    history.truncate_to(5)
    assert history.latest == static


def test_advancing_the_log_start_drops_old_voter_sets_but_keeps_the_latest() -> None:
    history = dynamic(1)
    history.note(5, records_of(1, 2))
    history.note(9, records_of(1, 2, 3))
    history.advance_start(9)
    assert history.at(9).voters == named(1, 2)
    history.advance_start(20)
    assert history.at(20).voters == named(1, 2, 3)
    assert history.latest_offset == 9


def test_a_snapshot_without_a_voters_record_falls_back_to_the_static_voters() -> None:
    history = MembershipHistory(voters_of(3))
    history.note(5, records_of(1, 2))
    history.start_over_at(40, NO_QUORUM_RECORDS)
    assert history.latest == Membership(0, voters_of(3))


def test_a_follower_adopts_voters_from_the_log_and_reverts_them_on_truncation() -> None:
    follows = LoneNode(stored=ElectionState(epoch=5, leader_id=2))
    batches = (FetchedBatch(5, 0, 1), FetchedBatch(5, 1, 3, records_of(2, 3)))
    follows.hear(Fetch, 2, FetchReply(follows.known(2), batches=batches, records=b"x"))
    follows.step(Flushed(3))
    assert (follows.node.voters, follows.node.is_voter) == (named(2, 3), False)
    follows.ask(BeginQuorumEpoch(6, 3, ONE, endpoints_of(3)))
    for _ in ("the comparison of an observer's last batch", "the fetch"):
        follows.hear(Fetch, 3, FetchReply(follows.known(3), diverging=LogPosition(5, 1)))
    assert (follows.node.voters, follows.node.kraft_version) == (voters_of(3), 0)


# Formatted directories


def test_the_first_leader_writes_the_bootstrap_voter_set_into_the_log() -> None:
    lone = LoneNode(key=KEYS[1], history=dynamic(1))
    (batch,) = lone.effects.append
    assert batch.control_types == (
        ControlType.LEADER_CHANGE,
        ControlType.KRAFT_VERSION,
        ControlType.KRAFT_VOTERS,
    )
    assert read_quorum_records(batch.control_types, batch.values) == records_of(1)
    again = LoneNode(key=KEYS[1], history=dynamic(1, offset=0))
    assert again.effects.append[0].control_types == (ControlType.LEADER_CHANGE,)


# Static voters become dynamic


def test_a_leader_knows_the_static_voter_set_once_every_voter_has_sent_update_voter() -> None:
    leads = LoneNode(key=KEYS[1])
    leads.lead()
    assert leads.node.leader_state is not None
    for node_id in (2, 3):
        assert leads.node.leader_state.described_voters() is None
        voter = Voter(KEYS[node_id], endpoints_of(node_id))
        assert leads.ask(UpdateVoter(1, voter)) == UpdateVoterReply(leads.known(1))
    assert leads.node.leader_state.described_voters() == named(1, 2, 3)
    stranger = UpdateVoter(1, Voter(KEYS[7], endpoints_of(7)))
    assert leads.ask(stranger) == UpdateVoterReply(leads.known(1), Refusal.VOTER_NOT_FOUND)


def test_a_static_voter_sends_update_voter_once_to_each_new_leader() -> None:
    follows = LoneNode(key=KEYS[1], stored=ElectionState(epoch=5, leader_id=2))
    assert (UpdateVoter, 2) not in follows.asked
    follows.hear(Fetch, 2, FetchReply(follows.known(2)))
    assert follows.sent(UpdateVoter, 2) == UpdateVoter(5, Voter(KEYS[1], endpoints_of(1)))
    follows.hear(UpdateVoter, 2, UpdateVoterReply(follows.known(2)))
    follows.hear(Fetch, 2, FetchReply(follows.known(2)))
    assert [type(each.message) for each in follows.effects.ask] == [Fetch]
    follows.ask(BeginQuorumEpoch(6, 3, ONE, endpoints_of(3)))
    follows.hear(Fetch, 3, FetchReply(follows.known(3)))
    assert follows.sent(UpdateVoter, 3).epoch == 6


def test_a_dynamic_voter_reports_its_changed_endpoints_to_the_leader() -> None:
    history = dynamic(1, 2, 3)
    moved = Voter(KEYS[1], (("CONTROLLER", Endpoint("elsewhere", 1)),))
    history.note(0, QuorumRecords(voters=history.latest.with_voter(moved).voters))
    follows = LoneNode(key=KEYS[1], stored=ElectionState(epoch=5, leader_id=2), history=history)
    follows.hear(Fetch, 2, FetchReply(follows.known(2)))
    assert follows.sent(UpdateVoter, 2).voter == Voter(KEYS[1], endpoints_of(1))
    leads = leader_of(1, 2, 3)
    moved = Voter(KEYS[2], (("CONTROLLER", Endpoint("elsewhere", 1)),))
    assert leads.ask(UpdateVoter(leads.node.epoch, moved)).refusal is Refusal.NONE
    assert leads.node.voters.get(2) == moved
    again = UpdateVoter(leads.node.epoch, Voter(KEYS[3], endpoints_of(7)))
    assert leads.ask(again).refusal is Refusal.REQUEST_TIMED_OUT


def test_a_leader_writes_its_changed_endpoints_into_the_log() -> None:
    history = dynamic(1, 2, 3)
    moved = Voter(KEYS[1], (("CONTROLLER", Endpoint("elsewhere", 1)),))
    history.note(0, QuorumRecords(voters=history.latest.with_voter(moved).voters))
    leads = LoneNode(key=KEYS[1], history=history, log=log_of((1, 1)))
    (batch,) = leads.lead().append
    assert read_quorum_records(batch.control_types, batch.values) == records_of(1, 2, 3)
    assert leads.node.history.latest == Membership(1, named(1, 2, 3))
    assert not leads.node.may_change_voters


def test_a_different_listener_order_does_not_trigger_update_voter() -> None:
    """Apache Kafka orders them differently, and would log every UpdateVoter, forever."""
    listeners = (*endpoints_of(1), ("SECOND", Endpoint("node1", 9094)))
    voters = dynamic(1, 2, 3).latest.with_voter(Voter(KEYS[1], listeners[::-1])).voters
    history = dynamic(1, 2, 3)
    history.note(0, QuorumRecords(voters=voters))
    stored = ElectionState(epoch=5, leader_id=2)
    follows = LoneNode(
        key=KEYS[1], stored=stored, log=log_of((5, 1)), history=history, endpoints=listeners
    )
    follows.hear(Fetch, 2, FetchReply(follows.known(2)))
    assert (UpdateVoter, 2) not in follows.asked


# Changes


def leader_of(*ids: int) -> LoneNode:
    """Return node 1 as the leader of these voters, with the first record of its epoch committed."""
    leads = LoneNode(key=KEYS[1], history=dynamic(*ids))
    if len(ids) > 1:
        leads.lead()
    commit(leads, *ids)
    return leads


def commit(leads: LoneNode, *ids: int) -> None:
    """Let these nodes replicate the leader's whole log."""
    last_epoch, offset = leads.node.log.end
    if 1 in ids:
        leads.step(Flushed(offset))
    for node_id in ids:
        if node_id != 1:
            fetch = Fetch(leads.node.epoch, KEYS[node_id], offset, last_epoch)
            leads.step(Asked(node_id, fetch))


def test_voters_change_one_at_a_time_and_not_before_the_epoch_has_a_committed_record() -> None:
    leads = LoneNode(key=KEYS[1], history=dynamic(1, 2, 3))
    leads.lead()
    assert not leads.node.may_change_voters
    commit(leads, 1, 2)
    assert leads.node.may_change_voters
    leads.step(ChangeMembership(leads.node.history.latest.without_voter(3)))
    assert leads.node.voters == named(1, 2)
    assert not leads.node.may_change_voters
    with pytest.raises(AssertionError):
        leads.step(ChangeMembership(leads.node.history.latest.without_voter(2)))
    commit(leads, 1, 2)
    assert leads.node.may_change_voters


def test_a_new_voter_counts_as_soon_as_it_is_in_the_log() -> None:
    leads = leader_of(1)
    commit(leads, 4)  # as an observer
    new = Voter(KEYS[4], endpoints_of(4))
    before = leads.node.log.end_offset
    leads.step(ChangeMembership(leads.node.history.latest.with_voter(new)))
    commit(leads, 1)
    assert leads.node.high_watermark == before
    assert leads.node.deadline_ms > leads.now_ms
    commit(leads, 4)
    assert leads.node.high_watermark == leads.node.log.end_offset


def test_a_removed_leader_keeps_leading_until_its_removal_is_committed() -> None:
    leads = leader_of(1, 2, 3)
    leads.step(ChangeMembership(leads.node.history.latest.without_voter(1)))
    commit(leads, 1, 2)
    assert leads.node.is_leader
    commit(leads, 3)
    assert isinstance(leads.node.role, Resigned)
    assert leads.node.role.successors == (KEYS[2], KEYS[3])


def test_a_voter_whose_removal_is_uncommitted_still_runs_for_election() -> None:
    """Node 1 removed itself from a quorum of two, and crashed before node 2 fetched that. Node 2
    needs the vote of node 1, which has the longer log, so only node 1 can be elected.
    """
    history = dynamic(1, 2)
    history.note(5, records_of(2))
    removed = LoneNode(key=KEYS[1], history=history)
    assert not removed.node.is_voter
    removed.time_out()
    assert isinstance(removed.node.role, Prospective)
    assert removed.node.role.granted == frozenset()
    removed.vote(2)
    assert isinstance(removed.node.role, Candidate)
    removed.vote(2)
    assert removed.node.is_leader


def test_a_voter_whose_removal_is_committed_does_not_run_for_election() -> None:
    history = dynamic(1, 2)
    history.note(5, records_of(2))
    removed = LoneNode(key=KEYS[1], history=history)
    removed.node._log_state.high_watermark = 6
    for _ in range(10):
        removed.wait()
    assert isinstance(removed.node.role, Unattached)


def test_a_quorum_grows_from_one_voter_to_three_and_then_removes_the_first() -> None:
    quorum = Quorum(1, seed=1, observers=3, is_dynamic=True)
    quorum.settle(5_000)
    for node_id in (2, 3, -1):
        leader = quorum.leader
        assert leader is not None
        new = leader.history.latest.without_voter(1)
        if node_id > 0:
            voter = Voter(quorum.keys[node_id], endpoints_of(node_id))
            new = leader.history.latest.with_voter(voter)
        quorum.change_membership(leader.local.id, new)
        quorum.settle(5_000)
    quorum.crash(1)
    assert quorum.propose(b"x")
    quorum.settle(5_000)
    assert {tuple(sorted(each.voters.ids)) for each in quorum.nodes.values()} == {(2, 3)}


# Finding the leader


def test_a_leader_missing_from_the_voter_set_is_followed_at_the_endpoint_in_a_response() -> None:
    stands = LoneNode()
    stands.time_out()
    known = Known(6, 4, endpoints_of(4))
    stands.hear(Vote, 2, UpdateVoterReply(known))  # any reply will do
    assert isinstance(stands.node.role, Follower)
    assert stands.asked[Fetch, 4].to == Endpoint("node4", 9093)
    assert stands.ask(Vote(6, FOUR, ONE, LogPosition(0, 0), True)).known == known


def test_a_node_that_knows_only_the_leaders_id_fetches_until_it_learns_the_endpoint() -> None:
    looks = LoneNode(stored=ElectionState(epoch=5, leader_id=4))
    assert isinstance(looks.node.role, Unattached)
    node_id = looks.last_asked(Fetch)
    looks.hear(Fetch, node_id, FetchReply(Known(5, 4), Refusal.NOT_LEADER_OR_FOLLOWER))
    assert isinstance(looks.node.role, Unattached)
    looks.wait()
    assert looks.now_ms == RaftConfig().election_timeout_ms // 10
    node_id = looks.last_asked(Fetch)
    found = FetchReply(Known(5, 4, endpoints_of(4)), Refusal.NOT_LEADER_OR_FOLLOWER)
    looks.hear(Fetch, node_id, found)
    assert isinstance(looks.node.role, Follower)


def test_a_node_that_finds_the_leader_by_fetching_from_it_becomes_its_follower() -> None:
    looks = LoneNode(stored=ElectionState(epoch=5, leader_id=4))
    node_id = looks.last_asked(Fetch)
    reply = FetchReply(Known(5, 4, endpoints_of(4)), read_from=0, records=b"x")
    looks.hear(Fetch, node_id, reply)
    assert isinstance(looks.node.role, Follower)
    assert looks.effects.append_fetched == b""


def test_a_node_without_voters_finds_the_leader_through_the_bootstrap_servers() -> None:
    config = RaftConfig(bootstrap_servers=(Endpoint("node7", 9093),))
    looks = LoneNode(key=KEYS[4], voter_set=VoterSet({}), config=config)
    looks.hear(Fetch, 7, FetchReply(Known(5, 2, endpoints_of(2)), Refusal.FENCED_LEADER_EPOCH))
    assert looks.sent(Fetch, 2).epoch == 5


def test_a_voter_whose_fellow_voters_are_all_replaced_finds_the_new_ones() -> None:
    """While node 3 was down, the voters 1, 2 and 3 were replaced by 4, 5 and 6. Node 1 knows the
    leader.
    """
    quorum = Quorum(3, seed=1, observers=3, is_dynamic=True)
    quorum.settle(5_000)
    quorum.crash(3)
    for new, old in ((4, 3), (5, 2), (6, 1)):
        for node_id in (new, old):
            quorum.run(1_000)
            leader = quorum.leader
            assert leader is not None
            changed = leader.history.latest.without_voter(node_id)
            if node_id == new:
                voter = Voter(quorum.keys[new], endpoints_of(new))
                changed = leader.history.latest.with_voter(voter)
            quorum.change_membership(leader.local.id, changed)
    quorum.run(1_000)
    quorum.crash(2)
    quorum.start(3)
    quorum.settle(5_000)
    assert quorum.nodes[3].voters.ids == {4, 5, 6}


def test_a_node_wrongly_named_as_leader_in_a_response_stays_unattached() -> None:
    looks = LoneNode(
        key=KEYS[4],
        voter_set=VoterSet({}),
        config=CONFIG._replace(bootstrap_servers=(Endpoint("node7", 9093),)),
    )
    looks.hear(Fetch, 7, FetchReply(Known(5, 4, endpoints_of(4)), Refusal.FENCED_LEADER_EPOCH))
    assert (looks.node.epoch, looks.node.leader_id) == (5, None)
    looks.step(Resign())
    assert isinstance(looks.node.role, Unattached)


def test_no_vote_request_is_sent_to_a_voter_without_endpoints() -> None:
    stands = LoneNode(voter_set=VoterSet({1: Voter(ONE), 2: Voter(TWO), 3: Voter(THREE)}))
    stands.time_out()
    assert isinstance(stands.node.role, Prospective)
    assert stands.asked == {}


def test_a_leader_does_not_busy_loop_on_a_voter_without_endpoints() -> None:
    leads = LoneNode(voter_set=VoterSet({**{v.key.id: v for v in voters_of(2)}, 3: Voter(THREE)}))
    leads.lead()
    leads.hear(BeginQuorumEpoch, 2, BeginQuorumEpochReply(leads.known(1)))
    assert leads.node.deadline_ms > leads.now_ms


# Removed voters whose epoch is above the leader's


@pytest.mark.parametrize("key", [KEYS[2], ReplicaKey(-1)])
def test_a_fetch_with_a_higher_epoch_is_refused_and_does_not_raise_the_leaders(key):
    leads = leader_of(1)
    epoch = leads.node.epoch
    assert leads.ask(Fetch(9, key, 0, 0)).refusal is Refusal.UNKNOWN_LEADER_EPOCH
    assert (leads.node.is_leader, leads.node.epoch) == (True, epoch)


def test_without_pre_votes_a_candidate_finds_a_leader_that_is_not_among_its_voters():
    config = RaftConfig(has_pre_vote=False, bootstrap_servers=(Endpoint("node4", 9093),))
    stands = LoneNode(key=KEYS[1], history=dynamic(1, 2), config=config)
    stands.time_out()
    stands.asked.clear()
    while (Fetch, 4) not in stands.asked:
        assert stands.now_ms < 60_000
        stands.wait()
    assert isinstance(stands.node.role, Candidate)
    stands.hear(Fetch, 4, FetchReply(stands.known(4)))
    assert isinstance(stands.node.role, Follower)


def test_a_sole_voter_commits_alone_again_after_an_added_voter_could_not_be_written() -> None:
    lone = LoneNode(key=KEYS[1], history=dynamic(1))
    lone.step(Flushed(lone.node.log.end_offset))
    end_offset = lone.node.log.end_offset
    lone.step(ChangeMembership(Membership(1, named(1, 2))))
    lone.step(Unwritten(end_offset))
    lone.step(Append([b"record"]))
    assert lone.step(Flushed(end_offset + 1)).commit == end_offset + 1
