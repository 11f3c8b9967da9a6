"""Watch the replicas of a simulated cluster, and check each partition's `History`.

The checks run periodically, before each disk call that can remove records, before a new leader can
be replaced, and before a leader's epoch ends. They take no virtual time and change nothing. After
the faults end, every replica is in sync, and all have the same records, open transactions and last
stable offset.
"""

import json
import logging
import re
from contextlib import contextmanager
from itertools import count
from typing import TYPE_CHECKING

import pytest
import trio

from kbroker.broker.partitions.partition import Partition
from kbroker.config.files.properties import parse_properties
from kbroker.controller.image.replay import REPLAY
from kbroker.controller.state.elections import NO_LEADER_CHANGE
from kbroker.storage.checkpoint.checkpoint_files import META_PROPERTIES
from kbroker.wire.records.partition_change_record import PartitionChangeRecord
from kbroker.wire.uuids import parse_uuid
from tests.sim.simulator.cluster import Observer
from tests.sim.simulator.jobs import at_work
from tests.sim.simulator.process import current

from .history import History
from .losses import Cause, forget_losses, note_fault, note_start, note_warning
from .model import Model, Violation
from .quorum import LOG as METADATA_LOG
from .removals import DROPPED_COPY, PLACES, PREFIX, SNAPSHOT_PLACES, STARTS_OVER, TRIM, place_of
from .stored import CLEANED, SEGMENT, SWAPPED, segment_paths

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from contextlib import AbstractContextManager

    from kbroker.controller.image.delta import ImageDelta
    from kbroker.controller.image.metadata_image import MetadataImage, PartitionImage
    from tests.sim.simulator.cluster import Node, SimCluster

    from .losses import Replica
    from .model import Where

LOOK_S = 0.05
LOOKS_PER_READ = 10  # of the transaction indexes, which costs more than a look
CLEAN_STOP = ".kafka_cleanshutdown"
LOSS = re.compile(r"(\S+) has lost the records from offset (\d+) to (\d+)")
LOST_DIRECTORY = re.compile(r"(\S+) was deleted or moved since .* end offset was (\d+)")
WITNESSES = ("kbroker.sizes", ".kafka_cleanshutdown")  # by which a start notices a loss
REMOVALS = ("truncate", "write_at", "rename", "unlink")

Key = tuple[bytes, int]  # topic id, partition


class Replicas(Observer):
    """Checks all partitions of one cluster. `model` counts the comparisons."""

    def __init__(self, cluster: SimCluster, model: Model | None = None) -> None:
        self.histories: dict[Key, History] = {}
        self.on_truncation: Callable[[History, Replica], None] | None = None
        self.on_start: Callable[[Node], None] | None = None
        self.metadata_offset = -1  # of the newest metadata so far
        self.unregistered: list[Node] = []  # the nodes that the newest metadata lack
        self.active: set[int] = set()  # the brokers that may lead, by the newest metadata
        self.on_swap: Callable[[History, Replica], None] | None = None  # of a compacted segment
        self._cluster = cluster
        self._model = model or Model(str)
        self._by_name: dict[tuple[int, str], tuple[History, Replica]] = {}
        self._starting: dict[Node, bool] = {}  # whether the start follows a clean stop
        self._emptied: set[Node] = set()  # have lost all log directories, and are not ready yet
        self._violation: Violation | None = None  # found within a broker's disk call

    async def watch(self) -> None:
        """Check continuously, until cancelled."""
        handler, logger = logging.Handler(logging.WARNING), logging.getLogger("kbroker")
        handler.emit = self._note_warning
        logger.addHandler(handler)
        for node in self._cluster.nodes:
            node.observe(self)
        for place in (*PLACES, *SNAPSHOT_PLACES):  # one that is never reached has a line too
            self._model.count(PREFIX + place, times=0)
        try:
            with self._checking_last_commits(), self._noting_epoch_ends():
                for looks in count():
                    self.look()
                    for history in () if looks % LOOKS_PER_READ else self.histories.values():
                        history.check_read_committed()
                    await trio.sleep(LOOK_S)
        finally:
            logger.removeHandler(handler)
            for node in self._cluster.nodes:
                node.observe(Observer())

    def look(self) -> None:
        """Check everything that has changed since the last call. Raises Violation."""
        self._look()
        if self._violation is not None:
            raise self._violation

    def history_of(self, where: Where) -> History:
        """Return the history of a partition whose topic was created only once."""
        self.look()
        (history,) = (each for each in self.histories.values() if each.where == where)
        return history

    def has_replica(self, node: Node, directory: str) -> bool:
        """Return whether a directory holds a replica that the node has opened before."""
        return self._in(node, directory) is not None

    @property
    def has_lost(self) -> bool:
        """Return whether clients may miss a committed record, within a limit of Kafka's design."""
        return any(each.has_lost for each in self.histories.values())

    def check_equal(self) -> None:
        """Check that all replicas have the same records. Call it when nothing is being written."""
        self.look()
        for history in self.histories.values():
            history.check_equal()

    def _look(self, only: History | None = None) -> None:
        self._attach_all()
        image = self._image
        if image is not None and image.offset < self.metadata_offset:
            image = None  # the nodes that knew more have died
        elif image is not None:
            self.metadata_offset = image.offset
            self.unregistered = [x for x in self._cluster.nodes if x.id not in image.brokers]
            self.active = set(filter(image.is_active, image.brokers))
        try:
            for key, history in self.histories.items():
                if only in (None, history):
                    self._check(key, history, image)
        except Violation as violation:
            self._violation = self._violation or violation
        if only is None:
            self._model.configs.look(self._cluster.nodes, self._cluster.world.now_s)
            for node in [each for each in self._starting if each.is_ready]:
                del self._starting[node]
                self._emptied.discard(node)
                for history, replica in self._on(node):
                    history.elections.note_ready(replica)

    def _check_new_leaders(self) -> None:
        """Check the partitions that have a new leader, which may lead for less than LOOK_S."""
        for node in self._cluster.nodes:
            for each in node.partitions:
                history = self.histories.get((each.topic_id, each.index))
                if history and each.is_leader and not history.elections.knows(each.leader_epoch):
                    self._look(history)

    @contextmanager
    def _checking_last_commits(self) -> Iterator[None]:
        """Check a partition just before its leader's epoch ends.

        Nothing later shows what that leader has committed: its successor may begin with a lower
        high watermark, and passes that on to it.
        """
        apply = Partition.apply

        def check_and_apply(partition: Partition, state: PartitionImage) -> None:
            if partition.is_leader and state.leader_epoch != partition.leader_epoch:
                self._attach_all()  # the partition may be newer than the last look
                if history := self.histories.get((partition.topic_id, partition.index)):
                    self._look(history)
            apply(partition, state)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(Partition, "apply", check_and_apply)
            yield

    @contextmanager
    def _noting_epoch_ends(self) -> Iterator[None]:
        """Note each partition's last committed state before its leader epoch changes."""
        replay = REPLAY[PartitionChangeRecord.API_KEY]

        def note_and_replay(
            image: MetadataImage, record: PartitionChangeRecord, delta: ImageDelta
        ) -> None:
            history = self.histories.get((record.topic_id, record.partition_id))
            is_committed = any(image is node.image for node in self._cluster.nodes)
            if history and is_committed and record.leader != NO_LEADER_CHANGE:
                topic = image.topics_by_id[record.topic_id]
                history.elections.note_epoch_end(topic.partitions[record.partition_id])
            replay(image, record, delta)

        with pytest.MonkeyPatch.context() as patch:
            patch.setitem(REPLAY, PartitionChangeRecord.API_KEY, note_and_replay)
            yield

    def _check(self, key: Key, history: History, image: MetadataImage | None) -> None:
        for replica in history.replicas.values() if self.unregistered else ():
            if replica.node in self.unregistered:
                replica.is_suspect, replica.is_bystander = True, False
        topic = None if image is None else image.topics_by_id.get(key[0])
        if topic is not None:
            history.elections.note_state(topic.partitions[key[1]])
        for replica in history.replicas.values():
            replica.is_changed |= replica.node.observer is not self
            is_deleted = image is not None and topic is None
            # A serving broker may act on a state that no look has seen. One that starts may not.
            is_removed = replica.partition is not None and replica.partition.removed
            # `note_state` misses a replica that is first seen after it was reassigned.
            has_left = topic and replica.node.id not in topic.partitions[key[1]].replicas
            may_remove = bool(replica.node.is_ready or has_left)
            replica.is_discarded |= is_deleted or (is_removed and may_remove)
        history.check()
        for replica in history.replicas.values():
            node, partition = replica.node, replica.partition
            if partition and (
                partition.removed or not node.is_running or node.lives > replica.life
            ):
                replica.partition = None  # now that its last high watermark is known
        history.elections.note_members()

    def _attach_all(self) -> None:
        for node in self._cluster.nodes:
            for partition in node.partitions:
                self._attach(node, partition)

    def _attach(self, node: Node, partition: Partition) -> None:
        key = partition.topic_id, partition.index
        if key not in self.histories:
            has_elr = node.settings.get("kbroker.release") != "3.9"
            self.histories[key] = History(partition, self._model, has_elr=has_elr)
        history = self.histories[key]
        if node in self._emptied and node.id not in history.replicas:
            # It may have been assigned before the broker registered its new disks, and then the
            # controller cannot know that the lost ones never had its log.
            history.replica_on(node).is_emptied = True
        replica = history.replica_on(node)
        if replica.partition is not partition and not partition.removed:
            if replica.is_discarded:
                replica.files.read()
                replica.is_discarded = not (history.state and node.id in history.state.replicas)
            replica.partition, replica.life, replica.is_changed = partition, node.lives, True
            self._by_name[node.id, history.name] = history, replica
        if replica.is_discarded and history.state and node.id in history.state.isr:
            replica.is_discarded = partition.removed

    def _on(self, node: Node) -> list[tuple[History, Replica]]:
        return [each for (node_id, _), each in self._by_name.items() if node_id == node.id]

    def _in(self, node: Node, directory: str) -> tuple[History, Replica] | None:
        return self._by_name.get((node.id, directory.rpartition("/")[2]))

    # Events of the nodes

    def before_call(self, node: Node, operation: str, path: str) -> None:
        if place := place_of(node, operation, path):
            self._model.count(place)
        directory, _, name = path.rpartition("/")
        if operation == "create" and name.endswith(SEGMENT):
            self._check_roll(node, directory)
        if directory == METADATA_LOG and operation == "append":
            self._check_new_leaders()
        if operation == "rename" and directory in node.log_dirs:
            directory = path
        elif not _changes_segment(operation, name):
            return
        if (found := self._in(node, directory)) is None:
            return
        history, replica = found
        if place is not None and place.removeprefix(PREFIX) in STARTS_OVER:
            history.started_over.add(node.id)
        if operation in REMOVALS:
            self._look(history)
            if place == PREFIX + DROPPED_COPY and history.state:
                replica.is_discarded |= node.id not in history.state.eligible
            if directory == path:
                replica.files.find_successor()
            if replica.partition is None:
                # After a clean stop, as in Apache Kafka, only the invalid segment may be cut.
                if operation == "truncate" or not self._starting.get(node):
                    replica.recovers_from = replica.files.invalid_from
            elif operation == "truncate" and name.endswith(SEGMENT):
                if self.on_truncation and place != PREFIX + TRIM:
                    self.on_truncation(history, replica)
            elif operation == "rename" and name.endswith(CLEANED) and self.on_swap:
                self.on_swap(history, replica)
        elif replica.partition is not None:  # it may have truncated since the last look
            replica.epochs.forget_from(replica.partition.log_end_offset)
        replica.is_changed = True

    def _check_roll(self, node: Node, directory: str) -> None:
        """Check that in a log that syncs, a power loss cannot leave a gap before a new segment."""
        found = self._in(node, directory)
        if found is None or (partition := found[1].partition) is None or partition.removed:
            return
        if found[1].life == node.lives and found[0].config.flush_messages == 1:
            found[0].count("a roll follows the sync of all records")
            for path in filter(node.disk.has_unsynced_bytes, segment_paths(node, partition)):
                self._violation = self._violation or Violation(
                    f"{node.name} begins a segment before {path} is synced"
                )

    def after_write(self, node: Node, path: str, position: int, size: int) -> None:
        """Check that no append takes a segment beyond `segment.bytes`, except its first.

        As in Apache Kafka, a follower puts all that it has fetched into one segment.
        """
        if not position or not path.endswith(SEGMENT):
            return
        found = self._in(node, path.rpartition("/")[0])
        if found is None or (partition := found[1].partition) is None or partition.removed:
            return
        self._model.count("a segment stays within segment.bytes", partition.topic)
        segment_bytes = max(x.segment_bytes for x in self._model.configs.on(node, partition.topic))
        if position + size > segment_bytes:
            self._violation = self._violation or Violation(
                f"{node.name} grows {path} from {position} to {position + size} bytes, "
                f"but segment.bytes is {segment_bytes}"
            )

    def before_start(self, node: Node) -> None:
        self._look()
        is_clean = self._starting[node] = self.has_stopped_cleanly(node)
        for history, replica in self._on(node):
            note_start(history, replica, is_clean=is_clean)
        if self.on_start:
            self.on_start(node)

    def has_stopped_cleanly(self, node: Node) -> bool:
        """Return whether a stopped node's disk records a clean stop in its last broker epoch."""
        try:
            markers = [node.disk.seen(f"{each}/{CLEAN_STOP}") for each in node.log_dirs]
            epoch = min(json.loads(each)["brokerEpoch"] for each in markers)
        except FileNotFoundError, ValueError:
            return False
        image = self._image
        broker = None if image is None else image.brokers.get(node.id)
        return epoch >= (0 if broker is None else broker.epoch)

    def power_loss(self, node: Node) -> AbstractContextManager[None]:
        return self.fault(node, Cause.POWER_LOSS)

    @contextmanager
    def fault(self, node: Node, cause: Cause, directory: str | None = None) -> Iterator[None]:
        """Learn what the block destroys on a stopped node, all of it in `directory` if given."""
        self._look()
        yield
        for history, replica in self._on(node):
            note_fault(history, replica, cause)
            if directory is not None and directory.endswith(f"/{history.name}"):
                replica.is_suspect, replica.is_bystander = True, False
            elif directory is not None:
                replica.is_bystander = not replica.is_suspect

    @contextmanager
    def loss_of(self, node: Node, log_dirs: list[str]) -> Iterator[None]:
        """Learn what the block changes on a stopped node, which loses these log directories."""
        lost = [
            replica
            for _, replica in self._on(node)
            if replica.files.directory.rpartition("/")[0] in log_dirs
        ]
        with self.fault(node, Cause.UNNOTICED):
            yield
        if set(log_dirs) >= set(node.log_dirs):
            self._emptied.add(node)
        for _, replica in self._on(node):
            # As in Apache Kafka, a stop counts as clean only if each directory has a record of it.
            replica.is_suspect, replica.is_bystander = True, False
            forget_losses(replica)
        for replica in lost:
            replica.was_replaced = replica.is_emptied and not replica.has_returned
            replica.is_emptied, replica.has_returned = True, False

    def note_return(self, node: Node, log_dir: str) -> None:
        """Note that a stopped node has a log directory again that was left out."""
        meta = parse_properties(node.disk.seen(f"{log_dir}/{META_PROPERTIES}").decode())
        for history, replica in self._on(node):
            assigned = history.state and history.state.directories.get(node.id)
            if assigned == parse_uuid(meta["directory.id"]) and not replica.was_replaced:
                replica.has_returned = True

    def note_side_damage(self, node: Node, kind: str) -> None:
        """Note that a stopped node's side files of this kind are damaged."""
        for history, replica in self._on(node):
            history.note_damage()
            replica.is_bystander = False
            if kind in WITNESSES:
                forget_losses(replica)
            elif kind == "leader-epoch-checkpoint":
                # As in Apache Kafka, only that file has the epochs of removed records.
                replica.epochs.forget_from(0)

    def _note_warning(self, record: logging.LogRecord) -> None:
        if found := LOSS.match(record.getMessage()):
            offsets = range(int(found[2]), int(found[3]) + 1)
        elif found := LOST_DIRECTORY.match(record.getMessage()):
            offsets = range(int(found[2]))
        else:
            return
        name = at_work[-1].process_name if at_work else current[-1].name
        (node,) = (each for each in self._cluster.nodes if each.name == name)
        if known := self._in(node, found[1]):
            note_warning(*known, offsets)

    # The state after the faults

    @property
    def _image(self) -> MetadataImage | None:
        """Return the newest metadata image of any node."""
        images = [node.image for node in self._cluster.nodes if node.image is not None]
        return max(images, key=lambda image: image.offset, default=None)

    @property
    def missing(self) -> str:
        """Describe a partition that lacks a leader or a full ISR, or return ""."""
        image = self._image
        if image is None or not all(node.is_ready for node in self._cluster.nodes):
            return "a node is not ready"
        for topic in image.topics.values():
            for index, state in topic.partitions.items():
                if (
                    state.leader < 0
                    or len(state.isr) < len(state.replicas)
                    or state.adding_replicas
                    or state.removing_replicas
                ):
                    return f"{topic.name}-{index} is {state}"
        return ""

    @property
    def unopened(self) -> str:
        """Describe a replica that its node does not serve, or return ""."""
        return "".join(map(self.unopened_on, self._cluster.nodes))

    def unopened_on(self, node: Node) -> str:
        """Describe a replica that this node does not serve, or return ""."""
        image = self._image
        opened = {(each.topic, each.index) for each in node.partitions if not each.offline}
        for topic in () if image is None else image.topics.values():
            for index, state in topic.partitions.items():
                if node.id in state.replicas and (topic.name, index) not in opened:
                    return f"{node.name} does not serve {topic.name}-{index}"
        return ""

    @property
    def behind(self) -> str:
        """Describe a partition whose replicas end at different offsets, or return ""."""
        ends: dict[Key, int] = {}
        for node in self._cluster.nodes:
            for partition in node.partitions:
                end = self._past_gap(partition, partition.log_end_offset)
                other = ends.setdefault((partition.topic_id, partition.index), end)
                if end != other:
                    return f"{partition} ends at {end} on {node.name}, and elsewhere at {other}"
        return ""

    def _past_gap(self, partition: Partition, offset: int) -> int:
        history = self.histories.get((partition.topic_id, partition.index))
        return offset if history is None else history.past_gap(offset)

    @property
    def differing_transactions(self) -> str:
        """Describe a partition whose replicas disagree about its transactions, or return ""."""
        found: dict[Key, list[tuple[Node, Partition]]] = {}
        for node in self._cluster.nodes:
            for each in node.partitions:
                found.setdefault((each.topic_id, each.index), []).append((node, each))
        for key, replicas in found.items():
            if key in self.histories and not self.histories[key].is_whole:
                continue  # a marker may be lost
            start = max(each.log_start_offset for _, each in replicas)
            opened = [_open_transactions(each) for _, each in replicas]
            if key in self.histories and any(at < start for each in opened for at in each.values()):
                # As in Apache Kafka, a replica that has started over knows no earlier transaction.
                excused = self.histories[key].started_over
                replicas = [each for each in replicas if each[0].id not in excused] or replicas[:1]
            (first_node, first), *others = replicas
            expected = self._transactions(first, start)
            for node, partition in others:
                self._model.count("replicas have the same transactions", partition.topic)
                for what, value in self._transactions(partition, start).items():
                    if value != expected[what]:
                        return (
                            f"{node.name} has the {what} {value} in {partition}, and "
                            f"{first_node.name} {expected[what]}"
                        )
        return ""

    def _transactions(self, partition: Partition, start: int) -> dict[str, object]:
        """Return a replica's view of its transactions. `start` is the highest log start."""
        return {
            "open transactions": _open_transactions(partition),
            "last stable offset": self._past_gap(
                partition, max(partition.last_stable_offset, start)
            ),
        }


def _open_transactions(partition: Partition) -> dict[int, int]:
    """Return the first offset of each open transaction, by producer id."""
    return {
        producer_id: entry.current_transaction_first_offset
        for producer_id, entry in partition.log.producers.producers.items()
        if entry.current_transaction_first_offset is not None
    }


def _changes_segment(operation: str, name: str) -> bool:
    if operation == "rename":
        return SEGMENT in name  # it may replace one
    return operation in ("append", "create", *REMOVALS) and name.endswith((SEGMENT, SWAPPED))
