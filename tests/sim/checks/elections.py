"""Checks the leaders of a partition's `History`, and the replicas that the controller may elect.

- An epoch has one leader. It has all committed records, and so has every member of the ISR or the
  ELR (KIP-966), unless a fault has destroyed them there.
- A replica that has lost its end does not lead while an intact one is eligible.
- A replica on a replaced disk does not lead while another has kept its disk, or caught up. A
  directory that returns while the replica is still assigned to it does not count as replaced.
- A replica that was damaged after a clean stop loses its eligibility. It fetches a lost end again
  before it joins the ISR, and keeps a gap.
- Damage to one partition costs no other partition an eligible replica.
"""

from typing import TYPE_CHECKING, NamedTuple

from .losses import LASTING, Cause, Limit, serves, span
from .model import Violation

if TYPE_CHECKING:
    from kbroker.broker.partitions.partition import Partition
    from kbroker.controller.image.metadata_image import PartitionImage

    from .history import History
    from .losses import Replica
    from .stored import Record


class State(NamedTuple):
    """A partition in the controller's metadata."""

    partition_epoch: int
    leader_epoch: int
    leader: int
    replicas: frozenset[int]
    isr: frozenset[int]
    elr: frozenset[int]
    directories: dict[int, bytes]  # by node id

    @classmethod
    def of(cls, image: PartitionImage) -> State:
        members = map(frozenset, (image.replicas, image.isr, image.elr))
        directories = dict(zip(image.replicas, image.directories, strict=False))
        return cls(image.partition_epoch, image.leader_epoch, image.leader, *members, directories)

    @property
    def eligible(self) -> frozenset[int]:
        # As in Apache Kafka, the ELR may keep a broker whose replica a reassignment has deleted.
        # The controller elects only among the replicas.
        return self.isr | (self.elr & self.replicas)


class Elections:
    """The leaders and the eligible replicas of one partition, by leader epoch."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._leaders: dict[int, Replica] = {}  # by epoch
        self._eligible: dict[int, frozenset[int]] = {}  # the last known, by leader epoch
        self._judged_epoch = -1  # of the last election that was checked
        self.epoch = -1  # the latest, even if its nodes have all died
        self.copies = 0  # that the last committed record must have; a new replica has none yet

    def knows(self, epoch: int) -> bool:
        """Return whether a check has seen the leader of this epoch."""
        return epoch in self._leaders

    def note_state(self, image: PartitionImage) -> None:
        """Take the partition's state from the newest metadata."""
        history = self._history
        old = history.state
        if old is not None and image.partition_epoch <= old.partition_epoch:
            return
        new = history.state = State.of(image)
        self._eligible[new.leader_epoch] = new.eligible
        self.copies = max(self.copies, len(new.eligible))
        is_next = old is not None and new.partition_epoch == old.partition_epoch + 1
        for node_id, replica in history.replicas.items():
            replica.is_discarded |= node_id not in new.replicas
            if replica.must_leave and node_id not in new.eligible:
                history.count("a damaged replica loses its eligibility")
                replica.must_leave = False
            # It may have left and returned between two looks, or be the last resort.
            if not is_next or (new.eligible == {node_id} and new.leader == node_id):
                replica.must_leave = False
        is_short = len(new.isr) < history.min_isr
        # After several steps at once, the ISR may have been large enough in between.
        if history.has_elr and is_short and old and is_next:
            for node_id in (old.eligible - new.eligible) & new.replicas & history.replicas.keys():
                if history.replicas[node_id].is_bystander:
                    raise Violation(
                        f"damage to another partition has cost node{node_id} its eligibility "
                        f"for {history.name}"
                    )

    def note_epoch_end(self, image: PartitionImage) -> None:
        """Take the state from which the next leader is elected, which a look may miss."""
        self._eligible[image.leader_epoch] = State.of(image).eligible

    def note_ready(self, replica: Replica) -> None:
        """Note that the replica's node has completed a start."""
        history = self._history
        if replica.must_leave:
            raise Violation(f"{replica} has lost records of {history.name}, and stays eligible")
        if replica.is_bystander and history.state and replica.node.id in history.state.eligible:
            history.count("damage costs no other partition its eligibility")
        replica.is_bystander = False

    def note_members(self) -> None:
        """Note which replicas have left or joined the ISR. Call it after `History.check`."""
        history = self._history
        state = history.state
        for node_id, replica in history.replicas.items() if state else ():
            if node_id not in state.isr:
                replica.has_left_isr = True
            elif (partition := replica.partition) and serves(replica, partition):
                # Its election is judged only once it has applied it.
                replica.is_suspect &= partition.leader_epoch < state.leader_epoch
            if node_id == state.leader:
                replica.has_left_isr = False

    def check_leader(self, replica: Replica, partition: Partition) -> None:
        history = self._history
        epoch = partition.leader_epoch
        if epoch not in self._leaders:
            self._leaders[epoch] = replica
            if epoch == self.epoch:
                self._check_election(replica, partition)
                self._judged_epoch = epoch
        if self._leaders[epoch].node is not replica.node:
            raise Violation(f"{self._leaders[epoch]} and {replica} lead {history.name} in {epoch}")
        history.count("an epoch has one leader")
        for follower in history.replicas.values() if replica.lacks_marker else ():
            follower.lacks_marker = True
        if history.rewinds and epoch < history.rewinds[-1][0]:
            return
        history.commit(replica, min(partition.high_watermark, partition.log_end_offset))
        if epoch < self.epoch or partition.offline:
            return
        if partition.log_end_offset < history.end_offset:
            raise Violation(
                f"{replica} leads {history.name} in epoch {epoch} up to "
                f"{partition.log_end_offset}, and {history.end_offset} were committed"
            )
        stored_to = max(replica.files.batches_end_offset, partition.log_start_offset)
        history.note_end_gap(range(stored_to, partition.log_end_offset))
        history.count("a leader has all committed records", bool(history.needed))
        lacking = history.lacking(replica)
        if unexplained := lacking - replica.destroyed.keys() - history.gaps:
            raise Violation(f"{replica} leads {history.name} without {span(unexplained)}")
        if lacking:
            history.allow(Limit.LEADER_GAP, epoch)
            history.gaps |= lacking
            history.has_lost = True

    def _check_election(self, replica: Replica, partition: Partition) -> None:
        """Check a new leader that has lost records. If its end is lost, so is the partition's."""
        history = self._history
        epoch = partition.leader_epoch
        # An offline replica begins no epoch, and appends nothing.
        end_offset = partition.log_end_offset if partition.offline else partition.epoch_start
        kept_end_offset = end_offset
        if self._replaces_emptied(epoch):
            kept_end_offset = min([end_offset, *self._diverging_offsets(replica)])
        is_short = kept_end_offset < history.end_offset
        if is_short and history.past_gap(kept_end_offset) >= history.end_offset:
            # Any record in the gap has counted as lost since an earlier leader lacked it.
            history.allow(Limit.END_GAP, epoch)
            history.rewind(epoch, kept_end_offset)
            return
        causes = {replica.destroyed.get(each) for each in history.lacking(replica) - history.gaps}
        if not (is_short or Cause.POWER_LOSS in causes):
            return
        what = (
            f"{replica} leads {history.name} in epoch {epoch} from {end_offset}, and "
            f"{history.end_offset} were committed"
        )
        # The place of an emptied leader goes to a replica that may have left the ISR long ago.
        if is_short and not (replica.has_lost_end or self._replaces_emptied(epoch)):
            raise Violation(what)
        # After a return, the controller cannot tell it from one that has lost only its own folder.
        if replica.is_emptied and not replica.has_returned and history.state:
            history.count("an emptied replica leads only if all others are emptied too")
            for node_id in history.state.replicas & history.replicas.keys():
                other = history.replicas[node_id]
                if not other.is_emptied and other.files.end_offset > end_offset:
                    raise Violation(f"{what}. Its disk was replaced, and {other} has records")
        history.count("a replica that has lost its end leads only as the last resort")
        before = max((each for each in self._eligible if each < epoch), default=-1)
        for node_id in self._eligible.get(before, frozenset()) & history.replicas.keys():
            other = history.replicas[node_id]
            if not (other is replica or other.is_suspect or other.has_lost_end):
                raise Violation(f"{what}. It has lost records, and {other} was eligible")
        failed = sum(each.is_suspect or each.has_lost_end for each in history.replicas.values())
        if history.has_elr and failed < min(history.min_isr, self.copies):
            raise Violation(f"{what}. Only {failed} of its replicas have crashed or lost records")
        if is_short:
            history.allow(Limit.LAST_ELIGIBLE, epoch)
            history.has_lost = True
            history.rewind(epoch, kept_end_offset)

    def _diverging_offsets(self, replica: Replica) -> list[int]:
        """Return where the replica has another leader's record instead of the committed one."""
        epochs = {each.offset: each.epoch for each in replica.files.records if not each.is_corrupt}
        lacking = self._history.lacking(replica)
        return [
            each.offset for each in lacking if epochs.get(each.offset, each.epoch) != each.epoch
        ]

    def _replaces_emptied(self, epoch: int) -> bool:
        """Return whether the last leader is emptied, or a replica that was eligible after it."""
        epochs = range(self._judged_epoch, epoch)
        node_ids = {node_id for each in epochs for node_id in self._eligible.get(each, ())}
        node_ids |= {self._leaders[each].node.id for each in epochs if each in self._leaders}
        replicas = self._history.replicas
        return any(replicas[each].is_emptied for each in node_ids & replicas.keys())

    def check_eligible(
        self, leader: Replica, led: Partition, serving: list[tuple[Replica, Partition]]
    ) -> None:
        """Check every replica that the controller may elect."""
        history = self._history
        state = history.state
        history.check_deleted(leader, led)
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
                history.count(f"the {members} has all committed records", bool(history.needed))
                self._check_member(replica, partition, leader, is_in_isr=node_id in state.isr)

    def _check_member(
        self, replica: Replica, partition: Partition, leader: Replica, *, is_in_isr: bool
    ) -> None:
        history = self._history
        if is_in_isr:
            history.check_deleted(replica, partition)
        is_short = history.past_gap(partition.log_end_offset) < history.end_offset
        if is_short and not replica.has_lost_end:
            raise Violation(
                f"{replica} has {history.name} up to {partition.log_end_offset} and may lead, but "
                f"{history.end_offset} were committed"
            )
        lacking = history.lacking(replica)
        if lacking & history.gaps:
            history.allow(Limit.COPIED_GAP, replica)
        by_cause: dict[Cause | None, set[Record]] = {}
        for record in lacking - history.gaps:
            cause = replica.destroyed.get(record)
            # Until it has fetched its end again, it also lacks what was committed meanwhile.
            if cause is not None or not replica.has_lost_end:
                by_cause.setdefault(cause, set()).add(record)
        if (
            is_in_isr
            and replica.has_left_isr
            and (lost := replica.lost_end & lacking - history.gaps)
        ):
            raise Violation(
                f"{replica} has joined the ISR of {history.name} without its lost end, "
                f"{span(lost)}, which {leader} has"
            )
        for cause, records in by_cause.items():
            if cause not in LASTING:
                raise Violation(f"{replica} may lead {history.name}, and lacks {span(records)}")
            history.allow(LASTING[cause], replica)
