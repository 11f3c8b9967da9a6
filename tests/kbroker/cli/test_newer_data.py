"""An older release refuses data that it cannot read, and changes no file."""

import shutil

import pytest

from kbroker.broker.metadata_log import readable
from kbroker.broker.metadata_log.batches import encode
from kbroker.broker.metadata_log.snapshots import snapshot_name
from kbroker.common.releases.release import RELEASES
from kbroker.controller.raft.log import NewBatch, SnapshotId
from kbroker.controller.records import encode_records
from kbroker.controller.snapshot import snapshot_batches
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.log_dir.directory_contents import ForeignLogDir
from kbroker.testing import BrokerFailed, broker
from kbroker.wire.records.broker_registration_change_record import BrokerRegistrationChangeRecord
from kbroker.wire.records.clear_elr_record import ClearElrRecord
from kbroker.wire.records.feature_level_record import FeatureLevelRecord
from kbroker.wire.records.no_op_record import NoOpRecord
from kbroker.wire.records.zk_migration_state_record import ZkMigrationStateRecord

METADATA = "__cluster_metadata-0"
NO_OP = NoOpRecord()


def level(name, number):
    return FeatureLevelRecord(name=name, feature_level=number)


OLD, NEW = level("metadata.version", 21), level("metadata.version", 22)


def files(root):
    """Return the content and the time of the last change of everything below `root`."""
    return {
        path: (path.is_file() and path.read_bytes(), path.stat().st_mtime_ns)
        for path in root.rglob("*")
    }


def batch(offset, record):
    return encode(NewBatch(base_offset=offset, epoch=1, values=encode_records([record], 21)), 0)


def write_segment(root, base, *records):
    """Write a batch for each record, and an index with an entry for each but the first."""
    (root / METADATA).mkdir(exist_ok=True)
    content, index = b"", b""
    for number, record in enumerate(records):
        index += (number.to_bytes(4) + len(content).to_bytes(4)) if number else b""
        content += batch(base + number, record)
    (root / METADATA / f"{base:020}.index").write_bytes(index + bytes(16))
    path = root / METADATA / f"{base:020}.log"
    path.write_bytes(content)
    return path


def write_snapshot(root, end_offset, *records):
    (root / METADATA).mkdir(exist_ok=True)
    made = snapshot_batches(records, metadata_version=21, epoch=1, last_contained_timestamp_ms=0)
    path = root / METADATA / snapshot_name(SnapshotId(end_offset, 1))
    path.write_bytes(b"".join(encode(each, 0) for each in made))


def refusal(root, release="3.9"):
    try:
        readable.check_directory(OsDisk(), str(root), RELEASES[release])
    except ForeignLogDir as error:
        return str(error)
    return None


@pytest.mark.parametrize(
    ("record", "reason"),
    [
        (NEW, "metadata.version is at level 22, from a later Kafka"),
        (level("group.version", 1), "group.version is at level 1, but this broker does not know"),
        (ClearElrRecord(), "a ClearElrRecord of version 0, from a later Kafka"),
        (
            BrokerRegistrationChangeRecord(cordoned_log_dirs=[]),
            "a BrokerRegistrationChangeRecord of version 3",
        ),
    ],
)
def test_a_newer_record_at_the_end_of_the_log_makes_3_9_refuse_the_directory(
    tmp_path, monkeypatch, record, reason
):
    monkeypatch.setattr(readable, "WINDOW_BYTES", 150)
    write_snapshot(tmp_path, 2, OLD)
    write_segment(tmp_path, 0, OLD, NO_OP, NO_OP)
    last = write_segment(tmp_path, 3, NO_OP, NO_OP, NO_OP, record)
    last.write_bytes(last.read_bytes() + batch(7, NO_OP)[:-1])
    assert reason in refusal(tmp_path)
    assert refusal(tmp_path, "4.3") is None


def test_features_at_level_0_and_record_versions_of_3_9_are_accepted(tmp_path):
    change = BrokerRegistrationChangeRecord(log_dirs=[bytes(16)])
    write_segment(tmp_path, 0, OLD, level("group.version", 0), level("kraft.version", 1), change)
    assert refusal(tmp_path) is None


@pytest.mark.parametrize(("end_offset", "is_refused"), [(1, True), (2, True), (3, False)])
def test_only_records_after_the_latest_snapshot_count(tmp_path, end_offset, is_refused):
    write_snapshot(tmp_path, 0, NEW)
    write_snapshot(tmp_path, end_offset, OLD)
    write_segment(tmp_path, 0, OLD, NO_OP, level("group.version", 1), level("group.version", 0))
    assert (refusal(tmp_path) is not None) is is_refused


def test_a_level_in_the_latest_snapshot_is_found(tmp_path):
    write_snapshot(tmp_path, 5, NEW)
    write_segment(tmp_path, 5, NO_OP)
    assert "level 22" in refusal(tmp_path)


def test_a_damaged_end_of_the_log_is_left_to_recovery(tmp_path):
    segment = write_segment(tmp_path, 0, OLD, NEW)
    segment.write_bytes(segment.read_bytes()[:-1] + b"\xff")
    assert refusal(tmp_path) is None


@pytest.mark.parametrize("position", [1, 30, 1 << 20])
def test_a_damaged_index_hides_no_newer_record(tmp_path, position):
    write_snapshot(tmp_path, 2, OLD)
    segment = write_segment(tmp_path, 0, OLD, NO_OP, NEW)
    segment.with_suffix(".index").write_bytes((1).to_bytes(4) + position.to_bytes(4))
    assert "level 22" in refusal(tmp_path)


def migration(*states):
    return [ZkMigrationStateRecord(zk_migration_state=each) for each in states]


def test_a_finished_migration_from_zookeeper_is_accepted(tmp_path):
    write_snapshot(tmp_path, 1, OLD, *migration(2))
    write_segment(tmp_path, 1, *migration(1), NO_OP)
    with pytest.raises(ForeignLogDir, match="state MIGRATION"):
        readable.check_migration(OsDisk(), str(tmp_path))
    write_segment(tmp_path, 3, *migration(3), NO_OP)
    readable.check_migration(OsDisk(), str(tmp_path))


@pytest.mark.parametrize("release", ["3.9", "4.4"])
@pytest.mark.parametrize("meta", ["version=0\nbroker.id=1", "version=1\nnode.id=1"])
def test_a_directory_that_is_migrating_from_zookeeper_is_refused(shell, tmp_path, release, meta):
    """A broker with ZooKeeper has no bootstrap file, and its metadata log has no topics yet."""
    if "node.id" in meta:
        shell.run("format", "--as", "3.9", "--data", str(tmp_path))
    (tmp_path / "meta.properties").write_text(f"{meta}\ncluster.id=migrating\n", "utf-8")
    (tmp_path / "orders-0").mkdir()
    write_segment(tmp_path, 0, OLD, *migration(2), NO_OP)
    before = files(tmp_path)
    said = shell.run("serve", "--port", "0", "--as", release, "--data", str(tmp_path), status=1)
    assert "migrating from ZooKeeper (state PRE_MIGRATION). Finish the migration" in said
    assert files(tmp_path) == before


@pytest.fixture(scope="module")
def used(tmp_path_factory):
    """Return two log directories of 4.4, as a stop and as a crash leave them."""
    root = tmp_path_factory.mktemp("newer")
    settings = {"log.dirs": f"{root}/stopped/a,{root}/stopped/b", "log.index.size.max.bytes": "64"}
    with broker(topics=["t:2"], settings=settings):
        pass
    shutil.copytree(root / "stopped", root / "killed")
    for marker in (root / "killed").glob("*/.kafka_cleanshutdown"):
        marker.unlink()
    for log in (root / "killed").glob("*/*/*.log"):
        log.write_bytes(log.read_bytes() + b"torn")
    (root / "killed/a/kbroker.pid").write_text("1\n")
    (root / "killed/a" / METADATA / "unfinished.checkpoint.part").touch()
    return root


@pytest.mark.parametrize("release", ["3.9", "4.3"])
@pytest.mark.parametrize("end", ["stopped", "killed"])
def test_serve_format_and_fixtures_refuse_newer_data_and_change_nothing(shell, used, release, end):
    root = used / end
    before, directories = files(root), f"{root}/a,{root}/b,{root}/new"
    options = ("--as", release, "--set", f"log.dirs={directories}")
    said = [
        shell.run("serve", "--port", "0", *options, status=1),
        shell.run("format", "--ignore-formatted", *options, status=1),
    ]
    with (
        pytest.raises(BrokerFailed) as failed,
        broker(settings={"kbroker.release": release, "log.dirs": directories}),
    ):
        pass
    for each in (*said, str(failed.value)):
        assert f"{root}/a cannot be a log directory: metadata.version is at level 33" in each
        assert f"answers as Apache Kafka {release}" in each
    assert files(root) == before


def test_a_fixture_refuses_newer_data_in_a_separate_metadata_directory(used, tmp_path):
    before = files(used)
    directories = {"log.dirs": str(tmp_path), "metadata.log.dir": f"{used}/killed/a"}
    with (
        pytest.raises(BrokerFailed, match="Nothing was changed"),
        broker(settings={"kbroker.release": "3.9", **directories}),
    ):
        pass
    assert files(used) == before


def test_a_cluster_does_not_start_if_one_node_has_newer_data(shell, tmp_path):
    for node, release in ((1, "3.9"), (2, "3.9"), (3, "4.3")):
        shell.run("format", "--as", release, "--data", f"{tmp_path}/node{node}/data")
    before = files(tmp_path)
    options = ("--as", "3.9", "--nodes", "3", "--port", "0", "--data", str(tmp_path))
    said = shell.run("cluster", "start", *options, status=1)
    data = tmp_path / "node3/data"
    assert f"{data} cannot be a log directory: metadata.version is at level 30" in said
    assert files(tmp_path) == before
