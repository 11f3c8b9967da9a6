"""A Produce that decompresses to many bytes is validated in turns, with bounded memory."""

import tracemalloc
from itertools import count as counter

import pytest
import snappy
import trio
from trio.testing import wait_all_tasks_blocked

from kbroker.broker.handlers import produce
from kbroker.broker.requests.memory import POOLED_BUFFER_BYTES, RequestMemory
from kbroker.broker.requests.results import completed
from kbroker.compat.kit import request_for
from kbroker.storage.log import validator
from kbroker.storage.log.validator import ORDINARY_BYTES
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record.batch import HEADER, records
from kbroker.storage.record.builder import NewRecord, append_record, build_batch
from kbroker.storage.record.compression import Codec, compress
from kbroker.turns import driver
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.produce import PartitionProduceData, ProduceResponse
from tests.kbroker.broker.broker_parts import NOW_MS
from tests.kbroker.broker.handlers.data_path import DataPath, partition_state
from tests.kbroker.broker.share_delivery.share_group import running
from tests.kbroker.broker.transactional import EXPLICIT, Producer, read_committed
from tests.sim.simulator.broker import Caller, Machine
from tests.storage.record.damage import sealed

ANY_SIZE = LogConfig(max_message_bytes=1 << 30)


@pytest.fixture
def path(tmp_path, monkeypatch, mock_clock):
    monkeypatch.setattr(driver, "current_time", counter().__next__)  # each step ends a turn
    return DataPath(tmp_path)


def zeros(size, count=1, codec=Codec.ZSTD, timestamp=NOW_MS):
    return build_batch([NewRecord(timestamp, b"k", bytes(size))] * count, codec=codec)


def begin(path, *batches, ctx=None):
    """Send a batch to each partition, and then reuse the buffers as a connection does."""
    request = request_for.produce("t", None, acks=1)
    buffers = [memoryview(bytearray(it).ljust(POOLED_BUFFER_BYTES))[: len(it)] for it in batches]
    request.topic_data[0].partition_data = [PartitionProduceData(*it) for it in enumerate(buffers)]
    result = produce.handle(request, ctx or path.context(0, 12))
    for each in buffers:
        if len(each) <= POOLED_BUFFER_BYTES:
            each[:] = bytes(len(each))
    return result


async def codes(result):
    return [each.error_code for each in (await completed(result)).responses[0].partition_responses]


async def each_turn(result, look):
    """Return what another task sees in each turn until the response."""
    seen = [look()]
    async with trio.open_nursery() as nursery:
        nursery.start_soon(completed, result)
        while nursery.child_tasks:
            await trio.lowlevel.checkpoint()
            seen.append(look())
    return seen


@pytest.mark.parametrize("codec", [Codec.GZIP, Codec.SNAPPY, Codec.LZ4, Codec.ZSTD])
@pytest.mark.parametrize(
    ("settings", "code"),
    [
        ({}, ErrorCode.NONE),
        ({"cleanup_policy": frozenset({"compact"})}, ErrorCode.MESSAGE_TOO_LARGE),
        ({"compression_type": "uncompressed"}, ErrorCode.MESSAGE_TOO_LARGE),
    ],
)
async def test_a_batch_over_the_limit_is_refused_only_if_it_must_be_in_memory(
    path, codec, settings, code
):
    partition = path.add("t", 0, config=LogConfig(max_decompressed_batch_bytes=50_000, **settings))
    assert await codes(begin(path, zeros(97_000, 3, codec))) == [code]
    assert partition.log_end_offset == (0 if code else 3)


async def test_a_single_snappy_block_over_the_limit_is_refused(path):
    path.add("t", 0, config=LogConfig(max_decompressed_batch_bytes=50_000))
    block = snappy.compress(zeros(97_000, 1, Codec.NONE)[HEADER:])
    sent = sealed(zeros(1, 1, Codec.SNAPPY), block)
    assert await codes(begin(path, sent)) == [ErrorCode.MESSAGE_TOO_LARGE]


async def test_the_batches_after_the_first_megabyte_of_a_request_are_appended_in_turns(path):
    partitions = [path.add("t", index) for index in range(6)]
    result = begin(path, *[zeros(ORDINARY_BYTES * 2 // 5)] * 6)
    seen = await each_turn(result, lambda: sum(each.log_end_offset for each in partitions))
    assert set(seen) == {3, 4, 5, 6}


async def test_a_refused_request_uses_up_the_budget_of_the_one_behind_it(path):
    partition, ctx, size = path.add("t", 0), path.context(0, 12), ORDINARY_BYTES * 3 // 5
    refused = begin(path, zeros(size, timestamp=NOW_MS * 1000), ctx=ctx)
    waiting = begin(path, zeros(size), ctx=ctx)
    assert partition.log_end_offset == 0
    assert await codes(refused) + await codes(waiting) == [ErrorCode.INVALID_TIMESTAMP, 0]


@pytest.mark.parametrize("count", [1, 300])
async def test_a_large_batch_takes_many_turns_and_little_memory(path, count):
    partition, sent = path.add("t", 0), zeros(30_000_000 // count, count)
    tracemalloc.start()
    try:
        seen = await each_turn(begin(path, sent), lambda: partition.log_end_offset)
        assert tracemalloc.get_traced_memory()[1] < 10_000_000
    finally:
        tracemalloc.stop()
    assert seen.count(0) > 14
    assert seen[-1] == count


@pytest.mark.parametrize(
    ("codec", "padding"),
    [
        (Codec.GZIP, compress(Codec.GZIP, b"") * 200),
        (Codec.SNAPPY, compress(Codec.SNAPPY, b"") * 200),
        (Codec.SNAPPY, b"\0\0\0\1\0" * 200),
        (Codec.ZSTD, compress(Codec.ZSTD, b"") * 200),
        (Codec.ZSTD, compress(Codec.ZSTD, b"")[:-3] + bytes(3) * 1_000_000 + b"\1\0\0"),
    ],
    ids=["gzip members", "snappy headers", "snappy chunks", "zstd frames", "zstd blocks"],
)
async def test_a_stream_of_many_empty_parts_takes_many_turns(path, codec, padding):
    partition, batch = path.add("t", 0, config=ANY_SIZE), zeros(1, 1, codec)
    result = begin(path, sealed(batch, batch[HEADER:] + padding))
    seen = await each_turn(result, lambda: partition.log_end_offset)
    assert seen.count(0) > 14
    assert seen[-1] == 1


@pytest.mark.parametrize("wanted", ["gzip", "snappy", "lz4", "zstd"])
async def test_a_batch_is_recompressed_in_turns(path, wanted):
    partition = path.add("t", 0, config=LogConfig(compression_type=wanted))
    sent = zeros(200_000, 10, Codec.LZ4 if wanted == "zstd" else Codec.ZSTD)
    assert (await each_turn(begin(path, sent), lambda: partition.log_end_offset)).count(0) > 14
    (stored,) = partition.log.batches(0)
    assert list(records(stored)) == list(records(memoryview(sent)))


def take_slots(path):
    slots = path.services.validations
    for other in range(slots.total_tokens):
        slots.acquire_on_behalf_of_nowait(other)
    return slots


def understated(size):
    """Build a gzip batch whose last member, and so its last trailer, is small."""
    payload = zeros(size, 1, Codec.NONE)[HEADER:]
    members = compress(Codec.GZIP, payload[:-100]) + compress(Codec.GZIP, payload[-100:])
    return sealed(zeros(1, 1, Codec.GZIP), members)


@pytest.fixture
def decompressed(monkeypatch):
    """The size of each piece that a validation has decompressed."""

    def noted(*arguments, **options):
        for piece in pieces(*arguments, **options):
            sizes.append(len(piece))
            yield piece

    sizes, pieces = [], validator.pieces
    monkeypatch.setattr(validator, "pieces", noted)
    return sizes


@pytest.mark.parametrize("codec", Codec)
async def test_only_large_batches_wait_while_all_slots_are_taken(path, codec):
    partitions = [path.add("t", index, config=ANY_SIZE) for index in range(4)]
    slots, small = take_slots(path), zeros(1_000_000, 1, codec)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(completed, begin(path, *[small] * 3, zeros(1_200_000, 1, codec)))
        await wait_all_tasks_blocked()
        assert [each.log_end_offset for each in partitions] == [1, 1, 1, 0]
        slots.release_on_behalf_of(0)
    assert partitions[3].log_end_offset == 1


@pytest.mark.parametrize("codec", Codec)
@pytest.mark.parametrize(("size", "wanted"), [(2_500_000, "producer"), (200_000, "gzip")])
async def test_the_batches_of_twelve_producers_are_each_decompressed_once(
    path, decompressed, codec, size, wanted
):
    config = LogConfig(max_message_bytes=1 << 30, compression_type=wanted)
    partitions = [path.add("t", index, config=config) for index in range(2)]
    async with trio.open_nursery() as nursery:
        for _ in range(12):
            nursery.start_soon(completed, begin(path, *[zeros(size, 1, codec)] * 2))
    assert [each.log_end_offset for each in partitions] == [12, 12]
    assert sum(decompressed) == 24 * (len(zeros(size, 1, Codec.NONE)) - HEADER)


async def test_two_large_batches_are_decompressed_at_a_time(path, decompressed):
    partition = path.add("t", 0)
    async with trio.open_nursery() as nursery:
        for _ in range(6):
            nursery.start_soon(completed, begin(path, zeros(3_000_000)))
        while not partition.log_end_offset:
            await trio.lowlevel.checkpoint()
        assert 5_000_000 < sum(decompressed) < 7_000_000


async def test_a_batch_that_waits_only_for_a_new_segment_is_decompressed_once(path, decompressed):
    partition = path.add("t", 0, config=LogConfig(segment_bytes=len(zeros(1000))))
    for _ in range(2):
        assert await codes(begin(path, zeros(1000))) == [ErrorCode.NONE]
    assert (len(partition.log.segments), len(decompressed)) == (2, 2)


async def test_a_small_batch_whose_records_are_encoded_again_takes_turns(path):
    partition = path.add("t", 0, config=LogConfig(compression_type="lz4"))
    payload = bytearray()
    for _ in range(2000):
        append_record(payload, 0, 0, b"k", None)  # all have the same offset delta
    result = begin(path, sealed(zeros(1, 2000, Codec.NONE), payload))
    assert (await each_turn(result, lambda: partition.log_end_offset)).count(0) > 14
    assert partition.log_end_offset == 2000


async def test_a_batch_that_understates_its_size_repeats_only_its_first_step(path, decompressed):
    partition, slots = path.add("t", 0), take_slots(path)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(completed, begin(path, understated(10_000_000)))
        await wait_all_tasks_blocked()
        assert sum(decompressed) == ORDINARY_BYTES + 1
        assert partition.log_end_offset == 0
        slots.release_on_behalf_of(0)
    assert partition.log_end_offset == 1


async def test_a_waiting_request_holds_neither_a_copy_nor_decompressed_records(path, nursery):
    path.add("t", 0, config=ANY_SIZE)
    take_slots(path)
    batches = zeros(3_000_000, 1, Codec.NONE), zeros(3_000_000), understated(3_000_000)
    sent = [memoryview(bytearray(each)) for each in batches]
    tracemalloc.start()
    try:
        for each in sent:
            request = request_for.produce("t", each)
            nursery.start_soon(completed, produce.handle(request, path.context(0, 12)))
        await wait_all_tasks_blocked()
        assert tracemalloc.get_traced_memory()[0] < 500_000
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_a_request_counts_as_queued_until_only_its_acks_are_left(path, is_cancelled):
    partition, sent, woken = path.add("t", 0, replicas=(1, 2)), zeros(ORDINARY_BYTES), []
    memory = path.services.request_memory = RequestMemory(len(sent))
    slots = take_slots(path)
    request = request_for.produce("t", memoryview(sent), acks=-1)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(completed, produce.handle(request, path.context(0, 12)))
        await wait_all_tasks_blocked()
        assert not memory.take(1, lambda: woken.append(partition.log_end_offset))
        if not is_cancelled:
            slots.release_on_behalf_of(0)
            await wait_all_tasks_blocked()
            assert woken
            assert nursery.child_tasks
        nursery.cancel_scope.cancel()
    assert woken == [0 if is_cancelled else 1]


async def test_a_leader_that_is_replaced_during_the_validation_refuses_the_batch(path):
    partition = path.add("t", 0)
    waiting = begin(path, zeros(ORDINARY_BYTES))
    partition.apply(partition_state(2, (1, 2), leader_epoch=7))
    assert await codes(waiting) == [ErrorCode.NOT_LEADER_OR_FOLLOWER]
    assert partition.log_end_offset == 0


async def test_a_batch_that_was_validated_in_turns_can_roll(path):
    partition = path.add("t", 0, config=LogConfig(segment_ms=1000))
    for timestamp in (NOW_MS - 2000, NOW_MS):
        assert await codes(begin(path, zeros(ORDINARY_BYTES, timestamp=timestamp))) == [0]
    assert [each.base_offset for each in partition.log.segments] == [0, 1]
    assert partition in path.flush_requests


async def test_waiting_batches_without_acks_keep_their_order_after_a_close(autojump_clock):
    sizes = [ORDINARY_BYTES * 3 // 5, ORDINARY_BYTES * 3 // 4, 1, ORDINARY_BYTES * 2, 2]
    async with running() as rig:
        producer = Caller(await rig._connect())
        for size in sizes:
            await producer.send(request_for.produce("t", zeros(size, timestamp=1), acks=0), 12)
        await producer.stream.aclose()
        await trio.sleep(1)
        assert [len(each.value) for each in await rig.records("t")] == sizes


@pytest.mark.parametrize("earlier", [0, 1])
@pytest.mark.parametrize(
    ("versions", "code"),
    [((11, EXPLICIT), ErrorCode.INVALID_TXN_STATE), ((12, 5), ErrorCode.INVALID_PRODUCER_EPOCH)],
)
async def test_a_batch_whose_transaction_ends_before_its_validation_is_refused(
    autojump_clock, earlier, versions, code
):
    (version, end_version), machine = versions, Machine()
    async with running({"transaction.state.log.num.partitions": "1"}, machine=machine) as rig:
        producer, sender = Producer(rig.client, "p"), Caller(await rig._connect())
        await producer.init()
        await producer.add("t", 0)
        if earlier:
            await producer.send("t", b"a", version=version)
        validations = machine.running._parts.services.validations
        validations.total_tokens = 1
        sent = producer.batch(
            bytes(ORDINARY_BYTES), sequence=earlier, timestamps=[1], codec=Codec.ZSTD
        )
        request = request_for.produce("t", sent, transactional_id="p")
        async with validations:
            await sender.send(request, version)
            await trio.sleep(1)
            assert validations.statistics().tasks_waiting
            assert await producer.end(is_commit=False, version=end_version) == ErrorCode.NONE
            await trio.sleep(1)
        assert await codes(sender.receive(request.API_KEY, ProduceResponse, version)) == [code]
        found = await read_committed(rig.client, "t")
        assert found.last_stable_offset == found.high_watermark == earlier + 1
