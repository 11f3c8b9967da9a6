"""How long a fetch waits for more: long polls."""

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest
import trio
import trio.testing

from kbroker.broker.handlers import fetch
from kbroker.broker.partitions.deletion import delete_records
from kbroker.broker.partitions.isr_upkeep import note_follower_fetch
from kbroker.storage.append_origin import Origin
from kbroker.storage.disk.interface import FileRange
from kbroker.storage.log.flush import flush
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.batch import ControlType
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.wire import codec
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.fetch import FetchResponse
from tests.kbroker.broker.broker_parts import NOW_MS
from tests.kbroker.broker.cluster_image import NODE_ID

from .data_path import DataPath, batch, partition_state
from .fetching import (
    LATEST,
    MEGABYTE,
    content,
    fill,
    offsets,
    only,
    request,
    send,
    transaction,
    waiting,
    wanted,
)

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from kbroker.broker.partitions.partition import Partition

ONE = len(batch(b"x" * 100))


@pytest.fixture
def path(tmp_path: Path) -> DataPath:
    return DataPath(tmp_path)


@pytest.mark.parametrize(
    ("wait_ms", "min_bytes", "max_bytes", "seconds"),
    [
        (60_000, ONE, MEGABYTE, 0),
        (60_000, ONE + 1, MEGABYTE, 60),
        (60_000, 2 * ONE, ONE, 0),
        (1, 2 * ONE, MEGABYTE, 0.001),
        (0, 2 * ONE, MEGABYTE, 0),
    ],
    ids=["exactly", "a byte too little", "all that may be sent", "a moment", "no time"],
)
async def test_a_fetch_waits_only_while_it_has_less_than_min_bytes(
    path: DataPath,
    autojump_clock: trio.testing.MockClock,
    wait_ms: int,
    min_bytes: int,
    max_bytes: int,
    seconds: float,
) -> None:
    fill(path.add("t"), 1)
    started = trio.current_time()
    asked = request(wanted(), wait_ms=wait_ms, min_bytes=min_bytes, max_bytes=max_bytes)
    result = fetch.handle(asked, path.context(1, LATEST))
    response = result if isinstance(result, FetchResponse) else await result
    assert trio.current_time() - started == pytest.approx(seconds)
    assert offsets(only(response)) == [(0, 0)]


@pytest.mark.parametrize(("offset", "seconds"), [(0, 0), (1, 60)])
async def test_a_fetch_waits_for_min_bytes_only_in_the_last_segment(
    path, autojump_clock, offset, seconds
):
    partition = path.add("t")
    fill(partition, 1)
    partition.log.roll(NOW_MS)
    fill(partition, 1)
    want = wanted()
    want.fetch_offset = offset
    result = fetch.handle(request(want, wait_ms=60_000, min_bytes=9 * ONE), path.context(1, LATEST))
    response = result if isinstance(result, FetchResponse) else await result
    assert trio.current_time() == pytest.approx(seconds)
    assert offsets(only(response)) == [(offset, offset)]


async def test_a_fetch_that_the_broker_has_shortened_does_not_wait_for_min_bytes(path):
    compacted = LogConfig(cleanup_policy=frozenset({"compact"}))
    partition = path.add("t", config=compacted)
    keyed = build_batch([NewRecord(NOW_MS, b"k", bytes(600_000))])
    for _ in range(4):
        partition.append(memoryview(bytearray(keyed)), NOW_MS, Origin.CLIENT)
    want = wanted()
    want.partition_max_bytes = 10 << 20
    asked = request(want, wait_ms=60_000, min_bytes=2_000_000)
    assert offsets(only(fetch.handle(asked, path.context(1, LATEST)))) == [(0, 0), (1, 1)]


async def test_a_follower_removed_from_the_isr_has_its_offset_updated_by_its_next_fetch(
    path: DataPath, autojump_clock: trio.testing.MockClock
) -> None:
    """Its first request may predate the loss of its log, but the next one cannot."""
    replicas = (NODE_ID, 2)
    partition = path.add("t", replicas=replicas)
    sessions = []

    async def begin() -> None:
        asked = request(wanted(), session=(0, 0), replica_id=2, wait_ms=60_000)
        sessions.append((await waiting(path, asked)).session_id)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(begin)
        await trio.testing.wait_all_tasks_blocked()
        alone = replace(partition_state(NODE_ID, replicas), isr=[NODE_ID], partition_epoch=9)
        partition.apply(alone)
    assert partition.followers is not None
    ((_, follower),) = partition.followers.all
    assert follower.end_offset == -1
    send(path, request(session=(sessions[0], 1), replica_id=2))
    assert follower.end_offset == 0


async def test_a_follower_fetch_waits_briefly_to_gather_as_many_batches_as_the_last_one(
    path: DataPath, autojump_clock: trio.testing.MockClock
) -> None:
    """Producers that wait for acknowledgements send as many batches again as before."""
    partition = path.add("t", replicas=(NODE_ID, 2))
    first = send(path, request(wanted(), session=(0, 0), replica_id=2))
    taken: list[tuple[int, float]] = []

    async def follow() -> None:
        epoch, end = 1, 0
        while end < 11:
            asked = request(
                wanted(end), session=(first.session_id, epoch), replica_id=2, wait_ms=60_000
            )
            result = fetch.handle(asked, path.context(1, LATEST))
            response = result if isinstance(result, FetchResponse) else await result
            end = offsets(only(response))[-1][1] + 1
            taken.append((end, round(trio.current_time(), 6)))
            epoch += 1

    async with trio.open_nursery() as nursery:
        nursery.start_soon(follow)
        await trio.testing.wait_all_tasks_blocked()
        fill(partition, 1, 1, 1, 1)
        for at_s, batches in ((1, 4), (2, 1), (3, 1), (4, 1)):
            await trio.sleep(at_s - trio.current_time())
            for _ in range(batches):
                fill(partition, 1)
                await trio.sleep(0.0001)
    assert taken == [
        (4, 0),
        (8, 1.0003),
        (9, 2 + fetch.GATHER_S),  # no more came
        (10, 3 + fetch.GATHER_S),
        (11, 4),
    ]


def test_a_fetch_without_partitions_does_not_wait(path: DataPath) -> None:
    assert send(path, request(wait_ms=60_000)).responses == []


@pytest.mark.parametrize(("batches_min", "seconds"), [(3, 2), (4, 3), (5, 60)])
async def test_a_long_poll_counts_all_bytes_that_a_flush_makes_readable(
    path: DataPath, autojump_clock: trio.testing.MockClock, batches_min: int, seconds: int
) -> None:
    """Under flush.messages several appends come below the high watermark at once."""
    partition = path.add("t", config=LogConfig(flush_messages=2))
    fill(partition, 1)
    started = trio.current_time()

    async def flush_later() -> None:
        await trio.sleep(1)
        fill(partition, 1, 1, 1)
        assert partition.high_watermark <= 1
        await trio.sleep(1)
        flush(partition.log)
        partition.flushed(partition.log_end_offset)
        await trio.sleep(1)
        fill(partition, 1)
        assert partition.high_watermark > 4

    async with trio.open_nursery() as nursery:
        nursery.start_soon(flush_later)
        asked = request(wanted(1), wait_ms=60_000, min_bytes=batches_min * ONE)
        response = await waiting(path, asked)
        assert trio.current_time() - started == pytest.approx(seconds)
    assert len(offsets(only(response))) == min(batches_min, 4)


@pytest.mark.parametrize(("batches_min", "seconds"), [(3, 1), (4, 60)])
async def test_a_long_poll_counts_all_bytes_that_replication_makes_readable(
    path: DataPath, autojump_clock: trio.testing.MockClock, batches_min: int, seconds: int
) -> None:
    partition = path.add("t", replicas=(1, 2))
    fill(partition, 1, 1, 1)

    async def follow_later() -> None:
        await trio.sleep(1)
        note_follower_fetch(partition, 2, -1, end_offset=3, start_offset=0)

    started = trio.current_time()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(follow_later)
        asked = request(wanted(), wait_ms=60_000, min_bytes=batches_min * ONE)
        response = await waiting(path, asked)
        assert trio.current_time() - started == pytest.approx(seconds)
    assert len(offsets(only(response))) == 3


async def test_a_long_poll_counts_existing_records_toward_min_bytes(
    path: DataPath, autojump_clock: trio.testing.MockClock
) -> None:
    partition = path.add("t")
    fill(partition, 1)
    started = trio.current_time()

    async def append_later() -> None:
        for _ in range(2):
            await trio.sleep(1)
            fill(partition, 1)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(append_later)
        await waiting(path, request(wanted(), wait_ms=60_000, min_bytes=3 * ONE))
    assert trio.current_time() - started == pytest.approx(2)


async def test_a_long_poll_wakes_on_append(
    path: DataPath, autojump_clock: trio.testing.MockClock
) -> None:
    partition = path.add("t")
    started = trio.current_time()

    async def append_later() -> None:
        await trio.sleep(3)
        fill(partition, 2)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(append_later)
        response = await waiting(path, request(wanted(), wait_ms=60_000))
    assert offsets(only(response)) == [(0, 1)]
    assert trio.current_time() - started == pytest.approx(3)


def fence(partition: Partition) -> None:
    partition.apply(partition_state(NODE_ID, leader_epoch=6))


CHANGES: dict[str, Callable[[Partition], object]] = {
    "nothing": lambda partition: None,
    "an append": lambda partition: fill(partition, 1),
    "an open transaction": lambda partition: transaction(partition, 2, None),
    "an aborted transaction": lambda partition: transaction(partition, 2, ControlType.ABORT),
    "deleted records": lambda partition: delete_records(partition, 1),
    "a new leader epoch": fence,
    "a failed disk": lambda partition: partition.go_offline(),
}


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize("isolation_level", [0, 1])
async def test_after_its_wait_a_fetch_without_a_session_responds_as_a_new_one_would(
    path: DataPath, autojump_clock: trio.testing.MockClock, isolation_level: int, change: str
) -> None:
    partitions = [path.add("t", index) for index in range(3)]
    for partition in partitions:
        fill(partition, 2)
    ends = [wanted(2, index=index, leader_epoch=5) for index in range(3)]
    asked = request(*ends, wait_ms=1000, isolation_level=isolation_level)
    delayed = waiting(path, asked)
    CHANGES[change](partitions[1])
    late = await delayed
    asked.max_wait_ms = 0

    def as_bytes(response: FetchResponse) -> list[object]:
        chunks = codec.encode_chunks(response, LATEST)
        return [each.read() if isinstance(each, FileRange) else each for each in chunks]

    assert as_bytes(late) == as_bytes(send(path, asked))


async def test_after_its_wait_a_fetch_without_a_session_reads_only_what_has_changed(
    path: DataPath, autojump_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    partitions = [path.add("t", index) for index in range(20)]
    delayed = waiting(path, request(*(wanted(index=index) for index in range(20)), wait_ms=1000))
    fill(partitions[7], 1)
    read, get = [], path.table.get
    monkeypatch.setattr(path.table, "get", lambda *place: read.append(place) or get(*place))
    (topic,) = (await delayed).responses
    assert [each.high_watermark for each in topic.partitions] == [0] * 7 + [1] + [0] * 12
    assert read == [("t", 7)]


async def test_a_long_poll_waits_for_min_bytes_over_all_partitions(
    path: DataPath, autojump_clock: trio.testing.MockClock
) -> None:
    partitions = [path.add("t", i) for i in range(2)]
    started = trio.current_time()

    async def append_bit_by_bit() -> None:
        for i in range(8):
            await trio.sleep(1)
            fill(partitions[i % 2], 1)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(append_bit_by_bit)
        one = len(batch(b"x" * 100))
        response = await waiting(
            path, request(wanted(), wanted(index=1), wait_ms=60_000, min_bytes=5 * one)
        )
        assert trio.current_time() - started == pytest.approx(5)
    assert sum(len(content(p)) for p in response.responses[0].partitions) == 5 * one


async def test_a_long_poll_that_times_out_returns_the_available_records(
    path: DataPath, autojump_clock: trio.testing.MockClock
) -> None:
    partition = path.add("t")
    fill(partition, 1)
    started = trio.current_time()
    response = await waiting(path, request(wanted(), wait_ms=500, min_bytes=10_000))
    assert trio.current_time() - started == pytest.approx(0.5)
    assert offsets(only(response)) == [(0, 0)]


@pytest.mark.parametrize("version", [4, 12, LATEST])
async def test_a_long_poll_ends_when_its_topic_is_deleted(
    path: DataPath, autojump_clock: trio.testing.MockClock, version: int
) -> None:
    """The partition existed at first, so it keeps its place in the response."""
    partition = path.add("t")
    path.add("u")
    asked = request(wanted(), wait_ms=60_000)
    asked.topics += request(wanted(), topic="u").topics

    async def delete_later() -> None:
        await trio.sleep(1)
        path.table.remove("t", partition.topic_id)
        path.cluster.remove_topic("t")
        partition.remove()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(delete_later)
        response = await waiting(path, asked, version)
    gone, stays = (part for topic in response.responses for part in topic.partitions)
    assert (gone.error_code, gone.aborted_transactions) == (
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        None,
    )
    assert stays.error_code == 0


async def test_a_long_poll_that_is_woken_early_returns_the_available_records(
    path: DataPath, autojump_clock: trio.testing.MockClock
) -> None:
    partition = path.add("t")
    fill(partition, 1)
    started = trio.current_time()

    async def wake_later() -> None:
        await trio.sleep(1)
        partition.wake()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(wake_later)
        response = await waiting(path, request(wanted(), wait_ms=60_000, min_bytes=10_000))
        assert trio.current_time() - started == pytest.approx(1)
    assert offsets(only(response)) == [(0, 0)]


async def test_a_fetch_does_not_wait_while_the_broker_shuts_down(path: DataPath) -> None:
    path.add("t")
    path.services.stopping.set()
    assert send(path, request(wanted(), wait_ms=60_000)).error_code == 0


async def test_an_append_just_before_a_long_poll_starts_waiting_completes_it(
    path: DataPath, autojump_clock: trio.testing.MockClock
) -> None:
    """The waiting task starts after the event loop turn that handled the request."""
    partition = path.add("t")
    answer = waiting(path, request(wanted(), wait_ms=60_000))
    fill(partition, 1)
    assert offsets(only(await answer)) == [(0, 0)]
    assert trio.current_time() == 0


def two_segments(partition: Partition) -> None:
    fill(partition, 1, 1)
    partition.log.roll(NOW_MS)
    fill(partition, 1)


async def test_a_fetch_that_its_size_limit_ends_in_a_closed_segment_does_not_wait(path):
    two_segments(path.add("t"))
    asked = request(wanted(bytes_max=ONE), wait_ms=60_000, min_bytes=9 * ONE)
    assert offsets(only(send(path, asked))) == [(0, 0)]


async def test_a_follower_does_not_wait_for_min_bytes_in_a_closed_segment(path):
    two_segments(path.add("t", replicas=(NODE_ID, 2)))
    asked = request(wanted(), replica_id=2, wait_ms=60_000, min_bytes=9 * ONE)
    assert offsets(only(send(path, asked))) == [(0, 0), (1, 1)]


async def test_a_long_poll_ends_when_the_rest_of_a_closed_segment_is_committed(
    path, autojump_clock
):
    partition = path.add("t", replicas=(NODE_ID, 2))
    two_segments(partition)
    delayed = waiting(path, request(wanted(), wait_ms=60_000, min_bytes=9 * ONE))
    note_follower_fetch(partition, 2, -1, end_offset=3, start_offset=0)
    assert offsets(only(await delayed)) == [(0, 0), (1, 1)]
    assert trio.current_time() == 0


async def test_a_batch_that_does_not_fit_in_the_last_segment_ends_no_wait(path, autojump_clock):
    for index in range(2):
        fill(path.add("t", index), 1)
    asked = request(wanted(), wanted(index=1, bytes_max=1), wait_ms=60_000, min_bytes=9 * ONE)
    await waiting(path, asked)
    assert trio.current_time() == pytest.approx(60)
