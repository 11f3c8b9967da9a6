"""Raft replication: fetching records, truncation, snapshots and late responses."""

import pytest

from kbroker.controller.raft.effects import (
    Answer,
    Answered,
    Append,
    Asked,
    Condensed,
    Flushed,
    SnapshotChunk,
    SnapshotStored,
    Unwritten,
)
from kbroker.controller.raft.log import LogPosition, LostMetadata, SnapshotId
from kbroker.controller.raft.messages import (
    Fetch,
    FetchedBatch,
    FetchReply,
    FetchSnapshot,
    FetchSnapshotReply,
    Refusal,
)
from kbroker.controller.raft.roles import ElectionState, Follower, Resigned
from kbroker.controller.raft.timeouts import RaftConfig
from kbroker.controller.raft.voters import NO_QUORUM_RECORDS, ReplicaKey

from .lone_node import ONE, THREE, TWO, LoneNode, log_of

IMPATIENT = RaftConfig(request_timeout_ms=600)
SNAPSHOT, NEWER = SnapshotId(40, 3), SnapshotId(60, 4)


def follower(*epochs: tuple[int, int]) -> LoneNode:
    """Return a follower of node 2 in epoch 5."""
    stored = ElectionState(epoch=5, leader_id=2)
    return LoneNode(stored=stored, log=log_of(*epochs), config=IMPATIENT)


def leader(*epochs: tuple[int, int]) -> LoneNode:
    """Return a leader that has flushed its leader change record."""
    rig = LoneNode(log=log_of(*epochs))
    rig.lead()
    rig.step(Flushed(rig.node.log.end_offset))
    return rig


def fetch_of(rig: LoneNode, replica: ReplicaKey = TWO, end: LogPosition | None = None) -> Fetch:
    """Build a fetch at `end`, by default at the leader's log end."""
    last_epoch, offset = rig.node.log.end if end is None else end
    return Fetch(rig.node.epoch, replica, offset, last_epoch, max_wait_ms=500)


def test_a_follower_commits_nothing_while_its_log_diverges() -> None:
    """The follower has epochs 1, 2 and 4 from offsets 0, 2 and 5. The leader has 1, 3 and 5.

    Taking the high watermark from a diverging response would commit records that the next
    truncation removes.
    """
    follows = follower((1, 2), (2, 3), (4, 3))

    def hear(diverging: LogPosition | None) -> int | None:
        reply = FetchReply(follows.known(2), diverging=diverging, high_watermark=4)
        return follows.hear(Fetch, 2, reply).commit

    assert hear(LogPosition(3, 9)) is None
    assert follows.node.log.end == LogPosition(2, 5)
    assert hear(LogPosition(1, 2)) is None
    assert follows.node.log.end == LogPosition(1, 2)
    assert hear(None) == 2


def test_a_diverging_fetch_is_told_where_to_truncate_and_commits_nothing() -> None:
    leads = leader((1, 2), (3, 3))
    reply = leads.ask(fetch_of(leads, end=LogPosition(2, leads.node.log.end_offset)))
    assert isinstance(reply, FetchReply)
    assert (reply.diverging, reply.read_from) == (LogPosition(1, 2), None)
    assert leads.effects.commit is None


@pytest.mark.parametrize(
    "fields", [{"offset": -1}, {"last_epoch": -1}, {"last_epoch": 99}, {"replica": ONE}]
)
def test_an_impossible_fetch_is_refused_and_commits_nothing(fields) -> None:
    leads = leader((1, 2))
    assert leads.ask(fetch_of(leads)._replace(**fields)).refusal is Refusal.INVALID_REQUEST
    assert leads.effects.commit is None


# Responses


def test_a_response_to_a_timed_out_fetch_is_ignored_and_the_retry_still_counts() -> None:
    follows = follower((5, 1))
    late = follows.asked[Fetch, 2]
    follows.wait()
    asked = follows.asked[Fetch, 2]
    assert (follows.now_ms, asked.token) == (IMPATIENT.request_timeout_ms, late.token + 1)
    records = FetchReply(follows.known(2), batches=(FetchedBatch(5, 1, 2),), records=b"x")
    assert follows.step(Answered(late.token, records)).append_fetched == b""
    assert follows.effects.ask == []
    assert follows.step(Answered(asked.token, records)).append_fetched == b"x"
    assert follows.step(Answered(asked.token, records)).append_fetched == b""


def test_request_tokens_differ_between_restarts() -> None:
    tokens = {LoneNode(stored=ElectionState(5, 2), seed=i).asked[Fetch, 2].token for i in range(20)}
    assert len(tokens) == 20


def test_a_follower_sends_a_new_fetch_after_every_response() -> None:
    follows = follower((4, 1))
    empty = FetchReply(follows.known(2))
    for reply in (empty, empty._replace(diverging=LogPosition(4, 0)), empty):
        before = follows.asked[Fetch, 2]
        follows.hear(Fetch, 2, reply)
        assert follows.asked[Fetch, 2].token != before.token


def test_a_refused_fetch_is_retried_only_after_the_backoff() -> None:
    follows = follower((5, 1))
    follows.hear(Fetch, 2, FetchReply(follows.known(2), Refusal.INVALID_REQUEST))
    assert follows.effects.ask == []
    follows.wait()
    assert follows.now_ms == RaftConfig().retry_backoff_ms
    assert [each.message for each in follows.effects.ask] == [follows.sent(Fetch, 2)]


@pytest.mark.parametrize("can_become_voter", [True, False])
def test_an_observer_that_may_become_a_voter_flushes_before_it_fetches_again(
    can_become_voter: bool,
) -> None:
    """The observer may be a voter already, without having fetched that record."""
    observer = LoneNode(
        stored=ElectionState(epoch=5, leader_id=2),
        key=ReplicaKey(7),
        config=RaftConfig(can_become_voter=can_become_voter),
    )
    reply = FetchReply(observer.known(2), batches=(FetchedBatch(5, 0, 1),), records=b"x")
    observer.hear(Fetch, 2, reply)
    assert bool(observer.effects.ask) is not can_become_voter
    observer.step(Flushed(1))
    assert observer.sent(Fetch, 2).offset == 1


def test_a_followers_high_watermark_does_not_cover_records_that_could_not_be_written() -> None:
    follows = follower((5, 1))
    batches = (FetchedBatch(5, 1, 3),)
    reply = FetchReply(follows.known(2), high_watermark=3, batches=batches, records=b"x")
    follows.hear(Fetch, 2, reply)
    follows.step(Unwritten(1))
    follows.wait_for(Fetch)
    asked = follows.sent(Fetch, 2)
    assert (asked.offset, asked.high_watermark) == (1, 1)


def test_a_follower_with_a_full_disk_drops_the_records_and_fetches_them_again_later() -> None:
    follows = follower((5, 1))
    reply = FetchReply(follows.known(2), batches=(FetchedBatch(5, 1, 3),), records=b"x")
    follows.hear(Fetch, 2, reply)
    follows.step(Unwritten(1))
    assert follows.node.log.end == LogPosition(5, 1)
    assert follows.effects.ask == []
    follows.wait_for(Fetch)
    assert follows.now_ms == IMPATIENT.election_timeout_ms
    assert follows.sent(Fetch, 2).offset == 1


# The leader


def test_a_replicas_second_fetch_does_not_complete_its_waiting_first_one() -> None:
    """If one node runs on a copy of another's directory, each would otherwise complete the other's
    fetch, and both would fetch again in a busy loop.
    """
    leads = leader()
    leads.step(Asked("first", fetch_of(leads)))
    leads.step(Asked("second", fetch_of(leads)))
    assert leads.effects.answer == []
    leads.step(Append((b"x",)))
    assert [each.to for each in leads.effects.answer] == ["first", "second"]


def test_a_waiting_fetch_completes_when_records_arrive_or_max_wait_expires() -> None:
    leads = leader()
    leads.step(Asked("two", fetch_of(leads, TWO)))
    leads.step(Asked("three", fetch_of(leads, THREE)))
    leads.step(Append((b"x",)))
    answers = {each.to: each.message for each in leads.effects.answer}
    assert answers.keys() == {"two", "three"}
    assert all(isinstance(each, FetchReply) and each.read_from == 1 for each in answers.values())
    leads.step(Asked("two", fetch_of(leads)))
    began_ms = leads.now_ms
    while not leads.effects.answer:
        leads.wait()
    assert leads.now_ms == began_ms + 500


def test_a_fetch_with_a_stale_high_watermark_completes_immediately() -> None:
    leads = leader()
    leads.step(Asked("two", fetch_of(leads)))
    assert leads.node.high_watermark == 1
    behind = fetch_of(leads, THREE)._replace(high_watermark=0)
    reply = leads.ask(behind)
    assert isinstance(reply, FetchReply)
    assert reply.high_watermark == 1


def test_a_leader_with_a_full_disk_resigns() -> None:
    leads = leader()
    leads.step(Asked("two", fetch_of(leads)))
    leads.step(Append((b"x",)))
    leads.step(Unwritten(1))
    assert isinstance(leads.node.role, Resigned)
    assert leads.node.log.end_offset == 1


def test_a_single_voter_with_a_full_disk_stays_leader() -> None:
    lone = LoneNode(voters=1)
    lone.step(Append((b"x",)))
    lone.step(Unwritten(1))
    assert lone.node.is_leader
    assert lone.step(Append((b"y",))).append[0].base_offset == 1


@pytest.mark.parametrize(
    ("end", "needs_snapshot"),
    [
        (LogPosition(0, 0), True),
        (LogPosition(3, 39), True),
        (LogPosition(2, 40), True),
        (LogPosition(3, 40), False),
        (LogPosition(2, 70), True),  # the point of divergence is below the log start
        (LogPosition(4, 50), False),
    ],
)
def test_a_replica_behind_the_log_start_is_directed_to_the_latest_snapshot(
    end: LogPosition, needs_snapshot: bool
) -> None:
    leads = leader((2, 20), (3, 20), (4, 30))
    leads.step(Condensed(LogPosition(3, 40), NEWER))
    reply = leads.ask(fetch_of(leads, end=end))
    assert isinstance(reply, FetchReply)
    assert reply.snapshot == (NEWER if needs_snapshot else None)
    assert (reply.read_from is None) is needs_snapshot
    if needs_snapshot:
        match = {each.key.id: each.match_offset for each in leads.node.tracker.replicas()[0]}  # type: ignore[union-attr]
        assert match[2] == -1


# Snapshots


def told_of(snapshot: SnapshotId) -> LoneNode:
    """Return a follower whose leader has directed it to a snapshot."""
    follows = follower((1, 5))
    follows.hear(Fetch, 2, FetchReply(follows.known(2), snapshot=snapshot))
    return follows


def chunk(rig: LoneNode, snapshot: SnapshotId, position: int, data: bytes) -> FetchSnapshotReply:
    return FetchSnapshotReply(rig.known(2), snapshot, position=position, size=10, data=data)


def test_a_follower_fetches_a_snapshot_in_chunks_and_then_fetches_records() -> None:
    follows = told_of(SNAPSHOT)
    assert follows.sent(FetchSnapshot, 2).position == 0
    follows.hear(FetchSnapshot, 2, chunk(follows, SNAPSHOT, 0, b"123456"))
    assert follows.effects.store == SnapshotChunk(SNAPSHOT, 0, b"123456", is_last=False)
    assert follows.sent(FetchSnapshot, 2).position == 6
    follows.hear(FetchSnapshot, 2, chunk(follows, SNAPSHOT, 6, b"7890"))
    assert follows.effects.store == SnapshotChunk(SNAPSHOT, 6, b"7890", is_last=True)
    assert follows.effects.ask == []
    follows.step(SnapshotStored(SNAPSHOT, NO_QUORUM_RECORDS))
    assert (follows.effects.start_over_at, follows.effects.commit) == (SNAPSHOT, 40)
    asked = follows.sent(Fetch, 2)
    assert (asked.offset, asked.last_epoch, asked.high_watermark) == (40, 3, 40)


def test_a_snapshot_fetch_resumes_at_the_same_position_after_a_lost_response() -> None:
    follows = told_of(SNAPSHOT)
    follows.hear(FetchSnapshot, 2, chunk(follows, SNAPSHOT, 0, b"123456"))
    lost = follows.asked[FetchSnapshot, 2]
    follows.wait()
    assert follows.asked[FetchSnapshot, 2].token == lost.token + 1
    assert follows.sent(FetchSnapshot, 2).position == 6
    late = chunk(follows, SNAPSHOT, 6, b"7890")
    assert follows.step(Answered(lost.token, late)).store is None


@pytest.mark.parametrize(("snapshot", "position"), [(NEWER, 0), (SNAPSHOT, 6)])
def test_a_chunk_of_another_snapshot_or_position_is_not_stored(
    snapshot: SnapshotId, position: int
) -> None:
    follows = told_of(SNAPSHOT)
    assert follows.hear(FetchSnapshot, 2, chunk(follows, snapshot, position, b"7890")).store is None


def test_a_follower_restarts_with_a_newer_snapshot_if_the_old_one_is_deleted_midway() -> None:
    follows = told_of(SNAPSHOT)
    follows.hear(FetchSnapshot, 2, chunk(follows, SNAPSHOT, 0, b"123456"))
    gone = FetchSnapshotReply(follows.known(2), SNAPSHOT, Refusal.SNAPSHOT_NOT_FOUND, 6)
    follows.hear(FetchSnapshot, 2, gone)
    assert [type(each.message) for each in follows.effects.ask] == [Fetch]
    follows.hear(Fetch, 2, FetchReply(follows.known(2), snapshot=NEWER))
    follows.wait()
    asked = follows.sent(FetchSnapshot, 2)
    assert (asked.snapshot, asked.position) == (NEWER, 0)


def test_a_snapshot_that_could_not_be_stored_is_fetched_again_later() -> None:
    follows = told_of(SNAPSHOT)
    follows.hear(FetchSnapshot, 2, chunk(follows, SNAPSHOT, 0, b"1234567890"))
    follows.step(SnapshotStored(SNAPSHOT, None))
    assert (follows.effects.start_over_at, follows.effects.ask) == (None, [])
    follows.wait_for(Fetch)
    assert follows.now_ms == IMPATIENT.election_timeout_ms


def test_a_longer_diverging_log_is_replaced_by_the_fetched_snapshot() -> None:
    """The log's last epoch is newer than the snapshot's, and no other node has records of it."""
    follows = follower((1, 5), (4, 100))
    follows.step(SnapshotStored(SNAPSHOT, NO_QUORUM_RECORDS))
    assert follows.effects.start_over_at == SNAPSHOT
    assert follows.node.log.end == LogPosition(3, 40)


def test_a_snapshot_that_the_log_already_covers_is_ignored() -> None:
    follows = follower((1, 5), (3, 100))
    assert follows.step(SnapshotStored(SNAPSHOT, NO_QUORUM_RECORDS)).start_over_at is None
    assert follows.node.log.end_offset == 105


def test_an_older_local_snapshot_does_not_replace_a_newer_fetched_one() -> None:
    """The local snapshot was being written while the leader's was fetched, and finishes later."""
    follows = follower((1, 5))
    follows.step(SnapshotStored(SNAPSHOT, NO_QUORUM_RECORDS))
    follows.step(Condensed(LogPosition(0, 0), SnapshotId(5, 1)))
    assert (follows.node.log.start_offset, follows.node.log.snapshot) == (40, SNAPSHOT)


def test_a_fetch_snapshot_request_is_passed_to_the_driver_unless_its_epoch_is_stale() -> None:
    leads = leader()
    asked = FetchSnapshot(leads.node.epoch, TWO, SNAPSHOT, 7, 1000)
    leads.step(Asked("two", asked))
    reply = FetchSnapshotReply(leads.known(1), SNAPSHOT, position=7, max_bytes=1000)
    assert leads.effects.answer == [Answer("two", reply)]
    stale = leads.ask(asked._replace(epoch=0))
    assert stale.refusal is Refusal.FENCED_LEADER_EPOCH


def test_fetch_snapshot_requests_keep_the_leader_from_losing_its_quorum() -> None:
    leads = leader((1, 1))
    assert leads.node.tracker is not None
    for _ in range(10):
        leads.now_ms += RaftConfig().fetch_timeout_ms
        leads.ask(FetchSnapshot(leads.node.epoch, TWO, SNAPSHOT, 0))
        leads.wait()
    assert leads.node.is_leader


def test_snapshot_chunks_reset_the_followers_fetch_timeout() -> None:
    follows = told_of(SNAPSHOT)
    for position in range(9):
        follows.now_ms += RaftConfig().fetch_timeout_ms - 1
        follows.hear(FetchSnapshot, 2, chunk(follows, SNAPSHOT, position, b"x"))
    assert isinstance(follows.node.role, Follower)


def test_an_observer_refuses_an_idle_leader_that_lacks_only_its_last_committed_record() -> None:
    log = log_of((5, 3))
    log.committed_at_start = 3
    observer = LoneNode(stored=ElectionState(5, 2), log=log, key=ReplicaKey(9))
    assert observer.sent(Fetch, 2).offset == 2
    observer.hear(Fetch, 2, FetchReply(observer.known(2)))  # it has no high watermark yet
    assert observer.sent(Fetch, 2).offset == 2
    with pytest.raises(LostMetadata, match="ends at offset 2"):
        observer.hear(Fetch, 2, FetchReply(observer.known(2), high_watermark=2))


def test_a_follower_refuses_only_a_snapshot_that_ends_before_its_committed_records() -> None:
    def direct_to_snapshot(committed_end: int) -> LoneNode:
        log = log_of((1, 50))
        log.committed_at_start = committed_end
        follows = LoneNode(stored=ElectionState(5, 2), log=log)
        follows.hear(Fetch, 2, FetchReply(follows.known(2), snapshot=SNAPSHOT))
        return follows

    assert direct_to_snapshot(40).sent(FetchSnapshot, 2).snapshot == SNAPSHOT
    with pytest.raises(LostMetadata, match="other records before offset 40"):
        direct_to_snapshot(41)


def test_a_follower_catches_up_only_with_the_first_high_watermark() -> None:
    """Otherwise a node under a busy leader would never have caught up."""
    follows = follower((5, 2))
    for high_watermark in (4, 9):
        follows.hear(Fetch, 2, FetchReply(follows.known(2), high_watermark=high_watermark))
        assert follows.node.catch_up_end == 4


def test_a_follower_has_not_caught_up_with_a_leader_that_knows_no_high_watermark() -> None:
    follows = follower((5, 2))
    follows.hear(Fetch, 2, FetchReply(follows.known(2), high_watermark=-1))
    assert follows.node.catch_up_end is None
    follows.hear(Fetch, 2, FetchReply(follows.known(2), high_watermark=4))
    assert follows.node.catch_up_end == 4
