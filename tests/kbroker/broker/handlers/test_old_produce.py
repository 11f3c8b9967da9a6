"""Produce v0-2: records of formats 0 and 1 are checked, and stored in format 2."""

import inspect
import random
from itertools import pairwise

import pytest
import trio
import trio.testing

from kbroker.broker.handlers import old_produce
from kbroker.broker.partitions.isr_upkeep import note_follower_fetch
from kbroker.broker.requests.memory import POOLED_BUFFER_BYTES
from kbroker.broker.requests.results import completed
from kbroker.broker.requests.services import CloseConnection
from kbroker.compat.kit import batches, request_for
from kbroker.compat.kit.old_batches import OldRecord, old_message, old_set, wrapped
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record import any_format
from kbroker.storage.record.compression import Codec, compress
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tests.kbroker.broker.broker_parts import NOW_MS
from tests.kbroker.broker.turn_probe import at_each_turn

from .data_path import DataPath, partition_state

THREE = [
    OldRecord(0, NOW_MS + 1, b"k", b"one"),
    OldRecord(1, NOW_MS + 2, b"", None),
    OldRecord(2, NOW_MS, None, b""),
]
PLAIN = old_set(1, THREE)
ZIPPED = wrapped(1, Codec.GZIP, THREE)
WRONG_CRC = PLAIN[:-9] + b"?" + PLAIN[-8:]
MANY = [OldRecord(i, NOW_MS, None, b"%0100d" % i) for i in range(1500)]


@pytest.fixture
def path(tmp_path):
    return DataPath(tmp_path)


def handle(path, records, acks=1, version=2):
    buffer = bytearray(records)
    request = request_for.produce("t", memoryview(buffer), acks=acks)
    result = old_produce.handle(request, path.context(0, version))
    if len(buffer) <= POOLED_BUFFER_BYTES:
        buffer[:] = bytes(len(buffer))  # the connection reuses it
    return result


def send(path, records, **options):
    return handle(path, records, **options).responses[0].partition_responses[0]


def stored(partition):
    """Return the header and the records of the only batch."""
    (batch,) = partition.log.batches(0)
    any_format.verify_crc(batch)
    found = [OldRecord(e.offset, e.timestamp, e.key, e.value) for e in any_format.records(batch)]
    return any_format.header_of(batch), found


def around(content, codec=Codec.GZIP, offset=2):
    value = None if content is None else compress(codec, content)
    return old_message(1, OldRecord(offset, NOW_MS, None, value), codec)


def stamped(*timestamps, key=b"k"):
    return [OldRecord(i, each, key, b"v") for i, each in enumerate(timestamps)]


@pytest.mark.parametrize("codec", [Codec.NONE, Codec.GZIP, Codec.SNAPPY, Codec.LZ4])
@pytest.mark.parametrize("magic", [0, 1])
def test_messages_are_stored_as_one_batch_of_format_2_in_their_codec(path, magic, codec):
    partition = path.add("t")
    answer = send(path, wrapped(magic, codec, THREE) if codec else old_set(magic, THREE))
    header, records = stored(partition)
    assert (answer.error_code, answer.base_offset, answer.log_append_time_ms) == (0, 0, -1)
    assert (header.magic, header.codec, header.has_producer_id) == (2, codec, False)
    assert header.max_timestamp == (NOW_MS + 2 if magic else -1)
    assert records == [each if magic else each._replace(timestamp=-1) for each in THREE]


@pytest.mark.parametrize("name", ["uncompressed", "gzip", "snappy", "lz4", "zstd"])
async def test_a_large_request_is_converted_in_turns_to_the_codec_of_the_topic(
    path, autojump_clock, name
):
    partition = path.add("t", config=LogConfig(compression_type=name))
    result = handle(path, wrapped(1, Codec.SNAPPY, MANY))
    assert inspect.isawaitable(result)
    with trio.testing.assert_checkpoints():
        await result
    header, records = stored(partition)
    assert header.codec.name == {"uncompressed": "NONE"}.get(name, name.upper())
    assert records == MANY


async def test_nothing_is_appended_if_leadership_ends_during_the_conversion(path, mock_clock):
    partition = path.add("t", replicas=(1, 2))
    result = handle(path, old_set(1, MANY))
    partition.apply(partition_state(2, (1, 2), leader_epoch=6))
    answer = (await result).responses[0].partition_responses[0]
    assert answer.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert partition.log.log_end_offset == 0


@pytest.mark.parametrize(
    ("records", "count"),
    [
        (PLAIN[:-1], 2),
        (around(PLAIN[:-1]), 2),
        (around(PLAIN, offset=0), 3),
        (old_set(0, [each._replace(offset=7) for each in THREE]), 3),
        (batches.batch(b"a", b"b", codec=Codec.ZSTD, timestamps=[NOW_MS] * 2), 2),
    ],
    ids=["cut off", "inner cut off", "wrapper at 0", "any offsets", "format 2 with zstd"],
)
def test_irregular_records_that_kafka_accepts_get_consecutive_offsets(path, records, count):
    partition = path.add("t")
    assert send(path, records).error_code == 0
    assert [each.offset for each in stored(partition)[1]] == list(range(count))


@pytest.mark.parametrize("records", [b"", PLAIN[:20]])
def test_a_request_without_a_whole_message_succeeds_and_appends_nothing(path, records):
    partition = path.add("t")
    answer = send(path, records)
    assert (answer.error_code, answer.base_offset) == (0, -1)
    assert handle(path, records, acks=0) is None
    assert partition.log.log_end_offset == 0


COMPACT = LogConfig(cleanup_policy=frozenset(["compact"]), message_timestamp_before_max_ms=10)
NEAR = LogConfig(message_timestamp_before_max_ms=10, message_timestamp_after_max_ms=20)
APPEND_TIME = LogConfig(message_timestamp_type="LogAppendTime")
KEYLESS_THEN_OLD = [OldRecord(0, NOW_MS, None, b""), OldRecord(1, 5, b"k", b"")]
REFUSED = {
    "CRC": (WRONG_CRC, None, "CORRUPT_MESSAGE"),
    "inner CRC": (around(WRONG_CRC), None, "CORRUPT_MESSAGE"),
    "length 0": (PLAIN + bytes(30), None, "CORRUPT_MESSAGE"),
    "magic 3": (PLAIN + PLAIN[:16] + b"\3", None, "CORRUPT_MESSAGE"),
    "two formats": (PLAIN + old_set(0, THREE), None, "INVALID_RECORD"),
    "inner format": (around(old_set(0, THREE)), None, "INVALID_RECORD"),
    "wrapper, then plain": (ZIPPED + PLAIN, None, "INVALID_RECORD"),
    "two of format 2": (batches.batch(b"a") * 2, None, "INVALID_RECORD"),
    "nested": (around(ZIPPED), None, "INVALID_RECORD"),
    "no inner": (around(b""), None, "INVALID_RECORD"),
    "null wrapper": (around(None), None, "INVALID_RECORD"),
    "wrapper at 1": (around(PLAIN, offset=1), None, "INVALID_RECORD"),
    "zstd": (around(PLAIN, Codec.ZSTD), None, "INVALID_RECORD"),
    "codec 5": (old_set(1, THREE[:1], 5), None, "UNSUPPORTED_COMPRESSION_TYPE"),
    "lz4": (wrapped(1, Codec.LZ4, THREE, lz4_header_is_wrong=True), None, "INVALID_RECORD"),
    "bomb": (ZIPPED, LogConfig(max_decompressed_batch_bytes=len(PLAIN) - 1), "MESSAGE_TOO_LARGE"),
    "large before": (
        wrapped(1, Codec.GZIP, THREE, key=bytes(200)),
        LogConfig(max_message_bytes=200),
        "MESSAGE_TOO_LARGE",
    ),
    "large after": (PLAIN * 5, LogConfig(max_message_bytes=150), "MESSAGE_TOO_LARGE"),
    "keyless": (PLAIN, COMPACT, "INVALID_RECORD"),
    "keyless, then old": (old_set(1, KEYLESS_THEN_OLD), COMPACT, "INVALID_RECORD"),
    "wrapped keyless, old": (
        wrapped(1, Codec.GZIP, KEYLESS_THEN_OLD),
        COMPACT,
        "INVALID_TIMESTAMP",
    ),
    "old": (old_set(1, stamped(NOW_MS, NOW_MS - 11)), NEAR, "INVALID_TIMESTAMP"),
    "new": (old_set(1, stamped(NOW_MS, NOW_MS + 21)), NEAR, "INVALID_TIMESTAMP"),
    "negative": (old_set(1, stamped(-2)), None, "INVALID_TIMESTAMP"),
    "negative, restamped": (old_set(1, stamped(-2)), APPEND_TIME, "INVALID_TIMESTAMP"),
    "own append time": (old_set(1, THREE, 8), APPEND_TIME, "INVALID_TIMESTAMP"),
}


@pytest.mark.parametrize("case", REFUSED)
def test_refused_records_get_their_error_and_none_of_them_is_appended(path, case):
    records, config, error = REFUSED[case]
    partition = path.add("t", config=config)
    assert ErrorCode(send(path, records).error_code).name == error
    assert partition.log.log_end_offset == 0


async def test_records_that_outgrow_the_limit_while_converted_are_refused_whole(
    path, autojump_clock
):
    partition = path.add("t", config=LogConfig(max_message_bytes=50_000, compression_type="lz4"))
    noise = random.Random(1)
    records = [each._replace(value=noise.randbytes(1000)) for each in MANY[:200]]
    response = await handle(path, old_set(1, records))
    assert response.responses[0].partition_responses[0].error_code == ErrorCode.MESSAGE_TOO_LARGE
    assert partition.log.log_end_offset == 0


def test_each_partition_of_a_request_gets_its_own_result(path):
    partitions = [path.add("t", index) for index in range(2)]
    request = request_for.produce("t", memoryview(WRONG_CRC), acks=1)
    for topic, index in (("missing", 0), ("t", 1)):
        request.topic_data += request_for.produce(
            topic, memoryview(PLAIN), partition=index
        ).topic_data
    response = old_produce.handle(request, path.context(0, 2))
    codes = {
        (topic.name, each.index): ErrorCode(each.error_code).name
        for topic in response.responses
        for each in topic.partition_responses
    }
    assert codes == {
        ("t", 0): "CORRUPT_MESSAGE",
        ("missing", 0): "UNKNOWN_TOPIC_OR_PARTITION",
        ("t", 1): "NONE",
    }
    assert [each.log.log_end_offset for each in partitions] == [0, 3]


async def test_a_large_request_waits_while_two_other_conversions_run(path, autojump_clock):
    partition = path.add("t")
    for other in ("first", "second"):
        path.services.conversions.acquire_on_behalf_of_nowait(other)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(lambda: handle(path, old_set(1, MANY[:300])))
        await trio.testing.wait_all_tasks_blocked()
        assert partition.log.log_end_offset == 0
        path.services.conversions.release_on_behalf_of("first")
    assert partition.log.log_end_offset == 300


@pytest.mark.parametrize("codec", [Codec.NONE, Codec.GZIP])
def test_the_max_timestamp_is_the_highest_and_not_the_last(path, codec):
    partition, records = path.add("t"), stamped(NOW_MS, NOW_MS + 9, NOW_MS + 1)
    send(path, wrapped(1, codec, records) if codec else old_set(1, records))
    assert stored(partition)[0].max_timestamp == NOW_MS + 9


def test_timestamps_at_the_limits_are_accepted(path):
    path.add("t", config=NEAR)
    assert send(path, old_set(1, stamped(NOW_MS - 10, -1, NOW_MS + 20))).error_code == 0


def test_a_topic_with_log_append_time_stamps_old_records(path):
    partition = path.add("t", config=APPEND_TIME)
    assert send(path, old_set(0, THREE)).log_append_time_ms == NOW_MS
    assert {each.timestamp for each in stored(partition)[1]} == {NOW_MS}


def test_the_append_time_of_a_wrapper_replaces_the_timestamps_in_it(path):
    partition = path.add("t")
    send(path, wrapped(1, Codec.GZIP, THREE, append_time=77))
    assert {each.timestamp for each in stored(partition)[1]} == {77}


def test_refused_records_with_acks_0_close_the_connection(path):
    path.add("t")
    with pytest.raises(CloseConnection, match="CORRUPT_MESSAGE"):
        handle(path, WRONG_CRC, acks=0)


def test_version_3_refuses_the_old_formats(path):
    path.add("t")
    assert send(path, PLAIN, version=3).error_code == ErrorCode.INVALID_RECORD


async def test_with_acks_all_the_response_waits_for_the_follower(path, autojump_clock):
    path.add("t", replicas=(1, 2))
    started_s = trio.current_time()
    response = await handle(path, PLAIN, acks=-1)
    assert trio.current_time() - started_s == pytest.approx(10)  # the request's timeout_ms
    answer = response.responses[0].partition_responses[0]
    assert answer.error_code == ErrorCode.REQUEST_TIMED_OUT


@pytest.fixture
def parts_of_two(monkeypatch):
    monkeypatch.setattr(old_produce, "ENTRIES_A_STEP", 2)


def handle_entries(path, *entries, acks=1):
    """Send (topic, partition, records) entries, each under a topic entry of its own."""
    buffers = [records and bytearray(records) for _, _, records in entries]
    request = ProduceRequest(acks=acks, timeout_ms=10_000)
    for (name, index, _), buffer in zip(entries, buffers, strict=True):
        wanted = PartitionProduceData(index=index, records=buffer and memoryview(buffer))
        request.topic_data.append(TopicProduceData(name=name, partition_data=[wanted]))
    result = old_produce.handle(request, path.context(0, 0))
    for buffer in filter(None, buffers):
        buffer[:] = bytes(len(buffer))
    return result


def codes(response):
    return [
        (topic.name, [(e.index, ErrorCode(e.error_code).name) for e in topic.partition_responses])
        for topic in response.responses
    ]


async def test_the_entries_of_a_wide_request_are_listed_in_turns_before_any_is_appended(
    path, autojump_clock
):
    partition, ctx = path.add("t"), path.context(0, 0)
    ctx.is_wide = True
    entries = [PartitionProduceData(index=0, records=memoryview(bytearray(PLAIN)))] * 1024
    topics = [TopicProduceData(name="t", partition_data=entries), *[TopicProduceData("t")] * 1024]
    result = old_produce.handle(ProduceRequest(acks=1, topic_data=topics), ctx)
    ends = await at_each_turn(result, lambda: partition.log.log_end_offset)
    assert ends.count(0) > 100
    assert ends[-1] > 0


async def test_the_records_of_a_large_frame_are_converted_without_a_copy(
    path, autojump_clock, monkeypatch
):
    def noted(records, *arguments):
        buffers.append(records.obj)
        return convert(records, *arguments)

    buffers, frame, convert = [], bytearray(PLAIN + bytes(1 << 20)), old_produce.to_format_2
    monkeypatch.setattr(old_produce, "to_format_2", noted)
    partition, ctx = path.add("t"), path.context(0, 0)
    ctx.is_wide = True
    entry = PartitionProduceData(index=0, records=memoryview(frame)[: len(PLAIN)])
    topic = TopicProduceData(name="t", partition_data=[entry])
    await old_produce.handle(ProduceRequest(acks=1, topic_data=[topic]), ctx)
    assert [each is frame for each in buffers] == [True]
    assert partition.log.log_end_offset == 3


def to_each(partitions):
    return [(each.topic, each.index, PLAIN) for each in partitions]


@pytest.mark.parametrize("part_entries", [1, 2, 3, 5, 6])
async def test_the_response_is_the_same_however_a_request_is_split(path, monkeypatch, part_entries):
    monkeypatch.setattr(old_produce, "ENTRIES_A_STEP", part_entries)
    partitions = [path.add("t", index) for index in range(3)] + [path.add("u")]
    result = handle_entries(
        path,
        *[("t", 2, WRONG_CRC), ("missing", 0, PLAIN), ("t", 0, PLAIN), ("u", 0, PLAIN)],
        *[("t", 2, PLAIN), ("t", 1, None), ("t", 0, WRONG_CRC), ("u", 0, PLAIN)],
    )
    assert inspect.isawaitable(result) == (part_entries <= 5)
    assert codes(await completed(result)) == [
        ("t", [(2, "NONE"), (0, "CORRUPT_MESSAGE"), (1, "INVALID_RECORD")]),
        ("missing", [(0, "UNKNOWN_TOPIC_OR_PARTITION")]),
        ("u", [(0, "NONE")]),
    ]
    assert [each.log.log_end_offset for each in partitions] == [0, 0, 3, 3]


@pytest.mark.parametrize(("limit", "value"), [("ENTRIES_A_STEP", 2), ("ORDINARY_BYTES", 2 * 86)])
async def test_each_turn_appends_one_part(path, monkeypatch, limit, value):
    monkeypatch.setattr(old_produce, limit, value)
    partitions = [path.add("t", index) for index in range(5)]
    appended = await at_each_turn(
        handle_entries(path, *to_each(partitions)),
        lambda: sum(each.log.log_end_offset > 0 for each in partitions),
    )
    assert [each.log.size for each in partitions] == [86] * 5
    assert [after - before for before, after in pairwise(appended) if after > before] == [2, 2, 1]


async def test_later_parts_see_a_lost_leadership_and_a_deleted_topic(path, parts_of_two):
    partitions = [path.add(name, replicas=(1, 2)) for name in "abcd"]

    def change_after_the_first_part():
        if partitions[0].log.log_end_offset and partitions[2].is_leader:
            partitions[2].apply(partition_state(2, (1, 2), leader_epoch=6))
            path.table.remove("d", partitions[3].topic_id)

    await at_each_turn(handle_entries(path, *to_each(partitions)), change_after_the_first_part)
    assert [each.log.log_end_offset for each in partitions] == [3, 3, 0, 0]


async def test_with_acks_0_all_parts_are_appended_before_the_first_error_closes(path, parts_of_two):
    partitions = [path.add("t", index) for index in range(3)]
    assert await handle_entries(path, *to_each(partitions), acks=0) is None
    entries = [("missing", 0, PLAIN), *to_each(partitions), ("u", 0, WRONG_CRC)]
    path.add("u")
    with pytest.raises(CloseConnection, match="UNKNOWN_TOPIC_OR_PARTITION"):
        await handle_entries(path, *entries, acks=0)
    assert [each.log.log_end_offset for each in partitions] == [6, 6, 6]


async def test_with_acks_all_the_parts_share_one_timeout_and_do_not_delay_conversions(
    path, parts_of_two, autojump_clock, nursery
):
    partitions = [path.add("t", index, replicas=(1, 2)) for index in range(5)]

    async def replicate_one():
        await trio.sleep(1)
        assert path.services.conversions.borrowed_tokens == 0
        note_follower_fetch(partitions[2], 2, -1, end_offset=3, start_offset=0)

    nursery.start_soon(replicate_one)
    started_s = trio.current_time()
    response = await handle_entries(path, *to_each(partitions), acks=-1)
    assert trio.current_time() - started_s == pytest.approx(10)
    expected = [(index, "NONE" if index == 2 else "REQUEST_TIMED_OUT") for index in range(5)]
    assert codes(response) == [("t", expected)]


async def test_a_request_that_is_cancelled_between_parts_leaves_no_wait_behind(
    path, parts_of_two, monkeypatch
):
    partitions = [path.add("t", index, replicas=(1, 2)) for index in range(5)]
    waits, append = [], old_produce.produce.append_all

    async def append_and_cancel(*arguments):
        scope.cancel()
        waits.append(await append(*arguments))
        return waits[-1]

    monkeypatch.setattr(old_produce.produce, "append_all", append_and_cancel)
    with trio.CancelScope() as scope:
        await handle_entries(path, *to_each(partitions), acks=-1)
    assert [each._callback for each in waits] == [None]


async def test_with_acks_0_and_flush_messages_1_the_parts_last_until_the_flush(
    path, parts_of_two, autojump_clock
):
    partitions = [path.add("t", index, config=LogConfig(flush_messages=1)) for index in range(3)]
    with trio.move_on_after(60) as unflushed:
        await handle_entries(path, *to_each(partitions), acks=0)
    assert unflushed.cancelled_caught
    assert [each.log.log_end_offset for each in partitions] == [3, 3, 3]
