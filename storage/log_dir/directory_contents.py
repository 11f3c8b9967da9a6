"""Checks the contents of a log directory, and whether this broker may use it.

Other programs' files are ignored, and every subdirectory must be a partition's (Kafka's
LogManager). An unformatted directory is formatted at the first start without
`kafka-storage format`, so it must not contain the files or partitions of an earlier broker.
"""

import re
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.storage import file_names
from kbroker.storage.checkpoint.checkpoint_files import CLEAN_SHUTDOWN, META_PROPERTIES
from kbroker.storage.disk.interface import LOCK_FILE_NAME, TEMPORARY_SUFFIX
from kbroker.storage.errors import StorageError

if TYPE_CHECKING:
    from kbroker.storage.checkpoint.checkpoint_files import MetaProperties, Partition
    from kbroker.storage.disk.interface import Disk

# Written by `kbroker serve` before it opens the directory. Apache Kafka ignores them.
PID_FILE_NAME: Final = "kbroker.pid"
LOG_FILE_NAME: Final = "kbroker.log"
# Harmless names: those from file systems and file browsers, and placeholders for empty directories.
_NOBODYS: Final = re.compile(
    r"lost\+found|\.snapshots?|\.zfs|aquota\.(user|group)|\.nfs[0-9a-f]+|\.fuse_hidden[0-9a-f]+"
    r"|\.DS_Store|\._.*|\.Spotlight-V100|\.Trashes|\.TemporaryItems|\.fseventsd"
    r"|\.directory|Thumbs\.db|desktop\.ini|System Volume Information|\$RECYCLE\.BIN"
    r"|\.(git|docker)?keep|\.gitignore|\.placeholder"
)
# Left by a format that was interrupted before it wrote meta.properties.
_OF_A_FORMAT: Final = frozenset(
    (LOCK_FILE_NAME, PID_FILE_NAME, LOG_FILE_NAME, "bootstrap.checkpoint")
)
_BOOTSTRAP_SNAPSHOT: Final = re.compile(r"0{20}-0{10}\.checkpoint(\.tmp)?")
# Directories of Kafka's own beside the partitions'.
_KAFKAS: Final = frozenset(("remote-log-index-cache",))
# The container image has these empty directories for volumes, in /bitnami/kafka and /tmp.
_OF_THE_IMAGE: Final = frozenset(("data", "kafka-logs", "kraft-combined-logs"))
# Files of Kafka's own, by which a directory shows that it was in use.
_FILES: Final = frozenset((LOCK_FILE_NAME, META_PROPERTIES, CLEAN_SHUTDOWN, "bootstrap.checkpoint"))
_CHECKPOINT: Final = "-checkpoint"
_NAMED_MAX: Final = 3


class ForeignLogDir(StorageError):
    """The directory is not one of Kafka's, or not this broker's; nothing in it was touched."""

    def __init__(self, path: str, reason: str) -> None:
        super().__init__(f"{path} cannot be a log directory: {reason}")


def check_contents(disk: Disk, path: str) -> None:
    """Raise ForeignLogDir unless the directory is new or looks like one of Kafka's."""
    contents = [name for name in disk.list_dir(path) if not _is_unused_volume(disk, path, name)]
    if META_PROPERTIES not in contents:
        _check_new(disk, path, contents)
    for name in contents:
        if (
            file_names.parse_partition_dir(name) is not None
            or _NOBODYS.fullmatch(name) is not None
            or name in _KAFKAS
            or not disk.is_dir(f"{path}/{name}")
        ):
            continue
        if is_kafkas_file(name):
            raise ForeignLogDir(path, f"{name!r} in it is a directory, but must be a file")
        raise ForeignLogDir(path, f"{name!r} in it is not the directory of a partition")


def check_owner(
    path: str, meta: MetaProperties, node_id: int | None, cluster_id: str | None
) -> None:
    """Raise ForeignLogDir if another node or cluster owns the directory. None matches any."""
    if meta.node_id is None or meta.cluster_id is None:
        missing = "cluster.id" if meta.cluster_id is None else "broker.id"
        raise ForeignLogDir(path, f"its {META_PROPERTIES} has no {missing}")
    if node_id not in (None, meta.node_id):
        raise ForeignLogDir(path, f"it belongs to node {meta.node_id}, but this is node {node_id}")
    if cluster_id not in (None, meta.cluster_id):
        raise ForeignLogDir(
            path, f"it belongs to cluster {meta.cluster_id}, but this is cluster {cluster_id}"
        )


class PartitionDirs(NamedTuple):
    """The paths of the partitions' directories in a log directory."""

    logs: dict[Partition, str]
    futures: dict[Partition, str]
    leftovers: list[str]  # to be deleted


def find_partition_dirs(disk: Disk, path: str, contents: list[str]) -> PartitionDirs:
    """Classify the partition directories among `contents`, the names in `path`."""
    found = PartitionDirs({}, {}, [])
    for name in contents:
        parsed = file_names.parse_partition_dir(name)
        directory = f"{path}/{name}"
        if parsed is None or not disk.is_dir(directory):
            continue
        key = (parsed.topic, parsed.partition)
        if not parsed.mark:
            found.logs[key] = directory
        elif parsed.mark == file_names.FUTURE_DIR:
            if found.futures.setdefault(key, directory) != directory:
                found.leftovers.append(directory)
        elif parsed.mark == file_names.DELETE_DIR:
            found.leftovers.append(directory)
    return found


def _check_new(disk: Disk, path: str, contents: list[str]) -> None:
    strange = [
        name
        for name in contents
        if name not in _OF_A_FORMAT
        and (is_kafkas_file(name) or disk.is_dir(f"{path}/{name}"))
        and not name.endswith(TEMPORARY_SUFFIX)
        and _NOBODYS.fullmatch(name) is None
        and not (name == file_names.METADATA_LOG and _is_only_formatted(disk, f"{path}/{name}"))
    ]
    if not strange:
        return
    listed = ", ".join(map(repr, strange[:_NAMED_MAX]))
    if len(strange) > _NAMED_MAX:
        listed += f" and {len(strange) - _NAMED_MAX} more"
    if any(is_kafkas_file(name) or file_names.parse_partition_dir(name) for name in strange):
        raise ForeignLogDir(
            path,
            f"it has no {META_PROPERTIES}, which identifies its owner, but it contains Kafka's "
            f"files ({listed}). Restore that file, or choose an empty directory",
        )
    raise ForeignLogDir(
        path,
        f"it has no {META_PROPERTIES}, so it must be new and have no subdirectories, but it "
        f"contains {listed}",
    )


def _is_unused_volume(disk: Disk, path: str, name: str) -> bool:
    inner = f"{path}/{name}"
    return name in _OF_THE_IMAGE and disk.is_dir(inner) and not disk.list_dir(inner)


def _is_only_formatted(disk: Disk, path: str) -> bool:
    """Return True if nothing was ever written to the metadata log in this directory."""
    return disk.is_dir(path) and all(map(_BOOTSTRAP_SNAPSHOT.fullmatch, disk.list_dir(path)))


def is_kafkas_file(name: str) -> bool:
    return name in _FILES or name.endswith(_CHECKPOINT)
