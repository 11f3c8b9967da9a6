"""The share partitions of one partition of __share_group_state.

Two epochs fence writers. A leader's read raises the leader epoch, which fences earlier leaders. An
initialization sets the state epoch, which fences leaders that read the state before a reset.
Decisions raise RequestError to refuse.
"""

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from kbroker.broker.coordinators.runtime.deadlines import Deadline
from kbroker.broker.coordinators.runtime.result import Result
from kbroker.common.text import count_text
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages import delete_share_group_state as delete
from kbroker.wire.messages import initialize_share_group_state as initialize
from kbroker.wire.messages import read_share_group_state as read
from kbroker.wire.messages import read_share_group_state_summary as summary
from kbroker.wire.messages import write_share_group_state as write
from kbroker.wire.records import share_snapshot_value as snapshots
from kbroker.wire.records import share_update_value as updates

from .batches import combined, from_wire, to_wire
from .records import Record

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from kbroker.broker.coordinators.runtime.deadlines import Deadlines
    from kbroker.broker.coordinators.runtime.result import Now
    from kbroker.config import BrokerConfig
    from kbroker.controller.image.metadata_image import MetadataImage

    from .batches import StateBatch
    from .records import ShareKey

    Decision = Result[Record, None, Any]

UNSET: Final = -1
SNAPSHOT_EPOCHS: Final = 1 << 16  # the field is a uint16


@dataclass(slots=True, kw_only=True)
class ShareState:
    """The latest snapshot of a share partition, with the later updates applied."""

    state_epoch: int
    start_offset: int
    complete_count: int  # of finished records from the start offset on
    batches: list[StateBatch]
    leader_epoch: int = 0
    fencing_leader_epoch: int = 0  # the highest so far, which outlives a reset
    snapshot_epoch: int = UNSET
    snapshot_offset: int = 0
    created_ms: int = 0
    written_ms: int = 0
    update_count: int = 0

    def apply(self, update: updates.ShareUpdateValue) -> None:
        if update.start_offset != UNSET:
            self.start_offset = update.start_offset
        if update.leader_epoch != UNSET:
            self.leader_epoch = update.leader_epoch
        self.fencing_leader_epoch = max(self.fencing_leader_epoch, self.leader_epoch)
        self.complete_count = update.delivery_complete_count
        self.batches = combined(self.batches + from_wire(update.state_batches), self.start_offset)
        self.update_count += 1

    def next_snapshot(self, now_ms: int) -> snapshots.ShareSnapshotValue:
        return snapshots.ShareSnapshotValue(
            snapshot_epoch=(self.snapshot_epoch + 1) % SNAPSHOT_EPOCHS,
            state_epoch=self.state_epoch,
            leader_epoch=self.leader_epoch,
            start_offset=self.start_offset,
            delivery_complete_count=self.complete_count,
            create_timestamp=self.created_ms,
            write_timestamp=now_ms,
            state_batches=to_wire(self.batches, snapshots.StateBatch),
        )


class StateShard:
    """The state machine. Only `replay` changes the states."""

    def __init__(
        self, config: BrokerConfig, image: MetadataImage, index: int, deadlines: Deadlines[None]
    ) -> None:
        self.index = index
        self.states: dict[ShareKey, ShareState] = {}
        self._config = config
        self._image = image
        self._deadlines = deadlines
        self._cold_snapshots = Deadline(self, None)
        self._end_offset = 0

    def decide_initialize(
        self, key: ShareKey, part: initialize.PartitionData, now: Now
    ) -> Decision:
        self._check_numbers(key, state=part.state_epoch)
        old = self.states.get(key)
        if old is not None and _is_fenced(part.state_epoch, old.state_epoch):
            raise self._fenced_state()
        self._check_exists(key)
        state = ShareState(
            state_epoch=part.state_epoch,
            start_offset=part.start_offset,
            complete_count=UNSET if part.start_offset == UNSET else 0,
            batches=[],
            snapshot_epoch=UNSET if old is None else old.snapshot_epoch,
            created_ms=now.wall_ms,
        )
        record = Record(key, state.next_snapshot(now.wall_ms))
        return Result(now, initialize.PartitionResult(partition=key.partition), [record])

    def decide_read(self, key: ShareKey, part: read.PartitionData, now: Now) -> Decision:
        self._check_numbers(key, leader=part.leader_epoch)
        state = self._state_for(key, part.leader_epoch, "Read")
        self._check_exists(key)
        response = read.PartitionResult(
            partition=key.partition,
            state_epoch=state.state_epoch,
            start_offset=state.start_offset,
            state_batches=to_wire(state.batches, read.StateBatch),
        )
        if part.leader_epoch in (state.fencing_leader_epoch, UNSET):
            return Result(now, response)
        update = updates.ShareUpdateValue(
            leader_epoch=part.leader_epoch,
            start_offset=state.start_offset,
            delivery_complete_count=state.complete_count,
        )
        return Result(now, response, [self._record(key, update, now)])

    def decide_write(self, key: ShareKey, part: write.PartitionData, now: Now) -> Decision:
        self._check_numbers(key, leader=part.leader_epoch, state=part.state_epoch)
        state = self._state_for(key, part.leader_epoch, "Write")
        if _is_fenced(part.state_epoch, state.state_epoch):
            raise self._fenced_state()
        self._check_exists(key)
        progress = (part.start_offset, part.delivery_complete_count)
        if self._config.release.behaviour.keeps_highest_share_start_offset:
            progress = max(progress, (state.start_offset, state.complete_count))
        start_offset, complete_count = progress
        batches = combined(from_wire(part.state_batches), start_offset)
        update = updates.ShareUpdateValue(
            leader_epoch=state.leader_epoch,
            start_offset=start_offset,
            delivery_complete_count=complete_count,
            state_batches=to_wire(batches, updates.StateBatch),
        )
        response = write.PartitionResult(partition=key.partition)
        return Result(now, response, [self._record(key, update, now)])

    def decide_delete(self, key: ShareKey, part: delete.PartitionData, now: Now) -> Decision:
        self._check_numbers(key)
        self._check_exists(key)
        records = [Record(key, None)] if key in self.states else []
        return Result(now, delete.PartitionResult(partition=key.partition), records)

    def decide_summary(self, key: ShareKey, part: summary.PartitionData, now: Now) -> Decision:
        self._check_numbers(key)
        self._check_exists(key)
        response = summary.PartitionResult(partition=key.partition, start_offset=UNSET)
        if state := self.states.get(key):
            response.state_epoch = state.state_epoch
            response.leader_epoch = state.leader_epoch
            response.start_offset = state.start_offset
            response.delivery_complete_count = state.complete_count
        return Result(now, response)

    def decide_topics_deleted(self, topic_ids: Collection[bytes], now: Now) -> Decision:
        keys = [key for key in self.states if key.topic_id in topic_ids]
        return Result(now, rest=([Record(key, None)] for key in keys))

    def _check_numbers(self, key: ShareKey, **epochs: int) -> None:
        negative = ["partition id"] if key.partition < 0 else []
        if self._config.release.behaviour.refuses_negative_share_epochs:
            negative += [f"{name} epoch" for name, epoch in epochs.items() if epoch < 0]
        if negative:
            raise RequestError(
                ErrorCode.INVALID_REQUEST, f"The {negative[0]} cannot be a negative number."
            )

    def _fenced_state(self) -> RequestError:
        if self._config.release.behaviour.has_one_text_for_state_epochs:
            return RequestError(ErrorCode.FENCED_STATE_EPOCH)
        return RequestError(
            ErrorCode.FENCED_STATE_EPOCH,
            "The share coordinator rejected the request because the share-group state epoch did "
            "not match.",
        )

    def _check_exists(self, key: ShareKey) -> None:
        topic = self._image.topics_by_id.get(key.topic_id)
        if topic is None or key.partition not in topic.partitions:
            raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)

    def _state_for(self, key: ShareKey, leader_epoch: int, operation: str) -> ShareState:
        state = self.states.get(key)
        if state is None:
            message = f"{operation} operation on uninitialized share partition not allowed."
            raise RequestError(ErrorCode.INVALID_REQUEST, message)
        if _is_fenced(leader_epoch, state.fencing_leader_epoch):
            raise RequestError(ErrorCode.FENCED_LEADER_EPOCH)
        return state

    def _record(self, key: ShareKey, update: updates.ShareUpdateValue, now: Now) -> Record:
        """Return the update as a record, or a snapshot that includes it if one is due."""
        state = self.states[key]
        if state.update_count < self._config.share_coordinator_snapshot_update_records_per_snapshot:
            update.snapshot_epoch = state.snapshot_epoch
            return Record(key, update)
        state = replace(state, created_ms=now.wall_ms)
        state.apply(update)
        return Record(key, state.next_snapshot(now.wall_ms))

    # --- the log

    def replay(self, record: Record, offset: int) -> None:
        key, value = record
        old = self.states.get(key)
        self._end_offset = max(self._end_offset, offset + 1)
        if value is None:
            self.states.pop(key, None)
        elif isinstance(value, snapshots.ShareSnapshotValue):
            self.states[key] = ShareState(
                state_epoch=value.state_epoch,
                start_offset=value.start_offset,
                complete_count=value.delivery_complete_count,
                batches=from_wire(value.state_batches),
                leader_epoch=value.leader_epoch,
                fencing_leader_epoch=max(
                    value.leader_epoch, old.fencing_leader_epoch if old else 0
                ),
                snapshot_epoch=value.snapshot_epoch,
                snapshot_offset=offset,
                created_ms=value.create_timestamp,
                written_ms=value.write_timestamp,
            )
        elif old is not None:  # otherwise its snapshot was pruned, so a later record replaces it
            old.apply(value)

    def replay_written(self, result: Decision, first_offset: int, committed_end: int) -> None:
        for offset, record in enumerate(result.records, first_offset):
            self.replay(record, offset)

    def first_needed_offset(self) -> int:
        """Return the offset below which the log is redundant, once all of it is committed."""
        return min(
            (each.snapshot_offset for each in self.states.values()), default=self._end_offset
        )

    def on_deadline(self, event: None, now: Now) -> Decision:
        """Write idle share partitions again, so that their old snapshots do not prevent pruning."""
        result = self.on_loaded(now)
        if self._end_offset - self.first_needed_offset() > len(self.states):
            result.rest = self._cold(now.wall_ms)
        return result

    def _cold(self, now_ms: int) -> Iterator[list[Record]]:
        interval_ms = self._config.share_coordinator_cold_partition_snapshot_interval_ms
        for key in list(self.states):
            state = self.states.get(key)
            # The age is negative if the clock was set back.
            if state is not None and not 0 <= now_ms - state.written_ms < interval_ms:
                yield [Record(key, state.next_snapshot(now_ms))]

    def on_loaded(self, now: Now) -> Decision:
        interval_ms = self._config.share_coordinator_cold_partition_snapshot_interval_ms
        self._deadlines.set(self._cold_snapshots, now.timer_ms + interval_ms)
        return Result(now)

    def on_unloaded(self, now: Now) -> Decision:
        self._deadlines.cancel(self._cold_snapshots)
        return Result(now)

    def committed(self, on_commit: None, now: Now) -> Decision:
        raise AssertionError("no decision of this shard sets on_commit")

    def failed(self, on_commit: None, error: ErrorCode, now: Now, *, is_appended: bool) -> Decision:
        raise AssertionError("no decision of this shard sets on_commit")

    def summary(self) -> str:
        return count_text(len(self.states), "share partition")


def _is_fenced(epoch: int, known: int) -> bool:
    return epoch != UNSET and epoch < known
