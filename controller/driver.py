"""Runs a quorum node: carries out the effects that RaftNode returns.

A Transport sends the node's messages and passes incoming ones to `receive`. There are three tasks.
The pump steps the node with one event at a time, and carries out each step's effects before the
next. The flusher syncs the log in a thread; one sync covers everything appended before it began
(group commit). The applier applies committed records.

Any failure other than a full disk propagates from `run`: a quorum node that cannot write, or whose
metadata is inconsistent, must not continue.
"""

import logging
from typing import TYPE_CHECKING, Final

import trio

from kbroker.wire.errors import ErrorCode, RequestError

from .applier import Applier
from .loader import replay_to
from .raft.effects import (
    Append,
    ChangeMembership,
    Condensed,
    Flushed,
    Resign,
    Tick,
    Unwritten,
)
from .raft.log import LogPosition, LostMetadata, NoRoom
from .raft.roles import NEVER, Leader, Resigned

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.wire.message import Message

    from .image.delta import ImageDelta
    from .image.metadata_image import MetadataImage
    from .raft.effects import Answered, Asked, Effects, Event, Unanswered
    from .raft.log import ReplicatedLog
    from .raft.node import RaftNode
    from .raft.roles import ElectionState
    from .raft.voters import Membership
    from .replication import Replication
    from .transport import Transport

logger = logging.getLogger(__name__)

# Events that may wait for the pump. Flushes, ticks and the messages of a few voters: never many.
EVENTS_MAX: Final = 1024
# Retry delay when the disk is full.
RETRY_S: Final = 1.0
# How long shutdown waits for the voters to acknowledge their leader's resignation.
RESIGN_S: Final = 1.0


class Driver:
    """Performs the I/O for one RaftNode."""

    def __init__(
        self,
        log: ReplicatedLog,
        node: RaftNode,
        image: MetadataImage,
        delta: ImageDelta,
        wall_ms: Callable[[], int],
        *,
        on_applied: Callable[[], None],
        on_turn: Callable[[int], int],
        transport: Transport | None = None,
    ) -> None:
        """Create a driver. Without a `transport`, this node is the whole quorum.

        See Applier for `image`, `delta` and `on_applied`. `on_turn` is called with the time at
        every turn of the pump, and returns the deadline for the next turn.
        """
        self.node = node
        self.initial_end_offset = log.end_offset
        self.started_ms = 0
        self.applier = Applier(log, image, delta, wall_ms, on_applied)
        self._log = log
        self._wall_ms = wall_ms
        self._send_event, self._receive_event = trio.open_memory_channel[object](EVENTS_MAX)
        self._flush_wanted = trio.Event()
        self._turns = trio.lowlevel.ParkingLot()
        self._busy = False
        self._full_at: int | None = None  # the log end offset when a write found no disk space
        self._limiter = trio.CapacityLimiter(1)
        self._on_turn = on_turn
        self._election_at_commit = node.election  # or at the start
        self._replication: Replication | None = None
        if transport is not None:
            from .replication import Replication

            self._replication = Replication(
                log, transport, image.levels, wall_ms, self._committed_image
            )

    def _committed_image(self) -> MetadataImage:
        """Return the latest committed metadata that this node can tell."""
        image = self.applier.image
        if self.applier.has_loaded or image.offset + 1 < self._log.start.offset:
            return image
        # A start replays its log only when a leader has confirmed it.
        return replay_to(image, self._log, self.node.committed_end)

    # For the controller

    @property
    def end_offset(self) -> int:
        """The offset of the next record."""
        return self.node.log.end_offset

    @property
    def can_append(self) -> bool:
        """True while this node leads. A new leader's vote must be on the disk first."""
        return self.node.is_leader and not self._busy

    @property
    def has_caught_up(self) -> bool:
        """True once everything before this node's own epoch is applied: it may decide."""
        role = self.node.role
        return isinstance(role, Leader) and self.applier.applied_end > role.start_offset

    @property
    def is_stalled(self) -> bool:
        """Whether a full disk keeps this node from following the quorum's leader."""
        return self._full_at == self._log.end_offset and not self.node.is_leader

    def append(self, records: Sequence[Message], values: Sequence[bytes]) -> None:
        """Append an uncommitted batch at `end_offset`. This node must be the leader.

        Raises RequestError (KAFKA_STORAGE_ERROR) if the disk is full. The leader has then resigned,
        unless it is the only voter.
        """
        assert self.can_append
        assert records
        self._write(Append(values), records)

    def change_membership(self, membership: Membership) -> None:
        """Append the quorum's kraft.version and voter set, as leader.

        Raises RequestError if the disk is full, like `append`.
        """
        assert self.can_append
        self._write(ChangeMembership(membership), ())

    def _write(self, event: Append | ChangeMembership, records: Sequence[Message]) -> None:
        effects = self.node.step(event, self.now_ms())
        assert effects.persist is None, "a leader that writes stays what it is"
        try:
            error = self._carry_out(effects, records)
        except Exception:
            self._flush_wanted.set()  # the flush fails too: the log is unusable
            raise
        if error is not None:
            raise RequestError(ErrorCode.KAFKA_STORAGE_ERROR, str(error)) from error

    @property
    def batch_bytes_max(self) -> int:
        """The maximum total size of the record values in one batch."""
        return self._log.batch_bytes_max

    async def note_condensed(self) -> None:
        """Tell the node that a snapshot was written or the log was cleaned."""
        snapshot = self._log.latest_snapshot()
        assert snapshot is not None
        await self._send_event.send(Condensed(self._log.start, snapshot))

    async def resign(self, is_connected: Callable[[int], bool] = lambda _: True) -> None:
        """Give up the leadership before a stop, and wait until the connected voters know."""
        if not self.node.is_leader or not self.node.has_others:
            return
        await self._send_event.send(Resign())
        with trio.move_on_after(RESIGN_S):
            while self.node.is_leader or any(map(is_connected, self._uninformed_voters)):
                await self._turns.park()

    @property
    def _uninformed_voters(self) -> list[int]:
        role = self.node.role
        return sorted(role.unacknowledged) if isinstance(role, Resigned) else []

    def wake(self) -> None:
        """Wake the pump, because a deadline may have moved closer."""
        if not self._receive_event.statistics().current_buffer_used:
            self._post(None)

    @staticmethod
    def now_ms() -> int:
        """Return Trio's clock in milliseconds. All quorum timers use it."""
        # A deadline in float seconds may fall just short of its millisecond.
        return int(trio.current_time() * 1000 + 0.001)

    # For the transport

    async def receive(self, event: Asked | Answered | Unanswered) -> None:
        """Queue a message from another node. Waits if the event queue is full."""
        assert self._replication is not None
        await self._send_event.send(self._replication.checked(event))

    # Tasks

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run this node of the quorum until cancelled."""
        async with trio.open_nursery() as nursery:
            await nursery.start(self._pump)
            nursery.start_soon(self._flush)
            nursery.start_soon(self.applier.run)
            task_status.started()

    async def _pump(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        self.started_ms = self.now_ms()
        await self._take(self.node.start(self.started_ms))
        task_status.started()
        was_outdated = False
        while True:
            if self.node.has_outdated_leader and not was_outdated:
                logger.error(
                    "the only controller has an epoch below this node's, which is %d. This node "
                    "stops soon, unless the controller gets its latest data back",
                    self.node.epoch,
                )
            was_outdated = self.node.has_outdated_leader
            self._turns.unpark_all()
            deadline_ms = min(self.node.deadline_ms, self._on_turn(self.now_ms()))
            event: object = Tick()
            with trio.move_on_at(deadline_ms / 1000 if deadline_ms < NEVER else float("inf")):
                event = await self._receive_event.receive()
            if event is not None:
                try:
                    await self._take(self.node.step(event, self.now_ms()))  # type: ignore[arg-type]
                except LostMetadata:
                    await self._forget_refused_epoch()
                    raise

    async def _forget_refused_epoch(self) -> None:
        """Take an observer back to its former epoch, or it would ignore the rightful leader."""
        if not self.node.config.can_become_voter:
            await self._persist(self._election_at_commit)

    async def _take(self, effects: Effects) -> None:
        """Carry out a step's effects, the durable ones in a thread."""
        if effects.persist is not None:
            await self._persist(effects.persist)
        error = self._carry_out(effects, ())
        if error is not None:
            self._complain(error)
        if effects.store is not None:
            assert self._replication is not None
            stored = await self._replication.store(effects.store)
            if stored is not None:
                if stored.quorum is None:
                    self._full_at = self._log.end_offset
                await self._take(self.node.step(stored, self.now_ms()))
                self._replication.forget_arrived()

    async def _persist(self, state: ElectionState) -> None:
        """Write the election state to disk before any other node hears of it.

        While the disk is full, this node stays silent and retries.
        """
        self._busy = True
        try:
            while True:
                try:
                    await trio.to_thread.run_sync(
                        self._log.write_election_state,
                        state,
                        self.node.voters,
                        self.node.kraft_version,
                        limiter=self._limiter,
                    )
                    break
                except NoRoom as error:
                    self._complain(error)
                await trio.sleep(RETRY_S)
        finally:
            self._busy = False
        role = type(self.node.role).__name__.lower()
        logger.info("quorum epoch %d: this node's role is %s", self.node.epoch, role)

    def _complain(self, error: NoRoom) -> None:
        """Log a full disk, or raise its underlying error if this node is the only voter.

        Other voters can continue without this node, but a single voter cannot start.
        """
        if not self.node.has_others:
            raise error.__cause__ or error
        self._full_at = self._log.end_offset
        logger.error("the disk of the metadata log is full: %s", error)

    def _carry_out(self, effects: Effects, records: Sequence[Message]) -> NoRoom | None:
        """Carry out the effects that do not block.

        Returns the error if records could not be written; the node has then rolled them back.
        """
        unwritten = self._write_log(effects, records)
        if self._replication is not None:
            self._replication.send(effects)
        else:
            assert not effects.ask, "this node knows of no way to reach others"
        if effects.flush and unwritten is None:
            self._flush_wanted.set()
        if effects.commit is not None:
            # The log may lack committed records if the disk was full.
            self._commit(min(effects.commit, self._log.end_offset))
        if not self.node.is_leader:
            # This comes last, because a removed leader resigns as soon as its removal is committed.
            self.applier.lose_waiters()
        if unwritten is None:
            return None
        base_offset, error = unwritten
        self._carry_out(self.node.step(Unwritten(base_offset), self.now_ms()), ())
        return error

    def _commit(self, end_offset: int) -> None:
        node = self.node
        # A leader too: the other voters can elect one without these records after a lost disk.
        is_alone = node.is_leader and not node.voter_view.has_others
        if not is_alone and end_offset >= node.committed_end:
            self._log.note_committed(LogPosition(node.log.epoch_at(end_offset), end_offset))
            if not node.is_voter:  # every commit would wait for a voter's second sync
                self._log.include_committed_in_flush()
        self._election_at_commit = node.election
        self.applier.commit(end_offset)

    def _write_log(self, effects: Effects, records: Sequence[Message]) -> tuple[int, NoRoom] | None:
        """Apply the log changes. On a full disk, return the first unwritten offset and error."""
        if effects.start_over_at is not None:
            assert self._replication is not None
            self.applier.start_over(self._replication.start_over())
        if effects.truncate_to is not None:
            self._log.truncate_to(effects.truncate_to, self._wall_ms())
        end_offset = self._log.end_offset
        try:
            for batch in effects.append:
                end_offset = batch.base_offset
                self._log.append(batch, self._wall_ms())
                self.applier.note_own(batch, records)
            if effects.append_fetched:
                self._log.append_fetched(effects.append_fetched, self._wall_ms())
        except NoRoom as error:
            return end_offset, error
        return None

    def _post(self, event: Event | None) -> None:
        self._send_event.send_nowait(event)

    async def _flush(self) -> None:
        is_short = False  # of disk space or file descriptors
        while True:
            await self._flush_wanted.wait()
            self._flush_wanted = trio.Event()
            flush = self._log.begin_flush()
            try:
                await trio.to_thread.run_sync(flush.run, limiter=self._limiter)
            except NoRoom as error:
                flush.abandon()
                if not is_short:
                    logger.error("the metadata log cannot be synced now: %s", error)
                is_short = True
                self._flush_wanted.set()
                await trio.sleep(RETRY_S)
                continue
            except trio.Cancelled:
                flush.abandon()
                raise
            except Exception as error:
                flush.fail(error)
                raise
            is_short = False
            await self._send_event.send(Flushed(flush.finish()))
