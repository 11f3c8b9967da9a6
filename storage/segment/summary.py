"""Says what a partition's directory holds, for a message that asks an operator to give one up."""

from contextlib import closing, suppress
from typing import TYPE_CHECKING

from kbroker.storage import file_names
from kbroker.storage.errors import CorruptBatch, UnknownFormat

from . import batch_scan

if TYPE_CHECKING:
    from kbroker.storage.disk.interface import Disk


def summarize(disk: Disk, directory: str) -> str:
    """Describe the size and the offsets of a log's segments, without changing any file.

    The end offset is that of the last whole batch. Raises DiskError on failure.
    """
    parsed = filter(None, map(file_names.parse_file_name, disk.list_dir(directory)))
    bases = sorted(offset for offset, suffix in parsed if suffix == file_names.LOG)
    if not bases:
        return "no segments"
    paths = [f"{directory}/{file_names.file_name(base, file_names.LOG)}" for base in bases]
    end_offset = bases[-1]
    with closing(disk.open(paths[-1])) as file, suppress(CorruptBatch, UnknownFormat):
        for _, header in batch_scan.headers(file, 0, file.size, bases[-1]):
            end_offset = header.next_offset
    size = sum(map(disk.size, paths))
    return f"{size} bytes, first offset {bases[0]}, end offset {end_offset}"
