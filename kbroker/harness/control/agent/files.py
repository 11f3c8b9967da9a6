"""Reads the data of a broker, and replaces that of a stopped one. These functions block.

Only Kafka's own files count as data. Anything else in a log directory is left alone.
"""

import errno
import os
from typing import TYPE_CHECKING

from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.harness.control.errors import ControlError
from kbroker.storage.disk.interface import LOCK_FILE_NAME
from kbroker.storage.disk.os_disk import OsDisk, creation_mode
from kbroker.storage.errors import DiskError
from kbroker.storage.file_names import LOG, parse_partition_dir
from kbroker.storage.log_dir.directory_contents import is_kafkas_file
from kbroker.system.files import make_directory, native_path, open_descriptor

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from kbroker.harness.control.calls import Files


def was_used(log_dir: str) -> bool:
    """Return whether a broker has begun a metadata log in the directory."""
    metadata_log = f"{log_dir}/{CLUSTER_METADATA}-0"
    try:
        return any(name.endswith(LOG) for name in os.listdir(native_path(metadata_log)))
    except OSError:  # the directory is new, or the broker will report the error
        return False


def read_files(log_dirs: Iterable[str], bytes_max: int, skipped: tuple[str, ...] = ()) -> Files:
    """Read all data, except files whose suffix is in `skipped`.

    Raises ControlError if it is larger than `bytes_max`, and OSError.
    """
    files: Files = {}
    left = bytes_max
    for path, entry in _entries(log_dirs):
        if entry.is_dir():
            files[path] = None
            continue
        if path.endswith(skipped):
            continue
        size = os.path.getsize(entry)
        left -= size
        if left < 0:
            raise ControlError(
                f"The data of a node is larger than the {bytes_max >> 20} MiB that are left for "
                "its snapshots. Delete other snapshots, or use less data."
            )
        files[path] = _read(entry.path) if size else b""
    return files


def write_files(log_dirs: Iterable[str], files: Files) -> None:
    """Replace the data in the log directories with `files`. Raises OSError.

    Only the files that differ are written.
    """
    missing = dict(files)
    for path, entry in reversed(list(_entries(log_dirs))):
        if path in files and _holds(entry, files[path]):
            del missing[path]
        else:
            _remove(path, entry)  # not overwritten: the stopped broker may still have it open
    for path, content in missing.items():
        if content is None:
            make_directory(path)
        else:
            flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
            with open(open_descriptor(path, flags, creation_mode(path)), "wb") as file:
                file.write(content)


def _remove(path: str, entry: os.DirEntry[str]) -> None:
    try:
        (OsDisk().remove_tree if entry.is_dir(follow_symlinks=False) else OsDisk().unlink)(path)
    except DiskError as error:
        raise OSError(errno.EIO, error.reason, path) from error


def _holds(entry: os.DirEntry[str], content: bytes | None) -> bool:
    if content is None:
        return entry.is_dir()
    # Not `entry.stat`: on Windows it has the size that a file had when it was last closed.
    return os.path.getsize(entry) == len(content) and (not content or _read(entry.path) == content)


def _read(path: str) -> bytes:
    with open(path, "rb", buffering=0) as file:
        return file.readall()


def _entries(log_dirs: Iterable[str]) -> Iterator[tuple[str, os.DirEntry[str]]]:
    for log_dir in log_dirs:
        # Checkpoints come first, so that those of a running broker are not ahead of its logs.
        for path, entry in sorted(_scan(log_dir), key=lambda each: each[1].is_dir()):
            if not entry.is_dir():
                if is_kafkas_file(entry.name) and entry.name != LOCK_FILE_NAME:
                    yield path, entry
            elif parse_partition_dir(entry.name) is not None:
                yield path, entry
                yield from _scan(path)


def _scan(directory: str) -> list[tuple[str, os.DirEntry[str]]]:
    entries = os.scandir(native_path(directory))
    return [(f"{directory.rstrip('/')}/{entry.name}", entry) for entry in entries]
