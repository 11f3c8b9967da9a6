"""Logs on a simulated disk, and batches for them, for the tests of this folder."""

from random import Random
from typing import TYPE_CHECKING, Any

from kbroker.storage.append_origin import Origin
from kbroker.storage.loader.clean_shutdown_sizes import ClosedLog
from kbroker.storage.loader.log_loader import open_log
from kbroker.storage.log.follower_append import append_assigned
from kbroker.storage.log.owner import DefaultOwner
from kbroker.storage.log.validator import validate
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.batch import BatchHeader, Record, set_base_offset
from kbroker.storage.record.builder import NewRecord, build_batch, build_marker
from kbroker.storage.record.compression import Codec
from tests.sim.simulator.disk import SimDisk

if TYPE_CHECKING:
    from kbroker.storage.disk.interface import Disk
    from kbroker.storage.log.append_info import AppendInfo
    from kbroker.storage.log.reader import FetchSlice
    from kbroker.storage.log.unified_log import Log

NOW_MS = 1_700_000_000_000
DIRECTORY = "/data/t-0"
# A segment holds a handful of small batches, with an index entry for every other batch.
SMALL = LogConfig(segment_bytes=1000, index_interval_bytes=150, segment_index_bytes=4096)


def new_disk(seed: int = 0) -> SimDisk:
    disk = SimDisk(Random(seed))
    disk.make_dir("/data")
    disk.fsync_dir("/")
    disk.now_ms = NOW_MS
    return disk


def open_at(
    disk: Disk,
    config: LogConfig = SMALL,
    *,
    directory: str = DIRECTORY,
    now_ms: int = NOW_MS,
    clean: bool = False,
    recovery_point: int | None = None,
    log_start_offset: int = 0,
    keeps_synced: bool = False,
    is_copy: bool = False,
) -> Log:
    """Open a log. With `clean` and a recovery point, a stop has recorded the present sizes."""
    closed = None
    if clean and recovery_point is not None and disk.is_dir(directory):
        logs = [name for name in disk.list_dir(directory) if name.endswith(".log")]
        sizes = {int(name[:20]): disk.size(f"{directory}/{name}") for name in logs}
        closed = ClosedLog(recovery_point, sizes, {}, None)
    return open_log(
        disk,
        directory,
        config,
        now_ms=now_ms,
        rng=Random(1),
        clean=clean,
        closed=closed,
        recovery_point=recovery_point,
        log_start_offset=log_start_offset,
        keeps_synced=keeps_synced,
        is_copy=is_copy,
        owner=DefaultOwner(),  # its own, so that a test may replace methods
    )


def batch_of(
    count: int = 1,
    *,
    timestamp: int = NOW_MS,
    step_ms: int = 0,
    value: bytes = b"v" * 100,
    codec: Codec = Codec.NONE,
    producer_id: int = -1,
    sequence: int = -1,
    base_offset: int = 0,
    leader_epoch: int = -1,
    is_transactional: bool = False,
) -> memoryview:
    records = [NewRecord(timestamp + i * step_ms, b"k", value) for i in range(count)]
    batch = build_batch(
        records,
        codec=codec,
        base_offset=base_offset,
        leader_epoch=leader_epoch,
        producer_id=producer_id,
        producer_epoch=0 if producer_id >= 0 else -1,
        base_sequence=sequence,
        is_transactional=is_transactional,
    )
    return memoryview(bytearray(batch))


def abort_of(producer_id: int, *, base_offset: int = 0) -> memoryview:
    """Build an abort marker for a producer."""
    marker = build_marker(producer_id, 0, is_commit=False, coordinator_epoch=3, timestamp=NOW_MS)
    set_base_offset(marker, base_offset)
    return memoryview(marker)


def append_batch(
    log: Log, batch: memoryview, *, now_ms: int, origin: Origin = Origin.CLIENT, **options: Any
) -> AppendInfo:
    """Validate a batch and append it, as a leader does."""
    validated = validate(batch, log.config, now_ms, origin)
    return log.with_roll(lambda: log.append(validated, now_ms=now_ms, **options))


def append(
    log: Log,
    count: int = 1,
    *,
    leader_epoch: int = 0,
    now_ms: int = NOW_MS,
    timestamp: int = NOW_MS,
    step_ms: int = 0,
    producer_id: int = -1,
    sequence: int = -1,
) -> AppendInfo:
    batch = batch_of(
        count,
        timestamp=timestamp,
        step_ms=step_ms,
        producer_id=producer_id,
        sequence=sequence,
    )
    return append_batch(log, batch, leader_epoch=leader_epoch, now_ms=now_ms)


def fill(log: Log, batches: int, count: int = 1) -> None:
    for _ in range(batches):
        append(log, count)


def offsets(fetched: FetchSlice) -> list[int]:
    """Return the base offsets of the complete batches in a read result."""
    if fetched.records is None:
        return []
    content = fetched.records.read()
    found = []
    at = 0
    while len(content) - at >= 61:
        header = BatchHeader(content, at)
        if at + header.size_bytes > len(content):
            break
        found.append(header.base_offset)
        at += header.size_bytes
    return found


def base_offsets(log: Log) -> list[int]:
    return [segment.base_offset for segment in log.segments]


def as_read(news: list[NewRecord], base_offset: int = 0) -> list[Record]:
    """Return new records as a reader gets them back, with offsets from `base_offset` on."""
    return [
        Record(base_offset + index, new.timestamp, new.key, new.value, tuple(new.headers))
        for index, new in enumerate(news)
    ]


def assigned(*batches: tuple[int, int, int], tail: bytes = b"") -> memoryview:
    """Build batches from (base offset, record count, leader epoch) triples, followed by `tail`."""
    return memoryview(
        b"".join(
            bytes(batch_of(count, base_offset=base, leader_epoch=epoch))
            for base, count, epoch in batches
        )
        + tail
    )


def replicate(log: Log, content: memoryview, origin: Origin = Origin.REPLICATION) -> AppendInfo:
    epoch = 3 if origin is Origin.RAFT_LEADER else -1
    return append_assigned(log, content, leader_epoch=epoch, now_ms=NOW_MS, origin=origin)


def check_whole(log: Log, count: int) -> None:
    headers = [BatchHeader(batch) for batch in log.batches(0)]
    assert [header.base_offset for header in headers] == list(range(count))
    assert log.producers.producers[7].last_sequence == count - 1
    for offset in range(count):
        assert offsets(log.read(offset, 10_000))[0] == offset
