"""Partitions whose names differ only in case, on a file system that ignores case.

A copy from Linux merges their directories: files with the same name replace each other, and the
others are mixed. An offset checkpoint still names both partitions. It soon forgets one, so a
file in the merged directory keeps both from opening, until an operator removes it.

Only two spellings within one checkpoint show that both existed at once. The checkpoints are written
at different times, so one may still name a deleted topic while another names its successor.
"""

from collections import defaultdict
from typing import TYPE_CHECKING, Final

from kbroker.storage import file_names
from kbroker.storage.errors import CaseCollision
from kbroker.storage.segment.summary import summarize

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.storage.checkpoint.checkpoint_files import Partition
    from kbroker.storage.disk.interface import Disk

MERGED_FILE: Final = "kbroker.merged"


def mark_merged(disk: Disk, log_dir: str, checkpoints: Iterable[Iterable[Partition]]) -> None:
    """Mark each directory that partitions of one checkpoint share. Raises DiskError on failure."""
    merged: dict[str, list[str]] = {}
    for partitions in checkpoints:
        spellings = defaultdict(list)
        for key in sorted(partitions):
            name = file_names.partition_dir(*key)
            spellings[name.lower()].append(name)
        merged |= {name: sharing for name, sharing in spellings.items() if len(sharing) > 1}
    for sharing in merged.values():
        path = f"{log_dir}/{sharing[0]}"
        if disk.is_dir(path):
            disk.write_file_atomic(f"{path}/{MERGED_FILE}", " and ".join(sharing).encode())


def check_not_merged(disk: Disk, path: str) -> None:
    """Raise CaseCollision if `mark_merged` has marked this directory of a partition."""
    marker = f"{path}/{MERGED_FILE}"
    if disk.exists(marker):
        raise CaseCollision(
            f"{path} may mix the records of {disk.read_file(marker).decode(errors='replace')}, "
            "because they were copied to a file system that ignores case. Copy the original again "
            "to one that does not, or without one of the topics. To use these files as they are "
            f"({summarize(disk, path)}), delete {marker}"
        )
