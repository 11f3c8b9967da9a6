"""The follower's side of replication: records, truncation and snapshots.

Its records are durable before it fetches from behind them.

Source: KafkaRaftClient.handleFetchResponse, handleFetchSnapshotResponse.
"""

from typing import TYPE_CHECKING

from .effects import SnapshotChunk
from .leader_check import READER
from .messages import Fetch, FetchSnapshot, UpdateVoter
from .role_state import PartialSnapshot
from .roles import Follower

if TYPE_CHECKING:
    from collections.abc import Container, Iterator

    from .effects import Outbox
    from .leader_check import LeaderCheck
    from .log import LogPosition, SnapshotId
    from .log_state import LogState
    from .messages import FetchReply, FetchSnapshotReply, Request
    from .role_state import RoleState
    from .timeouts import RaftConfig, Timeouts
    from .voter_view import VoterView
    from .voters import QuorumRecords


class FollowerRules:
    """The rules by which a follower replicates its leader's log."""

    def __init__(
        self,
        role_state: RoleState,
        voter_view: VoterView,
        log_state: LogState,
        timeouts: Timeouts,
        config: RaftConfig,
        outbox: Outbox,
        leader_check: LeaderCheck,
    ) -> None:
        self._role_state = role_state
        self._voter_view = voter_view
        self._log_state = log_state
        self._timeouts = timeouts
        self._config = config
        self._outbox = outbox
        self._leader_check = leader_check
        self._log = log_state.log

    def wanted(self, role: Follower, under_way: Container[type[Request]]) -> Iterator[Request]:
        """Yield the requests to send to the leader, except types that are already in flight."""
        snapshot = self._role_state.follower.snapshot
        if snapshot is None:
            if Fetch not in under_way and self._is_durable:
                yield self._leader_check.due_comparison() or self.fetch(self._log.end)
        elif FetchSnapshot not in under_way and not snapshot.is_whole:
            yield FetchSnapshot(
                epoch=role.epoch,
                replica=self._voter_view.local,
                snapshot=snapshot.id,
                position=snapshot.position,
                max_bytes=self._config.fetch_snapshot_max_bytes,
            )
        if role.has_fetched and UpdateVoter not in under_way and self._has_news_of_itself:
            yield UpdateVoter(role.epoch, self._voter_view.described)

    @property
    def _is_durable(self) -> bool:
        must_be = self._voter_view.is_voter or self._config.can_become_voter
        return not must_be or self._log.flushed_offset == self._log.end_offset

    @property
    def _has_news_of_itself(self) -> bool:
        """True if the leader may not know this voter's directory and listeners.

        A static quorum does not store them in the log, so each leader must be told.
        """
        if self._voter_view.kraft_version == 0:
            is_useful = self._config.upgrades_kraft_version and self._voter_view.is_voter
            return (
                is_useful
                and bool(self._voter_view.endpoints)
                and not self._role_state.follower.is_described
            )
        return self._voter_view.is_listed_otherwise

    def fetch(self, log_end: LogPosition) -> Fetch:
        watermark = self._log_state.high_watermark
        return Fetch(
            epoch=self._role_state.epoch,
            replica=self._voter_view.local,
            offset=log_end.offset,
            last_epoch=log_end.epoch,
            high_watermark=-1 if watermark is None else watermark,
            max_wait_ms=self._config.fetch_max_wait_ms,
            max_bytes=self._config.fetch_max_bytes,
        )

    def on_described(self) -> None:
        """Note that the leader has acknowledged this voter's UpdateVoter."""
        self._role_state.follower.is_described = True

    def on_records(self, asked: Fetch, reply: FetchReply, now_ms: int) -> None:
        """Act on the leader's response. Raises LostMetadata, as LeaderCheck says."""
        if asked.replica == READER:
            self._leader_check.check_comparison(reply)
        elif asked.log_end != self._log.end:
            return
        elif self._leader_check.admits(reply):
            self._follow(reply)
        self._hear(now_ms)
        follower = self._role_state.follower
        if follower.catch_up_end is None and reply.high_watermark >= 0:
            follower.catch_up_end = reply.high_watermark

    def _follow(self, reply: FetchReply) -> None:
        if reply.snapshot is not None:
            self._leader_check.check_snapshot(reply.snapshot)
            self._role_state.follower.snapshot = PartialSnapshot(reply.snapshot)
        elif reply.diverging is not None:
            self._leader_check.check_truncation(reply.diverging)
            # The remaining log may still diverge, so the high watermark does not apply to it yet.
            self._log_state.truncate(self._log.truncation_point(reply.diverging))
        else:
            self._take_up(reply)

    def _take_up(self, reply: FetchReply) -> None:
        """Accept fetched batches and the high watermark. Our log is a prefix of the leader's."""
        self._log_state.append_fetched(reply.batches, reply.records)
        if reply.high_watermark >= 0:
            self._log_state.set_high_watermark(min(reply.high_watermark, self._log.end_offset))

    def on_chunk(self, reply: FetchSnapshotReply, now_ms: int) -> None:
        snapshot = self._role_state.follower.snapshot
        if snapshot is None or (snapshot.id, snapshot.position) != (reply.snapshot, reply.position):
            return
        position = reply.position + len(reply.data)
        is_last = position >= reply.size
        self._role_state.follower.snapshot = PartialSnapshot(
            snapshot.id, position, is_whole=is_last
        )
        self._outbox.effects.store = SnapshotChunk(
            snapshot.id, reply.position, reply.data, is_last=is_last
        )
        self._hear(now_ms)

    def on_refusal(self, asked: Request) -> None:
        """Abandon a refused snapshot fetch: the leader may have a newer snapshot to name."""
        if isinstance(asked, FetchSnapshot):
            self._role_state.follower.snapshot = None

    def on_snapshot_stored(self, snapshot: SnapshotId, quorum: QuorumRecords | None) -> None:
        """Continue behind a fetched snapshot. If `quorum` is None, the snapshot was lost."""
        self._role_state.follower.snapshot = None
        if quorum is None or self._log.includes(snapshot):
            return
        assert self._role_state.leader_state is None, "a leader has all that is committed"
        self._log_state.start_over_at(snapshot, quorum)

    def on_resignation(self, now_ms: int) -> None:
        """Handle a response showing that the leader resigned.

        A successor order from the leader takes precedence.
        """
        if not self._role_state.follower.is_left:
            self._role_state.follower.is_left = True
            self.doubt(now_ms, turns=1)

    def forgives_silence(self) -> bool:
        """Note a failed request, and return True if it is to be retried before any election.

        Without pre-votes, one broken connection would otherwise depose a healthy leader.
        """
        is_first = not self._role_state.follower.has_lost_request
        self._role_state.follower.has_lost_request = True
        self._role_state.follower.catch_up_end = None
        return is_first and not self._config.has_pre_vote

    def doubt(self, now_ms: int, turns: int = 0) -> None:
        """Suspect that the leader is gone: allow elections, and start one soon.

        The voters take turns, to avoid split votes. `turns` is the number of turns before the first
        voter's.
        """
        role = self._role_state.role
        assert isinstance(role, Follower)
        turns += len(
            [
                i
                for i in self._voter_view.voters.ids - {role.leader_id}
                if i < self._voter_view.local.id
            ]
        )
        deadline_ms = now_ms + self._timeouts.turns_ms(turns)
        self._role_state.become(
            role._replace(deadline_ms=min(role.deadline_ms, deadline_ms), has_fetched=False)
        )

    def _hear(self, now_ms: int) -> None:
        if self._role_state.follower.is_left:
            return  # the leader responded before it resigned
        self._role_state.follower.has_lost_request = False
        role = self._role_state.role
        assert isinstance(role, Follower)
        deadline_ms = self._timeouts.fetch_deadline(now_ms)
        self._role_state.become(role._replace(deadline_ms=deadline_ms, has_fetched=True))
