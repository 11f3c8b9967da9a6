"""Compacts a log on a simulated disk, in small steps."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

from kbroker.storage.cleaner.cleanable_offsets import dirty_part
from kbroker.storage.cleaner.cleaner import Cleaning
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.any_format import records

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
