"""The file `kbroker.committed`: up to where a node knows its metadata log to be committed.

Apache Kafka forgets that at a restart, and ignores the file. Without it, a leader that has lost
committed records could not be told from one that never committed them. The file is overwritten in
place, and one that is missing, torn or old only knows less.
"""

from struct import Struct
from typing import TYPE_CHECKING, Final
from zlib import crc32

from kbroker.controller.raft.log import LogPosition

if TYPE_CHECKING:
    from kbroker.storage.disk.interface import Disk

COMMITTED_FILE: Final = "kbroker.committed"
_POSITION: Final = Struct(">iq")  # the epoch of the last committed record, and its end offset


def read_committed(disk: Disk, path: str) -> LogPosition | None:
    """Return the position in the file, or None if it is missing or damaged."""
    try:
        content = disk.read_file(path)
    except FileNotFoundError:
        return None
    fields = content[: _POSITION.size]
    if len(fields) < _POSITION.size or not content.startswith(_with_checksum(fields)):
        return None
    return LogPosition(*_POSITION.unpack(fields))


def write_committed(disk: Disk, path: str, position: LogPosition) -> None:
    """Write the position without a sync. Raises DiskError on failure."""
    file = disk.open(path, create=True)
    try:
        file.write_at(0, _with_checksum(_POSITION.pack(*position)))
    finally:
        file.close()


def _with_checksum(fields: bytes) -> bytes:
    return fields + crc32(fields).to_bytes(4)
