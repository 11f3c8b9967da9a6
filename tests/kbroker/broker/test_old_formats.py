"""Message formats 0 and 1, and gzip with trailing padding, as users of a broker see them."""

import json
from typing import TYPE_CHECKING, Any

import pytest

from kbroker.cli import main
from kbroker.common.clock import SystemClock
from kbroker.compat.kit import request_for
from kbroker.compat.kit.old_batches import OldRecord, old_message, wrapped
from kbroker.config.parsers.topic_spec import TopicSpec
from kbroker.storage import file_names
from kbroker.storage.record import any_format
from kbroker.storage.record.batch import CRC_AT, HEADER, LENGTH_AT, LOG_OVERHEAD, batch_crc
from kbroker.storage.record.builder import NewRecord, build_batch
from kbroker.storage.record.compression import Codec, compress
from kbroker.testing import broker
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.delete_records import (
    DeleteRecordsResponse,
)
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from kbroker.wire.messages.list_offsets import (
    ListOffsetsResponse,
)
from kbroker.wire.messages.offset_commit import (
    OffsetCommitResponse,
)
from kbroker.wire.messages.offset_fetch import (
    OffsetFetchResponse,
)
from tests.kbroker.broker.log_dirs.two_dirs import OTHER, TwoDirs
from tests.sim.simulator.broker import DATA, Machine
from tests.storage.old_segments import BATCHES, END, RECORDS, SEGMENTS, STAMP

if TYPE_CHECKING:
    from pathlib import Path

SETTINGS = {"log.retention.ms": "-1", "log.index.interval.bytes": "100"}
STOPS = ("clean", "unclean")


def old_directory(folder: Path, stop: str) -> Path:
    """Create a data directory whose topic t has old format segments without indexes."""
    data = folder / "data"
    with broker(topics=("t:1",), settings={**SETTINGS, "log.dirs": str(data)}):
        pass
    for file in (data / "t-0").iterdir():
        if file_names.parse_file_name(file.name) is not None:
            file.unlink()
    for segment in SEGMENTS:
        name = file_names.file_name(segment.base_offset, file_names.LOG)
        (data / "t-0" / name).write_bytes(segment.content)
    marker = data / ".kafka_cleanshutdown"
    assert marker.exists()
    if stop == "unclean":
        marker.unlink()
    return data


def text(content: bytes | None) -> str | None:
    return None if content is None else content.decode()


def rows(capfd: pytest.CaptureFixture[str], *words: str) -> list[dict[str, Any]]:
    capfd.readouterr()
    assert main(list(words)) == 0
    out = capfd.readouterr().out
    listed: list[dict[str, Any]] = json.loads(out) if out.startswith("[") else []
    return listed or [json.loads(line) for line in out.splitlines()]


def stamp_type(record: OldRecord) -> str:
    (batch,) = [batch for batch in BATCHES if record in batch.records]
    if batch.content[16] == 0:
        return "NoTimestampType"
    is_append_time = batch.content[16] == 1 and batch.content[17] & 8
    return "LogAppendTime" if is_append_time else "CreateTime"


@pytest.mark.parametrize("stop", STOPS)
def test_every_record_in_an_old_format_log_can_be_consumed(
    tmp_path: Path, capfd: pytest.CaptureFixture[str], stop: str
) -> None:
    data = old_directory(tmp_path, stop)
    with broker(settings={**SETTINGS, "log.dirs": str(data)}) as kafka:
        at = ("--bootstrap", kafka.bootstrap)
        found = rows(capfd, "consume", "t", "--from-beginning", "--until-end", "--json", *at)
        assert len(found) == END
        for row, record in zip(found, RECORDS, strict=True):
            assert (row["offset"], row["timestamp"]) == (record.offset, record.timestamp)
            assert (row["key"], row["value"]) == (text(record.key), text(record.value))
            assert row["timestamp_type"] == stamp_type(record)
        within = rows(capfd, "consume", "t", "--offset", "22", "--max", "4", "--json", *at)
        assert [row["offset"] for row in within] == [22, 23, 24, 25]
    for segment in SEGMENTS:
        name = file_names.file_name(segment.base_offset, file_names.LOG)
        assert (data / "t-0" / name).read_bytes() == segment.content


@pytest.mark.parametrize("is_within", [False, True], ids=["of a batch", "within one"])
def test_consuming_a_corrupt_old_format_batch_fails_with_a_crc_error(
    tmp_path: Path, capfd: pytest.CaptureFixture[str], is_within: bool
) -> None:
    data = old_directory(tmp_path, "clean")
    inner = bytearray(old_message(1, OldRecord(0, 5, b"k", b"v")))
    inner[-1] ^= 1
    outer = OldRecord(0, 5, None, compress(Codec.GZIP, inner))
    content = bytearray(old_message(1, outer, Codec.GZIP) if is_within else inner)
    file = data / "t-0" / file_names.file_name(0, file_names.LOG)
    file.write_bytes(content)
    for segment in SEGMENTS[1:]:
        (data / "t-0" / file_names.file_name(segment.base_offset, file_names.LOG)).unlink()
    with broker(settings={**SETTINGS, "log.dirs": str(data)}) as kafka:
        words = ("consume", "t", "--from-beginning", "--until-end", "--bootstrap", kafka.bootstrap)
        assert main([*words]) == 1
    assert "stored crc" in capfd.readouterr().err


def test_dump_prints_and_verifies_every_old_format_batch(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    data = old_directory(tmp_path, "clean")
    with broker(settings={**SETTINGS, "log.dirs": str(data)}) as kafka:
        rows(
            capfd,
            "consume",
            "t",
            "--from-beginning",
            "--until-end",
            "--json",
            "--bootstrap",
            kafka.bootstrap,
        )
    found = rows(capfd, "dump", "--records", "--json", str(data / "t-0"))
    batches = [row for row in found if row["kind"] == "batch"]
    assert [(row["base_offset"], row["last_offset"]) for row in batches] == [
        (batch.first_offset, batch.last_offset) for batch in BATCHES
    ]
    for row, batch in zip(batches, BATCHES, strict=True):
        assert (row["magic"], row["size_bytes"]) == (batch.content[16], len(batch.content))
        assert row["records"] == (len(batch.records) if row["magic"] == 2 else None)
        assert row["max_timestamp"] == batch.max_timestamp
        assert row["valid"]
        assert row["leader_epoch"] == (3 if row["magic"] == 2 else -1)
    records = [row for row in found if row["kind"] == "record"]
    assert [(row["offset"], row["timestamp"], row["value"]) for row in records] == [
        (record.offset, record.timestamp, text(record.value)) for record in RECORDS
    ]
    capfd.readouterr()
    assert main(["dump", "--verify", str(data / "t-0")]) == 0
    assert main(["dump", str(data / "t-0" / file_names.file_name(0, file_names.LOG))]) == 0
    out = capfd.readouterr().out
    assert "format-0" in out
    assert "append-time" not in out


def test_dump_reads_a_quarantined_segment_only_when_it_is_named_explicitly(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    whole, cut = (
        tmp_path / "00000000000000000000.log",
        tmp_path / "aside-1-00000000000000000017.log-0",
    )
    whole.write_bytes(SEGMENTS[0].content)
    cut.write_bytes(SEGMENTS[1].content[:-1])
    assert {row["file"] for row in rows(capfd, "dump", "--json", str(tmp_path))} == {str(whole)}
    assert main(["dump", "--verify", str(tmp_path)]) == 0
    found = rows(capfd, "dump", "--json", str(cut))
    assert [row["kind"] for row in found] == ["batch"] * (len(SEGMENTS[1].batches) - 1) + ["damage"]


@pytest.mark.parametrize("at", [12, 16, 30])
def test_dump_verify_reports_a_damaged_old_format_batch(
    tmp_path: Path, capfd: pytest.CaptureFixture[str], at: int
) -> None:
    content = bytearray(SEGMENTS[1].content)
    content[at] ^= 4
    file = tmp_path / file_names.file_name(17, file_names.LOG)
    file.write_bytes(content)
    assert main(["dump", "--verify", str(file)]) == 1
    assert "at position 0" in capfd.readouterr().out


def test_the_max_timestamp_offset_is_found_in_an_old_format_log(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    data = old_directory(tmp_path, "clean")
    with broker(settings={**SETTINGS, "log.dirs": str(data)}) as kafka:
        at = ("--bootstrap", kafka.bootstrap, "--json")
        (newest,) = rows(capfd, "topics", "offsets", "t", "--time", "max-timestamp", *at)
        assert (newest["offset"], newest["timestamp"]) == (83, STAMP + 830)


@pytest.mark.parametrize("magic", [0, 1])
async def test_committed_offsets_are_loaded_from_old_format_batches(magic: int) -> None:
    """The __consumer_offsets log is in the format that an old broker wrote."""
    machine = Machine()
    commit = request_for.commit("g", "t", {0: 42}, metadata="note")
    async with machine.broker(TopicSpec("t", 1)) as client:
        ask = FindCoordinatorRequest(key_type=0, coordinator_keys=["g"])
        assert not (await client.call(ask, FindCoordinatorResponse)).coordinators[0].error_code
        response = await client.call(commit, OffsetCommitResponse, 8)
        assert response.topics[0].partitions[0].error_code == ErrorCode.NONE
    logs = [
        f"{DATA}/__consumer_offsets-{i}/{file_names.file_name(0, file_names.LOG)}" for i in range(3)
    ]
    (log,) = [path for path in logs if machine.disk.exists(path) and machine.disk.size(path)]
    written = memoryview(machine.disk.read_file(log))
    old = b""
    for _, batch in any_format.batches(written):
        found = [
            OldRecord(one.offset, one.timestamp if magic else -1, one.key, one.value)
            for one in any_format.records(batch)
        ]
        old += wrapped(magic, Codec.GZIP, found)
    file = machine.disk.open(log)
    file.truncate(0)
    file.append(old)
    async with machine.broker() as client:
        request = request_for.committed_offsets("g")
        fetched = await client.call(request, OffsetFetchResponse, 9)
        (topic,) = fetched.groups[0].topics
        assert (topic.name, topic.partitions[0].committed_offset) == ("t", 42)
        assert topic.partitions[0].metadata == "note"
    assert machine.disk.read_file(log).startswith(old)


@pytest.mark.parametrize("start", [0, 22, 37, 59])
async def test_old_format_batches_survive_a_move_to_another_log_directory(start: int) -> None:
    """This includes a log whose start offset is inside a batch."""
    machine = TwoDirs()
    async with machine.two(TopicSpec("t", 1, {"retention.ms": "-1"})):
        (source,) = machine.holders("t")
    target = OTHER if source == DATA else DATA
    folder = f"{source}/t-0"
    for name in machine.disk.list_dir(folder):
        if file_names.parse_file_name(name) is not None:
            machine.disk.unlink(f"{folder}/{name}")
    for segment in SEGMENTS:
        name = file_names.file_name(segment.base_offset, file_names.LOG)
        machine.disk.open(f"{folder}/{name}", create=True).append(segment.content)
    expected = [record.value for record in RECORDS if record.offset >= start]
    first = next(batch for batch in BATCHES if batch.last_offset >= start)
    for _ in range(2):
        async with machine.two() as admin:
            if start and await admin.start_offset("t") == 0:
                request = request_for.delete_records("t", start, timeout_ms=1000)
                await admin.client.call(request, DeleteRecordsResponse)
            if machine.holders("t") == [source]:
                assert await admin.move(target, "t") is ErrorCode.NONE
                await admin.moved(target, "t")
            assert machine.holders("t") == [target]
            assert await admin.start_offset("t") == start
            found: list[bytes | None] = []
            content, offset = b"", start
            while view := await admin.client.fetch("t", offset):
                content += view
                for header, batch in any_format.batches(view):
                    found += [r.value for r in any_format.records(batch) if r.offset >= start]
                    offset = header.next_offset
            assert found == expected
            assert content == b"".join(b.content for b in BATCHES[BATCHES.index(first) :])


def padded(batch: bytes, padding: bytes) -> bytes:
    """Append padding to a batch's compressed records, and fix its length and CRC."""
    made = bytearray(batch + padding)
    made[LENGTH_AT:LOG_OVERHEAD] = (len(made) - LOG_OVERHEAD).to_bytes(4, "big")
    made[CRC_AT : CRC_AT + 4] = batch_crc(memoryview(made)).to_bytes(4, "big")
    return bytes(made)


@pytest.mark.parametrize(
    ("configs", "is_rewritten"),
    [
        ({"compression.type": "producer"}, False),
        ({"compression.type": "gzip"}, False),
        ({"compression.type": "zstd"}, True),
        ({"compression.type": "uncompressed"}, True),
        ({"cleanup.policy": "compact"}, False),
        ({"message.timestamp.before.max.ms": "1000000"}, False),
    ],
)
@pytest.mark.parametrize(
    "padding", [b"\0", bytes(64), b"garbage of no kind at all"], ids=["zero", "zeros", "garbage"]
)
async def test_a_gzip_batch_with_trailing_bytes_is_stored_and_readable(
    configs: dict[str, str], is_rewritten: bool, padding: bytes
) -> None:
    machine = Machine()
    async with machine.broker(TopicSpec("t", 1, {"retention.ms": "-1", **configs})) as client:
        now_ms = SystemClock().wall_ms()
        sent = [NewRecord(now_ms + index, b"k", b"value %d" % index) for index in range(9)]
        batch = padded(build_batch(sent, codec=Codec.GZIP), padding)
        assert await client.produce("t", batch) == (ErrorCode.NONE, 0)
        view = await client.fetch("t", 0)
        ((header, stored),) = any_format.batches(view, check_crc=True)
        assert (bytes(stored[HEADER:]) != batch[HEADER:]) == is_rewritten
        assert header.record_count == len(sent)
        found = [(record.timestamp, record.value) for record in any_format.records(stored)]
        assert found == [(record.timestamp, record.value) for record in sent]
        request = request_for.list_offset("t", now_ms + 5, replica_id=0)
        answer = await client.call(request, ListOffsetsResponse)
        (partition,) = answer.topics[0].partitions
        assert (partition.error_code, partition.offset) == (ErrorCode.NONE, 5)
