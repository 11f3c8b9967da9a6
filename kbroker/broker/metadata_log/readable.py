"""Checks that a release can read a directory's metadata, without changing any file.

Opening a directory removes its clean-shutdown marker, recovers the log and starts an election,
all before the log is replayed. So an older release looks first at what it would replay: the
bootstrap file, the latest snapshot, and the log after that snapshot.
"""

from contextlib import suppress
from itertools import zip_longest
from struct import Struct
from typing import TYPE_CHECKING, Final

from kbroker.controller.bootstrap import BOOTSTRAP_FILE
from kbroker.controller.features import UnsupportedLevel
from kbroker.controller.records import FRAME_VERSION, check_readable, decode_record
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.storage import file_names
from kbroker.storage.errors import StorageError
from kbroker.storage.log_dir.directory_contents import ForeignLogDir
from kbroker.storage.record.batch import batches, records
from kbroker.wire.errors import ProtocolError
from kbroker.wire.records.zk_migration_state_record import ZkMigrationStateRecord

from .log import PARTITION
from .snapshots import read_checkpoint, snapshot_in, snapshot_name

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.common.releases.release import Release
    from kbroker.storage.disk.interface import Disk

WINDOW_BYTES = 16 << 20  # read at once; twice the largest batch
_INDEX_ENTRY: Final = Struct(">ii")  # relative offset, position
_MIGRATION_RECORD: Final = bytes([FRAME_VERSION, ZkMigrationStateRecord.API_KEY])  # its first bytes
_UNFINISHED_MIGRATION: Final = {1: "MIGRATION", 2: "PRE_MIGRATION"}  # of Kafka's ZkMigrationState


def check_directory(disk: Disk, path: str, release: Release) -> None:
    """Raise ForeignLogDir if the directory has a feature level or record that `release` lacks."""
    try:
        for values in _replayed(disk, path):
            # Opening the directory reports a damaged file, or recovers its torn end.
            with suppress(FileNotFoundError, StorageError, ProtocolError):
                for value in values:
                    check_readable(value, release)
    except UnsupportedLevel as error:
        raise ForeignLogDir(
            path,
            f"{error}. Nothing was changed. Use the release that wrote it, or another directory",
        ) from error


def check_migration(disk: Disk, path: str) -> None:
    """Raise ForeignLogDir if the directory's cluster is still migrating from ZooKeeper.

    Its metadata may lack topics, and its other brokers may need a controller that writes to
    ZooKeeper.
    """
    state = 0
    for values in _replayed(disk, path):
        with suppress(FileNotFoundError, StorageError, ProtocolError):
            for value in values:
                if value.startswith(_MIGRATION_RECORD):
                    record = decode_record(value)
                    assert isinstance(record, ZkMigrationStateRecord)
                    state = record.zk_migration_state
    if state in _UNFINISHED_MIGRATION:
        raise ForeignLogDir(
            path,
            f"its cluster is migrating from ZooKeeper (state {_UNFINISHED_MIGRATION[state]}). "
            "Finish the migration with Apache Kafka 3.9 first",
        )


def _replayed(disk: Disk, path: str) -> Iterator[Iterator[bytes]]:
    """Yield, for each file that a start replays, an iterator over its metadata records."""
    directory = f"{path}/{CLUSTER_METADATA}-{PARTITION}"
    try:
        contents = disk.list_dir(directory) if disk.is_dir(directory) else []
    except StorageError:
        return  # opening the directory reports it, or takes it offline
    latest = max(filter(None, map(snapshot_in, contents)), default=None)
    if latest is not None:
        yield _in_checkpoint(disk, f"{directory}/{snapshot_name(latest)}")
    start = 0 if latest is None else latest.end_offset
    files = filter(None, map(file_names.parse_file_name, contents))
    bases = sorted(base for base, suffix in files if suffix == file_names.LOG)
    for base, end in zip_longest(bases, bases[1:]):
        if end is None or end > start:
            yield _in_segment(disk, directory, base, start)
    yield _in_checkpoint(disk, f"{path}/{BOOTSTRAP_FILE}")


def _in_checkpoint(disk: Disk, path: str) -> Iterator[bytes]:
    for batch in read_checkpoint(path, disk.read_file(path), is_snapshot=False):
        if not batch.is_control:
            yield from map(bytes, batch.values)


def _in_segment(disk: Disk, directory: str, base: int, offset: int) -> Iterator[bytes]:
    """Yield the metadata records from `offset` on, up to the segment's last whole batch."""
    index = f"{directory}/{file_names.file_name(base, file_names.OFFSET_INDEX)}"
    position = _position(disk, index, offset - base)
    file = disk.open(f"{directory}/{file_names.file_name(base, file_names.LOG)}")
    try:
        if position and not base < int.from_bytes(file.read_at(position, 8), "big") < offset:
            position = 0  # the index is damaged, and recovery will rebuild it
        while position < file.size:
            window, before = memoryview(file.read_at(position, WINDOW_BYTES)), position
            for header, batch in batches(window, check_crc=True, partial_tail=True):
                position += len(batch)
                if not header.is_control and header.next_offset > offset:
                    yield from (each.value or b"" for each in records(batch))
            if position == before:
                return
    finally:
        file.close()


def _position(disk: Disk, index: str, relative_offset: int) -> int:
    """Return the position of a batch before the offset, according to the segment's index."""
    if relative_offset <= 0 or not disk.exists(index):
        return 0
    content, found = disk.read_file(index), 0
    whole = len(content) - len(content) % _INDEX_ENTRY.size
    for offset, position in _INDEX_ENTRY.iter_unpack(memoryview(content)[:whole]):
        if offset >= relative_offset or position <= found:  # unused entries are zero
            break
        found = position
    return found
