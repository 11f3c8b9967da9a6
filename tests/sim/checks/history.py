"""The committed records of one partition, and what each of its replicas has on disk.

- A committed record leaves a replica only through retention, compaction, DeleteRecords, a
  reassignment, an injected fault, or a `Limit`. This is checked when the bytes are removed.
- An epoch has one leader. It has all committed records, and so has every member of the ISR or the
  ELR (KIP-966), unless a fault has destroyed them there.
- A replica that has lost its end does not lead while an intact one is eligible.
- A replica that was damaged after a clean stop warns of it, and loses its eligibility. It fetches
  a lost end again before it joins the ISR, and keeps a gap.
- A power loss leaves a gap only before a later segment. The replica warns of it, unless the log is
  compacted.
- Damage to one partition costs no other partition an eligible replica.
- Below their high watermarks, all replicas have the same records.
- An offset keeps its leader epoch on each replica, also after compaction has removed its record.
- A read_committed consumer of any member of the ISR drops exactly the aborted records.

Any faults may overlap, because the disks show what each has destroyed. A contradiction raises
`Violation`.
"""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, NamedTuple

from kbroker.controller.topic_names import SHARE_GROUP_STATE
from tests.sim.simulator.cluster import DATA

from .held_epochs import HeldEpochs
from .model import Violation
from .read_committed import markers_of, misread, skipped
from .stored import Files, Records

if TYPE_CHECKING:
    from collections.abc import Collection

    from kbroker.broker.partitions.partition import Partition
    from kbroker.controller.image.metadata_image import PartitionImage
    from tests.sim.simulator.cluster import Node

    from .model import Model
    from .stored import Record

RUN_MS_MAX = 86_400_000  # no clock of a simulation advances so far


class Limit(Enum):
    """A loss that Apache Kafka has too. docs/durability.md names each."""

    LAST_ELIGIBLE = "no intact replica is eligible, and the leader has lost its end"
    LEADER_GAP = "an eligible replica leads with a gap"
    COPIED_GAP = "a follower lacks what a leader lacked"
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
_LASTING = {
    Cause.ROLL: Limit.ROLL,
    Cause.NOTICED: Limit.KEPT_GAP,
    Cause.UNNOTICED: Limit.KEPT_GAP,
    Cause.FLIPPED_BIT: Limit.FLIPPED_BIT,
    Cause.LOST_MARKER: Limit.LOST_MARKER,
    Cause.OLDEST_SEGMENTS: Limit.OLDEST_SEGMENTS,
}


class State(NamedTuple):
    """A partition in the controller's metadata."""

    partition_epoch: int
    leader_epoch: int
    leader: int
    replicas: frozenset[int]
    isr: frozenset[int]
    elr: frozenset[int]

    @property
    def eligible(self) -> frozenset[int]:
        return self.isr | self.elr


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
        self.compared: set[Record] = set()

    def __str__(self) -> str:
        return self.node.name


class History:
    """The model of one partition."""

    def __init__(self, partition: Partition, model: Model, *, has_elr: bool) -> None:
        self.name = str(partition)
        self.where = (partition.topic, partition.index)
        self.replicas: dict[int, Replica] = {}  # by node id
        self.state: State | None = None
        self.needed: set[Record] = set()  # committed, and neither deleted nor superseded
        self.gaps: set[Record] = set()  # that a leader has lacked
        self.ever_committed: set[Record] = set()
        self.ever_destroyed: set[Record] = set()
        self.ever_flipped: set[Record] = set()  # batches in which a fault has flipped a bit
        self.has_lost = False  # clients may miss a committed record, within a `Limit`
        self.start_offset = self.end_offset = 0
        config = self._config = partition.log.config
        # The segments of internal topics are too large for a simulation to compact them.
        is_internal = partition.topic.startswith("__")
        self._is_compacted = config.compacts and not is_internal
        has_retention = config.deletes and (
            config.retention_bytes >= 0 or 0 <= config.retention_ms < RUN_MS_MAX
        )
        kind = "retention" if has_retention else "ordinary"
        model.kinds[partition.topic] = (
            "internal" if is_internal else "compacted" if self._is_compacted else kind
        )
        self.records = Records(is_compacted=self._is_compacted)
        self._model = model
        self._has_elr = has_elr
        self._committed: dict[int, Record] = {}  # by offset
        self._latest: dict[bytes | None, Record] = {}  # by key
        self._undecided: dict[int, list[Record]] = {}  # of open transactions, by producer id
        self._has_transactions = False
        self._leaders: dict[int, Replica] = {}  # by epoch
        self._last_leader: Partition | None = None
        self._eligible: dict[int, frozenset[int]] = {}  # the last known, by leader epoch
        self._epoch = -1  # the latest, even if its nodes have all died
        self._rewinds: list[tuple[int, int]] = []  # epochs that began below the committed end
        self._used: set[tuple[Limit, object]] = set()
        self._checked: object = None
        self._last_read: object = None  # `_checked` at the last `check_read_committed`
        self._copies = 0  # that the last committed record must have; a new replica has none yet

    def replica_on(self, node: Node) -> Replica:
        """Return the node's replica, which is new if it had none."""
        if node.id not in self.replicas:
            self.replicas[node.id] = Replica(node, Files(node, f"{DATA}/{self.name}", self.records))
        return self.replicas[node.id]

    def knows_leader(self, epoch: int) -> bool:
        """Return whether a check has seen the leader of this epoch."""
        return epoch in self._leaders

    def lacking(self, replica: Replica) -> set[Record]:
        """Return the committed records that the replica should have in the end, and has not."""
        return self.needed - replica.files.records

    def owed_by(self, host: str) -> set[Record]:
        """Return the committed records that a node must not skip when it serves a reader.

        A follower serves readers too, and keeps the gaps that faults have left in its own log.
        """
        (replica,) = (each for each in self.replicas.values() if each.node.name == host)
        kept_gaps = {record for record, cause in replica.destroyed.items() if cause in _LASTING}
        return self.needed - self.gaps - kept_gaps

    @property
    def members(self) -> list[Replica]:
        """Return the members of the ISR that serve the partition."""
        isr = self.state.isr if self.state else ()
        return [x for x in self._opened if x.node.id in isr and _serves(x, x.partition)]

    @property
    def _min_isr(self) -> int:
        return min(self._config.min_insync_replicas, len(self.state.replicas) if self.state else 1)

    def _count(self, invariant: str, times: int = 1) -> None:
        self._model.count(invariant, self.where[0], times)

    def _allow(self, limit: Limit, occasion: object) -> None:
        if (limit, occasion) not in self._used:
            self._used.add((limit, occasion))
            self._model.remark(f"{self.name} meets a limit: {limit.value}")
            self._count(f"limit: {limit.value}")

    # Faults

    def note_fault(self, replica: Replica, cause: Cause) -> None:
        """Learn what a fault has destroyed. Call `check` just before the fault."""
        files = replica.files
        end_offset, invalid_from, before = files.end_offset, files.invalid_from, files.records
        gone = files.read()
        if files.invalid_from != invalid_from:
            replica.last_cause = cause
        self._destroy(replica, gone, cause, end_offset)
        valid_to = files.end_offset if files.invalid_from is None else files.invalid_from
        # A power loss can undo a truncation, which Apache Kafka does not sync either.
        revived = [each.offset for each in files.records - before if not each.is_corrupt]
        replica.epochs.forget_from(min([valid_to, *revived]))
        # Recovery ends at the torn batch of a power loss, but may never read other damage.
        is_torn = cause is Cause.POWER_LOSS and files.invalid_from != invalid_from
        kept_to = valid_to if is_torn else files.end_offset
        if cause is Cause.POWER_LOSS:
            self._note_roll(replica, gone, min(kept_to, max(files.sizes, default=0)))
        start_offset = min(files.sizes, default=0)
        replica.lacks_marker |= any(
            x.is_marker and start_offset <= x.offset < kept_to for x in gone
        )
        if cause is Cause.FLIPPED_BIT:
            flipped = {each for each in files.records if each.is_corrupt}
            replica.compared |= flipped
            self.ever_flipped |= flipped
        if cause is not Cause.POWER_LOSS and files.sizes:
            for record in replica.destroyed:
                if record.offset < min(files.sizes):
                    replica.destroyed[record] = Cause.OLDEST_SEGMENTS
        if self._has_elr and self.state and replica.node.id in self.state.eligible:
            replica.must_leave |= any(replica.destroyed.get(x) is Cause.AFTER_STOP for x in gone)

    def _note_roll(self, replica: Replica, gone: set[Record], kept_base_offset: int) -> None:
        """Note the records that a power loss has taken before a segment that recovery keeps.

        Apache Kafka too syncs a finished segment only after it has created the next. With
        flush.messages=1 no committed record may be lost that way.
        """
        gap = {each for each in gone & replica.destroyed.keys() if each.offset < kept_base_offset}
        self._count("fault: a power loss leaves a gap", bool(gap & self.needed))
        replica.destroyed.update(dict.fromkeys(gap, Cause.ROLL))
        self._model.may_skip(self.where, [each.offset for each in gap])
        if not self._is_compacted:  # where a start cannot tell it from compaction
            replica.unreported |= gap

    def _destroy(self, replica: Replica, gone: set[Record], cause: Cause, end_offset: int) -> None:
        self.ever_destroyed |= gone
        replica.lost_end -= gone
        replica.lost_end |= {each for each in gone if each.offset >= replica.files.end_offset}
        # With flush.messages=1 a replica counts only for what it has synced.
        if cause is not Cause.POWER_LOSS or self._config.flush_messages > 1:
            replica.destroyed.update(dict.fromkeys(gone, cause))
            replica.has_lost_end |= replica.files.end_offset < end_offset
        if gone:
            self._model.remark(f"{cause.value} takes {_span(gone)} of {self.name} from {replica}")
            replica.has_left_isr = cause is Cause.POWER_LOSS
            self._checked = None

    def note_start(self, replica: Replica, *, is_clean: bool) -> None:
        """Note that the replica's node starts, with or without the record of a clean stop."""
        if not is_clean:
            replica.is_suspect, replica.is_bystander = True, False
            self.forget_losses(replica)  # the start that could notice them was interrupted

    def forget_losses(self, replica: Replica) -> None:
        """Note that no start can notice what the replica has lost since its last clean stop."""
        replica.must_leave = False
        for record, cause in replica.destroyed.items():
            if cause is Cause.AFTER_STOP:
                replica.destroyed[record] = Cause.UNNOTICED

    def note_warning(self, replica: Replica, offsets: range) -> None:
        """Note that the replica has warned of lost records."""
        reported = {each for each in replica.unreported if each.offset in offsets}
        self._count("a replica warns of the gap of a roll", bool(reported))
        replica.unreported -= reported
        for record, cause in replica.destroyed.items():
            if record.offset in offsets and cause is Cause.AFTER_STOP:
                replica.destroyed[record] = Cause.NOTICED
                self._count("a replica warns of the records that it lost while it was stopped")

    # The controller's view

    def note_state(self, image: PartitionImage) -> None:
        """Take the partition's state from the newest metadata."""
        old = self.state
        if old is not None and image.partition_epoch <= old.partition_epoch:
            return
        members = map(frozenset, (image.replicas, image.isr, image.elr))
        new = self.state = State(image.partition_epoch, image.leader_epoch, image.leader, *members)
        # As in Apache Kafka, the ELR may keep a broker whose replica a reassignment has deleted.
        candidates = self._eligible[new.leader_epoch] = new.eligible & new.replicas
        self._copies = max(self._copies, len(candidates))
        is_next = old is not None and new.partition_epoch == old.partition_epoch + 1
        for node_id, replica in self.replicas.items():
            replica.is_discarded |= node_id not in new.replicas
            if replica.must_leave and node_id not in new.eligible:
                self._count("a damaged replica loses its eligibility")
                replica.must_leave = False
            # It may have left and returned between two looks, or be the last resort.
            if not is_next or (new.eligible == {node_id} and new.leader == node_id):
                replica.must_leave = False
        is_short = len(new.isr) < self._min_isr
        # After several steps at once, the ISR may have been large enough in between.
        if self._has_elr and is_short and old and is_next:
            for node_id in (old.eligible - new.eligible) & new.replicas & self.replicas.keys():
                if self.replicas[node_id].is_bystander:
                    raise Violation(
                        f"damage to another partition has cost node{node_id} its eligibility "
                        f"for {self.name}"
                    )

    def note_ready(self, replica: Replica) -> None:
        """Note that the replica's node has completed a start."""
        if replica.must_leave:
            raise Violation(f"{replica} has lost records of {self.name}, and stays eligible")
        if replica.is_bystander and self.state and replica.node.id in self.state.eligible:
            self._count("damage costs no other partition its eligibility")
        replica.is_bystander = False

    # Checks

    def check(self) -> None:
        """Check everything that has changed. Call it also just before a segment is changed."""
        for replica in self.replicas.values():
            if replica.is_changed:
                self._check_removals(replica)
        opened = [(each, each.partition) for each in self.replicas.values() if each.partition]
        now = [self.state, *(_progress(*each) for each in opened)]
        if now == self._checked:
            return
        self._checked = now
        opened.sort(key=lambda each: (not each[1].is_leader, each[1].leader_epoch))
        self._epoch = max([self._epoch, *(partition.leader_epoch for _, partition in opened)])
        for replica, partition in opened:
            if partition.is_leader:
                self._check_leader(replica, partition)
            elif partition is self._last_leader:  # it may have committed more before it resigned
                self._commit(replica, min(partition.high_watermark, partition.log_end_offset))
            self._check_start(replica, partition)
            replica.epochs.forget_from(partition.log_end_offset)  # also before it serves
        serving = [each for each in opened if _serves(*each)]
        for replica, partition in serving:
            self._compare(replica, partition.high_watermark)
            self._check_epochs(replica, partition)
            self._check_warned(replica)
            if partition.log_end_offset >= self.end_offset:
                replica.has_lost_end = False
        for leader, partition in serving:
            if partition.is_leader and partition.leader_epoch == self._epoch:
                self._check_eligible(leader, partition, serving)

    def _check_removals(self, replica: Replica) -> None:
        replica.is_changed = False
        self._checked = None
        files, end_offset = replica.files, replica.files.end_offset
        gone = files.read()
        for record in replica.destroyed.keys() & files.records:
            del replica.destroyed[record]
        replica.lost_end -= files.records
        if replica.is_discarded:
            replica.epochs.forget_from(0)
        if replica.recovers_from is not None:
            dropped = {each for each in gone if each.offset >= replica.recovers_from}
            self._destroy(replica, dropped, replica.last_cause, end_offset)
            gone -= dropped
            if dropped & self.needed:
                self._allow(Limit.RECOVERY, (replica, replica.node.lives))
        replica.recovers_from = None
        if replica.lacks_marker and self._is_compacted and (misjudged := gone & self.needed):
            # Kafka's cleaner too takes a transaction without a marker for a part of the next one.
            self._allow(Limit.LOST_MARKER, replica)
            self.ever_destroyed |= misjudged
            replica.destroyed.update(dict.fromkeys(misjudged, Cause.LOST_MARKER))
            gone -= misjudged
        if gone:
            self._count("a committed record is removed only for a reason", len(gone))
        if (lost := gone & self.needed) and not replica.is_discarded:
            raise Violation(
                f"{replica} has removed {_span(lost)}, all committed, of {self.name} "
                f"({self._model.kinds[self.where[0]]})"
            )

    def _check_leader(self, replica: Replica, partition: Partition) -> None:
        epoch = partition.leader_epoch
        if epoch not in self._leaders:
            self._leaders[epoch] = replica
            if epoch == self._epoch:
                self._check_election(replica, partition)
        if self._leaders[epoch].node is not replica.node:
            raise Violation(f"{self._leaders[epoch]} and {replica} lead {self.name} in {epoch}")
        self._count("an epoch has one leader")
        for follower in self.replicas.values() if replica.lacks_marker else ():
            follower.lacks_marker = True
        if epoch == max(self._leaders):
            self._last_leader = partition
        if self._rewinds and epoch < self._rewinds[-1][0]:
            return
        self._commit(replica, min(partition.high_watermark, partition.log_end_offset))
        if epoch < self._epoch or partition.offline:
            return
        if partition.log_end_offset < self.end_offset:
            raise Violation(
                f"{replica} leads {self.name} in epoch {epoch} up to {partition.log_end_offset}, "
                f"and {self.end_offset} were committed"
            )
        self._count("a leader has all committed records", bool(self.needed))
        lacking = self.lacking(replica)
        if unexplained := lacking - replica.destroyed.keys() - self.gaps:
            raise Violation(f"{replica} leads {self.name} without {_span(unexplained)}")
        if lacking:
            self._allow(Limit.LEADER_GAP, epoch)
            self.gaps |= lacking
            self.has_lost = True

    def _check_election(self, replica: Replica, partition: Partition) -> None:
        """Check a new leader that has lost records. If its end is lost, so is the partition's."""
        epoch = partition.leader_epoch
        # An offline replica begins no epoch, and appends nothing.
        end_offset = partition.log_end_offset if partition.offline else partition.epoch_start
        is_short = end_offset < self.end_offset
        causes = {replica.destroyed.get(each) for each in self.lacking(replica) - self.gaps}
        if not (is_short or Cause.POWER_LOSS in causes):
            return
        what = (
            f"{replica} leads {self.name} in epoch {epoch} from {end_offset}, and "
            f"{self.end_offset} were committed"
        )
        if is_short and not replica.has_lost_end:
            raise Violation(what)
        self._count("a replica that has lost its end leads only as the last resort")
        before = max((each for each in self._eligible if each < epoch), default=-1)
        for node_id in self._eligible.get(before, frozenset()) & self.replicas.keys():
            other = self.replicas[node_id]
            if not (other is replica or other.is_suspect or other.has_lost_end):
                raise Violation(f"{what}. It has lost records, and {other} was eligible")
        failed = sum(each.is_suspect or each.has_lost_end for each in self.replicas.values())
        if self._has_elr and failed < min(self._min_isr, self._copies):
            raise Violation(f"{what}. Only {failed} of its replicas have crashed or lost records")
        if is_short:
            self._allow(Limit.LAST_ELIGIBLE, epoch)
            self.has_lost = True
            self._rewinds.append((epoch, end_offset))
            self.end_offset, self.start_offset = end_offset, min(self.start_offset, end_offset)
            self.needed = {each for each in self.needed if each.offset < end_offset}
            self._committed = {k: v for k, v in self._committed.items() if k < end_offset}
            self._latest = {k: v for k, v in self._latest.items() if v.offset < end_offset}
            self._reopen_transactions()

    def _reopen_transactions(self) -> None:
        """Let new markers decide the transactions whose markers were lost with the end."""
        markers, self._undecided = markers_of(self._committed.values()), {}
        for _, record in sorted(self._committed.items()):
            if not (record.transaction_of is None or record.is_marker or record in markers):
                self._undecided.setdefault(record.transaction_of, []).append(record)

    def _commit(self, leader: Replica, end_offset: int) -> None:
        if end_offset <= self.end_offset:
            return
        new = [
            each
            for each in leader.files.records
            if self.end_offset <= each.offset < end_offset and not each.is_corrupt
        ]
        for record in sorted(new, key=lambda each: each.offset):
            self._committed[record.offset] = record
            self.ever_committed.add(record)
            self.needed.add(record)
            self._has_transactions |= record.transaction_of is not None
            if self._is_compacted:
                self._release_superseded(record)
        self._copies = self._min_isr
        self.end_offset = end_offset

    def _release_superseded(self, record: Record) -> None:
        """Release the records that compaction may remove now that this one is committed."""
        if record.transaction_of is None:
            self._supersede(record)
        elif not record.is_marker:
            self._undecided.setdefault(record.transaction_of, []).append(record)
        elif record.is_abort:
            self.needed.difference_update(self._undecided.pop(record.transaction_of, ()))
        else:
            for each in self._undecided.pop(record.transaction_of, ()):
                self._supersede(each)

    def _supersede(self, record: Record) -> None:
        other = self._latest.get(record.key, record)
        older, latest = (other, record) if other.offset < record.offset else (record, other)
        self._latest[record.key] = latest
        if older is not latest:
            self.needed.discard(older)
        if record.value is None and self._config.delete_retention_ms < RUN_MS_MAX:
            self.needed.discard(record)

    def _check_start(self, replica: Replica, partition: Partition) -> None:
        """Check the reason for a higher log start offset, and release the records below it."""
        start_offset, before = partition.log_start_offset, replica.start_offset
        replica.start_offset = start_offset
        if start_offset <= max(before, self.start_offset):
            return
        passed = {each for each in self.needed if each.offset < start_offset}
        self._count("the log start moves only for a reason", bool(passed))
        deleted_to = self._model.deleted_to.get(self.where, 0)
        unasked = {each for each in passed if each.offset >= deleted_to}
        is_pruned = self.where[0] == SHARE_GROUP_STATE  # its coordinator deletes records
        if unasked and not (is_pruned or self._have_expired(replica, unasked, start_offset)):
            if not partition.is_leader and any(map(self._is_void, replica.files.records)):
                replica.start_offset = before  # it has yet to truncate
                return
            if Cause.OLDEST_SEGMENTS not in replica.destroyed.values() or (
                unasked & replica.files.records
            ):
                raise Violation(f"{replica} starts {self.name} behind {_span(unasked)}")
            replica.destroyed.update(dict.fromkeys(unasked, Cause.OLDEST_SEGMENTS))
            if not partition.is_leader:
                replica.start_offset = before  # it matters to the others once it leads
                return
            self._allow(Limit.OLDEST_SEGMENTS, partition.leader_epoch)
            self.has_lost = True
        self.needed -= passed
        self.start_offset = min(start_offset, self.end_offset)

    def _have_expired(self, replica: Replica, records: set[Record], start_offset: int) -> bool:
        config = self._config
        left_bytes = sum(size for base, size in replica.files.sizes.items() if base >= start_offset)
        # The records of a gap go with the segment before it, whatever their age.
        timestamps = [
            each.timestamp
            for each in records
            if each in replica.files.records or replica.destroyed.get(each) is Cause.OLDEST_SEGMENTS
        ]
        age_ms = replica.node.clock.wall_ms() - max(timestamps, default=0)
        return config.deletes and (
            0 <= config.retention_bytes <= left_bytes or 0 <= config.retention_ms < age_ms
        )

    def _is_void(self, record: Record) -> bool:
        """Return whether a record lies behind the end of a later leader that had lost its end."""
        return any(record.epoch < epoch and record.offset >= at for epoch, at in self._rewinds)

    def _compare(self, replica: Replica, high_watermark: int) -> None:
        end_offset = min(high_watermark, self.end_offset)
        for record in replica.files.records - replica.compared:
            if record.offset >= end_offset:
                continue
            replica.compared.add(record)
            if self._is_void(record):
                continue  # it has yet to truncate, which `check_equal` verifies
            self._count("replicas have the same committed records")
            if self._committed.setdefault(record.offset, record) is not record:
                raise Violation(f"{replica} has another batch at {record.offset} of {self.name}")
            replica.epochs.add(record)

    def _check_epochs(self, replica: Replica, partition: Partition) -> None:
        epochs = partition.log.epochs
        rewinds, replica.rewinds = self._rewinds[replica.rewinds :], len(self._rewinds)
        for _, offset in rewinds:
            replica.epochs.forget_from(offset)
        if epochs.verify is not None:
            return  # the log compares the file with its batches when it is first used
        replica.epochs.forget_below(partition.log_start_offset)
        for offset, epoch in replica.epochs.bounds():
            self._count("an offset keeps its epoch")
            found = epochs.epoch_for_offset(offset)
            # Unlike Kafka, a log stores its only epoch no sooner than its records, so a fault can
            # take both. No follower can tell: any earlier epoch ends where the first stored begins.
            if found is None and any(each.epoch == epoch for each in replica.destroyed):
                continue
            if found != epoch:
                raise Violation(
                    f"{replica} has epoch {found} for offset {offset} of {self.name}, which was "
                    f"written in epoch {epoch}"
                )

    def _check_warned(self, replica: Replica) -> None:
        silent = {x for x, cause in replica.destroyed.items() if cause is Cause.AFTER_STOP}
        silent |= {
            each
            for each in replica.unreported
            if replica.destroyed.get(each) is Cause.ROLL and each.offset < replica.files.end_offset
        }
        if silent := silent & self.needed:
            raise Violation(f"{replica} has lost {_span(silent)} of {self.name} without a warning")

    def check_read_committed(self) -> None:
        """Check what the segments and transaction indexes of each member of the ISR would serve.

        Call it after `check`, and not within a disk call of a broker.
        """
        if not self._has_transactions or self._last_read is self._checked:
            return
        self._last_read = self._checked
        markers = markers_of(self._committed.values())
        for replica in self.members:
            if not (replica.is_discarded or replica.files.is_swapping):
                aborted = [each[:2] for each in replica.files.aborted()]
                compared = self._check_dropped(replica, replica.files.records, aborted, markers)
                self._count("the ISR agrees on what read_committed sees", compared)

    def check_fetched(
        self, replica: Replica, fetched: set[Record], aborted: list[tuple[int, int]]
    ) -> None:
        """Check a read_committed response, with its (producer id, first offset) of each abort."""
        markers = markers_of(self._committed.values())
        compared = self._check_dropped(replica, fetched, aborted, markers)
        self._count("a read_committed fetch gets no aborted record, and skips no other", compared)

    def _check_dropped(
        self,
        replica: Replica,
        records: set[Record],
        aborted: list[tuple[int, int]],
        markers: dict[Record, Record],
    ) -> int:
        """Check the records whose markers the replica has, and return their number."""
        end_offset = replica.partition.high_watermark if replica.partition else 0
        decided = [
            each
            for each in records & markers.keys()
            if each.offset >= replica.start_offset
            and markers[each].offset < end_offset
            and markers[each] in replica.files.records
        ]
        if what := misread(decided, skipped(records, aborted), markers):
            if not replica.lacks_marker:
                raise Violation(f"on {replica}, {what} of {self.name}")
            self._allow(Limit.LOST_MARKER, replica)
        return 0 if replica.lacks_marker else len(decided)

    def _check_eligible(
        self, leader: Replica, led: Partition, serving: list[tuple[Replica, Partition]]
    ) -> None:
        """Check every replica that the controller may elect."""
        state = self.state
        if state is None or led.followers is None:
            return
        if state.partition_epoch < led.followers.partition_epoch:
            return  # the controller that told the leader died before others knew
        for replica, partition in serving:
            node_id = replica.node.id
            if partition.leader_epoch != led.leader_epoch or node_id not in state.eligible:
                continue
            if replica is not leader:
                members = "ISR" if node_id in state.isr else "ELR"
                self._count(f"the {members} has all committed records", bool(self.needed))
                self._check_member(replica, partition, leader, is_in_isr=node_id in state.isr)

    def _check_member(
        self, replica: Replica, partition: Partition, leader: Replica, *, is_in_isr: bool
    ) -> None:
        if partition.log_end_offset < self.end_offset and not replica.has_lost_end:
            raise Violation(
                f"{replica} has {self.name} up to {partition.log_end_offset} and may lead, but "
                f"{self.end_offset} were committed"
            )
        lacking = self.lacking(replica)
        if lacking & self.gaps:
            self._allow(Limit.COPIED_GAP, replica)
        by_cause: dict[Cause | None, set[Record]] = {}
        for record in lacking - self.gaps:
            cause = replica.destroyed.get(record)
            # Until it has fetched its end again, it also lacks what was committed meanwhile.
            if cause is not None or not replica.has_lost_end:
                by_cause.setdefault(cause, set()).add(record)
        if is_in_isr and replica.has_left_isr and (lost := replica.lost_end & lacking - self.gaps):
            raise Violation(
                f"{replica} has joined the ISR of {self.name} without its lost end, {_span(lost)}, "
                f"which {leader} has"
            )
        for cause, records in by_cause.items():
            if cause not in _LASTING:
                raise Violation(f"{replica} may lead {self.name}, and lacks {_span(records)}")
            self._allow(_LASTING[cause], replica)

    def note_members(self) -> None:
        """Note which replicas have left or joined the ISR. Call it after `check`."""
        state = self.state
        for node_id, replica in self.replicas.items() if state else ():
            if node_id not in state.isr:
                replica.has_left_isr = True
            elif (partition := replica.partition) and _serves(replica, partition):
                # Its election is judged only once it has applied it.
                replica.is_suspect &= partition.leader_epoch < state.leader_epoch
            if node_id == state.leader:
                replica.has_left_isr = False

    def check_equal(self) -> None:
        """Check that all replicas have the same records. Call it when nothing is being written."""
        replicas = self._opened
        start_offset = max((each.start_offset for each in replicas), default=0)
        start_offset = max(start_offset, self.start_offset)
        stored = {r for each in replicas for r in each.files.records if r.offset >= start_offset}
        by_offset: dict[int, Record] = {}
        for record in stored:
            if by_offset.setdefault(record.offset, record) is not record:
                raise Violation(f"the replicas of {self.name} differ at {record.offset}")
        expected = (self.needed & stored if self._is_compacted else stored) - self.ever_destroyed
        for replica in replicas:
            self._count("replicas are equal in the end", bool(expected) and len(replicas) > 1)
            if lacking := expected - replica.files.records:
                raise Violation(f"in the end, {replica} lacks {_span(lacking)} of {self.name}")
        self.check_read_committed()
        if self.is_whole and not self._is_compacted:
            self._check_aborted(replicas, start_offset)

    @property
    def is_whole(self) -> bool:
        """Return whether no replica lacks a record, which might belong to a transaction."""
        return not (self.has_lost or any(map(self.lacking, self._opened)))

    @property
    def _opened(self) -> list[Replica]:
        return [each for each in self.replicas.values() if each.partition is not None]

    def _check_aborted(self, replicas: list[Replica], start_offset: int) -> None:
        """Check the transaction indexes, for the transactions that begin within all replicas."""
        first_offsets: dict[int, int] = {}  # by producer id
        expected = set()
        for offset, record in sorted(self._committed.items()):
            if (producer_id := record.transaction_of) is None:
                continue
            if not record.is_marker:
                first_offsets.setdefault(producer_id, offset)
            elif first_offsets.pop(producer_id, -1) >= start_offset and record.is_abort:
                expected.add(offset)
        for replica in replicas:
            self._count("transaction indexes list the aborted transactions", len(expected))
            if unlisted := expected - {each.marker_offset for each in replica.files.aborted()}:
                raise Violation(f"{replica} does not index the aborts {unlisted} of {self.name}")


def _serves(replica: Replica, partition: Partition) -> bool:
    node = replica.node
    return node.is_ready and node.lives == replica.life and not partition.offline


def _progress(replica: Replica, partition: Partition) -> tuple[object, ...]:
    log = partition.log
    return (
        *(partition, replica.node.is_ready, partition.leader_epoch, partition.high_watermark),
        *(log.log_start_offset, log.log_end_offset),
    )


def _span(records: Collection[Record]) -> str:
    offsets = [each.offset for each in records]
    return f"{len(offsets)} records from {min(offsets)} to {max(offsets)}"
