"""Applies the results of a follower's Fetch to its logs, and reports the outcomes to the fetcher.

An append is done at once. Truncations and flushes must wait, so they are returned as a `Wait`, and
check after every await that the replica is still followed. A failure costs only its partition.

Source: AbstractFetcherThread.processFetchRequest.
"""

from __future__ import annotations

import logging
from functools import partial
from typing import TYPE_CHECKING, Final

import trio

from kbroker.broker.log_once import LogOnce
from kbroker.broker.partitions.following import append_fetched, wait_flushed
from kbroker.client.errors import ClientError, error_code
from kbroker.common.containment import contain
from kbroker.storage.errors import DiskError, DiskFull, StorageError
from kbroker.storage.record.any_format import first_offset
from kbroker.wire.errors import ErrorCode

from .following import RETRY_S
from .leader_offsets import EARLIEST, LATEST, leader_offset
from .truncation import may_hide_divergence, truncation_offset

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from kbroker.broker.partitions.partition import Partition
    from kbroker.client.connection import Connection
    from kbroker.wire.messages.fetch import PartitionData

    from .fetcher import Fetcher
    from .following import Following
    from .surroundings import Surroundings
    from .truncator import Truncator

    Wait = Callable[[], Awaitable[None]]  # a step that a task must run before the round continues

# A partition whose `flush.messages` flush takes longer is paused, so that others can continue.
FLUSHED_WITHIN_S: Final = 0.5

log = logging.getLogger("kbroker.replication")


class Applier:
    """Writes to the logs that one fetcher follows."""

    def __init__(self, fetcher: Fetcher, truncator: Truncator, around: Surroundings) -> None:
        self._fetcher = fetcher
        self._truncator = truncator
        self._around = around
        self._flushing: list[Following] = []  # because of this round's appends
        self._log_once = LogOnce(trio.current_time)

    def apply(self, following: Following, result: PartitionData, leader: Connection) -> Wait | None:
        """Apply one partition's result, or return the step that does if it needs a truncation."""
        try:
            if _was_misreported(following.partition, result):
                self._note_moved(following)
            elif result.error_code and result.error_code != ErrorCode.OFFSET_OUT_OF_RANGE:
                self._back_off(following, error_code(result.error_code).name)
            elif _is_rejected(result) or _must_start_over(following, result):
                return partial(self._repair, following, result, leader)
            else:
                self._append(following, result)
        except Exception as error:
            self._fail(following, error)
        self._note_applied(following, result)
        return None

    def finish_round(self) -> Wait | None:
        """Return the step that makes the round durable, if the next Fetch must wait for that."""
        return self._wait_durable if self._truncator.unsaved or self._flushing else None

    def _append(self, following: Following, result: PartitionData) -> None:
        """Append the fetched records. Raises StorageError on failure."""
        partition = following.partition
        following.is_verified = True
        before = (partition.log.log_start_offset, partition.log.log_end_offset)
        records, now_ms = _records(result), self._around.clock.wall_ms()
        append_fetched(partition, records, result.high_watermark, result.log_start_offset, now_ms)
        following.pause_s = RETRY_S
        if before != (partition.log.log_start_offset, partition.log.log_end_offset):
            self._note_moved(following)

    async def _repair(
        self, following: Following, result: PartitionData, leader: Connection
    ) -> None:
        """Apply a result that does not continue the log."""
        if not self._fetcher.follows(following):
            return  # removed since `apply`
        try:
            if not _is_rejected(result):
                await self._start_over_and_append(following, result)
            elif await self._truncate(following, result, leader):
                self._note_moved(following)
            else:
                self._back_off(following, error_code(result.error_code).name)
        except Exception as error:
            self._fail(following, error)
        self._note_applied(following, result)

    async def _start_over_and_append(self, following: Following, result: PartitionData) -> None:
        """Restart the log where the leader's begins, and append. Raises StorageError on failure."""
        if _is_unverifiable(following, result):
            await self._truncator.start_over_unverified(following, result.log_start_offset)
            await self._truncator.save_until_done()
            if not self._fetcher.follows(following):
                return
        following.is_verified = True
        if _starts_within_batch(following.partition, result):
            now_ms = self._around.clock.wall_ms()
            await self._truncator.start_over(following, first_offset(_records(result)), now_ms)
            await self._truncator.save_until_done()
            if not self._fetcher.follows(following):
                return
        self._note_moved(following)
        self._append(following, result)

    async def _truncate(
        self, following: Following, result: PartitionData, leader: Connection
    ) -> bool:
        """Truncate a log that diverges or is out of the leader's range. Return True if it did.

        Raises StorageError if truncation fails, and ClientError if the leader's offsets cannot be
        read.
        """
        partition = following.partition
        end_offset = partition.log_end_offset
        diverging = result.diverging_epoch
        if diverging.epoch >= 0:
            offset = truncation_offset(
                partition.log.epochs, end_offset, diverging.epoch, diverging.end_offset
            )
            await self._truncator.truncate(following, offset, result.log_start_offset)
            # Apache Kafka leaves an idle partition out of its next responses, so `apply` is late.
            is_current = self._fetcher.follows(following)
            if is_current and may_hide_divergence(partition, result.log_start_offset):
                await self._truncator.start_over_unverified(following, result.log_start_offset)
            return True
        node_id = self._around.config.node_id
        leader_end = await leader_offset(leader, partition, node_id, LATEST)
        leader_start = await leader_offset(leader, partition, node_id, EARLIEST)
        if not self._fetcher.follows(following):
            return False  # others may write to it now
        if leader_start <= end_offset <= leader_end:
            return False
        await self._truncator.truncate(following, min(leader_end, end_offset), leader_start)
        return True

    async def _wait_durable(self) -> None:
        """Wait for the checkpoint after truncations, and for the flushes of `flush.messages`."""
        flushing, self._flushing = self._flushing, []
        if self._truncator.unsaved:
            await self._truncator.save_until_done()
        with trio.move_on_after(FLUSHED_WITHIN_S):
            for following in flushing:
                await wait_flushed(following.partition)
        for following in flushing:
            if following.partition.flushing and self._fetcher.follows(following):
                # A slow disk must not delay other partitions.
                self._fetcher.pause(following, trio.current_time() + following.pause_s)

    def _note_moved(self, following: Following) -> None:
        if self._fetcher.follows(following):
            self._fetcher.note_moved(following.partition)

    def _note_applied(self, following: Following, result: PartitionData) -> None:
        """Count the fetched bytes against the throttle, and record any lag or flush."""
        partition = following.partition
        if result.records:
            self._around.throttle.note(partition.topic, partition.index, len(result.records))
        if self._fetcher.follows(following):
            self._fetcher.note_lag(following, result.high_watermark)
        if partition.flushing:
            self._flushing.append(following)

    def _fail(self, following: Following, error: Exception) -> None:
        """Report why a result could not be applied, and fetch it again later if that is safe."""
        partition, why = following.partition, str(error)
        if isinstance(error, DiskFull):
            self._around.store.report_trouble(f"{partition} cannot be written", error)
        elif isinstance(error, StorageError | ClientError):
            if self._log_once.is_news((following.key, why)):
                log.error("%s cannot follow broker %d: %s", partition, self._fetcher.leader_id, why)
        else:
            contain(error, f"the replication of {partition}", log)
            # The append may be half done, so a retry could store a batch twice.
            partition.log.fail(DiskError(partition.log.directory.log_dir, repr(error)))
            partition.go_offline()
        self._back_off(following, why)

    def _back_off(self, following: Following, why: str) -> None:
        if self._fetcher.follows(following):
            leader_id = self._fetcher.leader_id
            log.debug("%s waits to fetch from broker %d: %s", following.partition, leader_id, why)
            self._fetcher.back_off(following, trio.current_time())


def _records(result: PartitionData) -> memoryview:
    return memoryview(result.records or b"")  # type: ignore[arg-type]


def _is_rejected(result: PartitionData) -> bool:
    """Return True if the leader has found that the log diverges, or ends out of its range."""
    return result.diverging_epoch.epoch >= 0 or result.error_code == ErrorCode.OFFSET_OUT_OF_RANGE


def _must_start_over(following: Following, result: PartitionData) -> bool:
    return _is_unverifiable(following, result) or _starts_within_batch(following.partition, result)


def _is_unverifiable(following: Following, result: PartitionData) -> bool:
    """Return True if the leader has deleted the records that could show a divergence."""
    partition = following.partition
    return not following.is_verified and may_hide_divergence(partition, result.log_start_offset)


def _starts_within_batch(partition: Partition, result: PartitionData) -> bool:
    """Return True if the log is empty, and the first fetched batch begins before its start."""
    if not result.records or partition.log.segments.active.size or partition.log_size:
        return False
    return first_offset(_records(result)) < partition.log_end_offset


def _was_misreported(partition: Partition, result: PartitionData) -> bool:
    """Verify a log before a response first changes it. Return True if the fetch must be repeated.

    After a clean stop, the offset and epoch of a fetch come from checkpoints, which may be damaged.
    A log with uncommitted records has been verified when it was opened.
    """
    log = partition.log
    if log.is_tail_known or not (result.records or result.diverging_epoch.epoch >= 0):
        return False
    reported = log.log_end_offset, log.epochs.entries
    try:
        log.verify_tail()
    except DiskError as error:
        partition.note_failure(error)
        raise
    return reported != (log.log_end_offset, log.epochs.entries)
