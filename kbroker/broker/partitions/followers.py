"""The leader's view of a partition's followers: the ISR and the committed offset.

No I/O and no clock. Times are milliseconds of one monotonic clock, and end offsets are exclusive.

An offset is committed when every replica of the maximal ISR has it. That is the ISR that the
controller has committed, plus pending additions (KIP-497). A replica pending removal counts until
the controller has removed it.

Source: Partition, Replica.
"""

from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from kbroker.controller.image.parts import LOST_DIRECTORY
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.controller.image.metadata_image import PartitionImage

UNKNOWN: Final = -1  # an offset or an epoch of a follower that has not fetched yet
LONG_AGO_MS: Final = -(1 << 62)


class ReplicaRules(Protocol):
    """The broker state that a partition leader needs."""

    def now_ms(self) -> int:
        """Return the time on the clock used for all follower times."""
        ...

    def lag_ms_max(self) -> int:
        """Return how long an ISR member may lag (replica.lag.time.max.ms)."""
        ...

    def broker_epoch(self, broker_id: int) -> int | None:
        """Return the broker's current epoch, or None if it is not eligible for an ISR."""
        ...


class Reporter(Protocol):
    """A partition in a fetch. In a session, it reports a follower's state only if that changes."""

    def report_again(self) -> None:
        """Have the session's next request report the follower's state, even if unchanged."""
        ...


class IsrChange(NamedTuple):
    """An ISR that a leader asks the controller for, with the epochs that it knows."""

    isr: tuple[tuple[int, int], ...]  # broker ids and epochs, which may be UNKNOWN
    leader_epoch: int
    partition_epoch: int

    @property
    def broker_ids(self) -> list[int]:
        return [broker_id for broker_id, _ in self.isr]


class Follower:
    """One follower, as its fetches show it."""

    __slots__ = (
        "broker_epoch",
        "caught_up_ms",
        "end_offset",
        "fetched_ms",
        "leader_end",
        "reporter",
        "start_offset",
    )

    def __init__(self, caught_up_ms: int) -> None:
        self.end_offset = UNKNOWN
        self.start_offset = UNKNOWN
        self.broker_epoch = UNKNOWN
        self.caught_up_ms = caught_up_ms  # when it last had everything
        self.fetched_ms = LONG_AGO_MS
        self.leader_end = UNKNOWN  # when it last fetched
        self.reporter: Reporter | None = None  # of this state

    def change_reporter(self, reporter: Reporter) -> None:
        """Note that another fetch has overwritten this state.

        That may be a late request of a closed connection or a dead process, so the previous
        reporter must correct it.
        """
        if self.reporter is not None:
            self.reporter.report_again()
        self.reporter = reporter

    def stayed_until(self, fetched_ms: int) -> None:
        """Note a later fetch that found the follower still at the log end."""
        if fetched_ms > self.fetched_ms:
            self.fetched_ms = fetched_ms
        if fetched_ms > self.caught_up_ms:
            self.caught_up_ms = fetched_ms


class Followers:
    """A partition's followers, kept while this broker leads it continuously."""

    __slots__ = (
        "_by_id",
        "_elr",
        "_largest_isr",
        "_lost",
        "_node_id",
        "_rules",
        "change",
        "epoch_start",
        "isr",
        "leader_epoch",
        "partition_epoch",
    )

    def __init__(
        self,
        node_id: int,
        rules: ReplicaRules,
        state: PartitionImage,
        epoch_start: int,
        now_ms: int,
    ) -> None:
        """Start tracking. `epoch_start` is the log end offset when the leader epoch began."""
        self._node_id = node_id
        self._rules = rules
        self._by_id: dict[int, Follower] = {}
        self.isr: list[int] = []  # as committed, this broker included
        self._largest_isr: list[int] = []
        self._lost: list[int] = []  # the replicas that are assigned to the lost directory
        self._elr: list[int] = []
        self.leader_epoch = self.partition_epoch = UNKNOWN
        self.change: IsrChange | None = None  # awaiting the controller's response
        self.apply(state, epoch_start, now_ms)

    def apply(self, state: PartitionImage, epoch_start: int, now_ms: int) -> None:
        """Apply newer metadata, which a controller response may already have delivered."""
        if state.partition_epoch < self.partition_epoch:
            return
        self._lost = [each for each in state.replicas if state.directory_of(each) == LOST_DIRECTORY]
        self._elr = state.elr
        is_new_epoch = state.leader_epoch != self.leader_epoch
        known, self._by_id = self._by_id, {}
        for broker_id in state.replicas:
            if broker_id == self._node_id:
                continue
            is_in_sync = broker_id in state.isr
            follower = known.get(broker_id)
            if follower is None or (is_new_epoch and not is_in_sync):
                follower = Follower(now_ms if is_in_sync else LONG_AGO_MS)
            elif is_new_epoch:
                follower.caught_up_ms = now_ms
            self._by_id[broker_id] = follower
        if is_new_epoch:
            self.leader_epoch = state.leader_epoch
            self.epoch_start = epoch_start
        elif state.partition_epoch == self.partition_epoch:
            return  # a change requested since is still pending
        self._commit(state.isr, state.partition_epoch)

    def _commit(self, isr: list[int], partition_epoch: int) -> None:
        for broker_id in self.isr:
            if broker_id not in isr and broker_id in self._by_id:
                # Its log may have failed or been replaced. It must fetch before it rejoins, and
                # delays nothing until then.
                self._by_id[broker_id] = Follower(LONG_AGO_MS)
        self.isr = self._largest_isr = isr
        self.partition_epoch = partition_epoch
        self.change = None

    def __contains__(self, broker_id: int) -> bool:
        return broker_id in self._by_id

    def __getitem__(self, broker_id: int) -> Follower:
        return self._by_id[broker_id]

    @property
    def all(self) -> Iterable[tuple[int, Follower]]:
        """Pairs of broker id and follower."""
        return self._by_id.items()

    def forget_reporters(self) -> None:
        """Drop the reporters, which would keep a deleted replica in a reference cycle."""
        for follower in self._by_id.values():
            follower.reporter = None

    def fetched(
        self,
        broker_id: int,
        broker_epoch: int,
        *,
        end_offset: int,
        start_offset: int,
        leader_end: int,
        now_ms: int,
    ) -> bool:
        """Record a follower's fetch at `end_offset`. Return True if that offset has changed.

        `leader_end` is the leader's current log end offset. Raises RequestError if the broker epoch
        is stale.
        """
        follower = self._by_id[broker_id]
        latest = self._rules.broker_epoch(broker_id)
        if broker_epoch != UNKNOWN and latest is not None and broker_epoch < latest:
            raise RequestError(ErrorCode.NOT_LEADER_OR_FOLLOWER)
        if end_offset >= leader_end:
            follower.caught_up_ms = now_ms
        elif end_offset >= follower.leader_end != UNKNOWN:
            # It now has everything that the leader had at its previous fetch.
            follower.caught_up_ms = max(follower.caught_up_ms, follower.fetched_ms)
        follower.leader_end = leader_end
        follower.fetched_ms = now_ms
        follower.broker_epoch = broker_epoch
        follower.start_offset = start_offset
        is_news = end_offset != follower.end_offset
        follower.end_offset = end_offset
        return is_news

    def committed_end(self, own_end: int, now_ms: int) -> int:
        """Return the lowest end offset in the maximal ISR, or UNKNOWN until all have fetched.

        A follower about to join the ISR counts too, since it could not reach a high watermark that
        stays ahead of it.
        """
        end = own_end
        for broker_id, follower in self._by_id.items():
            if follower.end_offset < end and (
                broker_id in self._largest_isr or self._is_joining(broker_id, follower, now_ms)
            ):
                end = follower.end_offset
        return end

    def lowest_start(self, own_start: int) -> int:
        """Return the live replicas' lowest log start offset, or UNKNOWN until all have fetched.

        The ELR counts even while it is down, since it could lead without fetching again.
        """
        start = own_start
        for broker_id, follower in self._by_id.items():
            if follower.start_offset < start and (
                broker_id in self._elr or self._rules.broker_epoch(broker_id) is not None
            ):
                start = follower.start_offset
        return start

    def _is_joining(self, broker_id: int, follower: Follower, now_ms: int) -> bool:
        return now_ms - follower.caught_up_ms <= self._rules.lag_ms_max() and self._is_eligible(
            broker_id, follower
        )

    def _is_eligible(self, broker_id: int, follower: Follower) -> bool:
        """Return True if the broker is live and fetched with its current broker epoch.

        A lost replica is not eligible. One on a full disk goes on fetching, but cannot append.
        """
        latest = None if broker_id in self._lost else self._rules.broker_epoch(broker_id)
        return latest is not None and (
            follower.broker_epoch == latest
            or (follower.broker_epoch == UNKNOWN != follower.end_offset)
        )

    def expand(self, high_watermark: int, log_start_offset: int = 0) -> IsrChange | None:
        """Propose adding caught-up followers. Return None if there are none or a change is pending.

        They must have all records from before this leader epoch, which may be committed though the
        high watermark does not show it yet. They must also have taken over `log_start_offset`.
        Otherwise they could lead with deleted records, or have diverged unnoticed below it.
        """
        if self.change is not None or len(self.isr) > len(self._by_id):
            return None
        least = max(high_watermark, self.epoch_start)
        added = [
            broker_id
            for broker_id, follower in self._by_id.items()
            if follower.end_offset >= least
            and broker_id not in self.isr
            and self._is_eligible(broker_id, follower)
            and not UNKNOWN < follower.start_offset < log_start_offset
        ]
        if not added:
            return None
        self._largest_isr = [*self.isr, *added]
        return self._ask_for(self._largest_isr)

    def shrink(self, leader_end: int, now_ms: int) -> IsrChange | None:
        """Propose an ISR without the followers that have lagged for too long.

        One at the log end stays, however long it is silent. The lag of any other counts from the
        last fetch that found it caught up (ReplicaState.isCaughtUp).
        """
        if self.change is not None:
            return None
        lag_ms_max = self._rules.lag_ms_max()
        removed = [
            broker_id
            for broker_id, follower in self._by_id.items()
            if follower.end_offset != leader_end
            and broker_id in self.isr
            and now_ms - follower.caught_up_ms > lag_ms_max
        ]
        if not removed:
            return None
        return self._ask_for([each for each in self.isr if each not in removed])

    def _ask_for(self, isr: list[int]) -> IsrChange:
        epochs = {broker_id: each.broker_epoch for broker_id, each in self._by_id.items()}
        self.change = IsrChange(
            tuple((each, epochs.get(each, UNKNOWN)) for each in isr),
            self.leader_epoch,
            self.partition_epoch,
        )
        return self.change

    def decided(
        self, change: IsrChange, isr: list[int], leader_epoch: int, partition_epoch: int
    ) -> None:
        """Apply the controller's response to a change, unless it is stale."""
        if (
            change is self.change
            and leader_epoch == self.leader_epoch
            and partition_epoch >= self.partition_epoch
        ):
            self._commit(isr, partition_epoch)

    def refused(self, change: IsrChange, code: ErrorCode) -> None:
        """Handle an error response to a change, reverting it only if it certainly failed.

        Otherwise the change may have been applied, and stays pending until newer metadata arrives.
        """
        if change is self.change and code in (
            ErrorCode.INELIGIBLE_REPLICA,
            ErrorCode.OPERATION_NOT_ATTEMPTED,
        ):
            self._commit(self.isr, self.partition_epoch)
