"""Writes keyed records to a log on a simulated disk, and compacts it in small steps."""

from contextlib import closing
from typing import TYPE_CHECKING

from kbroker.storage.append_origin import Origin
from kbroker.storage.cleaner.cleanable_offsets import dirty_part
from kbroker.storage.cleaner.cleaner import Cleaning
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.any_format import records
from kbroker.storage.record.builder import NewRecord, build_batch, build_marker
from tests.storage.logs import NOW_MS, append_batch

if TYPE_CHECKING:
    from collections.abc import Callable, Generator

    from kbroker.storage.log.unified_log import Log
    from tests.sim.simulator.disk import SimDisk

HOUR_MS = 3_600_000

COMPACT = LogConfig(
    cleanup_policy=frozenset(("compact",)),
    segment_bytes=1500,
    index_interval_bytes=150,
    segment_index_bytes=1200,
    min_cleanable_dirty_ratio=0.01,
    delete_retention_ms=HOUR_MS,
)


def write(
    log: Log, *records: tuple[bytes | None, bytes | None], producer_id: int = -1, epoch: int = 0
) -> None:
    """Append each record in its own batch, transactionally if there is a producer id."""
    for sequence, (key, value) in enumerate(records):
        batch = build_batch(
            [NewRecord(NOW_MS, key, value)],
            producer_id=producer_id,
            producer_epoch=-1 if producer_id < 0 else 0,
            base_sequence=-1 if producer_id < 0 else sequence,
            is_transactional=producer_id >= 0,
        )
        append_batch(
            log,
            memoryview(bytearray(batch)),
            leader_epoch=epoch,
            now_ms=NOW_MS,
            origin=Origin.COORDINATOR,
        )


def end(log: Log, producer_id: int, *, is_commit: bool, epoch: int = 0) -> None:
    marker = build_marker(
        producer_id, 0, is_commit=is_commit, coordinator_epoch=0, timestamp=NOW_MS
    )
    append_batch(
        log, memoryview(marker), leader_epoch=epoch, now_ms=NOW_MS, origin=Origin.COORDINATOR
    )


def clean(
    disk: SimDisk, log: Log, now_ms: int, keys_bytes_max: int = 1 << 20, *, may_expire: bool = True
) -> Cleaning | None:
    unstable = log.first_unstable_offset(log.log_end_offset)
    part = dirty_part(log, lambda: log.log_end_offset if unstable is None else unstable, now_ms)
    if part is None:
        return None
    cleaning = Cleaning(
        disk,
        log,
        start_offset=part.start_offset,
        end_offset=part.end_offset,
        high_watermark=log.log_end_offset,
        now_ms=now_ms,
        may_expire=may_expire,
        keys_bytes_max=keys_bytes_max,
        step_bytes=300,
        goes_on=lambda _: False,
    )
    finish(cleaning.steps())
    return cleaning


def finish(steps: Generator[Callable[[], object]]) -> None:
    with closing(steps):
        for step in steps:
            step()


def left(log: Log) -> list[int]:
    """Return the offsets of all records, including markers."""
    return [record.offset for batch in log.batches(0) for record in records(batch)]
