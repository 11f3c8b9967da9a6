"""Fetch v0-3 of release 3.9: records are converted to formats 0 and 1."""

import pytest
import trio

from kbroker.broker.handlers import fetch, old_fetch
from kbroker.compat.kit import batches
from kbroker.storage.append_origin import Origin
from kbroker.storage.disk.interface import FileRange
from kbroker.storage.errors import DiskError, InvalidRecord
from kbroker.storage.log_config import LogConfig
from kbroker.storage.record import legacy_batch
from kbroker.storage.record.batch import TimestampType
from kbroker.storage.record.builder import NewRecord, append_record, build_batch, encode_batch
from kbroker.storage.record.compression import Codec, decompress
from kbroker.wire.errors import ErrorCode
from tests.kbroker.broker.broker_parts import NOW_MS
from tests.storage.old_golden import GOLDEN, RECORDS, STAMP

from .data_path import partition_state
from .fetching import fill, only, request, wanted
from .old_fetching import append, convert, mark, messages, offsets, path_as_3_9, records, send


@pytest.fixture
def path(tmp_path):
    return path_as_3_9(tmp_path)


@pytest.mark.parametrize(("magic", "codec", "kind"), GOLDEN)
def test_converted_messages_equal_those_that_apache_kafka_builds(magic, codec, kind):
    is_stamped = kind is TimestampType.LOG_APPEND_TIME or not magic
    stored = build_batch(
        [NewRecord(STAMP + i, *each, [("h", b"x")]) for i, each in enumerate(RECORDS)],
        base_offset=6,
        codec=codec,
        timestamp_type=TimestampType(is_stamped),
        append_time_ms=STAMP if is_stamped else None,
    )

    def described(content):
        found = []
        for header, message in messages(content):
            inner = message
            if codec:
                value = legacy_batch.key_and_value(message)[1]
                found.append(value[:7] if codec is Codec.LZ4 else None)  # with its checksum
                inner = decompress(codec, value, checks_lz4_header=False)
            found += [header.last_offset, message[16:18], header.max_timestamp, inner]
        return found

    assert described(convert(stored, magic)) == described(GOLDEN[magic, codec, kind])


@pytest.mark.parametrize("codec", [Codec.NONE, Codec.GZIP])
def test_stored_old_formats_are_converted_only_if_they_are_too_new(codec):
    old = GOLDEN[0, codec, TimestampType.NO_TIMESTAMP_TYPE]
    newer = GOLDEN[1, codec, TimestampType.CREATE_TIME]
    assert (convert(old, 0), convert(old, 1), convert(newer, 1)) == (old, old, newer)
    assert records(convert(newer, 0)) == records(old)


@pytest.mark.parametrize(("version", "magic"), [(0, 0), (1, 0), (2, 1), (3, 1)])
async def test_each_version_gets_its_format_from_the_fetch_offset_on(path, version, magic):
    fill(path.add("t"), 3, 1)
    answer = only(await send(path, request(wanted(1)), version))
    assert (offsets(answer), answer.high_watermark) == ([1, 2, 3], 4)
    assert {header.magic for header, _ in messages(answer.records)} == {magic}


@pytest.mark.parametrize("codec", [Codec.GZIP, Codec.SNAPPY, Codec.LZ4])
async def test_a_large_compressed_batch_is_sent_whole_even_from_its_middle(path, codec):
    values = [b"%0500d" % i for i in range(300)]
    append(path.add("t"), batches.batch(*values, codec=codec, timestamps=[NOW_MS] * 300))
    answer = only(await send(path, request(wanted(100))))
    assert [each.value for each in records(answer.records)] == values


async def test_the_response_has_the_stored_size_or_that_of_the_first_converted_batch(path):
    partition = path.add("t")
    fill(partition, 1, value=b"")
    small = partition.log.size
    fill(partition, 20, value=b"")
    answer = only(await send(path, request(wanted(bytes_max=small))))
    assert (len(answer.records), offsets(answer)) == (small, [0])  # filled up
    answer = only(await send(path, request(wanted())))
    assert (len(answer.records), offsets(answer)) == (partition.log.size, list(range(7)))
    answer = only(await send(path, request(wanted(1))))
    assert (len(answer.records), offsets(answer)) == (20 * 34, list(range(1, 21)))


@pytest.mark.parametrize(("version", "missing", "count"), [(2, 0, 2), (2, 1, 0), (3, 1, 2)])
async def test_a_batch_above_the_partition_limit_needs_version_3(path, version, missing, count):
    partition = path.add("t")
    fill(partition, 2)
    asked = request(wanted(bytes_max=partition.log.size - missing))
    answer = only(await send(path, asked, version))
    assert (answer.error_code, len(offsets(answer))) == (0, count)


async def test_markers_are_skipped_even_if_the_next_records_are_beyond_the_limit(path):
    partition = path.add("t")
    for _ in range(3):
        mark(partition)
    partition.log.roll(NOW_MS)
    fill(partition, 1)
    mark(partition)
    assert offsets(only(await send(path, request(wanted(bytes_max=100))))) == [3]
    at_the_end = only(await send(path, request(wanted(4))))
    assert at_the_end.records == b"\xff" * 8 + (61).to_bytes(4)


async def test_records_before_a_zstd_batch_are_sent_and_then_it_is_refused(path):
    partition = path.add("t")
    fill(partition, 1)
    append(partition, batches.batch(b"z", codec=Codec.ZSTD, timestamps=[NOW_MS]))
    fill(partition, 1)
    assert offsets(only(await send(path, request(wanted())))) == [0]
    answer = only(await send(path, request(wanted(1))))
    assert (answer.error_code, answer.high_watermark) == (
        ErrorCode.UNSUPPORTED_COMPRESSION_TYPE,
        -1,
    )


@pytest.mark.parametrize(
    ("config", "version", "error"),
    [
        (LogConfig(compression_type="zstd"), 9, "UNSUPPORTED_COMPRESSION_TYPE"),
        (LogConfig(compression_type="zstd"), 10, "NONE"),
        (LogConfig(message_downconversion_enable=False), 3, "UNSUPPORTED_VERSION"),
        (LogConfig(message_downconversion_enable=False), 4, "NONE"),
    ],
)
async def test_a_topic_can_refuse_old_versions(path, config, version, error):
    fill(path.add("t", config=config), 1)
    answer = only(await send(path, request(wanted()), version))
    assert (ErrorCode(answer.error_code).name, bool(answer.records)) == (error, error == "NONE")


async def test_a_follower_gets_converted_records_even_if_that_is_disabled(path):
    config = LogConfig(message_downconversion_enable=False)
    fill(path.add("t", config=config, replicas=(1, 2)), 1)
    assert offsets(only(await send(path, request(wanted(), replica_id=2)))) == [0]


async def test_a_batch_that_decompresses_beyond_the_limit_is_reported_as_corrupt(path):
    partition = path.add("t")
    append(partition, batches.batch(bytes(200), codec=Codec.GZIP, timestamps=[NOW_MS]))
    partition.log.update_config(LogConfig(max_decompressed_batch_bytes=100))
    assert only(await send(path, request(wanted()))).error_code == ErrorCode.CORRUPT_MESSAGE


async def test_damaged_bytes_do_not_get_a_valid_checksum(path):
    partition = path.add("t")
    fill(partition, 1)
    partition.log.segments.active.file.write_at(partition.log.size - 5, b"?")
    assert only(await send(path, request(wanted()))).error_code == ErrorCode.CORRUPT_MESSAGE


async def test_a_follower_is_told_the_address_of_the_leader(path):
    path.add("t", leader=2, replicas=(1, 2))
    response = await send(path, request(wanted(), replica_id=3), 16)
    assert [each.node_id for each in response.node_endpoints] == [2]


async def test_a_long_poll_converts_the_records_that_end_it(path, autojump_clock):
    partition = path.add("t")
    waiting = fetch.handle(request(wanted(), wait_ms=9000), path.context(1, 2))
    fill(partition, 2)
    assert offsets(only(await waiting)) == [0, 1]
    assert trio.current_time() < 1


@pytest.mark.parametrize("leader", [1, 2])
async def test_records_are_withheld_if_the_leader_epoch_changes_during_conversion(path, leader):
    partition = path.add("t", replicas=(1,))
    fill(partition, 2)
    converting = fetch.handle(request(wanted()), path.context(1, 3))
    partition.apply(partition_state(leader, (1, 2), leader_epoch=7))
    answer = only(await converting)
    assert (answer.error_code, answer.records) == (ErrorCode.NOT_LEADER_OR_FOLLOWER, b"")


@pytest.mark.parametrize("limit", [10, 1000])
async def test_a_response_is_bounded_and_no_partition_starves(path, monkeypatch, limit):
    monkeypatch.setattr(old_fetch, "CONVERTED_BYTES_MAX", limit)
    for index in range(3):
        fill(path.add("t", index), *[1] * 20)
    served = set()
    for _ in range(30):
        response = await send(path, request(*(wanted(index=i) for i in range(3))))
        answers = response.responses[0].partitions
        assert sum(len(each.records) for each in answers) <= max(limit, 200)
        served |= {each.partition_index for each in answers if offsets(each)}
    assert served == {0, 1, 2}


async def test_other_tasks_run_while_one_large_batch_is_converted(path, autojump_clock):
    fill(path.add("t"), 3000, value=b"")
    turns = 0

    async def count():
        nonlocal turns
        while True:
            await trio.lowlevel.checkpoint()
            turns += 1

    async with trio.open_nursery() as nursery:
        nursery.start_soon(count)
        await send(path, request(wanted()))
        nursery.cancel_scope.cancel()
    assert turns >= 5


def compacted(base_offset, deltas, codec=Codec.NONE):
    """Build a batch of ten offsets, of which compaction has left those at `deltas`."""
    payload = bytearray()
    for delta in deltas:
        append_record(payload, delta, 0, b"k", b"v")
    numbers = ("leader_epoch", "attributes", "base_timestamp", "max_timestamp")
    return encode_batch(
        payload,
        base_offset=base_offset,
        codec=codec,
        level=None,
        last_offset_delta=9,
        record_count=len(deltas),
        **dict.fromkeys(numbers, 0),
        **dict.fromkeys(("producer_id", "producer_epoch", "base_sequence"), -1),
    )


@pytest.mark.parametrize("codec", [Codec.NONE, Codec.GZIP])
@pytest.mark.parametrize("magic", [0, 1])
def test_gaps_of_compaction_are_kept_and_empty_batches_are_dropped(magic, codec):
    stored = compacted(10, []) + compacted(20, [2, 7], codec) + compacted(30, [])
    assert [each.offset for each in records(convert(stored, magic))] == [22, 27]


def test_a_batch_whose_offsets_do_not_rise_is_not_converted():
    with pytest.raises(InvalidRecord, match="offset 2 follows offset 2"):
        convert(compacted(0, [2, 2]), 1)


@pytest.mark.parametrize("codec", [Codec.NONE, Codec.GZIP])
async def test_a_consumer_gets_past_a_batch_whose_last_records_were_compacted_away(path, codec):
    partition = path.add("t")
    append(partition, compacted(0, [2, 7], codec), Origin.VERBATIM)
    partition.log.roll(NOW_MS)
    fill(partition, 1)
    assert offsets(only(await send(path, request(wanted(7)))))[-1] == 7
    assert offsets(only(await send(path, request(wanted(8))))) == [10]


async def test_skipping_markers_does_not_reach_records_above_the_high_watermark(path):
    partition = path.add("t", replicas=(1, 2))
    mark(partition)
    fill(partition, 1)
    partition.high_watermark = 1
    answer = only(await send(path, request(wanted())))
    assert (answer.error_code, offsets(answer)) == (0, [])


async def test_a_disk_error_during_conversion_sends_the_consumer_to_another_leader(
    path, monkeypatch
):
    def fail(_):
        raise DiskError(str(path.directory), "Input/output error")

    fill(path.add("t"), 1)
    monkeypatch.setattr(FileRange, "read_resident", fail)
    assert only(await send(path, request(wanted()))).error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
