"""The files of the metadata log, and their recovery at startup."""

from typing import TYPE_CHECKING

import pytest

from kbroker.broker.metadata_log.format import read_bootstrap
from kbroker.broker.metadata_log.log import MetadataLogConfig
from kbroker.broker.metadata_log.snapshots import SnapshotFile, snapshot_name
from kbroker.common.releases.release import RELEASES
from kbroker.controller.features import levels_of
from kbroker.controller.raft.log import LogPosition, NewBatch, SnapshotId
from kbroker.controller.raft.roles import ElectionState
from kbroker.controller.raft.voters import ReplicaKey, VoterSet
from kbroker.controller.snapshot import snapshot_batches
from kbroker.storage.errors import CorruptFile
from kbroker.wire.records.feature_level_record import FeatureLevelRecord
from tests.controller.parts import DATA, Machine
from tests.storage.kills import kill_at_each_call, lose_all_unsynced

if TYPE_CHECKING:
    from kbroker.broker.metadata_log.log import MetadataLog
    from kbroker.controller.raft.log import ArrivingSnapshot
    from tests.sim.simulator.disk import SimDisk

METADATA = f"{DATA}/__cluster_metadata-0"
ONE = VoterSet.of(ReplicaKey(1))


@pytest.fixture
def machine() -> Machine:
    """Return a machine with an empty metadata log and no snapshot."""
    made = Machine(release=RELEASES["4.3"], levels={"metadata.version": 30})
    made.open()
    return made


def reopened(machine: Machine) -> MetadataLog:
    machine.directory.close()
    machine.open()
    return machine.log


def freeze(disk: SimDisk, snapshot: SnapshotId) -> None:
    """Write a snapshot of an empty cluster."""
    file = SnapshotFile(disk, METADATA, snapshot, 0)
    for batch in snapshot_batches(
        [], metadata_version=30, epoch=snapshot.epoch, last_contained_timestamp_ms=0
    ):
        file.append(batch)
    file.freeze()


@pytest.mark.parametrize("kraft_version", [0, 1])
@pytest.mark.parametrize(
    "state",
    [
        ElectionState(epoch=3),
        ElectionState(epoch=3, leader_id=2),
        ElectionState(epoch=3, voted=ReplicaKey(2, bytes(15) + b"\x07")),
    ],
)
def test_the_quorum_state_survives_a_restart(
    machine: Machine, state: ElectionState, kraft_version: int
) -> None:
    machine.log.write_election_state(state, ONE, kraft_version)
    read = reopened(machine).read_election_state()
    assert read is not None
    assert (read.epoch, read.leader_id) == (state.epoch, state.leader_id)
    if state.voted is None:
        assert read.voted is None
    else:
        assert read.voted is not None
        assert read.voted.id == 2
        assert read.voted.directory_id == (state.voted.directory_id if kraft_version else None)


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (b"", "the file is empty"),
        (b"{}", "'data_version' is missing"),
        (b"[]", "list indices"),
        (b'{"leaderId":1,"data_version":0}', "'votedId' is missing"),
        (b'{"leaderEpoch":"x"', "delimiter"),
        (b'{"data_version":7}', "version 7"),
        (b"\xff{}", "not UTF-8 text"),
    ],
)
def test_a_corrupt_quorum_state_file_is_reported_with_the_reason(
    machine: Machine, content: bytes, reason: str
) -> None:
    machine.disk.write_file_atomic(f"{METADATA}/quorum-state", content)
    with pytest.raises(CorruptFile, match=f"quorum-state: not a valid quorum state: .*{reason}"):
        machine.log.read_election_state()


def test_a_metadata_log_with_the_wrong_topic_id_fails_the_start_and_is_kept(
    machine: Machine,
) -> None:
    """A partition's log would be set aside, but losing the metadata would affect all of them."""
    machine.directory.close()
    content = b"version: 0\ntopic_id: 4L6g3nShT-eMCtK--X86sw"
    machine.disk.write_file_atomic(f"{METADATA}/partition.metadata", content)
    with pytest.raises(CorruptFile, match="topic id is 4L6g3nShT-eMCtK--X86sw, but that of the"):
        machine.open()
    assert machine.disk.exists(f"{METADATA}/{0:020}.log")


@pytest.mark.parametrize("keep", [0, 83])
def test_a_truncated_snapshot_fails_the_start(machine: Machine, keep: int) -> None:
    """Even at a batch boundary, where the remainder would look like a smaller cluster."""
    snapshot = SnapshotId(0, 1)
    freeze(machine.disk, snapshot)
    path = f"{METADATA}/{snapshot_name(snapshot)}"
    machine.disk.write_file_atomic(path, machine.disk.read_file(path)[:keep])
    machine.directory.close()
    with pytest.raises(
        CorruptFile, match="the file is empty" if keep == 0 else "the file was cut off"
    ):
        machine.open()


def test_partial_and_deleted_snapshot_files_are_removed_at_startup(machine: Machine) -> None:
    for name in (
        "00000000000000000009-0000000001.checkpoint.part",
        "00000000000000000005-0000000001.checkpoint.deleted",
    ):
        machine.disk.open(f"{METADATA}/{name}", create=True)
    log = reopened(machine)
    assert log.latest_snapshot() is None
    assert not [name for name in machine.disk.list_dir(METADATA) if "checkpoint." in name]


def test_a_log_that_ends_before_the_latest_snapshot_restarts_at_the_snapshots_end(
    machine: Machine,
) -> None:
    freeze(machine.disk, SnapshotId(40, 3))
    machine.directory.close()
    log = machine.reopened_log()
    assert (log.start, log.end_offset) == (LogPosition(3, 40), 40)
    log.append(NewBatch(base_offset=40, epoch=4, values=[b"x"]), 1)
    assert [batch.base_offset for batch in log.read(40, 41)] == [40]


def test_batches_are_read_back_as_they_were_appended(machine: Machine) -> None:
    log = machine.log
    log.append(NewBatch(base_offset=0, epoch=1, values=[b"a"], control_types=[2]), 10)
    log.append(NewBatch(base_offset=1, epoch=1, values=[b"b", b"c"]), 11)
    log.append(NewBatch(base_offset=3, epoch=2, values=[b"d"]), 12)
    batches = list(log.read(2, 4))
    assert [(each.base_offset, each.end_offset, each.epoch) for each in batches] == [
        (1, 3, 1),
        (3, 4, 2),
    ]
    assert [bytes(value) for value in batches[0].values] == [b"b", b"c"]
    assert batches[0].timestamp_ms == 11
    assert [list(each.control_types) for each in log.read_control(0)] == [[2]]
    assert log.epochs() == [(1, 0), (2, 3)]


def test_truncation_removes_leader_epochs_and_is_durable(machine: Machine) -> None:
    log = machine.log
    log.append(NewBatch(base_offset=0, epoch=1, values=[b"a", b"b"]), 1)
    log.append(NewBatch(base_offset=2, epoch=2, values=[b"c"]), 1)
    log.truncate_to(2, 1)
    assert (log.end_offset, log.epochs()) == (2, [(1, 0)])
    log.append(NewBatch(base_offset=2, epoch=3, values=[b"d"]), 1)
    assert reopened(machine).epochs() == [(1, 0), (3, 2)]


def test_a_directory_without_a_bootstrap_file_gets_the_releases_metadata_version(
    machine: Machine,
) -> None:
    machine.disk.unlink(f"{DATA}/bootstrap.checkpoint")
    for release, level in (("4.3", 30), ("4.4", 33)):
        assert read_bootstrap(machine.disk, DATA, None, levels_of(RELEASES[release])) == [
            FeatureLevelRecord(name="metadata.version", feature_level=level)
        ]


def test_a_snapshot_file_name_has_its_end_offset_and_epoch() -> None:
    assert snapshot_name(SnapshotId(42, 7)) == "00000000000000000042-0000000007.checkpoint"


def test_a_log_that_diverges_from_the_latest_snapshot_restarts_at_the_snapshots_end(
    machine: Machine,
) -> None:
    """The leader sent the snapshot, and the power failed before the log was truncated."""
    machine.log.append(NewBatch(base_offset=0, epoch=1, values=[b"a"] * 10), 1)
    machine.log.append(NewBatch(base_offset=10, epoch=4, values=[b"b"] * 50), 1)
    for epoch in (1, 4):
        freeze(machine.disk, SnapshotId(10, epoch))
        assert reopened(machine).end_offset == 60
    freeze(machine.disk, SnapshotId(40, 3))
    log = reopened(machine)
    assert (log.start, log.end_offset) == (LogPosition(3, 40), 40)


def test_a_follower_appends_the_leaders_batches_byte_for_byte(machine: Machine) -> None:
    leader, follower = machine.log, Machine()
    follower.open()
    for offset, epoch in ((0, 1), (1, 1), (2, 3)):
        leader.append(NewBatch(base_offset=offset, epoch=epoch, values=[b"x" * 50]), 1)
    assert len(list(follower.log.outline(leader.read_raw(0, 1))[0])) == 1
    raw = leader.read_raw(1, 1 << 20)
    found, size = follower.log.outline(leader.read_raw(0, 1) + raw + raw[:70])
    assert [(each.base_offset, each.end_offset, each.epoch) for each in found] == [
        (0, 1, 1),
        (1, 2, 1),
        (2, 3, 3),
    ]
    follower.log.append_fetched((leader.read_raw(0, 1) + raw)[:size], 1)
    assert follower.log.read_raw(0, 1 << 20) == leader.read_raw(0, 1 << 20)
    assert follower.log.epochs() == leader.epochs()
    assert leader.read_raw(3, 1 << 20) == b""


def test_fetched_batches_are_accepted_only_up_to_the_first_corrupt_one(machine: Machine) -> None:
    for offset in range(3):
        machine.log.append(NewBatch(base_offset=offset, epoch=1, values=[b"x"]), 1)
    raw = bytearray(machine.log.read_raw(0, 1 << 20))
    raw[len(raw) // 2] ^= 1
    found, size = machine.log.outline(bytes(raw))
    assert ([each.base_offset for each in found], size) == ([0], len(raw) // 3)


def test_a_fetched_snapshot_becomes_the_latest_only_when_the_log_restarts_at_it(
    machine: Machine,
) -> None:
    snapshot = SnapshotId(40, 3)
    source = Machine()
    source.open()
    freeze(source.disk, snapshot)
    size, first = reopened(source).read_snapshot_raw(snapshot, 0, 60) or (0, b"")
    _, rest = source.log.read_snapshot_raw(snapshot, 60, 1 << 20) or (0, b"")
    assert size == 60 + len(rest)

    def receive(*pieces: bytes) -> ArrivingSnapshot:
        arriving = machine.log.receive_snapshot(snapshot)
        for piece in pieces:
            arriving.append(piece)
        return arriving

    assert not receive(first).finish()
    assert reopened(machine).latest_snapshot() is None
    whole = receive(first, rest)
    assert whole.finish()
    assert machine.log.latest_snapshot() is None
    machine.log.start_over_at(whole, 1)
    for log in (machine.log, reopened(machine)):
        assert (log.latest_snapshot(), log.start, log.end_offset) == (
            snapshot,
            LogPosition(3, 40),
            40,
        )
    assert machine.log.read_snapshot_raw(SnapshotId(41, 3), 0, 1) is None


def test_snapshots_that_are_fetched_while_old_ones_are_deleted_are_cleaned_too(machine):
    machine.log_config = MetadataLogConfig(retention_bytes=1)
    source, ids = Machine(), [SnapshotId(offset, 3) for offset in (10, 20, 30, 40)]
    source.open()
    for each in ids:
        freeze(source.disk, each)
    reopened(machine)

    def fetch(snapshot):
        arriving = machine.log.receive_snapshot(snapshot)
        arriving.append(source.disk.read_file(f"{METADATA}/{snapshot_name(snapshot)}"))
        assert arriving.finish()
        machine.log.start_over_at(arriving, 1)

    fetch(ids[0])
    machine.log.append(NewBatch(base_offset=10, epoch=3, values=[b"record"] * 10), 1)
    freeze(machine.disk, ids[1])
    cleaning = machine.log.clean(1)
    next(cleaning)()
    fetch(ids[2])
    fetch(ids[3])
    for blocking in cleaning:
        blocking()
    left = [name for name in machine.disk.names(METADATA) if name.endswith(".checkpoint")]
    assert left == [snapshot_name(ids[3])]
    assert reopened(machine).start == LogPosition(3, 40)


@pytest.mark.parametrize("release", ["4.4", "3.9"])
def test_a_vote_that_is_read_or_written_after_a_kill_survives_a_power_loss(release):
    vote = ElectionState(epoch=3, voted=ReplicaKey(2))

    def create():
        return Machine(release=RELEASES[release], levels=levels_of(RELEASES[release]).fresh)

    def cast_vote(machine):
        if machine.reopened_log().read_election_state() is None:
            machine.log.write_election_state(vote, ONE, 0)

    for machine in kill_at_each_call(create, cast_vote, lambda machine: machine.disk):
        cast_vote(machine)
        lose_all_unsynced(machine.disk)
        assert machine.reopened_log().read_election_state() == vote
