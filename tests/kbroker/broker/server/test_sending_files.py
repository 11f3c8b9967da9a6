"""A connection sends fetched records from their file, and never waits for the disk itself."""

import threading
from random import Random
from typing import TYPE_CHECKING, cast

import pytest
import trio
import trio.testing

from kbroker.broker.server.encoding import JOINED_BYTES_MAX, READ_BYTES_MAX
from kbroker.broker.server.sending import (
    FILE_SEND_BYTES_MAX,
    READ_AHEAD_BYTES_MAX,
    RESIDENT_S,
)
from kbroker.storage.disk.interface import FileRange
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.wire import codec
from kbroker.wire.messages.fetch import FetchRequest, FetchResponse
from tests.kbroker.broker.broker_parts import connection
from tests.sim.simulator.disk import SimDisk, SimFile

from .harness import Harness, framed, produce

if TYPE_CHECKING:
    from pathlib import Path


class _Evicted(SimFile):
    """A file that is not in the page cache, and whose reads a test can block."""

    def __init__(self, size: int) -> None:
        self.disk = SimDisk(Random(1))
        file = self.disk.open("/segment", create=True)
        file.append(bytes(1000 + size))
        super().__init__(self.disk, "/segment", file.inode)
        self.reads: list[tuple[int, int]] = []
        self.threads: set[threading.Thread] = set()
        self.gate = threading.Event()
        self.gate.set()
        self.evict()

    def evict(self) -> None:
        self.disk.evict("/segment")

    def warm(self, position: int, size: int) -> None:
        self.gate.wait()
        self.threads.add(threading.current_thread())
        self.reads.append((position, size))
        super().warm(position, size)


async def test_fetched_records_are_sent_from_the_segment_file(
    harness: Harness, tmp_path: Path
) -> None:
    file = OsDisk().open(str(tmp_path / "segment"), create=True)
    file.append(bytes(range(256)) * 1000)
    harness.fetch_records = FileRange(file, 100, 200_000)
    await harness.send(FetchRequest(), 12, 5)
    body = await harness.receive()
    response = codec.decode(FetchResponse, 12, memoryview(body), 5)
    records = response.responses[0].partitions[0].records
    assert bytes(cast("memoryview", records)) == (bytes(range(256)) * 1000)[100:200_100]


async def test_sending_a_large_response_from_a_file_yields_to_other_tasks(
    harness: Harness, nursery: trio.Nursery, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "tests.sim.simulator.network.WINDOW_BYTES", 1 << 30
    )  # the socket accepts everything
    pieces = 8
    size = pieces * FILE_SEND_BYTES_MAX
    file = OsDisk().open(str(tmp_path / "segment"), create=True)
    file.append(bytes(size))
    harness.fetch_records = FileRange(file, 0, size)
    turns = 0

    async def other() -> None:
        nonlocal turns
        while True:
            await trio.lowlevel.checkpoint()
            turns += 1

    nursery.start_soon(other)
    await trio.lowlevel.checkpoint()
    before = turns
    await harness.send(FetchRequest(), 12, 5)
    await harness.receive_exactly(size)
    assert turns - before >= pieces - 1
    nursery.cancel_scope.cancel()


@pytest.mark.parametrize("size", [1, READ_AHEAD_BYTES_MAX, 3 * READ_AHEAD_BYTES_MAX + 5])
async def test_records_not_in_the_page_cache_are_read_in_a_thread_before_they_are_sent(
    harness: Harness, size: int
) -> None:
    # The simulated network refuses to send what is not resident.
    file = _Evicted(size)
    harness.fetch_records = FileRange(file, 1000, size)
    await harness.send(FetchRequest(), 12, 5)
    assert len(await harness.receive()) > size
    assert [begin for begin, _ in file.reads] == list(
        range(1000, 1000 + size, READ_AHEAD_BYTES_MAX)
    )
    assert sum(length for _, length in file.reads) == size
    assert threading.main_thread() not in file.threads


async def test_records_that_are_already_in_memory_are_sent_without_reading_the_file(
    harness: Harness,
) -> None:
    file = _Evicted(10)
    harness.fetch_records = FileRange(file, 5, 3, b"abc")
    await harness.send(FetchRequest(), 12, 5)
    response = codec.decode(FetchResponse, 12, memoryview(await harness.receive()), 5)
    records = response.responses[0].partitions[0].records
    assert bytes(cast("memoryview", records)) == b"abc"
    assert not file.reads


@pytest.mark.parametrize(
    ("size", "partitions", "is_resident", "is_one"),
    [
        (1, 1, True, True),
        (READ_BYTES_MAX - 200, 1, True, True),
        (READ_BYTES_MAX, 1, True, False),
        (READ_BYTES_MAX - 200, 2, True, True),
        (READ_BYTES_MAX, 2, True, False),
        (JOINED_BYTES_MAX // 8 - 200, 8, True, True),
        (JOINED_BYTES_MAX // 8, 8, True, False),
        (1, 1, False, False),
    ],
)
async def test_a_small_fetch_response_is_one_buffer_unless_it_needs_a_disk_read(
    size: int, partitions: int, is_resident: bool, is_one: bool
) -> None:
    harness = Harness()
    harness.fetch_partitions = partitions
    file = _Evicted(size)
    if is_resident:
        file.warm(0, 1000 + size)
    harness.fetch_records = FileRange(file, 1000, size)
    frame = memoryview(framed(FetchRequest(), 12, 5))[4:]
    answer = harness.dispatcher.dispatch(frame, connection())
    assert isinstance(answer, bytes) is is_one


async def test_records_evicted_from_the_page_cache_during_a_slow_send_are_read_again(
    harness: Harness, autojump_clock: trio.testing.MockClock
) -> None:
    size = READ_AHEAD_BYTES_MAX
    file = _Evicted(size)
    harness.fetch_records = FileRange(file, 0, size)
    await harness.send(FetchRequest(), 12, 5)
    await harness.receive_exactly(1000)  # the first bytes of the file too
    await trio.testing.wait_all_tasks_blocked()
    file.evict()
    await trio.sleep(2 * RESIDENT_S)
    await harness.receive_exactly(size - 1000)
    assert len(file.reads) == 2


async def test_a_disk_read_error_during_a_response_closes_the_connection(harness: Harness) -> None:
    file = _Evicted(10)
    file.disk.fail_next("read_at")
    harness.fetch_records = FileRange(file, 0, 10)
    await harness.send(FetchRequest(), 12, 5)
    content = b""
    while chunk := await harness.stream.receive_some():
        content += chunk
    assert len(content) < int.from_bytes(content[:4], "big")


async def test_a_fetch_from_a_slow_disk_does_not_block_other_connections(
    harness: Harness, nursery: trio.Nursery
) -> None:
    file = _Evicted(10)
    file.gate.clear()
    harness.fetch_records = FileRange(file, 0, 10)
    other = Harness()
    nursery.start_soon(other.run)
    await harness.send(FetchRequest(), 12, 5)
    try:
        await trio.testing.wait_all_tasks_blocked()
        await other.send(produce(), 9, 1)
        assert await other.next_correlation_id() == 1
        assert not file.reads
    finally:
        file.gate.set()
    assert await harness.next_correlation_id() == 5
