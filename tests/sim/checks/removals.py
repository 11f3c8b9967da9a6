"""The places in the source that delete, truncate or set aside a log, and which one a disk call has.

Each has a line in the table at the end of a run. The place is told from the call's stack, so one
that is missing here gets a line too, with the names of its functions.
"""

import sys
from typing import TYPE_CHECKING

from .quorum import LOG as METADATA_LOG
from .stored import SEGMENT

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.sim.simulator.cluster import Node

PREFIX = "removal: "
SHOWN_FUNCTIONS = 6
SNAPSHOT = ".checkpoint"
TRIM = "a preallocated segment is trimmed"
DROPPED_COPY = "a follower starts over with an unfinished copy"
# The functions that are on the stack at each place. The first match counts.
PLACES = {
    TRIM: ("LogSegment.deactivate",),
    "recovery deletes what old recoveries set aside": ("Aside._make_room",),
    "retention deletes a segment": ("Maintenance._delete_old_segments_of",),
    "compaction replaces segments": ("Cleaning._replace",),
    "compaction gives up a new segment": ("Cleaning._clean", "LogSegment.unlink"),
    DROPPED_COPY: ("Truncator.drop_copy",),
    "a follower starts over unverified": ("Truncator.start_over_unverified",),
    "a follower starts over at its leader's start": ("Truncator.truncate", "restart"),
    "a follower starts over within a batch": ("Truncator.start_over",),
    "a follower truncates": ("truncation", "Cut.go_on"),
    "a deleted topic's log is deleted unopened": ("Publisher._delete_unopened",),
    "a deleted topic's log is deleted": ("Publisher._delete_topics", "LogStore.delete"),
    "a reassigned replica is deleted": ("Publisher._remove", "LogStore.delete"),
    "deleted files are removed after the delay": ("Deletion.run",),
    "a start sets a stray log aside": ("LogStore.set_strays_aside", "LogDir.set_aside"),
    "a start deletes a stray future log": ("LogStore.set_strays_aside",),
    "a log whose name differs in case is set aside": ("LogDir.set_namesake_aside",),
    "an earlier topic's log is set aside": ("LogDir.open_log", "LogDir.set_aside"),
    "an earlier topic's future log is deleted": ("LogDir.open_future", "LogDir.drop_future"),
    "a move replaces the log": ("LogDir.set_log_aside",),
    "a cancelled move's copy is deleted": ("Moves._abandon",),
    "a start deletes a second copy of a move": ("Moves.resume", "LogDir.drop_future"),
    "a resumed move truncates its copy": ("Moves.begin", "truncate_to"),
    "a move's copy starts over at the log start": ("Moves._follow_start",),
    "a move's copy starts over within a batch": ("Moves._follow_batch",),
    "a move deletes its copy's old segments": ("Moves._delete_old_segments",),
    "recovery sets aside a log that ends before its start": ("Recovery.drop_all",),
    "recovery sets aside the segments behind an invalid batch": (
        *("Recovery._recover_segment", "Recovery._drop"),
    ),
    "recovery sets aside metadata behind a gap": ("Recovery._drop",),
    "recovery truncates at an invalid batch": ("Recovery._recover_segment",),
    "a start truncates a shortened segment": ("keep_whole_batches",),
    "a start completes a compaction": ("FoundSegments._swap_in",),
    "a start removes what a crash has left": ("FoundSegments._finish_swaps",),
    "a metadata follower truncates": ("MetadataLog.truncate_to",),
    "a fetched snapshot replaces the metadata log": ("MetadataLog.start_over_at",),
    "a start replaces the metadata log with its snapshot": ("MetadataLog.recover",),
    "the metadata before a snapshot are deleted": ("MetadataLog.clean",),
}
STARTS_OVER = {each for each in PLACES if "starts over" in each}
# Likewise for metadata snapshots, which stand for the deleted part of that log.
SNAPSHOT_PLACES = {
    "an old metadata snapshot is deleted": ("MetadataLog.clean",),
    "a start deletes an unfinished metadata snapshot": ("MetadataLog.recover",),
    "a metadata snapshot is given up while it is written": ("SnapshotFile.abandon",),
    "a metadata snapshot is given up while it is fetched": ("ArrivingFile.abandon",),
}


def place_of(node: Node, operation: str, path: str) -> str | None:
    """Return the line of the table for the disk call in progress, or None if it removes no log."""
    directory, _, name = path.rpartition("/")
    places = PLACES
    if directory == METADATA_LOG and SNAPSHOT in name:
        removes, places = operation == "unlink", SNAPSHOT_PLACES
    elif directory in node.log_dirs:
        removes = operation in ("rename", "rmdir") and node.disk.is_dir(path)
    elif operation == "rename":
        removes = name.endswith(SEGMENT)
    else:
        removes = operation in ("truncate", "unlink") and SEGMENT in name
    if not removes:
        return None
    functions = list(_functions())
    if "LogDir.promote_future" in functions or "LogDir.promote_found_future" in functions:
        return None  # a future log gets its final name
    for place, needed in places.items():
        if all(each in functions for each in needed):
            return PREFIX + place
    return f"{PREFIX}unlisted, in {' < '.join(functions[:SHOWN_FUNCTIONS])}"


def _functions() -> Iterator[str]:
    """Yield the product's functions on the stack, innermost first."""
    frame = sys._getframe()
    while frame := frame.f_back:
        if frame.f_globals["__name__"].startswith("kbroker."):
            yield frame.f_code.co_qualname
