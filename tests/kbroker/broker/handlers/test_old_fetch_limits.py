"""The limits on the work and the memory of record conversion."""

import gc
import gzip
import tracemalloc
from itertools import pairwise

import pytest
import trio
import trio.testing

from kbroker.broker.handlers import fetch, old_fetch
from kbroker.compat.kit import batches
from kbroker.compat.kit.old_batches import OldRecord, wrapped
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record import batch as batch_module
from kbroker.storage.record import incremental_compression, legacy_batch, record
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec
from kbroker.storage.record.down_conversion import to_old_format
from kbroker.wire.errors import ErrorCode
from tests.kbroker.broker.broker_parts import NOW_MS

from .fetching import fill, only, request, wanted
from .old_fetching import append, convert, offsets, path_as_3_9, records, send


@pytest.fixture
def path(tmp_path):
    return path_as_3_9(tmp_path)


def zipped(size):
    return batches.batch(bytes(size), codec=Codec.GZIP, timestamps=[NOW_MS])


async def fetch_three(path):
    response = await send(path, request(*(wanted(index=i) for i in range(3))))
    return response.responses[0].partitions


async def test_a_response_ends_after_enough_work_although_it_is_small(path, monkeypatch):
    monkeypatch.setattr(old_fetch, "CONVERTED_ENTRIES_MAX", 100)
    for index in range(3):
        partition = path.add("t", index)
        for _ in range(10):
            append(partition, zipped(10_000))
    served = set()
    for _ in range(20):
        (answer,) = (each for each in await fetch_three(path) if each.records)
        assert offsets(answer) == [0, 1, 2]
        assert len(answer.records) < partition.log.size / 2  # not filled up
        served.add(answer.partition_index)
    assert served == {0, 1, 2}


async def test_work_on_a_batch_that_fails_counts_for_the_response(path, monkeypatch):
    monkeypatch.setattr(old_fetch, "CONVERTED_ENTRIES_MAX", 1)
    for index in range(3):
        partition = path.add("t", index)
        append(partition, zipped(99))
        partition.log.update_config(LogConfig(max_decompressed_batch_bytes=99))
    codes = sorted(each.error_code for each in await fetch_three(path))
    assert codes == [0, 0, ErrorCode.CORRUPT_MESSAGE]


async def test_no_partition_starves_if_records_outgrow_the_limit_by_conversion(path, monkeypatch):
    monkeypatch.setattr(old_fetch, "CONVERTED_BYTES_MAX", 680)
    for index in range(3):
        fill(path.add("t", index), 20, value=b"")  # 201 bytes, which become 680
    served = set()
    for _ in range(20):
        served |= {each.partition_index for each in await fetch_three(path) if each.records}
    assert served == {0, 1, 2}


def test_headers_are_not_parsed_because_one_record_can_have_millions(monkeypatch):
    stored = build_batch([NewRecord(NOW_MS, b"k", b"v", [("h", b"x")])] * 2)
    monkeypatch.delattr(record, "_skip_headers")
    monkeypatch.delattr(batch_module, "read_headers")
    assert [(each.key, each.value) for each in records(convert(stored, 1))] == [(b"k", b"v")] * 2


def test_a_stream_of_empty_gzip_members_takes_a_step_for_each():
    steps = incremental_compression.decompressed(Codec.GZIP, gzip.compress(b"") * 600, 100)
    assert sum(steps) == 600


def test_a_stored_compressed_batch_of_format_1_is_parsed_one_message_in_each_step(monkeypatch):
    stored = wrapped(1, Codec.GZIP, [OldRecord(each, NOW_MS, None, b"v") for each in range(5)])
    parsed, message = [], legacy_batch._Message
    monkeypatch.setattr(
        legacy_batch, "_Message", lambda *fields: parsed.append(1) or message(*fields)
    )
    counts = [len(parsed) for _ in to_old_format(memoryview(stored), 0, 0, 1000)]
    assert {after - before for before, after in pairwise([0, *counts])} == {0, 1}


async def test_a_third_conversion_waits_until_one_of_two_has_ended(path):
    fill(path.add("t"), 1)
    responses = []

    async def consume():
        responses.append(await send(path, request(wanted())))

    for other in ("first", "second"):
        path.services.conversions.acquire_on_behalf_of_nowait(other)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(consume)
        await trio.testing.wait_all_tasks_blocked()
        assert not responses
        path.services.conversions.release_on_behalf_of("first")
    assert offsets(only(responses[0])) == [0]


@pytest.mark.parametrize("is_cached", [True, False])
async def test_memory_is_freed_without_the_garbage_collector(path, monkeypatch, is_cached):
    size = 500_000
    fill(path.add("t"), 1, value=bytes(size))
    if not is_cached:
        monkeypatch.setattr(old_fetch.FileRange, "read_resident", lambda _: None)
    await send(path, request(wanted()))
    gc.disable()
    tracemalloc.start()
    try:
        for _ in range(5):
            await fetch.handle(request(wanted()), path.context(1, 3))
        kept, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
        gc.enable()
    assert kept < 2 * size
