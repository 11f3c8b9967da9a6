"""The one data directory fills up and is freed, on a small file system of its own.

While it is full what does not fit is refused with KAFKA_STORAGE_ERROR and everything there is read;
when there is room again writes go on by themselves, over a restart too, and Kafka's own tool finds
every batch valid. A tmpfs is mounted for it, so this needs root. (Apache Kafka itself ends when its
only directory fails.)
"""

import os
import shutil
from typing import TYPE_CHECKING

import pytest

from kbroker.compat.behaviour.groups import commit, coordinate, fetch_offsets
from kbroker.compat.behaviour.topic_requests import (
    EARLIEST,
    LATEST,
    fetch,
    fetch_request,
    list_offset,
    make_topic,
    produce,
    records_of,
)
from kbroker.compat.brokers import Kbroker
from kbroker.compat.kit import request_for
from kbroker.compat.kit.batches import batch
from kbroker.compat.kit.waiting import attempts, until
from kbroker.compat.tool_process import run_tool
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.create_topics import (
    CreateTopicsResponse,
)
from kbroker.wire.messages.delete_records import (
    DeleteRecordsResponse,
)
from kbroker.wire.messages.delete_topics import (
    DeleteTopicsRequest,
    DeleteTopicsResponse,
    DeleteTopicState,
)
from tests.interop.load.broker_defaults import alter
from tests.interop.tmpfs import tmpfs
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from kbroker.compat.raw import RawClient

pytestmark = pytest.mark.full

DISK_BYTES = 64 << 20
INODES = 1000
FILLER_BYTES = 8 << 20
RECORD_BYTES = 100_000
SPARE_RECORDS = 100  # of the topic that may be deleted
SEGMENT_BYTES = "1048576"  # the least that a topic may have
TOPIC, SPARE, GROUP = "full", "spare", "readers"
SETTINGS = {
    "group.initial.rebalance.delay.ms": "0",
    "log.retention.check.interval.ms": "1000",
    "log.segment.delete.delay.ms": "500",
    "offsets.topic.num.partitions": "3",
}


@pytest.fixture
def broker(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Kbroker]:
    if request.config.getoption("broker") != "kbroker":
        pytest.skip("Apache Kafka ends when its only directory fails")
    broker = Kbroker(tmp_path, SETTINGS)
    with tmpfs(broker.data, f"size={DISK_BYTES},nr_inodes={INODES}"):
        try:
            broker.start()
            (broker.data / "filler").write_bytes(bytes(FILLER_BYTES))
            yield broker
        finally:
            broker.kill()


def remove_filler(broker: Kbroker, raw: RawClient) -> None:
    (broker.data / "filler").unlink()


def lower_retention(broker: Kbroker, raw: RawClient) -> None:
    alter(raw, {"log.retention.bytes": "4000000"})


def delete_records(broker: Kbroker, raw: RawClient) -> None:
    request = request_for.delete_records(TOPIC, 200)
    response = raw.ask(request, 2, DeleteRecordsResponse)
    assert not response.topics[0].partitions[0].error_code


def delete_topic(broker: Kbroker, raw: RawClient) -> None:
    request = DeleteTopicsRequest(topics=[DeleteTopicState(name=SPARE)], timeout_ms=10_000)
    response = raw.ask(request, 6, DeleteTopicsResponse)
    assert not response.responses[0].error_code


def stop_after_deletions(broker: Kbroker) -> None:
    """Stop once a deleted topic's files are gone, as that needs more space than one record."""
    until(lambda: not any(broker.data.glob(f"{SPARE}-*-delete")))
    assert broker.stop() == 0, broker.log_tail()


@pytest.mark.parametrize("free", [remove_filler, lower_retention, delete_records, delete_topic])
def test_a_broker_with_a_full_disk_serves_reads_and_resumes_writes_once_space_is_free(
    broker: Kbroker, free: Callable[[Kbroker, RawClient], None]
) -> None:
    with connect_unguarded(broker.host, broker.port) as raw:
        topic_id = make_topic(raw, TOPIC, segment_bytes=SEGMENT_BYTES)
        make_topic(raw, SPARE, segment_bytes=SEGMENT_BYTES)
        coordinate(raw, GROUP)
        assert not commit(raw, GROUP, TOPIC, 1)
        for number in range(SPARE_RECORDS):
            assert not write(raw, SPARE, number)
        written = fill(raw)
        assert written > 200
        assert read(raw, topic_id, 0, written) == list(range(written))
        small = small_writes(raw, written)
        assert committed(raw) == small
        free(broker, raw)
        await_room(raw, written)
        start = list_offset(raw, TOPIC, EARLIEST).offset
        end = list_offset(raw, TOPIC, LATEST).offset
        assert read(raw, topic_id, start, end) == list(range(start, end))
        assert not commit(raw, GROUP, TOPIC, end)
        assert not create_topic(raw, "afterwards")
    stop_after_deletions(broker)
    judge_files(broker)
    broker.start()
    with connect_unguarded(broker.host, broker.port) as raw:
        coordinate(raw, GROUP)
        assert committed(raw) == end
        assert read(raw, topic_id, start, end) == list(range(start, end))
        assert not write(raw, TOPIC, end)
        assert not write(raw, "afterwards", 0)
    assert broker.stop() == 0, broker.log_tail()


@pytest.mark.parametrize("ending", ["a stop with space", "a stop without space", "a kill"])
def test_a_broker_restarted_on_a_full_disk_serves_reads_and_deletes_a_topic(
    broker: Kbroker, ending: str
) -> None:
    with connect_unguarded(broker.host, broker.port) as raw:
        topic_id = make_topic(raw, TOPIC, segment_bytes=SEGMENT_BYTES)
        make_topic(raw, SPARE, segment_bytes=SEGMENT_BYTES)
        coordinate(raw, GROUP)
        assert not commit(raw, GROUP, TOPIC, 1)
        for number in range(SPARE_RECORDS):
            assert not write(raw, SPARE, number)
        written = fill(raw)
    if ending == "a stop with space":
        (broker.data / "filler").unlink()
        assert broker.stop() == 0, broker.log_tail()
    elif ending == "a stop without space":
        take_all_space(broker)
        broker.stop()
    for _ in range(3):
        broker.kill()
        take_all_space(broker)
        broker.start()
        with connect_unguarded(broker.host, broker.port) as raw:
            assert read(raw, topic_id, 0, written) == list(range(written))
            coordinate(raw, GROUP)
            assert committed(raw) == 1
    with connect_unguarded(broker.host, broker.port) as raw:
        assert ErrorCode(write(raw, TOPIC, written)) is ErrorCode.KAFKA_STORAGE_ERROR
        take_all_space(broker)
        delete_topic(broker, raw)
        await_room(raw, written)
        assert not create_topic(raw, "afterwards")
    stop_after_deletions(broker)
    broker.start()
    with connect_unguarded(broker.host, broker.port) as raw:
        assert read(raw, topic_id, 0, written + 1) == list(range(written + 1))
    assert broker.stop() == 0, broker.log_tail()


@pytest.mark.parametrize("end", [Kbroker.kill, Kbroker.stop])
def test_a_broker_without_a_free_inode_starts_and_deletes_a_topic(
    broker: Kbroker, end: Callable[[Kbroker], object]
) -> None:
    with connect_unguarded(broker.host, broker.port) as raw:
        topic_id = make_topic(raw, TOPIC)
        make_topic(raw, SPARE)
        assert not write(raw, TOPIC, 0)
    end(broker)
    for number in range(os.statvfs(broker.data).f_favail):
        (broker.data / f"filler-{number}").touch()
    broker.start()
    with connect_unguarded(broker.host, broker.port) as raw:
        assert read(raw, topic_id, 0, 1) == [0]
        delete_topic(broker, raw)
        assert not write(raw, TOPIC, 1)


def take_all_space(broker: Kbroker) -> None:
    """Fill the disk to its last page, as another program would."""
    with open(broker.data / "filler", "ab", buffering=0) as filler:
        while shutil.disk_usage(broker.data).free:
            filler.write(bytes(4096))


def write(raw: RawClient, topic: str, number: int) -> int:
    """Produce one numbered record and return the error code."""
    value = b"%016d" % number + os.urandom(RECORD_BYTES)
    return produce(raw, topic, batch(value)).error_code


def fill(raw: RawClient) -> int:
    """Produce until the disk is full, and return how many records fit."""
    for number in range(DISK_BYTES // RECORD_BYTES + 1):
        error = write(raw, TOPIC, number)
        if error:
            assert ErrorCode(error) is ErrorCode.KAFKA_STORAGE_ERROR
            return number
    raise AssertionError("the disk is not full")


def small_writes(raw: RawClient, end: int) -> int:
    """Commit rising offsets until one fails or `end` is reached, and return the last stored."""
    for number in range(2, end):
        if commit(raw, GROUP, TOPIC, number):
            return number - 1
    return end - 1


def committed(raw: RawClient) -> int:
    found = fetch_offsets(raw, GROUP, {TOPIC: [0]})
    return found.topics[0].partitions[0].committed_offset


def await_room(raw: RawClient, number: int) -> None:
    """Retry the record that did not fit until it is written."""
    for _ in attempts("no room after it was freed", interval_s=0.2):
        if not (error := write(raw, TOPIC, number)):
            return
        assert ErrorCode(error) is ErrorCode.KAFKA_STORAGE_ERROR


def create_topic(raw: RawClient, name: str) -> int:
    response = raw.ask(request_for.create_topic(name), 7, CreateTopicsResponse)
    return response.topics[0].error_code


def read(raw: RawClient, topic_id: bytes, start: int, end: int) -> list[int]:
    """Return the numbers of the records in [start, end)."""
    numbers: list[int] = []
    while start + len(numbers) < end:
        request = fetch_request(topic_id, start + len(numbers))
        found = records_of(fetch(raw, request))
        assert found, f"nothing at {start + len(numbers)}, before {end}"
        for record in found:
            assert record.value is not None
            numbers.append(int(bytes(record.value[:16])))
    return numbers


def judge_files(broker: Kbroker) -> None:
    """Check every segment and the metadata log with Kafka's dump-log."""
    logs = sorted(broker.data.glob(f"{TOPIC}-0/*.log")) + sorted(broker.data.glob("__con*/*.log"))
    output = run_tool("dump-log", "--deep-iteration", "--files", ",".join(map(str, logs)))
    assert "isvalid: true" in output
    assert "isvalid: false" not in output
    metadata = sorted(broker.data.glob("__cluster_metadata-0/*.log"))
    output = run_tool(
        "dump-log", "--cluster-metadata-decoder", "--files", ",".join(map(str, metadata))
    )
    assert "isvalid: false" not in output
    assert '"name":"afterwards"' in output
