"""The names that Kafka gives to a partition's directory and to the files in it.

`topic-3` is a partition's directory. `topic-3.<32 hex>-delete` waits to be removed, `-stray`
belongs to a partition that this broker no longer hosts, `-future` is a copy on its way between log
directories (Kafka's LocalLog and LogFileUtils).

Stored data and other nodes are not trusted: their names become paths only through `checked_name`.
"""

import re
from typing import NamedTuple

from .errors import UnsafeName

LOG = ".log"
OFFSET_INDEX = ".index"
TIME_INDEX = ".timeindex"
TXN_INDEX = ".txnindex"
SNAPSHOT = ".snapshot"
# Not Kafka's, which ignores it: the checksum of the segment's transaction index, if it has one.
TXN_WITNESS = ".aborts"
# Not Kafka's either: a copy of the snapshot at the start of a log whose older segments are deleted.
SNAPSHOT_COPY = ".producers"
# Nor this one, which only releases 0.16 and 0.17 write: the gaps that a replica had yet to fill.
GAPS = "kbroker.gaps"
# Nor this empty one. A replica's unfinished copy began in the leader epoch that follows the prefix.
COPY_PREFIX = "kbroker.copy-"

DELETED = ".deleted"
CLEANED = ".cleaned"
SWAP = ".swap"

METADATA_LOG = "__cluster_metadata-0"

DELETE_DIR = "-delete"
STRAY_DIR = "-stray"
FUTURE_DIR = "-future"

SEGMENT_SUFFIXES = (LOG, OFFSET_INDEX, TIME_INDEX, TXN_INDEX, TXN_WITNESS, SNAPSHOT_COPY)

_NAME_BYTES_MAX = 255
_MARKED_DIR = re.compile(r"^(\S+)-(\S+)\.(\S+)(-delete|-stray|-future)$")
_PARTITION_DIR = re.compile(r"^(\S+)-(\d{1,10})$")
_COPY = re.compile(rf"^{re.escape(COPY_PREFIX)}([0-9]{{1,10}})$")
_FILE = re.compile(r"^(\d{20})(\.(?:log|index|timeindex|txnindex|aborts|snapshot|producers))$")


class PartitionDir(NamedTuple):
    """A parsed directory name. `mark` is one of the three directory suffixes, or empty."""

    topic: str
    partition: int
    mark: str = ""


def parse_partition_dir(name: str) -> PartitionDir | None:
    """Parse a partition directory's name. Return None for any other name."""
    mark = ""
    marked = _MARKED_DIR.match(name)
    if marked is not None:
        mark = marked[4]
        name = name[: name.rindex(".")]
    elif name.endswith((DELETE_DIR, STRAY_DIR, FUTURE_DIR)):
        return None
    match = _PARTITION_DIR.match(name)
    return None if match is None else PartitionDir(match[1], int(match[2]), mark)


def checked_name(name: str) -> str:
    """Return a name that stays within its directory on every system, or raise UnsafeName."""
    is_only_dots = not name.strip(". ")  # Windows ignores spaces at the end
    has_drive = name[1:2] == ":"
    if is_only_dots or has_drive or "/" in name or "\\" in name or "\0" in name:
        raise UnsafeName(f"{name!r:.300} is not a plain file name")
    return name


def partition_dir(topic: str, partition: int) -> str:
    """Build the name of a partition's directory. Raises UnsafeName."""
    return checked_name(f"{topic}-{partition}")


def marked_dir(topic: str, partition: int, unique: bytes, mark: str) -> str:
    """Build a directory name with `mark` and 16 random bytes, shortening a long topic.

    Raises UnsafeName.
    """
    suffix = f"-{partition}.{unique.hex()}{mark}"
    return checked_name(topic[: _NAME_BYTES_MAX - len(suffix)] + suffix)


def file_name(offset: int, suffix: str) -> str:
    """Build a segment or snapshot file name: a 20-digit offset and a suffix."""
    return f"{offset:020d}{suffix}"


def parse_copy_epoch(name: str) -> int | None:
    """Return the leader epoch in the name of a `kbroker.copy-*` file, or None for another name."""
    match = _COPY.match(name)
    return None if match is None else int(match[1])


def parse_file_name(name: str) -> tuple[int, str] | None:
    """Parse a file name into (offset, suffix). Return None if it is not one of ours."""
    match = _FILE.match(name)
    return None if match is None else (int(match[1]), match[2])
