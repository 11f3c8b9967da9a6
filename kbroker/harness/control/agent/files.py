"""Reads and replaces the data of a broker that is stopped. These functions block.

Only Kafka's own files count as data. Anything else in a log directory is left alone.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, TypeAlias

from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.harness.control.errors import ControlError
from kbroker.storage.directory_contents import is_kafkas_file
from kbroker.storage.disk import LOCK_FILE_NAME
from kbroker.storage.names import LOG, parse_partition_dir
from kbroker.storage.os_disk import creation_mode

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

# The content of each file by its path, and None for a directory, which comes before its files.
Files: TypeAlias = dict[str, bytes | None]


def was_used(log_dir: str) -> bool:
    """Return whether a broker has begun a metadata log in the directory."""
    try:
        return any(name.endswith(LOG) for name in os.listdir(f"{log_dir}/{CLUSTER_METADATA}-0"))
    except OSError:  # the directory is new, or the broker will report the error
        return False


def read_files(log_dirs: Iterable[str], bytes_max: int) -> Files:
    """Read all data. Raises ControlError if it is larger than `bytes_max`, and OSError."""
    files: Files = {}
    left = bytes_max
    for entry in _entries(log_dirs):
        if entry.is_dir():
            files[entry.path] = None
            continue
        size = entry.stat().st_size
        left -= size
        if left < 0:
            raise ControlError(
                f"The data of a node is larger than the {bytes_max >> 20} MiB that are left for "
                "its snapshots. Delete other snapshots, or use less data."
            )
        files[entry.path] = _read(entry.path) if size else b""
    return files


def write_files(log_dirs: Iterable[str], files: Files) -> None:
    """Make `files` the only data, writing just the files that differ. Raises OSError."""
    missing = dict(files)
    for entry in reversed(list(_entries(log_dirs))):
        if entry.path in files and _holds(entry, files[entry.path]):
            del missing[entry.path]
        elif entry.is_dir():
            os.rmdir(entry.path)
        else:
            os.unlink(entry.path)  # not overwritten: the stopped broker may still have it mapped
    for path, content in missing.items():
        if content is None:
            os.mkdir(path)
        else:
            flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
            with open(os.open(path, flags, creation_mode(path)), "wb") as file:
                file.write(content)


def _holds(entry: os.DirEntry[str], content: bytes | None) -> bool:
    if content is None:
        return entry.is_dir()
    return entry.stat().st_size == len(content) and (not content or _read(entry.path) == content)


def _read(path: str) -> bytes:
    with open(path, "rb", buffering=0) as file:
        return file.readall()


def _entries(log_dirs: Iterable[str]) -> Iterator[os.DirEntry[str]]:
    for log_dir in log_dirs:
        for entry in list(os.scandir(log_dir)):
            if not entry.is_dir():
                if is_kafkas_file(entry.name) and entry.name != LOCK_FILE_NAME:
                    yield entry
            elif parse_partition_dir(entry.name) is not None:
                yield entry
                yield from list(os.scandir(entry.path))
