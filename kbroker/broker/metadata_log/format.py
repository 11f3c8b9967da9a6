"""Formats a directory, and reads the settings that a directory was formatted with.

These settings are in `bootstrap.checkpoint`, beside the metadata log, or since Kafka 4.4 in the
log's snapshot up to offset 0. Source: Formatter, BootstrapDirectory.
"""

from typing import TYPE_CHECKING, NamedTuple

from kbroker.controller.bootstrap import (
    BOOTSTRAP_FILE,
    BOOTSTRAP_SNAPSHOT,
    bootstrap_batches,
    default_bootstrap,
    levels_in,
    records_of,
)
from kbroker.controller.features import METADATA_VERSION, levels_of
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.storage.checkpoint.checkpoint_files import MetaProperties
from kbroker.storage.errors import CorruptFile
from kbroker.wire.errors import ProtocolError
from kbroker.wire.uuids import random_uuid, uuid_text

from .batches import encode
from .log import PARTITION
from .snapshots import read_checkpoint, snapshot_name

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from random import Random

    from kbroker.common.releases.release import Release
    from kbroker.controller.features import FeatureLevels
    from kbroker.controller.raft.log import SnapshotId
    from kbroker.controller.raft.voters import VoterSet
    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.log_dir.log_dir import LogDir
    from kbroker.wire.message import Message


class InitialVoters(NamedTuple):
    """The first voters of a dynamic quorum (KIP-853), if any, and this node's metadata directory
    id.
    """

    voters: VoterSet
    directory_id: bytes


def format_log_dir(
    disk: Disk,
    log_dir: LogDir,
    *,
    node_id: int,
    cluster_id: str | None,
    release: Release,
    rng: Random,
    now_ms: int,
    features: Mapping[str, int] | None = None,
    initial: InitialVoters | None = None,
    credentials: Sequence[Message] = (),
) -> MetaProperties:
    """Format a fresh directory for this node, as the release's `kafka-storage format` does.

    `features` are the new cluster's levels, by default the release's. `initial` is for a dynamic
    quorum. `meta.properties` is written last, so a directory can be formatted again after a crash.
    """
    levels = levels_of(release).fresh if features is None else features
    voters = None if initial is None else initial.voters
    metadata = f"{log_dir.path}/{CLUSTER_METADATA}-{PARTITION}"
    snapshot = f"{metadata}/{snapshot_name(BOOTSTRAP_SNAPSHOT)}"
    if release.behaviour.formats_with_snapshot:
        files = {snapshot: bootstrap_batches(levels, now_ms, voters, credentials)}
    else:
        files = {
            f"{log_dir.path}/{BOOTSTRAP_FILE}": bootstrap_batches(levels, 0, None, credentials)
        }
        if voters is not None:
            # The quorum reads its voters only from a snapshot. Level 0 writes no feature record.
            files[snapshot] = bootstrap_batches({METADATA_VERSION: 0}, now_ms, voters)
    if snapshot in files:
        disk.make_dir(metadata)
    for path, batches in files.items():
        disk.write_file_atomic(path, b"".join(encode(each, now_ms) for each in batches))
    disk.fsync_dir(log_dir.path)
    meta = MetaProperties(
        cluster_id=cluster_id or uuid_text(random_uuid(rng)),
        node_id=node_id,
        directory_id=random_uuid(rng) if initial is None else initial.directory_id,
    )
    log_dir.format(meta)
    return meta


def read_bootstrap(
    disk: Disk, log_dir_path: str, latest: SnapshotId | None, levels: FeatureLevels
) -> list[Message]:
    """Read the cluster's bootstrap records. Raises CorruptFile if a file is invalid.

    They come from the snapshot at offset 0 if that is the `latest`, else from
    `bootstrap.checkpoint`, else from Kafka's defaults at `levels`. That snapshot may hold only the
    quorum's voters.
    """
    records = default_bootstrap(levels)
    paths = [f"{log_dir_path}/{BOOTSTRAP_FILE}"]
    if latest == BOOTSTRAP_SNAPSHOT:
        paths.append(f"{log_dir_path}/{CLUSTER_METADATA}-{PARTITION}/{snapshot_name(latest)}")
    for path in paths:
        try:
            content = disk.read_file(path)
        except FileNotFoundError:
            continue
        is_snapshot = not path.endswith(BOOTSTRAP_FILE)
        try:
            found = records_of(read_checkpoint(path, content, is_snapshot=is_snapshot))
        except ProtocolError as error:
            raise CorruptFile(path, f"the file is damaged: {error}") from error
        if (found or not is_snapshot) and METADATA_VERSION not in levels_in(found):
            raise CorruptFile(path, "no record in the file sets metadata.version")
        records = found or records
    return records
