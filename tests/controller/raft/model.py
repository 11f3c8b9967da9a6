"""The invariants of a simulated quorum, which must hold under any fault.

- An epoch has one leader.
- What one node has committed, every node commits, in the same order. The high watermark of a node
  never falls.
- A vote that is told is stored.
- What a leader commits is durable on a majority of its voters, and ends with a record of its epoch.
- Voters come and go one at a time, so that any majority shares a voter with any of the committed
  voters.
- A snapshot holds the records before its end, and the voters that were named there.
- An acknowledged record is committed, once.
"""

import zlib
from typing import TYPE_CHECKING, NamedTuple

from kbroker.controller.raft.log import LogPosition
from kbroker.controller.raft.voters import MembershipHistory, QuorumRecords, ReplicaKey, VoterSet

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from kbroker.controller.raft.messages import Vote, VoteReply
    from kbroker.controller.raft.node import RaftNode

    from .disk import Disk, Entry, Snapshot


class Applied(NamedTuple):
    """The progress of a node's state machine. `state` summarizes all records that it applied."""

    end_offset: int = 0
    state: int = 0


class Model:
    """Checks the invariants across all nodes. `committed` is the quorum's log."""

    def __init__(self) -> None:
        self.committed: list[Entry] = []
        self.acknowledged: list[bytes] = []
        self.leaders: dict[int, int] = {}
        self.applied: dict[int, Applied] = {}
        self._states: dict[int, int] = {0: 0}
        """By offset: the state of whoever has applied all before it."""
        self._history = MembershipHistory(VoterSet({}))
        self._proposed: dict[int, list[tuple[int, int, bytes]]] = {}

    def begin(self, node_id: int, disk: Disk) -> None:
        """Reset a node's applied state to its latest snapshot."""
        latest = disk.latest_snapshot
        self.applied[node_id] = Applied()
        self._proposed[node_id] = []
        if latest is not None:
            self.start_over(node_id, latest)

    def propose(self, node_id: int, epoch: int, offset: int, value: bytes) -> None:
        """Note that a leader is about to append `value` at this offset."""
        self._proposed[node_id].append((epoch, offset, value))

    def start_over(self, node_id: int, snapshot: Snapshot) -> None:
        assert snapshot.id.end_offset >= self.applied[node_id].end_offset, "the state goes back"
        assert self._states[snapshot.id.end_offset] == snapshot.state
        self.applied[node_id] = Applied(snapshot.id.end_offset, snapshot.state)

    def commit(
        self, node: RaftNode, disk: Disk, disks: Mapping[int, Disk], keys: Mapping[int, ReplicaKey]
    ) -> None:
        """Apply a node's committed records, and check them against the quorum's log."""
        node_id, end_offset = node.local.id, node.high_watermark
        assert end_offset is not None
        known = self.committed[-1].end_offset if self.committed else 0
        offset, state = self.applied[node_id]
        for entry in disk.entries:
            if entry.end_offset <= offset or entry.end_offset > end_offset:
                continue
            assert entry.base_offset == offset, f"node {node_id} skips {offset}"
            state = zlib.crc32(b"%d %b" % (entry.epoch, b" ".join(entry.values)), state)
            offset = entry.end_offset
            if offset > known:
                self.committed.append(entry)
                self._history.note(entry.base_offset, entry.quorum)
                self._states[offset] = state
            assert self._states.get(offset) == state, f"node {node_id} commits something else"
        self.applied[node_id] = Applied(offset, state)
        if node.is_leader:
            last = next(each for each in disk.entries if each.end_offset == offset)
            assert last.epoch == node.epoch, f"{node_id} commits what epoch {last.epoch} wrote"
            self._check_majority(node, end_offset, disks, keys)
            self._acknowledge(node, end_offset)

    @staticmethod
    def _check_majority(
        node: RaftNode, end_offset: int, disks: Mapping[int, Disk], keys: Mapping[int, ReplicaKey]
    ) -> None:
        """Check that a majority has flushed `end_offset`.

        A voter that lost its disk can no longer vote, so it counts as having the records.
        """
        durable = [
            voter.key.id
            for voter in node.voters
            if disks[voter.key.id].durable_end >= end_offset
            or not node.voters.contains(keys[voter.key.id])
        ]
        assert len(durable) > len(node.voters) // 2, f"{end_offset} is on the disks of {durable}"

    def take_back(self, node_id: int, offset: int) -> None:
        """Forget a node's proposals from `offset` on, which a full disk refused."""
        self._proposed[node_id] = [each for each in self._proposed[node_id] if each[1] < offset]

    def _acknowledge(self, node: RaftNode, end_offset: int) -> None:
        rest = []
        for epoch, offset, value in self._proposed[node.local.id]:
            if offset >= end_offset:
                rest.append((epoch, offset, value))
            elif epoch == node.epoch:
                self.acknowledged.append(value)
        self._proposed[node.local.id] = rest

    def check_snapshot(self, snapshot: Snapshot, node_id: int) -> None:
        """Check a snapshot that a node has written against the committed state."""
        end_offset = snapshot.id.end_offset
        assert self._states[end_offset] == snapshot.state
        said = self._history.at(end_offset)
        if said.kraft_version:
            assert snapshot.quorum == QuorumRecords(*said), (
                f"node {node_id} takes others for voters at {end_offset}"
            )

    def check_change(self, entry: Entry) -> None:
        """Check that an appended entry changes at most one voter."""
        committed = self._history.latest.voters.ids
        if entry.quorum.voters is not None and committed:
            changed = committed ^ entry.quorum.voters.ids
            assert len(changed) <= 1, f"{sorted(changed)} come or go at once"

    @staticmethod
    def check_vote(vote: Vote, reply: VoteReply, disk: Disk) -> None:
        """Check that a granted vote is on disk before the response is sent."""
        if reply.granted and not vote.pre_vote:
            stored = disk.election
            assert stored is not None
            assert (stored.epoch, stored.voted) == (vote.epoch, vote.candidate), "vote not stored"

    def check(self, node: RaftNode, disk: Disk) -> None:
        """Check the invariants that must hold after every step of `node`."""
        log = node.log
        assert log.flushed_offset <= disk.durable_end
        if not disk.is_full:
            last_epoch = disk.entries[-1].epoch if disk.entries else disk.start.epoch
            assert (log.start_offset, log.end) == (
                disk.start.offset,
                LogPosition(last_epoch, disk.end_offset),
            )
        if node.is_leader:
            leader = self.leaders.setdefault(node.epoch, node.local.id)
            assert leader == node.local.id, f"{leader} and {node.local.id} lead in {node.epoch}"

    def check_at_the_end(self, nodes: Collection[RaftNode], disks: Mapping[int, Disk]) -> None:
        values = [value for entry in self.committed for value in entry.values]
        for value in self.acknowledged:
            assert values.count(value) == 1, value
        for node in nodes:
            _, history = disks[node.local.id].recover(VoterSet({}))
            if history.latest.kraft_version:
                assert node.history.latest == history.latest
