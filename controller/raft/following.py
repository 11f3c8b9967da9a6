"""The follower's side of replication: records, truncation and snapshots.

Source: KafkaRaftClient.handleFetchResponse, handleFetchSnapshotResponse.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from .effects import SnapshotChunk
from .messages import Fetch, FetchSnapshot, UpdateVoter
from .roles import TURNS_A_TIMEOUT, Follower

if TYPE_CHECKING:
    from collections.abc import Container, Iterator

    from .log import LogPosition, SnapshotId
    from .messages import FetchReply, FetchSnapshotReply, Request
    from .node import RaftNode


class _Snapshot(NamedTuple):
    """A snapshot being fetched. `position` is the number of bytes received."""

    id: SnapshotId
    position: int = 0
    is_whole: bool = False


class Following:
    """A follower's replication state under one leader."""

    def __init__(self, node: RaftNode) -> None:
        self._node = node
        self._snapshot: _Snapshot | None = None
        self._is_described = False
        self._has_lost_request = False  # since the leader's last response
        self.is_left = False
        """Whether the leader has said that it leads no more."""

    def wanted(self, role: Follower, under_way: Container[type[Request]]) -> Iterator[Request]:
        """Yield the requests to send to the leader, except types that are already in flight."""
        node = self._node
        if self._snapshot is None:
            if Fetch not in under_way and self._is_durable:
                yield self.fetch(node.log.end)
        elif FetchSnapshot not in under_way and not self._snapshot.is_whole:
            yield FetchSnapshot(
                epoch=role.epoch,
                replica=node.local,
                snapshot=self._snapshot.id,
                position=self._snapshot.position,
                max_bytes=node.config.fetch_snapshot_max_bytes,
            )
        if role.has_fetched and UpdateVoter not in under_way and self._has_news_of_itself:
            yield UpdateVoter(role.epoch, node.described)

    @property
    def _is_durable(self) -> bool:
        node = self._node
        must_be = node.is_voter or node.config.can_become_voter
        return not must_be or node.log.flushed_offset == node.log.end_offset

    @property
    def _has_news_of_itself(self) -> bool:
        """True if the leader may not know this voter's directory and listeners.

        A static quorum does not store them in the log, so each leader must be told.
        """
        node = self._node
        if node.kraft_version == 0:
            is_useful = node.config.upgrades_kraft_version and node.is_voter
            return is_useful and bool(node.endpoints) and not self._is_described
        return node.is_listed_otherwise

    def fetch(self, log_end: LogPosition) -> Fetch:
        node = self._node
        return Fetch(
            epoch=node.epoch,
            replica=node.local,
            offset=log_end.offset,
            last_epoch=log_end.epoch,
            high_watermark=-1 if node.high_watermark is None else node.high_watermark,
            max_wait_ms=node.config.fetch_max_wait_ms,
            max_bytes=node.config.fetch_max_bytes,
        )

    def on_described(self) -> None:
        """Note that the leader has acknowledged this voter's UpdateVoter."""
        self._is_described = True

    def on_records(self, asked: Fetch, reply: FetchReply, now_ms: int) -> None:
        node = self._node
        if asked.log_end != node.log.end:
            return
        if reply.snapshot is not None:
            self._snapshot = _Snapshot(reply.snapshot)
        elif reply.diverging is not None:
            # The remaining log may still diverge, so the high watermark does not apply to it yet.
            node.truncate(node.log.truncation_point(reply.diverging))
        else:
            self._take_up(reply)
        self._hear(now_ms)

    def _take_up(self, reply: FetchReply) -> None:
        """Accept fetched batches and the high watermark. Our log is a prefix of the leader's."""
        node = self._node
        for batch in reply.batches:
            node.log.append(batch.epoch, batch.base_offset, batch.end_offset)
            node.history.note(batch.base_offset, batch.quorum)
        if reply.batches:
            node.effects.append_fetched = reply.records
            node.effects.flush = True
        if reply.high_watermark >= 0:
            node.set_high_watermark(min(reply.high_watermark, node.log.end_offset))

    def on_chunk(self, reply: FetchSnapshotReply, now_ms: int) -> None:
        snapshot = self._snapshot
        if snapshot is None or (snapshot.id, snapshot.position) != (reply.snapshot, reply.position):
            return
        position = reply.position + len(reply.data)
        is_last = position >= reply.size
        self._snapshot = _Snapshot(snapshot.id, position, is_whole=is_last)
        self._node.effects.store = SnapshotChunk(
            snapshot.id, reply.position, reply.data, is_last=is_last
        )
        self._hear(now_ms)

    def on_refusal(self, asked: Request) -> None:
        """Abandon a refused snapshot fetch: the leader may have a newer snapshot to name."""
        if isinstance(asked, FetchSnapshot):
            self._snapshot = None

    def on_snapshot_stored(self) -> None:
        """Resume ordinary fetches, whether the snapshot was stored or lost."""
        self._snapshot = None

    def on_resignation(self, now_ms: int) -> None:
        """Handle a response showing that the leader resigned.

        A successor order from the leader takes precedence.
        """
        if not self.is_left:
            self.is_left = True
            self.doubt(now_ms, turns=1)

    def forgives_silence(self) -> bool:
        """Note a failed request, and return True if it is to be retried before any election.

        Without pre-votes, one broken connection would otherwise depose a healthy leader.
        """
        is_first, self._has_lost_request = not self._has_lost_request, True
        return is_first and not self._node.config.has_pre_vote

    def doubt(self, now_ms: int, turns: int = 0) -> None:
        """Suspect that the leader is gone: allow elections, and start one soon.

        The voters take turns, to avoid split votes. `turns` is the number of turns before the first
        voter's.
        """
        node, role = self._node, self._node.role
        assert isinstance(role, Follower)
        turns += len([i for i in node.voters.ids - {role.leader_id} if i < node.local.id])
        deadline_ms = now_ms + turns * (node.config.election_timeout_ms // TURNS_A_TIMEOUT)
        node.become(
            role._replace(deadline_ms=min(role.deadline_ms, deadline_ms), has_fetched=False)
        )

    def _hear(self, now_ms: int) -> None:
        if self.is_left:
            return  # the leader responded before it resigned
        self._has_lost_request = False
        role = self._node.role
        assert isinstance(role, Follower)
        deadline_ms = self._node.fetch_deadline(now_ms)
        self._node.become(role._replace(deadline_ms=deadline_ms, has_fetched=True))
