"""The committed records of one partition, and what each of its replicas has on disk.

- A committed record leaves a replica only through retention, compaction, DeleteRecords, a
  reassignment, the restart of an unfinished copy, an injected fault, or a `Limit`. This is checked
  when the bytes are removed.
- A tombstone or a marker stays until every assigned replica that needs it has it. In the end, no
  replica has a deleted value without its tombstone.
- No member of the ISR serves a record after its deletion was acknowledged.
- Below their high watermarks, all replicas have the same records.
- An offset keeps its leader epoch on each replica, also after compaction has removed its record.
  A replica that copies a compacted log learns where each epoch begins.
- A read_committed consumer of any member of the ISR drops exactly the aborted records.

`elections.py` checks who leads and who may. Any faults may overlap, because the disks show what
each has destroyed (`losses.py`). A contradiction raises `Violation`.
"""

from contextlib import contextmanager
from typing import TYPE_CHECKING

from kbroker.controller.topic_names import SHARE_GROUP_STATE
from tests.sim.simulator.cluster import DAY_MS

from .configs import GRACE_S
from .elections import Elections
from .losses import LASTING, Cause, Limit, Replica, check_warned, destroy, serves, span
from .model import Violation
from .read_committed import acts_on, markers_of, misread, obsolete_in, skipped
from .stored import Files, Records

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.broker.partitions.partition import Partition
    from tests.sim.simulator.cluster import Node

    from .elections import State
    from .model import Model
    from .stored import Record

RUN_MS_MAX = DAY_MS  # no clock advances so far while clients work


class History:
    """The model of one partition."""

    def __init__(self, partition: Partition, model: Model, *, has_elr: bool) -> None:
        self.name = str(partition)
        self.where = (partition.topic, partition.index)
        self.replicas: dict[int, Replica] = {}  # by node id
        self.state: State | None = None
        self.needed: set[Record] = set()  # committed, and neither deleted nor superseded
        self.gaps: set[Record] = set()  # that a leader has lacked
        self.end_gaps: set[range] = set()  # the offsets behind a leader's last batch
        self.ever_committed: set[Record] = set()
        self.ever_destroyed: set[Record] = set()
        self.ever_flipped: set[Record] = set()  # batches in which a fault has flipped a bit
        self.has_lost = False  # clients may miss a committed record, within a `Limit`
        self.started_over: set[int] = set()  # nodes, at a later offset than they had reached
        self.start_offset = self.end_offset = 0
        config = self.config = model.configs.first(partition.topic, partition.log.config)
        # The segments of internal topics are so large that only their age can finish them.
        is_internal = partition.topic.startswith("__")
        self.is_compacted = config.compacts and (not is_internal or config.segment_ms < RUN_MS_MAX)
        self.is_compacted |= partition.topic in model.configs.compacted_at_times
        has_retention = config.deletes and (
            config.retention_bytes >= 0 or 0 <= config.retention_ms < RUN_MS_MAX
        )
        kind = "retention" if has_retention else "ordinary"
        model.kinds[partition.topic] = (
            "internal" if is_internal else "compacted" if self.is_compacted else kind
        )
        self.records = Records(is_compacted=self.is_compacted)
        self.model = model
        self.has_elr = has_elr
        self._committed: dict[int, Record] = {}  # by offset
        self._committed_s: dict[Record, float] = {}  # when, in the world's time
        self._latest: dict[bytes | None, Record] = {}  # by key
        self._undecided: dict[int, list[Record]] = {}  # of open transactions, by producer id
        self._obsolete: set[Record] = set()  # needed only until the policy allows compaction
        self._epoch_starts: set[Record] = set()  # the first record of each, since the last damage
        self._last_epoch = 0  # of a committed record; nobody can have diverged before the first
        self._deleted_to = 0  # by acknowledged requests, since the last damage
        self._damages = 0
        self._has_transactions = False
        self.rewinds: list[tuple[int, int]] = []  # epochs that began below the committed end
        self._used: set[tuple[Limit, object]] = set()
        self.checked: object = None
        self._last_read: object = None  # `checked` at the last `check_read_committed`
        self.elections = Elections(self)

    def replica_on(self, node: Node) -> Replica:
        """Return the node's replica, which is new if it had none."""
        if node.id not in self.replicas:
            self.replicas[node.id] = Replica(node, Files(node, self.name, self.records))
        return self.replicas[node.id]

    def lacking(self, replica: Replica) -> set[Record]:
        """Return the committed records that the replica should have in the end, and has not."""
        return self.needed - replica.files.records - replica.below_start

    def past_gap(self, offset: int) -> int:
        """Return the offset that a replica which ends at `offset` counts as having reached.

        As in Apache Kafka, a follower in a gap at the end of its leader's log has caught up.
        """
        return max((gap.stop for gap in self.end_gaps if offset in gap), default=offset)

    def note_end_gap(self, gap: range) -> None:
        """Note the offsets behind a leader's last batch, unless nothing explains their lack.

        Only compaction, a fault or a higher log start leaves offsets without a batch. A follower
        that ends in any other gap counts as behind.
        """
        if gap and (self.is_compacted or self.ever_destroyed or gap.stop <= self.start_offset):
            self.end_gaps.add(gap)

    def owed_by(self, host: str) -> set[Record]:
        """Return the committed records that a node must not skip when it serves a reader.

        A follower serves readers too, and keeps the gaps that faults have left in its own log.
        """
        replica = self._replica_of(host)
        kept_gaps = {record for record, cause in replica.destroyed.items() if cause in LASTING}
        return self.needed - self.gaps - kept_gaps - replica.below_start

    def serves_latest_time(self, host: str) -> bool:
        """Return whether a search for the highest timestamp must find a record on a node.

        As in Apache Kafka, it finds none if the batch with that timestamp is not committed yet, or
        if compaction or damage has taken its records.
        """
        replica, known = self._replica_of(host), self.ever_committed | self.ever_destroyed
        partition = replica.partition
        if not known or partition is None or partition.high_watermark < partition.log_end_offset:
            return False
        latest_ms = max(each.timestamp for each in known)
        latest = {each for each in known if each.timestamp == latest_ms}
        return latest <= self.owed_by(host) & replica.files.records

    def _replica_of(self, host: str) -> Replica:
        (replica,) = (each for each in self.replicas.values() if each.node.name == host)
        return replica

    @property
    def members(self) -> list[Replica]:
        """Return the members of the ISR that serve the partition."""
        isr = self.state.isr if self.state else ()
        return [x for x in self._opened if x.node.id in isr and serves(x, x.partition)]

    @property
    def min_isr(self) -> int:
        return min(self.config.min_insync_replicas, len(self.state.replicas) if self.state else 1)

    def count(self, invariant: str, times: int = 1) -> None:
        self.model.count(invariant, self.where[0], times)

    def allow(self, limit: Limit, occasion: object) -> None:
        if (limit, occasion) not in self._used:
            self._used.add((limit, occasion))
            self.model.remark(f"{self.name} meets a limit: {limit.value}")
            self.count(f"limit: {limit.value}")

    def check(self) -> None:
        """Check everything that has changed. Call it also just before a segment is changed."""
        for replica in self.replicas.values():
            if replica.is_changed:
                self._check_removals(replica)
        opened = [(each, each.partition) for each in self.replicas.values() if each.partition]
        now = [self.state, *(_progress(*each) for each in opened)]
        if now == self.checked:
            return
        self.checked = now
        opened.sort(key=lambda each: (not each[1].is_leader, each[1].leader_epoch))
        elections = self.elections
        elections.epoch = max([elections.epoch, *(each.leader_epoch for _, each in opened)])
        for replica, partition in opened:
            if partition.is_leader:
                elections.check_leader(replica, partition)
                self.needed -= replica.below_start  # its followers take over its log start
            self._check_start(replica, partition)
            replica.epochs.forget_from(partition.log_end_offset)  # also before it serves
            # Before `_compare`, which would extend an epoch over the offsets that were skipped.
            replica.epochs.forget_below(partition.log_start_offset)
        serving = [each for each in opened if serves(*each)]
        for replica, partition in serving:
            self._compare(replica, partition.high_watermark)
            self._check_epochs(replica, partition)
            check_warned(self, replica)
            if self.past_gap(partition.log_end_offset) >= self.end_offset:
                replica.has_lost_end = False
                replica.is_emptied &= not (
                    self.state and self.state.leader >= 0 and replica.node.id in self.state.isr
                )
        for leader, partition in serving:
            if partition.is_leader and partition.leader_epoch == elections.epoch:
                elections.check_eligible(leader, partition, serving)

    def _check_removals(self, replica: Replica) -> None:
        replica.is_changed = False
        self.checked = None
        files, end_offset = replica.files, replica.files.end_offset
        gone = files.read()
        for record in replica.destroyed.keys() & files.records:
            del replica.destroyed[record]
        replica.lost_end -= files.records
        if replica.is_discarded:
            replica.epochs.forget_from(0)
        if replica.recovers_from is not None:
            dropped = {each for each in gone if each.offset >= replica.recovers_from}
            destroy(self, replica, dropped, replica.last_cause, end_offset)
            gone -= dropped
            if dropped & self.needed:
                self.allow(Limit.RECOVERY, (replica, replica.node.lives))
        replica.recovers_from = None
        if replica.lacks_marker and self.is_compacted and (misjudged := gone & self.needed):
            # Kafka's cleaner too takes a transaction without a marker for a part of the next one.
            self.allow(Limit.LOST_MARKER, replica)
            self.ever_destroyed |= misjudged
            replica.destroyed.update(dict.fromkeys(misjudged, Cause.LOST_MARKER))
            gone -= misjudged
        self._release_obsolete(replica.node)
        if self._may_compact(replica.node):
            self.needed -= {each for each in gone if self._is_past_its_horizon(replica, each)}
            if not replica.is_discarded:
                self._check_expired(replica, gone)
            if gone & self.needed:
                # As in Apache Kafka, a cleaner judges by its own log below its high watermark.
                # That may have records which the leader lacked when it committed their offsets.
                self.needed -= gone & obsolete_in((files.records | gone) & replica.compared)
        if gone:
            self.count("a committed record is removed only for a reason", len(gone))
        if (lost := (gone & self.needed) - replica.below_start) and not replica.is_discarded:
            raise Violation(
                f"{replica} has removed {span(lost)}, all committed, of {self.name} "
                f"({self.model.kinds[self.where[0]]})"
            )

    def _check_expired(self, replica: Replica, gone: set[Record]) -> None:
        """Check that no other replica needs the tombstones and markers that one has removed."""
        assigned = self.state.replicas & self.replicas.keys() if self.state else ()
        others = [self.replicas[each] for each in assigned if each != replica.node.id]
        # A log that starts over has moved its start already, which `_check_start` judges next.
        start_offset = (
            replica.partition.log_start_offset if replica.partition else replica.start_offset
        )
        for record in gone & self.ever_committed:
            is_tombstone = record.value is None and self._latest.get(record.key) is record
            if record.offset < start_offset or not (is_tombstone or record.is_marker):
                continue
            if self._committed.get(record.offset) is not record:
                continue  # it is truncated, after an election that has lost it
            for other in others:
                self.count("a tombstone or marker stays until every replica has it")
                if other.is_changed:
                    self._check_removals(other)
                if other.files.end_offset > record.offset or other.has_lost_end:
                    continue
                held = other.files.records & self.ever_committed
                if not other.is_discarded and acts_on(record, held):
                    raise Violation(
                        f"{replica} has removed {record} of {self.name}, which {other} still needs"
                    )

    def _may_compact(self, node: Node) -> bool:
        configs = self.model.configs.on(node, self.where[0])
        return self.is_compacted and any(each.compacts for each in configs)

    def _release_obsolete(self, node: Node) -> None:
        if self._obsolete and self._may_compact(node):
            self.needed -= self._obsolete
            self._obsolete.clear()

    def _is_past_its_horizon(self, replica: Replica, record: Record) -> bool:
        """Return whether a record is a tombstone or a marker that compaction need not keep."""
        if record.is_marker and self.config.delete_retention_ms < RUN_MS_MAX:
            # Its timestamp and its horizon may come from clocks that are further apart than that.
            return not acts_on(record, replica.files.records)
        is_kept_for_a_time = record.is_marker or record.value is None
        return (
            is_kept_for_a_time and self._age_ms(replica, [record]) > self.config.delete_retention_ms
        )

    def _age_ms(self, replica: Replica, records: list[Record]) -> int:
        """Return the highest age that the replica's clock has given the newest of these records.

        A clock that was ahead counts only if they were all committed by then, or within GRACE_S.
        """
        since_s = max((self._committed_s.get(each, 0) for each in records), default=0) - GRACE_S
        newest_ms = max((each.timestamp for each in records), default=0)
        return replica.node.clock.latest_ms(since_s) - newest_ms

    def note_damage(self) -> None:
        """Note that a replica may have lost more than its records show."""
        self._epoch_starts.clear()  # compaction may have emptied their batches
        self._deleted_to = 0
        self._damages += 1

    @contextmanager
    def deletion(self, offset: int) -> Iterator[None]:
        """Note a DeleteRecords, which the block sends. The block raises unless it succeeds."""
        self.model.may_delete(self.where, offset)
        damages = self._damages
        yield
        if damages == self._damages:
            self._deleted_to, self.checked = max(self._deleted_to, offset), None

    def check_deleted(self, replica: Replica, partition: Partition) -> None:
        """Check that a member of the ISR serves no record whose deletion was acknowledged."""
        self.count("deleted records stay deleted", self._deleted_to > 0)
        deleted = range(partition.log_start_offset, self._deleted_to)
        if deleted and (served := [x for x in replica.files.records if x.offset in deleted]):
            raise Violation(f"{replica} serves {span(served)} of {self.name}, which were deleted")

    def rewind(self, epoch: int, end_offset: int) -> None:
        """Forget the committed offsets that lie behind the end of the leader of `epoch`."""
        self.note_damage()
        self.rewinds.append((epoch, end_offset))
        self.end_gaps.clear()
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

    def commit(self, leader: Replica, end_offset: int) -> None:
        if end_offset <= self.end_offset:
            return
        new = [
            each
            for each in leader.files.records
            if self.end_offset <= each.offset < end_offset and not each.is_corrupt
        ]
        # After a lost end, a replica may start above the new records. As in Apache Kafka, it stays
        # there if the leader's log has passed that offset by its next fetch.
        for replica in self.replicas.values() if self.rewinds else ():
            if not replica.is_discarded:
                replica.below_start |= {each for each in new if each.offset < replica.start_offset}
        for record in sorted(new, key=lambda each: each.offset):
            self._committed[record.offset] = record
            self.ever_committed.add(record)
            if record.epoch > self._last_epoch and self.is_compacted:
                self._last_epoch = record.epoch
                self._epoch_starts.add(record)
            self._committed_s[record] = leader.node.clock.now_s
            self.needed.add(record)
            self.end_gaps -= {gap for gap in self.end_gaps if record.offset in gap}
            self._has_transactions |= record.transaction_of is not None
            if self.is_compacted:
                self._note_superseded(record)
        self._release_obsolete(leader.node)
        self.elections.copies = self.min_isr
        self.end_offset = end_offset

    def _note_superseded(self, record: Record) -> None:
        """Note the records that compaction may remove now that this one is committed."""
        if record.transaction_of is None:
            self._supersede(record)
        elif not record.is_marker:
            self._undecided.setdefault(record.transaction_of, []).append(record)
        elif record.is_abort:
            self._obsolete.update(self._undecided.pop(record.transaction_of, ()))
        else:
            for each in self._undecided.pop(record.transaction_of, ()):
                self._supersede(each)

    def _supersede(self, record: Record) -> None:
        other = self._latest.get(record.key, record)
        older, latest = (other, record) if other.offset < record.offset else (record, other)
        self._latest[record.key] = latest
        if older is not latest:
            self._obsolete.add(older)
        if record.value is None and self.config.delete_retention_ms < RUN_MS_MAX:
            self._obsolete.add(record)

    def _check_start(self, replica: Replica, partition: Partition) -> None:
        """Check the reason for a higher log start offset, and release the records below it."""
        start_offset, before = partition.log_start_offset, replica.start_offset
        replica.start_offset = start_offset
        if start_offset <= max(before, self.start_offset):
            return
        passed = {each for each in self.needed if each.offset < start_offset}
        self.count("the log start moves only for a reason", bool(passed))
        deleted_to = self.model.deleted_to.get(self.where, 0)
        unasked = {each for each in passed if each.offset >= deleted_to} - replica.below_start
        is_pruned = self.where[0] == SHARE_GROUP_STATE  # its coordinator deletes records
        if unasked and not (is_pruned or self._have_expired(replica, unasked, start_offset)):
            if not partition.is_leader and any(map(self._is_void, replica.files.records)):
                replica.start_offset = before  # it has yet to truncate
                return
            # Retention may go on behind a lost segment, whose timestamps the broker cannot see.
            stored = unasked & replica.files.records
            if Cause.OLDEST_SEGMENTS not in replica.destroyed.values() or (
                stored and not self._have_expired(replica, stored, start_offset)
            ):
                raise Violation(f"{replica} starts {self.name} behind {span(unasked)}")
            self.needed -= stored
            self.ever_destroyed |= stored  # that segment may still hold back the others' retention
            replica.destroyed.update(dict.fromkeys(unasked - stored, Cause.OLDEST_SEGMENTS))
            if not partition.is_leader:
                replica.start_offset = before  # it matters to the others once it leads
                return
            self.allow(Limit.OLDEST_SEGMENTS, partition.leader_epoch)
            self.has_lost = True
        self.needed -= passed
        self.start_offset = min(start_offset, self.end_offset)

    def _have_expired(self, replica: Replica, records: set[Record], start_offset: int) -> bool:
        left_bytes = sum(size for base, size in replica.files.sizes.items() if base >= start_offset)
        # The records of a gap go with the segment before it, whatever their age.
        dated = [
            each
            for each in records
            if each in replica.files.records or replica.destroyed.get(each) is Cause.OLDEST_SEGMENTS
        ]
        age_ms = self._age_ms(replica, dated)
        return any(
            0 <= config.retention_bytes <= left_bytes or 0 <= config.retention_ms < age_ms
            for config in self.model.configs.on(replica.node, self.where[0])
            if config.deletes
        )

    def _is_void(self, record: Record) -> bool:
        """Return whether a record lies behind the end of a later leader that had lost its end."""
        return any(record.epoch < epoch and record.offset >= at for epoch, at in self.rewinds)

    def _compare(self, replica: Replica, high_watermark: int) -> None:
        end_offset = min(high_watermark, self.end_offset)
        for record in replica.files.records - replica.compared:
            if record.offset >= end_offset:
                continue
            replica.compared.add(record)
            if self._is_void(record):
                continue  # it has yet to truncate, which `check_equal` verifies
            self.count("replicas have the same committed records")
            committed = self._committed.setdefault(record.offset, record)
            if committed is not record:
                raise Violation(f"{replica} has another batch at {record.offset} of {self.name}")
            replica.epochs.add(record)
        for record in self._epoch_starts - replica.compared:  # compacted before it was copied
            if record.offset < end_offset and not any(map(self._is_void, replica.files.records)):
                replica.compared.add(record)
                if record.offset >= replica.start_offset:
                    self.count("a copy of a compacted log knows where each epoch begins")
                    replica.epochs.add(record)

    def _check_epochs(self, replica: Replica, partition: Partition) -> None:
        epochs = partition.log.epochs
        rewinds, replica.rewinds = self.rewinds[replica.rewinds :], len(self.rewinds)
        for _, offset in rewinds:
            replica.epochs.forget_from(offset)
        if epochs.verify is not None:
            return  # the log compares the file with its batches when it is first used
        replica.epochs.forget_below(partition.log_start_offset)
        for offset, epoch in replica.epochs.bounds():
            self.count("an offset keeps its epoch")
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

    def check_read_committed(self) -> None:
        """Check what the segments and transaction indexes of each member of the ISR would serve.

        Call it after `check`, and not within a disk call of a broker.
        """
        if not self._has_transactions or self._last_read is self.checked:
            return
        self._last_read = self.checked
        markers = markers_of(self._committed.values())
        for replica in self.members:
            if not (replica.is_discarded or replica.files.is_swapping):
                aborted = [each[:2] for each in replica.files.aborted()]
                compared = self._check_dropped(replica, replica.files.records, aborted, markers)
                self.count("the ISR agrees on what read_committed sees", compared)

    def check_fetched(
        self, replica: Replica, fetched: set[Record], aborted: list[tuple[int, int]]
    ) -> None:
        """Check a read_committed response, with its (producer id, first offset) of each abort."""
        markers = markers_of(self._committed.values())
        compared = self._check_dropped(replica, fetched, aborted, markers)
        self.count("a read_committed fetch gets no aborted record, and skips no other", compared)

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
            self.allow(Limit.LOST_MARKER, replica)
        return 0 if replica.lacks_marker else len(decided)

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
        expected = (self.needed & stored if self.is_compacted else stored) - self.ever_destroyed
        for replica in replicas:
            self.count("replicas are equal in the end", bool(expected) and len(replicas) > 1)
            if lacking := expected - replica.files.records:
                raise Violation(f"in the end, {replica} lacks {span(lacking)} of {self.name}")
            if not (self.ever_destroyed or self.rewinds):
                self._check_deleted_keys(replica)
        self.check_read_committed()
        if self.is_whole and not self.is_compacted:
            self._check_aborted(replicas, start_offset)

    def _check_deleted_keys(self, replica: Replica) -> None:
        held = {each for each in replica.files.records if each.offset >= replica.start_offset}
        for record in set(self._latest.values()) - held:
            earlier = {each for each in held if each.offset < record.offset}
            if record.value is None and acts_on(record, earlier):
                raise Violation(f"in the end, {replica} keeps what {record} of {self.name} deleted")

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
            self.count("transaction indexes list the aborted transactions", len(expected))
            if unlisted := expected - {each.marker_offset for each in replica.files.aborted()}:
                raise Violation(f"{replica} does not index the aborts {unlisted} of {self.name}")


def _progress(replica: Replica, partition: Partition) -> tuple[object, ...]:
    log = partition.log
    return (
        *(partition, replica.node.is_ready, partition.leader_epoch, partition.high_watermark),
        *(log.log_start_offset, log.log_end_offset),
    )
