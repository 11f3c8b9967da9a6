"""Notices that `log-start-offset-checkpoint` was lost, before deleted records are served again.

Records below a log start offset stay in their segment until all of it can go. Only this file and
the log's first leader epoch say that they are deleted. The epochs are not reliable enough to delete
records by: they also start late if their own file was lost once. So the operator decides.
"""

from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.storage import file_names
from kbroker.storage.checkpoint.checkpoint_files import (
    LEADER_EPOCH_CHECKPOINT,
    LOG_START_OFFSET_CHECKPOINT,
    RECOVERY_POINT_CHECKPOINT,
    read_leader_epochs,
)
from kbroker.storage.errors import CorruptFile
from kbroker.storage.record.any_format import read_header
from kbroker.storage.record.batch import HEADER

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.storage.disk.interface import Disk


def check_lost_log_starts(
    disk: Disk, log_dir: str, directories: Iterable[str], *, is_clean: bool
) -> None:
    """Raise CorruptFile if a log in `directories` needs the missing or damaged checkpoint."""
    path = f"{log_dir}/{LOG_START_OFFSET_CHECKPOINT}"
    is_missing = not disk.exists(path)
    paths = (path, f"{log_dir}/{RECOVERY_POINT_CHECKPOINT}")
    # Apache Kafka creates both files empty when it starts.
    if not is_clean and not any(disk.exists(each) and disk.size(each) for each in paths):
        return  # the broker was killed before its first checkpoint
    for directory in directories:
        name = directory.rpartition("/")[2]
        # The metadata log's start follows from its snapshots.
        offset = None if name == file_names.METADATA_LOG else _hidden_below(disk, directory)
        if offset is not None:
            raise CorruptFile(
                path,
                f"the file is {'missing' if is_missing else 'damaged'}, and without it the deleted "
                f"records of {name} below offset {offset} would come back. Restore the file, or "
                "accept that by replacing it with two lines that each hold a 0",
            )


def _hidden_below(disk: Disk, directory: str) -> int | None:
    """Return the start of the log's first leader epoch, if an earlier batch has an epoch too."""
    epochs = []
    with suppress(CorruptFile):  # opening the log rebuilds them
        epochs = read_leader_epochs(disk, f"{directory}/{LEADER_EPOCH_CHECKPOINT}")
    segments = (name for name in disk.list_dir(directory) if name.endswith(file_names.LOG))
    first = next(filter(file_names.parse_file_name, segments), None)
    if not epochs or first is None:
        return None
    content = disk.open(f"{directory}/{first}").read_at(0, HEADER)
    if len(content) < HEADER:
        return None
    header, start_offset = read_header(content), epochs[0][1]
    return start_offset if header.leader_epoch >= 0 and header.base_offset < start_offset else None
