"""A quorum of RaftNodes on a simulated network: delay, loss, duplication, cuts, crashes; one seed,
one run.

Fault model: messages are lost and delayed at will, in either direction alone. Any message may come
twice, and the second copy long after, when its sender has crashed and started again. A connection
to a node that is gone is reset, or silent. For disks see `disk.py`. After every step the invariants
of Raft are checked (`model.py`).
"""

import heapq
import random
from typing import TYPE_CHECKING, NamedTuple, cast

from kbroker.controller.raft.control import read_quorum_records
from kbroker.controller.raft.effects import (
    Answer,
    Answered,
    Append,
    Ask,
    Asked,
    ChangeMembership,
    Condensed,
    Effects,
    Event,
    Flushed,
    Resign,
    SnapshotChunk,
    SnapshotStored,
    Tick,
    Unanswered,
    Unwritten,
)
from kbroker.controller.raft.log import SnapshotId
from kbroker.controller.raft.messages import (
    FetchedBatch,
    FetchReply,
    FetchSnapshotReply,
    Refusal,
    Reply,
    Request,
    Vote,
    VoteReply,
)
from kbroker.controller.raft.node import RaftNode
from kbroker.controller.raft.roles import NEVER
from kbroker.controller.raft.timeouts import RaftConfig
from kbroker.controller.raft.voters import (
    Endpoint,
    Endpoints,
    Membership,
    QuorumRecords,
    ReplicaKey,
    Voter,
    VoterSet,
)

from .disk import Disk, Entry, Snapshot
from .model import Model

if TYPE_CHECKING:
    from collections.abc import Callable

BATCHES_A_REPLY_MAX = 3
CHUNK_BYTES = 10
LATE_MS = 3_000

CONFIG = RaftConfig(
    election_timeout_ms=100,
    election_backoff_max_ms=100,
    fetch_timeout_ms=200,
    request_timeout_ms=200,
    retry_backoff_ms=5,
    fetch_max_wait_ms=75,
    fetch_snapshot_max_bytes=CHUNK_BYTES,
)


def endpoints_of(node_id: int) -> Endpoints:
    return (("CONTROLLER", Endpoint(f"node{node_id}", 9093)),)


def voter_set(*keys: ReplicaKey) -> VoterSet:
    """Build a voter set in which every voter has endpoints."""
    return VoterSet({key.id: Voter(key, endpoints_of(key.id)) for key in keys})


class _Due(NamedTuple):
    at_ms: int
    number: int
    run: Callable[[], None]


class _Waiting(NamedTuple):
    """A request that is waiting for its response."""

    node_id: int
    life: int
    token: int


class Quorum:
    """Nodes 1..n and their network, on virtual milliseconds.

    The first `voters` of them vote. Then come observers that may become voters, then `brokers`,
    which may not. Dynamic voters stand in the snapshot that their directories were formatted with;
    the others know nothing but the address of node 1 and 2.
    """

    def __init__(
        self,
        voters: int,
        seed: int,
        *,
        observers: int = 0,
        brokers: int = 0,
        is_dynamic: bool = False,
        loss: float = 0.0,
        delay_ms: int = 20,
        config: RaftConfig = CONFIG,
    ) -> None:
        self.config = config
        self.rng = random.Random(seed)
        self.now_ms = 0
        self.loss = loss
        self.delay_ms = delay_ms
        self.is_dynamic = is_dynamic
        count = voters + observers + brokers
        self.keys = {i: ReplicaKey(i, b"directory %6d" % i) for i in range(1, count + 1)}
        self.brokers = set(range(count - brokers + 1, count + 1))
        first = [self.keys[i] for i in range(1, voters + 1)]
        self.static = VoterSet({}) if is_dynamic else voter_set(*(ReplicaKey(k.id) for k in first))
        self.disks = {i: Disk() for i in self.keys}
        self.nodes: dict[int, RaftNode] = {}
        self.cut: set[tuple[int, int]] = set()
        self.dying: set[int] = set()
        self._bootstrap_ids: dict[int, list[int]] = {}
        """Who crashes in the middle of its next steps."""
        self.model = Model()
        formatted = Snapshot(SnapshotId(0, 0), 0, QuorumRecords(1, voter_set(*first)))
        if is_dynamic:
            for key in first:
                self.disks[key.id].snapshots[formatted.id] = formatted
        self._contents: dict[bytes, Snapshot] = {}
        self._queue: list[_Due] = []
        self._number = 0
        self._lives = dict.fromkeys(self.keys, 0)
        self._is_flushing: dict[int, bool] = {}
        self._asked: dict[int, dict[_Waiting, Request]] = {}
        """Who waits for the answer of a node, and to what."""
        self._ticks: dict[int, int] = {}
        """When each node gets its next tick at the latest."""
        for node_id in self.keys:
            self.start(node_id)

    # Faults and inputs

    def start(self, node_id: int) -> None:
        if node_id in self.nodes:
            return
        log, history = self.disks[node_id].recover(self.static)
        self._lives[node_id] += 1
        self._is_flushing[node_id] = False
        self._asked[node_id] = {}
        self._ticks[node_id] = NEVER
        is_broker = node_id in self.brokers
        bootstrap_ids = self._bootstrap_ids.get(node_id, [1, 2])
        node = RaftNode(
            local=self.keys[node_id],
            history=history,
            log=log,
            stored=self.disks[node_id].election,
            config=self.config._replace(
                bootstrap_servers=tuple(endpoints_of(i)[0][1] for i in bootstrap_ids),
                can_become_voter=not is_broker,
            ),
            rng=random.Random(self.rng.random()),
            endpoints=() if is_broker else endpoints_of(node_id),
        )
        self.nodes[node_id] = node
        self.model.begin(node_id, self.disks[node_id])
        self._carry_out(node_id, node.start(self.now_ms))

    def crash(self, node_id: int, *, loses_power: bool = True) -> None:
        if self.nodes.pop(node_id, None) is None:
            return
        self.disks[node_id].crash(self.rng, loses_power=loses_power)
        for waiting in self._asked[node_id]:
            self._reset(waiting)

    def isolate(self, node_id: int) -> None:
        """Disconnect a node from all others."""
        self.cut = {(node_id, i) for i in self.keys} | {(i, node_id) for i in self.keys}

    def replace_disk(self, node_id: int) -> None:
        """Crash a node and give it an empty disk with a new directory id.

        It learns of the present voters too. Two empty nodes that knew only each other could not
        find the quorum, in Apache Kafka as little as here.
        """
        self.crash(node_id)
        histories = [disk.recover(self.static)[1] for disk in self.disks.values()]
        voters = {voter.key.id for each in histories for voter in each.latest.voters}
        self._bootstrap_ids[node_id] = sorted({1, 2, *voters})
        self.disks[node_id] = Disk()
        self.keys[node_id] = ReplicaKey(node_id, self.rng.randbytes(16))

    def is_viable(self, voters: VoterSet) -> bool:
        """Return whether a majority of the voters still have their original disk."""
        alive = [voter for voter in voters if voters.contains(self.keys[voter.key.id])]
        return len(alive) > len(voters) // 2

    def propose(self, value: bytes) -> bool:
        """Append `value`, tagged with the node id, on every leader. Return whether there
        was one.
        """
        leaders = [i for i, node in self.nodes.items() if node.is_leader]
        for node_id in leaders:
            node, named = self.nodes[node_id], b"%s at %d" % (value, node_id)
            self.model.propose(node_id, node.epoch, node.log.end_offset, named)
            self.step(node_id, Append((named,)))
        return bool(leaders)

    def change_membership(self, node_id: int, membership: Membership) -> None:
        self.step(node_id, ChangeMembership(membership))

    def resign(self, node_id: int) -> None:
        if node_id in self.nodes:
            self.step(node_id, Resign())

    def condense(self, node_id: int, *, cleans: bool) -> None:
        """Write a snapshot of the applied state. With `cleans`, also delete old log entries."""
        disk, node = self.disks[node_id], self.nodes[node_id]
        applied = self.model.applied[node_id]
        position = disk.position_at(applied.end_offset)
        if position is None or applied.end_offset == 0:
            return
        quorum = node.history.at(applied.end_offset)
        records = QuorumRecords(*quorum) if quorum.kraft_version else QuorumRecords()
        made = Snapshot(SnapshotId(position.offset, position.epoch), applied.state, records)
        self.model.check_snapshot(made, node_id)
        disk.snapshots[made.id] = made
        if cleans:
            kept = [each for each in disk.snapshots if each.end_offset >= disk.start.offset]
            disk.drop_before(self.rng.choice(kept))
        self.step(node_id, Condensed(disk.start, max(disk.snapshots)))

    # Time

    def run(self, duration_ms: int) -> None:
        end_ms = self.now_ms + duration_ms
        while self._queue and self._queue[0].at_ms <= end_ms:
            due = heapq.heappop(self._queue)
            self.now_ms = due.at_ms
            due.run()
        self.now_ms = end_ms

    def _after(self, delay_ms: int, run: Callable[[], None]) -> None:
        self._number += 1
        heapq.heappush(self._queue, _Due(self.now_ms + delay_ms, self._number, run))

    def step(self, node_id: int, event: Event) -> None:
        node = self.nodes[node_id]
        self._carry_out(node_id, node.step(event, self.now_ms))

    def _later(self, delay_ms: int, node_id: int, event: Event) -> None:
        """Schedule an event for a node, and drop it if the node restarts before then."""
        life = self._lives[node_id]

        def run() -> None:
            if node_id in self.nodes and self._lives[node_id] == life:
                self.step(node_id, event)

        self._after(delay_ms, run)

    def _schedule_tick(self, node_id: int) -> None:
        node = self.nodes[node_id]
        deadline_ms = node.deadline_ms
        if deadline_ms >= self._ticks[node_id]:
            return
        self._ticks[node_id] = deadline_ms

        def tick() -> None:
            if self.nodes.get(node_id) is not node or self._ticks[node_id] > self.now_ms:
                return
            self._ticks[node_id] = NEVER
            if node.deadline_ms <= self.now_ms:
                self.step(node_id, Tick())
            else:
                self._schedule_tick(node_id)

        self._after(max(0, deadline_ms - self.now_ms), tick)

    # The driver's work

    def _carry_out(self, node_id: int, effects: Effects) -> None:
        disk, node = self.disks[node_id], self.nodes[node_id]
        if self._dies(node_id):
            return
        if effects.persist is not None:
            disk.election = effects.persist
        if self._dies(node_id):
            return
        unwritten = self._write(disk, effects)
        if self._dies(node_id):
            return
        if effects.store is not None:
            self._store(node_id, effects.store)
        for answer in effects.answer:
            self._send_answer(node_id, answer)
        for ask in effects.ask:
            self._send_request(node_id, ask)
        if effects.flush and not self._is_flushing[node_id]:
            self._flush(node_id)
        if effects.start_over_at is not None:
            self.model.start_over(node_id, disk.snapshots[effects.start_over_at])
        if effects.commit is not None:
            self.model.commit(node, disk, self.disks, self.keys)
        self.model.check(node, disk)
        if unwritten is not None:
            self.model.take_back(node_id, unwritten.base_offset)
            if (
                node.leader_state is not None
                and not node.has_others
                and effects.persist is not None
            ):
                self.crash(node_id)  # a single voter cannot begin its epoch
                return
            self.step(node_id, unwritten)
        if node_id in self.nodes:
            self._schedule_tick(node_id)

    def _dies(self, node_id: int) -> bool:
        """Crash a node that is marked as dying, at random, and return whether it crashed."""
        if node_id not in self.dying or self.rng.random() < 0.7:
            return False
        self.dying.remove(node_id)
        self.crash(node_id, loses_power=self.rng.random() < 0.5)
        return True

    def _write(self, disk: Disk, effects: Effects) -> Unwritten | None:
        if effects.start_over_at is not None:
            assert disk.arrived is not None
            assert disk.arrived.id == effects.start_over_at
            disk.start_over_at(disk.arrived)
        if effects.truncate_to is not None:
            disk.truncate_to(effects.truncate_to)
        entries = [
            Entry(
                each.epoch,
                each.base_offset,
                tuple(each.values),
                read_quorum_records(each.control_types, each.values)
                if each.control_types
                else (QuorumRecords()),
            )
            for each in effects.append
        ]
        for entry in entries:
            self.model.check_change(entry)
        entries.extend(effects.append_fetched)  # type: ignore[arg-type]
        if entries and disk.is_full:
            return Unwritten(entries[0].base_offset)
        disk.entries += entries
        return None

    def _flush(self, node_id: int) -> None:
        """Start a flush, and another after it if records were appended meanwhile."""
        disk, life = self.disks[node_id], self._lives[node_id]
        flush = disk.begin_flush()
        self._is_flushing[node_id] = True

        def finish() -> None:
            if node_id not in self.nodes or self._lives[node_id] != life:
                return
            self._is_flushing[node_id] = False
            durable_end = disk.finish_flush(flush)
            if durable_end < disk.end_offset:
                self._flush(node_id)
            self.step(node_id, Flushed(durable_end))

        self._after(self.rng.randint(0, 5), finish)

    def _store(self, node_id: int, chunk: SnapshotChunk) -> None:
        disk = self.disks[node_id]
        content = disk.store(chunk)
        if not chunk.is_last:
            return
        snapshot = self._contents[content]
        assert snapshot.id == chunk.snapshot
        if disk.is_full:
            self._later(1, node_id, SnapshotStored(snapshot.id, None))
            return
        disk.arrived = snapshot
        self._later(self.rng.randint(0, 20), node_id, SnapshotStored(snapshot.id, snapshot.quorum))

    # The network

    def _send_request(self, source: int, ask: Ask) -> None:
        to = next((i for i in self.keys if endpoints_of(i)[0][1] == ask.to), None)
        assert to is not None, f"nobody listens at {ask.to}"
        waiting = _Waiting(source, self._lives[source], ask.token)
        if to not in self.nodes:
            self._reset(waiting)
            return
        self._asked[to][waiting] = ask.message

        def arrive() -> None:
            if to in self.nodes:
                self.step(to, Asked(waiting, ask.message))

        self._transmit(source, to, arrive)

    def _send_answer(self, source: int, answer: Answer) -> None:
        waiting = cast("_Waiting", answer.to)
        asked = self._asked[source].pop(waiting, None)
        if isinstance(asked, Vote) and isinstance(answer.message, VoteReply):
            self.model.check_vote(asked, answer.message, self.disks[source])
        to, token = waiting.node_id, waiting.token
        message = self._filled(source, answer.message)

        def arrive() -> None:
            if to in self.nodes:
                self.step(to, Answered(token, message))

        self._transmit(source, to, arrive)

    def _filled(self, source: int, message: Reply) -> Reply:
        """Fill a response with the records or snapshot bytes that the driver would read."""
        disk = self.disks[source]
        if isinstance(message, FetchReply) and message.read_from is not None:
            entries = [e for e in disk.entries if e.end_offset > message.read_from]
            # Sometimes a response holds no complete batch.
            entries = entries[: self.rng.randint(0, 9) and BATCHES_A_REPLY_MAX]
            batches = tuple(
                FetchedBatch(e.epoch, e.base_offset, e.end_offset, e.quorum) for e in entries
            )
            return message._replace(records=tuple(entries), batches=batches)  # type: ignore[arg-type]
        if isinstance(message, FetchSnapshotReply) and message.refusal is Refusal.NONE:
            snapshot = disk.snapshots.get(message.snapshot)
            if snapshot is None:
                return message._replace(refusal=Refusal.SNAPSHOT_NOT_FOUND)
            # Two nodes may write the same snapshot with different bytes.
            content = b"%d/%d by %d: %010d" % (*snapshot.id, source, snapshot.state)
            self._contents[content] = snapshot
            data = content[message.position : message.position + message.max_bytes]
            return message._replace(size=len(content), data=data)
        return message

    def _transmit(self, source: int, to: int, arrive: Callable[[], None]) -> None:
        if (source, to) not in self.cut and self.rng.random() >= self.loss:
            self._after(self.rng.randint(1, self.delay_ms), arrive)
        if self.rng.random() < self.loss / 2:
            self._after(self.rng.randint(1, LATE_MS), arrive)

    def _reset(self, waiting: _Waiting) -> None:
        """Close a request's connection. The sender is not always notified."""
        node_id = waiting.node_id
        if self._lives[node_id] == waiting.life and self.rng.random() >= self.loss:
            self._later(self.rng.randint(1, self.delay_ms), node_id, Unanswered(waiting.token))

    # Inspection

    def check_at_the_end(self) -> None:
        self.model.check_at_the_end(self.nodes.values(), self.disks)

    @property
    def is_settled(self) -> bool:
        """Return whether there is a leader and all nodes have committed its whole log."""
        leader = self.leader
        if leader is None or not leader.is_voter:
            return False
        end_offset = leader.log.end_offset
        return all(each.high_watermark == end_offset for each in self.nodes.values())

    def settle(self, within_ms: int) -> None:
        """Run until the quorum is settled. Fails after `within_ms`."""
        end_ms = self.now_ms + within_ms
        while not self.is_settled:
            assert self.now_ms < end_ms, f"after {within_ms} ms: " + "; ".join(
                f"node {i} is {node.role}, its log ends at {node.log.end}, it has committed "
                f"{node.high_watermark}, voters are {sorted(node.voters.ids)}"
                for i, node in self.nodes.items()
            )
            self.run(50)

    @property
    def leader(self) -> RaftNode | None:
        """Return the leader of the highest epoch, or None."""
        leading = [node for node in self.nodes.values() if node.is_leader]
        return max(leading, key=lambda node: node.epoch, default=None)
