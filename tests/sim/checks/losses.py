"""Records what faults have destroyed on each replica of a partition, and checks the warnings.

- A replica that was damaged after a clean stop warns of it.
- A power loss excuses nothing, unless the broker was told not to sync. Then it leaves a gap only
  before a later segment, and the replica warns of that, unless the log is compacted.
"""

from enum import Enum
from typing import TYPE_CHECKING

from .held_epochs import HeldEpochs
from .model import Violation

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.broker.partitions.partition import Partition
    from tests.sim.simulator.cluster import Node

    from .history import History
    from .stored import Files, Record


class Limit(Enum):
    """A loss after damage, or without syncing.

    docs/durability.md, docs/repairs.md and docs/internals/recovery.md name each.
    """

    LAST_ELIGIBLE = "no intact replica is eligible, and the leader has lost its end"
    LEADER_GAP = "an eligible replica leads with a gap"
    COPIED_GAP = "a follower lacks what a leader lacked"
    END_GAP = "a follower in a gap at its leader's end is elected"
    KEPT_GAP = "a replica keeps the gap that damage has left"
    ROLL = "a replica keeps the gap of a power loss during a roll"
    FLIPPED_BIT = "no start reads the flipped bit"
    LOST_MARKER = "a replica that lacks a marker misjudges transactions"
    OLDEST_SEGMENTS = "deleted oldest segments move the log start"
    RECOVERY = "recovery ends at the first invalid batch"


class Cause(Enum):
    """The reason why a replica lacks a record that it had."""

    POWER_LOSS = "a power loss"
    ROLL = "a power loss that spared a later segment"
    AFTER_STOP = "damage after a clean stop"  # until a start has warned of it
    NOTICED = "damage that a start has warned of"
    UNNOTICED = "damage after a crash"
    FLIPPED_BIT = "a flipped bit"
    LOST_MARKER = "compaction without a lost marker"
    OLDEST_SEGMENTS = "the deletion of its oldest segments"


# A replica may join the ISR without the records that these have destroyed. Apache Kafka too fetches
# only from the end of its log.
LASTING = {
    Cause.ROLL: Limit.ROLL,
    Cause.NOTICED: Limit.KEPT_GAP,
    Cause.UNNOTICED: Limit.KEPT_GAP,
    Cause.FLIPPED_BIT: Limit.FLIPPED_BIT,
    Cause.LOST_MARKER: Limit.LOST_MARKER,
    Cause.OLDEST_SEGMENTS: Limit.OLDEST_SEGMENTS,
}


class Replica:
    """One node's copy of the partition, through all of the node's restarts."""

    def __init__(self, node: Node, files: Files) -> None:
        self.node = node
        self.files = files
        self.partition: Partition | None = None  # while a process has it open
        self.life = 0  # of that process
        self.is_changed = True  # since the files were read
        self.is_discarded = False  # the broker may remove it
        self.recovers_from: int | None = None  # a recovery may remove the records from here on
        self.destroyed: dict[Record, Cause] = {}
        self.last_cause = Cause.POWER_LOSS  # of invalid bytes
        self.has_lost_end = False
        self.is_emptied = False  # its log directory is gone, and it has not caught up since
        self.has_returned = False  # that directory, while the replica was still assigned to it
        self.was_replaced = False  # it was emptied before that loss, which a return does not excuse
        self.is_suspect = False  # it crashed or was damaged since it last joined the ISR
        self.is_bystander = False  # only other partitions of its node were damaged
        self.has_left_isr = False  # since its last loss
        self.lost_end: set[Record] = set()  # destroyed, with nothing left behind them
        self.unreported: set[Record] = set()  # lost during a roll, and no start has warned of them
        self.must_leave = False  # the ISR and the ELR, since it was damaged after a clean stop
        self.lacks_marker = False  # in a gap, or it may have copied a log that did
        self.epochs = HeldEpochs()
        self.rewinds = 0  # of the partition, that `epochs` has taken into account
        self.start_offset = 0
        self.below_start: set[Record] = set()  # committed after a rewind, below its log start
        self.compared: set[Record] = set()

    def __str__(self) -> str:
        return self.node.name


def note_fault(history: History, replica: Replica, cause: Cause) -> None:
    """Learn what a fault has destroyed. Call `History.check` just before the fault."""
    if cause is not Cause.POWER_LOSS:
        history.note_damage()
    files = replica.files
    end_offset, invalid_from, before = files.end_offset, files.invalid_from, files.records
    gone = files.read()
    if files.invalid_from != invalid_from:
        replica.last_cause = cause
    destroy(history, replica, gone, cause, end_offset)
    valid_to = files.end_offset if files.invalid_from is None else files.invalid_from
    # A power loss can undo a truncation, which Apache Kafka does not sync either.
    revived = [each.offset for each in files.records - before if not each.is_corrupt]
    replica.epochs.forget_from(min([valid_to, *revived]))
    # Recovery ends at the torn batch of a power loss, but may never read other damage.
    is_torn = cause is Cause.POWER_LOSS and files.invalid_from != invalid_from
    kept_to = valid_to if is_torn else files.end_offset
    if cause is Cause.POWER_LOSS:
        _note_roll(history, replica, gone, min(kept_to, max(files.sizes, default=0)))
    start_offset = min(files.sizes, default=0)
    replica.lacks_marker |= any(x.is_marker and start_offset <= x.offset < kept_to for x in gone)
    if cause is Cause.FLIPPED_BIT:
        flipped = {each for each in files.records if each.is_corrupt}
        replica.compared |= flipped
        history.ever_flipped |= flipped
    if cause is not Cause.POWER_LOSS and files.sizes:
        for record in replica.destroyed:
            if record.offset < min(files.sizes):
                replica.destroyed[record] = Cause.OLDEST_SEGMENTS
    if history.has_elr and history.state and replica.node.id in history.state.eligible:
        replica.must_leave |= any(replica.destroyed.get(x) is Cause.AFTER_STOP for x in gone)


def _note_roll(
    history: History, replica: Replica, gone: set[Record], kept_base_offset: int
) -> None:
    """Note the records that a power loss has taken before a segment that recovery keeps.

    With kbroker.log.sync=false, a finished segment is synced only after the next is created.
    """
    gap = {each for each in gone & replica.destroyed.keys() if each.offset < kept_base_offset}
    history.count("fault: a power loss leaves a gap", bool(gap & history.needed))
    replica.destroyed.update(dict.fromkeys(gap, Cause.ROLL))
    if gap:
        history.note_damage()
    history.model.may_skip(history.where, [each.offset for each in gap])
    if not history.is_compacted:  # where a start cannot tell it from compaction
        replica.unreported |= gap


def destroy(
    history: History, replica: Replica, gone: set[Record], cause: Cause, end_offset: int
) -> None:
    history.ever_destroyed |= gone
    replica.lost_end -= gone
    replica.lost_end |= {each for each in gone if each.offset >= replica.files.end_offset}
    # Without the segments behind it, a gap is a lost end, which no start can see after a crash.
    replica.unreported = {x for x in replica.unreported if x.offset < replica.files.end_offset}
    # A replica that syncs counts only for what it has synced.
    if cause is not Cause.POWER_LOSS or history.config.flush_messages > 1:
        replica.destroyed.update(dict.fromkeys(gone, cause))
        replica.has_lost_end |= replica.files.end_offset < end_offset
    if gone:
        history.model.remark(f"{cause.value} takes {span(gone)} of {history.name} from {replica}")
        replica.has_left_isr = cause is Cause.POWER_LOSS
        history.checked = None


def note_start(history: History, replica: Replica, *, is_clean: bool) -> None:
    """Note that the replica's node starts, with or without the record of a clean stop."""
    if not is_clean:
        replica.is_suspect, replica.is_bystander = True, False
        forget_losses(replica)  # the start that could notice them was interrupted


def forget_losses(replica: Replica) -> None:
    """Note that no start can notice what the replica has lost since its last clean stop."""
    replica.must_leave = False
    for record, cause in replica.destroyed.items():
        if cause is Cause.AFTER_STOP:
            replica.destroyed[record] = Cause.UNNOTICED


def note_warning(history: History, replica: Replica, offsets: range) -> None:
    """Note that the replica has warned of lost records."""
    reported = {each for each in replica.unreported if each.offset in offsets}
    history.count("a replica warns of the gap of a roll", bool(reported))
    replica.unreported -= reported
    for record, cause in replica.destroyed.items():
        if record.offset in offsets and cause is Cause.AFTER_STOP:
            replica.destroyed[record] = Cause.NOTICED
            history.count("a replica warns of the records that it lost while it was stopped")


def check_warned(history: History, replica: Replica) -> None:
    silent = {x for x, cause in replica.destroyed.items() if cause is Cause.AFTER_STOP}
    silent |= {
        each
        for each in replica.unreported
        if replica.destroyed.get(each) is Cause.ROLL and each.offset < replica.files.end_offset
    }
    if silent := silent & history.needed:
        raise Violation(f"{replica} has lost {span(silent)} of {history.name} without a warning")


def serves(replica: Replica, partition: Partition) -> bool:
    node = replica.node
    return node.is_ready and node.lives == replica.life and not partition.offline


def span(records: Collection[Record]) -> str:
    offsets = [each.offset for each in records]
    return f"{len(offsets)} records from {min(offsets)} to {max(offsets)}"
