"""Saves the producers of segments that are about to be deleted.

Afterwards only the snapshot at the start of the next segment knows them. That file may be missing,
because the disk was full at the roll, or damaged. It is then rebuilt while the segments are still
there. It also gets a copy (`.producers`), since nothing could rebuild it later.
"""

import logging
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from kbroker.storage.errors import CorruptSnapshot, DiskFull

if TYPE_CHECKING:
    from kbroker.storage.disk.flush_plan import FlushPlan

    from .unified_log import Log

logger = logging.getLogger("kbroker.storage.retained_producers")


def save_producers(log: Log, offset: int) -> FlushPlan | None:
    """Ensure a valid snapshot at `offset`, and return the sync that it still needs, if any.

    Raises DiskError if it cannot be written.
    """
    if not log.producers.producers:
        return None
    snapshots = log.producers.snapshots
    is_rebuilt = False
    try:
        entries = [bytes(snapshots.read(offset))]
    except (FileNotFoundError, CorruptSnapshot) as error:
        snapshots.delete(offset)
        entries = log.producers_at(offset).encoded_entries()
        # Only the deletion can free the space that this takes.
        log.spend_reserve_on(partial(snapshots.write, offset, entries, sync=False))
        logger.warning("rebuilt a producer snapshot: %s", error)
        is_rebuilt = True
    with suppress(DiskFull):  # the copy is not worth delaying the deletion
        log.directory.note_unsynced(snapshots.write_copy(offset, entries))
    if not is_rebuilt and log.durability.is_roll_synced(offset):
        return None
    return log.durability.plan_roll_sync(offset, snapshots.path(offset))
