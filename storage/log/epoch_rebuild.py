"""Adds the leader epochs that a log's checkpoint lacks, from the batch headers.

The stored epochs are kept, as in Kafka's LogSegment.recover. The batches cannot replace them:
compaction may have removed the first batches of an epoch, or all of them, and a diverged replica
would then keep its own records at those offsets.

A checkpoint that is missing, empty or an older copy is valid in form. Epochs only rise, so the last
batch shows whether any are missing at the end.
"""

import logging
from collections import deque
from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.storage import file_names
from kbroker.storage.errors import CorruptBatch
from kbroker.storage.record.batch import INT64_MAX

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kbroker.storage.checkpoint.leader_epoch_cache import LeaderEpochCache
    from kbroker.storage.record.batch import BatchHeader
    from kbroker.storage.segment.log_segment import LogSegment

logger = logging.getLogger("kbroker.storage.epoch_rebuild")


class EpochReplay:
    """Merges the stored epochs from one offset on with the batches, which are added in order."""

    def __init__(self, epochs: LeaderEpochCache, from_offset: int) -> None:
        """Begin at `from_offset`. `epochs` is incomplete until `finish`, and is not written."""
        self._epochs = epochs
        self._stored = deque(each for each in epochs.entries if each[1] >= from_offset)
        epochs.truncate_from_end(from_offset, write=False)

    def add(self, header: BatchHeader) -> None:
        """Take the stored epochs up to this batch, and its own epoch if that is missing."""
        epoch, stored = header.leader_epoch, self._stored
        if epoch < 0:
            return
        while stored and stored[0][1] <= header.last_offset:
            stored_epoch, start_offset = stored.popleft()
            # Our file is written later than Kafka's, so it may still have an epoch that was
            # dropped. The batch that took its place contradicts it.
            if start_offset > header.base_offset or stored_epoch > epoch:
                continue
            if stored_epoch == epoch:
                self._epochs.assign(epoch, start_offset, write=False)
            else:
                self._extend(stored_epoch, start_offset)
        self._extend(epoch, header.base_offset)

    def finish(self, end_offset: int, *, flushed_to: int = -1) -> None:
        """Take the remaining stored epochs that begin below `end_offset`.

        Those up to `flushed_to` are not outdated, so a lower one replaces the epochs before it, as
        it did behind a segment from a backup.
        """
        for epoch, start_offset in self._stored:
            if start_offset <= flushed_to:
                self._epochs.assign(epoch, start_offset, write=False)
            elif start_offset < end_offset:
                self._extend(epoch, start_offset)

    def _extend(self, epoch: int, start_offset: int) -> None:
        latest = self._epochs.latest_epoch
        if latest is None or epoch > latest:
            self._epochs.assign(epoch, start_offset, write=False)


def lacks_last_epoch(
    epochs: LeaderEpochCache, segments: Sequence[LogSegment], log_start_offset: int
) -> bool:
    """Return True, with a warning, if `epochs` contradict the last batch of `segments`."""
    last = None
    segment = next((each for each in reversed(segments) if each.size), None)
    if segment is not None:
        with suppress(CorruptBatch), segment.briefly_open():  # a reader reports that
            last = segment.last_header()
    if last is None or last.leader_epoch < 0 or last.last_offset < log_start_offset:
        return False
    if epochs.epoch_for_offset(last.last_offset) == last.leader_epoch:
        return False
    logger.warning(
        "%s: rebuilding the file: it lacks leader epoch %d of offset %d",
        *(epochs.path, last.leader_epoch, last.last_offset),
    )
    return True


def add_missing_epochs(
    epochs: LeaderEpochCache, segments: Iterable[LogSegment], *, flushed_to: int = -1
) -> None:
    """Read all batch headers of a log's first segments, and add the epochs that are missing."""
    replay = EpochReplay(epochs, 0)
    try:
        for segment in segments:
            try:
                with segment.briefly_open():
                    for _, header in segment.headers():
                        replay.add(header)
            except CorruptBatch as error:
                logger.warning("%s: %s", segment.path(file_names.LOG), error)
    finally:
        # Also if descriptors are short, since the caller tries again.
        replay.finish(INT64_MAX, flushed_to=flushed_to)
