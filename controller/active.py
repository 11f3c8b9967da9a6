"""The active controller: the leader's state machine, which decides, appends and replays.

Its image includes uncommitted records. A node that loses leadership drops the active controller,
and with it those records. Source: QuorumController.

A decision on many entries takes several turns of the event loop. Nothing else is written meanwhile,
so it sees one state of the image. Its records are then appended and replayed in one turn.
"""

import logging
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.common.stall_guard import StallGuard
from kbroker.turns.driver import Turns
from kbroker.turns.steps import converted
from kbroker.wire.errors import ErrorCode, RequestError

from .bootstrap import first_records, late_records
from .context import DecisionContext
from .features import (
    CONTROLLER_REGISTRATION_SINCE,
    KRAFT_VERSION,
    METADATA_VERSION,
)
from .image.to_records import controller_record
from .own_registration import own_image
from .raft.roles import NEVER
from .raft.voters import Membership
from .records import encode_record
from .state.automatic_elections import START_MS, AutomaticElections
from .state.brokers import decide_fence_silent_brokers
from .state.result import Result
from .state.sessions import BrokerSessions

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from random import Random

    from kbroker.turns.steps import Steps
    from kbroker.wire.message import Message, Request

    from .channel import Caller
    from .contacts import Contacts
    from .decisions import Decision
    from .driver import Driver
    from .settings import ControllerSettings
    from .state.config_schema import ConfigSchema


logger = logging.getLogger(__name__)

# As many records as Kafka's controller puts into a batch (MAX_RECORDS_PER_BATCH).
RECORDS_A_BATCH_MAX: Final = 10_000
# Brokers fenced in one turn of the quorum's pump; the next turn follows at once.
FENCED_A_TURN_MAX: Final = 100
# Retry delay after a write fails on a full disk. Unless it is the only voter, the leader has
# resigned by then.
WRITE_RETRY_MS: Final = 1_000


class ActiveController:
    """The state of the active controller for one leader epoch."""

    def __init__(
        self,
        driver: Driver,
        settings: ControllerSettings,
        schema: ConfigSchema,
        rng: Random,
        incarnation_id: bytes,
        contacts: Contacts,
        wall_ms: Callable[[], int],
    ) -> None:
        self.epoch = driver.node.epoch
        self.image = driver.applier.image.copy()
        self.sessions = BrokerSessions(
            settings.broker_session_timeout_ms, settings.broker_suspect_ms, contacts, self.epoch
        )
        self._mutation_buckets: dict[tuple[str, str, str], tuple[float, int]] = {}
        self._driver = driver
        self._settings = settings
        self._schema = schema
        self._rng = rng
        self._wall_ms = wall_ms
        self._tokens_due_ms = driver.now_ms() if settings.delegation_token_secret_key else NEVER
        self._incarnation_id = incarnation_id
        self._last_append_ms = driver.now_ms()
        start_offset = driver.end_offset
        if driver.initial_end_offset and driver.now_ms() < driver.started_ms + START_MS:
            # Another controller may have registered the first brokers since this node restarted.
            start_offset = min(start_offset, driver.initial_end_offset)
        self._elections = AutomaticElections(settings, self._last_append_ms, start_offset)
        self._guard = StallGuard(driver.now_ms)
        self._postponed_ms = 0  # the stalls that sessions have been extended by
        # The longest interval between turns, since a new session does not cause one.
        self._turn_ms_max = max(settings.broker_session_timeout_ms // 4, 1)
        self._turn_due_ms = NEVER
        self._lacks_room = False
        self._deciding = trio.StrictFIFOLock()
        self._is_decision_paused = False
        self._has_put_off_writes = False  # `on_turn` came while a decision was paused

    @property
    def can_write(self) -> bool:
        """Whether this node still leads in the epoch of this controller."""
        return self.epoch == self._driver.node.epoch and self._driver.can_append

    def activate(self, bootstrap: Sequence[Message], *, lacks_bootstrap: bool) -> int:
        """Write a new leader's first records and return the offset from which it serves.

        See `loader.Loaded` for `lacks_bootstrap`.
        """
        self.sessions.begin(self.image, self._driver.now_ms())
        records: list[Message] = []
        if self.image.in_transaction:
            from kbroker.wire.records.abort_transaction_record import AbortTransactionRecord

            records.append(AbortTransactionRecord(reason="Controller failover"))
        min_isr = self._settings.min_insync_replicas
        if not self.image.features:
            records += first_records(bootstrap, min_isr, self._settings.first_min_isr)
        elif lacks_bootstrap:
            records += late_records(self.image, bootstrap, min_isr)
        self.write(records)
        self._register_self()
        logger.info("became the active controller in epoch %d", self._driver.node.epoch)
        return self._driver.end_offset - 1

    def _register_self(self) -> None:
        """Register this controller if metadata.version allows it.

        Called on activation and when metadata.version is raised.
        """
        if self.image.metadata_version < CONTROLLER_REGISTRATION_SINCE:
            return
        me = own_image(self._settings, self._incarnation_id)
        if self.image.controllers.get(me.controller_id) != me:
            self.write([controller_record(me)])

    async def serve[ResponseT: Message](
        self, decision: Decision, request: Request[ResponseT], caller: Caller | None
    ) -> ResponseT:
        """Decide on a request and append the resulting records.

        Raises RequestError if the request is refused or the records cannot be written.
        """
        if not self._deciding.locked():
            self._deciding.acquire_nowait()
        elif (response := self._serve_without_writing(decision, request, caller)) is not None:
            return response
        else:
            await self._deciding.acquire()
        try:
            return await self._decide_and_write(decision, request, caller)
        finally:
            self._deciding.release()

    def _serve_without_writing[ResponseT: Message](
        self, decision: Decision, request: Request[ResponseT], caller: Caller | None
    ) -> ResponseT | None:
        """Return the response if the request only renews a session, which must not wait."""
        if decision.note is None:
            return None
        context = self._context(self._driver.now_ms(), caller)
        decided = decision.decide(context, request)
        assert isinstance(decided, Result)
        result: Result[ResponseT] = decided
        if result.records:
            return None
        decision.note(context, request, result)
        return result.response

    async def _decide_and_write[ResponseT: Message](
        self, decision: Decision, request: Request[ResponseT], caller: Caller | None
    ) -> ResponseT:
        self._check_active()
        if self._has_put_off_writes:
            # A queue of long decisions must not keep a dead broker from being fenced.
            self.on_turn(self._driver.now_ms())
            self._check_active()
        context = self._context(self._driver.now_ms(), caller)
        decided = decision.decide(context, request)
        result: Result[ResponseT] = (
            decided if isinstance(decided, Result) else await self._in_turns(decided)
        )
        values: list[bytes] = []
        if decision.is_atomic:
            values = await self._in_turns(converted(result.records, self._encoder()))
        if decision.note is not None:
            decision.note(context, request, result)
        if result.kraft_version is not None:
            self._driver.change_membership(self._raised(result.kraft_version))
        if decision.is_atomic:
            self._write_atomically(result.records, tuple(values))
        else:
            self.write(result.records)
        return result.response

    async def _in_turns[T](self, steps: Steps[T]) -> T:
        """Return the result of the steps. Raises RequestError if leadership is lost in a pause."""
        try:
            return await Turns(between=self._pause_decision).run(steps)
        finally:
            self._is_decision_paused = False
            if self._has_put_off_writes:
                self._driver.wake()

    async def _pause_decision(self) -> None:
        self._is_decision_paused = True
        await trio.lowlevel.checkpoint()
        self._check_active()

    def _check_active(self) -> None:
        if not self.can_write:
            raise RequestError(ErrorCode.NOT_CONTROLLER)

    def _context(self, now_ms: int, caller: Caller | None = None) -> DecisionContext:
        return DecisionContext(
            image=self.image,
            sessions=self.sessions,
            settings=self._settings,
            schema=self._schema,
            rng=self._rng,
            now_ms=now_ms,
            wall_ms=self._wall_ms(),
            next_offset=self._driver.end_offset,
            kraft_version=self._driver.node.kraft_version,
            caller=caller,
            mutation_buckets=self._mutation_buckets,
        )

    def write(self, records: Sequence[Message]) -> None:
        """Append and replay records in as many batches as needed.

        A crash may leave only the first batches.
        """
        values = tuple(map(self._encoder(), records))
        start, size = 0, 0
        for index, value in enumerate(values):
            size += len(value)
            if size > self._driver.batch_bytes_max or index - start == RECORDS_A_BATCH_MAX:
                self._append(records[start:index], values[start:index])
                start, size = index, len(value)
        self._append(records[start:], values[start:])

    def _write_atomically(self, records: Sequence[Message], values: Sequence[bytes]) -> None:
        """Append and replay records in one batch. Raises RequestError if they do not fit."""
        size, most = sum(map(len, values)), self._driver.batch_bytes_max
        if size > most:
            raise RequestError(
                ErrorCode.RECORD_LIST_TOO_LARGE,
                f"The total record(s) size of {size} exceeds the maximum allowed batch size of "
                f"{most}",
            )
        self._append(records, values)

    def _encoder(self) -> Callable[[Message], bytes]:
        """Return the encoder. It runs up front, so that an unwritable record is never replayed."""
        # The cluster's first batch is written at the metadata.version that it sets.
        fresh = self._settings.levels.fresh[METADATA_VERSION]
        return partial(encode_record, metadata_version=self.image.metadata_version or fresh)

    def _append(self, records: Sequence[Message], values: Sequence[bytes]) -> None:
        if not records:
            return
        offset, epoch = self._driver.end_offset, self._driver.node.epoch
        self._driver.append(records, values)
        delta = self.image.apply(records, offset, epoch)
        self._last_append_ms = self._driver.now_ms()
        if METADATA_VERSION in delta.features_changed:
            self._register_self()

    def on_turn(self, now_ms: int) -> int:
        """Fence silent brokers, hold due elections, and append a no-op to an idle log.

        Returns the time of the next turn.
        """
        self._extend_sessions_by_stalls(now_ms)
        if self._lacks_room and now_ms < self._turn_due_ms:
            return self._turn_due_ms
        try:
            due_ms = self._write_what_is_due(now_ms)
            self._lacks_room = False
        except RequestError as error:
            if not self._lacks_room:
                logger.error("the controller cannot write now: %s", error)
            self._lacks_room = True
            due_ms = now_ms + WRITE_RETRY_MS
        can_fence = not (self._lacks_room or self._has_put_off_writes)
        expiry_ms = self.sessions.next_expiry_ms(self.image) if can_fence else None
        wake_ms = self._guard.plan_wake_ms(
            NEVER if expiry_ms is None else expiry_ms - self._postponed_ms
        )
        self._turn_due_ms = min(now_ms + self._turn_ms_max, due_ms, int(wake_ms))
        self._guard.expect_wake(self._turn_due_ms)
        return self._turn_due_ms

    def _extend_sessions_by_stalls(self, now_ms: int) -> None:
        """Make up for unread heartbeats, or a combined broker and controller would fence itself."""
        self._guard.now_ms()
        stalled_ms = self._guard.stalled_ms - self._postponed_ms
        if stalled_ms:
            self._postponed_ms += stalled_ms
            self.sessions.extend(stalled_ms, now_ms)
        if stalled_ms > self._turn_ms_max:
            logger.warning(
                "the controller did not run for about %d ms, so all broker sessions are extended",
                stalled_ms,
            )

    def _write_what_is_due(self, now_ms: int) -> int:
        """Write the records that are due and return the next deadline, apart from sessions'.

        Raises RequestError if the disk is full.
        """
        self._has_put_off_writes = self._is_decision_paused
        if self._has_put_off_writes:
            return NEVER
        for _ in range(FENCED_A_TURN_MAX):
            result = decide_fence_silent_brokers(self._context(now_ms))
            if result.response is None:
                break
            self.write(result.records)
            gone = self.sessions.is_gone(result.response)
            self.sessions.forget(result.response)
            reason = "its process is gone" if gone else "its session has timed out"
            logger.warning("fenced broker %d: %s", result.response, reason)
        self.write(self._elections.decide(self._context(now_ms)))
        return min(
            self._elections.due_ms,
            self._remove_expired_tokens(now_ms),
            self._next_no_op_ms(now_ms),
        )

    def _remove_expired_tokens(self, now_ms: int) -> int:
        """Remove expired delegation tokens if that is due, and return when it is due again."""
        if now_ms >= self._tokens_due_ms:
            from .state.delegation_tokens import decide_remove_expired_tokens

            self.write(decide_remove_expired_tokens(self._context(now_ms)))
            self._tokens_due_ms = now_ms + self._settings.delegation_token_expiry_check_interval_ms
        return self._tokens_due_ms

    def _next_no_op_ms(self, now_ms: int) -> int:
        """Write a no-op if one is due, and return when the next is due.

        No-ops show the followers that the leader is alive (KIP-835).
        """
        tracker, interval_ms = (
            self._driver.node.tracker,
            self._settings.metadata_max_idle_interval_ms,
        )
        if interval_ms <= 0 or tracker is None or not tracker.follows_others:
            return NEVER
        if self._driver.applier.applied_end < self._driver.end_offset:
            # Voters with full disks keep this node leading but store nothing. No-ops would pile up
            # until a restart of those voters could not store them either.
            return now_ms + interval_ms
        if now_ms >= self._last_append_ms + interval_ms:
            from kbroker.wire.records.no_op_record import NoOpRecord

            self.write([NoOpRecord()])
        return self._last_append_ms + interval_ms

    def _raised(self, kraft_version: int) -> Membership:
        """Return the membership at a higher kraft.version, with the voters fully described.

        Raises RequestError, as Kafka does, until every voter has reported its details and supports
        the level.
        """
        leading = self._driver.node.leader_state
        voters = None if leading is None else leading.described_voters()
        if voters is None or not all(each.supports(kraft_version) for each in voters):
            raise RequestError(
                ErrorCode.INVALID_UPDATE_VERSION,
                f"Invalid upgrade of {KRAFT_VERSION} to {kraft_version} because not all of the "
                "voters support it",
            )
        return Membership(kraft_version, voters)
