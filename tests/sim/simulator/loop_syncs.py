"""The only places where a serving broker may sync on its event loop, and why they must.

Every client waits for such a sync. Anywhere else, a node's disk ends the simulation (`cluster.py`),
and `tests/turns.py` fails a test of another kind. The Raft vote is not among them: the driver
stores it in a thread, and holds back its messages meanwhile.
"""

import os
import re
import sys
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from types import FrameType

ROOT = str(Path(__file__).parents[3])
OURS = tuple(f"{ROOT}/{folder}/" for folder in ("kbroker", "wire", "storage", "controller"))

MAY_SYNC = frozenset(
    (
        # Only after an election or a long absence, for one log: a follower's metadata gives way to
        # its leader's. The node must not read or serve that log between the steps.
        "kbroker/broker/metadata_log/log.py:MetadataLog.truncate_to",
        "kbroker/broker/metadata_log/log.py:MetadataLog.start_over_at",
        # Once in a move between log directories. No append may come between the last copied batch
        # and the renames, which must reach the two disks in order.
        "kbroker/broker/log_dirs/moves.py:Moves._exchange",
        # The copy of such a move restarts at its log's start. `_exchange` shares that code.
        "storage/log/truncation.py:truncate_fully_and_start_at",
        # Once, when a segment follows one that was truncated. The checkpoint already
        # claims that it is durable, so the next recovery would skip it.
        "storage/log/recovery_point.py:Durability.sync_before_roll",
        # At most once in a leader epoch, if a roll comes before a thread has saved that epoch, and
        # once in a segment, if it comes during a flush of `flush.messages`. A coordinator, a marker
        # and the quorum append in the step in which they decide.
        "kbroker/broker/partitions/partition.py:Partition.append",
        "kbroker/broker/metadata_log/log.py:MetadataLog._append",
        # Once for a damaged file. After a clean stop, files are checked at their first use, in the
        # middle of a read or an append that needs them repaired.
        "storage/segment/log_segment.py:LogSegment.rebuild_indexes",
        "storage/log/unified_log.py:Log.verify_tail",
        # Work of a start that comes late, as when a full disk has kept a log closed: its recovery,
        # and the removal of an older topic's traces. It must be durable before the first append.
        "storage/loader/log_loader.py",
        "storage/log_dir/log_dir.py:LogDir.set_aside",
        "storage/log_dir/offset_checkpoints.py:OffsetCheckpoints.write_without",
    )
)


def forbidden_callers(allowed: frozenset[str]) -> str | None:
    """Describe the product's frames on this stack, or return None if one of them is `allowed`.

    An entry is a file, or a file and a function.
    """
    frame: FrameType | None = sys._getframe()
    callers = []
    while frame is not None:
        path, name = real_path(frame.f_code.co_filename), frame.f_code.co_qualname
        if path.startswith(OURS):
            path = path.removeprefix(f"{ROOT}/")
            if allowed & {path, f"{path}:{name}"}:
                return None
            callers.append(f"{path}:{frame.f_lineno} {name}")
        frame = frame.f_back
    stack = " < ".join(callers)
    if gone := sorted(each for each in allowed if not _exists(each)):
        return (
            f"this may be only a rename, because {gone} is not in the source. Update MAY_SYNC in "
            f"tests/sim/simulator/loop_syncs.py, or MAY_WAIT in tests/turns.py.\n{stack}"
        )
    return stack


@cache
def _exists(entry: str) -> bool:
    """Return True if the entry's file exists, and defines its class and its function."""
    file_name, _, function = entry.partition(":")
    path = Path(ROOT, file_name)
    if not path.exists():
        return False
    defined = re.findall(r"(?:class|def) (\w+)", path.read_text("utf-8"))
    return not function or set(function.split(".")) <= set(defined)


@cache
def real_path(file_name: str) -> str:
    return os.path.realpath(file_name)  # kbroker/storage is a link
