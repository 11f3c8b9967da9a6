"""Loads what a quorum node must know before it starts: its latest snapshot, its epochs, its voters.

A snapshot up to offset 0 holds the voters and the bootstrap records. Of these only the voters count
(see `bootstrap.py`). Source: KRaftControlRecordStateMachine, KafkaRaftClient.initialize.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING

from .bootstrap import BOOTSTRAP_SNAPSHOT, begins_with_bootstrap
from .image.delta import ImageDelta
from .image.metadata_image import MetadataImage
from .raft.control import leader_change_voters, read_quorum_records
from .raft.log import EpochLog
from .raft.voters import NO_QUORUM_RECORDS, MembershipHistory
from .records import decode_record
from .topic_names import CLUSTER_METADATA

if TYPE_CHECKING:
    from collections.abc import Iterable

    from .features import FeatureLevels
    from .raft.log import LogBatch, LogPosition, ReplicatedLog, SnapshotId
    from .raft.roles import ElectionState
    from .raft.voters import QuorumRecords, VoterSet


@dataclass(slots=True)
class Loaded:
    """The state from which a quorum node starts.

    `image` holds the snapshot's contents, and `delta` lists them all. `history` has the membership
    from the snapshot and the log, committed or not.

    `lacks_bootstrap` is True for a log that an earlier kbroker began without bootstrap records.
    `image` then includes them, and the first leader must write them.
    """

    image: MetadataImage
    delta: ImageDelta
    epochs: EpochLog
    history: MembershipHistory
    lacks_bootstrap: bool = False
    last_voter_ids: tuple[int, ...] = ()  # the voters of the last election after the snapshot


@dataclass(slots=True)
class LoadedSnapshot:
    """The contents of a snapshot, with a `delta` that lists them all."""

    image: MetadataImage
    delta: ImageDelta
    quorum: QuorumRecords


def load(log: ReplicatedLog, static_voters: VoterSet, levels: FeatureLevels) -> Loaded:
    """Read the latest snapshot, and the control records of the log that follows it.

    Raises ProtocolError, AssertionError or KeyError if the snapshot is invalid.
    """
    snapshot = log.latest_snapshot()
    epochs = EpochLog(
        start_offset=log.start.offset,
        start_epoch=log.start.epoch,
        end_offset=log.end_offset,
        flushed_offset=log.flushed_offset,
        epochs=log.epochs(),
        snapshot=snapshot,
    )
    epochs.committed_at_start = _committed_end(epochs, log.read_committed())
    loaded = Loaded(MetadataImage(levels), ImageDelta(), epochs, MembershipHistory(static_voters))
    if snapshot is not None:
        loaded.lacks_bootstrap = snapshot == BOOTSTRAP_SNAPSHOT and _lacks_bootstrap(log)
        is_state = snapshot != BOOTSTRAP_SNAPSHOT or loaded.lacks_bootstrap
        held = load_snapshot(snapshot, log.read_snapshot(snapshot), levels, is_state=is_state)
        loaded.image, loaded.delta = held.image, held.delta
        loaded.history.start_over_at(snapshot.end_offset, held.quorum)
    for batch in log.read_control(loaded.image.offset + 1):
        types, values = batch.control_types, batch.values
        loaded.history.note(batch.base_offset, read_quorum_records(types, values))
        loaded.last_voter_ids = leader_change_voters(types, values) or loaded.last_voter_ids
    return loaded


def replay_to(image: MetadataImage, log: ReplicatedLog, end_offset: int) -> MetadataImage:
    """Return a copy of `image` with the log's later records, up to `end_offset`."""
    image = image.copy()
    for batch in log.read(image.offset + 1, end_offset):
        if not batch.is_control:
            image.apply(map(decode_record, batch.values), batch.base_offset, batch.epoch)
    return image


def check_static_voters(loaded: Loaded, log: ReplicatedLog, node_id: int) -> None:
    """Raise ValueError if the configuration has dropped the static quorum that the log belongs to.

    The node would elect itself and split the cluster, or wait for a leader that needs its vote.
    """
    kraft_version, voters = loaded.history.latest
    if kraft_version > 0 or not voters.ids <= {node_id}:
        return
    former = loaded.last_voter_ids or log.read_static_voters()
    would_split = bool(voters) and any(each != node_id for each in former)
    if would_split or (not voters and node_id in former):
        raise ValueError(
            "the metadata log belongs to a static quorum with the voters "
            f"{', '.join(map(str, sorted(former)))}, which controller.quorum.voters must list. To "
            "use controller.quorum.bootstrap.servers instead, first upgrade the running cluster "
            "to kraft.version=1"
        )


def check_election_state(loaded: Loaded, stored: ElectionState | None, node_id: int) -> None:
    """Raise ValueError if this node has lost a vote that other voters may be counting."""
    ids = loaded.history.latest.voters.ids
    if stored is None and loaded.epochs.last_epoch > 0 and {node_id} < ids:
        raise ValueError(
            f"{CLUSTER_METADATA}-0/quorum-state is missing, so this controller could vote twice in "
            "one election. Restore the file, or accept that, preferably while the other "
            "controllers have a leader, by creating it with "
            '{"leaderId":-1,"leaderEpoch":0,"votedId":-1,"data_version":0}'
        )


def load_snapshot(
    snapshot: SnapshotId,
    batches: Iterable[LogBatch],
    levels: FeatureLevels,
    *,
    is_state: bool = True,
) -> LoadedSnapshot:
    """Replay a snapshot, or only its quorum records if not `is_state`. Raises like `load`."""
    image, delta, quorum = MetadataImage(levels), ImageDelta(), NO_QUORUM_RECORDS
    for batch in batches:
        if batch.is_control:
            quorum = read_quorum_records(batch.control_types, batch.values, quorum)
        elif is_state:
            records = [decode_record(value) for value in batch.values]
            image.apply(records, 0, snapshot.epoch, delta)
    image.offset, image.epoch = snapshot.end_offset - 1, snapshot.epoch
    return LoadedSnapshot(image, delta, quorum)


def _committed_end(log: EpochLog, stored: LogPosition | None) -> int:
    """Return the end offset of the log's records that are known to be committed."""
    end_offset = 0 if log.snapshot is None else log.snapshot.end_offset
    if stored is not None:
        # After a power loss the log may be shorter, or have truncated records of other epochs back.
        epoch, epoch_end = log.end_of_epoch(stored.epoch)
        if epoch == stored.epoch:
            end_offset = max(end_offset, min(stored.offset, epoch_end))
    return end_offset


def _lacks_bootstrap(log: ReplicatedLog) -> bool:
    """Return True if the log has metadata records but does not start with the bootstrap."""
    for batch in log.read(0, log.end_offset):
        if not batch.is_control:
            return not begins_with_bootstrap(decode_record(batch.values[0]))
    return False
